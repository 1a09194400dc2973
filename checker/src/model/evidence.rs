//! Infers the model of a history from its functions and values.
//!
//! A wrong model gives a wrong verdict, so function names alone are not enough. A register needs a
//! write and a read of scalar values, and a counter needs a read of an integer. This module also
//! detects histories in which no result depends on the state, and which therefore test nothing.

use super::counter::returns_sum;
use super::{Model, NilRead};
use crate::history::{History, Operation, Outcome, Value, ValueId};

/// Bit set of the kinds of values seen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Kinds(u8);

impl Kinds {
    pub(crate) const NIL: Kinds = Kinds(1);
    pub(crate) const INTEGER: Kinds = Kinds(2);
    /// Text, booleans and numbers that are not an `i64`.
    pub(crate) const OTHER_SCALAR: Kinds = Kinds(4);
    pub(crate) const LIST: Kinds = Kinds(8);
    /// A transaction of reads and writes: `[[read k v] [write k v] …]`.
    pub(crate) const READS_AND_WRITES: Kinds = Kinds(16);
    pub(crate) const MAP: Kinds = Kinds(32);
    /// The kinds that a register can hold: nil, integers and other scalars.
    const SCALAR: Kinds = Kinds(1 | 2 | 4);

    pub(crate) const fn or(self, other: Kinds) -> Kinds {
        Kinds(self.0 | other.0)
    }

    /// Returns whether all kinds seen are in `allowed`.
    pub(crate) fn is_subset_of(self, allowed: Kinds) -> bool {
        self.0 & !allowed.0 == 0
    }

    /// Returns whether any kind in `wanted` was seen.
    pub(crate) fn intersects(self, wanted: Kinds) -> bool {
        self.0 & wanted.0 != 0
    }

    fn of(history: &History, id: ValueId) -> Kinds {
        let values = history.values();
        if id == ValueId::NIL {
            return Kinds::NIL;
        }
        if let Some(items) = values.items(id) {
            let is_step = |item: &ValueId| {
                let f = values.items(*item).and_then(|step| step.first());
                let f = f.and_then(|f| values.atom(*f)).and_then(Value::as_text);
                f.is_some_and(|f| matches!(f, "read" | "write" | "r" | "w"))
            };
            let are_steps = !items.is_empty() && items.iter().all(is_step);
            return if are_steps { Kinds::READS_AND_WRITES } else { Kinds::LIST };
        }
        match values.atom(id) {
            None | Some(Value::Int(_)) => Kinds::INTEGER,
            Some(Value::Map(_)) => Kinds::MAP,
            Some(_) => Kinds::OTHER_SCALAR,
        }
    }
}

/// The kinds of arguments and results seen for each function of a history.
#[derive(Debug)]
pub(crate) struct FunctionUsage<'h> {
    functions: Vec<FunctionUse<'h>>,
}

#[derive(Debug)]
struct FunctionUse<'h> {
    f: &'h str,
    /// Kinds of the arguments of all operations.
    arguments: Kinds,
    /// Kinds of the results of successful operations.
    results: Kinds,
}

impl<'h> FunctionUsage<'h> {
    pub(crate) fn of(history: &'h History) -> Self {
        let none = |f| FunctionUse { f, arguments: Kinds::default(), results: Kinds::default() };
        let mut functions: Vec<FunctionUse<'_>> = history.functions().map(none).collect();
        for operation in history.operations() {
            let function = &mut functions[operation.function_id()];
            function.arguments = function.arguments.or(Kinds::of(history, operation.input_id()));
            if operation.outcome() == Outcome::Ok {
                let result = Kinds::of(history, operation.output_id());
                function.results = function.results.or(result);
            }
        }
        FunctionUsage { functions }
    }

    fn named<'a>(&'a self, names: &'a [&str]) -> impl Iterator<Item = &'a FunctionUse<'h>> {
        self.functions.iter().filter(move |function| names.contains(&function.f))
    }

    /// Returns whether the history uses any of the functions `names`.
    pub(crate) fn has(&self, names: &[&str]) -> bool {
        self.named(names).next().is_some()
    }

    /// Returns whether the history is non-empty and uses only the functions `names`.
    pub(crate) fn has_only(&self, names: &[&str]) -> bool {
        !self.functions.is_empty() && self.named(names).count() == self.functions.len()
    }

    /// Returns the kinds of arguments of the functions `names`.
    pub(crate) fn arguments(&self, names: &[&str]) -> Kinds {
        self.named(names).fold(Kinds::default(), |kinds, function| kinds.or(function.arguments))
    }

    /// Returns the kinds of results of the functions `names`.
    pub(crate) fn results(&self, names: &[&str]) -> Kinds {
        self.named(names).fold(Kinds::default(), |kinds, function| kinds.or(function.results))
    }

    /// Returns whether the history's functions and values fit `model`.
    fn fits_model(&self, model: &str) -> bool {
        const READ: &[&str] = &["read", "r", "get"];
        const WRITE: &[&str] = &["write", "w", "put"];
        const COUNT: &[&str] = &["add", "increment", "decrement"];
        let (has, results, arguments) = (
            |f: &str| self.has(&[f]),
            |f: &[&str]| self.results(f),
            |f: &[&str]| self.arguments(f),
        );
        let is_plain = || {
            arguments(WRITE).is_subset_of(Kinds::SCALAR)
                && results(READ).is_subset_of(Kinds::SCALAR)
        };
        let is_register = || self.has(READ) && self.has(WRITE) && is_plain();
        self.has_only(supported_functions(model))
            && match model {
                "multi-register" => arguments(&["txn"]).is_subset_of(Kinds::READS_AND_WRITES),
                "etcd" => arguments(supported_functions(model)).is_subset_of(Kinds::MAP),
                "owner-lock" => has("renew"),
                // An integer argument suggests a client id that is echoed back, not a token.
                "fencing-token" => {
                    let tokens = results(&["acquire"]);
                    tokens.is_subset_of(Kinds::INTEGER)
                        && tokens.intersects(Kinds::INTEGER)
                        && !arguments(&["acquire"]).intersects(Kinds::INTEGER)
                }
                "set" => has("contains") || has("remove"),
                "grow-only-set" => {
                    let sets = results(&["read"]);
                    has("add")
                        && sets.intersects(Kinds::LIST)
                        && sets.is_subset_of(Kinds::LIST.or(Kinds::NIL))
                }
                "counter" => {
                    let sums = results(&["read"]);
                    let is_named = has("increment") || has("decrement");
                    // An operation without an argument that returns an integer could also be an id
                    // generator.
                    let is_unambiguous = !arguments(COUNT).intersects(Kinds::NIL)
                        || !results(COUNT).intersects(Kinds::INTEGER);
                    is_unambiguous
                        && (is_named || has("add") && sums.intersects(Kinds::INTEGER))
                        && sums.is_subset_of(Kinds::INTEGER.or(Kinds::NIL))
                        && arguments(COUNT).is_subset_of(Kinds::INTEGER.or(Kinds::NIL))
                }
                "kv" => {
                    let lists = Kinds::SCALAR.or(Kinds::LIST);
                    let is_named = has("get") || has("put") || has("append");
                    let has_valid_reads = match has("append") {
                        true => self.has(READ) && results(READ).is_subset_of(lists),
                        false => is_register(),
                    };
                    is_named && has_valid_reads
                }
                "cas-register" => {
                    let has_read_or_write = self.has(READ) || self.has(WRITE);
                    has("cas")
                        && has_read_or_write
                        && is_plain()
                        && arguments(&["cas"]).is_subset_of(Kinds::LIST)
                }
                "register" => is_register(),
                // The function names are enough to identify the remaining models.
                _ => true,
            }
    }
}

/// Returns the functions that `model` supports, including aliases.
pub(super) fn supported_functions(model: &str) -> &'static [&'static str] {
    match model {
        "register" => &["read", "r", "write", "w"],
        "cas-register" => &["read", "r", "write", "w", "cas"],
        "kv" => &["get", "read", "r", "put", "write", "w", "append"],
        _ => Model::operations(model),
    }
}

/// Models in order of preference. If a history fits several, the first, more specific one is
/// chosen.
const SUGGESTED: [&str; 14] = [
    "etcd",
    "multi-register",
    "queue",
    "stack",
    "priority-queue",
    "owner-lock",
    "fencing-token",
    "mutex",
    "set",
    "grow-only-set",
    "counter",
    "kv",
    "cas-register",
    "register",
];

impl Model {
    /// Infers the model, with default options, from the history's function names, arguments and
    /// results. Returns `None` if no model clearly fits.
    pub fn suggest(history: &History) -> Option<Model> {
        let usage = FunctionUsage::of(history);
        SUGGESTED.into_iter().find(|model| usage.fits_model(model))?.parse().ok()
    }

    /// Returns the names of the models that support all functions in `history`, regardless of
    /// values.
    pub fn candidates(history: &History) -> Vec<&'static str> {
        let fits =
            |model: &&str| history.functions().all(|f| supported_functions(model).contains(&f));
        Model::NAMES.into_iter().filter(fits).collect()
    }

    /// Returns whether some successful operation observed the state. If none did, the history is
    /// trivially linearizable and tests nothing.
    pub fn is_tested_by(&self, history: &History) -> bool {
        let is_ok = |operation: &Operation<'_>| operation.outcome() == Outcome::Ok;
        history.operations().filter(is_ok).any(|operation| self.observes(history, operation))
    }

    fn observes(&self, history: &History, operation: Operation<'_>) -> bool {
        let is_observation =
            |result: ValueId| result != ValueId::NIL || !self.treats_nil_as_unknown();
        match operation.f() {
            "add" | "increment" | "decrement" if matches!(self, Model::Counter) => {
                returns_sum(operation)
            }
            "read" | "r" | "get" => is_observation(operation.output_id()),
            "write" | "w" | "put" | "append" | "enqueue" | "push" | "insert" => false,
            // A boolean result reveals whether the element was present.
            "add" | "remove" => {
                matches!(self, Model::Set)
                    && matches!(history.values().atom(operation.output_id()), Some(Value::Bool(_)))
            }
            "txn" if matches!(self, Model::Etcd) => true,
            "txn" => {
                let steps = history.values().items(operation.output_id()).unwrap_or_default();
                let is_read = |f: &ValueId| {
                    let f = history.values().atom(*f).and_then(Value::as_text);
                    matches!(f, Some("read" | "r"))
                };
                steps.iter().any(|step| match history.values().items(*step) {
                    Some([f, _, value]) => is_read(f) && is_observation(*value),
                    _ => false,
                })
            }
            _ => true,
        }
    }

    /// Returns whether a read of `nil` is treated as an unknown result.
    fn treats_nil_as_unknown(&self) -> bool {
        matches!(
            self,
            Model::Register { nil: NilRead::Unknown, .. }
                | Model::CasRegister { nil: NilRead::Unknown, .. }
                | Model::MultiRegister { nil: NilRead::Unknown, .. }
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::read_bytes;

    /// Builds a sequential history from `[function, argument, result]` triples.
    fn history(operations: &[[&str; 3]]) -> History {
        let line = |[f, arguments, results]: &[&str; 3]| {
            format!("0 :invoke :{f} {arguments}\n0 :ok :{f} {results}\n")
        };
        let text: String = operations.iter().map(line).collect();
        let recording = read_bytes(text.as_bytes(), "history", None).expect("a log");
        History::from_events(&recording.events).expect("a history")
    }

    fn suggested(operations: &[[&str; 3]]) -> Option<&'static str> {
        Model::suggest(&history(operations)).map(|model| model.name())
    }

    #[test]
    fn a_model_needs_operations_and_values_that_support_it() {
        let write = ["write", "1", "1"];
        assert_eq!(suggested(&[write, ["read", "nil", "1"]]), Some("register"));
        assert_eq!(suggested(&[write, ["read", "nil", "nil"]]), Some("register"));
        assert_eq!(suggested(&[["read", "nil", "1"]]), None);
        assert_eq!(suggested(&[write]), None);
        assert_eq!(suggested(&[write, ["read", "nil", "{:a 1}"]]), None);
        assert_eq!(suggested(&[write, ["read", "nil", "[1 2]"]]), None);
        assert_eq!(suggested(&[write, ["read", "nil", "1"], ["frob", "1", "1"]]), None);
        let cas = ["cas", "[1 2]", "[1 2]"];
        assert_eq!(suggested(&[write, cas]), Some("cas-register"));
        assert_eq!(suggested(&[cas]), None);
        let add = ["add", "1", "1"];
        assert_eq!(suggested(&[add]), None);
        assert_eq!(suggested(&[add, ["read", "nil", "1"]]), Some("counter"));
        assert_eq!(suggested(&[add, ["read", "nil", "[1]"]]), Some("grow-only-set"));
        assert_eq!(suggested(&[add, ["contains", "1", "true"]]), Some("set"));
        assert_eq!(suggested(&[["add", "\"x\"", "nil"], ["read", "nil", "1"]]), None);
        assert_eq!(suggested(&[["put", "1", "1"], ["get", "nil", "1"]]), Some("kv"));
        assert_eq!(suggested(&[["append", "1", "1"], ["read", "nil", "[1]"]]), Some("kv"));
        assert_eq!(suggested(&[["acquire", "nil", "nil"]]), Some("mutex"));
        assert_eq!(suggested(&[["acquire", "nil", "33"]]), Some("fencing-token"));
        assert_eq!(suggested(&[["acquire", "7", "7"]]), Some("mutex"));
        let transaction = "[[:read :x 1] [:write :y 2]]";
        assert_eq!(suggested(&[["txn", transaction, transaction]]), Some("multi-register"));
        let appends = "[[:append :x 1]]";
        assert_eq!(suggested(&[["txn", appends, appends]]), None);
    }

    #[test]
    fn candidates_are_the_models_with_all_functions() {
        let adds = history(&[["add", "1", "1"]]);
        assert_eq!(Model::candidates(&adds), ["set", "grow-only-set", "counter"]);
        assert!(Model::candidates(&history(&[["frob", "1", "1"]])).is_empty());
    }

    #[test]
    fn history_without_observations_tests_nothing() {
        let tests = |model: &str, operations: &[[&str; 3]]| {
            let model: Model = model.parse().expect("a model");
            model.is_tested_by(&history(operations))
        };
        let (write, nothing) = (["write", "1", "1"], ["read", "nil", "nil"]);
        assert!(!tests("register", &[write]));
        assert!(tests("register", &[write, nothing]));
        assert!(!tests("register(nil=unknown)", &[write, nothing]));
        assert!(!tests("counter", &[["add", "1", "1"]]));
        assert!(tests("counter", &[["increment", "nil", "1"]]));
        assert!(!tests("set", &[["add", "1", "1"]]));
        assert!(tests("set", &[["add", "1", "true"]]));
        assert!(tests("mutex", &[["acquire", "nil", "nil"]]));
        assert!(!tests("multi-register", &[["txn", "[[:w :x 1]]", "[[:w :x 1]]"]]));
        assert!(tests("multi-register", &[["txn", "[[:r :x nil]]", "[[:r :x 1]]"]]));
    }

    /// Each operation returns a value that no state could explain. The model must reject it, unless
    /// the operation is in the list of those whose result is only an acknowledgement. The first
    /// fencing token may have any value.
    #[test]
    fn only_acknowledgements_have_their_result_ignored() {
        let mut ignored = Vec::new();
        for name in Model::NAMES {
            for f in Model::operations(name) {
                let arguments = match *f {
                    "cas" => "[1 2]",
                    "txn" => "[[:r :x nil]]",
                    f if FunctionUsage::of(&history(&[[f, "1", "1"]]))
                        .has(&["acquire", "release", "renew"]) =>
                    {
                        "nil"
                    }
                    _ => "1",
                };
                let history = history(&[[f, arguments, "-77"]]);
                let model: Model = name.parse().expect(name);
                let verdict = crate::check(&history, &model, &crate::Options::default());
                if matches!(verdict, Ok(crate::Verdict::Valid(_))) {
                    ignored.push(format!("{name} {f}"));
                }
            }
        }
        let acknowledged = [
            "register write",
            "cas-register write",
            "kv put",
            "kv append",
            "kv write",
            "mutex acquire",
            "grow-only-set add",
            "queue enqueue",
            "stack push",
            "priority-queue insert",
            "owner-lock acquire",
            "fencing-token acquire",
            "fencing-token release",
        ];
        assert_eq!(ignored, acknowledged);
    }
}
