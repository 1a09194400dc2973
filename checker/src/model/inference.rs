//! Infers the model of a history from its functions and values.
//!
//! A wrong model gives a wrong verdict, so function names alone are not enough. A register needs a
//! write and a read of scalar values, and a counter needs a read of an integer. This module also
//! detects histories in which no result depends on the state, and which therefore test nothing.

use super::built_in::Model;
use super::objects::counter::returns_sum;
use super::objects::kv::found_nothing;
use super::objects::kv::results::has_meaningful_results;
use crate::history::operation::{History, Operation, Outcome};
use crate::history::value::Value;
use crate::history::value::intern::ValueId;

/// Bit set of value types, such as integer or list, that occur as an operation's arguments or
/// results.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ValueTypes(u8);

impl ValueTypes {
    pub(crate) const NIL: ValueTypes = ValueTypes(1);
    pub(crate) const INTEGER: ValueTypes = ValueTypes(2);
    /// Text, booleans and numbers that are not an `i64`.
    pub(crate) const OTHER_SCALAR: ValueTypes = ValueTypes(4);
    pub(crate) const LIST: ValueTypes = ValueTypes(8);
    /// A transaction of reads and writes: `[[read k v] [write k v] …]`.
    pub(crate) const READS_AND_WRITES: ValueTypes = ValueTypes(16);
    pub(crate) const MAP: ValueTypes = ValueTypes(32);
    /// The value types that a register can hold: nil, integers and other scalars.
    const SCALAR: ValueTypes = ValueTypes(1 | 2 | 4);

    pub(crate) const fn or(self, other: ValueTypes) -> ValueTypes {
        ValueTypes(self.0 | other.0)
    }

    /// Returns whether every value type in this set is also in `allowed`.
    pub(crate) fn is_subset_of(self, allowed: ValueTypes) -> bool {
        self.0 & !allowed.0 == 0
    }

    /// Returns whether this set has any value type in `wanted`.
    pub(crate) fn intersects(self, wanted: ValueTypes) -> bool {
        self.0 & wanted.0 != 0
    }

    fn of(history: &History, id: ValueId) -> ValueTypes {
        let values = history.values();
        if id == ValueId::NIL {
            return ValueTypes::NIL;
        }
        if let Some(items) = values.items(id) {
            let is_step = |item: &ValueId| {
                let f = values.items(*item).and_then(|step| step.first());
                let f = f.and_then(|f| values.text(*f));
                f.is_some_and(|f| matches!(f, "read" | "write" | "r" | "w" | "expect"))
            };
            let are_steps = !items.is_empty() && items.iter().all(is_step);
            return if are_steps { ValueTypes::READS_AND_WRITES } else { ValueTypes::LIST };
        }
        match values.atom(id) {
            None if values.text_length(id).is_some() => ValueTypes::OTHER_SCALAR,
            None | Some(Value::Int(_)) => ValueTypes::INTEGER,
            Some(Value::Map(_)) => ValueTypes::MAP,
            Some(_) => ValueTypes::OTHER_SCALAR,
        }
    }
}

/// The types of arguments and results that occur for each operation name in a history.
#[derive(Debug)]
pub(crate) struct FunctionUsage<'h> {
    functions: Vec<ArgumentAndResultTypes<'h>>,
}

#[derive(Debug)]
struct ArgumentAndResultTypes<'h> {
    f: &'h str,
    /// Types of the arguments of all operations with this name.
    arguments: ValueTypes,
    /// Types of the results of the successful operations with this name.
    results: ValueTypes,
}

impl<'h> FunctionUsage<'h> {
    pub(crate) fn of(history: &'h History) -> Self {
        let none = |f| ArgumentAndResultTypes {
            f,
            arguments: ValueTypes::default(),
            results: ValueTypes::default(),
        };
        let mut functions: Vec<ArgumentAndResultTypes<'_>> =
            history.functions().map(none).collect();
        for operation in history.operations() {
            let function = &mut functions[operation.function_id()];
            function.arguments =
                function.arguments.or(ValueTypes::of(history, operation.input_id()));
            if operation.outcome() == Outcome::Ok {
                let result = ValueTypes::of(history, operation.output_id());
                function.results = function.results.or(result);
            }
        }
        FunctionUsage { functions }
    }

    fn functions_named<'a>(
        &'a self,
        names: &'a [&str],
    ) -> impl Iterator<Item = &'a ArgumentAndResultTypes<'h>> {
        self.functions.iter().filter(move |function| names.contains(&function.f))
    }

    /// Returns whether the history uses any of the functions `names`.
    pub(crate) fn has(&self, names: &[&str]) -> bool {
        self.functions_named(names).next().is_some()
    }

    /// Returns whether the history is non-empty and uses only the functions `names`.
    pub(crate) fn has_only(&self, names: &[&str]) -> bool {
        !self.functions.is_empty() && self.functions_named(names).count() == self.functions.len()
    }

    /// Returns the argument types that occur for the operations called `names`.
    pub(crate) fn arguments(&self, names: &[&str]) -> ValueTypes {
        self.functions_named(names)
            .fold(ValueTypes::default(), |kinds, function| kinds.or(function.arguments))
    }

    /// Returns the result types that occur for the operations called `names`.
    pub(crate) fn results(&self, names: &[&str]) -> ValueTypes {
        self.functions_named(names)
            .fold(ValueTypes::default(), |kinds, function| kinds.or(function.results))
    }

    /// Returns whether the history's functions and values fit `model`.
    fn fits_model(&self, model: &str) -> bool {
        const READ_FUNCTIONS: &[&str] = &["read", "r", "get"];
        const WRITE_FUNCTIONS: &[&str] = &["write", "w", "put"];
        const COUNTER_UPDATE_FUNCTIONS: &[&str] = &["add", "increment", "decrement"];
        let (has, results, arguments) = (
            |f: &str| self.has(&[f]),
            |f: &[&str]| self.results(f),
            |f: &[&str]| self.arguments(f),
        );
        let is_plain = || {
            arguments(WRITE_FUNCTIONS).is_subset_of(ValueTypes::SCALAR)
                && results(READ_FUNCTIONS).is_subset_of(ValueTypes::SCALAR)
        };
        let is_register = || self.has(READ_FUNCTIONS) && self.has(WRITE_FUNCTIONS) && is_plain();
        self.has_only(supported_functions(model))
            && match model {
                "multi-register" => arguments(&["txn"]).is_subset_of(ValueTypes::READS_AND_WRITES),
                "etcd" => arguments(supported_functions(model)).is_subset_of(ValueTypes::MAP),
                "owner-lock" => has("renew"),
                // If `acquire` has an integer argument, its result is probably a client id that is
                // echoed back, and not a fencing token.
                "fencing-token" => {
                    let tokens = results(&["acquire"]);
                    tokens.is_subset_of(ValueTypes::INTEGER)
                        && tokens.intersects(ValueTypes::INTEGER)
                        && !arguments(&["acquire"]).intersects(ValueTypes::INTEGER)
                }
                "set" => {
                    let sets = ValueTypes::LIST.or(ValueTypes::NIL);
                    (has("contains") || has("remove")) && results(&["read"]).is_subset_of(sets)
                }
                "grow-only-set" => {
                    let sets = results(READ_FUNCTIONS);
                    has("add")
                        && sets.intersects(ValueTypes::LIST)
                        && sets.is_subset_of(ValueTypes::LIST.or(ValueTypes::NIL))
                }
                "counter" => {
                    let sums = results(READ_FUNCTIONS);
                    let is_named = has("increment") || has("decrement");
                    // An operation without an argument that returns an integer could also be an id
                    // generator.
                    let is_unambiguous = !arguments(COUNTER_UPDATE_FUNCTIONS)
                        .intersects(ValueTypes::NIL)
                        || !results(COUNTER_UPDATE_FUNCTIONS).intersects(ValueTypes::INTEGER);
                    is_unambiguous
                        && (is_named || has("add") && sums.intersects(ValueTypes::INTEGER))
                        && sums.is_subset_of(ValueTypes::INTEGER.or(ValueTypes::NIL))
                        && arguments(COUNTER_UPDATE_FUNCTIONS)
                            .is_subset_of(ValueTypes::INTEGER.or(ValueTypes::NIL))
                }
                "kv" => {
                    let lists = ValueTypes::SCALAR.or(ValueTypes::LIST);
                    let has_update = self.has(WRITE_FUNCTIONS) || self.has(&["append", "cas"]);
                    let has_observer = self.has(READ_FUNCTIONS) || self.has(&["cas", "list"]);
                    // A delete is an update, and its result may be an observation.
                    let is_complete =
                        has_update && has_observer || has("delete") && (has_update || has_observer);
                    let has_valid_values = match has("append") {
                        true => results(READ_FUNCTIONS).is_subset_of(lists),
                        false => is_plain(),
                    };
                    is_complete
                        && has_valid_values
                        && arguments(&["cas"]).is_subset_of(ValueTypes::LIST)
                }
                "cas-register" => {
                    let has_read_or_write = self.has(READ_FUNCTIONS) || self.has(WRITE_FUNCTIONS);
                    has("cas")
                        && has_read_or_write
                        && is_plain()
                        && arguments(&["cas"]).is_subset_of(ValueTypes::LIST)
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
        "register" => &["read", "r", "get", "write", "w", "put"],
        "cas-register" => &["read", "r", "get", "write", "w", "put", "cas"],
        "kv" => &["get", "read", "r", "put", "write", "w", "append", "delete", "cas", "list"],
        "grow-only-set" => &["add", "read", "r", "get"],
        "counter" => &["add", "increment", "decrement", "read", "r", "get"],
        _ => Model::operations(model),
    }
}

/// Returns whether to check a history that fits `kv` as that, and not as registers. The names of its
/// functions decide only if both models give the same verdict.
fn is_better_as_kv(history: &History, usage: &FunctionUsage<'_>) -> bool {
    if usage.has(&["append", "delete", "list"]) || has_meaningful_results(history) {
        return true;
    }
    let Some(empty) = history.values().find(&Value::text("")) else {
        return usage.has(&["get", "put"]);
    };
    // In `kv`, `""` stands for a missing key. It does not if the store reports those as `nil`.
    let (mut writes_empty, mut observes_nil) = (false, false);
    for operation in history.operations() {
        let is_ok = operation.outcome() == Outcome::Ok;
        match (operation.f(), history.values().items(operation.input_id())) {
            ("cas", Some(&[expected, new])) => {
                writes_empty |= new == empty;
                observes_nil |= expected == ValueId::NIL;
            }
            ("read" | "r" | "get", _) => {
                observes_nil |= is_ok && operation.output_id() == ValueId::NIL;
            }
            _ => writes_empty |= operation.input_id() == empty,
        }
    }
    !(writes_empty && observes_nil)
}

/// Models that can be inferred, from most to least specific. If a history fits several, the first
/// one is chosen. The unordered queue and the re-entrant lock allow more than their namesakes, so the user
/// must choose them.
const INFERENCE_ORDER: [&str; 14] = [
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
        let fits = |model: &&str| {
            usage.fits_model(model) && (*model != "kv" || is_better_as_kv(history, &usage))
        };
        INFERENCE_ORDER.into_iter().find(fits)?.parse().ok()
    }

    /// Returns the names of the models that support all functions in `history`, regardless of
    /// values.
    pub(crate) fn candidates(history: &History) -> Vec<&'static str> {
        let fits =
            |model: &&str| history.functions().all(|f| supported_functions(model).contains(&f));
        Model::NAMES.into_iter().filter(fits).collect()
    }

    /// Returns whether some successful operation observed the state. If none did, the history is
    /// trivially linearizable and tests nothing.
    pub(crate) fn is_tested_by(&self, history: &History) -> bool {
        let is_ok = |operation: &Operation<'_>| operation.outcome() == Outcome::Ok;
        history.operations().filter(is_ok).any(|operation| self.observes_state(history, operation))
    }

    fn observes_state(&self, history: &History, operation: Operation<'_>) -> bool {
        let is_observation =
            |result: ValueId| result != ValueId::NIL || !self.treats_nil_as_unknown();
        match operation.f() {
            "add" | "increment" | "decrement" if matches!(self, Model::Counter) => {
                returns_sum(operation)
            }
            "read" | "r" | "get" => is_observation(operation.output_id()),
            "delete" => found_nothing(history, operation),
            "write" | "w" | "put" | "append" | "enqueue" | "push" | "insert" => false,
            // A boolean result reveals whether the element was present.
            "add" | "remove" => {
                matches!(self, Model::Set)
                    && matches!(history.values().atom(operation.output_id()), Some(Value::Bool(_)))
            }
            "txn" if matches!(self, Model::Etcd) => true,
            "txn" => {
                let steps = history.values().items(operation.output_id()).unwrap_or_default();
                steps.iter().any(|step| match history.values().items(*step) {
                    Some(&[f, _, value]) => match history.values().text(f) {
                        Some("read" | "r") => is_observation(value),
                        name => name == Some("expect"),
                    },
                    _ => false,
                })
            }
            _ => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::operation::History;
    use crate::history::read::read_bytes;

    /// Builds a sequential history from `[function, argument, result]` triples.
    fn sequential_history(operations: &[[&str; 3]]) -> History {
        let line = |[f, arguments, results]: &[&str; 3]| {
            format!("0 :invoke :{f} {arguments}\n0 :ok :{f} {results}\n")
        };
        let text: String = operations.iter().map(line).collect();
        let recording = read_bytes(text.as_bytes(), "history", None).expect("a log");
        History::from_events(&recording.events).expect("a history")
    }

    fn suggested_model(operations: &[[&str; 3]]) -> Option<&'static str> {
        Model::suggest(&sequential_history(operations)).map(|model| model.name())
    }

    #[test]
    fn model_is_inferred_only_if_operations_and_values_fit() {
        let write = ["write", "1", "1"];
        assert_eq!(suggested_model(&[write, ["read", "nil", "1"]]), Some("register"));
        assert_eq!(suggested_model(&[write, ["read", "nil", "nil"]]), Some("register"));
        assert_eq!(suggested_model(&[["read", "nil", "1"]]), None);
        assert_eq!(suggested_model(&[write]), None);
        assert_eq!(suggested_model(&[write, ["read", "nil", "{:a 1}"]]), None);
        assert_eq!(suggested_model(&[write, ["read", "nil", "[1 2]"]]), None);
        assert_eq!(suggested_model(&[write, ["read", "nil", "1"], ["frob", "1", "1"]]), None);
        let cas = ["cas", "[1 2]", "[1 2]"];
        assert_eq!(suggested_model(&[write, cas]), Some("cas-register"));
        assert_eq!(suggested_model(&[cas]), None);
        let add = ["add", "1", "1"];
        assert_eq!(suggested_model(&[add]), None);
        assert_eq!(suggested_model(&[add, ["read", "nil", "1"]]), Some("counter"));
        assert_eq!(suggested_model(&[add, ["read", "nil", "[1]"]]), Some("grow-only-set"));
        assert_eq!(suggested_model(&[add, ["contains", "1", "true"]]), Some("set"));
        assert_eq!(suggested_model(&[["add", "\"x\"", "nil"], ["read", "nil", "1"]]), None);
        assert_eq!(suggested_model(&[["put", "1", "1"], ["get", "nil", "1"]]), Some("kv"));
        assert_eq!(suggested_model(&[["append", "1", "1"], ["read", "nil", "[1]"]]), Some("kv"));
        assert_eq!(suggested_model(&[["acquire", "nil", "nil"]]), Some("mutex"));
        assert_eq!(suggested_model(&[["acquire", "nil", "33"]]), Some("fencing-token"));
        assert_eq!(suggested_model(&[["acquire", "7", "7"]]), Some("mutex"));
        let transaction = "[[:read :x 1] [:write :y 2]]";
        assert_eq!(suggested_model(&[["txn", transaction, transaction]]), Some("multi-register"));
        let appends = "[[:append :x 1]]";
        assert_eq!(suggested_model(&[["txn", appends, appends]]), None);
    }

    #[test]
    fn candidate_models_support_all_functions_in_the_history() {
        let adds = sequential_history(&[["add", "1", "1"]]);
        assert_eq!(Model::candidates(&adds), ["set", "grow-only-set", "counter"]);
        assert!(Model::candidates(&sequential_history(&[["frob", "1", "1"]])).is_empty());
    }

    #[test]
    fn history_that_never_observes_the_state_tests_nothing() {
        let tests = |model: &str, operations: &[[&str; 3]]| {
            let model: Model = model.parse().expect("a model");
            model.is_tested_by(&sequential_history(operations))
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
}
