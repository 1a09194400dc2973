//! Clients of Redis. Each client asks the sentinel on its node for the master, and then talks to
//! that server.
//!
//! Values are stored as JSON. An operation without a native command reads its keys first, and then
//! writes them with a script if none has changed.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::net::SocketAddr;
use std::time::Duration;

use rashomon_checker::history::Value;
use rashomon_checker::internal::common::text;
use rashomon_harness::embedded::Attempt;
use rashomon_harness::internal::client::connection::Connection;
use rashomon_harness::internal::client::status::{NotServing, StatusResult, answer_within};
use rashomon_harness::internal::client::{
    DatabaseApi, Endpoint, Endpoints, NodeStatus, outcome_without_response, unchecked_refusal,
};
use rashomon_harness::internal::operation::error_code::ErrorCode;
use rashomon_harness::internal::run_files::transcript;
use rashomon_harness::operation::Operation;
use rashomon_harness::system::{BoxFuture, SystemError};
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::os::shortage::Shortage;
use redis::aio::MultiplexedConnection;
use redis::{Client, Cmd, FromRedisValue, RedisError, cmd};

use super::{Redis, SENTINEL_PORT, SERVER_PORT};
use crate::client::optimistic_transaction::{KeyValues, OptimisticTransaction};
use crate::settings::stress_settings::Padding;

/// Lua script that writes new values if all keys still have the expected ones. An empty string
/// stands for a missing key.
const COMPARE_AND_SET_SCRIPT: &str = "
for i, key in ipairs(KEYS) do
  if (redis.call('GET', key) or '') ~= ARGV[i] then return 0 end
end
for i, key in ipairs(KEYS) do
  local new = ARGV[#KEYS + i]
  if new ~= ARGV[i] then redis.call('SET', key, new) end
end
return 1";

/// Lua script that deletes a key, and counts as a write even if the key is missing. `WAIT` and
/// `WAITAOF` cover only a client's own writes. After a plain `DEL` of a missing key, they would
/// return before another client's deletion of that key is durable.
const DELETE_SCRIPT: &str = "redis.call('SET', KEYS[1], '') return redis.call('DEL', KEYS[1])";

/// Error codes with which a server rejects a command before it changes anything: see
/// `processCommand` in Redis's `src/server.c`, and `clusterRedirectClient` in `src/cluster.c`. A
/// Lua script can get these errors only before its first write: see `scriptVerifyWriteCommandAllow`
/// in `src/script.c`.
const DEFINITE_ERROR_CODES: [&str; 9] = [
    "READONLY",
    "NOREPLICAS",
    "LOADING",
    "MASTERDOWN",
    "MISCONF",
    "MOVED",
    "ASK",
    "TRYAGAIN",
    "CLUSTERDOWN",
];

/// Timeout of a status query.
pub(super) const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

impl DatabaseApi for Redis {
    fn status(&self, endpoint: Endpoint) -> BoxFuture<'_, StatusResult> {
        Box::pin(async move {
            if self.is_standalone {
                // Use `DBSIZE` as a readiness check, because the server rejects it while loading
                // its data.
                let (mut client, mut size) = (RedisConnection::new(self), cmd("DBSIZE"));
                let size = client.query::<u64>(endpoint.address, &mut size);
                answer_within(STATUS_TIMEOUT, size).await?;
                return Ok(NodeStatus { leads: true, term: 0, index: 0 });
            }
            let queries = async {
                let mut client = RedisConnection::new(self);
                let master: Vec<String> = client
                    .query(
                        sentinel_address(endpoint),
                        cmd("SENTINEL").arg("MASTER").arg("rashomon"),
                    )
                    .await?;
                // `CKQUORUM` fails unless enough sentinels see each other for a failover.
                let _: String = client
                    .query(
                        sentinel_address(endpoint),
                        cmd("SENTINEL").arg("CKQUORUM").arg("rashomon"),
                    )
                    .await?;
                let replication: String =
                    client.query(endpoint.address, cmd("INFO").arg("replication")).await?;
                Ok::<_, RedisError>((master, replication))
            };
            let (master, replication) = answer_within(STATUS_TIMEOUT, queries).await?;
            let master_field =
                |name: &str| master.chunks(2).find(|pair| pair[0] == name).map(|pair| &*pair[1]);
            let info_field =
                |name: &str| replication.lines().find_map(|line| line.strip_prefix(name));
            let leads = info_field("role:") == Some("master");
            // Report the node as not ready if a failover would be impossible: its replication link
            // is down, or its sentinel knows of no replica.
            if !leads && info_field("master_link_status:") != Some("up") {
                return Err(NotServing::because("its link to the master is down"));
            }
            if master_field("num-slaves") == Some("0") {
                return Err(NotServing::because("its sentinel knows of no replica"));
            }
            let offset = if leads { "master_repl_offset:" } else { "slave_repl_offset:" };
            Ok(NodeStatus {
                leads: leads && master_field("ip") == Some(&*endpoint.address.ip().to_string()),
                term: NotServing::number("epoch", master_field("config-epoch"))?,
                index: NotServing::number("replication offset", info_field(offset))?,
            })
        })
    }

    fn admin<'a>(
        &'a self,
        action: &'a str,
        at: Endpoint,
        endpoints: &'a Endpoints,
    ) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(self.perform_admin_action(action, at, endpoints))
    }

    fn race_interval(&self) -> Option<Duration> {
        self.common.chosen.race_interval()
    }

    fn connect(
        &self,
        _home: Endpoint,
        _endpoints: &Endpoints,
    ) -> Result<Box<dyn Connection>, SystemError> {
        Ok(Box::new(RedisConnection::new(self)))
    }
}

/// Records `command`, and sends it over `connection` to `address`.
async fn send<T: FromRedisValue>(
    address: SocketAddr,
    connection: &mut MultiplexedConnection,
    command: &Cmd,
) -> Result<T, RedisError> {
    let words = command.args_iter().filter_map(|word| match word {
        redis::Arg::Simple(bytes) => Some(text::quote(String::from_utf8_lossy(bytes))),
        _ => None,
    });
    transcript::note(format_args!("{address}> {}", words.collect::<Vec<_>>().join(" ")));
    command.query_async(connection).await
}

fn sentinel_address(endpoint: Endpoint) -> SocketAddr {
    (endpoint.address.ip(), SENTINEL_PORT).into()
}

/// Maximum number of redirects that a client follows.
const MAX_REDIRECTS: usize = 5;

/// The result of a conditional write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Comparison {
    /// The keys had the expected values, and were written.
    Equal,
    Different,
    /// `EXEC` was aborted. A resynchronisation does that too, without changing a watched key.
    Aborted,
}

impl Comparison {
    pub(super) fn of(is_equal: bool) -> Self {
        if is_equal { Comparison::Equal } else { Comparison::Different }
    }
}

/// A client's connections to servers and sentinels.
pub(super) struct RedisConnection {
    wait: u16,
    waitaof: bool,
    is_standalone: bool,
    /// Whether the client uses the commands and data types of [`super::commands`].
    varies_requests: bool,
    padding: Padding,
    /// The servers of a Redis Cluster, which redirect the client to the owner of each key. `None`
    /// without Redis Cluster, when the client asks a sentinel for the master.
    cluster: Option<Endpoints>,
    /// The server that received the last request.
    last_server: Option<SocketAddr>,
    connections: BTreeMap<SocketAddr, MultiplexedConnection>,
    /// The time that a response may take, if that is not the crate's default of 500 ms.
    response_timeout: Option<Duration>,
    /// Whether a write has been sent and may take effect.
    pub(super) is_writing: bool,
}

impl Connection for RedisConnection {
    fn send<'a>(
        &'a mut self,
        endpoint: Endpoint,
        operation: &'a Operation,
        timeout: Duration,
    ) -> BoxFuture<'a, Attempt> {
        Box::pin(async move {
            self.is_writing = false;
            // Only the operation's own timeout ends it.
            self.response_timeout = Some(timeout * 2);
            let why = match tokio::time::timeout(timeout, self.perform(endpoint, operation)).await {
                Ok(Ok(attempt)) => return attempt,
                Ok(Err(error)) => {
                    self.is_writing &=
                        !error.code().is_some_and(|code| DEFINITE_ERROR_CODES.contains(&code));
                    error.to_string()
                }
                Err(_) => ErrorCode::Timeout.into(),
            };
            // Reconnect, so that a late response is not mistaken for the response to the next
            // request.
            self.connections.clear();
            outcome_without_response(self.is_writing, why)
        })
    }

    fn responding_node(&self) -> Option<Node> {
        let mut servers = self.cluster.as_ref()?.iter();
        servers
            .find(|endpoint| Some(endpoint.address) == self.last_server)
            .map(|endpoint| endpoint.node)
    }
}

impl RedisConnection {
    pub(super) fn new(redis: &Redis) -> Self {
        let connections = BTreeMap::new();
        RedisConnection {
            wait: redis.wait,
            waitaof: redis.waitaof,
            is_standalone: redis.is_standalone,
            varies_requests: redis.common.chosen.varies_requests(),
            padding: redis.padding,
            cluster: None,
            last_server: None,
            connections,
            response_timeout: None,
            is_writing: false,
        }
    }

    /// Creates a client of a Redis Cluster.
    pub(super) fn for_cluster(redis: &Redis, servers: &Endpoints) -> Self {
        RedisConnection { cluster: Some(servers.clone()), ..RedisConnection::new(redis) }
    }

    /// Sends a command to a server or a sentinel.
    pub(super) async fn query<T: FromRedisValue>(
        &mut self,
        address: SocketAddr,
        command: &mut Cmd,
    ) -> Result<T, RedisError> {
        let mut connection = self.connection(address).await?;
        let response = send(address, &mut connection, command).await;
        if response.is_err() {
            self.connections.remove(&address);
        }
        response
    }

    /// Returns a handle to the connection to `address`, and connects if there is none.
    async fn connection(
        &mut self,
        address: SocketAddr,
    ) -> Result<MultiplexedConnection, RedisError> {
        let mut connection = match self.connections.entry(address) {
            Entry::Occupied(open) => open.get().clone(),
            Entry::Vacant(slot) => {
                let client = Client::open((address.ip().to_string(), address.port()))?;
                let opened = client.get_multiplexed_async_connection().await;
                slot.insert(opened.inspect_err(Shortage::note)?).clone()
            }
        };
        if let Some(timeout) = self.response_timeout {
            connection.set_response_timeout(timeout);
        }
        Ok(connection)
    }

    /// Performs an operation at the master, or in a cluster at the server that owns the key.
    async fn perform(
        &mut self,
        endpoint: Endpoint,
        operation: &Operation,
    ) -> Result<Attempt, RedisError> {
        if self.is_standalone {
            return self.perform_at(endpoint.address, operation).await;
        }
        if self.cluster.is_none() {
            return self.perform_at_master(endpoint, operation).await;
        }
        let mut server = endpoint.address;
        for _ in 0..MAX_REDIRECTS {
            self.last_server = Some(server);
            let result = self.perform_at(server, operation).await;
            let next = result.as_ref().err().and_then(RedisError::redirect_node);
            match next.and_then(|(address, _slot)| address.parse().ok()) {
                Some(next) => server = next,
                None => return result,
            }
        }
        self.is_writing = false;
        Ok(Attempt::Elsewhere { leader: None, why: "too many redirects".into() })
    }

    async fn perform_at_master(
        &mut self,
        endpoint: Endpoint,
        operation: &Operation,
    ) -> Result<Attempt, RedisError> {
        let get_master = cmd("SENTINEL").arg("get-master-addr-by-name").arg("rashomon").clone();
        let (ip, _): (String, String) =
            self.query(sentinel_address(endpoint), &mut get_master.clone()).await?;
        let Ok(ip) = ip.parse() else {
            return Ok(Attempt::Elsewhere {
                leader: None,
                why: format!("invalid master address: {ip}"),
            });
        };
        self.perform_at(SocketAddr::new(ip, SERVER_PORT), operation).await
    }

    async fn perform_at(
        &mut self,
        server: SocketAddr,
        operation: &Operation,
    ) -> Result<Attempt, RedisError> {
        self.is_writing = false;
        // Connect first, so that a refused connection does not leave a write indeterminate.
        self.connection(server).await?;
        let key = operation.key_name();
        if let Some(txn) = OptimisticTransaction::of(operation) {
            return self.transact(server, txn).await;
        }
        match (&*operation.f, operation.expected_and_new()) {
            ("read", _) if self.varies_requests => {
                return Ok(Attempt::Done(decode(self.read_varied(server, &[key]).await?.pop())));
            }
            ("write", _) if self.varies_requests => {
                let new = [self.encode(&operation.value)];
                if self.write_varied(server, &[key], (&[], &new)).await? != Comparison::Equal {
                    return Ok(Attempt::Unsure("the transaction was aborted".into()));
                }
            }
            ("read", _) => {
                let value: Option<String> = self.query(server, cmd("GET").arg(&key)).await?;
                return Ok(Attempt::Done(decode(value)));
            }
            ("write", _) => {
                let mut write = match &operation.value {
                    Value::Nil if self.wait > 0 || self.waitaof => {
                        cmd("EVAL").arg(DELETE_SCRIPT).arg(1).arg(&key).clone()
                    }
                    Value::Nil => cmd("DEL").arg(&key).clone(),
                    value => cmd("SET").arg(&key).arg(self.encode(value)).clone(),
                };
                self.is_writing = true;
                let _: redis::Value = self.query(server, &mut write).await?;
            }
            ("cas", Some((expected, new))) => {
                let change = (key, self.encode(expected), self.encode(new));
                match self.compare_and_set_all(server, &[change]).await? {
                    Comparison::Equal => {}
                    Comparison::Different => return Ok(Attempt::Mismatch { found: None }),
                    Comparison::Aborted => return Ok(unchecked_refusal()),
                }
            }
            (f, _) => return Ok(Attempt::Refused(format!("redis has no operation `{f}`"))),
        }
        self.wait_for_durability(server, operation.value.clone()).await
    }

    /// Reads the keys of a transaction, and writes the results if no key has changed.
    async fn transact(
        &mut self,
        server: SocketAddr,
        txn: OptimisticTransaction<'_>,
    ) -> Result<Attempt, RedisError> {
        let keys = txn.keys();
        let found: Vec<Option<String>> = match self.varies_requests {
            true => self.read_varied(server, &keys).await?.into_iter().map(Some).collect(),
            false => self.query(server, cmd("MGET").arg(&keys)).await?,
        };
        let mut state: KeyValues =
            keys.iter().cloned().zip(found.into_iter().map(decode)).collect();
        let before = state.clone();
        let (changed, output) = txn.perform(&mut state);
        if changed.is_empty() {
            return Ok(Attempt::Done(output));
        }
        let change =
            |key: &String| (key.clone(), self.encode(&before[key]), self.encode(&state[key]));
        let changes: Vec<_> = keys.iter().map(change).collect();
        match self.compare_and_set_all(server, &changes).await? {
            Comparison::Equal => self.wait_for_durability(server, output).await,
            Comparison::Different | Comparison::Aborted => {
                Ok(Attempt::Refused("a key has changed since it was read".into()))
            }
        }
    }

    /// Replaces the values of several keys, if all of them have the expected values.
    async fn compare_and_set_all(
        &mut self,
        server: SocketAddr,
        changes: &[(String, String, String)],
    ) -> Result<Comparison, RedisError> {
        let (keys, expected, new): (Vec<_>, Vec<_>, Vec<_>) = changes.iter().cloned().collect();
        if self.varies_requests {
            return self.write_varied(server, &keys, (&expected, &new)).await;
        }
        let mut script = cmd("EVAL");
        script.arg(COMPARE_AND_SET_SCRIPT).arg(changes.len()).arg(keys).arg(expected).arg(new);
        self.is_writing = true;
        self.query(server, &mut script).await.map(Comparison::of)
    }

    /// Waits until the last write is synced and replicated, as far as the settings require.
    async fn wait_for_durability(
        &mut self,
        server: SocketAddr,
        output: Value,
    ) -> Result<Attempt, RedisError> {
        if self.wait == 0 && !self.waitaof {
            return Ok(Attempt::Done(output));
        }
        let mut connection = self.connection(server).await?;
        let shortfall = async {
            if self.waitaof {
                let (local, _): (u16, u16) =
                    send(server, &mut connection, cmd("WAITAOF").arg(1).arg(0).arg(0)).await?;
                if local == 0 {
                    return Ok(Some("not synced".to_owned()));
                }
            }
            let replicas: u16 = match self.wait {
                0 => 0,
                wait => send(server, &mut connection, cmd("WAIT").arg(wait).arg(0)).await?,
            };
            Ok::<_, RedisError>(
                (replicas < self.wait)
                    .then(|| format!("only {replicas} replicas acknowledged the write")),
            )
        };
        let shortfall = shortfall.await;
        Ok(match shortfall {
            Ok(None) => Attempt::Done(output),
            Ok(Some(why)) => Attempt::Unsure(why),
            // The write was already applied, so any error while waiting for durability leaves the
            // operation indeterminate, even an error in `DEFINITE_ERROR_CODES`.
            Err(error) => {
                self.connections.remove(&server);
                Attempt::Unsure(error.to_string())
            }
        })
    }

    /// Encodes a value as padded JSON. Nil is encoded as the empty string.
    fn encode(&self, value: &Value) -> String {
        if value.is_nil() {
            return String::new();
        }
        let json = serde_json::to_vec(value).expect("a value has a JSON form");
        String::from_utf8(self.padding.apply(&json)).expect("JSON is UTF-8")
    }
}

fn decode(text: Option<String>) -> Value {
    text.filter(|text| !text.is_empty()).map_or(Value::Nil, |text| {
        serde_json::from_str(&text).unwrap_or_else(|_| Value::text(text))
    })
}

#[cfg(test)]
mod tests {
    use rashomon_harness::internal::client::Endpoint;
    use rashomon_nemesis::Node;
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

    use super::*;

    /// Performs a write with `wait=1` against a mock server. The server responds to `SET` with
    /// `set`, and to `WAIT`, after a delay, with `wait`.
    async fn write(set: &'static str, wait: &'static str) -> Attempt {
        perform("write x 5", set, wait).await
    }

    async fn perform(operation: &str, set: &'static str, wait: &'static str) -> Attempt {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = Endpoint { node: Node(1), address: listener.local_addr().unwrap() };
        tokio::spawn(async move {
            let (input, mut output) = listener.accept().await.unwrap().0.into_split();
            let mut lines = BufReader::new(input).lines();
            while let Ok(Some(line)) = lines.next_line().await {
                let response = match &*line {
                    "CLIENT" => "+OK",
                    "SET" | DELETE_SCRIPT => set,
                    "GET" => {
                        tokio::time::sleep(Duration::from_millis(700)).await;
                        "$1\r\n5"
                    }
                    "DEL" => "-ERR a DEL may change nothing",
                    "WAIT" => {
                        tokio::time::sleep(Duration::from_millis(700)).await;
                        wait
                    }
                    _ => continue,
                };
                output.write_all(format!("{response}\r\n").as_bytes()).await.unwrap();
            }
        });
        let redis = Redis { wait: 1, ..Redis::default() };
        let mut client = RedisConnection::for_cluster(&redis, &[endpoint].into_iter().collect());
        client.send(endpoint, &operation.parse().unwrap(), Duration::from_secs(60)).await
    }

    #[tokio::test]
    async fn an_error_from_the_wait_command_leaves_the_write_indeterminate() {
        assert_eq!(write("+OK", ":1").await, Attempt::Done(Value::Int(5)));
        let late = write("+OK", "-LOADING the dataset").await;
        assert!(matches!(&late, Attempt::Unsure(why) if why.contains("dataset")), "{late:?}");
        let early = write("-LOADING the dataset", ":1").await;
        assert!(matches!(early, Attempt::Elsewhere { .. }), "{early:?}");
    }

    #[tokio::test]
    async fn a_response_may_take_as_long_as_the_operation() {
        assert_eq!(perform("read x", "", "").await, Attempt::Done(Value::Int(5)));
    }

    #[tokio::test]
    async fn a_delete_that_waits_for_replicas_always_changes_the_key() {
        assert_eq!(perform("delete x", ":1", ":1").await, Attempt::Done(Value::Nil));
    }

    #[tokio::test]
    async fn only_known_rejection_errors_prove_that_a_write_failed() {
        for (error, is_definite) in [
            ("-READONLY replica", true),
            ("-NOREPLICAS too few", true),
            ("-MASTERDOWN link", true),
            ("-MISCONF disk", true),
            ("-TRYAGAIN slot", true),
            ("-CLUSTERDOWN down", true),
            ("-ERR READONLY in a script", false),
            ("-OOM memory", false),
            ("-UNBLOCKED role changed", false),
        ] {
            let attempt = write(error, ":1").await;
            let expected = if is_definite { "Elsewhere" } else { "Unsure" };
            assert!(format!("{attempt:?}").starts_with(expected), "{error}: {attempt:?}");
        }
    }
}
