//! Tests Redis Cluster. Keys are sharded over several masters, and each master has replicas that
//! can take over.
//!
//! The servers monitor each other, and a majority of the masters must agree that one has failed. A
//! master on the minority side of a partition stops accepting writes after `cluster-node-timeout`.
//! The writes that it acknowledged in that window are lost (redis.io, "Redis cluster
//! specification", "Write safety").

use std::io;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use rashomon_checker::consistency::{Clocks, Guarantee};
use rashomon_checker::verdict::Guarantees;
use rashomon_harness::internal::client::connection::Connection;
use rashomon_harness::internal::client::status::{NotServing, StatusResult, answer_within};
use rashomon_harness::internal::client::{DatabaseApi, Endpoint, Endpoints, NodeStatus};
use rashomon_harness::internal::judge::caveat::{Caveat, Trigger};
use rashomon_harness::internal::run_files::inputs::Inputs;
use rashomon_harness::internal::system::properties::{Hosting, Properties};
use rashomon_harness::internal::system::requirements::Requirements;
use rashomon_harness::internal::system::variation::HuntOptions;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, Cluster, Profile, System, SystemError, Unsuitable};
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::inject::processes::process::Launch;
use redis::{Cmd, RedisError, cmd};

use super::client::{RedisConnection, STATUS_TIMEOUT};
use super::settings::CLUSTER_TUNING;
use super::{Redis, SERVER_PORT, START_SCRIPT};
use crate::cluster::managed_cluster::database::Database;
use crate::cluster::monitor::rules::Rules;
use crate::databases::start::start_cluster;
use crate::entry::SystemEntry;
use crate::settings::config_file::Configuration;

/// The registry entry for Redis Cluster.
pub(crate) const REDIS_CLUSTER: SystemEntry = SystemEntry {
    name: "redis-cluster",
    summary: "the locally installed Redis Cluster (Debian: redis-server), may lose acknowledged writes",
    settings: "min-replicas-to-write=1, wait=1, appendfsync=always, \
               waitaof=1, snapshots=frequent, program=PATH, config=FILE",
    make: |text| Ok(Arc::new(RedisCluster(Redis::parse(text, &CLUSTER_TUNING)?))),
};

/// Number of masters. With fewer than three, the surviving masters would not be a majority, and
/// could not agree that one has failed.
const MASTER_COUNT: usize = 3;
/// Number of hash slots.
const HASH_SLOTS: usize = 16_384;
/// The supported operations. All of them use a single key, because different keys may be on
/// different servers.
const FUNCTIONS: &[&str] = &["read", "get", "write", "cas", "append", "add", "increment"];
/// Timeout for the servers to form a cluster.
const SET_UP_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// A Redis Cluster, with the settings of its servers.
#[derive(Clone, Debug)]
struct RedisCluster(Redis);

impl RedisCluster {
    /// Returns the time needed for a failover. Servers agree on a failure within twice
    /// `cluster-node-timeout`, and a replica then waits about a second before it takes over.
    fn election_time(&self) -> Duration {
        let default = if self.0.common.config.is_some() { 15_000 } else { 1_500 };
        let timeout = self.0.common.configured_number("cluster-node-timeout").unwrap_or(default);
        Duration::from_millis(timeout.into()) * 2 + Duration::from_secs(2)
    }
}

impl System for RedisCluster {
    fn name(&self) -> String {
        self.0.name_with_settings("redis-cluster")
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        (6..=9, 6)
    }

    fn profile(&self, nodes: u16) -> Result<Profile, Unsuitable> {
        Ok(Profile {
            name: self.name(),
            functions: FUNCTIONS,
            // Convergence cannot be observed, because only one node serves each key.
            guarantees: Guarantees::only([Guarantee::NoValuesFromNowhere], Clocks::PERFECT),
            has_leader: false,
            ..self.0.profile(nodes)?
        })
    }

    fn properties(&self) -> Properties {
        Properties {
            is_selectable: true,
            hosting: Hosting::Sandbox,
            admin_actions: super::admin::ADMIN_ACTIONS.map(String::from).into(),
            election_time: self.election_time(),
            ..Properties::default()
        }
    }

    fn hunt_options(&self) -> HuntOptions {
        HuntOptions {
            stress_variants: super::SERVER_BINARY.variants(&self.name()),
            variations: self.0.variations_of(&CLUSTER_TUNING),
            ..HuntOptions::default()
        }
    }

    fn requirements(&self) -> Requirements {
        self.0.requirements()
    }

    fn inputs(&self) -> Inputs {
        self.0.inputs()
    }

    fn start<'a>(
        &'a self,
        plan: &'a Plan,
        directory: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>> {
        Box::pin(async {
            let cluster = start_cluster(
                self,
                Arc::new(RedisCluster(self.0.with_paths_and_config(&CLUSTER_TUNING, plan)?)),
                plan,
                directory,
            )
            .await?;
            Ok(Box::new(cluster) as Box<dyn Cluster>)
        })
    }
}

impl Database for RedisCluster {
    fn monitoring_rules(&self) -> Rules {
        self.0.monitoring_rules()
    }

    fn configuration(&self) -> Option<&Configuration> {
        self.0.config.as_ref()
    }

    fn port(&self) -> u16 {
        SERVER_PORT
    }

    fn caveats(&self) -> Vec<Caveat> {
        let caveat = Caveat::lost_writes(
            "writes that an isolated master acknowledges are lost when a replica takes over \
             (https://redis.io/docs/latest/operate/oss_and_stack/reference/cluster-spec/#write-safety)",
        );
        vec![caveat.after(Trigger::Partition)]
    }

    fn launch(&self, node: Node, endpoints: &Endpoints, directory: &RunDir) -> io::Result<Launch> {
        let mut options = self.0.server_options();
        let mut set = |name: &str, value: &str| options.extend([name.into(), value.into()]);
        set("--cluster-enabled", "yes");
        if self.0.common.config.is_none() && !self.0.common.chosen.has("cluster-node-timeout") {
            set("--cluster-node-timeout", "1500");
        }
        self.0.launch_command(START_SCRIPT, options, node, endpoints, directory)
    }

    fn set_up(&self, endpoints: &Endpoints) -> BoxFuture<'static, Result<(), SystemError>> {
        let (endpoints, mut client) = (endpoints.clone(), RedisConnection::new(&self.0));
        Box::pin(async move {
            let formed =
                tokio::time::timeout(SET_UP_TIMEOUT, form_cluster(&mut client, &endpoints));
            formed.await.map_err(|_| SystemError::TooLate {
                what: "form a cluster".into(),
                seconds: SET_UP_TIMEOUT.as_secs_f64(),
            })
        })
    }
}

/// Forms the cluster. The first servers become masters, and the rest are assigned to them as
/// replicas in turn.
async fn form_cluster(client: &mut RedisConnection, endpoints: &Endpoints) {
    let cluster = |what: &str| cmd("CLUSTER").arg(what).clone();
    let mut ids = Vec::new();
    for (number, endpoint) in endpoints.iter().enumerate() {
        // Give each server its own config epoch, so that the servers need not resolve epoch
        // collisions.
        retry_command::<()>(client, endpoint.address, cluster("SET-CONFIG-EPOCH").arg(number + 1))
            .await;
        if number < MASTER_COUNT {
            let slots =
                HASH_SLOTS * number / MASTER_COUNT..HASH_SLOTS * (number + 1) / MASTER_COUNT;
            let slots: Vec<usize> = slots.collect();
            retry_command::<()>(client, endpoint.address, cluster("ADDSLOTS").arg(slots)).await;
            ids.push(retry_command::<String>(client, endpoint.address, &mut cluster("MYID")).await);
        }
    }
    for endpoint in &endpoints[1..] {
        let mut meet = cluster("MEET");
        meet.arg(endpoint.address.ip().to_string()).arg(endpoint.address.port());
        retry_command::<()>(client, endpoints[0].address, &mut meet).await;
    }
    for (number, endpoint) in endpoints.iter().enumerate().skip(MASTER_COUNT) {
        // `CLUSTER REPLICATE` fails until the replica has learnt about its master, so retry it.
        retry_command::<()>(
            client,
            endpoint.address,
            cluster("REPLICATE").arg(&ids[number % MASTER_COUNT]),
        )
        .await;
    }
}

/// Retries a command until it succeeds.
async fn retry_command<T: redis::FromRedisValue>(
    client: &mut RedisConnection,
    address: SocketAddr,
    command: &mut Cmd,
) -> T {
    loop {
        match client.query(address, command).await {
            Ok(response) => return response,
            Err(_) => tokio::time::sleep(RETRY_INTERVAL).await,
        }
    }
}

impl DatabaseApi for RedisCluster {
    fn status(&self, endpoint: Endpoint) -> BoxFuture<'_, StatusResult> {
        Box::pin(async move {
            let queries = async {
                let mut client = RedisConnection::new(&self.0);
                let cluster: String =
                    client.query(endpoint.address, cmd("CLUSTER").arg("INFO")).await?;
                let replication: String =
                    client.query(endpoint.address, cmd("INFO").arg("replication")).await?;
                Ok::<_, RedisError>(cluster + &replication)
            };
            let info = answer_within(STATUS_TIMEOUT, queries).await?;
            let field = |name: &str| info.lines().find_map(|line| line.strip_prefix(name));
            if field("cluster_state:") != Some("ok") {
                return Err(NotServing::because("the cluster is down"));
            }
            if field("role:") != Some("master") && field("master_link_status:") != Some("up") {
                return Err(NotServing::because("its link to the master is down"));
            }
            let term = NotServing::number("epoch", field("cluster_current_epoch:"))?;
            // Shards hold different keys, so their log positions cannot be compared.
            Ok(NodeStatus { leads: false, term, index: 0 })
        })
    }

    fn admin<'a>(
        &'a self,
        action: &'a str,
        at: Endpoint,
        endpoints: &'a Endpoints,
    ) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(self.0.perform_admin_action(action, at, endpoints))
    }

    fn race_interval(&self) -> Option<Duration> {
        self.0.race_interval()
    }

    fn connect(
        &self,
        _home: Endpoint,
        endpoints: &Endpoints,
    ) -> Result<Box<dyn Connection>, SystemError> {
        Ok(Box::new(RedisConnection::for_cluster(&self.0, endpoints)))
    }

    fn has_leader(&self) -> bool {
        false
    }
}
