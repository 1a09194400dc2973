//! Redis with Sentinel, as it is installed on this machine: one server takes writes, the others copy them, and
//! sentinels choose another when it does not answer.
//!
//! A write is acknowledged before a copy of it exists. Redis's documentation says so: "acknowledged writes may be
//! lost" (redis.io, "High availability with Redis Sentinel"). Two settings make that rarer: `min-replicas-to-write`
//! lets a server that is cut off refuse writes, and `wait` lets clients ask for copies. Redis Cluster is in `cluster`.

mod admin;
mod client;
mod cluster;

use std::ffi::OsString;
use std::io;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use rashomon_checker::consistency::{Clocks, Guarantee};
use rashomon_harness::guarantees::Guarantees;
use rashomon_harness::judge::{Caveat, Trigger};
use rashomon_harness::plan::Plan;
use rashomon_harness::run::inputs::Inputs;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, Cluster, Profile, System, SystemError, Unsuitable};
use rashomon_nemesis::{Launch, Node};

pub(crate) use cluster::REDIS_CLUSTER;

use crate::Listed;
use crate::api::{Places, for_size};
use crate::configuration::Configuration;
use crate::hosted::{self, Database, Hosted};
use crate::monitor::Rules;
use crate::program::{self, Choice, Program};
use crate::stress::{self, Stress};

/// Redis in the list of systems.
pub(crate) const REDIS: Listed = Listed {
    name: "redis",
    summary: "Redis with Sentinel as installed here (Debian: redis-server), may lose acknowledged writes",
    settings: "min-replicas-to-write=1, wait=1, appendfsync=always, \
               waitaof=1, snapshots=frequent, program=PATH, config=FILE",
    make: |text| Ok(Arc::new(text.parse::<Redis>()?)),
};

const PROGRAM: Program = Program {
    title: "Redis",
    file: "redis-server",
    package: "redis-server",
    stresses: &[Stress::Snapshots],
};

/// The port of the servers, and that of the sentinels.
const SERVER: u16 = 6379;
const SENTINEL: u16 = 26379;

/// A cluster with these settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Redis {
    /// How many copies a server must see alive to take writes.
    min_replicas: Option<u16>,
    /// How many copies of a write a client waits for.
    wait: u16,
    /// Whether a client waits until the server has synced its write.
    waitaof: bool,
    /// Whether there is one server and no sentinel, once the plan is known.
    is_alone: bool,
    /// When a server writes to its disk.
    fsync: Option<&'static str>,
    choice: Choice,
    /// The configuration, once it was read.
    config: Option<Configuration>,
}

/// When a server may write to its disk.
const FSYNC: [&str; 3] = ["always", "everysec", "no"];

impl std::str::FromStr for Redis {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut redis = Redis::default();
        for setting in program::settings(text) {
            let number = |text: &str| text.parse::<u16>().ok();
            match setting.split_once('=') {
                Some(("min-replicas-to-write", count)) if number(count).is_some() => {
                    redis.min_replicas = number(count);
                }
                Some(("wait", count)) if number(count).is_some() => {
                    redis.wait = number(count).unwrap_or(0);
                }
                Some(("waitaof", count @ ("0" | "1"))) => redis.waitaof = count == "1",
                Some(("appendfsync", when)) if FSYNC.contains(&when) => {
                    redis.fsync = FSYNC.into_iter().find(|known| *known == when);
                }
                _ if redis.choice.take(setting, &PROGRAM)? => {}
                _ => {
                    return Err(format!(
                        "{setting:?}: redis has the settings min-replicas-to-write=NUMBER, wait=NUMBER, \
                         waitaof=1, appendfsync=always, everysec or no, {}",
                        PROGRAM.settings()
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
}

impl System for Redis {
    fn name(&self) -> String {
        self.named("redis")
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        (1..=7, 3)
    }

    fn profile(&self, nodes: u16) -> Result<Profile, Unsuitable> {
        if nodes == 1 && (self.wait > 0 || self.min_replicas.is_some_and(|count| count > 0)) {
            return Err(Unsuitable(
                "redis: wait and min-replicas-to-write need replicas; use more --nodes".into(),
            ));
        }
        let mut guarantees = vec![Guarantee::Convergence, Guarantee::NoValuesFromNowhere];
        // A failover may still promote a replica that lacks the write, and reads see writes before they are synced.
        if self.waitaof && nodes == 1 {
            guarantees.push(Guarantee::NoLostWrites);
        }
        Ok(Profile {
            name: self.name(),
            guarantees: for_size(nodes, Guarantees::these(guarantees, Clocks::PERFECT)),
            ..hosted::profile()
        })
    }

    fn admin_actions(&self) -> Vec<String> {
        admin::ACTIONS.map(String::from).into()
    }

    fn stress_variants(&self) -> Vec<String> {
        let mut variants = PROGRAM.variants(&self.name());
        if self.fsync != Some("no") && self.has_waitaof() {
            variants.extend(stress::variants(&self.name(), &["waitaof=1"]));
        }
        variants
    }

    /// Sentinels give a server up after 1.5 s, wait up to a second, and then vote and promote a replica.
    fn election_time(&self) -> Duration {
        Duration::from_secs(5)
    }

    fn needs_hosts(&self) -> bool {
        true
    }

    fn program(&self) -> Result<Option<PathBuf>, SystemError> {
        PROGRAM.find(&self.choice, Vec::new()).map(Some)
    }

    fn inputs(&self) -> Inputs {
        self.choice.inputs(self.program())
    }

    fn start<'a>(
        &'a self,
        plan: &'a Plan,
        directory: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>> {
        Box::pin(async {
            let redis = Redis { is_alone: plan.nodes == 1, ..self.found()? };
            let cluster = Hosted::start(redis, plan, directory).await?;
            Ok(Box::new(cluster) as Box<dyn Cluster>)
        })
    }
}

/// A sentinel for the server beside it. The first server takes writes until the sentinels choose another. A
/// sentinel that is still there when its server starts again keeps its port, and the second one ends. It begins
/// a second later than the servers: it looks for copies at once, and then every ten seconds.
const SENTINEL_START: &str = r#"
[ -f "$0/sentinel.conf" ] || cat > "$0/sentinel.conf" <<END
port 26379
bind $own
protected-mode no
dir $0
sentinel monitor rashomon $first 6379 $majority
sentinel down-after-milliseconds rashomon 1500
sentinel failover-timeout rashomon 5000
END
(sleep 1; exec "$program" "$0/sentinel.conf" --sentinel) &
[ "$own" = "$first" ] || follow="--replicaof $first 6379"
"#;

/// What every server is given.
const ARGUMENTS: &str = r#"
own=$1 first=$2 majority=$3 program=$4 config=$5
shift 5
[ -d "$0" ] || mkdir -p "$0"
"#;

/// The settings that the run overrides: locations, replication, authentication, and how the server is supervised.
const OVERRIDDEN: [&str; 20] = [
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

/// Removes the [`OVERRIDDEN`] settings. A name that ends in `-` is a prefix.
fn without_overridden(config: &str) -> String {
    let is_kept = |line: &&str| {
        let name = line.split_whitespace().next().unwrap_or_default().to_lowercase();
        !OVERRIDDEN.iter().any(|it| name == *it || it.ends_with('-') && name.starts_with(it))
    };
    config.lines().filter(is_kept).flat_map(|line| [line, "\n"]).collect()
}

/// Starts a server. Sentinels make it rewrite its configuration, so it gets a copy with its data.
const START: &str = r#"
if [ -n "$config" ]; then
  [ -f "$0/redis.conf" ] || cp "$config" "$0/redis.conf"
  config=$0/redis.conf
fi
exec "$program" ${config:+"$config"} --port 6379 --bind "$own" --protected-mode no --dir "$0" \
  --daemonize no --logfile "" --repl-diskless-sync-delay 0 --repl-ping-replica-period 1 \
  --repl-timeout 10 "$@" $follow
"#;

impl Database for Redis {
    fn rules(&self) -> Rules {
        Rules::with_patterns(&["=== [A-Z]+ BUG REPORT START"])
    }

    fn configuration(&self) -> Option<&Configuration> {
        self.config.as_ref()
    }

    fn port(&self) -> u16 {
        SERVER
    }

    fn caveats(&self) -> Vec<Caveat> {
        let caveat = Caveat::lost_writes(
            "a server that is cut off goes on taking writes, which are lost; min-replicas-to-write=1 bounds that \
             (https://redis.io/docs/latest/operate/oss_and_stack/management/sentinel/)",
        );
        let applies = self.min_replicas.is_none() && self.choice.config.is_none() && !self.is_alone;
        Vec::from_iter(applies.then(|| caveat.after(Trigger::Partition)))
    }

    /// After a pause or a clock jump, a sentinel is in TILT mode for 30 s, and starts no failover.
    fn patience(&self) -> Duration {
        Duration::from_secs(75)
    }

    fn launch(&self, node: Node, places: &Places, directory: &RunDir) -> io::Result<Launch> {
        let script = [if self.is_alone { "" } else { SENTINEL_START }, START].concat();
        self.command(&script, self.options(), node, places, directory)
    }
}

impl Redis {
    /// The name of a system with these settings.
    fn named(&self, system: &str) -> String {
        let wait = (self.wait > 0).then(|| format!("wait={}", self.wait));
        let own = [
            self.min_replicas.map(|count| format!("min-replicas-to-write={count}")),
            wait,
            self.fsync.map(|when| format!("appendfsync={when}")),
        ];
        let waitaof = self.waitaof.then(|| "waitaof=1".to_owned());
        program::named(
            system,
            own.into_iter().flatten().chain(self.choice.settings()).chain(waitaof),
        )
    }

    /// Returns whether the server's binary is 7.2 or newer.
    fn has_waitaof(&self) -> bool {
        let program = PROGRAM.find(&self.choice, Vec::new());
        program.ok().and_then(|it| crate::program::version(&it, " v=")) >= Some((7, 2))
    }

    /// The same with the program that is installed, unless another was asked for.
    fn found(&self) -> Result<Redis, SystemError> {
        let program = PROGRAM.find(&self.choice, Vec::new())?;
        if self.waitaof && !self.has_waitaof() {
            let why = "waitaof=1 needs Redis 7.2 or newer";
            return Err(SystemError::Missing(format!("{}: {why}", program.display())));
        }
        let choice = Choice { program: Some(program), ..self.choice.clone() };
        Ok(Redis { config: choice.configuration()?, choice, ..self.clone() })
    }

    /// Starts a server by a script.
    fn command(
        &self,
        script: &str,
        options: Vec<String>,
        node: Node,
        places: &Places,
        directory: &RunDir,
    ) -> io::Result<Launch> {
        let data = hosted::data(directory, node);
        let own = places[usize::from(node.0) - 1].address.ip().to_string();
        let majority = (places.len() / 2 + 1).to_string();
        let place = [own, places[0].address.ip().to_string(), majority].map(OsString::from);
        let program = self.choice.program.clone().unwrap_or_default().into_os_string();
        let script = format!("{ARGUMENTS}{script}");
        let folder = directory.node(&node.to_string());
        let mut file = PathBuf::new();
        if let Some(config) = &self.config {
            file = folder.join("redis.conf");
            std::fs::write(&file, without_overridden(config.text()))?;
        }
        let args = ["-c".into(), script.into(), data.clone().into_os_string()]
            .into_iter()
            .chain(place)
            .chain([program, file.into_os_string()])
            .chain(options.into_iter().map(Into::into))
            .collect();
        Ok(Launch { program: "sh".into(), args, data, log: folder.join("log") })
    }

    /// What a server is started with: what was asked for, and without the user's own configuration a log of all
    /// writes.
    fn options(&self) -> Vec<String> {
        let mut options = Vec::new();
        let mut set = |name: &str, value: &str| {
            options.extend([format!("--{name}"), value.to_owned()]);
        };
        if self.choice.config.is_none() {
            set("save", "");
        }
        if self.choice.config.is_none() || self.waitaof {
            set("appendonly", "yes");
        }
        if self.choice.has(Stress::Snapshots) {
            set("auto-aof-rewrite-min-size", "8kb");
            set("auto-aof-rewrite-percentage", "20");
            // A replica that has missed more than this gets a snapshot.
            set("repl-backlog-size", "16kb");
        }
        if let Some(when) = self.fsync {
            set("appendfsync", when);
        }
        if let Some(count) = self.min_replicas {
            set("min-replicas-to-write", &count.to_string());
            set("min-replicas-max-lag", "2");
        }
        options
    }
}

#[cfg(test)]
mod tests {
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
    fn settings_are_those_of_redis() {
        let redis: Redis = "redis:min-replicas-to-write=1,wait=2".parse().expect("its settings");
        assert_eq!((redis.min_replicas, redis.wait, redis.fsync), (Some(1), 2, None));
        let error = "redis:wait=all".parse::<Redis>().unwrap_err();
        assert!(error.contains("wait=NUMBER"), "{error}");
    }
}
