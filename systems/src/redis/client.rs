//! Clients of Redis: each asks the sentinel of its node who takes writes, and speaks to that server.
//!
//! Values are kept as JSON. What Redis has no command for is read first, and written by a script if nothing has
//! changed.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use rashomon_checker::history::Value;
use rashomon_harness::operation::Operation;
use rashomon_harness::pursuit::Attempt;
use rashomon_harness::system::{BoxFuture, SystemError};
use rashomon_nemesis::Node;
use redis::aio::MultiplexedConnection;
use redis::{Client, Cmd, FromRedisValue, RedisError, cmd};

use super::{Redis, SENTINEL, SERVER};
use crate::api::{Api, Connection, Place, Places, Said, TIMEOUT, mismatch, unanswered};
use crate::optimistic::{State, Work};

/// Writes values if these keys still have the expected ones; an empty text is no value.
const SWAP: &str = "
for i, key in ipairs(KEYS) do
  if (redis.call('GET', key) or '') ~= ARGV[i] then return 0 end
end
for i, key in ipairs(KEYS) do
  local new = ARGV[#KEYS + i]
  if new ~= ARGV[i] then redis.call('SET', key, new) end
end
return 1";

/// Deletes a key, and changes the data even if it is missing. `WAIT` and `WAITAOF` cover only a client's own changes,
/// so after a `DEL` without effect they would not wait for the earlier deletion.
const DELETE: &str = "redis.call('SET', KEYS[1], '') return redis.call('DEL', KEYS[1])";

/// Errors with which a server rejects a command before it changes anything: see `processCommand` in Redis's
/// `src/server.c`, and `clusterRedirectClient` in `src/cluster.c`. A script gets them only before its
/// first write: see `scriptVerifyWriteCommandAllow` in `src/script.c`.
const REJECTIONS: [&str; 9] = [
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

/// Replaces the client library's limit of 500 ms for `WAIT`, so that the operation's own timeout ends it.
const WAIT_LIMIT: Duration = Duration::from_secs(3_600);

/// How long a node may take to say how it is.
pub(super) const ASK_LIMIT: Duration = Duration::from_secs(2);

impl Api for Redis {
    fn ask(&self, place: Place) -> BoxFuture<'_, Option<Said>> {
        Box::pin(async move {
            if self.is_alone {
                // It is refused while the server loads its data.
                let (mut link, mut size) = (Link::new(self), cmd("DBSIZE"));
                let size = link.ask::<u64>(place.address, &mut size);
                tokio::time::timeout(ASK_LIMIT, size).await.ok()?.ok()?;
                return Some(Said { leads: true, term: 0, index: 0 });
            }
            let said = async {
                let mut link = Link::new(self);
                let told: Vec<String> = link
                    .ask(sentinel(place), cmd("SENTINEL").arg("MASTER").arg("rashomon"))
                    .await?;
                // An error unless enough sentinels see each other to choose another server.
                let _: String = link
                    .ask(sentinel(place), cmd("SENTINEL").arg("CKQUORUM").arg("rashomon"))
                    .await?;
                let copying: String =
                    link.ask(place.address, cmd("INFO").arg("replication")).await?;
                Ok::<_, RedisError>((told, copying))
            };
            let (told, copying) = tokio::time::timeout(ASK_LIMIT, said).await.ok()?.ok()?;
            let of = |name: &str| told.chunks(2).find(|pair| pair[0] == name).map(|pair| &*pair[1]);
            let line = |name: &str| copying.lines().find_map(|line| line.strip_prefix(name));
            let leads = line("role:") == Some("master");
            // A server without a copy, or one that its sentinel does not know, cannot take over.
            let has_copy = leads || line("master_link_status:") == Some("up");
            if !has_copy || of("num-slaves") == Some("0") {
                return None;
            }
            let offset = if leads { "master_repl_offset:" } else { "slave_repl_offset:" };
            Some(Said {
                leads: leads && of("ip") == Some(&*place.address.ip().to_string()),
                term: of("config-epoch")?.parse().ok()?,
                index: line(offset)?.parse().ok()?,
            })
        })
    }

    fn admin<'a>(
        &'a self,
        action: &'a str,
        at: Place,
        _: &'a Places,
    ) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(self.administer(action, at.address))
    }

    fn connect(&self, _home: Place, _places: &Places) -> Result<Box<dyn Connection>, SystemError> {
        Ok(Box::new(Link::new(self)))
    }
}

fn sentinel(place: Place) -> SocketAddr {
    (place.address.ip(), SENTINEL).into()
}

/// How often a server may send a client on to another one.
const HOPS: usize = 5;

/// A client's connections, by where they lead.
pub(super) struct Link {
    wait: u16,
    waitaof: bool,
    is_alone: bool,
    /// The servers of a cluster, each of which says who has a key. Without one a sentinel says who takes writes.
    cluster: Option<Places>,
    /// The server that was asked last.
    at: Option<SocketAddr>,
    connections: BTreeMap<SocketAddr, MultiplexedConnection>,
    /// Whether a write is under way that may take effect.
    is_writing: bool,
}

impl Connection for Link {
    fn send<'a>(
        &'a mut self,
        place: Place,
        operation: &'a Operation,
        within: Duration,
    ) -> BoxFuture<'a, Attempt> {
        Box::pin(async move {
            self.is_writing = false;
            let why = match tokio::time::timeout(within, self.perform(place, operation)).await {
                Ok(Ok(attempt)) => return attempt,
                Ok(Err(error)) => {
                    self.is_writing &= !error.code().is_some_and(|code| REJECTIONS.contains(&code));
                    error.to_string()
                }
                Err(_) => TIMEOUT.into(),
            };
            // An answer that comes late must not be taken for that to the next request.
            self.connections.clear();
            unanswered(self.is_writing, why)
        })
    }

    fn answered(&self) -> Option<Node> {
        let mut servers = self.cluster.as_ref()?.iter();
        servers.find(|place| Some(place.address) == self.at).map(|place| place.node)
    }
}

impl Link {
    pub(super) fn new(redis: &Redis) -> Self {
        let connections = BTreeMap::new();
        Link {
            wait: redis.wait,
            waitaof: redis.waitaof,
            is_alone: redis.is_alone,
            cluster: None,
            at: None,
            connections,
            is_writing: false,
        }
    }

    /// A client of a cluster.
    pub(super) fn of_cluster(redis: &Redis, servers: &Places) -> Self {
        Link { cluster: Some(servers.clone()), ..Link::new(redis) }
    }

    /// Sends a command to a server or a sentinel.
    pub(super) async fn ask<T: FromRedisValue>(
        &mut self,
        address: SocketAddr,
        command: &mut Cmd,
    ) -> Result<T, RedisError> {
        let mut connection = self.connection(address).await?;
        let answer = command.query_async(&mut connection).await;
        if answer.is_err() {
            self.connections.remove(&address);
        }
        answer
    }

    /// Returns a handle to the connection to `address`, and connects if there is none.
    async fn connection(
        &mut self,
        address: SocketAddr,
    ) -> Result<MultiplexedConnection, RedisError> {
        if let Some(connection) = self.connections.get(&address) {
            return Ok(connection.clone());
        }
        let client = Client::open((address.ip().to_string(), address.port()))?;
        let connection = client.get_multiplexed_async_connection().await?;
        self.connections.insert(address, connection.clone());
        Ok(connection)
    }

    /// Performs an operation at the server that takes writes, or at the one that has the key.
    async fn perform(
        &mut self,
        place: Place,
        operation: &Operation,
    ) -> Result<Attempt, RedisError> {
        if self.is_alone {
            return self.perform_at(place.address, operation).await;
        }
        if self.cluster.is_none() {
            return self.perform_at_master(place, operation).await;
        }
        let mut server = place.address;
        for _ in 0..HOPS {
            self.at = Some(server);
            let done = self.perform_at(server, operation).await;
            let next = done.as_ref().err().and_then(RedisError::redirect_node);
            match next.and_then(|(address, _slot)| address.parse().ok()) {
                Some(next) => server = next,
                None => return done,
            }
        }
        self.is_writing = false;
        Ok(Attempt::Elsewhere { leader: None, why: "servers send each other the client".into() })
    }

    async fn perform_at_master(
        &mut self,
        place: Place,
        operation: &Operation,
    ) -> Result<Attempt, RedisError> {
        let whom = cmd("SENTINEL").arg("get-master-addr-by-name").arg("rashomon").clone();
        let (ip, _): (String, String) = self.ask(sentinel(place), &mut whom.clone()).await?;
        let Ok(ip) = ip.parse() else {
            return Ok(Attempt::Elsewhere { leader: None, why: format!("no address: {ip}") });
        };
        self.perform_at(SocketAddr::new(ip, SERVER), operation).await
    }

    async fn perform_at(
        &mut self,
        server: SocketAddr,
        operation: &Operation,
    ) -> Result<Attempt, RedisError> {
        self.is_writing = false;
        let key = operation.key_name();
        if let Some(work) = Work::of(operation) {
            return self.transact(server, work).await;
        }
        match (&*operation.f, operation.expected_and_new()) {
            ("read", _) => {
                let value: Option<String> = self.ask(server, cmd("GET").arg(&key)).await?;
                return Ok(Attempt::Done(kept(value)));
            }
            ("write", _) => {
                let mut write = match &operation.value {
                    Value::Nil if self.wait > 0 || self.waitaof => {
                        cmd("EVAL").arg(DELETE).arg(1).arg(&key).clone()
                    }
                    Value::Nil => cmd("DEL").arg(&key).clone(),
                    value => cmd("SET").arg(&key).arg(json(value)).clone(),
                };
                self.is_writing = true;
                let _: redis::Value = self.ask(server, &mut write).await?;
            }
            ("cas", Some((expected, new))) => {
                if !self.swap(server, &[(key, json(expected), json(new))]).await? {
                    return Ok(mismatch());
                }
            }
            (f, _) => return Ok(Attempt::Refused(format!("redis has no operation `{f}`"))),
        }
        self.copied(server, operation.value.clone()).await
    }

    /// Reads the keys of an operation, and writes what it makes of them.
    async fn transact(
        &mut self,
        server: SocketAddr,
        work: Work<'_>,
    ) -> Result<Attempt, RedisError> {
        let keys = work.keys();
        let found: Vec<Option<String>> = self.ask(server, cmd("MGET").arg(&keys)).await?;
        let mut state: State = keys.iter().cloned().zip(found.into_iter().map(kept)).collect();
        let before = state.clone();
        let (changed, told) = work.perform(&mut state);
        if changed.is_empty() {
            return Ok(Attempt::Done(told));
        }
        let change = |key: &String| (key.clone(), json(&before[key]), json(&state[key]));
        match self.swap(server, &keys.iter().map(change).collect::<Vec<_>>()).await? {
            true => self.copied(server, told).await,
            false => Ok(Attempt::Refused("a key has changed since it was read".into())),
        }
    }

    /// Replaces the values of keys if all are the expected ones.
    async fn swap(
        &mut self,
        server: SocketAddr,
        changes: &[(String, String, String)],
    ) -> Result<bool, RedisError> {
        let mut script = cmd("EVAL");
        script.arg(SWAP).arg(changes.len());
        script.arg(changes.iter().map(|(key, ..)| key).collect::<Vec<_>>());
        script.arg(changes.iter().map(|(_, expected, _)| expected).collect::<Vec<_>>());
        script.arg(changes.iter().map(|(.., new)| new).collect::<Vec<_>>());
        self.is_writing = true;
        self.ask(server, &mut script).await
    }

    /// Waits until what was written is synced and copied, as far as the settings ask for that.
    async fn copied(&mut self, server: SocketAddr, told: Value) -> Result<Attempt, RedisError> {
        if self.wait == 0 && !self.waitaof {
            return Ok(Attempt::Done(told));
        }
        let mut connection = self.connection(server).await?;
        connection.set_response_timeout(WAIT_LIMIT);
        let shortfall = async {
            if self.waitaof {
                let (local, _): (u16, u16) =
                    cmd("WAITAOF").arg(1).arg(0).arg(0).query_async(&mut connection).await?;
                if local == 0 {
                    return Ok(Some("not synced".to_owned()));
                }
            }
            let copies: u16 = match self.wait {
                0 => 0,
                wait => cmd("WAIT").arg(wait).arg(0).query_async(&mut connection).await?,
            };
            Ok::<_, RedisError>((copies < self.wait).then(|| format!("{copies} copies")))
        };
        let shortfall = shortfall.await;
        Ok(match shortfall {
            Ok(None) => Attempt::Done(told),
            Ok(Some(why)) => Attempt::Unsure(why),
            // The write has happened, so even one of `REJECTIONS` does not make the operation fail.
            Err(error) => {
                self.connections.remove(&server);
                Attempt::Unsure(error.to_string())
            }
        })
    }
}

/// A value as it is kept; nothing for nil.
fn json(value: &Value) -> String {
    if value.is_nil() {
        return String::new();
    }
    serde_json::to_string(value).expect("a value has a JSON form")
}

fn kept(text: Option<String>) -> Value {
    text.map_or(Value::Nil, |text| {
        serde_json::from_str(&text).unwrap_or_else(|_| Value::text(text))
    })
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

    use super::*;

    /// Performs a write with `wait=1` at a mock server that answers `SET` and `WAIT` as given, the latter late.
    async fn write(set: &'static str, wait: &'static str) -> Attempt {
        perform("write x 5", set, wait).await
    }

    async fn perform(operation: &str, set: &'static str, wait: &'static str) -> Attempt {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let place = Place { node: Node(1), address: listener.local_addr().unwrap() };
        tokio::spawn(async move {
            let (input, mut output) = listener.accept().await.unwrap().0.into_split();
            let mut lines = BufReader::new(input).lines();
            while let Ok(Some(line)) = lines.next_line().await {
                let answer = match &*line {
                    "CLIENT" => "+OK",
                    "SET" | DELETE => set,
                    "DEL" => "-ERR a DEL may change nothing",
                    "WAIT" => {
                        tokio::time::sleep(Duration::from_millis(700)).await;
                        wait
                    }
                    _ => continue,
                };
                output.write_all(format!("{answer}\r\n").as_bytes()).await.unwrap();
            }
        });
        let redis = Redis { wait: 1, ..Redis::default() };
        let mut link = Link::of_cluster(&redis, &[place].into_iter().collect());
        link.send(place, &operation.parse().unwrap(), Duration::from_secs(60)).await
    }

    #[tokio::test]
    async fn an_error_of_wait_leaves_the_write_indeterminate() {
        assert_eq!(write("+OK", ":1").await, Attempt::Done(Value::Int(5)));
        let late = write("+OK", "-LOADING the dataset").await;
        assert!(matches!(&late, Attempt::Unsure(why) if why.contains("dataset")), "{late:?}");
        let early = write("-LOADING the dataset", ":1").await;
        assert!(matches!(early, Attempt::Elsewhere { .. }), "{early:?}");
    }

    #[tokio::test]
    async fn a_delete_that_waits_for_replicas_always_changes_the_key() {
        assert_eq!(perform("delete x", ":1", ":1").await, Attempt::Done(Value::Nil));
    }

    #[tokio::test]
    async fn only_listed_errors_reject_a_write() {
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
