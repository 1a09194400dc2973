//! Hints about the assumptions that a verdict may depend on: the initial state, the meaning of
//! `nil`, and keys inside values. They apply to every model and to every guarantee.

use rustc_hash::FxHashSet;

use crate::collections::Collection;
use crate::common::text::quote;
use crate::engines::options::Options;
use crate::history::fields::outcome_words::mentions_timeout;
use crate::history::operation::{History, Operation, Outcome};
use crate::history::value::Value;
use crate::history::value::intern::ValueId;
use crate::model::budget::{Budget, Limit};
use crate::model::built_in::{Model, NilRead};
use crate::transactions::anomaly::Anomaly;
use crate::verdict::finding::VerdictKind;
use crate::verdict::guarantees::{first_violated, undecided};
use crate::verdict::input::subject::{Subject, Transactions};
use crate::verdict::report::Report;
use crate::verdict::spec::{Extra, Spec};

const KEYED: &str = "if these are [key value] pairs, use --keyed true";

/// The hint for a lock whose fencing tokens increase, but which had two holders.
pub(crate) const EXPIRING_LOCK: &str =
    "if the lock may expire, so that only its tokens must increase, use --model fencing-token";

/// Returns an assumption about `history` on which the verdict in `report` may depend.
pub(crate) fn hint(
    spec: &Spec,
    report: &Report,
    history: &History,
    budget: &Budget,
) -> Option<String> {
    let checked = Checked { spec, report, history, budget };
    match (&report.subject, report.verdict()) {
        (Some(Subject::Transactions(kind)), VerdictKind::Violation) => {
            let anomaly = first_violated(&report.guarantees)?.transactions.as_ref()?.anomaly;
            let hint = "if that is the key's initial value, begin the history with an operation \
                        `init` whose value maps each key to its initial value";
            (anomaly == Anomaly::ThinAirRead && *kind != Transactions::ListAppend)
                .then(|| hint.to_owned())
        }
        (_, VerdictKind::Violation) => keyed_hint(history)
            .or_else(|| checked.overdraft_hint())
            .or_else(|| checked.reentry_hint())
            .or_else(|| checked.violation_hint())
            .or_else(|| checked.queue_order_hint()),
        _ => None,
    }
}

/// Extends the error `message` if the values of `history` may be `[key value]` pairs.
pub(crate) fn with_keyed_hint(message: String, history: &History) -> String {
    keyed_hint(history).map(|hint| format!("{message}; {hint}")).unwrap_or(message)
}

/// Returns a hint for a `value` that the model rejects, if it may be a `[key value]` pair.
pub(crate) fn malformed_value_hint(value: &Value) -> Option<String> {
    matches!(value.as_list(), Some([Value::Int(_) | Value::Text(_), _]))
        .then(|| format!("the value is a pair; {KEYED}"))
}

/// Returns a hint if every argument is a pair, although its operation does not need one.
fn keyed_hint(history: &History) -> Option<String> {
    let values = history.values();
    let is_pair = |it: Operation<'_>| match (it.f(), values.items(it.input_id())) {
        _ if it.key_id().is_some() => false,
        ("cas", Some(&[_, value])) => values.items(value).is_some(),
        (_, Some(&[key, _])) => values.items(key).is_none(),
        _ => false,
    };
    (!history.is_empty() && history.operations().all(is_pair))
        .then(|| format!("every argument is a pair; {KEYED}"))
}

/// Returns a hint if `suspect` is one of several reads in converted records, none of which has a result.
fn missing_results_hint(history: &History, suspect: Operation<'_>) -> Option<String> {
    let f = suspect.f();
    let reads =
        || history.operations().filter(|read| read.f() == f && read.outcome() == Outcome::Ok);
    let lacks_results = history.unused.has_whole_operations
        && is_read(f)
        && reads().count() > 1
        && reads().all(|read| read.output().is_nil());
    lacks_results.then(|| {
        format!("every `{f}` returned null; check that its `output` is recorded correctly")
    })
}

/// A finished check.
struct Checked<'a> {
    spec: &'a Spec,
    report: &'a Report,
    history: &'a History,
    budget: &'a Budget,
}

impl Checked<'_> {
    /// Checks the history again as `subject`, without explaining the result.
    fn check_as(&self, subject: &Subject, limit: Limit) -> Option<Report> {
        let limits = Options { limit, explanation_limit: Limit::Steps(0), ..self.spec.limits };
        let spec = self.spec.clone().limits(limits).certify(false).extra(Extra::Nothing);
        spec.check_as(subject, self.history).ok()
    }

    /// Returns the flag for `subject`, if the history has no violation as that.
    fn excusing_flag(&self, subject: &Subject) -> Option<String> {
        let report = self.check_as(subject, self.budget.quarter().remaining())?;
        let is_excused = first_violated(&report.guarantees).is_none();
        is_excused.then(|| format!("--model {}", quote(subject.to_string())))
    }

    /// Returns a hint if a bank's only fault is a negative balance.
    fn overdraft_hint(&self) -> Option<String> {
        let Some(Subject::Collection(Collection::Bank { total, negative: false })) =
            self.report.subject
        else {
            return None;
        };
        let flag =
            self.excusing_flag(&Subject::Collection(Collection::Bank { total, negative: true }))?;
        Some(format!("if accounts may be overdrawn, use {flag}"))
    }

    /// Returns a hint if a lock's only fault is that its holder acquired it again.
    fn reentry_hint(&self) -> Option<String> {
        let Some(Subject::Object(Model::Mutex | Model::OwnerLock)) = self.report.subject else {
            return None;
        };
        let flag = self.excusing_flag(&Subject::Object(Model::ReentrantLock))?;
        Some(format!(
            "if the lock is re-entrant, so that its holder may acquire it again, use {flag}"
        ))
    }

    /// Returns a hint if a queue's only fault is the order of its items.
    fn queue_order_hint(&self) -> Option<String> {
        let Some(Subject::Object(Model::Queue)) = self.report.subject else { return None };
        let flag = self.excusing_flag(&Subject::Object(Model::UnorderedQueue))?;
        Some(format!("if the queue may return its items in any order, use {flag}"))
    }

    /// Returns a hint if the violation rests on reads of `nil`, which some clients record for an
    /// unknown result. `suspect` is the operation that cannot be explained.
    fn nil_hint(&self, model: Option<&Model>, suspect: Operation<'_>) -> Option<String> {
        let has = |function: &str| self.history.functions().any(|f| f == function);
        let mut lenient = match model {
            Some(Model::Kv { .. }) if !has("append") && !has("delete") && !has("list") => {
                (if has("cas") { "cas-register" } else { "register" }).parse().ok()
            }
            model => model.cloned(),
        };
        let Some(nil @ NilRead::Absent) = lenient.as_mut().and_then(meaning_of_nil) else {
            let hint =
                "if nil means that the result is unknown, record such an operation as `info`";
            return (count_nil_reads(suspect) > 0).then(|| hint.to_owned());
        };
        *nil = NilRead::Unknown;
        let row = first_violated(&self.report.guarantees)?;
        let mut proof =
            row.operations.iter().map(|line| self.history.operation(line.id)).chain([suspect]);
        proof.find(|operation| count_nil_reads(*operation) > 0)?;
        let flag = self.excusing_flag(&Subject::Object(lenient?))?;
        Some(format!(
            "this violation rests on a read of nil, which means that there was no value; if it means \
             that the result is unknown, as in Knossos, use {flag}"
        ))
    }

    /// Suggests a cause of the violation other than a bug in the store.
    fn violation_hint(&self) -> Option<String> {
        let Checked { report, history, .. } = *self;
        let row = first_violated(&report.guarantees)?;
        let suspect = match &report.counterexample {
            Some(found) => history.operation(found.explanation.operation),
            None => {
                let mut proof = row.operations.iter().map(|it| history.operation(it.id));
                proof.rfind(|it| is_read(it.f()) || matches!(it.f(), "cas" | "drain"))?
            }
        };
        let (name, model) = match &report.subject {
            Some(Subject::Object(model)) => (model.name(), Some(model)),
            Some(Subject::Collection(collection)) => (collection.name(), None),
            _ => (&*report.model, None),
        };
        let initial = || match model {
            _ if self.spec.names_initial_value() => None,
            Some(model @ (Model::Register { .. } | Model::CasRegister { .. })) => {
                self.initial_value_hint(model, suspect)
            }
            _ => initial_state_hint(name, history, suspect),
        };
        key_type_hint(history, suspect)
            .or_else(|| failed_timeout_hint(history, suspect))
            .or_else(initial)
            .or_else(|| missing_results_hint(history, suspect))
            .or_else(|| self.nil_hint(model, suspect))
    }

    /// Suggests an initial value for a register.
    fn initial_value_hint(&self, model: &Model, suspect: Operation<'_>) -> Option<String> {
        let value = self.find_initial_value(model, suspect)?;
        let named = with_initial_value(model, &value);
        let remedy = match named.to_string().parse().as_ref() == Ok(&named) {
            true => format!("use --model {}", quote(named.to_string())),
            false => "begin the history with a write of it".to_owned(),
        };
        let holds = match self.report.counterexample {
            Some(_) => "the history is linearizable",
            None => "the guarantees hold",
        };
        Some(format!("{holds} if {value} is the initial value; if so, {remedy}"))
    }

    /// Returns an initial value with which a register satisfies the specification, if a short
    /// search finds one. It tries the value that `suspect` observed, and the first few values that
    /// other operations observed on the same key.
    fn find_initial_value(&self, model: &Model, suspect: Operation<'_>) -> Option<Value> {
        const MAX_EXTRA_CANDIDATES: usize = 8;
        /// For a longer history, only one initial value is tried, because each costs a check of the
        /// whole history.
        const MAX_OPS_FOR_EXTRA_CANDIDATES: usize = 100_000;
        let is_short = self.history.len() <= MAX_OPS_FOR_EXTRA_CANDIDATES;
        let observers = on_same_key(self.history, suspect)
            .filter(|it| it.outcome() == Outcome::Ok && !is_overwrite(*it))
            .take(if is_short { MAX_EXTRA_CANDIDATES } else { 0 });
        let mut candidates = vec![observed_value(suspect)];
        for value in observers.map(observed_value) {
            if !candidates.contains(&value) {
                candidates.push(value);
            }
        }
        // A weaker guarantee may also allow a late read of the initial value.
        let allows_stale_reads = self.report.counterexample.is_none();
        let is_written = |value: &Value| {
            let mut sources = possible_sources(self.history, suspect);
            sources.any(|source| !is_read(source.f()) && written_value(source) == *value)
        };
        candidates.retain(|value| {
            may_observe_as_initial(self.history, suspect, value)
                || (allows_stale_reads && !is_written(value))
        });
        let within_budget = candidates.into_iter().take_while(|_| !self.budget.is_exhausted());
        within_budget.filter(|value| !value.is_nil()).find(|value| {
            let limit = match self.report.counterexample {
                Some(_) => Limit::Steps(100_000),
                None => self.budget.quarter().remaining(),
            };
            self.check_as(&Subject::Object(with_initial_value(model, value)), limit).is_some_and(
                |it| first_violated(&it.guarantees).or(undecided(&it.guarantees)).is_none(),
            )
        })
    }
}

/// Returns `model`, a register, with the initial value `value`.
fn with_initial_value(model: &Model, value: &Value) -> Model {
    let mut other = model.clone();
    if let Model::Register { initial, .. } | Model::CasRegister { initial, .. } = &mut other {
        *initial = value.clone();
    }
    other
}

/// Returns what a read of `nil` means in `model`, if that is an option of the model.
fn meaning_of_nil(model: &mut Model) -> Option<&mut NilRead> {
    match model {
        Model::Register { nil, .. }
        | Model::CasRegister { nil, .. }
        | Model::MultiRegister { nil, .. } => Some(nil),
        _ => None,
    }
}

/// Returns whether the initial value `value` could affect linearizability on the key of `suspect`.
/// That takes a `cas` that returned `false`, or an observer of `value`, before a write completes.
fn may_observe_as_initial(history: &History, suspect: Operation<'_>, value: &Value) -> bool {
    let writes = on_same_key(history, suspect).filter(|operation| is_overwrite(*operation));
    let mut completed = writes.filter(|write| write.outcome() == Outcome::Ok);
    let overwritten = completed.next().map_or(u32::MAX, Operation::ret);
    on_same_key(history, suspect)
        .filter(|operation| operation.call() < overwritten && !is_overwrite(*operation))
        .any(|early| observed_value(early) == *value || early.output() == Value::Bool(false))
}

/// Returns a hint if another key differs from that of `suspect` only in its type.
fn key_type_hint(history: &History, suspect: Operation<'_>) -> Option<String> {
    let key = suspect.key()?;
    let name = key.name();
    let mut seen = FxHashSet::default();
    let distinct = history.operations().filter(|operation| seen.insert(operation.key_id()));
    let mut keys = distinct.filter_map(Operation::key);
    let other = keys.find(|it| *it != key && it.name() == name)?;
    Some(format!(
        "{key} and {other} are different keys; if they are meant to be the same, \
         record them with the same type"
    ))
}

/// Returns a hint if an update that `suspect` may have observed is recorded as failed, although its
/// error is a timeout.
fn failed_timeout_hint(history: &History, suspect: Operation<'_>) -> Option<String> {
    let is_doubtful = |update: &Operation<'_>| {
        update.outcome() == Outcome::Fail
            && update.call() < suspect.ret()
            && !is_read(update.f())
            && update.error().is_some_and(|error| mentions_timeout(&error))
    };
    let update = on_same_key(history, suspect).filter(is_doubtful).last()?;
    Some(format!(
        "the {} ({}) is recorded as `fail`, but its error is a timeout; if it may have taken effect, \
         record it as `info`",
        update.f(),
        update.return_place()?
    ))
}

/// Returns a hint if `suspect` may have observed data from before the test, for a `model` that has
/// no option for its initial state.
fn initial_state_hint(model: &str, history: &History, suspect: Operation<'_>) -> Option<String> {
    let result = suspect.output();
    let invoked = || {
        on_same_key(history, suspect)
            .filter(|it| it.call() < suspect.ret() && it.id() != suspect.id())
    };
    // An equal operation that completed earlier would have observed that data too.
    let same = || {
        earlier(history, suspect)
            .filter(|it| it.f() == suspect.f() && it.input_id() == suspect.input_id())
    };
    let is_first = || same().next().is_none();
    let has_unwritten = || is_unwritten(history, suspect, &result);
    let is_leftover = || has_unwritten() && !same().any(|it| it.output_id() == ValueId::NIL);
    let (f, is_initial) = match model {
        "kv" if suspect.f() == "list" => {
            let names: FxHashSet<String> =
                history.operations().filter_map(Operation::key).map(|key| key.name()).collect();
            let mut listed = result.as_list().unwrap_or_default().iter();
            ("put", is_first() && listed.any(|key| !names.contains(&key.name())))
        }
        "kv" | "no model" => {
            let is_initial = is_first() && has_unwritten();
            ("write", is_initial && !earlier(history, suspect).any(is_overwrite))
        }
        "grow-only-set" | "set-full" => ("add", is_first() && has_unwritten()),
        "queue" | "unordered-queue" | "total-queue" => ("enqueue", is_leftover()),
        "stack" => ("push", is_leftover()),
        "priority-queue" => ("insert", is_leftover()),
        "set" if suspect.f() == "read" => ("add", is_first() && has_unwritten()),
        "set" => {
            let mut uses = invoked().filter(|it| it.input_id() == suspect.input_id());
            ("add", is_first() && uses.all(|it| it.f() != "add"))
        }
        "mutex" | "owner-lock" | "reentrant-lock" => {
            ("acquire", invoked().all(|it| it.f() != "acquire"))
        }
        "counter" => {
            let additions =
                invoked().chain([suspect]).filter(|it| !matches!(it.f(), "read" | "r" | "get"));
            let amounts = additions.map(|it| it.input().as_int().unwrap_or(1).unsigned_abs());
            let reach = amounts.fold(0, u64::saturating_add);
            ("add", is_first() && result.as_int().is_some_and(|it| it.unsigned_abs() > reach))
        }
        "etcd" => {
            let hint = "the initial state is an empty store at revision 1; if the store had been \
                        used before, record its earlier writes too";
            return earlier(history, suspect).next().is_none().then(|| hint.to_owned());
        }
        _ => return None,
    };
    is_initial.then(|| {
        format!(
            "if the store held data before the test, begin the history with `{f}` operations that \
             create that initial state"
        )
    })
}

/// Returns the function, the register and the value of each step in a `transaction`.
fn steps(transaction: &Value) -> impl Iterator<Item = (&str, &Value, &Value)> {
    transaction.as_list().unwrap_or_default().iter().filter_map(|step| match step.as_list()? {
        [f, register, value] => Some((f.as_text()?, register, value)),
        _ => None,
    })
}

/// Counts the reads of `nil` in an operation, which may be a transaction.
fn count_nil_reads(operation: Operation<'_>) -> usize {
    match operation.f() {
        _ if operation.outcome() != Outcome::Ok => 0,
        "txn" => {
            steps(&operation.output()).filter(|(f, _, value)| is_read(f) && value.is_nil()).count()
        }
        f => usize::from(is_read(f) && operation.output_id() == ValueId::NIL),
    }
}

fn is_read(f: &str) -> bool {
    matches!(f, "read" | "r" | "get" | "dequeue" | "pop" | "poll")
}

fn is_overwrite(operation: Operation<'_>) -> bool {
    matches!(operation.f(), "write" | "w" | "put" | "delete")
}

/// Returns the value that a read returned, or that a compare-and-set expected.
fn observed_value(operation: Operation<'_>) -> Value {
    match (operation.f(), operation.input().as_list()) {
        ("cas", Some([expected, _])) => expected.clone(),
        _ => operation.output(),
    }
}

/// Returns the argument of an operation, or the new value of a compare-and-set.
fn written_value(operation: Operation<'_>) -> Value {
    match (operation.f(), operation.input()) {
        ("cas", Value::List(pair)) => pair.last().cloned().unwrap_or_default(),
        (_, argument) => argument,
    }
}

/// Returns the other operations on the key of `observer` whose effect it can have observed.
fn possible_sources<'h>(
    history: &'h History,
    observer: Operation<'h>,
) -> impl Iterator<Item = Operation<'h>> {
    on_same_key(history, observer).filter(move |other| {
        other.id() != observer.id()
            && other.outcome() != Outcome::Fail
            && other.call() < observer.ret()
    })
}

fn on_same_key<'h>(
    history: &'h History,
    operation: Operation<'h>,
) -> impl Iterator<Item = Operation<'h>> {
    history.operations().filter(move |it| it.key_id() == operation.key_id())
}

/// Returns the operations on the key of `operation` that succeeded before it was invoked.
fn earlier<'h>(
    history: &'h History,
    operation: Operation<'h>,
) -> impl Iterator<Item = Operation<'h>> {
    on_same_key(history, operation)
        .filter(move |it| it.outcome() == Outcome::Ok && it.ret() < operation.call())
}

/// Returns whether no operation on the key of `observer` tried to write `observed`, one of its
/// items, or the start of its text.
fn is_unwritten(history: &History, observer: Operation<'_>, observed: &Value) -> bool {
    let written = on_same_key(history, observer).map(written_value);
    let written: FxHashSet<Value> = written.chain([Value::Nil, Value::text("")]).collect();
    let begins = |text: &str, it: &Value| *it != Value::text("") && text.starts_with(&it.name());
    let appends = history.functions().any(|f| f == "append");
    match observed {
        _ if written.contains(observed) => false,
        Value::List(items) => items.iter().any(|item| !written.contains(item)),
        Value::Text(text) if appends => !written.iter().any(|it| begins(text, it)),
        _ => true,
    }
}
