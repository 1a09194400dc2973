//! Tests how a run is repeated if its simulated system exists only in the user's program.

use std::time::Duration;

use rashomon_harness::system::Profile;
use rashomon_simulator::internal::output::recorded::{RecordOptions, Recorded};
use rashomon_simulator::internal::system::{SimError, Stores};
use rashomon_simulator::internal::verdict::check::run_system_seed;
use rashomon_simulator::{Scenario, Settings, Simulated};

use crate::support::TestDir;

/// A user's system that has the name of a built-in store.
struct OwnRaft;

impl Simulated for OwnRaft {
    fn profile(&self, name: &str, nodes: u16) -> Result<Profile, SimError> {
        Stores.profile(name, nodes)
    }

    fn simulate(&self, scenario: &Scenario, record: RecordOptions) -> Result<Recorded, SimError> {
        Stores.simulate(scenario, record)
    }
}

#[test]
fn again_names_the_test_instead_of_running_a_built_in_store() {
    let settings = Settings {
        profile: OwnRaft.profile("raft", 3).expect("a profile"),
        bug: None,
        workload: Default::default(),
        nemesis: "none".parse().expect("valid fault kinds"),
        schedule: None,
        swarm: false,
        choices: None,
        nodes: 3,
        concurrency: 2,
        rate: 20.0,
        time_limit: Duration::from_secs(2),
    };
    let dir = TestDir::new();
    let mut run = run_system_seed(&OwnRaft, &settings, 1, RecordOptions::NOTHING).expect("a run");
    let directory = run.write(dir.path()).expect("the run is written");
    rashomon_report::save(&run.judged, &directory).expect("the report is saved");

    let refused = dir.rashomon(&["again", directory.path().to_str().expect("a path")]);
    assert_eq!(refused.code(), Some(2), "{}", refused.full_output());
    let filter =
        "--exact simulation::own_system::again_names_the_test_instead_of_running_a_built_in_store";
    assert!(refused.stderr.contains(filter), "{}", refused.stderr);
}
