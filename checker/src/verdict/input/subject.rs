//! The kind of data that a history is checked as: single objects, a collection, or transactions.
//!
//! In a test run, the workload determines this. For a history file, `--model` does.

use std::fmt;
use std::str::FromStr;

use crate::collections::{Collection, ParseCollectionError};
use crate::history::operation::{History, Operation};
use crate::model::built_in::{Model, ParseModelError};
use crate::transactions::input::history;

/// The kind of data structure that a history is checked as.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    /// Single objects, checked key by key against a model.
    Object(Model),
    /// A collection, checked against its properties.
    Collection(Collection),
    /// Transactions, checked against isolation levels.
    Transactions(Transactions),
}

/// The kind of transactional workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transactions {
    /// Transactions that append to and read lists: `[["append", k, v], ["r", k, [v, …]]]`.
    ListAppend,
    /// Transactions that read and write registers, writing each value once: `[["w", k, v], ["r", k,
    /// v]]`.
    RwRegister,
    /// Transactions that write one register or read several. No two reads may see two writes in
    /// opposite orders.
    LongFork,
}

impl Transactions {
    const ALL: [(Transactions, &'static str); 3] = [
        (Transactions::ListAppend, "list-append"),
        (Transactions::RwRegister, "rw-register"),
        (Transactions::LongFork, "long-fork"),
    ];

    /// Returns the model names of all transactional workloads.
    pub fn names() -> [&'static str; 3] {
        Self::ALL.map(|(_, name)| name)
    }

    /// Detects the kind of transactions in `history`. Returns `None` if it is not a history of
    /// transactions.
    pub(crate) fn recognise(history: &History) -> Option<Self> {
        let first = history.operations().find(|operation| operation.f() != "init")?;
        // Transactions whose steps are named `read` and `write` belong to the multi-register model.
        let has_long_names =
            step_function_names(history, first).any(|f| matches!(f, "read" | "write"));
        if has_long_names || !history::History::is_transactional(history) {
            return None;
        }
        let appends = |operation: Operation<'_>| {
            step_function_names(history, operation).any(|f| f == "append")
        };
        Some(Transactions::new(history.operations().any(appends)))
    }

    /// Returns [`Self::ListAppend`] if `append` is set, and [`Self::RwRegister`] otherwise.
    pub(crate) fn new(append: bool) -> Self {
        if append { Transactions::ListAppend } else { Transactions::RwRegister }
    }
}

/// Returns the function name of each step of `transaction`.
fn step_function_names<'h>(
    history: &'h History,
    transaction: Operation<'_>,
) -> impl Iterator<Item = &'h str> + use<'h> {
    let values = history.values();
    let steps = values.items(transaction.input_id()).unwrap_or_default();
    steps.iter().filter_map(|step| values.text(*values.items(*step)?.first()?))
}

impl fmt::Display for Transactions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Self::names()[*self as usize])
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Subject::Object(model) => model.fmt(f),
            Subject::Collection(collection) => collection.fmt(f),
            Subject::Transactions(transactions) => transactions.fmt(f),
        }
    }
}

/// The error returned when parsing an unknown model name or invalid model options.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseSubjectError {
    /// No model has this name.
    #[error(
        "unknown model `{0}`; available models: {models}; for collections: {collections}; for \
         transactions: {transactions}",
        models = Model::NAMES.join(", "),
        collections = Collection::NAMES.join(", "),
        transactions = Transactions::names().join(", ")
    )]
    Unknown(String),
    /// The model's options are invalid.
    #[error(transparent)]
    Model(ParseModelError),
    /// The collection's options are invalid.
    #[error(transparent)]
    Collection(ParseCollectionError),
}

impl FromStr for Subject {
    type Err = ParseSubjectError;

    fn from_str(text: &str) -> Result<Self, ParseSubjectError> {
        match text.parse() {
            Ok(model) => return Ok(Subject::Object(model)),
            Err(ParseModelError::UnknownModel(_)) => {}
            Err(error) => return Err(ParseSubjectError::Model(error)),
        }
        match text.parse() {
            Ok(collection) => return Ok(Subject::Collection(collection)),
            Err(ParseCollectionError::Unknown(_)) => {}
            Err(error) => return Err(ParseSubjectError::Collection(error)),
        }
        if let Some((name, option)) = text.split_once('(')
            && Transactions::names().contains(&name)
        {
            let (model, option) = (name.to_owned(), option.trim_end_matches(')').to_owned());
            let usage = "the name without options; for initial values, begin the history with an \
                         operation `init` whose value maps each key to its value";
            return Err(ParseSubjectError::Model(ParseModelError::UnknownOption {
                model,
                option,
                usage,
            }));
        }
        let found = Transactions::ALL.into_iter().find(|(_, name)| *name == text);
        let found = found.map(|(transactions, _)| Subject::Transactions(transactions));
        found.ok_or_else(|| ParseSubjectError::Unknown(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::operation::History;
    use crate::history::read::read_bytes;

    #[test]
    fn transactions_are_detected_by_their_steps_not_their_function_name() {
        let recognised = |f: &str, steps: &str| {
            let log = format!("0 :invoke :{f} {steps}\n0 :ok :{f} {steps}\n");
            let recording = read_bytes(log.as_bytes(), "history", None).expect("a log");
            let history = History::from_events(&recording.events).expect("a history");
            Transactions::recognise(&history).map(|it| it.to_string())
        };
        let is = |name: &str| Some(name.to_owned());
        for f in ["txn", "transaction", "transact"] {
            assert_eq!(recognised(f, "[[:r 1 nil] [:append 1 2]]"), is("list-append"), "{f}");
            assert_eq!(recognised(f, "[[:r 1 nil] [:w 1 2]]"), is("rw-register"), "{f}");
        }
        // Jepsen's long-fork workload names a transaction `read` or `write`, after its steps.
        assert_eq!(recognised("read", "[[:r 1 nil] [:r 2 nil]]"), is("rw-register"));
        assert_eq!(recognised("write", "[[:w 1 1]]"), is("rw-register"));
        assert_eq!(recognised("write", "5"), None);
    }

    #[test]
    fn collection_names_are_not_shadowed_by_object_models() {
        for name in Collection::NAMES {
            assert!(matches!(name.parse(), Ok(Subject::Collection(_))), "{name}");
        }
    }

    #[test]
    fn subjects_round_trip_through_text() {
        for text in ["cas-register", "kv", "bank(total=0, negative)", "set-full", "list-append"] {
            let subject: Subject = text.parse().expect(text);
            assert_eq!(subject.to_string(), text);
        }
        let error = |text: &str| text.parse::<Subject>().unwrap_err().to_string();
        assert!(
            error("frob").contains("fencing-token") && error("frob").contains("bank, set-full")
        );
        assert!(error("bank(x)").contains("write bank(total=100, negative)"));
        assert!(["rw-register(0)", "counter(100)"].iter().all(|it| error(it).contains("initial")));
        assert!(error("register(x").contains("closing parenthesis"));
    }
}
