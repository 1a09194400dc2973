//! The names that other programs give to fields, and what the reader assumes about operation names.

use crate::history::fields::mapping::RecordField;

/// Common names of each field, in lower case and without separators. Errors suggest them; the
/// reader never assumes them.
pub(crate) const FIELD_SYNONYMS: [(RecordField, &str); 8] = [
    (RecordField::Process, "client clientid processid proc pid worker session who thread"),
    (RecordField::Type, "phase event eventtype"),
    (
        RecordField::F,
        "op operation opname optype method cmd command action func function kind type tag",
    ),
    (RecordField::Key, "key k keyid keyname register name"),
    (RecordField::Value, "value v val arg argument data"),
    (
        RecordField::Call,
        "start starttime startms startns started begin invoke invoked calltime callns invokets",
    ),
    (
        RecordField::Return,
        "end endtime endms endns ended finish finished complete ret returntime returnns completets response",
    ),
    (RecordField::Output, "out returned gotvalue"),
];

/// Names under which other recorders store the result of a read.
pub(crate) const RESULT_SYNONYMS: &str = "result results res response returned ret out output";

/// Returns whether the last step of the field path `name` is one of `names`, which are separated by
/// spaces. Case and punctuation do not matter.
pub(crate) fn is_named(name: &str, names: &str) -> bool {
    let last = name.rsplit('.').next().unwrap_or(name);
    let letters =
        || last.bytes().filter(u8::is_ascii_alphanumeric).map(|byte| byte.to_ascii_lowercase());
    names.split(' ').any(|known| letters().eq(known.bytes()))
}

/// Returns whether the function `f` has a meaning without an argument, although it is no read.
pub(crate) fn has_optional_argument(f: &str) -> bool {
    matches!(f, "increment" | "decrement" | "delete" | "drain" | "acquire" | "release" | "renew")
}

/// The role of an operation, as far as it affects the meaning of its outcome fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FunctionKind {
    /// Takes no argument, and returns a value or finds none.
    Read,
    /// Returns whether an element is present.
    Contains,
    /// Returns `false` if the value is not the expected one, and then has no effect.
    CompareAndSet,
    /// Returns `false` if the lock is not available or not held, and then has no effect.
    Lock,
    /// Changes the state unconditionally.
    Update,
    /// Has no effect if it is aborted.
    Transaction,
    /// Any other operation.
    Other,
}

impl FunctionKind {
    pub(crate) fn of(f: &str) -> Self {
        match f {
            "read" | "r" | "get" | "dequeue" | "pop" | "poll" => FunctionKind::Read,
            "contains" => FunctionKind::Contains,
            "cas" => FunctionKind::CompareAndSet,
            "acquire" | "release" | "renew" => FunctionKind::Lock,
            "write" | "w" | "put" | "append" | "delete" | "add" | "remove" | "increment"
            | "decrement" | "enqueue" | "push" | "insert" => FunctionKind::Update,
            "txn" => FunctionKind::Transaction,
            _ => FunctionKind::Other,
        }
    }

    /// Returns whether the result is true or false.
    pub(crate) fn is_conditional(self) -> bool {
        matches!(self, FunctionKind::Contains | FunctionKind::CompareAndSet | FunctionKind::Lock)
    }
}

/// Returns whether `name` is a field that Jepsen or Maelstrom adds to events.
pub(crate) fn is_jepsen_field(name: &str) -> bool {
    matches!(
        name,
        "exception"
            | "debug"
            | "sub-index"
            | "op-index"
            | "link"
            | "trial"
            | "sub-via"
            | "txn?"
            | "final?"
            | "seek-to-beginning?"
            | "rebalance-log"
    )
}
