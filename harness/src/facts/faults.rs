//! The facts in the [observed effect](crate::run::fault_log::FaultSpan::observed) of a fault.

/// The observed effect of a shutdown that ended without a restart.
pub(crate) const NODES_LEFT: &str = "its nodes are no members any more";
/// Part of the observed effect of a power loss that discarded no data.
pub const DISCARDED_NOTHING: &str = "the power loss discarded no data";
/// Part of the observed effect of a power loss that discarded data only because the schedule tracks
/// the first start.
pub const DISCARDED_EARLY_DATA: &str = "some of it had been unsynced since before the workload";
const STEPS_LEFT: &str = "steps left: ";
const STACK_PREFIX: &str = "stack: ";
const FRAME_SEPARATOR: &str = " < ";
const UNKNOWN_STACK: &str = "the stack is unknown";

/// What the observed effect of a fault says, apart from text for display.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Observed<'a> {
    /// The nodes left the cluster while they were down.
    NodesLeft,
    /// A power loss discarded no data.
    DiscardedNothing,
    /// This many steps of a sequence did not begin.
    StepsLeft(usize),
    /// The stack of a thread at a crash point, innermost function first. Empty if it is unknown.
    Stack(Vec<&'a str>),
    Other,
}

impl<'a> Observed<'a> {
    pub(crate) fn read(text: &'a str) -> Self {
        if let Some(stack) = text.strip_prefix(STACK_PREFIX) {
            return Observed::Stack(stack.split(FRAME_SEPARATOR).collect());
        }
        if let Some(steps) = text.strip_prefix(STEPS_LEFT).and_then(|steps| steps.parse().ok()) {
            return Observed::StepsLeft(steps);
        }
        match text {
            UNKNOWN_STACK => Observed::Stack(Vec::new()),
            NODES_LEFT => Observed::NodesLeft,
            _ if text.contains(DISCARDED_NOTHING) => Observed::DiscardedNothing,
            _ => Observed::Other,
        }
    }
}

/// Returns the text of [`Observed::Stack`].
pub(crate) fn describe_stack(stack: &[String]) -> String {
    if stack.is_empty() {
        UNKNOWN_STACK.to_owned()
    } else {
        format!("{STACK_PREFIX}{}", stack.join(FRAME_SEPARATOR))
    }
}

/// Returns the text of [`Observed::StepsLeft`].
pub(crate) fn describe_steps_left(steps: usize) -> String {
    format!("{STEPS_LEFT}{steps}")
}
