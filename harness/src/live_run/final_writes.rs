//! The final writes, which test that each key accepts updates again after the faults.
//!
//! They follow the final reads and stay out of the history, so they cannot hide a loss. A key that
//! rejects them gives only a warning, because it may have a lock or lease that expires later.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use rashomon_checker::history::Value;
use rashomon_checker::linearizability::Options;
use rashomon_checker::verdict::{Findings, VerdictKind};
use rustc_hash::FxHashMap;
use tokio::time::Instant;

use super::driver::SharedCluster;
use super::stalls::{StallAllowance, Stalls};
use super::timeouts::CallTimeouts;
use crate::facts::WarningKind::UnwritableKeys;
use crate::facts::is_mismatch;
use crate::judge::{Scope, judge_file};
use crate::operation::{Operation, Outcome, Step, TRANSACTION};
use crate::plan::Plan;
use crate::run::run_dir::RunDir;
use crate::run::{FINAL_READERS, Recovery};
use crate::run_files::redaction::redact;
use crate::system::Client;
use crate::text::figures::many;
use crate::workload::WorkloadName;

/// Time for which the keys may reject writes, unless the user has set a recovery timeout.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// Time limit of the check that precedes the final writes.
const QUICK_CHECK_TIME: Duration = Duration::from_secs(1);
/// Maximum number of keys that get a final write.
const MAX_KEYS: usize = 1_000;
/// Maximum number of keys that the warning names.
const MAX_NAMED_KEYS: usize = 5;
/// Delay before a rejected write is sent again, to the next node.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// The value of a final write. No workload uses it, so a store that rejects duplicates accepts it.
const FRESH_VALUE: i64 = 2_000_000_011;

/// The updates that each key has accepted during the workload. A queue has the key nil.
#[derive(Debug, Default)]
pub(super) struct AcceptedUpdates(Mutex<FxHashMap<Value, KeyUpdates>>);

#[derive(Debug, Default)]
struct KeyUpdates {
    /// The latest successful update of each kind.
    accepted: Vec<Operation>,
    /// Whether the key's latest update did not succeed.
    is_suspect: bool,
}

impl AcceptedUpdates {
    pub(super) fn record(&self, workload: WorkloadName, operation: &Operation, outcome: &Outcome) {
        if workload.is_read(operation) {
            return;
        }
        let mut keys = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        for (key, update) in repeatable_updates(workload, operation) {
            let updates = keys.entry(key).or_default();
            updates.is_suspect = rejection(outcome).is_some();
            if matches!(outcome, Outcome::Ok(_)) {
                updates.accepted.retain(|earlier| earlier.f != update.f);
                updates.accepted.push(update);
            }
        }
    }

    /// Takes the keys to write, suspect ones first, each with the updates to try in turn.
    fn take(&self, workload: WorkloadName) -> VecDeque<(Value, Vec<Operation>)> {
        let mut keys = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        // A custom update may rightly fail when it is repeated, so that alone proves nothing.
        let is_tested = |updates: &KeyUpdates| updates.is_suspect || workload.custom().is_none();
        let mut keys: Vec<_> = keys
            .drain()
            .filter(|(_, updates)| !updates.accepted.is_empty() && is_tested(updates))
            .collect();
        rashomon_checker::sort::by(&mut keys, |(key, updates)| (!updates.is_suspect, key.clone()));
        keys.into_iter().take(MAX_KEYS).map(|(key, updates)| (key, updates.accepted)).collect()
    }
}

/// Returns the keys that `operation` updates, each with an update of the same kind that a working
/// store accepts at any later time.
fn repeatable_updates(workload: WorkloadName, operation: &Operation) -> Vec<(Value, Operation)> {
    let key = operation.key.clone().unwrap_or_default();
    let fresh =
        |f: &str| Operation { f: f.into(), key: operation.key.clone(), value: FRESH_VALUE.into() };
    match &*operation.f {
        _ if workload.custom().is_some() => vec![(key, operation.clone())],
        "write" | "cas" => vec![(key, fresh("write"))],
        f @ ("append" | "add" | "send" | "put" | "enqueue") => vec![(key, fresh(f))],
        "increment" => vec![(key, operation.clone())],
        "transfer" => operation.keys().into_iter().map(|key| (key, operation.clone())).collect(),
        TRANSACTION => {
            let updates = operation.steps().into_iter().filter(|step| !step.is_read());
            let alone =
                |step: Step| Operation::transaction([Step { value: FRESH_VALUE.into(), ..step }]);
            updates.map(|step| (step.key.clone(), alone(step))).collect()
        }
        // A lease may have expired, and a queue may be empty.
        _ => Vec::new(),
    }
}

/// Returns the error of an update that the store did not serve. A mismatch is no such error.
fn rejection(outcome: &Outcome) -> Option<&str> {
    match outcome {
        Outcome::Fail(why) if is_mismatch(why) => None,
        Outcome::Fail(why) | Outcome::Info(why) => Some(why),
        Outcome::Ok(_) => None,
    }
}

/// Returns whether a quick check finds a violation in the history so far. The nodes' data is then
/// evidence, which final writes must not change. A long history has only its check during the run.
async fn has_violation(plan: &Plan, directory: &RunDir) -> bool {
    let plan = plan.clone();
    let directory = directory.clone();
    let check = move || {
        let scope = Scope { all: false, limits: Options::within(QUICK_CHECK_TIME) };
        let end = (Recovery { took_ms: Some(0), missing: None }, Findings::default());
        !plan.is_long()
            && judge_file(&plan, &directory, end, &scope)
                .is_ok_and(|judged| judged.results.verdict == VerdictKind::Violation)
    };
    tokio::task::spawn_blocking(check).await.unwrap_or(false)
}

/// Writes to each key until it accepts an update, for at most `timeout`. Calls `report` if that
/// needs a second attempt. Returns a warning about the keys that accepted none.
pub(super) async fn write_keys(
    (cluster, plan, directory): (&SharedCluster, &Plan, &RunDir),
    updates: &AcceptedUpdates,
    (timeout, stalls): (Option<Duration>, &Stalls),
    report: impl Fn(&str),
) -> Option<String> {
    let timeout = timeout.unwrap_or(DEFAULT_TIMEOUT);
    let hard_timeout = plan.final_read_timeout() + CallTimeouts::default().operation;
    let mut pending = updates.take(plan.workload);
    if pending.is_empty() || has_violation(plan, directory).await {
        return None;
    }
    let mut rejected: BTreeMap<Value, String> = BTreeMap::new();
    let mut untried = 0;
    let mut clients: Vec<Box<dyn Client>> = Vec::new();
    let mut allowance = StallAllowance::new(stalls, Instant::now().into_std());
    let mut deadline = Instant::now() + timeout;
    // These clients are treated like the final readers, who use only the first of these process IDs.
    let mut processes = (FINAL_READERS..2 * FINAL_READERS).rev();
    for round in 0.. {
        let home = round % usize::from(plan.nodes);
        if home == clients.len() {
            clients.push(cluster.read().await.client(home as u16, processes.next()?).ok()?);
        }
        for (key, kinds) in std::mem::take(&mut pending) {
            deadline += allowance.take(Instant::now().into_std());
            if Instant::now() >= deadline {
                untried += usize::from(round == 0);
                continue;
            }
            let update = &kinds[round / usize::from(plan.nodes) % kinds.len()];
            let answer = tokio::time::timeout(hard_timeout, clients[home].perform(update)).await;
            let outcome = answer.map_or(Outcome::Info("timeout".into()), |answer| answer.outcome);
            rejected.remove(&key);
            if let Some(why) = rejection(&outcome) {
                clients[home].renew(processes.next()?);
                rejected.insert(key.clone(), format!("`{}` fails: {}", update.f, redact(why)));
                pending.push_back((key, kinds));
            }
        }
        if pending.is_empty() || Instant::now() >= deadline {
            break;
        }
        if round == 1 {
            let keys = many(rejected.len(), "key");
            report(&format!(
                "waiting up to {:.0} s (--recovery-timeout) for {keys} to accept writes",
                timeout.as_secs_f64()
            ));
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
    let untried =
        (untried > 0).then(|| format!("{} had no time for a final write", many(untried, "key")));
    let Some((_, answer)) = rejected.first_key_value() else { return untried };
    let names: Vec<String> = rejected.keys().take(MAX_NAMED_KEYS).map(Value::name).collect();
    let more = if rejected.len() > names.len() { ", …" } else { "" };
    Some(format!(
        "{UnwritableKeys}: {} ({}{more}) accepted writes earlier, but none within {:.0} s after the final reads; {answer}{}",
        many(rejected.len(), "key"),
        names.join(", "),
        timeout.as_secs_f64(),
        untried.map(|text| format!("; {text}")).unwrap_or_default(),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_written_first_if_its_last_update_was_not_served() {
        let workload = WorkloadName::default();
        for (outcome, first) in [
            (Outcome::Ok(Value::Nil), "a"),
            (Outcome::Fail(format!("{}3", rashomon_checker::consistency::MISMATCH)), "a"),
            (Outcome::Fail("locked".into()), "b"),
            (Outcome::Info("timeout".into()), "b"),
        ] {
            let updates = AcceptedUpdates::default();
            for write in ["write a 1", "write b 1"] {
                updates.record(workload, &write.parse().unwrap(), &Outcome::Ok(Value::Nil));
            }
            updates.record(workload, &"cas b 1 2".parse().unwrap(), &outcome);
            assert_eq!(updates.take(workload)[0].0, Value::text(first), "{outcome:?}");
        }
    }
}
