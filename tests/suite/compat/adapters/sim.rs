//! Tests of the deprecated API for simulated runs, their checks and their reports.

use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use rashomon::campaign::judge::judge_events;
use rashomon::campaign::plan::WorkloadName;
use rashomon::compare::contest::{self, Entry};
use rashomon::compare::plan::Common;
use rashomon::contract::{Contract, Judgement};
use rashomon::report::{OperationLine, html};
use rashomon::sim::explore::{Manner, explore_of};
use rashomon::sim::invariants::RaftWitness;
use rashomon::sim::shrink::shrink;
use rashomon::sim::verdict::{run_scenario, run_seed};
use rashomon::sim::witness::{Breach, Promise, Records, Witness};
use rashomon::sim::{Scenario, Settings, Stores, Subject, System, Telling};
use rashomon_checker::consistency::Options;
use rashomon_harness::judge::Scope;
use rashomon_simulator as current;
use rashomon_stores::raft::message::Message;
use rashomon_stores::raft::{self, Note, Raft, ReadMode};
use rashomon_stores::replica::NodeId;

fn settings(store: &str, nodes: u16) -> Settings {
    Settings {
        store: store.into(),
        bug: None,
        reads: ReadMode::default(),
        workload: WorkloadName::Register,
        nemesis: "none".parse().unwrap(),
        schedule: None,
        swarm: false,
        nodes,
        concurrency: 2,
        rate: 30.0,
        time_limit: Duration::from_secs(1),
    }
}

#[test]
fn old_and_new_settings_give_the_same_run() {
    let nemesis = "network".parse().unwrap();
    let old = Settings { reads: ReadMode::Lease, nemesis, ..settings("raft", 3) };
    let new = current::Settings {
        profile: current::Simulated::profile(&Stores, "raft:reads=lease", 3).unwrap(),
        bug: None,
        workload: old.workload,
        nemesis: "link".parse().unwrap(),
        schedule: None,
        swarm: false,
        nodes: old.nodes,
        concurrency: old.concurrency,
        rate: old.rate,
        time_limit: old.time_limit,
        choices: None,
    };
    let expected = current::verdict::run_seed(&new, 1, Telling::NOTHING).unwrap();
    let run = run_seed(&old, 1, Telling::NOTHING).unwrap();
    assert_eq!(run.recorded.events, expected.recorded.events);
    assert_eq!(run.judged.results.verdict, expected.judged.results.verdict);
    assert_eq!(*Scenario::generate(1, &old), expected.scenario);
    assert_eq!(old.command(1), new.command(1));
}

#[test]
fn local_reads_must_still_be_linearizable() {
    let scenario =
        Scenario::generate(1, &Settings { reads: ReadMode::Local, ..settings("raft", 3) });
    assert_eq!(scenario.contract(), Contract::strong());
    let run = run_scenario(&Stores, scenario, Telling::NOTHING).unwrap();
    assert!(run.judged.results.promises_linearizable());
}

#[test]
fn an_invalid_store_is_an_error() {
    assert!(run_seed(&settings("no-such-store", 3), 1, Telling::NOTHING).is_err());
    assert!(run_seed(&settings("single", 3), 1, Telling::NOTHING).is_err());
}

/// Raft, observed by a [`Counter`]. If `fails` is set, the run ends with an invariant violation.
struct CountedRaft {
    fails: bool,
}

/// An invariant checker that counts the promises a node sends while it has records on disk. It does
/// not implement `Clone`.
struct Counter {
    inner: RaftWitness,
    promises: u64,
    fails: bool,
}

impl Subject for CountedRaft {
    type Core = Raft;
    type Witness = Counter;

    fn options(&self) -> raft::Options {
        raft::Options::default()
    }

    fn witness(&self) -> Counter {
        Counter { inner: RaftWitness::default(), promises: 0, fails: self.fails }
    }
}

impl Witness<Raft> for Counter {
    fn noted(&mut self, node: NodeId, note: &Note, core: &Raft) -> Result<(), Breach> {
        self.inner.noted(node, note, core)
    }

    fn stepped(&mut self, node: NodeId, core: &Raft) -> Result<(), Breach> {
        self.inner.stepped(node, core)
    }

    fn is_promise(message: &Message) -> bool {
        RaftWitness::is_promise(message)
    }

    fn said(&mut self, promise: &Promise<Message>) {
        self.inner.said(promise);
    }

    fn promised(
        &mut self,
        promise: &Promise<Message>,
        core: &Raft,
        disk: &Records<Raft>,
    ) -> Result<(), Breach> {
        self.promises += u64::from(disk.first_key_value().is_some());
        self.inner.promised(promise, core, disk)
    }

    fn recovered(&mut self, node: NodeId, core: &Raft) -> Result<(), Breach> {
        self.inner.recovered(node, core)
    }

    fn crashed(&mut self, node: NodeId) {
        self.inner.crashed(node);
    }

    fn glanced(&mut self, cores: &[(NodeId, &Raft)], whole: bool) -> Result<(), Breach> {
        if self.fails && whole {
            return Err(Breach::new("test", "as requested"));
        }
        self.inner.glanced(cores, whole)
    }

    fn sightings(&self) -> Vec<(&'static str, u64)> {
        vec![("promises", self.promises)]
    }
}

#[test]
fn a_deprecated_invariant_checker_observes_the_run() {
    let scenario = Scenario::generate(1, &settings("raft", 3));
    let recorded = CountedRaft { fails: false }.simulate(&scenario, Telling::NOTHING).unwrap();
    assert_eq!(recorded.breach, None);
    assert!(recorded.sightings.iter().any(|(what, count)| *what == "promises" && *count > 0));
}

#[test]
fn a_deprecated_subject_can_be_explored_and_shrunk() {
    let (subject, stop, done) =
        (CountedRaft { fails: true }, AtomicBool::new(false), AtomicU64::new(0));
    let manner = Manner { jobs: 1, keep_going: false, stop: &stop, done: &done };
    let found = explore_of(&subject, &settings("custom", 3), 1..=2, manner).unwrap();
    assert_eq!(found.violations, [1]);
    let shrunk = shrink(&subject, found.first.unwrap().scenario, 3).unwrap().unwrap();
    assert_eq!(shrunk.run.recorded.breach.unwrap().invariant, "test");
}

#[test]
fn events_are_checked_against_all_guarantees_on_request() {
    let run = run_seed(&settings("eventual", 3), 1, Telling::NOTHING).unwrap();
    let (plan, events) = (&run.judged.results.plan, &run.recorded.events);
    let recovery = || run.recorded.recovery.clone();
    let contract = &Contract::of("eventual", 3);
    for all in [false, true] {
        let old = judge_events(plan, events, recovery(), all).unwrap();
        let scope = Scope { all, ..Scope::live() };
        let new = rashomon_harness::judge::judge_events(plan, events, recovery(), &scope).unwrap();
        assert_eq!(old.results.guarantees, new.results.guarantees);

        let judgement = Judgement { contract, curious: all, options: &Options::default() };
        let rows = judgement.rows(&old.history, None);
        assert_eq!(rows.iter().filter(|row| row.given).count(), contract.promises.len());
        assert_eq!(rows.iter().any(|row| !row.given), all);
    }
}

#[test]
fn a_page_is_rendered_from_operation_lines() {
    let judged = run_seed(&settings("single", 1), 1, Telling::NOTHING).unwrap().judged;
    let history = &judged.history;
    let lines: Vec<_> =
        history.operations().map(|it| OperationLine::of(history, it.id())).collect();
    let operations = rashomon_report::html::Operations::of(history, None);
    let expected = rashomon_report::html::render(&judged.results, &operations);
    assert!(html::render(&judged.results, &lines) == expected);
}

#[test]
fn entries_are_compared_by_their_own_settings() {
    let common = Common {
        workload: WorkloadName::Register,
        nemesis: "none".parse().unwrap(),
        schedule: None,
        roam: false,
        nodes: 3,
        concurrency: 2,
        rate: 20.0,
        time_limit_s: 1.0,
        operation_timeout_ms: 200,
        seed: 1,
        runs: 1,
    };
    let entry = |name: &str, expect| Entry { contestant: name.parse().unwrap(), expect };
    let entries = [entry("single", None), entry("raft:reads=local", Some(Contract::strong()))];
    let standings = contest::simulate(&common, &entries, None).unwrap();
    let summary: Vec<_> =
        standings.iter().map(|it| (&*it.name, it.nodes, it.guarantees.linearizable)).collect();
    assert_eq!(summary, [("single", 1, true), ("raft:reads=local", 3, true)]);
}
