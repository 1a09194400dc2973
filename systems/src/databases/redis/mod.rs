//! Tests the locally installed Redis with Sentinel. One master accepts writes, the other servers
//! replicate it, and sentinels promote a replica when the master stops responding.
//!
//! Replication is asynchronous, so "acknowledged writes may be lost" (redis.io, "High availability
//! with Redis Sentinel"). Two settings make that rarer: `min-replicas-to-write` makes an isolated
//! master reject writes, and `wait` makes clients wait for replicas. Redis Cluster is in `cluster`.

mod admin;
mod client;
pub(crate) mod cluster;
mod commands;
mod settings;

use std::ffi::OsString;
use std::io;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use rashomon_checker::consistency::{Clocks, Guarantee};
use rashomon_checker::verdict::Guarantees;
use rashomon_harness::internal::client::Endpoints;
use rashomon_harness::internal::judge::caveat::{Caveat, Trigger};
use rashomon_harness::internal::run_files::inputs::Inputs;
use rashomon_harness::internal::system::properties::{Hosting, Properties};
use rashomon_harness::internal::system::requirements::Requirements;
use rashomon_harness::internal::system::variation::HuntOptions;
use rashomon_harness::internal::system::variation::Variation;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, Cluster, Profile, System, SystemError, Unsuitable};
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::inject::processes::process::Launch;

use crate::cluster::managed_cluster::database::Database;
use crate::cluster::managed_cluster::{self};
use crate::cluster::monitor::rules::Rules;
use crate::databases::start::start_cluster;
use crate::entry::SystemEntry;
use crate::settings::binary;
use crate::settings::binary::{Binary, CommonSettings};
use crate::settings::config_file::Configuration;
use crate::settings::stress_settings;
use crate::settings::stress_settings::{Padding, Stress};
use crate::settings::varied_settings;
use crate::settings::varied_settings::{SERVER, Table};
use settings::TUNING;

/// The registry entry for Redis.
pub(crate) const REDIS: SystemEntry = SystemEntry {
    name: "redis",
    summary: "the locally installed Redis with Sentinel (Debian: redis-server), may lose acknowledged writes",
    settings: "min-replicas-to-write=1, wait=1, appendfsync=always, \
               waitaof=1, snapshots=frequent, program=PATH, config=FILE",
    make: |text| Ok(Arc::new(text.parse::<Redis>()?)),
};

const SERVER_BINARY: Binary = Binary {
    title: "Redis",
    file: "redis-server",
    package: "redis-server",
    stresses: &[Stress::Snapshots],
};

const SERVER_PORT: u16 = 6379;
const SENTINEL_PORT: u16 = 26379;

/// The settings of a Redis deployment.
#[derive(Clone, Debug, Default)]
struct Redis {
    /// Number of live replicas that a master needs to accept writes.
    min_replicas: Option<u16>,
    /// Number of replicas that must acknowledge each write.
    wait: u16,
    /// Whether a client waits until the server has synced its write.
    waitaof: bool,
    /// Whether there is a single server without a sentinel. Set when the cluster starts.
    is_standalone: bool,
    /// The `appendfsync` policy.
    fsync: Option<&'static str>,
    common: CommonSettings,
    /// The user's configuration. Set by [`Self::with_paths_and_config`].
    config: Option<Configuration>,
    /// Set by [`Self::with_paths_and_config`].
    padding: Padding,
}

/// The valid values of `appendfsync`.
const FSYNC_POLICIES: [&str; 3] = ["always", "everysec", "no"];

impl std::str::FromStr for Redis {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::parse(text, &TUNING)
    }
}

impl Redis {
    fn parse(text: &str, tuning: &Table) -> Result<Self, String> {
        let mut redis = Redis::default();
        for setting in binary::settings(text) {
            let number = |text: &str| text.parse::<u16>().ok();
            match setting.split_once('=') {
                Some(("min-replicas-to-write", count)) if number(count).is_some() => {
                    redis.min_replicas = number(count);
                }
                Some(("wait", count)) if number(count).is_some() => {
                    redis.wait = number(count).unwrap_or(0);
                }
                Some(("waitaof", count @ ("0" | "1"))) => redis.waitaof = count == "1",
                Some(("appendfsync", policy)) if FSYNC_POLICIES.contains(&policy) => {
                    redis.fsync = FSYNC_POLICIES.into_iter().find(|known| *known == policy);
                }
                _ if tuning.parse(&mut redis.common, setting)? => {}
                _ if redis.common.parse_setting(setting, &SERVER_BINARY)? => {}
                _ => {
                    return Err(format!(
                        "invalid redis setting {setting:?}; valid settings: \
                         min-replicas-to-write=NUMBER, wait=NUMBER, waitaof=1, \
                         appendfsync=always|everysec|no, {}",
                        tuning.usage()
                    ));
                }
            }
        }
        if redis.waitaof && redis.fsync == Some("no") {
            return Err(
                "redis: waitaof=1 would wait forever with appendfsync=no; remove one".into()
            );
        }
        Ok(redis)
    }

    /// Returns the time needed for a failover. Sentinels declare a master down, wait up to a second,
    /// and then vote and promote a replica.
    fn election_time(&self) -> Duration {
        Duration::from_millis(self.down_after_ms() + 3_500)
    }

    fn program(&self) -> Result<Option<PathBuf>, SystemError> {
        SERVER_BINARY.find(&self.common, Vec::new()).map(Some)
    }

    fn stress_variants(&self) -> Vec<String> {
        let mut variants = SERVER_BINARY.variants(&self.name());
        if self.fsync != Some("no") && self.has_waitaof() {
            variants.extend(stress_settings::variants(&self.name(), &["waitaof=1"]));
        }
        variants
    }

    fn variations(&self) -> Vec<Variation> {
        let mut variations = self.variations_of(&TUNING);
        if !self.waitaof && self.fsync != Some("no") && self.has_waitaof() {
            variations.push(Variation::choice("waitaof", ["1"]));
        }
        variations
    }

    /// The start script copies the user's configuration, and does not complete a partial copy.
    fn resumes_first_start(&self) -> bool {
        self.common.config.is_none()
    }
}

impl System for Redis {
    fn name(&self) -> String {
        self.name_with_settings("redis")
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        (1..=7, 3)
    }

    fn profile(&self, nodes: u16) -> Result<Profile, Unsuitable> {
        if nodes == 1 && (self.wait > 0 || self.min_replicas.is_some_and(|count| count > 0)) {
            return Err(Unsuitable(
                "redis: the settings wait and min-replicas-to-write need replicas; use --nodes 2 or more".into(),
            ));
        }
        let mut guarantees = vec![Guarantee::Convergence, Guarantee::NoValuesFromNowhere];
        // `waitaof=1` guarantees durability only on a single node, because a failover may promote a
        // replica that lacks the write. Nothing stronger holds, because reads see writes before
        // they are synced.
        if self.waitaof && nodes == 1 {
            guarantees.push(Guarantee::NoLostWrites);
        }
        Ok(Profile {
            name: self.name(),
            guarantees: Guarantees::only(guarantees, Clocks::PERFECT),
            ..managed_cluster::default_profile()
        })
    }

    fn properties(&self) -> Properties {
        Properties {
            is_selectable: true,
            hosting: Hosting::Sandbox,
            admin_actions: admin::ADMIN_ACTIONS.map(String::from).into(),
            election_time: self.election_time(),
            ..Properties::default()
        }
    }

    fn hunt_options(&self) -> HuntOptions {
        HuntOptions {
            stress_variants: self.stress_variants(),
            variations: self.variations(),
            resumes_first_start: self.resumes_first_start(),
        }
    }

    fn requirements(&self) -> Requirements {
        Requirements {
            program: self.program(),
            missing_programs: SERVER_BINARY.missing(&self.common, Vec::new()),
            ..Requirements::default()
        }
    }

    fn inputs(&self) -> Inputs {
        self.common.inputs(self.program())
    }

    fn start<'a>(
        &'a self,
        plan: &'a Plan,
        directory: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>> {
        Box::pin(async {
            let redis = Redis {
                is_standalone: plan.nodes == 1,
                ..self.with_paths_and_config(&TUNING, plan)?
            };
            let cluster = start_cluster(self, Arc::new(redis), plan, directory).await?;
            Ok(Box::new(cluster) as Box<dyn Cluster>)
        })
    }
}

/// Shell script that starts a node's sentinel. The first server is the master until a failover. If
/// the old sentinel is still running when its server restarts, the old sentinel keeps the port and
/// the new one exits. Sentinels start a second after the servers, because they discover replicas at
/// startup and then only every ten seconds.
const SENTINEL_SCRIPT: &str = r#"
[ -s "$0/sentinel.conf" ] || cat > "$0/sentinel.conf" <<END
port 26379
bind $own
protected-mode no
dir $0
sentinel monitor rashomon $first 6379 $majority
sentinel down-after-milliseconds rashomon $down_after
sentinel failover-timeout rashomon $((down_after * 10 / 3))
END
(sleep 1; exec "$program" "$0/sentinel.conf" --sentinel) &
[ "$own" = "$first" ] || follow="--replicaof $first 6379"
"#;

/// The first lines of every Redis start script, which read the arguments and create the data
/// directory.
const SCRIPT_PROLOGUE: &str = r#"
own=$1 first=$2 majority=$3 program=$4 config=$5
shift 5
[ -d "$0" ] || mkdir -p "$0"
"#;

/// The settings that are removed from the user's configuration, because Rashomon controls them:
/// paths, replication, authentication, and process supervision.
const OVERRIDDEN_SETTINGS: [&str; 20] = [
    "aclfile",
    "cluster-announce-",
    "cluster-config-file",
    "cluster-enabled",
    "cluster-port",
    "daemonize",
    "dir",
    "logfile",
    "masterauth",
    "masteruser",
    "pidfile",
    "rename-command",
    "replica-announce-",
    "replicaof",
    "requirepass",
    "slaveof",
    "supervised",
    "tls-",
    "unixsocket",
    "user",
];

/// Removes the [`OVERRIDDEN_SETTINGS`] settings from `config`. An entry of that list which ends in `-`
/// matches every setting with that prefix.
fn without_overridden_settings(config: &str) -> String {
    let is_kept = |line: &&str| {
        let name = line.split_whitespace().next().unwrap_or_default().to_lowercase();
        !OVERRIDDEN_SETTINGS
            .iter()
            .any(|it| name == *it || it.ends_with('-') && name.starts_with(it))
    };
    config.lines().filter(is_kept).flat_map(|line| [line, "\n"]).collect()
}

/// Shell script that starts a server. Each server gets its own copy of the configuration file in
/// its data directory, because sentinels make the server rewrite that file.
const START_SCRIPT: &str = r#"
if [ -n "$config" ]; then
  [ -f "$0/redis.conf" ] || cp "$config" "$0/redis.conf"
  config=$0/redis.conf
fi
exec "$program" ${config:+"$config"} --port 6379 --bind "$own" --protected-mode no --dir "$0" \
  --daemonize no --logfile "" --repl-diskless-sync-delay 0 --repl-ping-replica-period 1 \
  --repl-timeout 10 "$@" $follow
"#;

impl Database for Redis {
    fn monitoring_rules(&self) -> Rules {
        Rules::with_patterns(&["=== [A-Z]+ BUG REPORT START"])
            .with_deliberate_stops(r"# (Fatal|.*([Ee]xiting|[Aa]borting))")
    }

    fn configuration(&self) -> Option<&Configuration> {
        self.config.as_ref()
    }

    fn port(&self) -> u16 {
        SERVER_PORT
    }

    fn caveats(&self) -> Vec<Caveat> {
        let caveat = Caveat::lost_writes(
            "an isolated master keeps accepting writes, which are lost; min-replicas-to-write=1 limits the loss \
             (https://redis.io/docs/latest/operate/oss_and_stack/management/sentinel/)",
        );
        let applies =
            self.min_replicas.is_none() && self.common.config.is_none() && !self.is_standalone;
        Vec::from_iter(applies.then(|| caveat.after(Trigger::Partition)))
    }

    /// Returns a long recovery timeout. After a pause or a clock jump, a sentinel is in TILT mode
    /// for 30 s, and starts no failover.
    fn recovery_timeout(&self) -> Duration {
        Duration::from_secs(75)
    }

    fn launch(&self, node: Node, endpoints: &Endpoints, directory: &RunDir) -> io::Result<Launch> {
        let sentinel = format!("down_after={}{SENTINEL_SCRIPT}", self.down_after_ms());
        let script = [if self.is_standalone { "" } else { &sentinel }, START_SCRIPT].concat();
        self.launch_command(&script, self.server_options(), node, endpoints, directory)
    }
}

impl Redis {
    /// Returns the store name `system` followed by these settings, as in `redis:wait=1`.
    fn name_with_settings(&self, system: &str) -> String {
        let wait = (self.wait > 0).then(|| format!("wait={}", self.wait));
        let own = [
            self.min_replicas.map(|count| format!("min-replicas-to-write={count}")),
            wait,
            self.fsync.map(|policy| format!("appendfsync={policy}")),
        ];
        let waitaof = self.waitaof.then(|| "waitaof=1".to_owned());
        binary::name_with_settings(
            system,
            own.into_iter().flatten().chain(self.common.settings()).chain(waitaof),
        )
    }

    /// Returns the variations in `tuning`, and the one that makes servers sync every write.
    fn variations_of(&self, tuning: &Table) -> Vec<Variation> {
        let mut variations = tuning.variations(&self.common, self.program());
        let config = self.common.configuration().ok().flatten().unwrap_or_default();
        if self.fsync.is_none() && !varied_settings::mentions(config.text(), "appendfsync") {
            variations.push(Variation::choice("appendfsync", ["always"]));
        }
        variations
    }

    /// Returns the time after which a sentinel declares a silent server down, in milliseconds.
    fn down_after_ms(&self) -> u64 {
        self.common.chosen.number("down-after-milliseconds").unwrap_or(1_500)
    }

    /// Returns whether the server supports `WAITAOF`, which was added in Redis 7.2.
    fn has_waitaof(&self) -> bool {
        let program = SERVER_BINARY.find(&self.common, Vec::new());
        program.ok().and_then(|it| TUNING.release_of(&it)) >= Some((7, 2))
    }

    /// Returns a copy of these settings with the path of the server binary filled in, and the
    /// user's configuration loaded.
    fn with_paths_and_config(&self, tuning: &Table, plan: &Plan) -> Result<Redis, SystemError> {
        let program = SERVER_BINARY.find(&self.common, Vec::new())?;
        tuning.check(&self.common, &program)?;
        if self.waitaof && !self.has_waitaof() {
            let why = "waitaof=1 needs Redis 7.2 or newer";
            return Err(SystemError::Missing(format!("{}: {why}", program.display())));
        }
        let common = CommonSettings { program: Some(program), ..self.common.clone() };
        let (config, padding) = (common.configuration()?, Padding::of(&common, plan));
        Ok(Redis { config, padding, common, ..self.clone() })
    }

    /// Returns the command that starts a server with `script`.
    fn launch_command(
        &self,
        script: &str,
        options: Vec<String>,
        node: Node,
        endpoints: &Endpoints,
        directory: &RunDir,
    ) -> io::Result<Launch> {
        let data = managed_cluster::data_directory(directory, node);
        let own = endpoints[usize::from(node.0) - 1].address.ip().to_string();
        let majority = (endpoints.len() / 2 + 1).to_string();
        let topology = [own, endpoints[0].address.ip().to_string(), majority].map(OsString::from);
        let program = self.common.program.clone().unwrap_or_default().into_os_string();
        let script = format!("{SCRIPT_PROLOGUE}{script}");
        let node_dir = directory.node(&node.to_string());
        let mut file = PathBuf::new();
        if let Some(config) = &self.config {
            file = node_dir.join("redis.conf");
            std::fs::write(&file, without_overridden_settings(config.text()))?;
        }
        let args = ["-c".into(), script.into(), data.clone().into_os_string()]
            .into_iter()
            .chain(topology)
            .chain([program, file.into_os_string()])
            .chain(options.into_iter().map(Into::into))
            .collect();
        Ok(Launch { program: "sh".into(), args, data, log: node_dir.join("log") })
    }

    /// Returns the server options for these settings. Without a user configuration, the append-only
    /// file is enabled.
    fn server_options(&self) -> Vec<String> {
        let mut options = Vec::new();
        let mut set = |name: &str, value: &str| {
            options.extend([format!("--{name}"), value.to_owned()]);
        };
        if self.common.config.is_none() {
            set("save", "");
        }
        if self.common.config.is_none() || self.waitaof {
            set("appendonly", "yes");
        }
        if self.common.has_stress(Stress::Snapshots) {
            set("auto-aof-rewrite-min-size", "8kb");
            set("auto-aof-rewrite-percentage", "20");
            // Shrink the replication backlog, so that a replica that has missed more than 16 KB
            // needs a full resynchronisation.
            set("repl-backlog-size", "16kb");
        }
        if let Some(policy) = self.fsync {
            set("appendfsync", policy);
        }
        if let Some(count) = self.min_replicas {
            set("min-replicas-to-write", &count.to_string());
            set("min-replicas-max-lag", "2");
        }
        self.common.chosen.section(SERVER).for_each(|(name, value)| set(name, value));
        if let Some(seconds) = self.common.chosen.value("save") {
            options.extend(["--save", seconds, "1"].map(String::from));
        }
        options
    }
}

#[cfg(test)]
mod tests {
    use rashomon_checker::consistency::Guarantee;

    use super::*;

    #[test]
    fn waitaof_guarantees_durability_only_without_failover() {
        let is_durable = |name: &str, nodes| {
            let profile = name.parse::<Redis>().unwrap().profile(nodes).unwrap();
            profile.guarantees.others.contains(&Guarantee::NoLostWrites)
        };
        assert!(is_durable("redis:waitaof=1", 1));
        assert!(!is_durable("redis:waitaof=1", 3) && !is_durable("redis", 1));
    }

    #[test]
    fn settings_are_parsed_and_invalid_ones_are_rejected() {
        let redis: Redis = "redis:min-replicas-to-write=1,wait=2".parse().unwrap();
        assert_eq!((redis.min_replicas, redis.wait, redis.fsync), (Some(1), 2, None));
        let error = "redis:wait=all".parse::<Redis>().unwrap_err();
        assert!(error.contains("wait=NUMBER"), "{error}");
    }
}
