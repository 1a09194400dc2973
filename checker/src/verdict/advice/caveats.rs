//! Warnings for a VALID verdict that depends on how the history was interpreted.

use rustc_hash::FxHashMap;

use crate::common::text::quote;
use crate::consistency::guarantee::Guarantee;
use crate::history::operation::{History, NEVER, Operation, Outcome};
use crate::history::value::Value;
use crate::history::value::intern::ValueId;
use crate::model::built_in::{Listings, Model, UpdateResults};
use crate::model::objects::kv::found_nothing;
use crate::transactions::level::{Isolation, Level, Order};
use crate::transactions::report::{Answer, Report};
use crate::verdict::guarantees::{LINEARIZABLE, Row, Status};
use crate::verdict::input::results::{is_acknowledgement, is_refusal};
use crate::verdict::input::subject::Subject;

/// The part of an operation that a model ignores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ignored {
    Nothing,
    Argument,
    Result,
    ArgumentAndResult,
    Operation,
}

/// Returns the part of a successful `f` that the built-in `model` ignores. The mutation tests find
/// every such part, and fail if it is missing here.
fn ignored_part(model: &str, f: &str) -> Ignored {
    match (model, f) {
        ("fencing-token", "release") => Ignored::Operation,
        ("mutex" | "owner-lock" | "reentrant-lock", _)
        | ("bank", "transfer")
        | ("lease-ttl", "revoke") => Ignored::ArgumentAndResult,
        ("log", "subscribe") => Ignored::ArgumentAndResult,
        ("etcd", "defragment") => Ignored::Result,
        ("log", "read" | "txn") | ("set", "read") | ("counter", "read" | "r" | "get") => {
            Ignored::Argument
        }
        ("multi-register" | "fencing-token" | "monotonic", _) => Ignored::Argument,
        ("etcd" | "log" | "watch" | "set" | "counter" | "transactions", _) => Ignored::Nothing,
        (_, "read" | "r" | "get" | "dequeue" | "pop" | "poll" | "drain" | "generate" | "alive") => {
            Ignored::Argument
        }
        (_, "write" | "w" | "put" | "append" | "add" | "broadcast") => Ignored::Result,
        ("kv", "delete") => Ignored::ArgumentAndResult,
        (_, "enqueue" | "push" | "insert") => Ignored::Result,
        _ => Ignored::Nothing,
    }
}

/// Returns a warning that lists the fields which `subject` ignores, although they hold information:
/// more than an acknowledgement, or a copy of a field that is checked. If `has_checked_releases`,
/// another model has checked the `release` operations.
pub(crate) fn unchecked_fields_warning(
    history: &History,
    subject: &Subject,
    has_checked_releases: bool,
) -> Option<String> {
    let model = match subject {
        Subject::Object(model) => model.name(),
        Subject::Collection(collection) => collection.name(),
        Subject::Transactions(_) => "transactions",
    };
    // Every result of a key-value store is an acknowledgement, is checked, or was declared unchecked.
    let has_settled_results = model == "kv" && history.result_meanings.is_some();
    let mut unchecked = Vec::new();
    if matches!(model, "etcd" | "transactions") {
        let keyed = history.operations().find(|it| it.key_id().is_some());
        unchecked.extend(keyed.map(|it| format!("the `key` field ({})", it.call_place())));
    }
    let mut ignored = Vec::from_iter(history.functions().map(|f| ignored_part(model, f)));
    for operation in history.operations().filter(|it| it.outcome() == Outcome::Ok) {
        let part = &mut ignored[operation.function_id()];
        let (argument, result) = (operation.input_id(), operation.output_id());
        let is_informative = match *part {
            Ignored::Nothing => false,
            Ignored::Argument => contradicts(history, argument, result),
            Ignored::ArgumentAndResult if contradicts(history, argument, ValueId::NIL) => true,
            Ignored::ArgumentAndResult if found_nothing(history, operation) => false,
            _ if has_settled_results => false,
            Ignored::Result | Ignored::ArgumentAndResult => has_own_result(history, operation),
            Ignored::Operation => !has_checked_releases,
        };
        if !is_informative {
            continue;
        }
        let (f, call) = (operation.f(), operation.call_place());
        let ret = operation.return_place().unwrap_or(call);
        unchecked.push(match std::mem::replace(part, Ignored::Nothing) {
            Ignored::Argument => format!("the argument of `{f}` ({call})"),
            Ignored::ArgumentAndResult if argument != ValueId::NIL => {
                format!("the argument and result of `{f}` ({call})")
            }
            Ignored::Result | Ignored::ArgumentAndResult => format!("the result of `{f}` ({ret})"),
            Ignored::Operation | Ignored::Nothing => format!("every `{f}` ({call})"),
        });
    }
    (!unchecked.is_empty())
        .then(|| format!("not checked by the model {subject}: {}", unchecked.join(", ")))
}

/// Returns a warning if a `cas` or `delete` returned `false`, and none of the guarantees in `rows` has
/// checked that.
pub(crate) fn unchecked_refusals_warning(history: &History, rows: &[Row]) -> Option<String> {
    let checking = [LINEARIZABLE, Guarantee::Sequential.as_str(), Guarantee::Coherence.as_str()];
    if rows.iter().any(|row| row.verdict == Status::Held && checking.contains(&&*row.guarantee)) {
        return None;
    }
    let refusal = history.operations().find(|operation| {
        found_nothing(history, *operation)
            || operation.f() == "cas"
                && operation.outcome() == Outcome::Ok
                && operation.output() == Value::Bool(false)
    })?;
    Some(format!(
        "not checked by these guarantees: the result false of `{}` ({}); only {} check it",
        refusal.f(),
        refusal.return_place()?,
        checking.join(", ")
    ))
}

/// Returns whether the result of `operation` says more than whether it succeeded.
fn has_own_result(history: &History, operation: Operation<'_>) -> bool {
    let result = operation.output_id();
    result != operation.input_id()
        && result != ValueId::NIL
        && (history.values().items(result).is_some() || !is_acknowledgement(&operation.output()))
        && !is_refusal(history, operation)
}

/// Returns whether `argument` holds anything that `result` does not repeat. A result may fill in
/// the `nil`s of its argument, extend its lists, and add offsets to the messages of `send` steps.
fn contradicts(history: &History, argument: ValueId, result: ValueId) -> bool {
    let values = history.values();
    // Go records an unused string as "".
    let is_empty = values.text(argument) == Some("");
    if argument == ValueId::NIL || argument == result || is_empty {
        return false;
    }
    let is_send = |f| values.text(f) == Some("send");
    match (values.items(argument), values.items(result)) {
        (Some(&[f, key, message]), Some(&[_, other, acknowledgement])) if is_send(f) => {
            let stored = values.items(acknowledgement).filter(|_| acknowledgement != message);
            key != other
                || matches!(stored, Some(&[_, it]) if ![ValueId::NIL, message].contains(&it))
        }
        (Some(arguments), Some(results)) => {
            arguments.len() > results.len()
                || arguments
                    .iter()
                    .zip(results)
                    .any(|(one, other)| contradicts(history, *one, *other))
        }
        _ => true,
    }
}

/// Returns a warning if `causal` is required and holds, but only without session order. Other tools
/// include that order in the name.
pub(crate) fn session_causal_warning(required: &[Level], report: &Report) -> Option<String> {
    let [plain, session] =
        [Order::Free, Order::Session].map(|it| Level::new(Isolation::Causal, it));
    let is_plain = required.contains(&plain) && report.answer(plain) == Answer::Valid;
    let violation = report.violation(session).filter(|_| is_plain)?;
    Some(format!(
        "causal leaves out the order within a session, and {session} is violated ({}); to require \
         that order, use -c {session}",
        violation.anomaly
    ))
}

/// Returns a warning if most reads of a register could have returned any of its values, because an
/// indeterminate operation had tried to write each of them.
pub(crate) fn timeouts_warning(history: &History, subject: &Subject) -> Option<String> {
    let Subject::Object(Model::Register { .. } | Model::CasRegister { .. } | Model::Kv { .. }) =
        subject
    else {
        return None;
    };
    let mut first_timeouts = FxHashMap::default();
    let timeouts = history.operations().filter(|it| it.outcome() == Outcome::Info);
    for write in timeouts.filter(|it| matches!(it.f(), "write" | "w" | "put")) {
        first_timeouts.entry((write.key_id(), write.input_id())).or_insert(write.call());
    }
    if first_timeouts.len() < 2 {
        return None;
    }
    let is_read =
        |it: &Operation<'_>| matches!(it.f(), "read" | "r" | "get") && it.outcome() == Outcome::Ok;
    let reads = || history.operations().filter(is_read);
    // For each key, the position by which each value that is ever read has such a write.
    let mut covered_at = FxHashMap::default();
    for read in reads().filter(|it| it.output_id() != ValueId::NIL) {
        let timeout = first_timeouts.get(&(read.key_id(), read.output_id())).unwrap_or(&NEVER);
        let position = covered_at.entry(read.key_id()).or_insert(*timeout);
        *position = (*position).max(*timeout);
    }
    let is_covered =
        |it: &Operation<'_>| covered_at.get(&it.key_id()).is_some_and(|at| *at < it.call());
    let (covered, total) = (reads().filter(is_covered).count(), reads().count());
    (2 * covered > total).then(|| {
        format!(
            "this verdict proves little: {covered} of {total} reads began after indeterminate writes \
             of every value, which can explain a stale read; write each value only once"
        )
    })
}

/// Marks the guarantees that held as undecided, for a history of objects without invocations. All of
/// them depend on the order of operations.
pub(crate) fn mark_unordered(rows: &mut [Row]) {
    for row in rows.iter_mut().filter(|row| row.verdict == Status::Held) {
        let why =
            "the history has no invocation events, so the order of operations cannot be checked";
        (row.verdict, row.tested, row.why) = (Status::Unknown, None, Some(why.to_owned()));
    }
}

/// Returns a warning if the clock is too coarse to order the operations of different processes.
pub(crate) fn coarse_clock_warning(history: &History) -> Option<String> {
    /// Number of operations to sample.
    const SAMPLE_SIZE: usize = 10_000;
    let sample = || history.operations().take(SAMPLE_SIZE).filter(|it| it.outcome() == Outcome::Ok);
    let instant =
        sample().filter(|it| it.call_time().is_some() && it.call_time() == it.return_time());
    let first = sample().next()?.process();
    let is_coarse =
        2 * instant.count() > sample().count() && sample().any(|it| it.process() != first);
    is_coarse.then(|| {
        format!(
            "most operations have equal invocation and completion times, and operations with equal \
             times count as concurrent; {}",
            remedy_for_equal_times(history)
        )
    })
}

/// Says why a history is undecided that is linearizable only while its results are unchecked.
/// `violation` is the report of the meanings that fit longest.
pub(crate) fn misfit_results(
    violation: &crate::verdict::report::Report,
    history: &History,
) -> String {
    let (mut meanings, mut clauses) = (Vec::new(), Vec::new());
    for (f, meaning) in history.functions().zip(&violation.result_meanings) {
        let Some(meaning) = *meaning else { continue };
        clauses.push(format!("`{f}` returns {meaning}"));
        meanings.extend((!meanings.contains(&meaning)).then_some(meaning));
    }
    let listings = match violation.subject {
        Some(Subject::Object(Model::Kv { listings, .. })) => listings,
        _ => Listings::Paginated,
    };
    let [stated, unchecked] = [meanings, Vec::new()].map(|meanings| {
        quote(Model::Kv { results: UpdateResults::Stated(meanings), listings }.to_string())
    });
    let proof = violation.counterexample.as_ref().map_or("", |found| found.explanation.sentence());
    format!(
        "there is a violation if {}; if so, use --model {stated}, and otherwise --model {unchecked}. \
         With that meaning: {proof}",
        clauses.join(" and ")
    )
}

/// Says how to order events with equal times. The lines of whole operations have no such order.
pub(crate) fn remedy_for_equal_times(history: &History) -> &'static str {
    match history.unused.has_whole_operations {
        true => "record with a finer clock",
        false => {
            "record with a finer clock, or if the lines are in the true order, use --map time=none"
        }
    }
}
