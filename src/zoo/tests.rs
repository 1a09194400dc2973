//! A quick version of `rashomon zoo`. It covers the planted bugs that a few seeds find, and a few
//! seeds of every harmless change.

use std::fs;
use std::iter;
use std::path::Path;
use std::sync::Mutex;
use std::thread;

use rashomon_checker::internal::verdict::guarantees::{first_certain_violation, first_violated};
use rashomon_harness::internal::judge::cause::suspects;
use rashomon_harness::internal::judge::check::{Scope, judge_events};
use rashomon_simulator::Settings;
use rashomon_simulator::internal::output::recorded::RecordOptions;
use rashomon_simulator::internal::verdict::check::run_seed;

use super::*;

const QUICK_LIMITS: SearchLimits = SearchLimits {
    jobs: NonZeroU16::new(2),
    time_limit: Duration::from_secs(600),
    control_seeds: 2,
    breach_seeds: 0,
    run: Duration::from_secs(6),
};

fn all_planted_bugs() -> impl Iterator<Item = (Store, &'static Mutant)> {
    Store::ALL.iter().flat_map(|store| store.mutants().map(|mutant| (*store, mutant)))
}

fn planted_bug(name: &str) -> &'static Mutant {
    let (_, entry) = all_planted_bugs()
        .find(|(_, entry)| entry.name == name)
        .expect("the entry is in the catalogue");
    entry
}

fn hunt(store: Store, mutant: &Mutant, limits: SearchLimits) -> Report {
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let (_sender, stop) = tokio::sync::watch::channel(false);
    let observer = &rashomon_campaign::internal::runner::Unobserved;
    let environment = Environment { runtime: &runtime, stop, observer, simulate_plan: None };
    hunt_until(store, mutant, limits, &environment).expect("the simulation succeeds")
}

#[test]
fn every_entry_has_valid_search_settings() {
    for store in Store::ALL {
        for mutant in store.mutants() {
            let settings = settings(*store, mutant, QUICK_LIMITS.run);
            assert!(settings.nodes >= 3 && !settings.nemesis.0.is_empty(), "{}", mutant.name);
        }
    }
}

/// Planted bugs that need too many seeds to show in the client history for a quick test. `rashomon
/// zoo` covers them. For the other bugs, the tests search for a failing seed rather than
/// hard-coding one, because any change to the simulator would invalidate it.
const HARD_TO_FIND_BUGS: &[&str] = &[
    "length-first",
    "old-vote-counted",
    "old-leader-heard",
    "own-vote-unrecorded",
    "old-answer-counted",
    "old-term-committed",
    "truncate-always",
    "conflict-kept",
    "last-entry-kept",
    "ack-before-fsync",
    "leader-counts-unsynced",
    "vote-before-fsync",
    "vote-forgotten",
    "term-forgotten",
    "tail-forgotten",
    "old-round-read",
    "sessions-not-in-snapshot",
    "stale-snapshot",
    "cut-in-character",
    "snapshot-drops-log",
    "lease-without-margin",
    "lease-unprotected",
    "lease-forgotten",
    "early-reconfiguration",
    "learner-counts",
    "config-not-in-snapshot",
    "transfer-unchecked",
    "transfer-keeps-lease",
    "dirty-snapshot",
    "promise-forgotten",
    "old-ack-counted",
    "quorums-apart",
    "certain-refusal",
    "changed-when-resent",
    "age-unchecked",
    "sessions-buried",
    "clock-forgotten",
    "sent-is-stored",
];

/// Planted bugs of Raft, Paxos and the eventual store that the first seeds find. The fast tier
/// searches only for these.
const EASIEST_BUGS: &[&str] =
    &["follower-read", "cache-kept", "larger-set-wins", "sibling-dropped", "no-sessions"];

#[test]
#[ignore = "gate"]
fn mutants_are_caught_from_the_client_history() {
    assert!(HARD_TO_FIND_BUGS.iter().all(|name| !planted_bug(name).is_control()));
    let is_shown = |shows| matches!(shows, BugSymptom::Anomaly(_) | BugSymptom::Broken(_));
    let shown = all_planted_bugs().filter(|(_, mutant)| is_shown(mutant.shows));
    let mut quick: Vec<_> =
        shown.filter(|(_, mutant)| !HARD_TO_FIND_BUGS.contains(&mutant.name)).collect();
    if !rashomon_prerequisite::IS_SLOW_TIER {
        quick.retain(|(_, mutant)| EASIEST_BUGS.contains(&mutant.name));
        assert_eq!(quick.len(), EASIEST_BUGS.len());
    }
    // Searches for one planted bug. Returns its name and diagnosis if the diagnosis suggests
    // bugs, but not the mechanism that this one breaks.
    let caught = |(store, mutant): &(Store, &'static Mutant)| {
        let single_thread = SearchLimits { jobs: Some(NonZeroU16::MIN), ..QUICK_LIMITS };
        let report = hunt(*store, mutant, single_thread);
        assert_eq!(report.fate, Outcome::Caught, "{report:?}");
        assert!(report.operations.is_some_and(|count| count > 0), "{report:?}");
        assert!(report.replay.is_some_and(|replay| replay.contains(mutant.name)));
        let has_hints = report.cause.as_ref().is_some_and(|cause| !cause.look_for.is_empty());
        assert!(has_hints || mutant.name != "no-sessions", "{:?}", report.cause);
        (has_hints && report.named != Some(true)).then_some((mutant.name, report.cause))
    };
    let next = Mutex::new(quick.iter());
    let pending = || iter::from_fn(|| next.lock().expect("the mutex is not poisoned").next());
    let unnamed: Vec<_> = thread::scope(|scope| {
        let other = scope.spawn(|| pending().filter_map(caught).collect::<Vec<_>>());
        let mine: Vec<_> = pending().filter_map(caught).collect();
        mine.into_iter().chain(other.join().expect("every mutant is caught")).collect()
    });
    // At most a quarter of the diagnoses may suspect only other mechanisms.
    assert!(unnamed.len() * 4 <= quick.len(), "{} of {}: {unnamed:#?}", unnamed.len(), quick.len());
}

#[test]
fn every_planted_bug_has_a_mechanism_that_reports_can_name() {
    for (_, mutant) in all_planted_bugs().filter(|(_, mutant)| !mutant.is_control()) {
        let mut known = bug_mechanisms::mechanisms_broken_by(mutant.name)
            .map(|mechanism| suspects::ALL.iter().any(|suspect| suspect.name == mechanism));
        assert!(known.next() == Some(true) && known.all(|is_known| is_known), "{}", mutant.name);
    }
}

#[test]
fn bug_invisible_to_clients_is_caught_by_its_invariant() {
    let report = hunt(Store::default(), planted_bug("commit-goes-back"), QUICK_LIMITS);
    assert_eq!((report.fate, report.shown.as_deref()), (Outcome::Caught, Some("commit monotonic")));
}

#[test]
fn invariant_violation_is_reported_even_if_the_first_search_times_out() {
    let brief = SearchLimits {
        jobs: Some(NonZeroU16::MIN),
        breach_seeds: 3,
        time_limit: Duration::from_secs(2),
        ..QUICK_LIMITS
    };
    let report = hunt(Store::default(), planted_bug("vote-before-fsync"), brief);
    assert_eq!(report.invariant, Some((1, "durable promises".into())), "{report:?}");
}

#[test]
#[ignore = "gate"]
fn harmless_changes_cause_no_false_positives() {
    for (store, control) in all_planted_bugs().filter(|(_, entry)| entry.is_control()) {
        let report = hunt(store, control, QUICK_LIMITS);
        assert_eq!((report.fate, report.seeds), (Outcome::Clean, 2), "{report:?}");
    }
}

#[test]
fn catalogue_in_the_docs_matches_the_code() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/zoo.md");
    let text = fs::read_to_string(path).expect("docs/zoo.md exists");
    let table = table::markdown(Store::ALL.iter().flat_map(|store| store.mutants()));
    assert!(text.contains(&table), "update docs/zoo.md from `rashomon list bugs --markdown`");
}

/// `--until-violation` and `check --follow` stop at the first definite violation, so later events
/// must never make such a history valid again.
#[test]
#[ignore = "slow tier"]
fn definite_violation_in_a_prefix_is_a_violation_of_the_whole_run() {
    let (mut early, mut late) = (0, 0);
    for (store, mutant) in all_planted_bugs() {
        let settings = Settings { schedule: None, ..settings(store, mutant, QUICK_LIMITS.run) };
        for seed in 1..3 {
            let run =
                run_seed(&settings, seed, RecordOptions::NOTHING).expect("the simulation succeeds");
            let events = &run.recorded.events;
            let rows = |until: usize| {
                let (plan, recovery) = (&run.judged.results.plan, run.recorded.recovery.clone());
                let judged =
                    judge_events(plan, &events[..until], recovery, &Scope::simulated(false));
                judged.expect("a prefix of a history is a valid history").results.guarantees
            };
            let is_broken = first_violated(&run.judged.results.guarantees).is_some();
            for part in 1..4 {
                if let Some(row) = first_certain_violation(&rows(events.len() * part / 4)) {
                    assert!(is_broken, "{} with seed {seed}, {part}/4: {row:?}", mutant.name);
                    early += 1;
                }
            }
            late += u32::from(is_broken);
        }
    }
    assert!(early > 30 && late > 30, "{early} prefixes and {late} runs have violations");
}
