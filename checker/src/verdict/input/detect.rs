//! Selects the model, by name or by detecting it from the operations.
//!
//! A model is detected only if the operations give evidence for it.

use std::str::FromStr;

use super::subject::{ParseSubjectError, Subject, Transactions};
use crate::collections::Collection;
use crate::history::formats::detect::Format;
use crate::history::operation::History;
use crate::model::built_in::{Model, NilRead};
use crate::model::objects::kv::results::possible_meanings;
use crate::verdict::advice::unknown_functions;
use crate::verdict::check::visibility::Visibility;

/// The model for a key-value store whose clients retry updates, or whose updates return something
/// that only looks like a value.
pub(crate) const UNCHECKED_RESULTS: &str = "kv(results=unchecked)";
/// Another name for [`UNCHECKED_RESULTS`].
pub(crate) const RETRIED_DELETES: &str = "kv(deletes=retried)";

/// A model as given by the user, such as `cas-register(0)`, `bank` or `list-append`. The names that
/// elle-cli uses are accepted too. The meaning of a read of `nil` depends on the file format,
/// unless an option such as `nil=absent` specifies it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModelChoice {
    kind: ModelKind,
    /// Whether the user specified the meaning of a read of `nil`, as in `register(nil=absent)`.
    specifies_nil: bool,
    /// Whether the results of updates prove nothing, whatever their form.
    pub(crate) ignores_results: bool,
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
        let ignores_results =
            [UNCHECKED_RESULTS, RETRIED_DELETES].contains(&&*name.replace(' ', ""));
        let kind = match Visibility::named(name) {
            None if ignores_results => ModelKind::Subject(Subject::Object(Model::Kv)),
            Some(visibility) => ModelKind::Visibility(visibility),
            None => ModelKind::Subject(name.parse()?),
        };
        Ok(ModelChoice { kind, specifies_nil: text.contains("nil="), ignores_results })
    }
}

impl From<Subject> for ModelChoice {
    /// Uses the model `subject` as it is, without adapting it to the file format's conventions.
    fn from(subject: Subject) -> Self {
        ModelChoice {
            kind: ModelKind::Subject(subject),
            specifies_nil: true,
            ignores_results: false,
        }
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

    /// Returns the model to check against, adapted to the history's operations and to the
    /// conventions of its file format.
    pub(crate) fn resolve(&self, history: &History, format: Format) -> Option<Subject> {
        Some(match self.subject()? {
            // If the history reads the whole set, `set` means elle-cli's model of that name, which
            // is `set-full` here.
            Subject::Object(Model::Set) if history.functions().any(|f| f == "read") => {
                Subject::Collection(Collection::SetFull { linearizable: false })
            }
            Subject::Object(model) if !self.specifies_nil => {
                Subject::Object(with_nil_convention(model.clone(), format))
            }
            subject => subject.clone(),
        })
    }
}

/// Detects the model to check against from the history's operations.
pub(crate) fn suggest(history: &History, format: Format) -> Option<Subject> {
    let transactions = Transactions::recognise(history).map(Subject::Transactions);
    let collection = || Collection::suggest(history).map(Subject::Collection);
    let object = || Some(Subject::Object(with_nil_convention(Model::suggest(history)?, format)));
    // Updates that return values test a store even without reads.
    let updated = || {
        let is_kv =
            Model::candidates(history).contains(&"kv") && !possible_meanings(history).is_empty();
        is_kv.then_some(Subject::Object(Model::Kv))
    };
    transactions.or_else(collection).or_else(object).or_else(updated)
}

/// Detects the model of the operations that a run has recorded.
pub fn model_of(history: &History) -> Option<Subject> {
    suggest(history, Format::Jsonl)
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
        let models = models.join(", ");
        format!("cannot detect the model from the operations; use --model with one of {models}")
    })
}

/// Returns `true` if a register read of `nil` carries no information in this format, as in Jepsen's
/// and Knossos's histories. In all other formats it means that there was no value.
pub fn ignores_nil_reads(format: Format) -> bool {
    matches!(format, Format::Edn | Format::Json | Format::JepsenLog)
}

fn with_nil_convention(mut model: Model, format: Format) -> Model {
    if ignores_nil_reads(format)
        && let Model::Register { nil, .. }
        | Model::CasRegister { nil, .. }
        | Model::MultiRegister { nil, .. } = &mut model
    {
        *nil = NilRead::Unknown;
    }
    model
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
