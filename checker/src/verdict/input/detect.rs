//! Selects the model, by name or by detecting it from the operations.
//!
//! A model is detected only if the operations give evidence for it.

use std::str::FromStr;

use super::subject::{ParseSubjectError, Subject, Transactions};
use crate::collections::Collection;
use crate::history::operation::{History, Operation};
use crate::history::value::Value;
use crate::model::built_in::Model;
use crate::model::objects::kv::results::has_meaningful_results;
use crate::verdict::advice::unknown_functions;
use crate::verdict::check::visibility::Visibility;

/// A model as given by the user, such as `cas-register(0)`, `bank` or `list-append`. The names that
/// elle-cli uses are accepted too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModelChoice {
    kind: ModelKind,
    /// Whether the user confirmed that objects start without a value, as in `register(nil)`.
    starts_empty: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum ModelKind {
    Subject(Subject),
    Visibility(Visibility),
}

impl FromStr for ModelChoice {
    type Err = ParseSubjectError;

    fn from_str(text: &str) -> Result<Self, ParseSubjectError> {
        // Older versions of elle-cli prefix the model with the name of its checker.
        let prefixes = ["knossos-", "jepsen-", "elle-"];
        let name = prefixes.iter().find_map(|prefix| text.strip_prefix(prefix)).unwrap_or(text);
        let kind = match Visibility::named(name) {
            Some(visibility) => ModelKind::Visibility(visibility),
            None => ModelKind::Subject(name.parse()?),
        };
        let mut options = name.split(['(', ',', ')']).skip(1);
        Ok(ModelChoice {
            kind,
            starts_empty: options.any(|it| matches!(it.trim(), "nil" | "null")),
        })
    }
}

impl From<Subject> for ModelChoice {
    /// Uses the model `subject` with its initial value, even if that is `nil`.
    fn from(subject: Subject) -> Self {
        ModelChoice { kind: ModelKind::Subject(subject), starts_empty: true }
    }
}

impl ModelChoice {
    /// Returns the model as the user named it. Returns `None` for elle-cli's `comments` and
    /// `sequential`, which are not a [`Subject`].
    pub fn subject(&self) -> Option<&Subject> {
        match &self.kind {
            ModelKind::Subject(subject) => Some(subject),
            ModelKind::Visibility(_) => None,
        }
    }

    pub(crate) fn visibility(&self) -> Option<Visibility> {
        match self.kind {
            ModelKind::Subject(_) => None,
            ModelKind::Visibility(visibility) => Some(visibility),
        }
    }

    /// Returns `true` if this is a model of transactions.
    pub(crate) fn is_transactional(&self) -> bool {
        matches!(self.subject(), Some(Subject::Transactions(_)))
    }

    /// Returns whether the user said with which value the objects start.
    pub(crate) fn names_initial_value(&self) -> bool {
        self.starts_empty
            || match self.subject() {
                Some(Subject::Object(
                    Model::Register { initial, .. } | Model::CasRegister { initial, .. },
                )) => !initial.is_nil(),
                Some(Subject::Object(Model::MultiRegister { initial, .. })) => !initial.is_empty(),
                _ => false,
            }
    }

    /// Returns the model to check against, adapted to the history's operations and to whether the user
    /// `asks_for_linearizability`.
    pub(crate) fn resolve(
        &self,
        history: &History,
        asks_for_linearizability: bool,
    ) -> Option<Subject> {
        let has = |function: &str| history.functions().any(|f| f == function);
        let returns_flag = |operation: Operation<'_>| {
            operation.output_id() != operation.input_id()
                && matches!(history.values().atom(operation.output_id()), Some(Value::Bool(_)))
        };
        let is_only_read_whole = || {
            has("read")
                && !has("remove")
                && !has("contains")
                && !history.operations().any(returns_flag)
        };
        Some(match self.subject()? {
            // For a set that only grows and is read as a whole, `set` means elle-cli's model of that
            // name, which is `set-full` here.
            Subject::Object(Model::Set) if !asks_for_linearizability && is_only_read_whole() => {
                Subject::Collection(Collection::SetFull { linearizable: false })
            }
            subject => subject.clone(),
        })
    }
}

/// Detects the model to check against from the history's operations.
pub fn suggest(history: &History) -> Option<Subject> {
    let transactions = Transactions::recognise(history).map(Subject::Transactions);
    let collection = || Collection::suggest(history).map(Subject::Collection);
    let object = || Model::suggest(history).map(Subject::Object);
    // Updates that return values test a store even without reads.
    let updated = || {
        let is_kv = Model::candidates(history).contains(&"kv") && has_meaningful_results(history);
        is_kv.then_some(Subject::Object(Model::KV))
    };
    transactions.or_else(collection).or_else(object).or_else(updated)
}

/// Explains why no model was detected, and lists the candidates. Returns `None` if no operation
/// observed anything, so that no model could find a violation.
pub(crate) fn why_undetected(history: &History) -> Option<String> {
    let models = [Model::candidates(history), Collection::candidates(history)].concat();
    if models.is_empty() {
        return unknown_functions::why_no_model(history);
    }
    let mut objects = models.iter().filter_map(|name| name.parse::<Model>().ok());
    objects.any(|model| model.is_tested_by(history)).then(|| {
        // The reads of these workloads return lists that no write has, so they are no registers.
        let models = Visibility::suggest(history).map_or(models.join(", "), |it| {
            format!("{} ({}), {}", it.name(), it.summary(), models.join(", "))
        });
        format!("cannot detect the model from the operations; use --model with one of {models}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elle_cli_model_names_are_accepted() {
        let of = |text: &str| {
            text.parse::<ModelChoice>().map(|choice| choice.subject().unwrap().to_string())
        };
        for name in ["cas-register", "mutex", "bank", "counter", "set", "set-full", "list-append"] {
            assert_eq!(of(name).as_deref(), Ok(name));
        }
        assert_eq!(of("knossos-cas-register").as_deref(), Ok("cas-register"));
        assert_eq!(of("elle-rw-register").as_deref(), Ok("rw-register"));
        assert!(of("frob").is_err());
    }
}
