//! Turns the options into what they request of one store.

use std::ops::RangeInclusive;

use anyhow::{anyhow, bail};
use rashomon_checker::consistency::Clocks;
use rashomon_checker::verdict::Guarantees;
use rashomon_harness::internal::planning::request;
use rashomon_harness::internal::planning::request::{Nemesis, Request};
use rashomon_harness::internal::workload;
use rashomon_harness::plan::WorkloadName;
use rashomon_harness::system::System;
use rashomon_search::triage::record::Cell;

use super::PlanOptions;

impl PlanOptions {
    /// The warning if `--clocks` affects none of the guarantees to check.
    pub const UNUSED_CLOCKS: &str =
        "warning: --clocks does not apply: none of the guarantees depends on it";

    /// Returns the seeds that `--seed` or `--seeds` gives.
    pub fn seed_range(&self) -> Option<RangeInclusive<u64>> {
        self.seed.map(|seed| seed..=seed).or(self.seeds.clone())
    }

    /// Returns the seeds of a campaign.
    pub fn campaign_seeds(&self) -> anyhow::Result<RangeInclusive<u64>> {
        if self.seed > Some(u64::MAX / 2) {
            bail!("--seed: a campaign's seeds are at most {}", u64::MAX / 2);
        }
        Ok(self.seed_range().unwrap_or(1..=10))
    }

    /// Returns the workloads of a campaign's `--workload`, which has been split at its commas.
    pub fn named_workloads(&self) -> Vec<String> {
        rejoin_workload_options(&self.workload)
    }

    /// Returns whether the options include `--workload all`.
    pub fn has_all_workloads(&self) -> bool {
        self.named_workloads().iter().any(|name| name == "all")
    }

    /// Returns the workloads with which a campaign tests `store`.
    pub fn campaign_workloads(&self, store: &dyn System) -> Vec<String> {
        let own = store.properties().own_workloads;
        if self.has_all_workloads() {
            let built_in = workload::ALL.iter().map(|workload| workload.name);
            let built_in =
                built_in.filter(|name| own.iter().all(|workload| workload.name != *name));
            own.iter().map(|workload| workload.name).chain(built_in).map(str::to_owned).collect()
        } else if self.workload.is_empty() {
            let supported =
                || request::default_workload(store, &request::profile(store, self.nodes).ok()?.1);
            vec![own.first().copied().or_else(supported).unwrap_or_default().name.to_owned()]
        } else {
            self.named_workloads()
        }
    }

    /// Returns the run that the options ask of `store`, with these guarantees and this workload.
    pub fn request(
        &self,
        store: &dyn System,
        expect: Option<Guarantees>,
        workload: Option<WorkloadName>,
    ) -> anyhow::Result<Request> {
        let mut request = Request::default();
        request.nodes = self.nodes;
        request.expect = expect;
        request.workload = workload;
        request.concurrency = self.concurrency.unwrap_or(request.default_concurrency(store));
        request.rate = self.rate.unwrap_or(request.rate);
        request.time_limit = self.time_limit.unwrap_or(request.time_limit);
        request.roam = self.roam;
        request.seed = self.seed;
        request.nemesis = self.faults(store)?;
        request.nemesis_interval = self.nemesis_interval;
        request.client_links = self.client_links;
        request.operation_timeout = self.operation_timeout;
        Ok(request)
    }

    fn faults(&self, store: &dyn System) -> anyhow::Result<Option<Nemesis>> {
        match (&self.schedule, self.nemesis.first().map(String::as_str)) {
            (None, Some(Cell::WALK)) if store.properties().has_virtual_time => Ok(None),
            (None, kinds) => {
                kinds.map(str::parse).transpose().map_err(|why| anyhow!("--nemesis: {why}"))
            }
            (Some(steps), None | Some("none")) => {
                Ok(Some(Nemesis::Schedule(steps.for_store(store)?)))
            }
            _ => Err(anyhow!(
                "--nemesis adds faults to a --schedule only in `sim`, `shrink` and `campaign --sim`; remove one"
            )),
        }
    }

    /// Returns the guarantees to check in `store` instead of its claims, given those that `--expect`
    /// has for it.
    pub fn with_clocks(
        &self,
        store: &dyn System,
        expected: Option<&Guarantees>,
    ) -> anyhow::Result<Option<Guarantees>> {
        let Some(clocks) = self.clocks else { return Ok(expected.cloned()) };
        let claims = self.claims(store)?;
        let guarantees = expected.unwrap_or(&claims);
        if expected.is_some_and(|expected| ![Clocks::PERFECT, clocks].contains(&expected.clocks)) {
            bail!("--clocks: --expect names other clocks; remove its `by …`");
        }
        if clocks == claims.clocks || !guarantees.depend_on_clocks() {
            return Ok(expected.cloned());
        }
        // Guarantees with perfect clocks stand for those of the store.
        if clocks == Clocks::PERFECT {
            let remedy = "to compare it with real time, give a skew such as 1us";
            bail!("--clocks perfect: {} has {} clocks; {remedy}", store.name(), claims.clocks);
        }
        Ok(Some(Guarantees { clocks, ..guarantees.clone() }))
    }

    /// Returns the guarantees that `store` claims.
    pub fn claims(&self, store: &dyn System) -> anyhow::Result<Guarantees> {
        let nodes = self.nodes.filter(|nodes| store.nodes().0.contains(nodes));
        Ok(request::profile(store, nodes)?.1.guarantees)
    }
}

/// Rejoins each workload with its comma-separated options, which the argument parser split into
/// separate items.
fn rejoin_workload_options(parts: &[String]) -> Vec<String> {
    let mut workloads: Vec<String> = Vec::new();
    for part in parts {
        match workloads.last_mut() {
            // A command may contain anything.
            Some(last)
                if last.starts_with("commands:") && !part.starts_with("commands:")
                    || part.contains('=') && !part.contains(':') =>
            {
                *last += &format!(",{part}");
            }
            _ => workloads.push(part.clone()),
        }
    }
    workloads
}
