//! The built-in models and their textual names, such as `register`, `cas-register(0)` and `kv`.

use std::fmt;
use std::str::FromStr;

use super::objects::priority_queue::Priority;
use crate::history::operation::Meaning;
use crate::history::value::Value;

/// Interpretation of a read that returned `nil`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum NilRead {
    /// A `nil` result means that the object had no value. If the model names an initial value, that
    /// is also true before the first write.
    Absent,
    /// A `nil` result means that the value is unknown, so the read matches any state. Knossos uses
    /// this convention.
    Unknown,
}

/// What the updates of a key-value store return.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UpdateResults {
    /// Nobody said. Each meaning that the results may have is tried.
    Unstated,
    /// The results have these meanings, of which each function takes the one that suits it. With
    /// none, they are not checked.
    Stated(Vec<Meaning>),
}

/// When a `list` of a key-value store reads its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Listings {
    /// Each key at some moment during the listing.
    Paginated,
    /// All keys at one moment.
    Snapshot,
}

/// A built-in model with its options.
///
/// The text form is `name` or `name(options)`: `register`, `cas-register(0)`, `cas-register(0,
/// nil=unknown)`, `multi-register(x=0, y=0)`, `kv(results=old)`, `mutex`. The initial value defaults
/// to `nil`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Model {
    /// One value per key: `read`, `write`.
    Register {
        /// The value before the first write.
        initial: Value,
        /// Interpretation of a `nil` read.
        nil: NilRead,
    },
    /// A register that also has `cas`, compare and set.
    CasRegister {
        /// The value before the first write.
        initial: Value,
        /// Interpretation of a `nil` read.
        nil: NilRead,
    },
    /// Several registers that a `txn` reads and writes atomically.
    MultiRegister {
        /// Initial values by register. Registers that are not listed start as `nil`.
        initial: Vec<(Value, Value)>,
        /// Interpretation of a `nil` read.
        nil: NilRead,
    },
    /// A key-value store: `get`, `put`, `append`, `delete`, `cas`, `list`.
    Kv {
        /// What the updates return.
        results: UpdateResults,
        /// When a `list` reads its keys.
        listings: Listings,
    },
    /// A lock that does not track its holder: `acquire`, `release`.
    Mutex,
    /// A set: `add`, `remove`, `contains`, and `read` of all elements.
    Set,
    /// A set read as a whole: `add`, `read`.
    GrowOnlySet,
    /// A counter: `add`, `increment`, `decrement`, `read`.
    Counter,
    /// A FIFO queue: `enqueue`, `dequeue`.
    Queue,
    /// A queue whose `dequeue` may return any item: `enqueue`, `dequeue`.
    UnorderedQueue,
    /// A LIFO stack: `push`, `pop`.
    Stack,
    /// A priority queue of integers: `insert`, `poll`.
    PriorityQueue {
        /// Whether the smallest or the greatest integer is removed first.
        first: Priority,
    },
    /// A lock or lease that only its holder can renew or release: `acquire`, `renew`, `release`.
    OwnerLock,
    /// Like [`OwnerLock`](Self::OwnerLock), but its holder may acquire it again.
    ReentrantLock,
    /// Strictly increasing fencing tokens: `acquire`.
    FencingToken,
    /// An etcd server, as recorded by etcd's robustness tests.
    Etcd,
}

/// Error from parsing a [`Model`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ParseModelError {
    /// The model name is unknown.
    #[error("unknown model `{0}`; the models are {list}", list = Model::NAMES.join(", "))]
    UnknownModel(String),
    /// An option that the model does not have.
    #[error("the model {model} has no option `{option}`; write {usage}")]
    UnknownOption {
        /// Name of the model.
        model: String,
        /// The unknown option.
        option: String,
        /// An example of correct usage.
        usage: &'static str,
    },
    /// Options without a closing parenthesis.
    #[error("`{0}` has no closing parenthesis")]
    Unclosed(String),
}

impl Model {
    /// A key-value store, with nothing stated about the results of its updates.
    pub const KV: Model =
        Model::Kv { results: UpdateResults::Unstated, listings: Listings::Paginated };

    /// The names of all models.
    pub const NAMES: [&'static str; 16] = [
        "register",
        "cas-register",
        "multi-register",
        "kv",
        "mutex",
        "set",
        "grow-only-set",
        "counter",
        "queue",
        "unordered-queue",
        "stack",
        "priority-queue",
        "owner-lock",
        "reentrant-lock",
        "fencing-token",
        "etcd",
    ];

    /// Returns the operations of the model called `name`, or an empty slice if the name is unknown.
    pub fn operations(name: &str) -> &'static [&'static str] {
        match name {
            "register" => &["read", "write"],
            "cas-register" => &["read", "write", "cas"],
            "multi-register" => &["txn"],
            "kv" => &["get", "put", "append", "read", "write", "delete", "cas", "list"],
            "mutex" | "fencing-token" => &["acquire", "release"],
            "set" => &["add", "remove", "contains", "read"],
            "grow-only-set" => &["add", "read"],
            "counter" => &["add", "increment", "decrement", "read"],
            "queue" | "unordered-queue" => &["enqueue", "dequeue"],
            "stack" => &["push", "pop"],
            "priority-queue" => &["insert", "poll"],
            "owner-lock" | "reentrant-lock" => &["acquire", "renew", "release"],
            "etcd" => &["range", "txn", "leasegrant", "leaserevoke", "defragment", "compact"],
            _ => &[],
        }
    }

    /// Returns whether a read of `nil` is treated as an unknown result.
    pub(crate) fn treats_nil_as_unknown(&self) -> bool {
        matches!(
            self,
            Model::Register { nil: NilRead::Unknown, .. }
                | Model::CasRegister { nil: NilRead::Unknown, .. }
                | Model::MultiRegister { nil: NilRead::Unknown, .. }
        )
    }

    /// Returns the model's name without options.
    pub fn name(&self) -> &'static str {
        match self {
            Model::Register { .. } => "register",
            Model::CasRegister { .. } => "cas-register",
            Model::MultiRegister { .. } => "multi-register",
            Model::Kv { .. } => "kv",
            Model::Mutex => "mutex",
            Model::Set => "set",
            Model::GrowOnlySet => "grow-only-set",
            Model::Counter => "counter",
            Model::Queue => "queue",
            Model::UnorderedQueue => "unordered-queue",
            Model::Stack => "stack",
            Model::PriorityQueue { .. } => "priority-queue",
            Model::OwnerLock => "owner-lock",
            Model::ReentrantLock => "reentrant-lock",
            Model::FencingToken => "fencing-token",
            Model::Etcd => "etcd",
        }
    }
}

impl FromStr for Model {
    type Err = ParseModelError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (name, options) = match text.split_once('(') {
            None => (text.trim(), ""),
            Some((name, rest)) => {
                let rest = rest.trim_end().strip_suffix(')');
                (name.trim(), rest.ok_or_else(|| ParseModelError::Unclosed(text.to_owned()))?)
            }
        };
        let unexpected = |option: &str, usage| ParseModelError::UnknownOption {
            model: name.to_owned(),
            option: option.to_owned(),
            usage,
        };
        match name {
            "register" | "cas-register" => {
                let (mut initial, mut nil) = (Value::Nil, None);
                for option in options.split(',').map(str::trim).filter(|option| !option.is_empty())
                {
                    match parse_nil_option(option) {
                        Some(meaning) => nil = Some(meaning),
                        None if !option.contains('=') => initial = parse_scalar(option),
                        None => return Err(unexpected(option, "cas-register(0, nil=unknown)")),
                    }
                }
                let nil = nil.unwrap_or(NilRead::Absent);
                Ok(match name {
                    "register" => Model::Register { initial, nil },
                    _ => Model::CasRegister { initial, nil },
                })
            }
            "multi-register" => {
                let (initial, nil) = parse_initial_values(options)
                    .map_err(|option| unexpected(&option, "multi-register(x=0, y=0)"))?;
                let nil = nil.unwrap_or(NilRead::Absent);
                Ok(Model::MultiRegister { initial, nil })
            }
            "kv" => {
                let (mut results, mut listings) = (UpdateResults::Unstated, Listings::Paginated);
                // `nil` confirms that every key starts without a value.
                let is_setting = |option: &&str| !matches!(*option, "" | "nil" | "null");
                for option in options.split(',').map(str::trim).filter(is_setting) {
                    if let Some(("list", kind)) = split_option(option) {
                        listings = match kind {
                            "paginated" => Listings::Paginated,
                            "snapshot" => Listings::Snapshot,
                            _ => return Err(unexpected(option, "kv(list=snapshot), or paginated")),
                        };
                        continue;
                    }
                    let usage = "kv(results=old), or new, found, created or unchecked; for an \
                                 initial value, begin the history with a put of it";
                    results =
                        parse_results_option(option).ok_or_else(|| unexpected(option, usage))?;
                }
                Ok(Model::Kv { results, listings })
            }
            "priority-queue" => match options.trim() {
                "" | "min" => Ok(Model::PriorityQueue { first: Priority::Min }),
                "max" => Ok(Model::PriorityQueue { first: Priority::Max }),
                option => Err(unexpected(option, "priority-queue or priority-queue(max)")),
            },
            _ => {
                let model = model_without_options(name)
                    .ok_or_else(|| ParseModelError::UnknownModel(name.to_owned()))?;
                match options.trim().is_empty() {
                    true => Ok(model),
                    false if model == Model::Counter => {
                        let usage = "the name without options; for an initial value, begin the \
                                     history with an operation that adds it";
                        Err(unexpected(options, usage))
                    }
                    false => Err(unexpected(options, "the name without options")),
                }
            }
        }
    }
}

/// Returns the model called `name`, if it is one that takes no options.
fn model_without_options(name: &str) -> Option<Model> {
    Some(match name {
        "mutex" => Model::Mutex,
        "set" => Model::Set,
        "grow-only-set" => Model::GrowOnlySet,
        "counter" => Model::Counter,
        "queue" | "fifo-queue" => Model::Queue,
        "unordered-queue" => Model::UnorderedQueue,
        "stack" => Model::Stack,
        "owner-lock" | "lease" => Model::OwnerLock,
        "reentrant-lock" => Model::ReentrantLock,
        "fencing-token" => Model::FencingToken,
        "etcd" => Model::Etcd,
        _ => return None,
    })
}

/// Parses `results=unchecked`, `results=old`, or several meanings such as `results=old+found`.
fn parse_results_option(option: &str) -> Option<UpdateResults> {
    let names = option.strip_prefix("results")?.trim_start().strip_prefix('=')?.trim();
    if names == "unchecked" {
        return Some(UpdateResults::Stated(Vec::new()));
    }
    let named = |name: &str| Meaning::ALL.into_iter().find(|meaning| meaning.name() == name.trim());
    names.split('+').map(named).collect::<Option<_>>().map(UpdateResults::Stated)
}

fn split_option(option: &str) -> Option<(&str, &str)> {
    option.split_once('=').map(|(name, value)| (name.trim(), value.trim()))
}

fn parse_nil_option(option: &str) -> Option<NilRead> {
    match split_option(option) {
        Some(("nil", "absent")) => Some(NilRead::Absent),
        Some(("nil", "unknown")) => Some(NilRead::Unknown),
        _ => None,
    }
}

/// Parses a scalar: an integer, `nil`, a boolean, or text with or without quotes.
fn parse_scalar(word: &str) -> Value {
    match word {
        "nil" | "null" => Value::Nil,
        "true" => Value::Bool(true),
        "false" => Value::Bool(false),
        _ => match word.parse() {
            Ok(int) => Value::Int(int),
            Err(_) => Value::text(word.trim_matches('"')),
        },
    }
}

type MultiRegisterOptions = (Vec<(Value, Value)>, Option<NilRead>);

/// Parses initial values written as `x=0, y=0` or as a map: `{:x 0 :y 0}`, `{"x": 0, "y": 0}`.
fn parse_initial_values(options: &str) -> Result<MultiRegisterOptions, String> {
    let (mut initial, mut nil) = (Vec::new(), None);
    let mut rest = Vec::new();
    // `nil` confirms that the registers start without a value.
    for option in options.split(',').map(str::trim).filter(|it| !matches!(*it, "nil" | "null")) {
        match parse_nil_option(option) {
            Some(meaning) => nil = Some(meaning),
            None => rest.push(option),
        }
    }
    let separators = |c: char| c.is_whitespace() || matches!(c, '{' | '}' | '=' | ':' | ',');
    let rest = rest.join(",");
    let mut words = rest.split(separators).filter(|word| !word.is_empty());
    while let Some(key) = words.next() {
        let value = words.next().ok_or_else(|| key.to_owned())?;
        initial.push((parse_scalar(key), parse_scalar(value)));
    }
    Ok((initial, nil))
}

impl fmt::Display for Model {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut options = Vec::new();
        match self {
            Model::Register { initial, .. } | Model::CasRegister { initial, .. } => {
                options.extend((!initial.is_nil()).then(|| initial.to_string()));
            }
            Model::MultiRegister { initial, .. } => {
                options.extend(initial.iter().map(|(key, value)| format!("{key}={value}")));
            }
            Model::Kv { results: UpdateResults::Stated(meanings), .. } => {
                let names: Vec<&str> = meanings.iter().map(|meaning| meaning.name()).collect();
                let names = if names.is_empty() { "unchecked".to_owned() } else { names.join("+") };
                options.push(format!("results={names}"));
            }
            Model::PriorityQueue { first: Priority::Max } => options.push("max".to_owned()),
            _ => {}
        }
        if let Model::Kv { listings: Listings::Snapshot, .. } = self {
            options.push("list=snapshot".to_owned());
        }
        if self.treats_nil_as_unknown() {
            options.push("nil=unknown".to_owned());
        }
        match options.is_empty() {
            true => f.write_str(self.name()),
            false => write!(f, "{}({})", self.name(), options.join(", ")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_with_options_round_trip() {
        for text in [
            "register",
            "register(nil=unknown)",
            "cas-register(0)",
            "cas-register(0, nil=unknown)",
            "cas-register(\"none\")",
            "multi-register",
            "multi-register(\"x\"=0, \"y\"=0, nil=unknown)",
            "kv",
            "kv(results=old)",
            "kv(results=new+found)",
            "kv(results=unchecked)",
            "kv(results=old, list=snapshot)",
            "mutex",
            "priority-queue",
            "priority-queue(max)",
        ] {
            let model: Model = text.parse().expect(text);
            assert_eq!(model.to_string(), text);
        }
        let names = Model::NAMES.map(|name| name.parse::<Model>().expect(name).name());
        assert_eq!(names, Model::NAMES);
        assert!(names.iter().all(|name| !Model::operations(name).is_empty()));
    }

    #[test]
    fn multi_register_initial_values_parse_from_maps_and_assignments() {
        let expected = Model::MultiRegister {
            initial: vec![(Value::from("x"), Value::Int(0)), (Value::from("y"), Value::Int(1))],
            nil: NilRead::Absent,
        };
        for text in ["({:x 0 :y 1})", "({\"x\": 0, \"y\": 1})", "(x=0,y=1)"] {
            assert_eq!(format!("multi-register{text}").parse(), Ok(expected.clone()), "{text}");
        }
    }

    #[test]
    fn parse_errors_show_correct_usage() {
        let error = |text: &str| text.parse::<Model>().expect_err(text).to_string();
        assert!(error("regster").contains("cas-register"));
        assert!(error("cas-register(0").contains("parenthesis"));
        assert!(error("cas-register(init=0)").contains("cas-register(0, nil=unknown)"));
        assert!(error("kv(3)").contains("kv"));
        assert!(error("multi-register(x)").contains("x=0"));
    }
}
