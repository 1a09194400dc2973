//! What a history is judged as: one object, a whole collection, or transactions.
//!
//! A workload names it, and so does `--model` for a recorded history.

use std::fmt;
use std::str::FromStr;

use crate::collections::{Collection, ParseCollectionError};
use crate::history::{History, Operation};
use crate::model::{Model, ParseModelError};
use crate::transactions;

/// What a history is judged as.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    /// Objects, each by a model, key by key.
    Object(Model),
    /// A collection, by its properties.
    Collection(Collection),
    /// Transactions, by isolation levels.
    Transactions(Transactions),
}

/// What transactions do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transactions {
    /// They append to lists: `[["append", k, v], ["r", k, [v, …]]]`.
    ListAppend,
    /// They write registers, each value once: `[["w", k, v], ["r", k, v]]`.
    RwRegister,
    /// They write one register, or read several that must not show two writes in different orders.
    LongFork,
}

impl Transactions {
    const ALL: [(Transactions, &'static str); 3] = [
        (Transactions::ListAppend, "list-append"),
        (Transactions::RwRegister, "rw-register"),
        (Transactions::LongFork, "long-fork"),
    ];

    /// The names of all.
    pub fn names() -> [&'static str; 3] {
        Self::ALL.map(|(_, name)| name)
    }

    /// What the transactions of a history do, if it is one of transactions.
    pub fn recognise(history: &History) -> Option<Self> {
        let first = history.operations().find(|operation| operation.f() != "init")?;
        // Transactions of `read` and `write` are those of the model multi-register.
        let has_long_names = functions(history, first).any(|f| matches!(f, "read" | "write"));
        if has_long_names || !transactions::History::is_transactional(history) {
            return None;
        }
        let appends =
            |operation: Operation<'_>| functions(history, operation).any(|f| f == "append");
        Some(Transactions::new(history.operations().any(appends)))
    }

    /// Transactions that append to lists, or do not.
    pub fn new(append: bool) -> Self {
        if append { Transactions::ListAppend } else { Transactions::RwRegister }
    }
}

/// What the steps of a transaction do.
fn functions<'h>(
    history: &'h History,
    transaction: Operation<'_>,
) -> impl Iterator<Item = &'h str> + use<'h> {
    let values = history.values();
    let steps = values.items(transaction.input_id()).unwrap_or_default();
    steps.iter().filter_map(|step| values.atom(*values.items(*step)?.first()?)?.as_text())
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

/// A name that nothing has which a history can be judged as, or options that it does not have.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseSubjectError {
    /// Nothing has this name.
    #[error(
        "there is no model `{0}`; there are {models}; for collections {collections}; for transactions \
         {transactions}",
        models = Model::NAMES.join(", "),
        collections = Collection::NAMES.join(", "),
        transactions = Transactions::names().join(", ")
    )]
    Unknown(String),
    /// The model does not have these options.
    #[error(transparent)]
    Model(ParseModelError),
    /// The collection does not have these options.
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
        let found = Transactions::ALL.into_iter().find(|(_, name)| *name == text);
        let found = found.map(|(transactions, _)| Subject::Transactions(transactions));
        found.ok_or_else(|| ParseSubjectError::Unknown(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::read_bytes;

    #[test]
    fn transactions_are_what_their_steps_say_whatever_they_are_called() {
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
        // Those of Jepsen's long-fork are called by what all of their steps do.
        assert_eq!(recognised("read", "[[:r 1 nil] [:r 2 nil]]"), is("rw-register"));
        assert_eq!(recognised("write", "[[:w 1 1]]"), is("rw-register"));
        assert_eq!(recognised("write", "5"), None);
    }

    #[test]
    fn no_model_hides_a_collection_of_the_same_name() {
        for name in Collection::NAMES {
            assert!(matches!(name.parse(), Ok(Subject::Collection(_))), "{name}");
        }
    }

    #[test]
    fn subjects_are_written_and_read() {
        for text in ["cas-register", "kv", "bank(total=0, negative)", "set-full", "list-append"] {
            let subject: Subject = text.parse().expect(text);
            assert_eq!(subject.to_string(), text);
        }
        let error = |text: &str| text.parse::<Subject>().unwrap_err().to_string();
        assert!(
            error("frob").contains("fencing-token") && error("frob").contains("bank, set-full")
        );
        assert!(error("bank(x)").contains("write bank(total=100, negative)"));
        assert!(error("register(x").contains("closing parenthesis"));
    }
}
