//! Counts the anomalies that an application would notice, in histories of the `register` workload.
//!
//! Every written value is unique there. No linearizable store shows any of these anomalies. They are
//! for information, and do not affect the verdict.

use rashomon_checker::consistency::{Options, staleness};
use rashomon_checker::history::{History, Operation, Outcome, Value};
use rustc_hash::FxHashMap;
use serde::Serialize;

use super::hierarchy::Example;
use crate::judge::Judged;
use crate::results::OperationLine;

/// A kind of anomaly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum AnomalyKind {
    /// A read returned a value that had already been overwritten.
    StaleRead,
    /// Two compare-and-sets replaced the same value.
    LostUpdate,
    /// A client read a value that is older than its own last write.
    MissedOwnWrite,
    /// A client read a value that is older than one that it had read before.
    BackwardRead,
}

impl AnomalyKind {
    /// All kinds.
    pub const ALL: [Self; 4] =
        [Self::StaleRead, Self::LostUpdate, Self::MissedOwnWrite, Self::BackwardRead];

    /// Returns the name of one occurrence.
    pub fn noun(self) -> &'static str {
        match self {
            Self::StaleRead => "stale read",
            Self::LostUpdate => "lost update",
            Self::MissedOwnWrite => "missed own write",
            Self::BackwardRead => "backward read",
        }
    }

    /// Says what happened.
    pub fn description(self) -> &'static str {
        match self {
            Self::StaleRead => "A read returned a value that had already been overwritten.",
            Self::LostUpdate => "Two compare-and-sets replaced the same value, and both succeeded.",
            Self::MissedOwnWrite => "A client wrote a value, and then read an older one.",
            Self::BackwardRead => "A client read a value, and then read an older one.",
        }
    }
}

/// The occurrences of one kind of anomaly.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct AnomalyCount {
    /// The kind of anomaly.
    pub kind: AnomalyKind,
    /// Number of operations that showed it.
    pub count: u64,
    /// The first occurrence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub example: Option<Example>,
}

/// Adds the anomalies of a run to `counts`. Adds nothing if its reads return sets of siblings.
/// Lost updates are counted only if it has compare-and-sets.
pub(super) fn add_anomalies(counts: &mut Vec<AnomalyCount>, Judged { results, history }: &Judged) {
    let options = Options { clocks: results.plan.guarantees.clocks, ..Options::default() };
    let Some(occurrences) = find_anomalies(history, &options) else { return };
    let has_cas = history.operations().any(|it| it.f() == "cas");
    for kind in AnomalyKind::ALL {
        if (has_cas || kind != AnomalyKind::LostUpdate) && counts.iter().all(|it| it.kind != kind) {
            counts.push(AnomalyCount { kind, count: 0, example: None });
        }
    }
    for (kind, mut proof) in occurrences {
        let Some(entry) = counts.iter_mut().find(|it| it.kind == kind) else { continue };
        entry.count += 1;
        if entry.example.is_none() && proof.len() > 1 {
            rashomon_checker::sort::by(&mut proof, |operation| operation.call());
            proof.dedup_by_key(|it| it.id());
            entry.example = Some(Example {
                seed: results.plan.seed,
                why: kind.description().to_owned(),
                operations: proof.iter().map(|it| OperationLine::of(history, it.id())).collect(),
                anomaly: None,
                cycle: Vec::new(),
                transactions: None,
                finding: None,
                coverage: results.coverage.clone(),
            });
        }
    }
}

/// Returns the value that `operation` replaces, if it is a compare-and-set, and the value that it
/// writes. Returns `None` for a read.
fn replaced_and_written(operation: Operation<'_>) -> Option<(Option<Value>, Value)> {
    match (operation.f(), operation.input()) {
        ("write", value) => Some((None, value)),
        ("cas", pair) => match pair.as_list()? {
            [old, new] => Some((Some(old.clone()), new.clone())),
            _ => None,
        },
        _ => None,
    }
}

/// Returns each anomaly with the operations that show it.
fn find_anomalies<'a>(
    history: &'a History,
    options: &Options,
) -> Option<Vec<(AnomalyKind, Vec<Operation<'a>>)>> {
    let possible = || history.operations().filter(|it| it.outcome() != Outcome::Fail);
    let succeeded = || possible().filter(|it| it.outcome() == Outcome::Ok);
    let writers: FxHashMap<Value, Operation<'_>> =
        possible().filter_map(|it| Some((replaced_and_written(it)?.1, it))).collect();
    let source = |read: Operation<'_>| writers.get(&read.output()).copied();
    // Whether the value that `read` returned is certainly older than that of `write`.
    let is_older = |read: Operation<'_>, write: Operation<'_>| {
        read.output() == Value::Nil
            || source(read).is_some_and(|it| it.outcome() == Outcome::Ok && it.ret() < write.call())
            || replaced_and_written(write).is_some_and(|(old, _)| old == Some(read.output()))
    };
    let mut found = Vec::new();
    let (mut replacements, mut last_writes, mut newest_reads) =
        (FxHashMap::default(), FxHashMap::default(), FxHashMap::default());
    for operation in succeeded() {
        let session = (operation.process(), operation.key());
        if let Some((old, _)) = replaced_and_written(operation) {
            last_writes.insert(session, operation);
            let rival =
                old.clone().and_then(|old| replacements.insert((operation.key(), old), operation));
            let origin = old.and_then(|old| writers.get(&old).copied());
            let proof = rival.map(|rival| origin.into_iter().chain([rival, operation]).collect());
            found.extend(proof.map(|proof| (AnomalyKind::LostUpdate, proof)));
            continue;
        }
        if operation.output().as_list().is_some() {
            return None;
        }
        let proof =
            |newer: &[Operation<'a>]| [newer, source(operation).as_slice(), &[operation]].concat();
        if let Some(&write) = last_writes.get(&session).filter(|it| is_older(operation, **it)) {
            found.push((AnomalyKind::MissedOwnWrite, proof(&[write])));
        }
        if let Some(&read) = newest_reads.get(&session)
            && let Some(write) = source(read).filter(|it| is_older(operation, *it))
        {
            found.push((AnomalyKind::BackwardRead, proof(&[write, read])));
        } else {
            newest_reads.insert(session, operation);
        }
    }
    let mut has_example = false;
    for stale in staleness(history, options).stale {
        let read = history.operation(stale.op);
        let is_missed = |it: &Operation<'_>| {
            it.key() == read.key()
                && it.ret() < read.call()
                && it.f() != "read"
                && is_older(read, *it)
        };
        let missed = (!has_example).then(|| succeeded().find(is_missed)).flatten();
        has_example |= missed.is_some();
        let proof = missed.into_iter().flat_map(|it| source(read).into_iter().chain([it]));
        found.push((AnomalyKind::StaleRead, proof.chain([read]).collect()));
    }
    Some(found)
}

#[cfg(test)]
mod tests {
    use rashomon_checker::history::read_timed_events;

    use super::AnomalyKind::*;
    use super::*;

    /// Returns the anomalies of operations of the form `PROCESS FUNCTION VALUE`, which run in turn.
    fn anomalies(operations: &str) -> Option<Vec<AnomalyKind>> {
        let mut text = String::new();
        for operation in operations.split("; ") {
            let [process, f, value] = Vec::from_iter(operation.split(' '))[..] else { panic!() };
            for (kind, value) in
                [("invoke", if f == "read" { "null" } else { value }), ("ok", value)]
            {
                text += &format!(
                    r#"{{"process":{process},"type":"{kind}","f":"{f}","key":"x","value":{value}}}"#
                );
                text += "\n";
            }
        }
        let history =
            History::from_events(&read_timed_events(text.as_bytes(), "").unwrap().0).unwrap();
        let found = find_anomalies(&history, &Options::default())?;
        let examples = AnomalyKind::ALL.map(|kind| found.iter().find(|it| it.0 == kind));
        assert!(examples.iter().flatten().all(|(_, proof)| proof.len() > 1));
        Some(found.into_iter().map(|it| it.0).collect())
    }

    #[test]
    fn each_anomaly_is_found_and_nothing_else() {
        for (operations, expected) in [
            ("0 read null; 0 write 1; 1 cas [1,2]; 0 read 2; 0 read 2", &[][..]),
            ("0 write 1; 0 write 2; 1 read 1", &[StaleRead]),
            ("0 write 1; 1 cas [1,2]; 2 cas [1,3]", &[LostUpdate]),
            ("0 write 1; 0 read null", &[MissedOwnWrite, StaleRead]),
            ("0 write 1; 0 write 2; 1 read 2; 1 read 1", &[BackwardRead, StaleRead]),
            (
                "0 write 1; 0 write 2; 1 read 2; 1 read 1; 1 read 1",
                &[BackwardRead, BackwardRead, StaleRead, StaleRead],
            ),
        ] {
            assert_eq!(anomalies(operations).as_deref(), Some(expected), "{operations}");
        }
        assert_eq!(anomalies("0 write 1; 1 write 2; 0 read [1,2]"), None);
    }
}
