//! Administrative actions of Redis.

use std::net::SocketAddr;

use rand::RngExt;
use redis::cmd;

use super::Redis;
use super::client::RedisConnection;
use crate::api::unknown_action;
use crate::stress;

pub(super) const ADMIN_ACTIONS: [&str; 3] = ["rewrite-aof", "snapshot", "change-setting"];

impl Redis {
    /// Performs the admin action `action`, which must be one of [`ADMIN_ACTIONS`]. The server finishes
    /// `rewrite-aof` and `snapshot` in the background.
    pub(super) async fn perform_admin_action(
        &self,
        action: &str,
        address: SocketAddr,
    ) -> Result<String, String> {
        let length = stress::rng().random_range(100..200);
        let mut commands = vec![match action {
            "rewrite-aof" => "BGREWRITEAOF".into(),
            "snapshot" => "BGSAVE SCHEDULE".into(),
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
                .query::<String>(address, &mut command)
                .await
                .map_err(|error| error.to_string())?;
        }
        Ok(format!("ran {}", commands.join(" and ")))
    }
}
