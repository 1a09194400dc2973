//! Reads a Compose file into a list of services, with the values that `docker compose config`
//! prints. This module starts nothing.
//!
//! | module | purpose |
//! |---|---|
//! | `yaml` | YAML with line numbers, anchors and merge keys |
//! | `variables`, `env_file` | `${VARIABLE}` and the syntax of `.env` |
//! | `loader`, `merge` | `include` and `extends` |
//! | `keys` | which keys are supported, ignored or refused |
//! | `service`, `mounts`, `published`, `restart`, `values` | one service's keys |
//! | `attributes` | the owner, mode and size of a mount |
//! | `project` | profiles, dependencies, replicas and setup services |
//! | `sharing` | mounts that overlap between services |
//! | `references` | which variables the files use |
//! | `reading` | the limits, and the files and notes collected on the way |
//! | `secrets` | the values and files that runs must not store |
//! | `starter` | the store file that `rashomon init --from` writes |

pub(crate) mod attributes;
mod env_file;
pub mod keys;
mod loader;
mod merge;
mod mounts;
mod project;
pub(crate) mod published;
mod reading;
mod references;
mod restart;
mod secrets;
mod service;
mod sharing;
pub mod starter;
#[cfg(test)]
mod tests;
mod values;
mod variables;
mod yaml;

use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::cluster::monitor::restarts::RestartPolicy;
use attributes::Attributes;
use published::Publication;

/// The services of a Compose file.
#[derive(Clone, Debug)]
pub(crate) struct Project {
    /// The services of the active profiles in file order, with one entry for each replica.
    pub(crate) services: Vec<Service>,
    /// The absolute paths of all YAML and environment files that were read.
    pub(crate) files: Vec<PathBuf>,
    /// A description of the services that clients use, that faults hit, and that set the others up.
    pub(crate) roles: String,
    /// Messages for the user. All ignored keys share one note.
    pub(crate) notes: Vec<String>,
    pub(crate) secrets: secrets::Secrets,
    references: references::References,
}

/// One container.
#[derive(Clone, Debug, Default)]
pub(crate) struct Service {
    /// `broker`, or `broker-2` for a replica.
    pub(crate) name: String,
    /// The service's name in the file.
    pub(crate) group: String,
    /// Where the service is defined, such as `compose.yaml, line 12`.
    pub(crate) place: String,
    /// For `build` without `image`, the name that Compose gives to the built image.
    pub(crate) image: String,
    /// The command that builds the image, if the service has `build`.
    pub(crate) build_command: Option<String>,
    /// The same command without the image's name. It is equal for services with the same `build`.
    pub(crate) build_recipe: Option<String>,
    pub(crate) entrypoint: Option<Vec<String>>,
    pub(crate) command: Option<Vec<String>>,
    /// The variables of `env_file` and `environment`, sorted by name.
    pub(crate) environment: Vec<(String, String)>,
    pub(crate) working_directory: Option<PathBuf>,
    pub(crate) user: Option<String>,
    pub(crate) hostname: Option<String>,
    /// All names other than `name` that resolve to this container.
    pub(crate) aliases: Vec<String>,
    pub(crate) addresses: Vec<Ipv4Addr>,
    pub(crate) extra_hosts: Vec<(String, IpAddr)>,
    /// The groups to wait for. They all exist, and form no cycle.
    pub(crate) depends_on: Vec<(String, Condition)>,
    pub(crate) restart: RestartPolicy,
    /// The check's program and arguments. Empty if disabled, and `None` to use the image's check.
    pub(crate) healthcheck: Option<Vec<String>>,
    /// The longest time after which Docker would declare the container unhealthy.
    pub(crate) health_patience: Option<Duration>,
    /// The timeout of one health check, if the service sets it.
    pub(crate) health_timeout: Option<Duration>,
    /// The name or number of the signal that stops the container, if the service sets it.
    pub(crate) stop_signal: Option<String>,
    /// Whether a minimal init is the container's process 1.
    pub(crate) has_init: bool,
    /// The time between the stop signal and SIGKILL, if the service sets it.
    pub(crate) stop_grace_period: Option<Duration>,
    /// The variables that `environment` names without a value, which the image cannot set either.
    pub(crate) unset_variables: Vec<String>,
    /// The names or numbers of the user's additional groups.
    pub(crate) added_groups: Vec<String>,
    pub(crate) domain_name: Option<String>,
    /// Whether the container can write only to its mounts.
    pub(crate) is_read_only: bool,
    /// Whether a read from standard input blocks, instead of finding its end.
    pub(crate) has_open_input: bool,
    /// Volumes, `tmpfs`, configs and secrets, with distinct targets.
    pub(crate) mounts: Vec<Mount>,
    /// Name, soft limit and hard limit. `u64::MAX` means unlimited.
    pub(crate) ulimits: Vec<(String, u64, u64)>,
    /// The container's TCP ports from `ports` and `expose`.
    pub(crate) ports: Vec<u16>,
    /// Whether the service has `ports`, as opposed to only `expose`.
    pub(crate) publishes_port: bool,
    /// The ports that commands reach on `localhost`.
    pub(crate) publications: Vec<Publication>,
    /// Whether the service is one of the [servers](super::targets::Targets::servers).
    pub(crate) is_server: bool,
    /// Whether the service is expected to do one job and exit.
    pub(crate) is_setup: bool,
    /// Whether the service contains a test template.
    pub(crate) has_commands: bool,
}

/// The state that a dependency must reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Condition {
    Started,
    Healthy,
    Completed,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Mount {
    pub(crate) source: MountSource,
    /// An absolute path without `..`.
    pub(crate) target: PathBuf,
    pub(crate) is_read_only: bool,
    /// Whether a volume is not filled from the image, because of `nocopy`.
    pub(crate) starts_empty: bool,
    pub(crate) attributes: Attributes,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MountSource {
    /// A named volume. The name is safe to use as a file name.
    Volume(String),
    Anonymous,
    /// An absolute path without `..`, which may not exist.
    Bind(PathBuf),
    /// A file with this text, which may be a secret.
    Content(String),
    Tmpfs,
}

/// Reads the Compose file at `path`, with variables from `settings`, the process environment and
/// `.env`, in that order of precedence. If `profiles` is empty, `COMPOSE_PROFILES` selects the profiles.
///
/// # Errors
/// When the file is invalid or needs a feature that we lack. The message names the file and line.
pub(crate) fn read(
    path: &Path,
    profiles: &[String],
    settings: &[(String, String)],
) -> Result<Project, String> {
    let variables = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    project::read(path, profiles, &variables.chain(settings.iter().cloned()).collect())
}
