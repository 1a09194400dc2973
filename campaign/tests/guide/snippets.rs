//! The manual's Rust snippets that are fragments, each in the code that it assumes. Those that need
//! no store or file of the reader's also run.

use std::error::Error;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, SystemTime};

use rashomon::prelude::*;

use crate::surroundings::{BasicNode, ChangeMembers, Command, MyNode, Op, Raft, Stream};

impl Embedded for MyNode {
    const NAME: &str = "my-store";

    async fn start(setup: Setup) -> Result<Self, StartError> {
        let raft = Raft;
        let founders: Vec<Node> = setup.initial_members().collect();
        if setup.node == founders[0] && !raft.is_initialized().await? {
            raft.initialize(founders).await?;
        }
        Ok(MyNode { raft, inbox: std::sync::mpsc::channel().0 })
    }

    const RETRIES_SAFE: bool = true;

    async fn perform(&self, operation: &Operation) -> Attempt {
        let session = rashomon::Session::current().unwrap();
        self.propose(Command { session: session.id(), request: session.request(), operation: operation.clone() }).await
    }

    const ADMIN_ACTIONS: &[&str] = &["add", "remove", "transfer", "snapshot"];

    async fn admin(&self, action: &str, node: Node) -> Result<(), StartError> {
        match action {
            "add" => {
                self.raft.add_learner(node.0, BasicNode::default(), true).await?;
                self.raft.change_membership(ChangeMembers::AddVoterIds([node.0].into()), false).await?;
            }
            "remove" => {
                self.raft.change_membership(ChangeMembers::RemoveVoters([node.0].into()), false).await?;
                self.raft.change_membership(ChangeMembers::RemoveNodes([node.0].into()), false).await?;
            }
            "transfer" => self.raft.trigger().transfer_leader(node.0).await?,
            "snapshot" => self.raft.trigger().snapshot().await?,
            _ => unreachable!(),
        }
        Ok(())
    }
}

impl MyNode {
    #[expect(dead_code, reason = "it is only compiled")]
    async fn perform_with_token(&self, operation: &Operation) -> Attempt {
        let token = rashomon::Session::current().unwrap().state::<AtomicU64>();
        self.wait_until_applied(token.load(Relaxed)).await;
        let (result, version) = self.execute(operation);
        token.fetch_max(version, Relaxed);
        result
    }
}

#[expect(dead_code, reason = "it is only compiled")]
async fn talk(network: &Network<MyNode>, to: Node, message: u64, request: u64) -> std::io::Result<u64> {
    // A message:
    network.send(to, move |peer| peer.inbox.send(message));
    // A request and its response:
    let response = network.call(to, move |peer| async move { peer.raft.vote(request).await }).await?;
    Ok(response)
}

#[expect(dead_code, reason = "it is only compiled")]
async fn talk_with_labels(network: &Network<MyNode>, to: Node, message: u64, request: u64) -> std::io::Result<u64> {
    network.kind("heartbeat").send(to, move |peer| peer.inbox.send(message));
    let response = network.kind("vote").call(to, move |peer| async move { peer.raft.vote(request).await }).await?;
    Ok(response)
}

#[expect(dead_code, reason = "it is only compiled")]
async fn store_and_apply(setup: &Setup, index: u64, term: u64, entry: u64, state: Vec<u64>) -> usize {
    let applied = setup.applied_log();
    // After each entry:
    applied.record(index, (term, &entry, &state));

    let log = setup.buffered_disk::<Vec<u64>>("log");
    log.write(move |entries| entries.push(entry));
    let length = log.read(|entries| entries.len());
    log.sync().await; // The entry now survives a crash.
    length
}

#[expect(dead_code, unnameable_test_items, reason = "`MyNode` stores nothing, so these are only compiled")]
fn test_my_node() {
    // This binary has the line already.
    #[cfg(any())]
    rashomon::virtual_std!(); // Needs Linux.

    #[test]
    fn is_linearizable() {
        rashomon::Test::<MyNode>::new().simulated().seeds(1..=100).run();
    }

    Test::<MyNode>::new()
        .nodes(5)
        .expect("convergence,no-lost-writes".parse().unwrap())
        .clocks(Clocks::Hybrid)
        .options("--nemesis partition,kill --rate 50")
        .run();

    #[tokio::test]
    async fn one_run() -> Result<(), StartError> {
        let system = InProcess::<MyNode>::default();
        let plan = Plan::new(system.profile(3)?, 3, 1, Duration::from_secs(10)); // 3 nodes, seed 1
        let directory = RunDir::create(Path::new("runs"), "my-store", SystemTime::now())?;
        let judged = Runner::new(&system, &plan).run(&directory).await?.judged;
        save(&judged, &directory)?;
        assert_eq!(judged.results.verdict, VerdictKind::Valid, "{}", judged.results.why);
        Ok(())
    }
}

#[tokio::test]
async fn a_stream_is_recorded() {
    let (id, record, stream) = (0, 7, Stream::default());
    let recorder = Recorder::new();
    // in each client, thread or task:
    let client = recorder.client(id);
    let call = client.invoke(Op::Append(record));
    match stream.append(record).await {
        Ok(tail) => call.ok(tail),
        Err(_) => call.unknown(),
    }
    // at the end:
    recorder.assert_linearizable(&Stream::default());
}

#[test]
fn a_recorder_checks_a_session_guarantee() {
    #[derive(Clone, Debug, PartialEq, serde::Serialize)]
    enum Op {
        Read,
        Write(u64),
    }

    let seed = 1;
    let recorder = Recorder::new()
        .with_seed(seed)
        .save_failure_to(concat!(env!("CARGO_TARGET_TMPDIR"), "/numbers.jsonl"));
    let client = recorder.client(0);
    client.invoke(Op::Write(1)).ok(1_u64);
    client.invoke(Op::Read).ok(1);

    use rashomon_checker::consistency::Guarantee;

    recorder.assert_guarantees(&[Guarantee::ReadYourWrites], |op, ret| match op {
        Op::Read => Some(("read", None, ret.map(|value| *value as i64).into())),
        Op::Write(value) => Some(("write", None, (*value as i64).into())),
    });
}

#[expect(dead_code, reason = "it reads the working directory, so it is only compiled")]
fn check_a_file() -> Result<(), Box<dyn Error>> {
    use rashomon_checker::{Spec, VerdictKind};

    let report = Spec::new().check_file("history.edn")?;
    assert_eq!(report.verdict(), VerdictKind::Valid, "{}", report.why());
    Ok(())
}
