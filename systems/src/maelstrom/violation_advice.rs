//! Explains violations that Maelstrom does not check for. A user whose node passes Maelstrom but
//! fails Rashomon then knows why, and what to change.

use std::time::Duration;

use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::EventType;
use rashomon_checker::internal::history::operation::{Operation, Outcome};
use rashomon_checker::internal::history::read::read_file;
use rashomon_checker::internal::transactions::anomaly::Anomaly;
use rashomon_checker::internal::transactions::violation::Violation;
use rashomon_checker::internal::verdict::finding::FindingKind;
use rashomon_checker::internal::verdict::guarantees::{Row, Status};
use rashomon_checker::internal::verdict::input::detect::ModelChoice;
use rashomon_checker::{History, Options, Spec, VerdictKind};
use rashomon_harness::internal::results::cause::{Cause, Statement, Suspect};
use rashomon_harness::judge::Judged;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;

use super::protocol::Protocol;

/// Time limit for rechecking whether Maelstrom would accept a register history.
const RECHECK_TIMEOUT: Duration = Duration::from_secs(3);

/// Advice for a violation: the words that complete the sentence "Maelstrom does not check ...", and
/// a suggested fix.
type Advice = (String, &'static str);

/// Adds advice for the reported violation, if Maelstrom does not check for it.
pub(super) fn annotate(protocol: Protocol, judged: &mut Judged) {
    let Some((unchecked, fix)) = advice(protocol, judged) else { return };
    let cause = judged.results.cause.get_or_insert_with(Cause::default);
    let text = format!("Maelstrom does not check {unchecked}.");
    cause.because.insert(0, Statement { text, nodes: Vec::new() });
    let what = format!("the fix: {fix}").into();
    cause.look_for =
        vec![Suspect { name: "stricter-than-maelstrom".into(), what, seen_in: "".into() }];
}

fn advice(protocol: Protocol, Judged { results, history }: &Judged) -> Option<Advice> {
    let row = match results.findings.decisive()?.kind {
        FindingKind::NotRecovered => {
            let fix = "make every node serve reads, with all its data, once the network is healed";
            return Some(("that every node completes its final reads".into(), fix));
        }
        // Give advice on the first violated guarantee, even if a finding of another kind decides
        // the verdict.
        _ => results.first_violated()?,
    };
    if let Some(violation) = &row.transactions {
        return transaction_advice(&row.guarantee, violation);
    }
    let proof: Vec<_> = results.proof().iter().map(|line| history.operation(line.id)).collect();
    let has_lost_writes = (results.guarantees.iter())
        .any(|row| row.guarantee == "no-lost-writes" && row.verdict == Status::Violated);
    let (unchecked, fix) = match protocol {
        Protocol::LinKv => register_advice(results, &proof)?,
        Protocol::Kafka => log_advice(row, history, &proof)?,
        _ if has_lost_writes => return None,
        _ if row.guarantee == "convergence" => convergence_advice(protocol, history, &proof)?,
        Protocol::Broadcast | Protocol::GSet => set_advice(row)?,
        Protocol::GCounter | Protocol::PnCounter => counter_advice(history, &proof)?,
        _ => return None,
    };
    Some((unchecked.into(), fix))
}

/// Returns advice if the register history is linearizable without the reads that found no value.
/// Maelstrom ignores such reads, so it would accept that history.
fn register_advice(
    results: &Results,
    proof: &[Operation<'_>],
) -> Option<(&'static str, &'static str)> {
    proof.iter().find(|operation| operation.f() == "read" && operation.output().is_nil())?;
    let mut events = read_file(&RunDir::open(&results.run).history()).ok()?.events;
    for event in &mut events {
        if event.kind == EventType::Ok && &*event.f == "read" && event.value.is_nil() {
            event.kind = EventType::Fail;
        }
    }
    let model: ModelChoice = results.plan.workload.model.parse().ok()?;
    let spec = Spec::new().model(model).limits(Options::within(RECHECK_TIMEOUT));
    let report = spec.check(History::from_events(&events).ok()?).ok()?;
    let is_not_valid = |kind: FindingKind| {
        kind == FindingKind::Undecided || kind.verdict() == VerdictKind::Violation
    };
    (!report.findings().iter().any(|finding| is_not_valid(finding.kind))).then_some((
        "that a key is really missing when a read returns error 20 or null",
        "return error 20 only if no node has written the key; if in doubt, return error 11",
    ))
}

fn log_advice(
    row: &Row,
    history: &History,
    proof: &[Operation<'_>],
) -> Option<(&'static str, &'static str)> {
    let has = |f: &str| proof.iter().any(|operation| operation.f() == f);
    if row.guarantee == "nothing-skipped" && has("assign") {
        let fix = "respond to list_committed_offsets with offsets that were committed";
        Some(("the responses to list_committed_offsets", fix))
    } else if row.guarantee == "no-lost-messages"
        && has("read")
        && proof.iter().any(|it| was_read(history, it))
    {
        let fix = "make a poll at any node return every acknowledged message";
        Some((
            "that a message reaches every node; it checks only that some client polls the message",
            fix,
        ))
    } else {
        None
    }
}

/// Whether the operation `send` sent a message that some client has read.
fn was_read(history: &History, send: &Operation<'_>) -> bool {
    let (Some(key), "send") = (send.key(), send.f()) else { return false };
    let pair = send.output();
    let contains = |log: &Value| log.as_list().is_some_and(|log| log.contains(&pair));
    history.operations().any(|operation| match (operation.f(), operation.output()) {
        ("poll", Value::Map(logs)) => logs.iter().any(|(name, log)| *name == key && contains(log)),
        ("read", log) => operation.key().as_ref() == Some(&key) && contains(&log),
        _ => false,
    })
}

fn has_duplicates(read: &Operation<'_>) -> bool {
    let mut elements = read.output().as_list().unwrap_or_default().to_vec();
    elements.sort();
    read.f() == "read" && elements.windows(2).any(|pair| pair[0] == pair[1])
}

fn convergence_advice(
    protocol: Protocol,
    history: &History,
    proof: &[Operation<'_>],
) -> Option<(&'static str, &'static str)> {
    if proof.iter().any(has_duplicates) {
        return Some(DUPLICATES_ADVICE);
    }
    // Maelstrom accepts any counter value that is the sum of all acknowledged additions and some of
    // the indeterminate ones, even if the nodes disagree.
    let is_counter = matches!(protocol, Protocol::GCounter | Protocol::PnCounter);
    let has_indeterminate =
        history.operations().any(|operation| operation.outcome() == Outcome::Info);
    (is_counter && has_indeterminate).then_some((
        "that nodes agree on additions that were not acknowledged",
        "replicate every addition that a node has applied, even if it was not acknowledged",
    ))
}

const DUPLICATES_ADVICE: (&str, &str) = (
    "for duplicates in a read",
    "keep the elements in a set, so that a read returns each element once",
);

fn set_advice(row: &Row) -> Option<(&'static str, &'static str)> {
    (row.guarantee == "no-values-from-nowhere").then_some((
        "for elements that no client added",
        "return only the elements that clients added, and keep them as numbers",
    ))
}

fn counter_advice(
    history: &History,
    proof: &[Operation<'_>],
) -> Option<(&'static str, &'static str)> {
    let is_in_proof = |read: &Operation<'_>| proof.iter().any(|it| it.id() == read.id());
    let is_read = |it: &Operation<'_>| matches!(it.output(), Value::Int(_)) && it.f() == "read";
    history.working_operations().filter(is_read).any(|read| is_in_proof(&read)).then_some((
        "counter reads other than the final reads",
        "count each addition once, even while the addition is being replicated",
    ))
}

fn transaction_advice(model: &str, violation: &Violation) -> Option<Advice> {
    let anomaly = violation.anomaly;
    if anomaly == Anomaly::ThinAirRead {
        let fix = "return null for a missing key, and otherwise only values that were written";
        return Some(("for reads of a value that was never written".into(), fix));
    }
    if elle_prohibits(model, anomaly) {
        return None;
    }
    Some(match anomaly {
        Anomaly::Internal => (
            format!("that a transaction reads its own writes under {model}"),
            "make each read see the earlier writes of its own transaction",
        ),
        Anomaly::FutureRead => (
            format!("for reads of a transaction's own later writes under {model}"),
            "apply the steps of a transaction in order",
        ),
        _ => (
            format!("for this anomaly under {model}, although that model prohibits it"),
            "isolate transactions as the model requires, or test against a weaker model",
        ),
    })
}

/// Whether Maelstrom's Elle (0.2.2, `consistency_model.clj`) rejects `anomaly`, which is known to violate `model`.
fn elle_prohibits(model: &str, anomaly: Anomaly) -> bool {
    use Anomaly::{
        AbortedRead, CircularFlow, DirtyUpdate, DirtyWrite, DuplicateElement, FutureRead, G2Item,
        IncompatibleOrder, IntermediateRead, Internal, LostUpdate, NonRepeatableRead, WriteSkew,
    };
    let is_internal = matches!(anomaly, Internal | NonRepeatableRead);
    let is_g0 = matches!(anomaly, DirtyWrite | DuplicateElement);
    let is_g1 = is_g0
        || matches!(
            anomaly,
            AbortedRead
                | DirtyUpdate
                | IncompatibleOrder
                | IntermediateRead
                | CircularFlow
                | FutureRead
        );
    match model.trim_start_matches("strict-").trim_start_matches("session-") {
        "serializable" | "snapshot-isolation" => true,
        "read-uncommitted" => !matches!(anomaly, Internal | FutureRead),
        "read-committed"
        | "monotonic-atomic-view"
        | "monotonic-view"
        | "monotonic-snapshot-read" => is_g1,
        "cursor-stability" => is_g1 || anomaly == LostUpdate,
        "read-atomic" | "causal" | "prefix" => is_g1 || is_internal,
        "update-atomic" | "parallel-snapshot-isolation" => {
            is_g1 || is_internal || anomaly == LostUpdate
        }
        "consistent-view" | "forward-consistent-view" | "repeatable-read" => !is_internal,
        "update-serializable" => !is_internal && !matches!(anomaly, WriteSkew | G2Item),
        // For view serializability and for the single-object consistency models, Elle reports no
        // anomaly.
        _ => false,
    }
}
