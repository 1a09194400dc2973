//! The settings of a simulated search for bugs, in which each seed chooses what the options leave
//! open.

use anyhow::{anyhow, bail};
use rashomon_harness::internal::plan::client_flags::ClientFlags;
use rashomon_harness::internal::planning::capabilities::Capabilities;
use rashomon_harness::internal::planning::request::{Nemesis, Request, check_schedule};
use rashomon_nemesis::{FaultKind, FaultKinds, FaultPlan};
use rashomon_simulator::Settings;
use rashomon_simulator::internal::scenario::choices::{ANY, Choices};
use rashomon_simulator::internal::scenario::environment::kinds::supported_kinds;
use rashomon_simulator::internal::scenario::walk::WALK;

use super::RunOptions;
use crate::cli::shared::system::SelectedStore;

const DEFAULT_RATE: f64 = 100.0;

impl RunOptions {
    /// Says so if a search adds the faults of `--nemesis kinds` to a schedule, which the user may not
    /// expect.
    pub(in crate::cli) fn note_added_faults(&self, kinds: &str) {
        if self.plan.schedule.is_some()
            && kinds.parse().is_ok_and(|kinds: FaultKinds| !kinds.0.is_empty())
        {
            status!(
                "note: the schedule replaces the partitions, kills and membership changes of --nemesis {kinds}, whose other faults are added to it; for the schedule alone, use --nemesis none"
            );
        }
    }

    /// Returns the settings of a search in `store`. `faults` takes the place of `--nemesis`.
    pub(in crate::cli) fn search(
        &self,
        store: &SelectedStore,
        faults: &str,
    ) -> anyhow::Result<Settings> {
        let mut options = self.clone();
        options.plan.nemesis.clear();
        options.plan.workload.retain(|name| name != ANY);
        let request = options.request(store)?;
        if request.expect.is_some() && request.workload.is_none() {
            let flag = if self.plan.expect.is_empty() { "--clocks" } else { "--expect" };
            bail!("{flag} needs a --workload, because `any` also varies what the store promises");
        }
        store.0.properties().setup_notes.iter().for_each(|note| print_stderr!("note: {note}"));
        let (nodes, profile) = store.nodes_and_profile(request.nodes)?;
        let (time, interval) = (request.time_limit, request.nemesis_interval);
        let (swarm, walk) = (faults == "swarm", faults == WALK);
        let requested = if swarm || walk { "all" } else { faults }.parse::<FaultKinds>();
        let requested = requested.map_err(|error| anyhow!("--nemesis: {error}"))?;
        let is_all = requested.0.len() == FaultKind::ALL.len();
        let nemesis =
            supported_kinds(requested, &profile).map_err(|why| anyhow!("--nemesis: {why}"))?;
        // An interval gives the faults of a live run, without those that void the store's guarantees.
        let unsuitable = FaultKinds(&nemesis.0 - &profile.mixed_faults().0);
        let plan = match request.nemesis {
            Some(_) if swarm || walk => {
                bail!("--nemesis {faults} generates its own schedule; remove --schedule")
            }
            Some(Nemesis::Schedule(schedule)) => {
                check_schedule(&schedule, &profile, nodes, time)?;
                Capabilities::of_profile(profile.clone(), nodes).check_faults(&schedule)?;
                FaultPlan::Given(schedule)
            }
            _ if interval.is_some() && walk => {
                bail!("--nemesis walk chooses its own timing; remove --nemesis-interval")
            }
            _ if interval.is_some() && !is_all && !unsuitable.0.is_empty() => bail!(
                "--nemesis-interval: random {unsuitable} faults do not suit {store}; remove them from --nemesis"
            ),
            _ => {
                let kinds = FaultKinds(&nemesis.0 - &unsuitable.0);
                FaultPlan::Drawn { kinds, swarm, seed: 0, time, nodes }
            }
        };
        let schedule = plan.schedule_at(interval).map_err(anyhow::Error::msg)?;
        let SelectedStore(_, typed_name) = store;
        // A schedule refers to nodes by name, so the cluster size must not be random.
        let fixed_nodes = request.nodes.or(schedule.as_ref().map(|_| nodes));
        let choices = Choices::new(typed_name, fixed_nodes, self.plan.concurrency, self.plan.rate);
        let settings = Settings {
            choices: choices.filter(|_| request.workload.is_none()),
            bug: request.bug,
            workload: profile.workload(request.workload)?,
            // With an interval, the schedule has all faults, and the environment adds none.
            nemesis: if interval.is_some() { FaultKinds::default() } else { nemesis },
            profile,
            schedule,
            swarm: swarm && interval.is_none(),
            nodes,
            concurrency: request.concurrency,
            rate: self.plan.rate.unwrap_or(DEFAULT_RATE),
            time_limit: time,
        };
        let Request { operation_timeout, expect, client_links, roam, .. } = request;
        let settings =
            settings.with_flags(ClientFlags { operation_timeout, expect, client_links, roam });
        Ok(if walk { settings.with_walk() } else { settings })
    }
}
