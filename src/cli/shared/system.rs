//! The store that a command line selects, and the sandbox that it may need.

use std::fs::File;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::{Arc, OnceLock};
use std::{env, fmt, io};

use anyhow::{anyhow, bail};
use rashomon_harness::internal::planning::request;
use rashomon_harness::internal::text::text_file::is_toml;
use rashomon_harness::system::{Profile, System, Unsuitable};
use rashomon_stores::internal::catalogue::Store;
use rashomon_systems::internal::registry::{self, UnknownSystem};
use rashomon_systems::internal::store_file;

use crate::cli::setup::heal;
use crate::exit::Exit;

/// Environment variable that tells the re-executed process that it is already inside the sandbox.
pub(super) const INSIDE_SANDBOX_VARIABLE: &str = "RASHOMON_SANDBOX";

pub(crate) fn is_inside_sandbox() -> bool {
    env::var_os(INSIDE_SANDBOX_VARIABLE).is_some()
}

pub(crate) const NO_CONFINE_NEEDS_FILE: &str =
    "--no-confine applies only to a store file, or to commands that contain their database";

/// The directory in which the command was given, if the process has left it.
pub(super) static FIRST_DIRECTORY: OnceLock<PathBuf> = OnceLock::new();

/// Changes the working directory. The command is still re-executed in the first one, to which the
/// paths in its arguments are relative.
pub(crate) fn change_directory(directory: &Path) -> io::Result<()> {
    let current = env::current_dir()?;
    FIRST_DIRECTORY.get_or_init(|| current);
    env::set_current_dir(directory)
}

/// A store selected on the command line, and the text that selected it.
#[derive(Clone)]
pub(crate) struct SelectedStore(pub(crate) Arc<dyn System>, pub(crate) String);

/// Re-executes the command in a sandbox if the nodes of any of `stores` need their own hosts,
/// and returns its exit code. Returns `None` if this process should run the command. If
/// `needs_disks` is set and disks can be mounted, the sandbox keeps the root privileges for that.
/// The killed runs in `out` are cleaned up first, because a sandbox cannot reach what they have left.
#[cfg_attr(not(target_os = "linux"), expect(unused_variables))]
pub(crate) fn enter_sandbox(stores: &[&dyn System], needs_disks: bool, out: &Path) -> Option<Exit> {
    #[cfg(target_os = "linux")]
    if stores.iter().any(|store| store.properties().needs_hosts()) {
        heal::clean_up_earlier_runs(out);
        return super::sandbox::enter(stores, needs_disks, None);
    }
    None
}

/// Like [`enter_sandbox`], for a command that reads the user's `input`. Continues with that input if
/// this process should run the command.
#[cfg_attr(not(target_os = "linux"), expect(unused_variables))]
pub(crate) fn enter_sandbox_with_input(
    store: &dyn System,
    input: File,
) -> io::Result<ControlFlow<Exit, File>> {
    #[cfg(target_os = "linux")]
    if store.properties().needs_hosts() {
        let input = if is_inside_sandbox() { super::sandbox::receive_input()? } else { input };
        let exit = super::sandbox::enter(&[store], false, Some(&input));
        return Ok(exit.map_or(ControlFlow::Continue(input), ControlFlow::Break));
    }
    Ok(ControlFlow::Continue(input))
}

impl SelectedStore {
    /// Returns the cluster size (`requested`, or the store's default) and the store's capabilities
    /// at that size.
    pub(crate) fn nodes_and_profile(
        &self,
        requested: Option<u16>,
    ) -> Result<(u16, Profile), Unsuitable> {
        request::profile(&*self.0, requested)
    }

    /// Returns the store with `command` as its client. Only a store defined by a TOML file supports
    /// this.
    pub(crate) fn with_client(&self, command: &str) -> anyhow::Result<Self> {
        let name = self.0.name();
        let (file, _) = name.split_once(':').unwrap_or((&name, ""));
        if !is_toml(file) {
            let hint = "pass a TOML store file to --store, such as store.toml";
            bail!("--client: {name} has a built-in client; {hint}");
        }
        if command.contains(['"', '\'', '\\']) {
            let hint = "put the command into a script, or into the store file as `client`";
            bail!("--client cannot have quotes or backslashes; {hint}");
        }
        Ok(self.with_setting(&format!("client='{command}'"))?)
    }

    /// Whether the store is a store file, or stands for one.
    pub(crate) fn is_file(&self) -> bool {
        store_file::is_file(&self.1)
    }

    /// Returns the store with nodes that may change the user's files.
    pub(crate) fn without_confinement(&self) -> anyhow::Result<Self> {
        if !self.is_file() {
            bail!(NO_CONFINE_NEEDS_FILE);
        }
        Ok(self.with_setting("confine=false")?)
    }

    /// Returns the store with `setting` added.
    pub(crate) fn with_setting(&self, setting: &str) -> Result<Self, UnknownSystem> {
        let name = self.0.name();
        let separator = if name.contains(':') { ',' } else { ':' };
        format!("{name}{separator}{setting}").parse()
    }

    /// Checks that `bug`, if given, can be planted in this store.
    pub(crate) fn check_bug(&self, bug: Option<&str>) -> anyhow::Result<()> {
        let Err(Unsuitable(error)) = request::check_bug(&*self.0, bug) else { return Ok(()) };
        let has_bug = |name: &&str| {
            registry::find(name).is_ok_and(|store| request::check_bug(&*store, bug).is_ok())
        };
        let others = Vec::from_iter(Store::ALL.iter().map(|store| store.name()).filter(has_bug));
        if others.is_empty() {
            bail!(error);
        }
        Err(anyhow!("{error}\nTo plant this bug, use --store {}.", others.join(" or ")))
    }
}

impl fmt::Debug for SelectedStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl fmt::Display for SelectedStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.name())
    }
}

impl FromStr for SelectedStore {
    type Err = UnknownSystem;

    fn from_str(text: &str) -> Result<Self, UnknownSystem> {
        let store = registry::find(text)?;
        // The name has variables in place of the text's secrets.
        let text = if store.name().contains("{env:") { store.name() } else { text.to_owned() };
        Ok(SelectedStore(store, text))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rashomon_harness::internal::planning::request::{Request, check_schedule};
    use rashomon_systems::internal::registry;

    use super::*;

    fn nodes_and_profile(store: &str, nodes: Option<u16>) -> Result<(u16, Profile), String> {
        store
            .parse::<SelectedStore>()
            .expect(store)
            .nodes_and_profile(nodes)
            .map_err(|error| error.0)
    }

    #[test]
    fn single_node_store_rejects_more_nodes_and_partitions() {
        let nodes = |store, requested| nodes_and_profile(store, requested).map(|(nodes, _)| nodes);
        assert_eq!(nodes("raft", None), Ok(5));
        assert_eq!(nodes("raft", Some(3)), Ok(3));
        assert_eq!(nodes("single", None), Ok(1));
        assert!(nodes("single", Some(3)).is_err() && nodes("eventual:r=4", Some(3)).is_err());
        let kinds = |store, requested: Option<&str>| {
            let nemesis = requested.map(|text| text.parse().expect("kinds of fault"));
            let request = Request { nemesis, ..Request::default() };
            let system = registry::find(store).expect(store);
            request.plan(&*system).map(|plan| plan.faults.kinds().to_string())
        };
        assert_eq!(kinds("raft", None), Ok("partition".into()));
        assert_eq!(kinds("single", None), Ok("kill".into()));
        assert_eq!(kinds("single", Some("none")), Ok("none".into()));
        assert_eq!(kinds("single", Some("all")), Ok("kill,pause,clock,disk,restart,cpu".into()));
        assert!(kinds("single", Some("partition,kill")).is_err());
        assert!(kinds("single", Some("kill,membership")).is_err());
    }

    #[test]
    fn schedule_with_unsupported_steps_is_rejected() {
        let check = |store: &str, steps: &str| {
            let (nodes, profile) = nodes_and_profile(store, None).expect("a valid store");
            let schedule = steps.parse().expect("a schedule");
            check_schedule(&schedule, &profile, nodes, Duration::from_secs(5))
                .map_err(|error| error.0)
        };
        assert_eq!(check("raft", "at 2s add"), Ok(()));
        assert!(
            check("eventual", "at 2s add")
                .unwrap_err()
                .contains("does not support membership changes")
        );
        assert!(check("raft", "at 9s heal").unwrap_err().contains("time limit"));
        assert!(check("raft", "at 2s kill n9").is_err());
    }
}
