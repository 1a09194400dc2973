//! Counts the anomalies that an application would notice, such as stale reads and lost writes.
//!
//! An anomaly is counted only if it occurred whatever the indeterminate operations did, so every
//! count is a lower bound, and a linearizable store has none. The counts do not affect the verdict.
//!
//! | module | contents |
//! |---|---|
//! | `kind`, `tally` | the kinds of anomaly, and their occurrences in one history |
//! | `accesses` | operations and transactions as reads and writes of single keys |
//! | `registers`, `sets`, `counters` | reads that miss a write, for each type of value |
//! | `conflicts` | updates and transactions that contradict each other |
//! | `messages`, `leases` | queues, logs, watches and unique IDs; leases |

mod accesses;
mod conflicts;
mod counters;
pub mod kind;
mod leases;
mod messages;
mod registers;
mod sets;
mod tally;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use rashomon_checker::History;
use rashomon_checker::internal::history::operation::{Operation, Outcome};
use rashomon_checker::internal::verdict::counterexample::OperationLine;
use rashomon_harness::internal::events::final_readers::FINAL_READERS;
use rashomon_harness::internal::operation::functions::{is_read, observes_state};
use rashomon_harness::internal::operation::transaction::TRANSACTION;
use rashomon_harness::internal::workload::transactions::bank::WORKLOAD;
use rashomon_harness::judge::Judged;
use rashomon_harness::results::Results;
use rustc_hash::FxHashSet;
use serde::{Deserialize, Serialize};

use super::hierarchy::Example;
use kind::AnomalyKind;
use tally::Tally;

/// The occurrences of one kind of anomaly.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct AnomalyCount {
    /// The kind of anomaly.
    pub kind: AnomalyKind,
    /// Number of operations, messages or leases that showed it.
    pub count: u64,
    /// The count for each seed that tested for it, in the measured and the contention run together.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub by_run: Vec<u64>,
    /// The first occurrence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub example: Option<Example>,
}

/// Anomalies that could not be counted in some run.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Uncounted {
    /// The kind of anomaly. Without one, no kind was counted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<AnomalyKind>,
    /// The reason.
    pub why: String,
}

/// Finds the anomalies in histories of some models.
struct Finder {
    models: &'static [&'static str],
    /// The operations that `find` understands.
    functions: &'static [&'static str],
    /// Fails with the reason if a value has a form that it does not understand.
    find: fn(&History, &mut Tally) -> Result<(), String>,
}

const FINDERS: [Finder; 11] = [
    Finder {
        models: &["cas-register", "register"],
        functions: &["read", "write", "cas"],
        find: registers::find,
    },
    Finder { models: &["rw-register"], functions: &[TRANSACTION], find: registers::find },
    Finder {
        models: &["grow-only-set", "set", "set-full", "kv"],
        functions: &["read", "get", "add", "append"],
        find: sets::find,
    },
    Finder { models: &["list-append"], functions: &[TRANSACTION], find: sets::find },
    Finder {
        models: &["counter"],
        functions: &["read", "increment", "add"],
        find: counters::find_in_counters,
    },
    Finder {
        models: &[WORKLOAD.model],
        functions: &["read", "transfer"],
        find: counters::find_in_bank,
    },
    Finder {
        models: &["total-queue"],
        functions: &["enqueue", "dequeue", "drain"],
        find: messages::find_in_queue,
    },
    Finder {
        models: &["log"],
        functions: &["send", "fetch", "poll", "read", "assign", "commit"],
        find: messages::find_in_logs,
    },
    Finder { models: &["watch"], functions: &["put", "watch"], find: messages::find_in_watches },
    Finder { models: &["unique-ids"], functions: &["generate"], find: messages::find_in_ids },
    Finder {
        models: &["lease-ttl"],
        functions: &["grant", "renew", "revoke", "alive"],
        find: leases::find,
    },
];

/// The anomalies of one run.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct RunAnomalies {
    counted: Vec<Found>,
    uncounted: Vec<Uncounted>,
}

/// The occurrences of one kind of anomaly in one run.
#[derive(Debug, Serialize, Deserialize)]
struct Found {
    kind: AnomalyKind,
    count: u64,
    /// The operations that show the first occurrence.
    example: Vec<OperationLine>,
}

impl RunAnomalies {
    pub(super) fn of(Judged { results, history }: &Judged) -> Self {
        let [operations, ..] = results.totals();
        let tally = if history.len() < operations {
            Err("the history was too long to keep in memory".to_owned())
        } else {
            find_anomalies(results.plan.workload.model, history, results.recovery.took_ms.is_some())
        };
        let mut anomalies = RunAnomalies::default();
        let tally = tally.unwrap_or_else(|why| {
            anomalies.uncounted.push(Uncounted { kind: None, why });
            Tally::default()
        });
        for (kind, why) in tally.uncounted {
            anomalies.uncounted.push(Uncounted { kind: Some(kind), why: why.to_owned() });
        }
        for (kind, found) in tally.counted {
            let example = found.example.iter().map(|id| OperationLine::of(history, *id)).collect();
            anomalies.counted.push(Found { kind, count: found.count, example });
        }
        anomalies
    }
}

/// Adds the anomalies of one seed's `runs` to `counts`, and those that they cannot show to
/// `uncounted`.
pub(super) fn add_anomalies<'a>(
    counts: &mut Vec<AnomalyCount>,
    uncounted: &mut Vec<Uncounted>,
    runs: impl Iterator<Item = (&'a Results, &'a RunAnomalies)>,
) {
    let mut gaps = Vec::new();
    let mut totals: BTreeMap<AnomalyKind, u64> = BTreeMap::new();
    for (results, anomalies) in runs {
        gaps.extend_from_slice(&anomalies.uncounted);
        for found in &anomalies.counted {
            *totals.entry(found.kind).or_default() += found.count;
            let entry = entry_of(counts, found.kind);
            if entry.example.is_none() && found.count > 0 {
                entry.example = Some(example(found.kind, found.example.clone(), results));
            }
        }
    }
    // One run suffices to test a kind, but any run without final reads may have lost data.
    gaps.retain(|gap| gap.kind.is_none_or(|kind| kind.is_loss() || !totals.contains_key(&kind)));
    for gap in gaps {
        if uncounted.iter().all(|known| known.kind != gap.kind) {
            uncounted.push(gap);
        }
    }
    for (kind, total) in totals {
        let entry = entry_of(counts, kind);
        entry.count += total;
        entry.by_run.push(total);
    }
}

/// Returns the entry of `kind` in the sorted `counts`, which is added if it is missing.
fn entry_of(counts: &mut Vec<AnomalyCount>, kind: AnomalyKind) -> &mut AnomalyCount {
    let index = counts.partition_point(|entry| entry.kind < kind);
    if counts.get(index).is_none_or(|entry| entry.kind != kind) {
        counts.insert(index, AnomalyCount { kind, count: 0, by_run: Vec::new(), example: None });
    }
    &mut counts[index]
}

fn example(kind: AnomalyKind, operations: Vec<OperationLine>, results: &Results) -> Example {
    Example {
        seed: results.plan.seed,
        why: kind.description().to_owned(),
        operations,
        anomaly: None,
        cycle: Vec::new(),
        transactions: None,
        counterexample: None,
        coverage: results.coverage.clone(),
    }
}

/// Returns the anomalies in a history of `model`, or the reason why none can be counted.
fn find_anomalies(model: &str, history: &History, has_recovered: bool) -> Result<Tally, String> {
    let finder = FINDERS.iter().find(|finder| finder.models.contains(&model));
    let finder = finder.ok_or_else(|| format!("none are defined for the model {model}"))?;
    if let Some(function) = history.functions().find(|f| !finder.functions.contains(f)) {
        return Err(format!("none are defined for the operation {function}"));
    }
    let mut tally = Tally::default();
    (finder.find)(history, &mut tally)?;

    // Until the store has recovered, a missing write may be safe on a node that is down.
    let has_final_state = has_recovered && history.operations().filter(has_observed).any(is_final);
    for kind in Vec::from_iter(tally.counted.keys().copied()) {
        if kind.is_loss() && !has_final_state {
            tally.cannot_count(kind, "the final reads are missing or incomplete");
        } else if tally.counted[&kind].count == 0
            && let Some(why) = why_untested(kind, history)
        {
            tally.cannot_count(kind, why);
        }
    }
    Ok(tally)
}

/// Returns why no store could have shown `kind` in the operations of `history` that succeeded.
fn why_untested(kind: AnomalyKind, history: &History) -> Option<&'static str> {
    let working =
        || history.operations().filter(succeeded).filter(|operation| !is_final(*operation));
    let has_read_after = |is_earlier: fn(&Operation<'_>) -> bool| {
        let mut earlier = FxHashSet::default();
        working().any(|operation| {
            let session = (operation.process(), operation.key());
            let follows = has_observed(&operation) && earlier.contains(&session);
            earlier.extend(is_earlier(&operation).then_some(session));
            follows
        })
    };
    Some(match kind {
        _ if !kind.is_loss() && !working().any(|read| has_observed(&read)) => {
            "no read succeeded during the workload"
        }
        AnomalyKind::DuplicateId => return None,
        _ if !working().any(is_acknowledged_write) => "no write succeeded",
        AnomalyKind::LostUpdate | AnomalyKind::WriteSkew
            if working().filter(|update| conflicts::is_conditional_update(*update)).count() < 2 =>
        {
            "fewer than two compare-and-sets or updating transactions succeeded"
        }
        AnomalyKind::MissedOwnWrite if !has_read_after(|write| is_acknowledged_write(*write)) => {
            "no client read a key that it had written"
        }
        AnomalyKind::BackwardRead if !has_read_after(has_observed) => "no client read a key twice",
        _ => return None,
    })
}

pub(super) fn is_acknowledged_write(operation: Operation<'_>) -> bool {
    succeeded(&operation)
        && !operation.is_mismatch()
        && !is_read(operation.f(), || operation.input())
}

fn has_observed(operation: &Operation<'_>) -> bool {
    succeeded(operation) && observes_state(operation.f(), || operation.input())
}

fn succeeded(operation: &Operation<'_>) -> bool {
    operation.outcome() == Outcome::Ok
}

/// Returns whether `operation` is one of the final reads, which follow the store's recovery.
fn is_final(operation: Operation<'_>) -> bool {
    operation.process() >= FINAL_READERS
}

/// Returns the reason for not counting a history that has `operation`.
fn unknown_form(operation: Operation<'_>) -> String {
    format!("a value of the operation {} has an unknown form", operation.f())
}
