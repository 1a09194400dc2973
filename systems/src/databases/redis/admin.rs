//! Administrative actions of Redis.

use rand::RngExt;
use rashomon_harness::internal::client::race::{RACE, race};
use rashomon_harness::internal::client::{Endpoint, Endpoints, unknown_action};
use redis::cmd;

use super::Redis;
use super::client::RedisConnection;
use super::commands::{command, expand};
use crate::settings::stress_settings;

pub(super) const ADMIN_ACTIONS: [&str; 5] =
    ["rewrite-aof", "snapshot", "change-setting", "disconnect-replicas", RACE];

/// The commands of the admin action `race`, with the placeholders of [`expand`].
const RACING_COMMANDS: [&str; 16] = [
    "SET K V",
    "SET K V PX 20",
    "INCRBYFLOAT K 0.1",
    "HSET K f V",
    "RPUSH K V V V",
    "BLMOVE K T LEFT RIGHT 0.05",
    "SADD K V 2 3",
    "SPOP K 2",
    "XADD K MAXLEN ~ 2 * f V",
    "XGROUP CREATE K g 0 MKSTREAM",
    "XREADGROUP GROUP g c BLOCK 50 STREAMS K >",
    "PEXPIRE K 5",
    "RENAME K T",
    "COPY T K REPLACE",
    "DEL K",
    "UNLINK K T",
];

impl Redis {
    /// Performs the admin action `action`, which must be one of [`ADMIN_ACTIONS`]. The server finishes
    /// `rewrite-aof` and `snapshot` in the background.
    pub(super) async fn perform_admin_action(
        &self,
        action: &str,
        at: Endpoint,
        endpoints: &Endpoints,
    ) -> Result<String, String> {
        if action == RACE {
            let send = |form, object, at| self.send_racing(form, object, at, endpoints);
            return race(&RACING_COMMANDS, (at, endpoints), send).await;
        }
        let length = stress_settings::rng().random_range(100..200);
        let mut commands = vec![match action {
            "rewrite-aof" => "BGREWRITEAOF".into(),
            "snapshot" => "BGSAVE SCHEDULE".into(),
            "disconnect-replicas" => "CLIENT KILL TYPE slave".into(),
            "change-setting" => format!("CONFIG SET slowlog-max-len {length}"),
            _ => return Err(unknown_action(action)),
        }];
        // `CONFIG REWRITE` fails on a server that was started without a configuration file.
        if action == "change-setting" && self.config.is_some() {
            commands.push("CONFIG REWRITE".into());
        }
        let mut client = RedisConnection::new(self);
        for command in &commands {
            let (name, arguments) = command.split_once(' ').unwrap_or((command, ""));
            let mut command = cmd(name);
            command.arg(arguments.split_whitespace().collect::<Vec<_>>());
            client
                .query::<()>(at.address, &mut command)
                .await
                .map_err(|error| error.to_string())?;
        }
        Ok(format!("ran {}", commands.join(" and ")))
    }

    /// Sends one of [`RACING_COMMANDS`] to `at`, and then to the other servers until one is the master
    /// of its key. Returns whether the command succeeded.
    async fn send_racing(&self, form: &str, object: u64, at: Endpoint, all: &Endpoints) -> bool {
        let mut command = command(&expand(&[form], &format!("race{object}"), "1")[0]);
        let mut client = RedisConnection::new(self);
        for server in [&at].into_iter().chain(all.iter().filter(|it| **it != at)) {
            match client.query::<()>(server.address, &mut command).await {
                Err(error) if matches!(error.code(), None | Some("READONLY" | "MOVED")) => {}
                result => return result.is_ok(),
            }
        }
        false
    }
}
