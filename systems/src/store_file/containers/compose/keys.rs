//! Classifies every key of the Compose specification as supported, ignored with a note, or refused.

use super::reading::Reading;
use super::yaml::{Node, Value};

/// The keys of one kind of mapping. Each list of names is separated by spaces.
#[derive(Debug)]
pub(super) struct Keys {
    /// Precedes a key in the note.
    pub(super) prefix: &'static str,
    pub(super) supported: &'static str,
    pub(super) ignored: &'static str,
    /// Names, with the reason and the remedy.
    pub(super) refused: &'static [(&'static str, &'static str)],
}

const fn keys(prefix: &'static str, supported: &'static str, ignored: &'static str) -> Keys {
    Keys { prefix, supported, ignored, refused: &[] }
}

// `version` is obsolete, and `models` has an effect only through the service key of that name.
pub(super) const TOP_LEVEL: Keys =
    keys("", "name include services volumes networks configs secrets", "version models");

pub(super) const SERVICE: Keys = Keys {
    prefix: "",
    supported: "build command configs container_name depends_on deploy domainname entrypoint \
        env_file environment expose extends extra_hosts group_add healthcheck hostname image init \
        links networks ports profiles read_only restart scale secrets stdin_open stop_grace_period \
        stop_signal tmpfs ulimits user volumes volumes_from working_dir",
    ignored: "annotations attach blkio_config cap_add cap_drop cgroup cgroup_parent cpu_count \
        cpu_percent cpu_period cpu_quota cpu_rt_period cpu_rt_runtime cpu_shares cpus cpuset \
        develop dns dns_opt dns_search isolation label_file labels logging mac_address mem_limit \
        mem_reservation mem_swappiness memswap_limit oom_kill_disable oom_score_adj pids_limit \
        platform pull_policy pull_refresh_after security_opt shm_size storage_opt sysctls \
        tty userns_mode",
    refused: &[
        ("privileged", "services run without privileges; remove the key"),
        (
            "network_mode",
            "each service needs its own network for partitions; remove the key, and address \
             services by name",
        ),
        ("ipc pid uts", "services share no namespaces; remove the key"),
        ("devices device_cgroup_rules gpus", "services get no devices; remove the key"),
        (
            "credential_spec external_links models provider runtime use_api_socket",
            "it needs a Docker daemon; remove the key",
        ),
        (
            "pre_start post_start pre_stop",
            "hooks are not run; move the command to `entrypoint` or to a setup service",
        ),
    ],
};

pub(super) const DEPLOY: Keys = keys(
    "deploy.",
    "replicas restart_policy",
    "endpoint_mode labels mode placement resources rollback_config update_config",
);
// Only Swarm applies `delay` and `window`.
pub(super) const RESTART_POLICY: Keys =
    keys("deploy.restart_policy.", "condition max_attempts", "delay window");
pub(super) const HEALTHCHECK: Keys =
    keys("healthcheck.", "disable interval retries start_period test timeout", "start_interval");
pub(super) const DEPENDENCY: Keys = keys("depends_on.", "condition required", "restart");
pub(super) const ENV_FILE: Keys = keys("env_file.", "path required format", "");
pub(super) const EXTENDS: Keys = keys("extends.", "file service", "");
pub(super) const INCLUDE: Keys = keys("include.", "path env_file project_directory", "");
pub(super) const ULIMIT: Keys = keys("ulimits.", "soft hard", "");
pub(super) const BUILD: Keys = keys(
    "build.",
    "args context dockerfile dockerfile_inline target",
    "additional_contexts cache_from cache_to entitlements extra_hosts isolation labels network \
     no_cache no_cache_filter platforms privileged provenance pull sbom secrets shm_size ssh tags \
     ulimits",
);

/// A service's attachment to a network.
pub(super) const ATTACHMENT: Keys = keys(
    "networks.",
    "aliases ipv4_address",
    "driver_opts gw_priority interface_name ipv6_address link_local_ips mac_address priority",
);
pub(super) const NETWORK: Keys = keys(
    "networks.",
    "",
    "attachable driver driver_opts enable_ipv4 enable_ipv6 external internal ipam labels name",
);

/// The long form of an item of a service's `volumes`.
pub(super) const MOUNT: Keys = Keys {
    refused: &[("image", "images cannot be mounted; use a bind mount")],
    ..keys("volumes.", "read_only source target tmpfs type volume", "bind consistency")
};
pub(super) const MOUNT_TMPFS: Keys = keys("volumes.tmpfs.", "mode size", "");
pub(super) const MOUNT_VOLUME: Keys = Keys {
    refused: &[("subpath", "volumes are mounted whole; use a separate volume")],
    ..keys("volumes.volume.", "nocopy", "labels")
};
pub(super) const VOLUME: Keys = keys("volumes.", "driver_opts name", "driver external labels");

/// The long form of an item of a service's `configs` or `secrets`.
pub(super) const FILE_USE: Keys = keys("configs/secrets.", "gid mode source target uid", "");
pub(super) const FILE: Keys = Keys {
    refused: &[("driver driver_opts external template_driver", "it needs a daemon; use `file`")],
    ..keys("configs/secrets.", "content environment file", "labels name")
};

/// All of the tables above.
pub(super) const TABLES: [&Keys; 19] = [
    &TOP_LEVEL,
    &SERVICE,
    &DEPLOY,
    &RESTART_POLICY,
    &HEALTHCHECK,
    &DEPENDENCY,
    &ENV_FILE,
    &EXTENDS,
    &INCLUDE,
    &ULIMIT,
    &BUILD,
    &ATTACHMENT,
    &NETWORK,
    &MOUNT,
    &MOUNT_TMPFS,
    &MOUNT_VOLUME,
    &VOLUME,
    &FILE_USE,
    &FILE,
];

/// Returns every supported key of a Compose file, such as `healthcheck.test`. The test suite compares
/// each with a real runtime.
pub fn supported_compose_keys() -> Vec<String> {
    let names = |table: &'static Keys| {
        table.supported.split_whitespace().map(move |name| format!("{}{name}", table.prefix))
    };
    TABLES.into_iter().flat_map(names).collect()
}

impl Keys {
    /// Checks the keys of the mapping `node`, and records the ignored ones.
    pub(super) fn check(&self, node: &Node, reading: &mut Reading) -> Result<(), String> {
        for entry in node.entries()?.iter().filter(|entry| !entry.key.starts_with("x-")) {
            let has = |names: &str| names.split(' ').any(|it| !it.is_empty() && it == &*entry.key);
            match self.refused.iter().find(|(names, _)| has(names)) {
                Some((_, reason)) if !is_default(entry) => {
                    return Err(entry.error(format!("not supported: {reason}")));
                }
                None if has(self.supported) => {}
                None if !has(self.ignored) => {
                    let is_version_1 = entry.get("image").or(entry.get("build")).is_some();
                    return Err(entry.error(if is_version_1 {
                        "unknown key; a service belongs directly under `services`"
                    } else {
                        "unknown key; check its spelling and indentation, or prefix it with `x-`"
                    }));
                }
                _ => reading.ignore(&format!("{}{}", self.prefix, entry.key)),
            }
        }
        Ok(())
    }
}

/// Returns whether a refused key asks for nothing, as `privileged: false` does.
fn is_default(entry: &Node) -> bool {
    match &entry.value {
        Value::Null | Value::Reset => true,
        Value::List(nodes) | Value::Map(nodes) => nodes.is_empty(),
        Value::Plain(text) | Value::Text(text) => matches!(
            (&*entry.key, text.to_ascii_lowercase().as_str()),
            (_, "" | "false")
                | ("network_mode", "bridge" | "default")
                | ("ipc", "private" | "shareable")
                | ("runtime", "runc")
        ),
    }
}
