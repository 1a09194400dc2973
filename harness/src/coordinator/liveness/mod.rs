//! The rule that a healthy majority serves: while a minority is down or cut off completely, the other
//! nodes must accept a write before a deadline.
//!
//! The rule applies while a fault of the workload lasts, and in the [`final_step`] after the recovery.
//! It applies only where the store has an [`Obligation`], and a missed deadline counts only if a write
//! succeeds once the minority is back, because a full store misses it too. The workload's clients may be busy with the
//! lost nodes or with a locked key, so the rule has its own [`writers`]. Only the live driver runs this.

mod demand;
mod final_step;
mod final_writes;
mod updates;
mod writers;

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_nemesis::{FaultPlan, Node};

use super::clients::Completion;
use super::faults::failovers::{Failovers, Obligation};
use super::faults::pacing::longest_failover;
use super::machine::Run;
use super::recovery::PhaseEvent;
use crate::events::failover::Failover;
use crate::events::fault_log;
use crate::notes::note::Note;
use crate::operation::Answer;
use crate::operation::entry::nanoseconds;
use crate::operation::error_code::ErrorCode;
use crate::plan::Plan;
use crate::planning::upgrade::chooses_version;
use crate::results::recovery::MAJORITY_STALLED;
use crate::run_files::redaction::redact;
use crate::system::System;
use crate::system::properties::{ClaimSource, Hosting};
use crate::text::figures::{at_time, span};
use demand::{Demand, MIN_ATTEMPTS};
use final_step::FinalStep;
use final_writes::unwritable;
use updates::{AcceptedUpdates, rejection};
use writers::Writers;

/// The name of the finding that no operation succeeded from just after the first random fault.
const FROZEN: &str = "frozen";
/// The name of the finding that a majority has stopped serving, in a store that claims nothing.
const UNCLAIMED_STALL: &str = "majority-unclaimed";
/// A store may serve for one heartbeat interval before it notices a fault. Ten to an election is usual.
const HEARTBEATS_PER_ELECTION: u64 = 10;
/// The deadline as a multiple of a declared election time, which allows for many split votes.
const DECLARED_ELECTIONS: u32 = 10;
/// The same for a default election time, which is generous itself.
const DEFAULT_ELECTIONS: u32 = 3;
/// The deadline as a multiple of the longest time that a majority has taken to serve.
const OBSERVED_OUTAGES: u64 = 5;
/// The shortest deadline in virtual time, unless the user has set a recovery timeout.
const VIRTUAL_DEADLINE_MIN: Duration = Duration::from_secs(5);
/// The time for which a stopped run waits for a minority to come back. The driver's own limit is longer.
const STOP_DELAY: Duration = Duration::from_secs(2);

/// The state of the rule and of the final step. Times are in nanoseconds.
#[derive(Debug)]
pub(super) struct Liveness {
    /// The least time that a majority gets.
    allowed: u64,
    election_time: u64,
    longest_failover: u64,
    /// The time that the final writes get, if the user has set one.
    recovery_timeout: Option<Duration>,
    has_random_faults: bool,
    /// Whether the nodes were already running, and the user has chosen every fault that they get.
    is_limited_to_schedule: bool,
    /// The latest time at which a successful operation of the workload was invoked.
    last_success: u64,
    /// The node of each client.
    homes: Vec<Node>,
    /// The number of the workload's writes that were meant for the majority of `demand`, and have failed.
    failed_writes: u32,
    updates: AcceptedUpdates,
    writers: Writers,
    /// The wait for a majority that must serve, or for nodes that the final step has brought back.
    demand: Option<Demand>,
    final_step: FinalStep,
    claims: ClaimSource,
    /// A missed deadline that awaits its control: a write with all nodes present.
    suspicion: Option<Finding>,
    /// A missed deadline that the driver has not taken yet.
    finding: Option<Finding>,
    /// Whether the run was stopped or has a finding, so that nothing more is tested.
    is_stopped: bool,
    /// The time at which a stopped run ends, even if a minority is not back yet.
    end_by: u64,
    /// The time at which there is something to do, unless an input arrives before.
    pub(super) wake: u64,
    outcome: LivenessOutcome,
}

/// The outcome of the final step, which a run reports unless it has a violation.
#[derive(Debug, Default)]
pub(crate) struct LivenessOutcome {
    /// The warning about the keys that accepted no final write.
    pub(crate) warning: Option<Note>,
    /// The minorities without which the cluster accepted a write after its recovery.
    pub(crate) figure: Option<String>,
    /// The nodes that were never needed for such a write.
    pub(crate) caveat: Option<String>,
}

impl Run {
    /// Makes the run end with the final step, which has only the final writes unless the rule
    /// [is enforced](Self::require_healthy_majority). `default_timeout` is the time for recovery
    /// if the user gave no `recovery_timeout`.
    pub(crate) fn enable_final_step(
        &mut self,
        plan: &Plan,
        system: &dyn System,
        recovery_timeout: Option<Duration>,
        default_timeout: Duration,
    ) {
        let elections = if system.properties().declares_election_time {
            DECLARED_ELECTIONS
        } else {
            DEFAULT_ELECTIONS
        };
        // A process may also have to start, reconnect and catch up.
        let least = match system.properties().has_virtual_time {
            true => VIRTUAL_DEADLINE_MIN,
            false => default_timeout.max(longest_failover(system)),
        };
        let allowed = recovery_timeout.unwrap_or(least);
        self.faults.failovers.has_partial_pauses = system.properties().has_partial_pauses;
        self.faults.failovers.election_time = nanoseconds(system.properties().election_time);
        self.liveness = Some(Box::new(Liveness {
            allowed: nanoseconds(
                system.properties().election_time.saturating_mul(elections).max(allowed),
            ),
            election_time: nanoseconds(system.properties().election_time),
            longest_failover: nanoseconds(longest_failover(system)),
            recovery_timeout,
            has_random_faults: match &plan.faults {
                FaultPlan::Drawn { .. } => true,
                // A rolling upgrade turns the random faults beside it into a schedule.
                FaultPlan::Given(schedule) => schedule.steps().iter().any(chooses_version),
            },
            is_limited_to_schedule: system.properties().hosting == Hosting::External
                && matches!(plan.faults, FaultPlan::Given(_)),
            last_success: 0,
            homes: Vec::new(),
            failed_writes: 0,
            updates: AcceptedUpdates::new(plan.workload),
            writers: Writers::default(),
            demand: None,
            final_step: FinalStep::NotBegun,
            claims: system.properties().claims,
            suspicion: None,
            finding: None,
            is_stopped: false,
            end_by: u64::MAX,
            wake: u64::MAX,
            outcome: LivenessOutcome::default(),
        }));
    }

    /// Enforces the rule. If the store `claims_any_minority`, every healthy majority must serve.
    pub(crate) fn require_healthy_majority(&mut self, claims_any_minority: bool) {
        self.faults.failovers.is_enforced = true;
        self.faults.failovers.claims_any_minority = claims_any_minority;
    }

    /// Notes the `home` of the next client. If it has none, it may never try a majority.
    pub(crate) fn on_client_created(&mut self, home: Option<Node>) {
        self.faults.failovers.has_unknown_routes |= home.is_none();
        self.liveness.iter_mut().for_each(|liveness| liveness.homes.extend(home));
    }

    /// Takes the finding that the store has missed a deadline for a write, which the machine may still excuse.
    pub(crate) fn take_missed_deadline(&mut self) -> Option<Finding> {
        self.liveness.as_mut()?.finding.take()
    }

    pub(crate) fn take_liveness_outcome(&mut self) -> LivenessOutcome {
        self.liveness.take().map(|liveness| liveness.outcome).unwrap_or_default()
    }

    /// Returns whether `client` is one of the rule's writers.
    pub(super) fn is_writer(&self, client: usize) -> bool {
        self.liveness.as_ref().is_some_and(|liveness| liveness.writers.contains(client))
    }

    /// Handles the `answer` to the pending operation of `client`, which is not a writer.
    pub(super) fn note_answer(&mut self, client: usize, answer: &Answer) {
        let is_working = self.is_working();
        let (Some(liveness), Some(operation)) = (&mut self.liveness, self.clients.pending(client))
        else {
            return;
        };
        liveness.updates.record(operation, &answer.outcome);
        let Completion { invoked_at, is_write } = self.clients.completion(client);
        if is_working && rejection(&answer.outcome).is_none() {
            liveness.last_success = liveness.last_success.max(invoked_at);
        } else if let Some(failover) = &self.faults.failovers.current {
            let mut tried = liveness.homes.get(client).into_iter().chain([&answer.node]);
            let has_tried_majority = tried.any(|node| !failover.lost.contains(node));
            liveness.failed_writes +=
                u32::from(is_write && invoked_at >= failover.from && has_tried_majority);
        }
    }

    /// Handles the completion of a write by the writer `client`.
    pub(super) fn on_writer_answer(&mut self, client: usize, answer: &Answer) {
        let now = self.out.now;
        let Some(liveness) = &mut self.liveness else { return };
        let Some((home, invoked_at)) = liveness.writers.on_answer(client, answer, &mut self.out)
        else {
            return;
        };
        let error = rejection(&answer.outcome).map(redact);
        if let FinalStep::Writing { writes, .. } = &mut liveness.final_step {
            return writes.on_answer(home, error);
        }
        if error.is_none() {
            self.faults.note_service(&Completion { invoked_at, is_write: true }, answer.node, now);
            let failovers = &self.faults.failovers;
            let is_early = |failover: &Failover| invoked_at < failovers.proof_begins(failover);
            if failovers.current.as_ref().is_some_and(is_early) {
                return;
            }
        }
        if let Some(demand) = liveness.demand.as_mut().filter(|demand| invoked_at >= demand.since) {
            demand.on_answer(home, error, now);
        }
    }

    /// Lets the rule and the final step react to the latest input.
    pub(super) fn advance_liveness(&mut self) {
        let Some(liveness) = &mut self.liveness else { return };
        liveness.wake = u64::MAX;
        self.faults.note_disturbances();
        self.advance_demand();
        self.advance_final_step();
    }

    /// Sends the writes that are due to a majority that must serve, or reports its missed deadline.
    fn advance_demand(&mut self) {
        let is_working = self.is_working();
        let Some(liveness) =
            self.liveness.as_mut().filter(|state| !state.final_step.awaits_nodes())
        else {
            return;
        };
        let failovers = &mut self.faults.failovers;
        // A store that has shown only one key may ignore keys, and the workload would see the write.
        let can_write =
            !is_working || liveness.updates.can_hide_writes() && self.clients.key_count() > 1;
        let is_over = liveness.is_stopped || liveness.suspicion.is_some();
        if is_over || !can_write || !liveness.updates.has_template() {
            failovers.obligation = None;
        }
        let (Some(obligation), Some(failover)) = (failovers.obligation, failovers.current.clone())
        else {
            liveness.demand = None;
            return;
        };
        if liveness.demand.as_ref().is_none_or(|demand| demand.since != failover.from) {
            let homes = &(&self.faults.certain_members() - &failover.lost) - &self.internal;
            let allowed = liveness.allowed_time(&self.faults.failovers);
            liveness.begin_demand(homes, failover.from, allowed);
        }
        let Some(demand) = &liveness.demand else { return };
        let proof_begins = self.faults.failovers.proof_begins(&failover);
        let first_write = match (is_working, failover.served) {
            // The workload's own writes usually suffice.
            (true, Some(_)) => proof_begins + liveness.election_time,
            (true, None) => failover.from + liveness.election_time,
            (false, Some(_)) => proof_begins,
            (false, None) => failover.from,
        };
        // The store may reject new keys for reasons of its own, so the workload must have failed too.
        let is_confirmed = !is_working || liveness.failed_writes >= MIN_ATTEMPTS;
        if !demand.accepted.is_empty() {
            // A lost node has served the write, which proves nothing either way.
            self.faults.failovers.obligation = None;
        } else if demand.is_over() {
            let is_missed = is_confirmed && demand.last_error.is_some();
            self.faults.failovers.obligation = None;
            if is_missed {
                self.suspect_stall(&failover, obligation);
                // The control needs all nodes, so the workload ends.
                if is_working {
                    self.advance_phase(PhaseEvent::PauseOver);
                }
            }
        } else if self.out.now < first_write {
            liveness.wake = first_write;
        } else {
            self.send_demanded_writes();
        }
    }

    /// Describes the deadline that the majority of `failover` has missed.
    fn suspect_stall(&mut self, failover: &Failover, obligation: Obligation) {
        let now = self.out.now;
        let majority = self.faults.healthy_voters(&failover.lost);
        let lost = self.list_nodes(&failover.lost, "and");
        let reason = match obligation {
            Obligation::Claimed => {
                "the store claims to survive the loss of any minority".to_owned()
            }
            Obligation::ServedAt(time) => {
                format!("they served without {lost} {}", at_time(Duration::from_nanos(time)))
            }
        };
        let leader = self.faults.leader().filter(|leader| majority.contains(leader));
        let change = match self.faults.doubtful_voters() {
            nodes if nodes.is_empty() => String::new(),
            nodes => format!("; the membership of {} was changing", self.list_nodes(&nodes, "and")),
        };
        // A summary shows only the beginning.
        let message = format!(
            "{}, {} accepted no write for {} with {lost} {}, so {} is probably stuck; {reason}, and they \
             were running and connected{}{}{change}",
            at_time(Duration::from_nanos(now)),
            self.list_nodes(&majority, "and"),
            span(now - failover.from),
            if failover.is_partition { "cut off" } else { "down or paused" },
            self.list_nodes(&self.suspects(&majority, leader), "or"),
            if self.is_working() { "" } else { " after the final reads" },
            if failover.leader.is_some() && leader.is_none() { ", but had no leader" } else { "" },
        );
        let Some(liveness) = &mut self.liveness else { return };
        let last_error = liveness.demand.take().and_then(|demand| demand.last_error);
        let may_have_served =
            last_error.as_ref().is_some_and(|(_, error)| ErrorCode::UnusualResponse.matches(error));
        let mut finding = match (obligation, liveness.claims.minority_advice()) {
            _ if may_have_served => {
                let advice = "say in the store file whether its unusual response is `ok` or `fail`";
                Finding::new(FindingKind::Undecided, format!("{message}; {advice}"))
            }
            (Obligation::Claimed, _) => {
                Finding::new(FindingKind::NotRecovered, message).named(MAJORITY_STALLED)
            }
            (Obligation::ServedAt(_), advice) => {
                let advice = advice.unwrap_or("the store does not claim to survive that");
                let message = format!("{message}; {advice}");
                Finding::new(FindingKind::Undecided, message).named(UNCLAIMED_STALL)
            }
        };
        if let Some((node, error)) = last_error {
            let node = self.names.name_of(node);
            finding.details.push(format!("the last write at {node}: {error}"));
        }
        finding.details.push("if the store needs more time, raise --recovery-timeout".into());
        if obligation == Obligation::Claimed {
            finding
                .details
                .push(format!("if it needs {lost} by design, do not claim `survives_minority`"));
        }
        liveness.suspicion = Some(finding);
    }

    /// Tests a missed deadline by a write with all nodes present. Returns whether that has ended.
    fn advance_control(&mut self) -> bool {
        let Some(liveness) = &mut self.liveness else { return true };
        let Some(demand) = &liveness.demand else { return true };
        if !demand.accepted.is_empty() {
            liveness.finding = liveness.suspicion.take();
        } else if demand.is_over() {
            let error = demand.last_error.as_ref().map_or("", |(_, error)| error);
            liveness.finding = Some(unwritable("even with all nodes back", error));
        } else {
            self.send_demanded_writes();
            return false;
        }
        liveness.is_stopped = true;
        true
    }

    /// Returns the nodes of `majority` that are probably stuck: those that have not been needed for the
    /// longest time. Its `leader` is needed all the time, and a node that joins has had no chance yet.
    fn suspects(&self, majority: &BTreeSet<Node>, leader: Option<Node>) -> BTreeSet<Node> {
        let doubtful = self.faults.doubtful_voters();
        let last_needed = |node: Node| match leader == Some(node) || doubtful.contains(&node) {
            true => Some(u64::MAX),
            false => self.faults.failovers.last_needed(node),
        };
        let oldest = majority.iter().map(|node| last_needed(*node)).min().flatten();
        majority.iter().copied().filter(|node| last_needed(*node) == oldest).collect()
    }

    /// Lists the names of `nodes`, with `conjunction` before the last.
    fn list_nodes(&self, nodes: &BTreeSet<Node>, conjunction: &str) -> String {
        match self.names.names_of(nodes).split_last() {
            Some((last, [])) => last.clone(),
            Some((last, others)) => format!("{} {conjunction} {last}", others.join(", ")),
            None => String::new(),
        }
    }

    /// Records a finding if the workload, which ends now, has got nothing done since just after its
    /// first random fault. A missed deadline would need an obligation, so this only prevents a VALID
    /// verdict.
    pub(super) fn check_for_freeze(&mut self) {
        let is_open = |state: &&Liveness| state.has_random_faults && state.suspicion.is_none();
        let Some(liveness) = self.liveness.as_deref().filter(is_open) else {
            return;
        };
        let Some(first_fault) = self.faults.first_injected else { return };
        let length = self.out.now - first_fault.max(liveness.last_success);
        let noticed = first_fault + liveness.election_time / HEARTBEATS_PER_ELECTION;
        let has_healed = self.executed_steps().iter().any(|step| !step.is_injection());
        let is_frozen = liveness.last_success < noticed
            && has_healed
            && length >= liveness.election_time.saturating_mul(2);
        if !is_frozen || !self.faults.failovers.is_enforced {
            return;
        }
        let advice = match length < liveness.longest_failover {
            true => {
                "that may be a bug, or the store may need longer for an election; then raise --time-limit"
            }
            false => "that may be a bug",
        };
        let message = format!(
            "a connected majority served nothing in the {} from just after the first fault to the end of \
             the workload, even after a fault was healed; {advice}",
            span(length)
        );
        self.out.record(fault_log::finding(
            &Finding::new(FindingKind::Undecided, message).named(FROZEN),
        ));
    }

    /// Returns whether some nodes must accept a write, and their time is running.
    pub(super) fn awaits_majority(&self) -> bool {
        self.liveness.as_ref().is_some_and(|liveness| liveness.demand.is_some())
    }

    /// Ends the rule's demands and the final step, because the run is being stopped.
    pub(super) fn stop_liveness(&mut self) {
        if let Some(liveness) = &mut self.liveness {
            liveness.is_stopped = true;
            liveness.end_by = liveness.end_by.min(self.out.now + nanoseconds(STOP_DELAY));
        }
    }
}

impl Liveness {
    /// Returns the time that a majority gets after these `failovers`.
    fn allowed_time(&self, failovers: &Failovers) -> u64 {
        self.allowed.max(OBSERVED_OUTAGES * failovers.longest_outage)
    }

    /// Begins to wait for a write at `nodes`, for the time `allowed` after `since`.
    fn begin_demand(&mut self, nodes: BTreeSet<Node>, since: u64, allowed: u64) {
        self.demand = Some(Demand::new(nodes, since, allowed, self.election_time));
        self.failed_writes = 0;
    }

    /// Gives the store more time, because the machine did not run it for `stall`.
    pub(super) fn postpone(&mut self, stall: u64) {
        if let Some(demand) = self.demand.as_mut().filter(|_| stall > 0) {
            demand.postpone(stall);
        }
        if let FinalStep::Writing { writes, .. } = &mut self.final_step {
            writes.postpone(stall);
        }
    }
}
