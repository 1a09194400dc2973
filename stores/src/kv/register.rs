//! The state machine of a single key, for stores that replicate every key separately.

use serde::{Deserialize, Serialize};

use super::session::Sessions;
use super::value::Value;
use super::{Command, Op, Output, evaluate_op};

/// Maximum number of sessions per key. It is lower than the limit for a whole store
/// ([`super::SESSIONS_MAX`](super::session::SESSIONS_MAX)) because the sessions are sent with every change to the key.
const KEY_SESSIONS_MAX: usize = 256;

/// The value of a key, with the sessions of its clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Register {
    value: Value,
    sessions: Sessions,
}

impl Register {
    /// Returns the value, or null if the key is absent.
    pub(crate) fn value(&self) -> &Value {
        &self.value
    }

    /// Returns the session table.
    pub(crate) fn sessions(&self) -> &Sessions {
        &self.sessions
    }

    /// Executes a command on this key at most once per session and sequence number.
    pub(crate) fn apply(&mut self, command: &Command) -> Output {
        self.apply_with_full_session_table(command, None)
    }

    /// Like [`apply`](Self::apply), but with a pre-filled session table of `capacity` entries; see
    /// [`Store::with_full_session_table`](super::Store::with_full_session_table).
    pub(crate) fn apply_with_full_session_table(
        &mut self,
        command: &Command,
        capacity: Option<usize>,
    ) -> Output {
        let Some(session) = &command.session else { return self.execute_op(&command.op) };
        self.sessions.fill_with_dummy_sessions(capacity.unwrap_or(0));
        if let Some(cached) = self.sessions.look_up(session).cached_output() {
            return cached;
        }
        let output = self.execute_op(&command.op);
        self.sessions.remember_at_most(
            session,
            output.clone(),
            capacity.unwrap_or(KEY_SESSIONS_MAX),
        );
        output
    }

    fn execute_op(&mut self, op: &Op) -> Output {
        let (changed, output) = evaluate_op(&self.value, op);
        if let Some(value) = changed {
            self.value = value;
        }
        output
    }
}
