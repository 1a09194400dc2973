//! Turns the options of a run into stores and requests, whether the run is live or simulated.

use std::time::Duration;

use anyhow::{anyhow, bail};
use rashomon_builtin::settings::parse_store;
use rashomon_campaign::internal::options::Expectation;
use rashomon_checker::verdict::Guarantees;
use rashomon_harness::internal::planning::request::{Nemesis, Request};
use rashomon_harness::plan::WorkloadName;
use rashomon_harness::system::System;
use rashomon_stores::internal::catalogue::Store;
use rashomon_systems::internal::registry::{self, ALL};
use rashomon_systems::internal::store_file::{NO_NODES, is_file};

use super::RunOptions;
use crate::cli::shared::system::{NO_CONFINE_NEEDS_FILE, SelectedStore};

/// Maximum number of operations in a simulated run, which keeps them all in memory.
const SIMULATED_OPERATIONS_MAX: f64 = 10e6;

impl RunOptions {
    /// Splits each value of `--store` at its commas. Store settings also contain commas, so an item
    /// that is not a store name belongs to the preceding store.
    pub(in crate::cli) fn split_stores(&mut self) {
        for list in std::mem::take(&mut self.store) {
            for (index, part) in list.split(',').enumerate() {
                let name = part.split(':').next().unwrap_or_default();
                let is_store = ALL.iter().any(|entry| entry.name == name)
                    || registry::omitted().any(|omitted| omitted == name)
                    || is_file(name);
                match self.store.last_mut().filter(|_| index > 0) {
                    Some(last) if !is_store && last.contains(':') => *last += &format!(",{part}"),
                    _ => self.store.push(part.to_owned()),
                }
            }
        }
    }

    /// Returns at least one store.
    pub(in crate::cli) fn stores(&self) -> anyhow::Result<Vec<SelectedStore>> {
        let default = [if self.commands.has_commands() { NO_NODES } else { "raft" }.to_owned()];
        let names = if self.store.is_empty() { &default[..] } else { &self.store };
        let stores: Vec<_> = names.iter().map(|name| self.store(name)).collect::<Result<_, _>>()?;
        for (index, Expectation { store: name, .. }) in self.plan.expect.iter().enumerate() {
            let is_repeated =
                self.plan.expect[..index].iter().any(|earlier| earlier.store == *name);
            match name {
                None if is_repeated => {
                    bail!("--expect is given twice; separate guarantees by commas");
                }
                Some(name) if is_repeated => {
                    print_stderr!("warning: only the first --expect for {name} applies");
                }
                Some(name) if !stores.iter().any(|store| self.is_named(store, name)) => {
                    bail!("--expect: {name} is not one of the stores being tested");
                }
                _ => {}
            }
        }
        if self.no_confine && !stores.iter().any(SelectedStore::is_file) {
            bail!(NO_CONFINE_NEEDS_FILE);
        }
        self.check_clocks_apply(&stores)?;
        Ok(stores)
    }

    /// Returns whether `name`, from `--expect`, refers to `store`.
    fn is_named(&self, store: &SelectedStore, name: &str) -> bool {
        let with_options =
            || self.store(name).is_ok_and(|named| named.to_string() == store.to_string());
        store.to_string() == name || self.plan.clocks.is_some() && with_options()
    }

    /// Returns the store called `name`, with the options that are shorthand for its settings.
    fn store(&self, name: &str) -> anyhow::Result<SelectedStore> {
        let mut store = name.parse::<SelectedStore>()?;
        if self.sim && parse_store(&store.to_string()).is_err() {
            let names: Vec<&str> = Store::ALL.iter().map(|store| store.name()).collect();
            let names = names.join(", ");
            bail!("{name} cannot be simulated; choose one of {names}");
        }
        for (option, name, path) in [
            ("--config takes a database's configuration file", "config", &self.config),
            ("--binary takes the path of a database binary", "program", &self.binary),
        ] {
            if let Some(path) = path {
                let changed = store.with_setting(&format!("{name}={path}"));
                store = changed.map_err(|error| anyhow!("{option}: {error}"))?;
            }
        }
        if self.no_confine && store.is_file() {
            store = store.without_confinement()?;
        }
        let store = self.with_clocks_setting(store)?;
        self.client.as_ref().map_or(Ok(store.clone()), |client| store.with_client(client))
    }

    /// Returns the guarantees that `--expect` gives for `store`, or else for all stores, with those of
    /// `--clocks`.
    pub(in crate::cli) fn expectation(
        &self,
        store: &SelectedStore,
    ) -> anyhow::Result<Option<Guarantees>> {
        let is_own = |expectation: &&Expectation| {
            expectation.store.as_ref().is_some_and(|name| self.is_named(store, name))
        };
        let for_all = self.plan.expect.iter().find(|expectation| expectation.store.is_none());
        let expectation = self.plan.expect.iter().find(is_own).or(for_all);
        self.plan.with_clocks(&*store.0, expectation.map(|expectation| &expectation.guarantees))
    }

    /// Returns the workloads that the options select for `store`, if any.
    pub(in crate::cli) fn workloads(
        &self,
        store: &dyn System,
    ) -> anyhow::Result<Vec<WorkloadName>> {
        let workloads = self.commands.workloads(store, &self.plan.workload)?;
        if self.sim && workloads.iter().any(|workload| workload.commands().is_some()) {
            bail!("--sim cannot run commands, which need real processes; leave out --sim");
        }
        Ok(workloads)
    }

    /// Returns the run that the options ask of `store`.
    pub(in crate::cli) fn request(&self, store: &SelectedStore) -> anyhow::Result<Request> {
        store.check_bug(self.bug.first().map(String::as_str))?;
        let expect = self.expectation(store)?;
        let workload = self.workloads(&*store.0)?.first().copied();
        let mut request = self.plan.request(&*store.0, expect, workload)?;
        request.bug = self.bug.first().cloned();
        request.memory_limit_mib = self.memory_limit;
        if self.sim {
            check_simulated(&request)?;
        }
        Ok(request)
    }
}

/// Checks that the simulator can carry out `request`.
fn check_simulated(request: &Request) -> anyhow::Result<()> {
    let timeouts = Duration::from_millis(100)..=Duration::from_secs(60);
    let workload = request.workload.unwrap_or_default();
    if workload.value_size().is_some() {
        print_stderr!(
            "warning: --workload {workload}: `value-size` does not apply to a simulation"
        );
    }
    if !(1.0..=3_600.0).contains(&request.time_limit.as_secs_f64()) {
        Err(anyhow!("--time-limit must be between 1s and 1h"))
    } else if request.rate * request.time_limit.as_secs_f64() > SIMULATED_OPERATIONS_MAX {
        let remedy = "lower --rate or --time-limit";
        Err(anyhow!("a simulated run has at most {SIMULATED_OPERATIONS_MAX} operations; {remedy}"))
    } else if request.operation_timeout.is_some_and(|timeout| !timeouts.contains(&timeout)) {
        Err(anyhow!("--operation-timeout must be from 100ms to 1m in a simulation"))
    } else if let Some(Nemesis::Schedule(schedule)) = &request.nemesis {
        schedule.check_simulated().map_err(|why| anyhow!("--schedule: {why}"))
    } else {
        Ok(())
    }
}
