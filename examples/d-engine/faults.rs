//! Tests d-engine, a Raft store from crates.io, under faults inside `#[tokio::test]`:
//! `cargo test -- --nocapture`.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use d_engine::{
    ClientApi, ClientApiResult, EmbeddedEngine, ErrorCode, FileStateMachine, FileStorageEngine,
};
use rashomon_checker::VerdictKind;
use rashomon_harness::embedded::{Attempt, Embedded, InProcess, Setup, StartError};
use rashomon_harness::operation::Operation;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::Runner;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::System;
use rashomon_nemesis::FaultPlan;

/// One node. If `STALE` is set, it serves reads from its local replica.
struct Engine<const STALE: bool>(EmbeddedEngine);

impl<const STALE: bool> Embedded for Engine<STALE> {
    const NAME: &str = "d-engine";

    async fn start(Setup { node, address, mut peers, data }: Setup) -> Result<Self, StartError> {
        let mut config = format!("[raft.snapshot]\nsnapshots_dir = {:?}\n", data.join("snapshots"));
        config += &format!("[cluster]\nnode_id = {}\nlisten_address = '{address}'\n", node.0);
        config += &format!("db_root_dir = {data:?}\nlog_dir = {data:?}\n");
        peers.insert(node, address);
        for (node, address) in peers {
            // Role 1 is follower, and status 3 is active.
            config += "[[cluster.initial_cluster]]\nrole = 1\nstatus = 3\n";
            config += &format!("id = {}\naddress = '{address}'\n", node.0);
        }
        let file = data.join("config.toml");
        std::fs::write(&file, config)?;
        let log = Arc::new(FileStorageEngine::new(data.join("log"))?);
        let state = Arc::new(FileStateMachine::new(data.join("state")).await?);
        Ok(Engine(EmbeddedEngine::start_custom(log, state, file.to_str()).await?))
    }

    async fn perform(&self, operation: &Operation) -> Attempt {
        self.execute(operation).await.unwrap_or_else(|error| match error.code() {
            ErrorCode::NotLeader => Attempt::Elsewhere { leader: None, why: error.to_string() },
            _ => Attempt::Unsure(error.to_string()),
        })
    }

    fn leads(&self) -> Option<u64> {
        self.0.leader_info().filter(|_| self.0.is_leader()).map(|leader| leader.term)
    }
}

impl<const STALE: bool> Engine<STALE> {
    async fn execute(&self, operation: &Operation) -> ClientApiResult<Attempt> {
        let (client, key) = (self.0.client(), operation.key_name());
        if operation.is_read() {
            let found = if STALE {
                client.get_eventual(key).await?
            } else {
                client.get_linearizable(key).await?
            };
            let value = serde_json::from_slice(found.as_deref().unwrap_or(b"null"));
            return Ok(Attempt::Done(value.unwrap_or_else(|_| "not a number".into())));
        }
        if let Some((old, new)) = operation.expected_and_new() {
            if !client.compare_and_swap(key, Some(old.to_string()), new.to_string()).await? {
                return Ok(Attempt::Mismatch { found: None });
            }
        } else {
            client.put(key, operation.value.to_string()).await?;
        }
        Ok(Attempt::Done(operation.value.clone()))
    }
}

/// Runs three nodes and ten clients for ten seconds, saves a report in `runs/` and returns the
/// verdict.
async fn verdict<E: Embedded>(schedule: &str) -> Result<VerdictKind, StartError> {
    let system = InProcess::<E>::default();
    let mut plan = Plan::new(system.profile(3)?, 3, 1, Duration::from_secs(10));
    plan.faults = FaultPlan::Given(schedule.parse()?);
    let directory = RunDir::create(Path::new("runs"), E::NAME, SystemTime::now())?;
    let judged = Runner::new(&system, &plan).run(&directory).await?.judged;
    rashomon_report::save(&judged, &directory)?;
    println!("{}", rashomon_report::terminal::print(&judged.results));
    Ok(judged.results.verdict)
}

const FAULTS: &str =
    "at 1s cut leader | rest for 2s; at 4s pause leader for 2s; at 7s kill leader for 1s";

#[tokio::test]
async fn it_is_linearizable() -> Result<(), StartError> {
    assert_eq!(verdict::<Engine<false>>(FAULTS).await?, VerdictKind::Valid);
    Ok(())
}

#[tokio::test]
async fn eventual_reads_violate_linearizability() -> Result<(), StartError> {
    assert_eq!(verdict::<Engine<true>>(FAULTS).await?, VerdictKind::Violation);
    Ok(())
}
