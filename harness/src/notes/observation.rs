//! The facts that are recorded with the end of a fault, besides the text for display.

use rashomon_checker::history::Value;
use serde::{Deserialize, Serialize};

use super::fields::{field, int_value, integer_field, is_set};

/// A fact about a fault that has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Observation {
    /// The nodes left the cluster while they were down.
    NodesLeft,
    /// A power loss discarded no data.
    DiscardedNothing,
    /// This many steps of a sequence did not begin.
    StepsLeft(usize),
    /// The stack of a thread at a crash point, innermost function first. Empty if it is unknown.
    Stack(Vec<String>),
    /// The fault is another tool's, and its name does not say how long its effect lasts.
    UnknownDuration,
}

impl Observation {
    /// Returns the name and the value of the field that records this in the event `heal`.
    pub(crate) fn to_field(&self) -> (&'static str, Value) {
        match self {
            Observation::NodesLeft => ("nodes_left", Value::Bool(true)),
            Observation::DiscardedNothing => ("discarded_nothing", Value::Bool(true)),
            Observation::StepsLeft(steps) => ("steps_left", int_value(*steps as u64)),
            Observation::Stack(frames) => ("stack", Value::list(frames.iter().map(Value::text))),
            Observation::UnknownDuration => ("unknown_duration", Value::Bool(true)),
        }
    }

    /// Returns the observation in `heal`, the value of such an event.
    pub(crate) fn of_event(heal: &Value) -> Option<Self> {
        if let Some(frames) = field(heal, "stack").and_then(Value::as_list) {
            return Some(Observation::Stack(frames.iter().map(Value::name).collect()));
        }
        if let Some(steps) = integer_field(heal, "steps_left") {
            return Some(Observation::StepsLeft(steps as usize));
        }
        let flags = [Observation::NodesLeft, Observation::DiscardedNothing];
        flags.into_iter().find(|flag| is_set(heal, flag.to_field().0))
    }
}
