//! `rashomon campaign` as a Rust test of an embedded store.

mod arguments;
mod commands;
mod options;
mod run;
mod summary;

use std::marker::PhantomData;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use rashomon_checker::consistency::Clocks;
use rashomon_checker::verdict::Guarantees;
use rashomon_harness::embedded::Embedded;
use rashomon_harness::internal::embedded::in_process::system_of_test;
use rashomon_harness::internal::run::live::with_causes;
use rashomon_harness::internal::run::own_program::own_program_command;
use rashomon_search::triage::record::Ending;

use options::{Setting, TestOptions};
use run::Invocation;

/// A campaign against nodes of type `E`, inside `cargo test`.
///
/// The front page of the crate `rashomon` has an example. Several tests can run at once. The environment variable
/// `RASHOMON_OPTIONS` overrides their [options](Self::options).
#[derive(Debug)]
#[must_use = "a test does nothing until `run` is called"]
pub struct Test<E> {
    /// The options so far, or the first mistake in them.
    options: anyhow::Result<TestOptions>,
    is_simulated: bool,
    node: PhantomData<fn() -> E>,
}

impl<E: Embedded> Test<E> {
    /// Returns a test with the defaults of `rashomon campaign`: ten seeds, each with 20 seconds of
    /// partitions in real time.
    pub fn new() -> Self {
        Test { options: Ok(TestOptions::default()), is_simulated: false, node: PhantomData }
    }

    /// Sets the seeds, each of which gives one run.
    pub fn seeds(self, seeds: RangeInclusive<u64>) -> Self {
        self.with(Setting::Seeds(seeds))
    }

    /// Sets the number of nodes, from 2 to 9. The default is 3.
    pub fn nodes(self, nodes: u16) -> Self {
        self.with(Setting::Nodes(nodes))
    }

    /// Sets the duration of each run's workload.
    pub fn time_limit(self, limit: Duration) -> Self {
        self.with(Setting::TimeLimit(limit))
    }

    /// Sets the guarantees to check instead of linearizability, such as
    /// `"convergence,no-lost-writes".parse()?`.
    pub fn expect(self, guarantees: Guarantees) -> Self {
        self.with(Setting::Expect(guarantees))
    }

    /// States how the store orders the writes to a key. Without this, a violation of the
    /// [expected](Self::expect) guarantees that needs perfect clocks is UNKNOWN.
    pub fn clocks(self, clocks: Clocks) -> Self {
        self.with(Setting::Clocks(clocks))
    }

    /// Adds options of `rashomon campaign`, quoted as for a shell, such as
    /// `--nodes 5 --schedule 'at 1s kill leader for 2s'`. They override those of earlier calls.
    ///
    /// | subject | options |
    /// |---|---|
    /// | store | `--nodes`, `--expect`, `--clocks` |
    /// | workload | `--workload`, `--concurrency`, `--rate`, `--time-limit`, `--roam`, `--seed`, `--seeds`, `--repeat` |
    /// | faults | `--nemesis`, `--nemesis-interval`, `--schedule`, `--client-links` |
    /// | limits | `--jobs`, `--time-budget`, `--operation-timeout`, `--recovery-timeout` |
    /// | output | `--known`, `--junit`, `--out`, `--keep-valid`, `--verbose` |
    ///
    /// Only a test has `--once` and `--minimise-time`. The former runs the first seed a single time and
    /// prints the nodes' logs, without repeating or minimising a violation. The latter limits minimising
    /// in virtual time, by default to two minutes. `--without-virtual-std` lets a simulated test run
    /// without [`virtual_std!`](crate::virtual_std).
    pub fn options(mut self, options: &str) -> Self {
        self.options = self.options.and_then(|mut all| all.add(options).map(|()| all));
        self
    }

    fn with(mut self, setting: Setting) -> Self {
        if let Ok(options) = &mut self.options {
            options.set(setting);
        }
        self
    }

    /// Runs the nodes in virtual time, which is much faster, and minimises a failing schedule. The
    /// default is then 100 seeds, each with random partitions, delays, kills, pauses and admin actions.
    ///
    /// The nodes must wait only for `tokio::time`, their own tasks and the
    /// [`Network`](crate::Network). The test binary needs [`virtual_std!`](crate::virtual_std).
    pub fn simulated(self) -> Self {
        Test { is_simulated: true, ..self }
    }

    /// Runs the campaign until its first violation, and prints its summary. Blocks, even within an
    /// asynchronous test. If a VALID campaign tested little, a warning bypasses Cargo's capture.
    ///
    /// # Panics
    /// Unless the verdict is VALID. The message begins with `VIOLATION` if one was found, and
    /// otherwise with `UNKNOWN`.
    #[track_caller]
    pub fn run(self) {
        // Only this thread has the name of the test.
        let command = own_program_command();
        let Test { options, is_simulated, .. } = self;
        let campaign = || {
            let ended = options.and_then(|options| {
                let new_store = |settings| Arc::new(system_of_test::<E>(settings)) as _;
                run::run(Invocation { options, is_simulated, command, new_store })
            });
            ended.unwrap_or_else(|error| (Ending::Unknown, with_causes(&*error)))
        };
        // This thread may belong to a runtime, within which the campaign's own cannot block.
        let ended = thread::scope(|scope| scope.spawn(campaign).join());
        let (verdict, summary) = ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        match verdict {
            Ending::Valid => println!("{summary}"),
            Ending::Violation => panic!("VIOLATION in {}\n\n{summary}", E::NAME),
            _ => panic!("UNKNOWN: {} has no verdict\n\n{summary}", E::NAME),
        }
    }
}

impl<E: Embedded> Default for Test<E> {
    fn default() -> Self {
        Test::new()
    }
}
