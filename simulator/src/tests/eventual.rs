//! Tests that the eventual store's guarantees hold in simulation, and that each planted bug
//! violates the guarantee named in its catalogue entry.

use std::collections::BTreeMap;

use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::{Event, EventType, Process};
use rashomon_checker::internal::verdict::guarantees::Status;
use rashomon_stores::internal::catalogue::Store;
use rashomon_stores::internal::eventual::events::Note;
use rashomon_stores::internal::eventual::{Eventual, Options, mutants};
use rashomon_stores::internal::mutant::{BugSymptom, Mutant};
use rashomon_stores::replica::{NodeId, Replica};
use rashomon_stores::witness::{InvariantChecker, InvariantViolation, NoInvariants};

use super::{explore_seeds, profile, seeds, settings, workload};
use crate::faults::random_faults::RandomFault;
use crate::output::recorded::RecordOptions;
use crate::scenario::Scenario;
use crate::scenario::settings::Settings;
use crate::system::{Simulated, Stores, StoresWithoutInvariants, Subject};
use crate::verdict::CheckedRun;
use crate::verdict::check::{run_scenario, run_seed};

#[test]
fn bit_rot_never_destroys_a_node_that_a_quorum_needs() {
    let mut with_bit_rot = 0;
    for nodes in 1..=5 {
        for (reads, writes) in (1..=nodes).flat_map(|r| (1..=nodes).map(move |w| (r, w))) {
            let store = format!("eventual:r={reads},w={writes}");
            let settings = Settings {
                profile: profile(&store, nodes),
                nodes,
                rate: 1.0,
                ..eventual_settings("eventual", "register", "disk")
            };
            let has_bit_rot = (1..=8).any(|seed| {
                let environment = Scenario::generate(seed, &settings).environment;
                environment.every.interval(RandomFault::BitRot).is_some()
            });
            let survivors = nodes / 2 + 1;
            assert!(!has_bit_rot || reads.max(writes) <= survivors, "{store} on {nodes} nodes");
            with_bit_rot += usize::from(has_bit_rot);
        }
    }
    assert!(with_bit_rot > 0);
}

fn eventual_settings(store: &str, workload_name: &str, nemesis: &str) -> Settings {
    let settings = settings(workload(workload_name), nemesis, None);
    Settings { profile: profile(store, 3), nodes: 3, ..settings }
}

#[test]
#[ignore = "slow tier"]
fn every_variant_satisfies_its_guarantees_and_converges() {
    let all = &["register", "delete", "set", "counter"][..];
    // Sets and counters never return concurrent versions (siblings), so test that setting only with
    // registers.
    let values = &all[..2];
    let (mut crashes, mut sometimes) = (0, BTreeMap::new());
    for (store, workload_names) in [
        ("eventual", all),
        ("eventual:handoff=off", all),
        ("eventual:sessions", all),
        ("eventual:siblings", values),
        ("eventual:siblings,sessions", values),
        ("eventual:r=2,w=2", all),
        ("eventual:siblings,r=2,w=2", values),
    ] {
        for workload_name in workload_names {
            let found =
                explore_seeds(&eventual_settings(store, workload_name, "all"), seeds(12), 2, true);
            let why = found.first.map(|run| run.judged.results.why);
            assert_eq!((found.violations.len(), why), (0, None), "{store}, {workload_name}");
            assert!(found.unknown.is_empty(), "{store}, {workload_name}: {:?}", found.unknown);
            crashes += found.coverage.fault_stats.crashes_with_loss;
            for (name, count) in found.coverage.sometimes {
                *sometimes.entry(name).or_insert(0) += count;
            }
        }
    }
    assert!(crashes > 0, "no crash lost anything");
    for name in ["differences found", "deleted keys collected", "concurrent values kept"] {
        assert!(sometimes[name] > 0, "no occurrence of {name}: {sometimes:?}");
    }
}

/// Returns the elements that a read missed although they were acknowledged before it was invoked,
/// and the number of reads.
fn missed_writes(events: &[Event]) -> (Vec<String>, usize) {
    let mut acknowledged: BTreeMap<&Value, Vec<&Value>> = BTreeMap::new();
    let mut required: BTreeMap<u64, Vec<&Value>> = BTreeMap::new();
    let (mut missed, mut reads) = (Vec::new(), 0);
    for event in events {
        let (Process::Client(client), Some(key)) = (&event.process, &event.key) else { continue };
        match (&*event.f, event.kind) {
            ("add", EventType::Ok) => acknowledged.entry(key).or_default().push(&event.value),
            ("read", EventType::Invoke) => {
                required.insert(*client, acknowledged.get(key).cloned().unwrap_or_default());
            }
            ("read", EventType::Ok) => {
                let read: &[Value] =
                    if let Value::List(elements) = &event.value { elements } else { &[] };
                let required = required.remove(client).expect("the read was invoked");
                let missing = required.into_iter().filter(|element| !read.contains(element));
                missed.extend(missing.map(|element| format!("{element} in {event:?}")));
                reads += 1;
            }
            _ => {}
        }
    }
    (missed, reads)
}

/// Reads must see all acknowledged writes, regardless of which client wrote and which node serves
/// the read.
#[test]
#[ignore = "gate"]
fn overlapping_quorums_read_all_acknowledged_writes() {
    let run = |store: &str, seed: u64| {
        let settings = eventual_settings(store, "set", "partition,kill,link");
        let run = run_seed(&settings, seed, RecordOptions::NOTHING).expect("the run completes");
        missed_writes(&run.recorded.events)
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
    assert!((1..=12).any(|seed| !run("eventual", seed).0.is_empty()), "r=1,w=1 misses writes");
}

/// Replays the history of a single client on a map, up to its first indeterminate operation, which
/// ends its session. Returns the results that differ from the map's, and the number of
/// compare-and-sets.
fn stale_results(events: &[Event]) -> (Vec<&Event>, usize) {
    let mut registers: BTreeMap<&Value, &Value> = BTreeMap::new();
    let (mut stale, mut compared) = (Vec::new(), 0);
    let mut expected = &Value::Nil;
    for event in events {
        let (Process::Client(_), Some(key)) = (&event.process, &event.key) else { continue };
        let register = registers.entry(key).or_insert(&Value::Nil);
        let is_current = match (&*event.f, event.kind, &event.value) {
            (_, EventType::Info, _) => break,
            ("read", EventType::Ok, value) => value == *register,
            ("write" | "delete", EventType::Ok, value) => {
                *register = value;
                true
            }
            ("cas", EventType::Ok, Value::List(pair)) => {
                compared += 1;
                std::mem::replace(register, &pair[1]) == &pair[0]
            }
            ("cas", EventType::Invoke, Value::List(pair)) => {
                expected = &pair[0];
                true
            }
            ("cas", EventType::Ok, Value::Bool(false)) => {
                compared += 1;
                *register != expected
            }
            _ => true,
        };
        stale.extend((!is_current).then_some(event));
    }
    (stale, compared)
}

/// With sessions, a client that is alone cannot tell the replicas apart. That includes its
/// compare-and-sets, whether they succeed or fail.
#[test]
fn a_lone_client_that_roams_sees_one_copy_with_sessions() {
    let run = |store: &str, workload_name: &str| {
        let settings =
            Settings { concurrency: 1, ..eventual_settings(store, workload_name, "link") };
        let (mut all_stale, mut all_compared) = (Vec::new(), 0);
        for seed in 1..=seeds(60) {
            let scenario = Scenario { roam: true, ..Scenario::generate(seed, &settings) };
            let recorded =
                Stores.simulate(&scenario, RecordOptions::NOTHING).expect("the run completes");
            let (stale, compared) = stale_results(&recorded.events);
            all_stale.extend(stale.iter().map(|event| format!("seed {seed}: {event:?}")));
            all_compared += compared;
        }
        assert!(all_compared > 200, "{store}, {workload_name}: {all_compared} compare-and-sets");
        all_stale
    };
    for workload_name in ["register", "delete"] {
        for store in ["eventual:sessions", "eventual:siblings,sessions", "eventual:sessions,r=2"] {
            assert_eq!(run(store, workload_name), [""; 0], "{store}, {workload_name}");
        }
        let is_cas = |stale: &String| stale.contains(r#"f: "cas""#);
        assert!(run("eventual", workload_name).iter().any(is_cas), "no stale {workload_name}");
    }
}

/// Checks that two nodes have equal digests exactly when they have equal data. The convergence
/// check relies on this.
#[derive(Clone)]
struct DigestChecker {
    equal: u64,
    different: u64,
}

impl InvariantChecker<Eventual> for DigestChecker {
    fn noted(
        &mut self,
        node: NodeId,
        note: &Note,
        core: &Eventual,
    ) -> Result<(), InvariantViolation> {
        NoInvariants.noted(node, note, core)
    }

    fn stepped(&mut self, _: NodeId, _: &Eventual) -> Result<(), InvariantViolation> {
        Ok(())
    }

    fn crashed(&mut self, _: NodeId) {}

    fn glanced(
        &mut self,
        cores: &[(NodeId, &Eventual)],
        _: bool,
    ) -> Result<(), InvariantViolation> {
        for pair in cores.windows(2) {
            let [(one, left), (other, right)] = pair else { continue };
            let equal = left.objects().eq(right.objects());
            if equal != (left.status().digest == right.status().digest) {
                return Err(InvariantViolation::new(
                    "digests",
                    format!("{one} and {other}: equal data: {equal}"),
                ));
            }
            *(if equal { &mut self.equal } else { &mut self.different }) += 1;
        }
        Ok(())
    }

    fn sightings(&self) -> Vec<(&'static str, u64)> {
        vec![("alike", self.equal), ("different", self.different)]
    }
}

struct DigestSubject;

impl Subject for DigestSubject {
    type Core = Eventual;
    type Witness = DigestChecker;

    fn options(&self) -> Options {
        Options::default()
    }

    fn witness(&self) -> DigestChecker {
        DigestChecker { equal: 0, different: 0 }
    }
}

#[test]
fn digests_are_equal_exactly_when_the_data_is_equal() {
    let mut seen = BTreeMap::new();
    for (seed, workload_name) in
        (1..=12).zip(["register", "delete", "set", "counter"].iter().cycle())
    {
        let scenario = Scenario::generate(
            seed,
            &eventual_settings("eventual", workload_name, "partition,kill,link"),
        );
        let recorded =
            DigestSubject.simulate(&scenario, RecordOptions::NOTHING).expect("the run completes");
        assert_eq!(recorded.breach, None, "seed {seed}, {workload_name}");
        for (name, count) in recorded.sightings {
            *seen.entry(name).or_insert(0) += count;
        }
    }
    assert!(seen["alike"] > 20 && seen["different"] > 20, "{seen:?}");
}

/// Returns the settings that the bug catalogue recommends for finding the planted bug `mutant`.
fn settings_that_expose(mutant: &Mutant) -> Settings {
    let store = Store::Eventual(Default::default()).with_settings_for(mutant).to_string();
    let nodes = mutant.hunt.nodes;
    let settings = eventual_settings(&store, mutant.hunt.workload, mutant.hunt.nemesis);
    let bug = Some(mutant.name.to_owned());
    Settings { profile: profile(&store, nodes), nodes, bug, ..settings }
}

/// Returns the claimed guarantees that the history violates.
fn violated_guarantees(run: &CheckedRun) -> Vec<&str> {
    let rows = run.judged.results.guarantees.iter();
    let rows = rows.filter(|row| row.given && row.verdict == Status::Violated);
    rows.map(|row| &*row.guarantee).collect()
}

#[test]
#[ignore = "slow tier"]
fn planted_bugs_violate_their_guarantee_and_harmless_mutations_do_not() {
    for mutant in mutants::table() {
        let settings = settings_that_expose(mutant);
        let run = |seed: u64| {
            let scenario = Scenario::generate(seed, &settings);
            run_scenario(&StoresWithoutInvariants, scenario, RecordOptions::NOTHING)
                .expect("the run completes")
        };
        match mutant.shows {
            BugSymptom::Broken(guarantee) => {
                let is_seen =
                    (1..=100).any(|seed| violated_guarantees(&run(seed)).contains(&guarantee));
                assert!(is_seen, "{} was not detected", mutant.name);
            }
            BugSymptom::Nothing(_) => {
                for seed in 1..=seeds(15) {
                    assert_eq!(
                        violated_guarantees(&run(seed)),
                        [""; 0],
                        "{}, seed {seed}",
                        mutant.name
                    );
                }
            }
            BugSymptom::Invariant(_) => {
                let is_seen = |seed| {
                    let scenario = Scenario::generate(seed, &settings);
                    let run = run_scenario(&Stores, scenario, RecordOptions::NOTHING);
                    run.expect("the run completes").recorded.breach.is_some()
                };
                assert!((1..=100).any(is_seen), "{} was not detected", mutant.name);
            }
            other => panic!("{} shows {other:?}, which this test does not handle", mutant.name),
        }
    }
}
