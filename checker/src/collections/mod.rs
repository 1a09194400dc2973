//! Checkers for workloads such as sets, queues, logs and bank transfers. They look for lost,
//! duplicated or unexpected elements, without requiring a total order of the operations.
//!
//! Jepsen has a checker for each of these workloads. The checks are weaker than linearizability
//! against a [model](crate::model): a set may reveal an element late, and a queue may deliver
//! messages in any order. This makes them useful for systems that are not meant to be linearizable.
//!
//! Each submodule documents the operations of its workload. A check returns one result per
//! property. Some properties are only informational: for example, duplicate delivery is reported,
//! but is not a violation for an at-least-once queue.
//!
//! In every checker, an indeterminate operation takes effect at most once, and operation B is
//! *after* operation A if B was invoked after A was acknowledged.

mod bank;
mod echo;
mod integer;
mod lease;
mod log;
mod monotonic;
mod queue;
mod set;
mod unique_ids;
pub(crate) mod watch;

use std::fmt;
use std::str::FromStr;

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;

use crate::common::vocabulary;
use crate::consistency::guarantee::Guarantee;
use crate::consistency::result::{GuaranteeResult, Violation};
use crate::history::operation::{History, OpId, Operation, Outcome, Place};
use crate::history::value::Value;
use crate::history::value::intern::ValueId;
use crate::model::budget::Budget;
use crate::model::inference::FunctionUsage;

/// A workload-specific checker, such as Jepsen's `bank` or `set-full`, with its options.
///
/// Written and parsed as `name` or `name(options)`: `bank(total=100, negative)`,
/// `set-full(linearizable)`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Collection {
    /// Transfers between accounts: `transfer`, and `read` of all balances.
    Bank {
        /// The expected sum of all balances. Defaults to the sum in the first read.
        total: Option<i64>,
        /// Whether an account may be overdrawn.
        negative: bool,
    },
    /// A set that is read as a whole: `add` (or `broadcast`), `read`.
    SetFull {
        /// Whether an added element must be visible immediately.
        linearizable: bool,
    },
    /// A queue that may deliver messages in any order: `enqueue`, `dequeue`, `drain`.
    TotalQueue {
        /// Whether duplicate delivery is a violation.
        once: bool,
    },
    /// A generator of unique identifiers: `generate`.
    UniqueIds,
    /// A service that returns each request unchanged: `echo`.
    Echo,
    /// A number that never decreases: `read`, `increment`.
    Monotonic {
        /// Whether the number must be monotonic only within each process.
        session: bool,
    },
    /// A log of messages with offsets: `send`, `poll`.
    Log,
    /// Streams of changes: `watch`, `put`.
    Watch,
    /// Leases with a time to live: `grant`, `renew`, `revoke`, `alive`.
    Lease,
}

/// A property that a workload must satisfy, such as `no-lost-elements`, and the result of checking
/// it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Property {
    /// The name of the property, such as `no-lost-elements`.
    pub name: &'static str,
    /// Whether the property must hold. Otherwise its result is only informational.
    pub is_required: bool,
    /// The result of the check.
    pub result: GuaranteeResult,
}

impl Property {
    /// Returns the equivalent consistency guarantee, if any. For example, `no-lost-messages`
    /// corresponds to `no-lost-writes`.
    pub(crate) fn guarantee(&self) -> Option<Guarantee> {
        Guarantee::of_property(self.name)
    }
}

/// The error returned when an event of the history is malformed for the workload being checked.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{place}: {what}")]
pub struct CollectionError {
    /// The location of the event.
    pub place: Place,
    /// A description of the problem.
    pub what: String,
}

/// The error returned when parsing an invalid collection name or option.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseCollectionError {
    /// No collection checker has this name.
    #[error("unknown collection `{0}`; expected one of {list}", list = Collection::NAMES.join(", "))]
    Unknown(String),
    /// The collection does not have this option.
    #[error("{name} has no option `{option}`; write {usage}")]
    Option {
        /// The name of the collection.
        name: &'static str,
        /// The unknown option.
        option: String,
        /// An example of valid usage.
        usage: &'static str,
    },
}

impl Collection {
    /// The names of all collection checkers, such as `bank` and `set-full`.
    pub const NAMES: [&'static str; 9] = vocabulary::COLLECTIONS;

    /// Returns the name of the collection, without options.
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Collection::Bank { .. } => "bank",
            Collection::SetFull { .. } => "set-full",
            Collection::TotalQueue { .. } => "total-queue",
            Collection::UniqueIds => "unique-ids",
            Collection::Echo => "echo",
            Collection::Monotonic { .. } => "monotonic",
            Collection::Log => "log",
            Collection::Watch => "watch",
            Collection::Lease => "lease-ttl",
        }
    }

    /// Returns the operation names (`f` values) that the checker called `name` supports, or an
    /// empty list if the name is unknown.
    pub fn operations(name: &str) -> &'static [&'static str] {
        vocabulary::collection_operations(name)
    }

    /// Infers the workload from the operation names in `history`. Returns `None` if they are
    /// ambiguous, or if a linearizability model also supports them (as with sets), because that is
    /// the stronger check.
    pub(crate) fn suggest(history: &History) -> Option<Collection> {
        let usage = FunctionUsage::of(history);
        let has_only = |name: &str| usage.has_only(Collection::operations(name));
        if has_only("bank") && usage.has(&["transfer"]) {
            Some(Collection::Bank { total: None, negative: bank::has_no_money(history) })
        } else if has_only("set-full") && usage.has(&["broadcast"]) {
            Some(Collection::SetFull { linearizable: false })
        } else if has_only("total-queue") && usage.has(&["drain"]) {
            Some(Collection::TotalQueue { once: false })
        } else if has_only("unique-ids") {
            Some(Collection::UniqueIds)
        } else if has_only("echo") {
            Some(Collection::Echo)
        } else if has_only("log")
            && (usage.has(log::SEND_FUNCTIONS) && usage.has(log::POLL_FUNCTIONS)
                || log::has_transactions(history))
        {
            Some(Collection::Log)
        } else if has_only("watch") && usage.has(&["watch"]) {
            Some(Collection::Watch)
        } else if has_only("lease-ttl") && usage.has(&["grant"]) {
            Some(Collection::Lease)
        } else {
            None
        }
    }

    /// Returns the names of the collection checkers that support every operation name in `history`.
    pub(crate) fn candidates(history: &History) -> Vec<&'static str> {
        let fits = |name: &&str| history.functions().all(|f| Self::operations(name).contains(&f));
        Self::NAMES.into_iter().filter(fits).collect()
    }

    /// Checks `history` against each property of the collection.
    ///
    /// # Errors
    /// Returns a [`CollectionError`] for the first event that is invalid for this collection.
    pub fn check(&self, history: &History) -> Result<Vec<Property>, CollectionError> {
        self.check_within(history, &Budget::unlimited())
    }

    /// Like [`check`](Self::check), but a property is unknown if deciding it exceeds `budget`. Only
    /// the `log` and `watch` checkers use the budget; the others just sort and scan the history.
    pub(crate) fn check_within(
        &self,
        history: &History,
        budget: &Budget,
    ) -> Result<Vec<Property>, CollectionError> {
        let budget = &budget.for_object(history.len());
        let functions = Self::operations(self.name());
        let is_other = |operation: &Operation<'_>| !functions.contains(&operation.f());
        if let Some(operation) = history.operations().find(is_other) {
            let (f, name) = (operation.f(), self.name());
            let known = functions.join(", ");
            return Err(invalid_operation(
                operation,
                format!("{name} has no operation `{f}`, only {known}"),
            ));
        }
        match self {
            Collection::Bank { total, negative } => bank::check(history, *total, *negative),
            Collection::SetFull { linearizable } => set::check(history, *linearizable),
            Collection::TotalQueue { once } => queue::check(history, *once),
            Collection::UniqueIds => Ok(unique_ids::check(history)),
            Collection::Echo => Ok(echo::check(history)),
            Collection::Monotonic { session } => monotonic::check(history, *session),
            Collection::Log => log::check(history, budget),
            Collection::Watch => watch::check(history, budget),
            Collection::Lease => lease::check(history),
        }
    }
}

impl FromStr for Collection {
    type Err = ParseCollectionError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (name, options) = match text.split_once('(') {
            Some((name, options)) => (name.trim(), options.trim_end().trim_end_matches(')')),
            None => (text.trim(), ""),
        };
        let mut collection = match name {
            "bank" => Collection::Bank { total: None, negative: false },
            "set-full" => Collection::SetFull { linearizable: false },
            "total-queue" => Collection::TotalQueue { once: false },
            "unique-ids" => Collection::UniqueIds,
            "echo" => Collection::Echo,
            "monotonic" => Collection::Monotonic { session: false },
            "log" => Collection::Log,
            "watch" => Collection::Watch,
            "lease-ttl" => Collection::Lease,
            _ => return Err(ParseCollectionError::Unknown(name.to_owned())),
        };
        for option in options.split(',').map(str::trim).filter(|option| !option.is_empty()) {
            collection.set_option(option)?;
        }
        Ok(collection)
    }
}

impl Collection {
    fn set_option(&mut self, option: &str) -> Result<(), ParseCollectionError> {
        let name = self.name();
        let flag = match self {
            Collection::Bank { total, negative } => {
                let number =
                    option.strip_prefix("total").map(|it| it.trim_start_matches([' ', '=']));
                match number.and_then(|number| number.parse().ok()) {
                    Some(number) => *total = Some(number),
                    None if option == "negative" => *negative = true,
                    None => return Err(unknown_option(name, option, "bank(total=100, negative)")),
                }
                return Ok(());
            }
            Collection::SetFull { linearizable: on } if option == "linearizable" => on,
            Collection::TotalQueue { once: on } if option == "once" => on,
            Collection::Monotonic { session: on } if option == "session" => on,
            Collection::SetFull { .. } => {
                return Err(unknown_option(name, option, "set-full(linearizable)"));
            }
            Collection::TotalQueue { .. } => {
                return Err(unknown_option(name, option, "total-queue(once)"));
            }
            Collection::Monotonic { .. } => {
                return Err(unknown_option(name, option, "monotonic(session)"));
            }
            Collection::UniqueIds
            | Collection::Echo
            | Collection::Log
            | Collection::Watch
            | Collection::Lease => {
                return Err(unknown_option(name, option, "the name without options"));
            }
        };
        *flag = true;
        Ok(())
    }
}

fn unknown_option(name: &'static str, option: &str, usage: &'static str) -> ParseCollectionError {
    ParseCollectionError::Option { name, option: option.to_owned(), usage }
}

impl fmt::Display for Collection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let total = |total: &i64| format!("total={total}");
        let options: Vec<String> = match self {
            Collection::Bank { total: expected, negative } => {
                let negative = negative.then(|| "negative".to_owned());
                expected.iter().map(total).chain(negative).collect()
            }
            Collection::SetFull { linearizable: true } => vec!["linearizable".to_owned()],
            Collection::TotalQueue { once: true } => vec!["once".to_owned()],
            Collection::Monotonic { session: true } => vec!["session".to_owned()],
            _ => Vec::new(),
        };
        match options.is_empty() {
            true => f.write_str(self.name()),
            false => write!(f, "{}({})", self.name(), options.join(", ")),
        }
    }
}

/// Returns an error located at the completion of `operation`, or else at its invocation.
fn invalid_operation(operation: Operation<'_>, what: String) -> CollectionError {
    CollectionError { place: operation.return_place().unwrap_or(operation.call_place()), what }
}

/// Groups the operations by key, with the keys in order of first use.
fn group_by_key(history: &History) -> Vec<(Option<Value>, Vec<Operation<'_>>)> {
    let mut keys: IndexMap<Option<ValueId>, Vec<Operation<'_>>, FxBuildHasher> =
        IndexMap::default();
    for operation in history.operations() {
        keys.entry(operation.key_id()).or_default().push(operation);
    }
    let name = |key: Option<ValueId>| key.map(|key| history.values().get(key));
    keys.into_iter().map(|(key, operations)| (name(key), operations)).collect()
}

/// Counts how often one property was checked and violated, over all keys, and keeps the first
/// counterexample.
#[derive(Debug)]
struct PropertyTally {
    name: &'static str,
    is_required: bool,
    tested: u64,
    violations: u64,
    first: Option<(String, Vec<OpId>)>,
    unknown: Option<String>,
}

impl PropertyTally {
    fn new(name: &'static str, is_required: bool) -> Self {
        PropertyTally { name, is_required, tested: 0, violations: 0, first: None, unknown: None }
    }

    /// Counts a violation. `explain` builds the counterexample, and is called only for the first
    /// violation.
    fn record_violation(
        &mut self,
        key: Option<&Value>,
        explain: impl FnOnce() -> (String, Vec<OpId>),
    ) {
        self.violations += 1;
        if self.first.is_none() {
            let (sentence, proof) = explain();
            let key =
                key.map_or(String::new(), |key| format!("key {}: ", crate::history::key_name(key)));
            self.first = Some((key + &sentence, proof));
        }
    }

    /// Counts `units` of work. Returns `false`, and leaves the property undecided, if the deadline
    /// has passed.
    fn charge_work(&mut self, units: usize, budget: &Budget) -> bool {
        budget.work(units).map_err(|limit| self.unknown = Some(limit.undecided())).is_ok()
    }

    fn into_property(self) -> Property {
        let result = match (self.first, self.unknown) {
            (Some((mut sentence, proof)), _) => {
                if self.violations > 1 {
                    sentence += &format!("; {} more like this", self.violations - 1);
                }
                GuaranteeResult::Violated(Violation::new(sentence, proof))
            }
            (None, Some(why)) => GuaranteeResult::Unknown { why },
            (None, None) => GuaranteeResult::Held { tested: self.tested },
        };
        Property { name: self.name, is_required: self.is_required, result }
    }
}

/// Describes an operation for a message, in the form `process 3 <action> (line 7)`.
fn describe_operation(operation: Operation<'_>, action: &str) -> String {
    let place = operation.return_place().unwrap_or(operation.call_place());
    format!("{} {action} ({place})", operation.client())
}

fn succeeded(operation: &Operation<'_>) -> bool {
    operation.outcome() == Outcome::Ok
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consistency::result::GuaranteeResult;
    use crate::history::operation::History;
    use crate::history::read::read_bytes;

    /// Checks a history in Jepsen's log format. Returns the names of the violated properties, and
    /// the names of the properties that were tested and held.
    pub(super) fn violated_and_held(
        collection: &str,
        log: &str,
    ) -> (Vec<&'static str>, Vec<&'static str>) {
        let properties = check_properties(collection, log);
        let names = |matching: fn(&GuaranteeResult) -> bool| {
            let matching = properties.iter().filter(|property| matching(&property.result));
            matching.map(|property| property.name).collect()
        };
        (
            names(|result| matches!(result, GuaranteeResult::Violated(_))),
            names(|result| matches!(result, GuaranteeResult::Held { tested: 1.. })),
        )
    }

    pub(super) fn check_properties(collection: &str, log: &str) -> Vec<Property> {
        let collection: Collection = collection.parse().expect("the collection name is valid");
        collection.check(&parse_history(log)).unwrap_or_else(|error| panic!("{error}\n{log}"))
    }

    /// Checks a history, and returns the violation message of the property `name`. Panics if that
    /// property is not violated.
    pub(super) fn violation_message(collection: &str, name: &str, log: &str) -> String {
        let property = check_properties(collection, log).into_iter().find(|it| it.name == name);
        match property.map(|property| property.result) {
            Some(GuaranteeResult::Violated(violation)) => violation.sentence,
            other => panic!("{name}: {other:?}"),
        }
    }

    pub(super) fn parse_history(log: &str) -> History {
        let recording = read_bytes(log.as_bytes(), "history", None);
        let recording = recording.unwrap_or_else(|error| panic!("{error}\n{log}"));
        History::from_events(&recording.events).unwrap_or_else(|error| panic!("{error}\n{log}"))
    }

    #[test]
    fn collection_names_with_options_round_trip() {
        for text in [
            "bank",
            "bank(total=100)",
            "bank(total=100, negative)",
            "set-full",
            "set-full(linearizable)",
            "total-queue(once)",
            "unique-ids",
            "echo",
            "monotonic(session)",
            "log",
        ] {
            let collection: Collection = text.parse().expect(text);
            assert_eq!(collection.to_string(), text);
        }
        for (text, words) in [
            ("bag", "expected one of bank, set-full"),
            ("bank(rich)", "write bank(total=100, negative)"),
            ("log(x)", "log has no option `x`"),
        ] {
            let error = text.parse::<Collection>().unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    }

    #[test]
    fn collection_is_suggested_only_if_no_model_supports_the_operations() {
        let suggested = |log: &str| Collection::suggest(&parse_history(log)).map(|it| it.name());
        let read = "0 :invoke :read nil\n0 :ok :read {1 5, 2 5}\n";
        let transfer = "0 :invoke :transfer {:from 1 :to 2 :amount 1}\n";
        assert_eq!(suggested(&format!("{read}{transfer}")), Some("bank"));
        assert_eq!(suggested(read), None);
        assert_eq!(suggested("0 :invoke :generate nil\n"), Some("unique-ids"));
        assert_eq!(suggested("0 :invoke :send 1\n1 :invoke :poll nil\n"), Some("log"));
        assert_eq!(suggested("0 :invoke :enqueue 1\n1 :invoke :drain nil\n"), Some("total-queue"));
        assert_eq!(suggested("0 :invoke :enqueue 1\n1 :invoke :dequeue nil\n"), None);
    }

    #[test]
    fn unsupported_operation_is_named_in_the_error() {
        let log = "0 :invoke :read nil\n0 :ok :read {1 5}\n0 :invoke :deposit 7\n";
        let error = Collection::Bank { total: None, negative: false }.check(&parse_history(log));
        let error = error.unwrap_err().to_string();
        assert_eq!(error, "line 3: bank has no operation `deposit`, only read, transfer");
    }
}
