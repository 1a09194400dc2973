//! Finds the workloads that a client program does not implement.
//!
//! A program that keeps rejecting an operation of the smoke test either lacks that operation, or
//! its store is not ready. To tell which, the survey tries one write of every workload. An
//! operation is missing only if it is rejected throughout a second in which another write keeps
//! succeeding. Reads prove nothing, because a store without a leader may still serve them.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use rashomon_checker::history::Value;
use rashomon_harness::internal::operation::error_code::ErrorCode;
use rashomon_harness::internal::operation::transaction::{Step, TRANSACTION};
use rashomon_harness::internal::system::missing_operation::MissingOperation;
use rashomon_harness::operation::{Operation, Outcome};
use rashomon_harness::plan::WorkloadName;
use rashomon_harness::system::Client;

use super::{SMOKE_TEST_KEY, WriteReadCheck, collections};

/// Number of rejections in a row after which the survey starts.
const REJECTIONS_BEFORE_SURVEY: u32 = 2;
/// Number of further times that a missing operation must be rejected.
const ROUNDS: u32 = 5;
const ROUND_INTERVAL: Duration = Duration::from_millis(200);
/// Parts of the errors with which a program says that it lacks an operation.
const LACK_PHRASES: [&str; 6] =
    ["unknown op", "no such op", "no operation", "unsupported", "not supported", "not implemented"];

/// The first write of a workload.
#[derive(Clone)]
struct Probe {
    workload: WorkloadName,
    write: Operation,
}

impl Probe {
    fn of(workload: WorkloadName) -> Option<Self> {
        let write = match WriteReadCheck::of(workload, 7) {
            Some(check) if workload.name == "delete" => {
                Operation { value: Value::Nil, ..check.write }
            }
            Some(check) => check.write,
            None => collections::first_write(workload)?,
        };
        // Each workload has a separate key, because a key may hold only one type of value.
        Some(Probe { workload, write: with_key_prefix(&write, workload.name) })
    }
}

/// Returns `operation` on another reserved key.
fn with_key_prefix(operation: &Operation, prefix: &str) -> Operation {
    let key = Value::text(format!("{prefix}-{SMOKE_TEST_KEY}"));
    if &*operation.f == TRANSACTION {
        let steps = operation.steps().into_iter();
        return Operation::transaction(steps.map(|step| Step { key: key.clone(), ..step }));
    }
    Operation { key: operation.key.as_ref().map(|_| key), ..operation.clone() }
}

/// Every other round uses fresh keys, because only the shard of one key may be unavailable.
fn uses_fresh_key(round: u32) -> bool {
    round % 2 == 1
}

/// The survey of one smoke test. The default value has no workloads, and so finds nothing.
#[derive(Default)]
pub(crate) struct Survey {
    /// The probes that have not succeeded, in the order in which to try them.
    unproven: VecDeque<Probe>,
    /// The probes that have succeeded.
    working: Vec<Probe>,
    /// A failure that takes this long is no rejection: the client retried until its time was up.
    slow_failure: Duration,
    /// The operation that the smoke test is retrying, its error, and its number of rejections.
    rejected: Option<(Operation, String, u32)>,
    /// The outcome of the survey's own attempt at that operation, if it may have taken effect. The
    /// smoke test gets it next, because an operation such as `revoke` succeeds only once.
    unreported: Option<(Operation, Outcome)>,
    /// Number of keys that have been used only once.
    fresh_keys: u32,
    /// The result: one operation for each workload that the program does not implement.
    pub(super) missing: Vec<MissingOperation>,
}

impl Survey {
    /// Prepares a survey of `workloads`, for a client whose operations end after `timeout`.
    pub(crate) fn new(workloads: impl Iterator<Item = WorkloadName>, timeout: Duration) -> Self {
        let unproven = workloads.filter_map(Probe::of).collect();
        Survey { unproven, slow_failure: timeout * 3 / 4, ..Survey::default() }
    }

    /// Returns the error of a read of an absent key, if the smoke test could read only written ones.
    pub(crate) fn absent_read_error(&self) -> Option<&str> {
        self.missing.iter().find_map(|missing| match missing {
            MissingOperation::AbsentRead(error) => Some(error.as_str()),
            _ => None,
        })
    }

    /// Adds the result to the operations that are `known` to be missing. If the smoke test has
    /// `passed` for a workload that is listed there, the earlier survey was wrong and is forgotten.
    pub(crate) fn update(self, known: &mut Vec<MissingOperation>, passed: Option<WorkloadName>) {
        let workload_of = |missing: &MissingOperation| match missing {
            MissingOperation::Required { workload, .. } => Some(*workload),
            _ => None,
        };
        if passed.is_some_and(|it| known.iter().any(|old| workload_of(old) == Some(it.name))) {
            known.clear();
        }
        for missing in self.missing {
            if known.iter().all(|old| workload_of(old) != workload_of(&missing)) {
                known.push(missing);
            }
        }
    }

    /// Performs an operation of the smoke test, and counts its rejections.
    pub(super) async fn perform(
        &mut self,
        client: &mut dyn Client,
        operation: &Operation,
    ) -> Outcome {
        let (outcome, rejection) = match self.unreported.take_if(|(it, _)| it == operation) {
            Some((_, outcome)) => (outcome, None),
            None => self.attempt(client, operation).await,
        };
        let earlier = self.rejected.take_if(|(it, ..)| it.f == operation.f);
        // No workload requires compare-and-set, because a write can replace it.
        if let Some(why) = rejection.filter(|_| operation.expected_and_new().is_none()) {
            self.rejected = Some((operation.clone(), why, earlier.map_or(0, |it| it.2) + 1));
        }
        outcome
    }

    /// Returns the outcome of `operation`, and also its error if that is a rejection.
    async fn attempt(
        &self,
        client: &mut dyn Client,
        operation: &Operation,
    ) -> (Outcome, Option<String>) {
        let started = Instant::now();
        let outcome = client.perform(operation).await.outcome;
        let rejection = match &outcome {
            // Some programs exit when they get an operation that they do not know.
            Outcome::Fail(why) | Outcome::Info(why) if ErrorCode::ClientProgram.matches(why) => {
                Some(why.clone())
            }
            Outcome::Fail(why)
                if !ErrorCode::Timeout.matches(why) && started.elapsed() < self.slow_failure =>
            {
                Some(why.clone())
            }
            _ => None,
        };
        (outcome, rejection)
    }

    /// Returns whether the operation that the smoke test of `workload` is retrying is missing. If
    /// so, also finds the other workloads that the program does not implement.
    pub(super) async fn finds_operation_missing(
        &mut self,
        client: &mut dyn Client,
        workload: WorkloadName,
        is_past_deadline: bool,
    ) -> bool {
        let Some((operation, why, REJECTIONS_BEFORE_SURVEY..)) = self.rejected.clone() else {
            return false;
        };
        let Some(control) = self.working_write(client).await else { return false };
        // If the workload's write works, its other operations are probably only late, as when a
        // queue is still empty. They get the full time, unless the error is explicit.
        let is_conclusive = is_past_deadline
            || ErrorCode::ClientProgram.matches(&why)
            || LACK_PHRASES.iter().any(|phrase| why.to_lowercase().contains(phrase));
        let is_own = |probe: &Probe| probe.workload.name == workload.name;
        let mut suspects: Vec<_> =
            self.unproven.iter().map(|probe| (probe.clone(), String::new())).collect();
        for round in 0..ROUNDS {
            if !is_conclusive && self.working.iter().any(is_own) {
                return false;
            }
            tokio::time::sleep(ROUND_INTERVAL).await;
            if let (outcome, None) = self.attempt_in_round(client, &operation, round).await {
                self.unreported = (!uses_fresh_key(round)).then_some((operation, outcome));
                return false;
            }
            for (probe, _) in std::mem::take(&mut suspects) {
                match self.attempt_in_round(client, &probe.write, round).await {
                    (Outcome::Ok(_), _) => self.mark_working(probe),
                    (_, rejection) => suspects.extend(rejection.map(|why| (probe, why))),
                }
            }
            // Some writes, such as granting a lease, succeed only once on each key.
            if !matches!(self.attempt(client, &control).await.0, Outcome::Ok(_))
                && !matches!(self.attempt_on_fresh_key(client, &control).await.0, Outcome::Ok(_))
            {
                return false;
            }
        }
        suspects.retain(|(probe, _)| !is_own(probe));
        suspects.insert(0, (Probe { workload, write: operation }, why));
        let missing = suspects.into_iter().map(|(Probe { workload, write }, why)| {
            MissingOperation::Required { workload: workload.name, f: write.f.to_string(), why }
        });
        self.missing = missing.collect();
        true
    }

    /// Returns a write that has succeeded. Stops looking after a slow attempt, so that the smoke
    /// test soon retries its own operation.
    async fn working_write(&mut self, client: &mut dyn Client) -> Option<Operation> {
        for _ in 0..self.unproven.len() {
            if !self.working.is_empty() {
                break;
            }
            let (probe, started) = (self.unproven[0].clone(), Instant::now());
            self.unproven.rotate_left(1);
            match self.attempt(client, &probe.write).await.0 {
                Outcome::Ok(_) => self.mark_working(probe),
                _ if started.elapsed() >= self.slow_failure => break,
                _ => {}
            }
        }
        self.working.first().map(|probe| probe.write.clone())
    }

    fn mark_working(&mut self, probe: Probe) {
        self.unproven.retain(|it| it.workload != probe.workload);
        self.working.push(probe);
    }

    async fn attempt_in_round(
        &mut self,
        client: &mut dyn Client,
        operation: &Operation,
        round: u32,
    ) -> (Outcome, Option<String>) {
        match uses_fresh_key(round) {
            false => self.attempt(client, operation).await,
            true => self.attempt_on_fresh_key(client, operation).await,
        }
    }

    async fn attempt_on_fresh_key(
        &mut self,
        client: &mut dyn Client,
        operation: &Operation,
    ) -> (Outcome, Option<String>) {
        self.fresh_keys += 1;
        self.attempt(client, &with_key_prefix(operation, &format!("k{}", self.fresh_keys))).await
    }
}

#[cfg(test)]
mod tests;
