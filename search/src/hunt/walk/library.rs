//! The default faults of a Rust library in virtual time. Times are in milliseconds.
//!
//! A seed has either [walks](super::simulated) over all kinds of fault, or faults that are
//! [aimed](super::aimed) at one kind of change.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::LinkFault;
use rashomon_nemesis::MessageKind;
use rashomon_nemesis::internal::language::fault::{Fault, Partition};
use rashomon_nemesis::internal::language::nodes::Pick;
use rashomon_nemesis::internal::language::schedule::step::{Step, StepKind};
use rashomon_nemesis::internal::language::wait::Event;

use super::aimed::{AimedFaults, Change};
use super::simulated::SimulatedRun;
use crate::hunt::search_space::store_config::StoreConfig;
use crate::hunt::timeline::step::{self, StepExt, millis};

/// The probability that a seed has aimed faults, if the store has admin actions and if it has none.
const AIMED_CHANCE: f64 = 0.5;
const AIMED_CHANCE_WITHOUT_ACTIONS: f64 = 0.25;
/// The probability that a healing step of a walk first waits for the majority to serve.
const HOLD_CHANCE: f64 = 0.5;
/// The probability that the walks of a seed have membership changes, and that they have each other admin
/// action. Some actions suspend the check that a majority serves, so some runs must go without them.
const ACTION_CHANCE: f64 = 0.5;
/// The number of times that they offer each action, so that it is about as frequent as an outage.
const ACTION_WEIGHT: usize = 3;
/// The probability that they have faults on one kind of message.
const KINDS_CHANCE: f64 = 0.6;
/// The number of times that they offer each of those, which mostly hit a kind that does not matter.
const KINDS_WEIGHT: usize = 10;
/// The probability that they have short faults. The time to allow for an election is an upper limit, and
/// most are over much sooner.
const HASTE_CHANCE: f64 = 0.5;
/// The factor by which their faults are then shorter.
const HASTE: u32 = 5;

/// What the faults of a Rust library depend on, apart from its profile.
#[derive(Debug)]
pub struct Library {
    /// The store's own admin actions.
    pub admin_actions: Vec<String>,
    /// Whether any majority must serve.
    pub survives_minority: bool,
}

impl Library {
    /// Returns a sequence with enough steps for the whole `run`.
    pub fn walk(&self, run: &SimulatedRun<'_>, rng: &mut ChaCha8Rng) -> Vec<Step> {
        let mut changes: Vec<Change> = self.own_actions().map(Change::Action).collect();
        changes.extend(run.profile.changes_members.then_some(Change::Members));
        changes.extend(run.profile.hands_over.then_some(Change::Leader));
        let chance = if changes.is_empty() { AIMED_CHANCE_WITHOUT_ACTIONS } else { AIMED_CHANCE };
        if !rng.random_bool(chance) {
            return self.mixed_walks(run, rng);
        }
        AimedFaults::of_library(run, changes, self.survives_minority, rng).steps()
    }

    fn own_actions(&self) -> impl Iterator<Item = Step> {
        let step = |action: &String| {
            Step::then(StepKind::Admin { action: action.clone(), nodes: Pick::Leader.into() })
        };
        self.admin_actions.iter().map(step)
    }

    /// Returns walks, in which some faults last until a healthy majority has served or missed its deadline.
    fn mixed_walks(&self, run: &SimulatedRun<'_>, rng: &mut ChaCha8Rng) -> Vec<Step> {
        let haste = if rng.random_bool(HASTE_CHANCE) { HASTE } else { 1 };
        let target = StoreConfig::of_profile(run.profile, run.nodes, run.election_time / haste);
        let (mut changes, mut offered): (Vec<Step>, Vec<Step>) =
            run.offered_kinds(&target, rng).into_iter().partition(StepExt::is_reconfiguration);
        // A store can transfer its leadership without changing its members.
        let transfer = target.step("transfer");
        changes.retain(|step| Some(step) != transfer);
        let transfers = transfer.cloned().into_iter().collect();
        let own = self.own_actions().map(|action| vec![action]);
        for actions in [changes, transfers].into_iter().chain(own) {
            if rng.random_bool(ACTION_CHANCE) {
                offered.extend(vec![actions; ACTION_WEIGHT].concat());
            }
        }
        if rng.random_bool(KINDS_CHANCE) {
            let any = MessageKind::Any;
            // The walk chooses the links and the delay.
            let faults = [LinkFault::Drop(any), LinkFault::Delay(any, run.election_time)];
            let steps = faults.map(|fault| Step::then(Fault::Link(fault, Partition::Ring)));
            offered.extend(vec![steps; KINDS_WEIGHT].concat());
        }
        let mut steps = Vec::new();
        for step in run.walks_of(&target, &offered, rng) {
            let heals = matches!(step.kind, StepKind::Heal { .. });
            if heals && rng.random_bool(HOLD_CHANCE) {
                steps.push(step::wait(Some(Event::Majority), millis(run.time_limit).max(1)));
            }
            steps.push(step);
        }
        steps
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::time::Duration;

    use rand::SeedableRng;
    use rashomon_checker::verdict::Guarantees;
    use rashomon_harness::system::Profile;
    use rashomon_nemesis::internal::language::schedule::draft::Draft;
    use rashomon_nemesis::{FaultKind, FaultKinds, Schedule};

    use super::*;

    /// Returns the steps of 120 seeds.
    fn seeds(changes_members: bool, hands_over: bool, own: &[&str]) -> Vec<Vec<Step>> {
        let mut faults = FaultKinds([FaultKind::Kill].into());
        faults.0.extend(changes_members.then_some(FaultKind::Membership));
        let profile = Profile {
            name: "library".into(),
            functions: &["read", "write"],
            faults,
            guarantees: Guarantees::linearizable(),
            has_leader: true,
            changes_members,
            hands_over,
            retries_safe: false,
            survives_disk_loss: false,
            trusts_clocks: false,
        };
        let run = SimulatedRun {
            profile: &profile,
            nodes: 3,
            kinds: &profile.faults,
            election_time: Duration::from_millis(300),
            writes: 1_500,
            time_limit: Duration::from_secs(15),
        };
        let admin_actions = own.iter().map(ToString::to_string).collect();
        let library = Library { admin_actions, survives_minority: true };
        (1..=120).map(|seed| library.walk(&run, &mut ChaCha8Rng::seed_from_u64(seed))).collect()
    }

    /// Returns the actions of each seed.
    fn actions(
        changes_members: bool,
        hands_over: bool,
        own: &[&str],
    ) -> BTreeSet<BTreeSet<String>> {
        let is_action = |step: &&Step| step.is_reconfiguration() || step.admin_action().is_some();
        let of_seed = |steps: &Vec<Step>| {
            steps.iter().filter(is_action).filter_map(StepExt::fault_kind).collect()
        };
        seeds(changes_members, hands_over, own).iter().map(of_seed).collect()
    }

    #[test]
    fn the_seeds_of_a_library_have_every_combination_of_its_actions_and_no_others() {
        let only = |kind: &str| [BTreeSet::new(), [kind.to_owned()].into()].into();
        assert_eq!(actions(false, false, &[]), [BTreeSet::new()].into());
        assert_eq!(actions(false, true, &[]), only("transfer"));
        assert_eq!(actions(false, false, &["compact"]), only("admin compact"));
        let members = BTreeSet::from(["add", "remove", "retire"].map(str::to_owned));
        assert_eq!(actions(true, false, &[]), [BTreeSet::new(), members].into());
        assert_eq!(actions(true, true, &["compact"]).len(), 8);
    }

    #[test]
    fn some_seeds_have_each_means_of_exact_timing_and_all_can_be_written() {
        let seeds = seeds(true, true, &["compact"]);
        let share = |verbs: &[&str]| {
            let has = |steps: &&Vec<Step>| {
                let all: Vec<&str> = steps.iter().map(Step::verb).collect();
                all.windows(verbs.len()).any(|window| window == verbs)
            };
            seeds.iter().filter(has).count() * 100 / seeds.len()
        };
        for verbs in [&["drop"][..], &["delay"], &["heal", "cut"], &["lose", "wait", "cut"]] {
            assert!(share(verbs) >= 20, "{verbs:?} is in {} % of the seeds", share(verbs));
        }
        for second in ["transfer", "admin"] {
            assert!(
                share(&["add", "wait", "drop", "wait", second, "wait", "heal"]) >= 5,
                "{second}"
            );
        }
        assert!(seeds.iter().any(|steps| steps.iter().any(Step::awaits_log_line)));
        for steps in seeds.into_iter().take(20) {
            let schedule = Draft::new(1, steps).expand().unwrap();
            assert_eq!(schedule.to_string().parse::<Schedule>().unwrap(), schedule);
        }
    }
}
