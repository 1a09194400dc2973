//! Warnings for a VALID verdict that depends on how the history was interpreted.

use super::guarantees::{Row, Status};
use crate::history::{History, Operation, Outcome, ValueId};
use crate::linearizability::{Limit, Options, Verdict, check};
use crate::model::{Model, NilRead};
use crate::transactions::{Level, Order};

/// Returns a warning if the history is linearizable only because its reads of `nil` are ignored.
pub(super) fn ignored_nil_reads_warning(
    history: &History,
    model: &Model,
    limits: &Options,
) -> Option<String> {
    let mut strict = model.clone();
    let (Model::Register { nil, .. }
    | Model::CasRegister { nil, .. }
    | Model::MultiRegister { nil, .. }) = &mut strict
    else {
        return None;
    };
    if std::mem::replace(nil, NilRead::Absent) == NilRead::Absent {
        return None;
    }
    let reads: usize =
        history.operations().filter(|it| it.outcome() == Outcome::Ok).map(count_nil_reads).sum();
    if reads == 0 {
        return None;
    }
    let limits = Options { explanation_limit: Limit::Steps(0), ..*limits };
    let depends = match check(history, &strict, &limits).ok()? {
        Verdict::Valid(_) => return None,
        Verdict::Invalid(_) => "depends",
        Verdict::Unknown(_) => "may depend",
    };
    let (noun, name) = (if reads == 1 { "read" } else { "reads" }, model.name());
    Some(format!(
        "this verdict {depends} on ignoring {reads} {noun} of nil, as Knossos does; if nil means \
         that there was no value, use --model '{name}(nil=absent)'"
    ))
}

/// Counts the reads of `nil` in an operation, which may be a transaction.
fn count_nil_reads(operation: Operation<'_>) -> usize {
    let is_read = |f: &str| matches!(f, "read" | "r");
    if operation.f() != "txn" {
        return usize::from(is_read(operation.f()) && operation.output_id() == ValueId::NIL);
    }
    let output = operation.output();
    let steps = output.as_list().unwrap_or_default().iter().filter_map(|step| step.as_list());
    steps.filter(|step| matches!(step, [f, _, value] if f.as_text().is_some_and(is_read) && value.is_nil())).count()
}

/// For a history that records no invocations, changes session and real-time isolation levels from
/// held to unknown. The order of transactions that those levels depend on is not known.
pub(super) fn mark_ordered_levels_unknown(rows: &mut [Row]) {
    for row in rows.iter_mut().filter(|row| row.verdict == Status::Held) {
        if let Ok(level) = row.guarantee.parse::<Level>()
            && level.order != Order::Free
        {
            let unordered = Level::new(level.isolation, Order::Free);
            (row.verdict, row.tested) = (Status::Unknown, None);
            row.why = Some(format!(
                "the history has no invocation events, so the order of transactions cannot be \
                 checked; try -c {unordered}"
            ));
        }
    }
}

/// Returns a warning if the clock is too coarse to order the operations of different processes.
pub(super) fn coarse_clock_warning(history: &History) -> Option<String> {
    /// Number of operations to sample.
    const SAMPLE_SIZE: usize = 10_000;
    let sample = || history.operations().take(SAMPLE_SIZE).filter(|it| it.outcome() == Outcome::Ok);
    let instant =
        sample().filter(|it| it.call_time().is_some() && it.call_time() == it.return_time());
    let first = sample().next()?.process();
    let is_coarse =
        2 * instant.count() > sample().count() && sample().any(|it| it.process() != first);
    is_coarse.then(|| {
        "most operations have equal invocation and completion times, and operations with equal \
         times count as concurrent; if the lines are in the true order, use --map time=none"
            .to_owned()
    })
}
