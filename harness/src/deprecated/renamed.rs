//! Former names of renamed items. Each module here is re-exported where its items used to be.

use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::{Node, Schedule, Step};

use crate::guarantees::{Row, Status};
use crate::judge::cause::Cause;
use crate::results::Results;
use crate::retry::RetryState;
use crate::run::{Run, Verbosity};
use crate::search::comparison::anomalies::AnomalyKind;
use crate::search::comparison::hierarchy::{GuaranteeSummary, Hierarchy};
use crate::search::comparison::plan::SharedPlan;
use crate::search::comparison::tradeoff::Tradeoff;
use crate::workload::WorkloadName;
use crate::workload::script::Script;

pub(crate) mod root {
    #[deprecated(note = "use `retry`")]
    pub mod pursuit {
        pub use crate::retry::*;

        #[deprecated(note = "use `RetryState`")]
        pub type Pursuit = crate::retry::RetryState;

        #[deprecated(note = "use `RETRY_DELAY`")]
        pub const PAUSE: std::time::Duration = crate::retry::RETRY_DELAY;
    }
}

pub(crate) mod run {
    #[deprecated(note = "use `Verbosity`")]
    pub use crate::run::Verbosity as Loudness;

    #[deprecated(note = "use `PROGRESS_TIMEOUT`")]
    pub const PATIENCE: std::time::Duration = crate::run::PROGRESS_TIMEOUT;

    #[deprecated(note = "use `fault_log`")]
    pub mod chronicle {
        pub use crate::run::fault_log::*;

        use std::fmt::Display;

        use rashomon_nemesis::Resolved;

        use crate::run::recorder::Entry;

        #[deprecated(note = "use `fault_log::injected`")]
        pub fn struck(id: u64, resolved: &Resolved) -> Entry {
            crate::run::fault_log::injected(id, resolved)
        }

        #[deprecated(note = "use `fault_log::random_fault`")]
        pub fn mishap(id: u64, kind: &'static str, node: impl Display, sentence: &str) -> Entry {
            crate::run::fault_log::random_fault(id, kind, node, sentence)
        }

        #[deprecated(note = "use `fault_log::new_leader`")]
        pub fn leads(node: &str, term: u64) -> Entry {
            crate::run::fault_log::new_leader(node, term)
        }

        #[deprecated(note = "use `fault_log::memory_sample`")]
        pub fn has_memory(bytes: impl IntoIterator<Item = (String, u64)>) -> Entry {
            crate::run::fault_log::memory_sample(bytes)
        }
    }
}

pub(crate) mod run_dir {
    use std::path::Path;

    use crate::run::run_dir::RunDir;

    #[deprecated(note = "use `runs_needing_cleanup`")]
    pub fn left_below(parent: &Path) -> Vec<RunDir> {
        crate::run::run_dir::runs_needing_cleanup(parent)
    }
}

pub(crate) mod operation {
    use rashomon_checker::history::Value;

    #[deprecated(note = "use `observes_state`")]
    pub fn tells(f: &str, value: impl FnOnce() -> Value) -> bool {
        crate::operation::observes_state(f, value)
    }
}

pub(crate) mod cause_nodes {
    use crate::judge::cause::nodes::Condition;
    use crate::run::fault_log::FaultSpan;

    #[deprecated(note = "use `affected_nodes`")]
    pub fn concerned<'n>(
        fault: &FaultSpan,
        nodes: &'n [String],
    ) -> Vec<(&'n String, Condition, String)> {
        crate::judge::cause::nodes::affected_nodes(fault, nodes)
    }
}

pub(crate) mod judge {
    use std::path::Path;

    use crate::plan::Plan;

    #[deprecated(note = "use `EvaluationError`")]
    pub use crate::judge::EvaluationError as JudgeError;
    #[deprecated(note = "use `StreamResult`")]
    #[doc(hidden)]
    pub use crate::judge::StreamResult as Found;

    #[deprecated(note = "use `has_certain_violation`")]
    pub fn is_broken_already(plan: &Plan, history: &Path) -> Result<bool, JudgeError> {
        crate::judge::has_certain_violation(plan, history)
    }
}

pub(crate) mod results {
    #[deprecated(note = "use `DeliveryStatus`")]
    pub use crate::results::DeliveryStatus as MessageFate;
    #[deprecated(note = "use `VerdictKind`")]
    #[doc(hidden)]
    pub use crate::results::VerdictKind as VerdictWord;
}

pub(crate) mod campaign {
    #[deprecated(note = "use `InconclusiveRuns`")]
    pub type Doubt = crate::search::campaign::InconclusiveRuns;
}

pub(crate) mod hunt {
    pub use crate::search::hunt::SuspectedBug as Finding;
}

pub(crate) mod workload {
    #[deprecated(note = "use `MAELSTROM_ONLY`")]
    pub use crate::workload::MAELSTROM_ONLY as OF_MAELSTROM;
}

pub(crate) mod comparison {
    #[deprecated(note = "use `hierarchy`")]
    pub mod ladder {
        pub use crate::search::comparison::hierarchy::*;

        #[deprecated(note = "use `Hierarchy`")]
        pub use crate::search::comparison::hierarchy::Hierarchy as Ladder;

        #[deprecated(note = "use `GuaranteeSummary`")]
        pub type Rung = crate::search::comparison::hierarchy::GuaranteeSummary;
    }

    #[deprecated(note = "use `tradeoff`")]
    pub mod reading {
        pub use crate::search::comparison::tradeoff::*;

        #[deprecated(note = "use `Tradeoff`")]
        pub type Reading = crate::search::comparison::tradeoff::Tradeoff;
    }

    #[deprecated(note = "use `summary`")]
    pub mod standing {
        pub use crate::search::comparison::summary::*;

        #[deprecated(note = "use `MeasuredRun`")]
        pub type Round = crate::search::comparison::summary::MeasuredRun;

        #[deprecated(note = "use `StoreSummary`")]
        pub type Standing = crate::search::comparison::summary::StoreSummary;

        #[deprecated(note = "use `RequestStats`")]
        pub type Share = crate::search::comparison::summary::RequestStats;

        #[deprecated(note = "use `Staleness`")]
        pub type Age = crate::search::comparison::summary::Staleness;

        #[deprecated(note = "use `Timeline`")]
        pub type Pace = crate::search::comparison::summary::Timeline;
    }
}

pub(crate) mod comparison_plan {
    #[deprecated(note = "use `Mode`")]
    pub use crate::search::comparison::plan::Mode as Manner;

    #[deprecated(note = "use `SharedPlan`")]
    pub type Common = crate::search::comparison::plan::SharedPlan;
}

impl RetryState {
    #[deprecated(note = "use `RetryState::with_max_node`")]
    pub fn reaching(self, reachable: u16) -> Self {
        self.with_max_node(reachable)
    }

    #[deprecated(note = "use `RetryState::retry_indeterminate_writes`")]
    pub fn repeating(self, repeats: bool) -> Self {
        self.retry_indeterminate_writes(repeats)
    }
}

impl Run {
    #[deprecated(note = "use `Run::executed_steps`")]
    pub fn struck(&self) -> &[Step] {
        self.executed_steps()
    }

    #[deprecated(note = "use `Run::record_random_fault`")]
    pub fn mishap(&mut self, now: u64, kind: &'static str, node: Node, sentence: &str) -> u64 {
        self.record_random_fault(now, kind, node, sentence)
    }

    #[deprecated(note = "use `Run::invoked`")]
    pub fn begun(&self) -> &[usize] {
        self.invoked()
    }

    #[deprecated(note = "use `Run::is_resource_shortage`")]
    pub fn starves(&self, fault: u64) -> bool {
        self.is_resource_shortage(fault)
    }

    #[deprecated(note = "use `Run::unobserved_link_faults`")]
    pub fn unproven(&self) -> impl Iterator<Item = u64> {
        self.unobserved_link_faults()
    }

    #[deprecated(note = "use `Run::set_progress_timeout`")]
    pub fn set_patience(&mut self, timeout: Duration) {
        self.set_progress_timeout(timeout);
    }

    #[deprecated(note = "use `Run::set_verbosity`")]
    pub fn set_loudness(&mut self, verbosity: Verbosity) {
        self.set_verbosity(verbosity);
    }
}

#[doc(hidden)]
impl Results {
    #[deprecated(note = "use `Results::first_violated`")]
    pub fn broken(&self) -> Option<&Row> {
        self.first_violated()
    }
}

#[doc(hidden)]
impl Cause {
    #[deprecated(note = "use `Cause::explanation`")]
    pub fn told(&self) -> String {
        self.explanation()
    }

    #[deprecated(note = "use `Cause::add_invariant_violation`")]
    pub fn add_inside(&mut self, what: &str, suspects: &[&str]) {
        self.add_invariant_violation(what, suspects);
    }
}

impl Script {
    #[deprecated(note = "use `Script::generate`")]
    pub fn draw(
        workload: WorkloadName,
        clients_and_rate: (u16, f64),
        time_limit: Duration,
        rng: &mut ChaCha8Rng,
    ) -> Self {
        Self::generate(workload, clients_and_rate, time_limit, rng)
    }
}

impl Hierarchy {
    #[deprecated(note = "use `Hierarchy::get`")]
    pub fn rung(&self, name: &str) -> Option<&GuaranteeSummary> {
        self.get(name)
    }
}

impl GuaranteeSummary {
    #[deprecated(note = "use `GuaranteeSummary::status`")]
    pub fn kept(&self) -> Status {
        self.status()
    }
}

impl SharedPlan {
    #[deprecated(note = "use `SharedPlan::generate`")]
    pub fn drawn(&self, seed: u64) -> (Script, Schedule) {
        self.generate(seed)
    }
}

impl Tradeoff {
    #[deprecated(note = "use `Tradeoff::pacelc`")]
    pub fn letters(self) -> String {
        self.pacelc()
    }
}

impl AnomalyKind {
    /// The first four kinds.
    #[deprecated(note = "the kinds depend on the workload; use those in `StoreSummary::anomalies`")]
    pub const ALL: [Self; 4] =
        [Self::StaleRead, Self::LostUpdate, Self::MissedOwnWrite, Self::BackwardRead];
}
