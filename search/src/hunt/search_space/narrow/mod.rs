//! Removes from a hunt's search space the runs that cannot work: workloads that the store's client
//! does not implement, and conditions under which the cluster never starts.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_checker::internal::common::sort;
use rashomon_harness::internal::planning::capabilities::Capabilities;
use rashomon_harness::internal::text::figures::many;

use super::Space;
use super::store_config::Restriction;
use crate::hunt::state::{Entry, Hunt};
use crate::hunt::trial::Trial;
use crate::triage::record::Ending;

/// Number of failed runs after which a condition is dropped, if no run with it has worked.
const FAILURES_BEFORE_DROPPING: usize = 2;

/// A property of a run that can keep it from starting, or from reaching a verdict.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Condition<'a> {
    /// The store with its fixed settings.
    Store(&'a str),
    /// The name of a setting that was chosen at random.
    Setting(&'a str),
    Workload(&'a str),
    /// A kind of fault, or an admin action.
    Fault(String),
    Size(u16),
    /// The nodes are traced, for crash points or to simulate power loss.
    Tracing,
    /// The nodes are traced, but may use asynchronous I/O.
    TracingWithAsyncIo,
}

/// The part of a search space in which runs can work.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub(crate) struct Narrowed {
    /// The remaining space, which is never empty.
    pub space: Space,
    /// The parts that were dropped, each with the reason.
    pub dropped: BTreeMap<String, String>,
    /// The seeds of the failed runs because of which a part was dropped. A resumed hunt must not
    /// repeat them, because their new entries would replace this evidence.
    pub failed_seeds: BTreeSet<u64>,
}

impl Space {
    /// Returns this space without the runs that cannot work, according to the `capabilities` of the
    /// stores and the log of `hunt`. If no run can work, nothing is dropped, so that the hunt ends
    /// with the errors of its runs.
    pub(crate) fn narrowed(&self, capabilities: &[Capabilities], hunt: &Hunt) -> Narrowed {
        let whole = || Narrowed {
            space: self.clone(),
            dropped: BTreeMap::new(),
            failed_seeds: BTreeSet::new(),
        };
        let mut narrowed = whole();
        narrowed.drop_unimplemented_workloads(capabilities);
        for (condition, failures) in self.failing_conditions(hunt) {
            narrowed.drop_condition(&condition, &failures);
        }
        let Space { targets, workloads, .. } = &mut narrowed.space;
        workloads.retain(|workload| targets.iter().any(|target| target.supports(*workload)));
        if workloads.is_empty() { whole() } else { narrowed }
    }

    /// Makes a failed run count as untested, if the hunt chose its size and no run of that size has
    /// worked. Many replicated stores cannot run on one node.
    pub(crate) fn excuse_size(&self, entry: &mut Entry, hunt: &Hunt) {
        let nodes = entry.note.trial.setup.nodes;
        let is_usual = self.targets.iter().any(|it| it.has_usual_size && it.nodes == nodes);
        let is_proven =
            || hunt.entries().any(|it| it.has_worked() && it.note.trial.setup.nodes == nodes);
        if entry.has_failed() && !is_usual && !is_proven() {
            entry.note.outcome.has_doubtful_size = true;
            (entry.record.ending, entry.record.untested) = (Ending::Unknown, true);
        }
    }

    /// Returns whether runs in this space may use the workload `name`, with any options.
    pub(crate) fn has_workload(&self, name: &str) -> bool {
        self.workloads.iter().any(|workload| name.split(':').next() == Some(workload.name))
    }

    fn conditions<'a>(&self, trial: &'a Trial) -> impl Iterator<Item = Condition<'a>> + use<'a> {
        let Trial { setup, timeline, .. } = trial;
        let has_disk_faults = self.targets.iter().any(|it| it.has_disk_faults());
        let is_traced = timeline.has_tracing() || timeline.has_power_loss() && !has_disk_faults;
        let tracing = match timeline.schedule.settings.allows_async_io {
            true => Condition::TracingWithAsyncIo,
            false => Condition::Tracing,
        };
        let always = [
            Condition::Store(setup.fixed_store()),
            Condition::Size(setup.nodes),
            Condition::Workload(setup.workload_name()),
        ];
        let settings = setup.varied_names().map(Condition::Setting);
        let faults = timeline.fault_kinds().into_iter().map(Condition::Fault);
        always.into_iter().chain(settings).chain(faults).chain(is_traced.then_some(tracing))
    }

    /// Returns the conditions to drop, each with its failed runs. The first of these runs has no
    /// other explanation: each of its other conditions has worked in some run.
    fn failing_conditions<'a>(&self, hunt: &'a Hunt) -> BTreeMap<Condition<'a>, Vec<&'a Entry>> {
        let failed = || hunt.entries().filter(|it| it.has_failed());
        if failed().next().is_none() {
            return BTreeMap::new();
        }
        let worked = || hunt.entries().filter(|it| it.has_worked());
        let proven: BTreeSet<_> = worked().flat_map(|it| self.conditions(&it.note.trial)).collect();
        let suspects = |entry: &'a Entry| {
            let mut unproven = Vec::from_iter(
                self.conditions(&entry.note.trial).filter(|it| !proven.contains(it)),
            );
            // Every traced run has faults, which cannot be proven while tracing fails.
            if matches!(unproven.last(), Some(Condition::Tracing | Condition::TracingWithAsyncIo)) {
                unproven.retain(|condition| !matches!(condition, Condition::Fault(_)));
            }
            unproven.into_iter()
        };
        let mut failures: BTreeMap<_, Vec<&Entry>> = BTreeMap::new();
        for entry in failed() {
            suspects(entry).for_each(|suspect| failures.entry(suspect).or_default().push(entry));
        }
        failures.retain(|condition, entries| {
            sort::by(entries, |entry| suspects(entry).count());
            let is_cause = suspects(entries[0]).count() == 1;
            let is_users_choice = *condition == Condition::Store(&self.targets[0].store);
            entries.len() >= FAILURES_BEFORE_DROPPING && is_cause && !is_users_choice
        });
        failures
    }
}

impl Narrowed {
    fn drop_unimplemented_workloads(&mut self, capabilities: &[Capabilities]) {
        let (mut names, mut first_reason) = (Vec::new(), None);
        self.space.workloads.retain(|workload| {
            let reason = capabilities.iter().find_map(|it| it.why_unimplemented(*workload));
            let Some(reason) = reason else { return true };
            names.push(workload.to_string());
            first_reason.get_or_insert(reason);
            false
        });
        let Some(reason) = first_reason else { return };
        let (part, why) = match &names[..] {
            [name] => (format!("the workload {name}"), reason),
            _ => (
                format!("the workloads {}", names.join(", ")),
                format!("each needs an operation that the client lacks; for example, {reason}"),
            ),
        };
        self.dropped.insert(part, why);
    }

    fn drop_condition(&mut self, condition: &Condition<'_>, failures: &[&Entry]) {
        let targets = &mut self.space.targets;
        let part = match *condition {
            Condition::Store(store) => {
                targets.retain(|target| target.store != store);
                store.to_owned()
            }
            Condition::Setting(name) => {
                targets.iter_mut().for_each(|it| it.variations.retain(|it| it.name() != name));
                format!("the setting {name}")
            }
            Condition::Workload(name) => {
                self.space.workloads.retain(|workload| workload.name != name);
                format!("the workload {name}")
            }
            Condition::Fault(ref kind) => {
                let without = Restriction::Without(kind.clone());
                targets.iter_mut().for_each(|target| target.restrict(&without));
                format!("the fault {kind}")
            }
            Condition::Size(nodes) => {
                targets.retain(|target| target.nodes != nodes);
                format!("clusters of {}", many(nodes.into(), "node"))
            }
            // Tracing may fail only because it refuses asynchronous I/O.
            Condition::Tracing => {
                targets.iter_mut().for_each(|target| target.restrict(&Restriction::AsyncIo));
                "tracing without asynchronous I/O (simulated power loss)".to_owned()
            }
            Condition::TracingWithAsyncIo => {
                targets.iter_mut().for_each(|target| target.restrict(&Restriction::Untraced));
                "faults that need tracing (crash points and disk errors)".to_owned()
            }
        };
        let (count, why) = (failures.len(), &failures[0].record.why);
        self.dropped.insert(part, format!("{count} such runs failed, and none worked: {why}"));
        self.failed_seeds.extend(failures.iter().map(|entry| entry.record.seed));
    }
}

#[cfg(test)]
mod tests;
