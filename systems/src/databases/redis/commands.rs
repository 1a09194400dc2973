//! The equivalent commands with which clients read and write, for `requests=varied`.
//!
//! The name of a key decides its data type. Each request picks one of that type's commands, and runs
//! in a transaction or in a script.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::net::SocketAddr;

use rand::RngExt;
use redis::{Cmd, RedisError, Value as Reply, cmd};

use super::client::{Comparison, RedisConnection};
use crate::settings::stress_settings;

/// The commands that read and replace a value in each data type. `K` is the key, `V` the value, and
/// `T` a temporary key in the same hash slot.
const TYPES: [(&[&str], &[&str]); 5] = [
    (
        &["GET K", "MGET K", "GETRANGE K 0 -1"],
        &[
            "SET K V",
            "SET K V GET",
            "SET K V KEEPTTL",
            "MSET T V K V; DEL T",
            "SET K V EX 1; PERSIST K",
            "DEL K; APPEND K V",
            "UNLINK K; SETRANGE K 0 V",
            "SET T V; RENAME T K",
            "SET T V; COPY T K REPLACE; GETDEL T",
        ],
    ),
    (&["HGET K f", "HMGET K f", "HVALS K"], &["HSET K f V", "HDEL K f; HSETNX K f V"]),
    (
        &["LINDEX K -1", "LRANGE K -1 -1"],
        &["RPUSH K V; LTRIM K -8 -1", "LPUSH T V; LMOVE T K LEFT RIGHT; LTRIM K -8 -1"],
    ),
    (&["SMEMBERS K", "SRANDMEMBER K"], &["SPOP K; SADD K V", "SADD T V; SUNIONSTORE K T; DEL T"]),
    (
        &["ZRANGE K 0 0", "ZRANGEBYSCORE K -inf +inf"],
        &["ZPOPMIN K; ZADD K 1 V", "ZADD T 1 V; ZRANGESTORE K T 0 -1; UNLINK T"],
    ),
];

/// The commands that delete a key of any type. They count as writes even if the key is missing,
/// which `WAIT` needs.
const DELETES: &[&str] = &["SET K x; DEL K", "SET K x; UNLINK K", "SET K x; PEXPIREAT K 1"];

/// Lua script that gets three JSON arrays: read commands, their expected results, and write commands.
/// It returns what it has read, and writes only if all results are as expected.
const SCRIPT: &str = "
local found, expected, matches = {}, cjson.decode(ARGV[2]), true
for i, read in ipairs(cjson.decode(ARGV[1])) do
  local value = redis.call(unpack(read))
  if type(value) == 'table' then value = value[1] end
  found[i] = value or ''
  matches = matches and found[i] == expected[i]
end
if matches then
  for _, write in ipairs(cjson.decode(ARGV[3])) do redis.call(unpack(write)) end
end
return found";

/// The words of a command.
pub(super) type Words = Vec<String>;

/// Picks one of `forms`, and fills in the placeholders of its commands.
pub(super) fn expand(forms: &[&str], key: &str, value: &str) -> Vec<Words> {
    let word = |word: &str| match word {
        "K" => key.to_owned(),
        "V" => value.to_owned(),
        "T" => format!("{{{key}}}.temporary"),
        _ => word.to_owned(),
    };
    let form = forms[stress_settings::rng().random_range(0..forms.len())];
    form.split("; ").map(|command| command.split(' ').map(word).collect()).collect()
}

pub(super) fn command(words: &Words) -> Cmd {
    Cmd::new().arg(words).clone()
}

fn type_of(key: &str) -> (&'static [&'static str], &'static [&'static str]) {
    TYPES[BuildHasherDefault::<DefaultHasher>::new().hash_one(key) as usize % TYPES.len()]
}

fn reads(keys: &[String]) -> Vec<Words> {
    keys.iter().flat_map(|key| expand(type_of(key).0, key, "")).collect()
}

/// Returns the commands that write `value`. An empty value deletes the key.
fn writes(key: &str, value: &str) -> Vec<Words> {
    expand(if value.is_empty() { DELETES } else { type_of(key).1 }, key, value)
}

fn script(keys: &[String], expected: &[String], reads: &[Words], writes: &[Words]) -> Cmd {
    let arrays = [serde_json::json!(reads), expected.into(), serde_json::json!(writes)];
    let arrays = arrays.map(|array| array.to_string());
    cmd("EVAL").arg(SCRIPT).arg(keys.len()).arg(keys).arg(&arrays[..]).clone()
}

/// Returns the value in the reply to a read command; empty if the key is missing.
fn text(reply: &Reply) -> String {
    match reply {
        Reply::BulkString(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        Reply::Array(items) => items.iter().map(text).collect::<Vec<_>>().join(","),
        Reply::Nil => String::new(),
        other => format!("{other:?}"),
    }
}

impl RedisConnection {
    /// Reads `keys` atomically.
    pub(super) async fn read_varied(
        &mut self,
        server: SocketAddr,
        keys: &[String],
    ) -> Result<Vec<String>, RedisError> {
        let reads = reads(keys);
        let replies = match (stress_settings::rng().random_range(0..3), &reads[..]) {
            (0, [read]) => vec![self.query(server, &mut command(read)).await?],
            (1, _) => self.query(server, &mut script(keys, &[], &reads, &[])).await?,
            _ => {
                self.queue(server, &reads).await?;
                self.query::<Vec<Reply>>(server, &mut cmd("EXEC")).await?
            }
        };
        Ok(replies.iter().map(text).collect())
    }

    /// Writes the `new` values of `keys` atomically. If `expected` is not empty, writes only if the
    /// keys have those values.
    pub(super) async fn write_varied(
        &mut self,
        server: SocketAddr,
        keys: &[String],
        (expected, new): (&[String], &[String]),
    ) -> Result<Comparison, RedisError> {
        let reads = reads(&keys[..expected.len()]);
        let changed = (0..keys.len()).filter(|at| expected.get(*at) != Some(&new[*at]));
        let writes: Vec<Words> = changed.flat_map(|at| writes(&keys[at], &new[at])).collect();
        if stress_settings::rng().random() {
            self.is_writing = true;
            let mut script = script(keys, expected, &reads, &writes);
            let found: Vec<String> = self.query(server, &mut script).await?;
            return Ok(Comparison::of(found == expected));
        }
        for (index, read) in reads.iter().enumerate() {
            self.query::<()>(server, cmd("WATCH").arg(&keys[index])).await?;
            if text(&self.query(server, &mut command(read)).await?) != expected[index] {
                return self
                    .query::<()>(server, &mut cmd("UNWATCH"))
                    .await
                    .map(|()| Comparison::Different);
            }
        }
        self.queue(server, &writes).await?;
        self.is_writing = true;
        match self.query(server, &mut cmd("EXEC")).await? {
            Reply::Nil => Ok(Comparison::Aborted),
            _ => Ok(Comparison::Equal),
        }
    }

    /// Starts a transaction with `commands`. After an error the connection is closed, which discards
    /// the transaction.
    async fn queue(&mut self, server: SocketAddr, commands: &[Words]) -> Result<(), RedisError> {
        for mut command in [cmd("MULTI")].into_iter().chain(commands.iter().map(command)) {
            self.query::<()>(server, &mut command).await?;
        }
        Ok(())
    }
}
