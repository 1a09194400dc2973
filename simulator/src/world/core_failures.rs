//! Reports nodes whose protocol code panics, loops while handling one input, or generates events
//! without end.

use std::fmt;

use rashomon_stores::replica::{Effects, Input, NodeId, Replica};
use rashomon_stores::witness::InvariantViolation;

/// The input that a node was handling when it failed.
#[derive(Clone, Copy, Debug)]
pub(super) enum InputKind<Timer> {
    /// Recovery from the disk at startup.
    Start,
    Message(NodeId),
    Request,
    Timer(Timer),
    Stored,
}

impl<Timer> InputKind<Timer> {
    pub(super) fn of<R: Replica<Timer = Timer>>(input: &Input<R>) -> Self
    where
        Timer: Copy,
    {
        match input {
            Input::Message { from, .. } => InputKind::Message(*from),
            Input::Request { .. } => InputKind::Request,
            Input::Timer(timer) => InputKind::Timer(*timer),
            Input::Stored(_) => InputKind::Stored,
        }
    }
}

impl<Timer: fmt::Debug> fmt::Display for InputKind<Timer> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            InputKind::Start => f.write_str("its start"),
            InputKind::Message(from) => write!(f, "a message of {from}"),
            InputKind::Request => f.write_str("a client's request"),
            InputKind::Timer(timer) => write!(f, "its timer {timer:?}"),
            InputKind::Stored => f.write_str("the end of an fsync"),
        }
    }
}

/// Maximum number of characters of an effect to include in a message.
const MAX_EFFECT_CHARS: usize = 300;

/// Converts a panic in a node's protocol code into an invariant violation. If the node panicked
/// because it emitted too many effects in one step, this is reported as an endless loop.
pub(super) fn panic_violation<R: Replica>(
    id: NodeId,
    input_kind: InputKind<R::Timer>,
    effects: &mut Effects<R>,
    panic_message: &str,
) -> InvariantViolation {
    if !effects.is_endless() {
        return InvariantViolation::new("no panic", format!("{id}: {panic_message}"));
    }
    let mut effects = effects.drain();
    let count = effects.len();
    let last = effects.next_back().map_or_else(String::new, |effect| format!("{effect:?}"));
    let last: String = last.chars().take(MAX_EFFECT_CHARS).collect();
    let what = format!(
        "{id} is in an endless loop, which began with {input_kind}; \
         the latest of {count} effects is {last}"
    );
    InvariantViolation::new("no endless step", what)
}

/// Detects livelocks. Stores the event count and the virtual time of the last check.
#[derive(Clone, Debug, Default)]
pub(super) struct LivelockDetector {
    events: u64,
    at: u64,
}

impl LivelockDetector {
    /// Number of events between checks.
    const CHECK_EVENTS: u64 = 1_000_000;
    /// Minimum virtual time that [`Self::CHECK_EVENTS`] events must take, in nanoseconds. Even in a
    /// busy run they take a hundred times as long.
    const MIN_ELAPSED: u64 = 100_000_000;

    /// Returns `true` if a check is due after a total of `events` events.
    #[inline]
    pub(super) fn is_due(&self, events: u64) -> bool {
        events >= self.events + LivelockDetector::CHECK_EVENTS
    }

    /// Checks that virtual time is advancing. `node` is the target of the next event.
    ///
    /// # Errors
    /// If events are so dense that the run would practically never end, for example because a timer
    /// keeps being set to the current time, or each message triggers several more.
    pub(super) fn check(
        &mut self,
        events: u64,
        now: u64,
        node: Option<NodeId>,
    ) -> Result<(), InvariantViolation> {
        let elapsed = now - self.at;
        (self.events, self.at) = (events, now);
        if elapsed >= LivelockDetector::MIN_ELAPSED {
            return Ok(());
        }
        let node = node.map_or_else(String::new, |node| format!("; the next is for {node}"));
        let (count, elapsed) = (LivelockDetector::CHECK_EVENTS, elapsed / 1_000_000);
        let what = format!("{count} events within {elapsed} ms of the run's time{node}");
        Err(InvariantViolation::new("no livelock", what))
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;
    use std::{env, thread};

    use rashomon_checker::VerdictKind;
    use rashomon_stores::kv;
    use rashomon_stores::replica::{
        RecoverError, Request, RequestId, Role, Setup, Slot, Status, Time,
    };
    use rashomon_stores::witness::NoInvariants;

    use super::*;
    use crate::output::recorded::RecordOptions;
    use crate::scenario::environment::Environment;
    use crate::system::Subject;
    use crate::verdict::check::run_scenario;
    use crate::world::World;
    use crate::world::outputs::WorldEvent;
    use crate::world::panic_guard;

    /// The way in which a test node loops after a client request.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    enum LoopKind {
        /// Sends messages forever within one step.
        Sends,
        /// Spins forever without any effect.
        Silent,
        /// Keeps setting a timer to the current time.
        Timer,
        /// Sends two messages for each one that it receives.
        Storm,
    }

    #[derive(Clone, Debug)]
    struct LoopingReplica(NodeId, LoopKind);

    impl Replica for LoopingReplica {
        type Message = u8;
        type Record = ();
        type Timer = u8;
        type Note = String;
        type Options = LoopKind;

        fn recover(
            setup: Setup,
            options: LoopKind,
            _: Vec<(Slot, ())>,
            _: Time,
            _: &mut Effects<Self>,
        ) -> Result<Self, RecoverError> {
            Ok(LoopingReplica(setup.id, options))
        }

        fn step(&mut self, now: Time, input: Input<Self>, out: &mut Effects<Self>) {
            match (self.1, input) {
                (LoopKind::Sends, _) => loop {
                    out.send(NodeId(2), 7);
                },
                (LoopKind::Silent, _) => loop {
                    thread::yield_now();
                },
                (LoopKind::Timer, _) => out.set_timer(5, now),
                (LoopKind::Storm, Input::Message { from, .. }) => {
                    for _ in 0..2 {
                        out.send(from, 7);
                    }
                }
                (LoopKind::Storm, _) => out.send(NodeId(2), 7),
            }
        }

        fn status(&self) -> Status {
            Status { role: Role::Follower, ..Status::of_peer(self.0) }
        }
    }

    /// Sends a request to the first of two looping nodes, and returns the resulting violation.
    fn run_until_violation(mode: LoopKind) -> InvariantViolation {
        let mut world = World::<LoopingReplica, ()>::new(2, mode, Environment::FAULT_FREE, 17);
        for id in world.ids() {
            world.start(id).expect("the node starts");
        }
        world.request(NodeId(1), RequestId(1), Request::Read(kv::Key::from("x")));
        loop {
            match world.advance(u64::MAX) {
                Some(WorldEvent::Broken(violation)) => return violation,
                Some(_) => {}
                None => panic!("the event queue is empty"),
            }
        }
    }

    #[test]
    #[ignore = "slow tier"]
    fn endless_steps_and_livelocks_are_reported_as_violations() {
        for (mode, invariant, words) in [
            (
                LoopKind::Sends,
                "no endless step",
                "n1 is in an endless loop, which began with a client's request",
            ),
            (LoopKind::Timer, "no livelock", "the next is for n1"),
            (LoopKind::Storm, "no livelock", "the next is for n"),
        ] {
            let violation = run_until_violation(mode);
            assert_eq!(violation.invariant, invariant, "{violation}");
            assert!(violation.what.contains(words), "{violation}");
        }
        assert!(
            run_until_violation(LoopKind::Sends).what.contains("message: 7"),
            "the effect is shown"
        );
    }

    impl Subject for LoopKind {
        type Core = LoopingReplica;
        type Witness = NoInvariants;

        fn options(&self) -> LoopKind {
            *self
        }

        fn witness(&self) -> NoInvariants {
            NoInvariants
        }
    }

    /// On slow links, virtual time advances during a message storm, so it does not count as a
    /// livelock.
    #[test]
    #[ignore = "slow tier"]
    fn run_with_unbounded_queue_growth_is_unknown() {
        let scenario = "store = 'storm'\nworkload = 'register'\nnodes = 2\nseed = 1\ntime_limit = '60s'\n\
                        operation_timeout = '1s'\noperations = 'at 0s client 0 read x'\nenvironment.latency = '1s..2s'";
        let scenario = toml::from_str(scenario).expect("a scenario");
        let run = run_scenario(&LoopKind::Storm, scenario, RecordOptions::NOTHING)
            .expect("the run completes");
        let results = run.judged.results;
        assert_eq!((results.verdict, results.untested), (VerdictKind::Unknown, false));
        assert!(results.why.contains("messages and timers were waiting"), "{}", results.why);
    }

    /// The test reruns itself in a child process, which hangs until the watchdog exits it.
    #[test]
    fn watchdog_exits_and_names_the_seed_when_a_node_hangs() {
        const HANGS: &str = "RASHOMON_TEST_HANGS";
        if env::var_os(HANGS).is_some() {
            panic_guard::speed_up_watchdog();
            run_until_violation(LoopKind::Silent);
        }
        let name = thread::current().name().expect("test threads are named").to_owned();
        let mut test = Command::new(env::current_exe().expect("the test binary has a path"));
        let output = test.args([&name, "--exact", "--nocapture"]).env(HANGS, "1").output();
        let output = output.expect("the run completes");
        assert_eq!(output.status.code(), Some(70), "{output:?}");
        let stderr_text = String::from_utf8_lossy(&output.stderr);
        assert!(
            stderr_text.contains("seed 17 hangs: node n1 never finishes handling"),
            "{stderr_text}"
        );
    }
}
