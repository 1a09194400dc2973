//! A short visit to the zoo: what is found within a few seeds, and a few seeds of every control.

use std::fs;
use std::iter;
use std::path::Path;
use std::sync::Mutex;
use std::thread;

use rashomon_harness::cause::suspects;
use rashomon_harness::guarantees::{broken, broken_for_good};
use rashomon_harness::judge::{Scope, judge_events};
use rashomon_simulator::verdict::run_seed;

use super::*;

const SHORT: Effort = Effort {
    jobs: 2,
    time_limit: Duration::from_secs(600),
    control_seeds: 2,
    breach_seeds: 0,
    run: Duration::from_secs(6),
};

fn entries() -> impl Iterator<Item = (Store, &'static Mutant)> {
    Store::ALL.iter().flat_map(|store| store.mutants().map(|mutant| (*store, mutant)))
}

fn entry(name: &str) -> &'static Mutant {
    let (_, entry) = entries().find(|(_, entry)| entry.name == name).expect("it is there");
    entry
}

#[test]
fn every_entry_says_where_it_can_be_hunted() {
    for store in Store::ALL {
        for mutant in store.mutants() {
            let settings = settings(*store, mutant, SHORT.run);
            assert!(settings.nodes >= 3 && !settings.nemesis.0.is_empty(), "{}", mutant.name);
        }
    }
}

/// What takes long to be seen by clients, too long for a short visit: `rashomon zoo` hunts all. No seeds are written
/// down for the others: any change of the world would shift them, and a search takes as long as it
/// takes.
const RARE: &[&str] = &[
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

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn mutants_are_caught_by_what_clients_saw_alone() {
    assert!(RARE.iter().all(|name| !entry(name).is_control()));
    let is_shown = |shows| matches!(shows, Shows::Anomaly(_) | Shows::Broken(_));
    let shown = entries().filter(|(_, mutant)| is_shown(mutant.shows));
    let soon: Vec<_> = shown.filter(|(_, mutant)| !RARE.contains(&mutant.name)).collect();
    // What was taken for the cause of what is caught, if that does not name the mechanism.
    let caught = |(store, mutant): &(Store, &'static Mutant)| {
        let alone = Effort { jobs: 1, ..SHORT };
        let report = hunt(*store, mutant, alone).expect("its seeds can be run");
        assert_eq!(report.fate, Fate::Caught, "{report:?}");
        assert!(report.operations.is_some_and(|count| count > 0), "{report:?}");
        assert!(report.replay.is_some_and(|replay| replay.contains(mutant.name)));
        (report.named != Some(true)).then_some((mutant.name, report.cause))
    };
    let next = Mutex::new(soon.iter());
    let hunter = || iter::from_fn(|| next.lock().expect("nobody panics with it").next());
    let unnamed: Vec<_> = thread::scope(|scope| {
        let other = scope.spawn(|| hunter().filter_map(caught).collect::<Vec<_>>());
        let mine: Vec<_> = hunter().filter_map(caught).collect();
        mine.into_iter().chain(other.join().expect("every one is caught")).collect()
    });
    // Most causes name what is broken; docs/zoo.md says which do not.
    assert!(unnamed.len() * 4 <= soon.len(), "{} of {}: {unnamed:#?}", unnamed.len(), soon.len());
}

#[test]
fn every_mutant_has_a_mechanism_that_can_be_suspected() {
    for (_, mutant) in entries().filter(|(_, mutant)| !mutant.is_control()) {
        let mut known = named::mechanisms(mutant.name)
            .map(|mechanism| suspects::ALL.iter().any(|suspect| suspect.name == mechanism));
        assert!(known.next() == Some(true) && known.all(|is_known| is_known), "{}", mutant.name);
    }
}

#[test]
fn a_promise_that_clients_do_not_see_broken_is_caught_by_its_invariant() {
    let report = hunt(Store::default(), entry("commit-goes-back"), SHORT).expect("it can be run");
    assert_eq!((report.fate, report.shown.as_deref()), (Fate::Caught, Some("commit monotonic")));
}

#[test]
fn what_the_invariants_see_is_told_also_when_clients_see_nothing_in_time() {
    let hasty = Effort { jobs: 1, breach_seeds: 3, time_limit: Duration::from_secs(2), ..SHORT };
    let report = hunt(Store::default(), entry("vote-before-fsync"), hasty).expect("it can be run");
    assert_eq!(report.invariant, Some((1, "durable promises")), "{report:?}");
}

#[test]
fn controls_are_left_alone() {
    for (store, control) in entries().filter(|(_, entry)| entry.is_control()) {
        let report = hunt(store, control, SHORT).expect("its seeds can be run");
        assert_eq!((report.fate, report.seeds), (Fate::Clean, 2), "{report:?}");
    }
}

#[test]
fn the_catalogue_in_the_documents_is_the_one_in_the_code() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/zoo.md");
    let text = fs::read_to_string(path).expect("docs/zoo.md is there");
    let table = table::markdown(Store::ALL.iter().flat_map(|store| store.mutants()));
    assert!(text.contains(&table), "`rashomon list bugs --markdown` prints what belongs there");
}

/// `--until-violation` and `check --follow` rely on it. What may still be mended must not end a run.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn what_is_broken_for_good_in_a_part_of_a_run_is_broken_in_the_whole() {
    let (mut early, mut late) = (0, 0);
    for (store, mutant) in entries() {
        let settings = Settings { schedule: None, ..settings(store, mutant, SHORT.run) };
        for seed in 1..3 {
            let run = run_seed(&settings, seed, RecordOptions::NOTHING).expect("it can be run");
            let events = &run.recorded.events;
            let rows = |until: usize| {
                let (plan, recovery) = (&run.judged.results.plan, run.recorded.recovery.clone());
                let judged =
                    judge_events(plan, &events[..until], recovery, &Scope::simulated(false));
                judged.expect("a part of a history is one").results.guarantees
            };
            let is_broken = broken(&run.judged.results.guarantees).is_some();
            for part in 1..4 {
                if let Some(row) = broken_for_good(&rows(events.len() * part / 4)) {
                    assert!(is_broken, "{} with seed {seed}, {part}/4: {row:?}", mutant.name);
                    early += 1;
                }
            }
            late += u32::from(is_broken);
        }
    }
    assert!(early > 30 && late > 30, "{early} parts and {late} runs are broken");
}
