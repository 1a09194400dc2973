//! Cores that break: they panic, do not return from a step, or cause events without end.

use std::fmt;

use rashomon_stores::replica::{Effects, Input, NodeId, Replica};

use rashomon_stores::witness::Breach;

/// The input that a core got when it broke.
#[derive(Clone, Copy, Debug)]
pub(super) enum Prompt<Timer> {
    /// Its disk.
    Start,
    Message(NodeId),
    Request,
    Timer(Timer),
    Stored,
}

impl<Timer> Prompt<Timer> {
    pub(super) fn of<R: Replica<Timer = Timer>>(input: &Input<R>) -> Self
    where
        Timer: Copy,
    {
        match input {
            Input::Message { from, .. } => Prompt::Message(*from),
            Input::Request { .. } => Prompt::Request,
            Input::Timer(timer) => Prompt::Timer(*timer),
            Input::Stored(_) => Prompt::Stored,
        }
    }
}

impl<Timer: fmt::Debug> fmt::Display for Prompt<Timer> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Prompt::Start => f.write_str("its start"),
            Prompt::Message(from) => write!(f, "a message of {from}"),
            Prompt::Request => f.write_str("a client's request"),
            Prompt::Timer(timer) => write!(f, "its timer {timer:?}"),
            Prompt::Stored => f.write_str("the end of an fsync"),
        }
    }
}

/// How much of an effect is shown, in characters.
const SHOWN: usize = 300;

/// The breach of a core whose step has panicked, with the message of the panic.
pub(super) fn breach<R: Replica>(
    id: NodeId,
    prompt: Prompt<R::Timer>,
    effects: &mut Effects<R>,
    said: &str,
) -> Breach {
    if !effects.is_endless() {
        return Breach::new("no panic", format!("{id}: {said}"));
    }
    let mut effects = effects.drain();
    let count = effects.len();
    let last = effects.next_back().map_or_else(String::new, |effect| format!("{effect:?}"));
    let last: String = last.chars().take(SHOWN).collect();
    let what = format!(
        "{id} is in an endless loop, which began with {prompt}; the latest of {count} effects is {last}"
    );
    Breach::new("no endless step", what)
}

/// The number of events and the time when the pace was last checked.
#[derive(Clone, Debug, Default)]
pub(super) struct Pace {
    events: u64,
    at: u64,
}

impl Pace {
    /// How many events are looked at together.
    const EVENTS: u64 = 1_000_000;
    /// The least time that they must take, in nanoseconds. In a busy run they take a hundred times as
    /// long.
    const LEAST: u64 = 100_000_000;

    /// Whether it is time to check, after so many events.
    #[inline]
    pub(super) fn is_due(&self, events: u64) -> bool {
        events >= self.events + Pace::EVENTS
    }

    /// Checks the pace before the next event, which is for this node.
    ///
    /// # Errors
    /// When there are so many events in so little time that the run would hardly end: a timer is set to
    /// the present again and again, or each message leads to several others.
    pub(super) fn keep(
        &mut self,
        events: u64,
        now: u64,
        node: Option<NodeId>,
    ) -> Result<(), Breach> {
        let took = now - self.at;
        (self.events, self.at) = (events, now);
        if took >= Pace::LEAST {
            return Ok(());
        }
        let node = node.map_or_else(String::new, |node| format!("; the next is for {node}"));
        let (count, took) = (Pace::EVENTS, took / 1_000_000);
        let what = format!("{count} events within {took} ms of the run's time{node}");
        Err(Breach::new("no livelock", what))
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;
    use std::{env, thread};

    use rashomon_harness::results::VerdictWord;
    use rashomon_stores::kv;
    use rashomon_stores::replica::{
        RecoverError, Request, RequestId, Role, Setup, Slot, Status, Time,
    };
    use rashomon_stores::witness::NoWitness;

    use super::*;
    use crate::environment::Environment;
    use crate::verdict::run_scenario;
    use crate::world::{Happening, World};
    use crate::{RecordOptions, Subject, guard};

    /// How a core loops when a client asks for something.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    enum Loop {
        /// It sends without end.
        Sends,
        /// It computes without end.
        Silent,
        /// It sets a timer to the present, again and again.
        Timer,
        /// It sends two messages for each that it gets.
        Storm,
    }

    #[derive(Clone, Debug)]
    struct Looping(NodeId, Loop);

    impl Replica for Looping {
        type Message = u8;
        type Record = ();
        type Timer = u8;
        type Note = String;
        type Options = Loop;

        fn recover(
            setup: Setup,
            options: Loop,
            _: Vec<(Slot, ())>,
            _: Time,
            _: &mut Effects<Self>,
        ) -> Result<Self, RecoverError> {
            Ok(Looping(setup.id, options))
        }

        fn step(&mut self, now: Time, input: Input<Self>, out: &mut Effects<Self>) {
            match (self.1, input) {
                (Loop::Sends, _) => loop {
                    out.send(NodeId(2), 7);
                },
                (Loop::Silent, _) => loop {
                    thread::yield_now();
                },
                (Loop::Timer, _) => out.set_timer(5, now),
                (Loop::Storm, Input::Message { from, .. }) => {
                    for _ in 0..2 {
                        out.send(from, 7);
                    }
                }
                (Loop::Storm, _) => out.send(NodeId(2), 7),
            }
        }

        fn status(&self) -> Status {
            Status { role: Role::Follower, ..Status::of_peer(self.0) }
        }
    }

    /// How a run ends in which a client asks the first of two such nodes.
    fn ends(how: Loop) -> Breach {
        let mut world = World::<Looping, ()>::new(2, how, Environment::FAIR, 17);
        for id in world.ids() {
            world.start(id).expect("it starts");
        }
        world.request(NodeId(1), RequestId(1), Request::Read(kv::Key::from("x")));
        loop {
            match world.advance(u64::MAX) {
                Some(Happening::Broken(breach)) => return breach,
                Some(_) => {}
                None => panic!("nothing happens any more"),
            }
        }
    }

    #[test]
    #[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
    fn a_core_that_keeps_a_run_from_ending_is_a_breach_that_says_how() {
        for (how, invariant, words) in [
            (
                Loop::Sends,
                "no endless step",
                "n1 is in an endless loop, which began with a client's request",
            ),
            (Loop::Timer, "no livelock", "the next is for n1"),
            (Loop::Storm, "no livelock", "the next is for n"),
        ] {
            let breach = ends(how);
            assert_eq!(breach.invariant, invariant, "{breach}");
            assert!(breach.what.contains(words), "{breach}");
        }
        assert!(ends(Loop::Sends).what.contains("message: 7"), "the effect is shown");
    }

    impl Subject for Loop {
        type Core = Looping;
        type Witness = NoWitness;

        fn options(&self) -> Loop {
            *self
        }

        fn witness(&self) -> NoWitness {
            NoWitness
        }
    }

    /// On slow links a storm takes its time, and is no livelock.
    #[test]
    #[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
    fn a_run_that_takes_ever_more_memory_is_ended_as_unknown() {
        let scenario = "store = 'storm'\nworkload = 'register'\nnodes = 2\nseed = 1\ntime_limit = '60s'\n\
                        operation_timeout = '1s'\noperations = 'at 0s client 0 read x'\nclimate.latency = '1s..2s'";
        let scenario = toml::from_str(scenario).expect("a scenario");
        let run = run_scenario(&Loop::Storm, scenario, RecordOptions::NOTHING).expect("it runs");
        let results = run.judged.results;
        assert_eq!((results.verdict, results.untested), (VerdictWord::Unknown, false));
        assert!(results.why.contains("messages and timers were waiting"), "{}", results.why);
    }

    /// The test calls itself in a process of its own, which hangs until the watchdog ends it.
    #[test]
    fn a_core_that_loops_in_silence_ends_the_process_which_names_the_seed() {
        const HANGS: &str = "RASHOMON_TEST_HANGS";
        if env::var_os(HANGS).is_some() {
            guard::hasten();
            ends(Loop::Silent);
        }
        let name = thread::current().name().expect("a test's thread has its name").to_owned();
        let mut test = Command::new(env::current_exe().expect("a test is a program"));
        let output = test.args([&name, "--exact", "--nocapture"]).env(HANGS, "1").output();
        let output = output.expect("it runs");
        assert_eq!(output.status.code(), Some(70), "{output:?}");
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(said.contains("seed 17 hangs: the core of n1 does not return"), "{said}");
    }
}
