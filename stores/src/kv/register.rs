//! The state machine of a single key, for stores that replicate every key separately.

use serde::{Deserialize, Serialize};

use super::{Command, Op, Output, Sessions, Value, change};

/// How many sessions a key keeps: fewer than a whole store ([`super::SESSIONS_MAX`]), because they
/// are sent with every change of the key.
pub const KEY_SESSIONS_MAX: usize = 256;

/// The value of a key, with the sessions of its clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Register {
    value: Value,
    sessions: Sessions,
}

impl Register {
    /// The value; null if there is none.
    pub fn value(&self) -> &Value {
        &self.value
    }

    /// The last command of each client, for the clients that are kept.
    pub fn sessions(&self) -> &Sessions {
        &self.sessions
    }

    /// Executes a command on this key, once per session and sequence number.
    pub fn apply(&mut self, command: &Command) -> Output {
        self.apply_crowded(command, None)
    }

    /// The same with room for so many sessions; see [`Store::crowded`](super::Store::crowded).
    pub(crate) fn apply_crowded(&mut self, command: &Command, most: Option<usize>) -> Output {
        let Some(session) = &command.session else { return self.execute(&command.op) };
        self.sessions.fill(most.unwrap_or(0));
        if let Some(answer) = self.sessions.look_up(session).answer() {
            return answer;
        }
        let output = self.execute(&command.op);
        self.sessions.remember_at_most(session, output.clone(), most.unwrap_or(KEY_SESSIONS_MAX));
        output
    }

    fn execute(&mut self, op: &Op) -> Output {
        let (changed, output) = change(&self.value, op);
        if let Some(value) = changed {
            self.value = value;
        }
        output
    }
}
