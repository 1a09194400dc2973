//! Template for testing your own system from a Rust program. Run it with `cargo run`.
//!
//! Cargo.toml needs `rashomon-checker`, `rashomon-harness`, `rashomon-nemesis` and
//! `rashomon-report` from Rashomon's repository, and `tokio` with the features `macros`,
//! `rt-multi-thread` and `time`.
//!
//! The example store is an in-memory map. To test yours, start it in `System::start`, send it
//! requests in `Client::perform`, and inject faults in `Cluster::apply`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use rashomon_checker::history::Value;
use rashomon_harness::guarantees::Guarantees;
use rashomon_harness::operation::{Answer, Operation, Outcome};
use rashomon_harness::plan::Plan;
use rashomon_harness::run::Runner;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{
    Applied, BoxFuture, Client, Cluster, Profile, System, SystemError, Unsettled, Unsuitable,
};
use rashomon_nemesis::{Action, FaultKinds, Node};
use rashomon_report::internal::run::terminal::print;
use rashomon_report::save;

/// The system under test.
struct MySystem;

impl System for MySystem {
    fn name(&self) -> String {
        "mine".into()
    }

    /// Returns the supported cluster sizes and the default size.
    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        (1..=1, 1)
    }

    fn profile(&self, _nodes: u16) -> Result<Profile, Unsuitable> {
        Ok(Profile {
            name: self.name(),
            functions: &["read", "write", "cas"],
            // The faults that `Cluster::apply` supports, such as "kill,pause".
            faults: FaultKinds::default(),
            guarantees: Guarantees::linearizable(),
            has_leader: false,
            changes_members: false,
            hands_over: false,
            retries_safe: false,
            survives_disk_loss: true,
            trusts_clocks: false,
        })
    }

    fn start<'a>(
        &'a self,
        _plan: &'a Plan,
        _directory: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>> {
        Box::pin(async { Ok(Box::new(Store::default()) as Box<dyn Cluster>) })
    }
}

/// The running store. Put a timeout on every call that waits for it.
#[derive(Clone, Default)]
struct Store(Arc<Mutex<BTreeMap<String, Value>>>);

impl Cluster for Store {
    fn client(&self, _number: u16, _process: u64) -> Result<Box<dyn Client>, SystemError> {
        Ok(Box::new(self.clone()))
    }

    /// Injects or heals a fault.
    fn apply<'a>(
        &'a mut self,
        _action: &'a Action,
        _fault: Option<u64>,
        _ends: &'a [u64],
    ) -> BoxFuture<'a, Result<Applied, SystemError>> {
        Box::pin(async { Ok(Applied::default()) })
    }

    fn took_effect(&self, _faults: Vec<u64>) -> BoxFuture<'_, Vec<u64>> {
        Box::pin(async { Vec::new() })
    }

    /// Reports whether the nodes have recovered from the faults: all serve requests and agree.
    fn settled<'a>(&'a self, _nodes: &'a BTreeSet<Node>) -> BoxFuture<'a, Result<(), Unsettled>> {
        Box::pin(async { Ok(()) })
    }

    fn stop(self: Box<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async {})
    }
}

impl Client for Store {
    fn home(&self) -> Node {
        Node(1)
    }

    fn renew(&mut self, _process: u64) {}

    fn perform<'a>(&'a mut self, operation: &'a Operation) -> BoxFuture<'a, Answer> {
        Box::pin(async {
            let request = async { self.execute(operation) };
            let response = tokio::time::timeout(Duration::from_secs(1), request).await;
            // After a timeout the operation may have taken effect, so report `Info`, never `Fail`.
            let outcome = response.unwrap_or_else(|_| Outcome::Info("timeout".into()));
            Answer { outcome, node: Node(1) }
        })
    }
}

impl Store {
    fn execute(&self, operation: &Operation) -> Outcome {
        let (mut data, key) =
            (self.0.lock().expect("the lock is not poisoned"), operation.key_name());
        let found = data.get(&key).cloned().unwrap_or_default();
        match (&*operation.f, operation.expected_and_new()) {
            ("read", _) => return Outcome::Ok(found),
            ("write", _) => data.insert(key, operation.value.clone()),
            ("cas", Some((old, new))) if *old == found => data.insert(key, new.clone()),
            ("cas", _) => return Outcome::Mismatch { found: Some(found) },
            // `Fail` means that the operation definitely did not take effect.
            (f, _) => return Outcome::Fail(format!("there is no operation `{f}`")),
        };
        Outcome::Ok(operation.value.clone())
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let plan = Plan::new(MySystem.profile(1)?, 1, 7, Duration::from_secs(3));
    let directory = RunDir::create(Path::new("runs"), "mine", SystemTime::now())?;
    let judged = Runner::new(&MySystem, &plan).run(&directory).await?.judged;
    save(&judged, &directory)?;
    print!("{}", print(&judged.results));
    Ok(())
}
