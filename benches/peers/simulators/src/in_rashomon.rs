//! The heartbeat benchmark in Rashomon's simulator, using Raft.

use std::error::Error;
use std::time::Duration;

use rashomon_simulator::internal::output::recorded::RecordOptions;
use rashomon_simulator::{Scenario, Settings, Simulated, Subject};
use rashomon_stores::internal::invariants::RaftInvariants;
use rashomon_stores::internal::raft::{Options, Raft};

use crate::{HEARTBEAT, NODES};

struct RaftHeartbeatSubject;

impl Subject for RaftHeartbeatSubject {
    type Core = Raft;
    type Witness = RaftInvariants;

    fn options(&self) -> Options {
        Options { heartbeat: HEARTBEAT, ..Options::default() }
    }

    fn witness(&self) -> RaftInvariants {
        RaftInvariants::default()
    }
}

/// Simulates `time` of virtual time, and returns the number of messages delivered.
pub(crate) fn simulate(time: Duration) -> Result<u64, Box<dyn Error>> {
    let settings = Settings {
        profile: Subject::profile(&RaftHeartbeatSubject, "raft", NODES),
        bug: None,
        workload: Default::default(),
        nemesis: Default::default(),
        schedule: None,
        swarm: false,
        choices: None,
        nodes: NODES,
        concurrency: 1,
        // Keep the rate of client requests negligible compared with the heartbeats.
        rate: 0.1,
        time_limit: time,
    };
    let recorded =
        RaftHeartbeatSubject.simulate(&Scenario::generate(1, &settings), RecordOptions::NOTHING)?;
    Ok(recorded.traffic.delivered)
}
