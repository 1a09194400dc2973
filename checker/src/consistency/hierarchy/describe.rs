//! Describes operations and cycles for violation messages.

use super::super::objects::{Object, ObjectsByKey};
use super::Anomaly;
use super::constraint_graph::Reason;
use crate::consistency::result::Edge;
use crate::history::operation::{OpId, Operation};

/// Maximum number of steps of a cycle or path to print.
const MAX_STEPS_SHOWN: usize = 8;

/// Formats operations for violation messages. Keys are named only if the history has more than one.
pub(super) struct ViolationFormatter<'a, 'h> {
    objects: &'a ObjectsByKey<'h>,
    has_keys: bool,
}

impl<'a, 'h> ViolationFormatter<'a, 'h> {
    pub(super) fn new(objects: &'a ObjectsByKey<'h>) -> Self {
        ViolationFormatter {
            objects,
            has_keys: objects.all.len() > 1 || objects.history.is_share(),
        }
    }

    fn operation(&self, id: OpId) -> Operation<'h> {
        self.objects.history.operation(id)
    }

    /// Describes an operation, such as `process 3 wrote 5 to x (line 12)`.
    pub(super) fn describe(&self, id: OpId) -> String {
        format!("{} {}", self.operation(id).client(), self.describe_action(id))
    }

    /// Describes an operation without its process, such as `wrote 5 to x (line 12)`.
    fn describe_action(&self, id: OpId) -> String {
        let operation = self.operation(id);
        let (input, output) = (operation.input(), operation.output());
        let key = |word: &str| match operation.key().filter(|_| self.has_keys) {
            Some(key) => format!(" {word} {}", crate::history::key_name(&key)),
            None => String::new(),
        };
        let action = match operation.f() {
            "read" | "get" | "r" if output.is_nil() => format!("read nothing{}", key("from")),
            "read" | "get" | "r" => format!("read {output}{}", key("from")),
            "cas" => match input.as_list() {
                Some([expected, new]) => format!("replaced {expected} with {new}{}", key("in")),
                _ => format!("replaced {input}{}", key("in")),
            },
            "delete" => {
                format!(
                    "deleted {}",
                    operation
                        .key()
                        .map_or("the value".to_owned(), |it| crate::history::key_name(&it))
                )
            }
            _ => format!("wrote {input}{}", key("to")),
        };
        let place = operation.return_place().unwrap_or(operation.call_place());
        format!("{action} ({place})")
    }

    /// Formats the value that a write stored. A delete is formatted as `the delete`.
    fn written_value(&self, id: OpId) -> String {
        let operation = self.operation(id);
        let input = operation.input();
        match (operation.f(), input.as_list()) {
            ("cas", Some([_, new])) => new.to_string(),
            ("delete", _) => "the delete".to_owned(),
            _ => input.to_string(),
        }
    }

    /// Names a write, such as `the write of 5 to x` or `the delete of x`.
    fn write_name(&self, id: OpId) -> String {
        let operation = self.operation(id);
        let (name, preposition) = match operation.f() {
            "delete" => ("the delete".to_owned(), "of"),
            _ => (format!("the write of {}", self.written_value(id)), "to"),
        };
        match operation.key().filter(|_| self.has_keys) {
            Some(key) => format!("{name} {preposition} {}", crate::history::key_name(&key)),
            None => name,
        }
    }

    pub(super) fn describe_thin_air_read(&self, read: OpId) -> String {
        format!("{}, but the value it observed was never written", self.describe(read))
    }

    /// Describes a stale `read` that missed the write `newer`. `path` holds the ordering
    /// constraints that put `newer` before the read. `older` is the write that the read returned,
    /// or `None` for the initial value.
    pub(super) fn describe_stale_read(
        &self,
        read: OpId,
        newer: OpId,
        path: &[Edge],
        older: Option<OpId>,
    ) -> String {
        let stale = match older {
            None => "the initial value",
            Some(_) => "the value it observed",
        };
        let (reader, newer) = (self.describe(read), self.write_name(newer));
        format!(
            "{reader}, but {stale} was overwritten by {newer}, which happens before this read: {}",
            self.describe_steps(path)
        )
    }

    /// Describes a cycle of ordering constraints.
    pub(super) fn describe_cycle(&self, cycle: &[Edge]) -> String {
        format!("these ordering constraints form a cycle: {}", self.describe_steps(cycle))
    }

    fn describe_steps(&self, steps: &[Edge]) -> String {
        let mut clauses: Vec<String> =
            steps.iter().take(MAX_STEPS_SHOWN).map(|edge| self.describe_step(edge)).collect();
        if steps.len() > MAX_STEPS_SHOWN {
            clauses.push(format!("and {} more steps", steps.len() - MAX_STEPS_SHOWN));
        }
        clauses.join("; ")
    }

    fn describe_step(&self, edge: &Edge) -> String {
        let Edge { from, to, reason, by } = *edge;
        match (reason, by) {
            (Reason::SessionOrder, _) => {
                format!("{} and then {}", self.describe(from), self.describe_action(to))
            }
            (Reason::ReadFrom, _) => {
                let reader = self.operation(to);
                let place = reader.return_place().unwrap_or(reader.call_place());
                format!("{}, which {} observed ({place})", self.describe(from), reader.client())
            }
            (Reason::RealTime, _) => {
                format!("{} before {}", self.describe(from), self.describe(to))
            }
            (Reason::OverwrittenBy, Some(by)) if by != from => format!(
                "{} after {}, so {} must be older than {}",
                self.describe(by),
                self.write_name(from),
                self.written_value(from),
                self.written_value(to),
            ),
            (Reason::OverwrittenBy, _) => {
                format!("{}, which must precede {}", self.describe(from), self.write_name(to))
            }
        }
    }
}

impl Object<'_> {
    /// Returns a message that says that the consistency model applies only to registers, which this
    /// key is not.
    pub(super) fn not_a_register_message(&self, objects: &ObjectsByKey<'_>) -> String {
        use super::super::objects::DataType;
        let prefix = objects.key_prefix(self);
        match &self.kind {
            DataType::Register => prefix,
            DataType::Siblings => {
                format!("{prefix}this model applies only to registers, not to siblings")
            }
            DataType::Collection { .. } | DataType::SetWithRemovals => {
                format!("{prefix}this model applies only to registers, not to collections")
            }
            DataType::Counter => {
                format!("{prefix}this model applies only to registers, not to counters")
            }
            DataType::Unsupported(why) => format!("{prefix}{why}"),
        }
    }
}

impl Anomaly {
    /// Returns the name of the anomaly in the literature.
    pub fn as_str(self) -> &'static str {
        match self {
            Anomaly::CyclicCO => "CyclicCO",
            Anomaly::WriteCOInitRead => "WriteCOInitRead",
            Anomaly::WriteCORead => "WriteCORead",
            Anomaly::ThinAirRead => "ThinAirRead",
            Anomaly::CyclicCF => "CyclicCF",
            Anomaly::WriteHBInitRead => "WriteHBInitRead",
            Anomaly::CyclicHB => "CyclicHB",
        }
    }
}

impl Reason {
    /// Returns the label of an edge with this reason, such as `read from`.
    pub fn as_str(self) -> &'static str {
        match self {
            Reason::ReadFrom => "read from",
            Reason::SessionOrder => "session order",
            Reason::OverwrittenBy => "overwritten by",
            Reason::RealTime => "real time",
        }
    }
}
