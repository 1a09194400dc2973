//! The eventual store in simulated runs: its guarantees hold, and every planted bug breaks the one that
//! its entry in the catalogue names.

use std::collections::BTreeMap;

use rashomon_checker::history::{Event, EventType, Process, Value};
use rashomon_harness::guarantees::Kept;
use rashomon_stores::catalogue::{Mutant, Shows, Store};
use rashomon_stores::eventual::{Eventual, Note, Options, mutants};
use rashomon_stores::replica::{NodeId, Replica};
use rashomon_stores::witness::{Breach, NoWitness, Witness};

use super::{explored, profile, seeds, settings, workload};
use crate::system::Unwatched;
use crate::verdict::{Seed, run_scenario, run_seed};
use crate::{RecordOptions, Scenario, Settings, Simulated, Stores, Subject};

fn eventual(store: &str, work: &str, nemesis: &str) -> Settings {
    let settings = settings(workload(work), nemesis, None);
    Settings { profile: profile(store, 3), nodes: 3, ..settings }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn every_kind_of_it_keeps_its_guarantees_and_converges() {
    let all = &["register", "delete", "set", "counter"][..];
    // Sets and counters have no siblings.
    let values = &all[..2];
    let (mut crashes, mut sometimes) = (0, BTreeMap::new());
    for (store, works) in [
        ("eventual", all),
        ("eventual:handoff=off", all),
        ("eventual:sessions", all),
        ("eventual:siblings", values),
        ("eventual:siblings,sessions", values),
        ("eventual:r=2,w=2", all),
        ("eventual:siblings,r=2,w=2", values),
    ] {
        for work in works {
            let found = explored(&eventual(store, work, "all"), seeds(12), 2, true);
            let why = found.first.map(|run| run.judged.results.why);
            assert_eq!((found.violations.len(), why), (0, None), "{store}, {work}");
            assert!(found.unknown.is_empty(), "{store}, {work}: {:?}", found.unknown);
            crashes += found.coverage.hardship.crashes_with_loss;
            for (what, count) in found.coverage.sometimes {
                *sometimes.entry(what).or_insert(0) += count;
            }
        }
    }
    assert!(crashes > 0, "no crash lost anything");
    for what in ["differences found", "deleted keys collected", "concurrent values kept"] {
        assert!(sometimes[what] > 0, "never any {what}: {sometimes:?}");
    }
}

/// The elements that reads lacked although they were acknowledged before the read began, and how many
/// reads there were.
fn missed(events: &[Event]) -> (Vec<String>, usize) {
    let mut acknowledged: BTreeMap<&Value, Vec<&Value>> = BTreeMap::new();
    let mut due: BTreeMap<u64, Vec<&Value>> = BTreeMap::new();
    let (mut missed, mut reads) = (Vec::new(), 0);
    for event in events {
        let (Process::Client(client), Some(key)) = (&event.process, &event.key) else { continue };
        match (&*event.f, event.kind) {
            ("add", EventType::Ok) => acknowledged.entry(key).or_default().push(&event.value),
            ("read", EventType::Invoke) => {
                due.insert(*client, acknowledged.get(key).cloned().unwrap_or_default());
            }
            ("read", EventType::Ok) => {
                let read: &[Value] =
                    if let Value::List(elements) = &event.value { elements } else { &[] };
                let due = due.remove(client).expect("it was begun");
                let lacks = due.into_iter().filter(|element| !read.contains(element));
                missed.extend(lacks.map(|element| format!("{element} in {event:?}")));
                reads += 1;
            }
            _ => {}
        }
    }
    (missed, reads)
}

/// Whichever client wrote it, and whichever node is asked.
#[test]
fn quorums_that_overlap_read_all_that_was_acknowledged() {
    let run = |store: &str, seed: u64| {
        let settings = eventual(store, "set", "partition,kill,link");
        let run = run_seed(&settings, seed, RecordOptions::NOTHING).expect("it runs");
        missed(&run.recorded.events)
    };
    for store in ["eventual:r=2,w=2", "eventual:r=3,w=1", "eventual:r=1,w=3"] {
        let mut all = 0;
        for seed in 1..=12 {
            let (missed, reads) = run(store, seed);
            assert_eq!(missed, [""; 0], "{store}, seed {seed}");
            all += reads;
        }
        assert!(all > 300, "{store}: {all} reads");
    }
    assert!((1..=12).any(|seed| !run("eventual", seed).0.is_empty()), "one node is no quorum");
}

/// Compares digests with the data that they stand for: convergence is judged by digests.
#[derive(Clone)]
struct Digests {
    alike: u64,
    different: u64,
}

impl Witness<Eventual> for Digests {
    fn noted(&mut self, node: NodeId, note: &Note, core: &Eventual) -> Result<(), Breach> {
        NoWitness.noted(node, note, core)
    }

    fn stepped(&mut self, _: NodeId, _: &Eventual) -> Result<(), Breach> {
        Ok(())
    }

    fn crashed(&mut self, _: NodeId) {}

    fn glanced(&mut self, cores: &[(NodeId, &Eventual)], _: bool) -> Result<(), Breach> {
        for pair in cores.windows(2) {
            let [(one, left), (other, right)] = pair else { continue };
            let alike = left.objects().eq(right.objects());
            if alike != (left.status().digest == right.status().digest) {
                return Err(Breach::new("digests", format!("{one} and {other}: alike is {alike}")));
            }
            *(if alike { &mut self.alike } else { &mut self.different }) += 1;
        }
        Ok(())
    }

    fn sightings(&self) -> Vec<(&'static str, u64)> {
        vec![("alike", self.alike), ("different", self.different)]
    }
}

struct Digested;

impl Subject for Digested {
    type Core = Eventual;
    type Witness = Digests;

    fn options(&self) -> Options {
        Options::default()
    }

    fn witness(&self) -> Digests {
        Digests { alike: 0, different: 0 }
    }
}

#[test]
fn digests_are_the_same_exactly_when_the_data_is() {
    let mut seen = BTreeMap::new();
    for (seed, work) in (1..=12).zip(["register", "delete", "set", "counter"].iter().cycle()) {
        let scenario = Scenario::generate(seed, &eventual("eventual", work, "partition,kill,link"));
        let recorded = Digested.simulate(&scenario, RecordOptions::NOTHING).expect("it runs");
        assert_eq!(recorded.breach, None, "seed {seed}, {work}");
        for (what, count) in recorded.sightings {
            *seen.entry(what).or_insert(0) += count;
        }
    }
    assert!(seen["alike"] > 20 && seen["different"] > 20, "{seen:?}");
}

/// The settings in which a mutant is hunted.
fn hunted(mutant: &Mutant) -> Settings {
    let store = Store::Eventual(Default::default()).hunted_with(mutant).to_string();
    let nodes = mutant.hunt.nodes;
    let settings = eventual(&store, mutant.hunt.workload, mutant.hunt.nemesis);
    let bug = Some(mutant.name.to_owned());
    Settings { profile: profile(&store, nodes), nodes, bug, ..settings }
}

/// The guarantees of the store that clients saw broken.
fn broken(run: &Seed) -> Vec<&str> {
    let rows = run.judged.results.guarantees.iter();
    let rows = rows.filter(|row| row.given && row.verdict == Kept::Violated);
    rows.map(|row| &*row.guarantee).collect()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn every_mutant_breaks_the_guarantee_that_it_names_and_no_control_any() {
    for mutant in mutants::table() {
        let settings = hunted(mutant);
        let run = |seed: u64| {
            let scenario = Scenario::generate(seed, &settings);
            run_scenario(&Unwatched, scenario, RecordOptions::NOTHING).expect("it runs")
        };
        match mutant.shows {
            Shows::Broken(guarantee) => {
                let is_seen = (1..=100).any(|seed| broken(&run(seed)).contains(&guarantee));
                assert!(is_seen, "{} escapes", mutant.name);
            }
            Shows::Nothing(_) => {
                for seed in 1..=seeds(15) {
                    assert_eq!(broken(&run(seed)), [""; 0], "{}, seed {seed}", mutant.name);
                }
            }
            Shows::Invariant(_) => {
                let is_seen = |seed| {
                    let scenario = Scenario::generate(seed, &settings);
                    let run = run_scenario(&Stores, scenario, RecordOptions::NOTHING);
                    run.expect("it runs").recorded.breach.is_some()
                };
                assert!((1..=100).any(is_seen), "{} escapes", mutant.name);
            }
            other => panic!("{} shows {other:?}, which nobody looks for here", mutant.name),
        }
    }
}
