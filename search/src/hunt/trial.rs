//! The settings and faults of one run of a hunt.

use std::time::Duration;

use rashomon_harness::internal::directory::store_name::as_given;
use rashomon_harness::internal::planning::request;
use rashomon_harness::internal::planning::request::{Nemesis, Request};
use rashomon_harness::plan::Plan;
use rashomon_harness::system::{System, Unsuitable};
use serde::{Deserialize, Serialize};

use super::drill::Drill;
use super::timeline::Timeline;

/// The range of the rate to which a finding is minimised, in operations per second.
const LOW_RATES: (u32, u32) = (50, 200);

/// The cluster and client settings of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Setup {
    /// The store with its settings.
    pub store: String,
    /// The workload with its options.
    pub workload: String,
    /// The cluster size.
    pub nodes: u16,
    /// The number of clients.
    pub concurrency: u16,
    /// Operations per second.
    pub rate: u32,
    /// Whether clients switch to another node for each operation.
    pub roam: bool,
    /// Client timeout for one operation in milliseconds, unless it is the store's default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operation_timeout_ms: Option<u64>,
    /// The part of `store` that was chosen at random.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) varied: Option<Varied>,
}

/// Settings that a hunt has added to a store at random.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Varied {
    /// The store without these settings.
    pub(super) base: String,
    /// Each setting as `name=value`.
    pub(super) settings: Vec<String>,
}

impl Varied {
    /// Returns the store with the settings.
    pub(super) fn store(&self) -> String {
        let base = as_given(&self.base);
        match (self.settings.is_empty(), base.contains(':')) {
            (true, _) => self.base.clone(),
            (false, true) => format!("{base},{}", self.settings.join(",")),
            (false, false) => format!("{base}:{}", self.settings.join(",")),
        }
    }
}

impl Setup {
    /// Returns the workload without its options.
    pub(super) fn workload_name(&self) -> &str {
        self.workload.split(':').next().unwrap_or_default()
    }

    /// Returns the store without the settings that were chosen at random.
    pub(super) fn fixed_store(&self) -> &str {
        self.varied.as_ref().map_or(&self.store, |it| &it.base)
    }

    /// Returns the settings that were chosen at random, each as `name=value`.
    pub(super) fn varied_settings(&self) -> &[String] {
        self.varied.as_ref().map_or(&[], |it| &it.settings)
    }

    pub(super) fn varied_names(&self) -> impl Iterator<Item = &str> {
        self.varied_settings().iter().filter_map(|it| it.split('=').next())
    }

    /// Returns the setup with `settings` in place of those that were chosen at random.
    pub(super) fn with_varied_settings(&self, settings: Vec<String>) -> Self {
        let varied = Varied { base: self.fixed_store().to_owned(), settings };
        let store = varied.store();
        Setup { store, varied: Some(varied).filter(|it| !it.settings.is_empty()), ..self.clone() }
    }

    /// Returns the setup with at most a fifth of the load, unless its load is already low.
    pub(crate) fn with_lower_load(&self) -> Option<Self> {
        let (rate, concurrency) =
            ((self.rate / 5).clamp(LOW_RATES.0, LOW_RATES.1), self.concurrency.min(10));
        (rate < self.rate).then(|| Setup { rate, concurrency, ..self.clone() })
    }
}

/// One run of a hunt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Trial {
    /// The cluster and client settings.
    pub setup: Setup,
    /// How the faults were chosen: `random walk`, `drill` or `no faults`.
    pub pattern: String,
    /// The fault schedule. Its seed is also the run's seed.
    pub timeline: Timeline,
    /// What the run's cycles do, if it is a drill.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) drill: Option<Drill>,
}

impl Trial {
    /// Describes the run of `plan` as a trial.
    pub(crate) fn of(plan: &Plan) -> Self {
        let setup = Setup {
            store: plan.store.clone(),
            workload: plan.workload.to_string(),
            nodes: plan.nodes,
            concurrency: plan.concurrency,
            rate: plan.rate as u32,
            roam: plan.roam,
            operation_timeout_ms: None,
            varied: None,
        };
        Trial { setup, pattern: String::new(), timeline: Timeline::of(plan), drill: None }
    }

    /// Returns the plan for this trial. `system` must be the store named in its setup.
    ///
    /// # Errors
    /// Fails if the system does not support the trial.
    pub fn plan(&self, system: &dyn System, bug: Option<&str>) -> Result<Plan, Unsuitable> {
        let Trial { setup, timeline, .. } = self;
        let workload = request::workload(system, &setup.workload)?;
        let request = Request {
            nodes: Some(setup.nodes),
            bug: bug.map(str::to_owned),
            workload: Some(workload),
            concurrency: setup.concurrency,
            rate: setup.rate.into(),
            time_limit: Duration::from_millis(timeline.length),
            roam: setup.roam,
            operation_timeout: setup.operation_timeout_ms.map(Duration::from_millis),
            nemesis: Some(Nemesis::Schedule(timeline.expand()?)),
            seed: Some(timeline.schedule.seed),
            ..Request::default()
        };
        request.plan_with_any_faults(system)
    }
}
