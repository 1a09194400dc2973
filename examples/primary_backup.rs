//! Tests a user-written store, simulated and live: `cargo run --example primary_backup [live]`.
//!
//! The store is a naive primary-backup. `n1` handles every write, acknowledges it once it is on its
//! own disk, and replicates asynchronously. Every node serves reads, so reads can be stale. The
//! store depends only on [`rashomon_stores::replica`].
//!
//! By default the example simulates the store, finds a violation and shrinks it. With `live`, it
//! runs the same code as three processes under network partitions.

use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::{Duration, SystemTime};

use rashomon_harness::plan::Plan;
use rashomon_harness::results::Results;
use rashomon_harness::run::Runner;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::Profile;
use rashomon_nemesis::FaultPlan;
use rashomon_report::internal::run::terminal::print;
use rashomon_report::save;
use rashomon_simulator::explore::{ExploreOptions, explore_system};
use rashomon_simulator::shrink::{Shrunk, Size, shrink};
use rashomon_simulator::{Settings, Subject};
use rashomon_stores::kv::Store;
use rashomon_stores::node::Node;
use rashomon_stores::replica::{
    Effects, Input, NodeId, RecoverError, Refusal, Replica, Request, Role, Setup, Slot, Status,
    Time, Write,
};
use rashomon_stores::witness::NoInvariants;
use rashomon_systems::builtin::{CustomCore, node};
use serde::{Deserialize, Serialize};

/// A node's replicated state. `version` counts the writes applied to it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct State {
    version: u64,
    store: Store,
}

/// The protocol state machine of one node.
#[derive(Clone, Debug)]
pub(crate) struct PrimaryBackup {
    setup: Setup,
    state: State,
}

const PRIMARY: NodeId = NodeId(1);
const STATE_SLOT: Slot = Slot::Numbered(0, 0);
/// Interval at which the primary resends its state, in case messages were lost.
const RESEND_INTERVAL: Duration = Duration::from_millis(50);

impl PrimaryBackup {
    fn replicate(&self, out: &mut Effects<Self>) {
        for other in self.setup.members.iter().filter(|id| **id != PRIMARY) {
            out.send(*other, self.state.clone());
        }
    }

    fn persist_state(&self, out: &mut Effects<Self>) {
        out.persist(vec![Write::Put(STATE_SLOT, self.state.clone())]);
    }
}

impl Replica for PrimaryBackup {
    type Message = State;
    type Record = State;
    type Timer = ();
    type Note = String;
    type Options = ();

    fn recover(
        setup: Setup,
        (): (),
        disk: Vec<(Slot, State)>,
        now: Time,
        out: &mut Effects<Self>,
    ) -> Result<Self, RecoverError> {
        if setup.id == PRIMARY {
            out.set_timer((), now + RESEND_INTERVAL);
        }
        let state = disk.into_iter().next().map(|(_, state)| state).unwrap_or_default();
        Ok(PrimaryBackup { setup, state })
    }

    fn step(&mut self, now: Time, input: Input<Self>, out: &mut Effects<Self>) {
        match input {
            Input::Message { message, .. } if message.version > self.state.version => {
                self.state = message;
                self.persist_state(out);
            }
            Input::Request { id, request: Request::Read(key) } => {
                out.reply(id, Ok(rashomon_stores::kv::Output::Value(self.state.store.get(&key))));
            }
            Input::Request { id, request: Request::Write(_) } if self.setup.id != PRIMARY => {
                out.reply(id, Err(Refusal::NotLeader { leader: Some(PRIMARY) }));
            }
            Input::Request { id, request: Request::Write(command) } => {
                let output = self.state.store.apply(&command);
                self.state.version += 1;
                self.persist_state(out);
                out.reply(id, Ok(output));
                self.replicate(out);
            }
            Input::Timer(()) => {
                self.replicate(out);
                out.set_timer((), now + RESEND_INTERVAL);
            }
            Input::Request { id, request: Request::Admin(_) } => {
                out.reply(id, Err(Refusal::Inapplicable { why: "the members are fixed".into() }));
            }
            Input::Request { id, request: Request::Causal { .. } } => {
                out.reply(id, Err(Refusal::no_contexts()));
            }
            Input::Request { id, request: Request::Transaction(_) } => {
                out.reply(id, Err(Refusal::no_transactions()));
            }
            Input::Message { .. } | Input::Stored(_) => {}
        }
    }

    fn status(&self) -> Status {
        let State { version, .. } = self.state;
        Status {
            id: self.setup.id,
            role: if self.setup.id == PRIMARY { Role::Leader } else { Role::Follower },
            term: 1,
            leader: Some(PRIMARY),
            last_index: version,
            commit_index: version,
            applied_index: version,
            elections_started: 0,
            elections_won: 0,
            leader_changes: 0,
            writes_proposed: version,
            reads_served: 0,
            digest: 0,
            voters: self.setup.members.clone(),
            learners: Vec::new(),
            snapshot_index: 0,
        }
    }
}

/// Adapter that lets the simulator run the store.
#[derive(Debug)]
pub(crate) struct NaiveStore;

impl Subject for NaiveStore {
    type Core = PrimaryBackup;
    type Witness = NoInvariants;

    fn options(&self) {}

    fn witness(&self) -> NoInvariants {
        NoInvariants
    }
}

/// Searches for a seed with a violation, and shrinks its scenario.
pub(crate) fn find_and_shrink() -> Result<Shrunk, Box<dyn std::error::Error>> {
    let settings = Settings {
        profile: NaiveStore.profile("primary-backup", 3),
        bug: None,
        workload: Default::default(),
        nemesis: "all".parse()?,
        schedule: None,
        swarm: false,
        choices: None,
        nodes: 3,
        concurrency: 6,
        rate: 100.0,
        time_limit: Duration::from_secs(10),
    };
    let (stop, done) = (AtomicBool::new(false), AtomicU64::new(0));
    let options = ExploreOptions { jobs: 2, keep_going: false, stop: &stop, done: &done };
    let found = explore_system(&NaiveStore, &settings, 1..=100, options)?;
    let first = found.first.ok_or("no violation in a hundred seeds")?;
    println!("seed {}: {}\n", first.seed, first.judged.results.why);
    Ok(shrink(&NaiveStore, first.scenario, 5_000)?.ok_or("the violation did not reproduce")?)
}

/// Tests the store on real processes, and returns the results.
pub(crate) async fn test_live(runs: &Path) -> Result<Results, Box<dyn std::error::Error>> {
    let profile = Profile { has_leader: true, ..NaiveStore.profile("primary-backup", 3) };
    let system = CustomCore { profile: profile.clone(), nodes: 3..=3 };
    let partitions = FaultPlan::Given(
        "at 1s cut n1 | n2, n3; at 3s heal; at 4s cut n1, n2 | n3; at 6s heal".parse()?,
    );
    let plan = Plan { faults: partitions, ..Plan::new(profile, 3, 1, Duration::from_secs(7)) };
    let directory = RunDir::create(runs, "primary-backup", SystemTime::now())?;
    let judged = Runner::new(&system, &plan).run(&directory).await?.judged;
    save(&judged, &directory)?;
    Ok(judged.results)
}

/// Runs the simulated or the live test, and prints the violation.
pub(crate) fn main() -> Result<(), Box<dyn std::error::Error>> {
    // A live run starts its nodes by running this binary again.
    if let Some(config) = node::requested() {
        let start = async |config| Node::start_core::<PrimaryBackup>(config, ()).await;
        return Ok(node::serve(&config, start)?);
    }
    if std::env::args().nth(1).is_some_and(|word| word == "live") {
        let runtime = tokio::runtime::Runtime::new()?;
        println!("{}", print(&runtime.block_on(test_live(Path::new("runs")))?));
        return Ok(());
    }
    let shrunk = find_and_shrink()?;
    let (from, to) = (shrunk.from, Size::of(&shrunk.run.scenario));
    println!("shrunk from {} operations and {} faults", from.operations, from.faults);
    println!("         to {} operations and {} faults:\n", to.operations, to.faults);
    println!("{}", shrunk.run.scenario.to_toml());
    println!("{}", shrunk.run.judged.results.why);
    Ok(())
}
