//! Command-line options shared by all commands that simulate runs.

use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::Args;
use rashomon_harness::plan::{Capabilities, check_schedule};
use rashomon_harness::system::Profile;
use rashomon_harness::workload::{UnknownWorkload, WorkloadName};
use rashomon_nemesis::{FaultPlan, Schedule, parse_duration};
use rashomon_stores::catalogue::{Store, UnknownName};
use rashomon_stores::raft::ReadMode;

use crate::cli::campaign::RunSizeOptions;
use crate::cli::shared::system;
use crate::cli::test::parse_rate;
use rashomon_nemesis::{FaultKind, FaultKinds, ParseError};
use rashomon_simulator::choices::{ANY, Choices};
use rashomon_simulator::environment::supported_kinds;
use rashomon_simulator::{Settings, WALK};
use rashomon_systems::builtin::parse_store;

/// The settings from which each seed's scenario is generated.
#[derive(Clone, Debug, Args)]
pub(in crate::cli) struct SettingsArguments {
    /// Built-in store with optional settings, such as eventual:r=2,w=2. See `rashomon list stores`
    #[arg(long, default_value = "raft", value_parser = parse_simulated_store, help_heading = "Store")]
    store: String,
    /// Number of nodes. Default: random, or the store's default with --workload or --schedule
    #[arg(long, value_name = "N", value_parser = system::parse_node_count, help_heading = "Store")]
    nodes: Option<u16>,
    /// Bug to plant in the store, such as stale-read. See `rashomon list bugs`
    #[arg(long, value_name = "NAME", help_heading = "Store")]
    bug: Option<String>,
    /// Client workload. With `any`, each seed picks a random workload, and random values for
    /// --nodes, --concurrency and --rate unless they are given. See `rashomon list workloads`
    #[arg(long, default_value = ANY, help_heading = "Workload")]
    workload: WorkloadChoice,
    /// Number of concurrent clients. Default: random, or 10 with --workload
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1000), help_heading = "Workload")]
    concurrency: Option<u16>,
    /// Total operations per second, across all clients. Default: random, or 100 with --workload
    #[arg(long, value_name = "OPS", value_parser = parse_rate, help_heading = "Workload")]
    rate: Option<f64>,
    /// Duration of the workload, in virtual time
    #[arg(long, value_name = "TIME", default_value = DEFAULT_TIME_LIMIT, value_parser = parse_duration, help_heading = "Workload")]
    time_limit: Duration,
    /// Comma-separated fault kinds that a seed may inject, or `all`, `none`, `swarm` or `walk`. With
    /// `swarm`, each seed picks a random subset of the kinds, and gets the same fault schedule as
    /// in `rashomon test --nemesis swarm`. With `walk`, the default of a simulated campaign, faults
    /// of all kinds keep the cluster near a bare majority. See `rashomon list faults`
    #[arg(long, default_value = "all", value_name = "KINDS", help_heading = "Faults")]
    nemesis: NemesisOption,
    /// Inject one fault at a time, as `rashomon test` does, with this mean duration and this mean
    /// time between faults. Default: each seed picks its own timing
    #[arg(long, value_name = "TIME", value_parser = parse_duration, conflicts_with = "schedule", help_heading = "Faults")]
    nemesis_interval: Option<Duration>,
    /// Fault schedule, such as 'at 2s cut leader | rest; at 4s heal', or a file that contains one.
    /// Default: random for each seed
    #[arg(long, value_name = "STEPS", value_parser = system::parse_schedule, help_heading = "Faults")]
    schedule: Option<Schedule>,
    /// Deprecated: use --store raft:reads=MODE
    #[arg(long, hide = true)]
    reads: Option<ReadMode>,
    /// Deprecated: ignored, and implies --nemesis swarm
    #[arg(long, hide = true)]
    luck: Option<String>,
    /// Deprecated: ignored, and implies --nemesis swarm
    #[arg(long, hide = true)]
    corpus: Option<PathBuf>,
}

/// Parses `--store`, and rejects stores that cannot be simulated.
fn parse_simulated_store(text: &str) -> Result<String, String> {
    parse_store(text).map(|_| text.to_owned()).map_err(|error: UnknownName| {
        match rashomon_systems::find(text) {
            Ok(system) => {
                let names: Vec<&str> = Store::ALL.iter().map(|store| store.name()).collect();
                format!("{} cannot be simulated; choose one of {}", system.name(), names.join(", "))
            }
            Err(_) => error.to_string(),
        }
    })
}

/// The value of `--workload`: a workload, or `None` if each seed picks one at random.
#[derive(Clone, Copy, Debug)]
struct WorkloadChoice(Option<WorkloadName>);

impl FromStr for WorkloadChoice {
    type Err = UnknownWorkload;

    fn from_str(name: &str) -> Result<Self, UnknownWorkload> {
        (name != ANY).then(|| name.parse()).transpose().map(WorkloadChoice)
    }
}

/// The value of `--nemesis`: the allowed fault kinds, and the way schedules are generated.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct NemesisOption {
    kinds: FaultKinds,
    /// Whether each seed picks a random subset of the fault kinds (swarm testing), as `rashomon
    /// test --nemesis swarm` does.
    swarm: bool,
    /// Whether the faults are a random walk, as in a hunt.
    walk: bool,
    /// Whether the deprecated `guided` or `guided:KINDS` was given.
    guided: bool,
}

impl FromStr for NemesisOption {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let guided_kinds = text.strip_prefix("guided:");
        let kinds = match text {
            "swarm" | "guided" | WALK => "all",
            _ => guided_kinds.unwrap_or(text),
        };
        Ok(NemesisOption {
            kinds: kinds.parse()?,
            swarm: text == "swarm",
            walk: text == WALK,
            guided: text == "guided" || guided_kinds.is_some(),
        })
    }
}

/// Maximum duration of a simulated workload.
const MAX_TIME_LIMIT: Duration = Duration::from_secs(3600);

/// Maximum number of operations in a simulated run, which keeps them all in memory.
const MAX_OPERATIONS: f64 = 10e6;

/// Default duration of the workload.
const DEFAULT_TIME_LIMIT: &str = "20s";

impl SettingsArguments {
    /// Returns the settings for one job of a campaign. Unset options take the defaults of `rashomon
    /// sim`.
    pub(in crate::cli) fn of_campaign(
        store: &system::SelectedStore,
        bug: Option<&str>,
        workload: &str,
        faults: &str,
        size: &RunSizeOptions,
    ) -> Result<Settings, Box<dyn std::error::Error>> {
        let arguments = SettingsArguments {
            store: parse_simulated_store(&store.to_string())?,
            nodes: size.nodes,
            bug: bug.map(str::to_owned),
            workload: workload.parse()?,
            concurrency: size.concurrency,
            rate: size.rate,
            time_limit: size.time_limit.map_or_else(|| parse_duration(DEFAULT_TIME_LIMIT), Ok)?,
            nemesis: faults.parse()?,
            nemesis_interval: size.nemesis_interval,
            schedule: size.schedule.as_ref().map(|steps| steps.for_store(store)).transpose()?,
            reads: None,
            luck: None,
            corpus: None,
        };
        Ok(arguments.settings()?)
    }

    /// Returns `true` if fault schedules are generated by swarm testing. The deprecated options of
    /// the removed coverage-guided search also select swarm testing, and print a note.
    fn uses_swarm(&self) -> bool {
        let options = [
            ("--nemesis guided", self.nemesis.guided),
            ("--corpus", self.corpus.is_some()),
            ("--luck", self.luck.is_some()),
        ];
        let given: Vec<&str> = options.iter().filter(|it| it.1).map(|it| it.0).collect();
        if given.is_empty() {
            return self.nemesis.swarm;
        }
        // Swarm testing chooses among all fault kinds, so it cannot be used if the user gave a list
        // of kinds or a schedule.
        let has_all_kinds = self.nemesis.kinds.0.len() == FaultKind::ALL.len();
        let swarm = self.schedule.is_none() && has_all_kinds && !self.nemesis.walk;
        let instead = if swarm { "--nemesis swarm" } else { "the given faults" };
        print_stderr!(
            "note: {}: the coverage-guided search has been removed; using {instead} instead, and ignoring any --corpus or --luck",
            given.join(", ")
        );
        swarm
    }

    /// Returns the faults that `rashomon test` would inject, except clock faults if the store's
    /// guarantees depend on clocks.
    fn fault_plan(
        &self,
        requested: &FaultKinds,
        swarm: bool,
        profile: &Profile,
        nodes: u16,
    ) -> Result<FaultPlan, String> {
        if let Some(schedule) = &self.schedule {
            return Ok(FaultPlan::Given(schedule.clone()));
        }
        let kinds = FaultKinds(&requested.0 & &profile.mixed_faults().0);
        let is_all = self.nemesis.kinds.0.len() == FaultKind::ALL.len();
        if self.nemesis_interval.is_some() && kinds != *requested && !is_all {
            let (store, unsuitable) = (&profile.name, FaultKinds(&requested.0 - &kinds.0));
            return Err(format!(
                "--nemesis-interval: random {unsuitable} faults do not suit {store}; remove them from --nemesis"
            ));
        }
        Ok(FaultPlan::Drawn { kinds, swarm, seed: 0, time: self.time_limit, nodes })
    }

    /// Validates the options and converts them to simulator settings.
    pub(super) fn settings(&self) -> Result<Settings, String> {
        let selected: system::SelectedStore =
            self.store.parse().map_err(|error| format!("{error}"))?;
        let selected = selected.with_raft_options(self.reads, None)?;
        let store = if self.reads.is_some() { selected.to_string() } else { self.store.clone() };
        if self.reads == Some(ReadMode::Local) {
            print_stderr!(
                "note: {store} allows stale reads, so it is not checked for linearizability; \
                 to see stale reads reported as a violation, use --bug stale-read instead of --reads local"
            );
        }
        selected.check_bug(self.bug.as_deref())?;
        let (nodes, profile) = selected.nodes_and_profile(self.nodes)?;
        let workload = profile.workload(self.workload.0).map_err(|error| error.to_string())?;
        if !(Duration::from_secs(1)..=MAX_TIME_LIMIT).contains(&self.time_limit) {
            return Err("--time-limit must be between 1s and 1h".into());
        }
        if self.rate.is_some_and(|rate| rate * self.time_limit.as_secs_f64() > MAX_OPERATIONS) {
            return Err(format!(
                "a simulated run has at most {MAX_OPERATIONS} operations; lower --rate or --time-limit"
            ));
        }
        if self.schedule.is_some() && self.nemesis.swarm {
            return Err("--nemesis swarm generates its own schedule; remove --schedule".into());
        }
        if self.nemesis.walk && self.schedule.is_some() {
            return Err("--nemesis walk generates its own schedule; remove --schedule".into());
        }
        if self.nemesis.walk && self.nemesis_interval.is_some() {
            return Err("--nemesis walk chooses its own timing; remove --nemesis-interval".into());
        }
        if let Some(schedule) = &self.schedule {
            schedule.check_simulated().map_err(|why| format!("--schedule: {why}"))?;
            check_schedule(schedule, &profile, nodes, self.time_limit).map_err(|error| error.0)?;
            let capabilities = Capabilities::of_profile(profile.clone(), nodes);
            capabilities.check_faults(schedule).map_err(|error| error.0)?;
        }
        let nemesis = supported_kinds(self.nemesis.kinds.clone(), &profile)
            .map_err(|error| format!("--nemesis: {error}"))?;
        let swarm = self.uses_swarm();
        let schedule = self
            .fault_plan(&nemesis, swarm, &profile, nodes)?
            .schedule_at(self.nemesis_interval)?;
        // With an interval, the schedule has all faults, and the environment adds none.
        let has_interval = self.nemesis_interval.is_some();
        // A schedule refers to nodes by name, so the cluster size must not be random.
        let given = self.nodes.or(schedule.as_ref().map(|_| nodes));
        let choices = Choices::new(&store, given, self.concurrency, self.rate);
        let settings = Settings {
            choices: choices.filter(|_| self.workload.0.is_none()),
            bug: self.bug.clone(),
            workload,
            nemesis: if has_interval { FaultKinds::default() } else { nemesis },
            profile,
            schedule,
            swarm: swarm && !has_interval,
            nodes,
            concurrency: self.concurrency.unwrap_or(10),
            rate: self.rate.unwrap_or(100.0),
            time_limit: self.time_limit,
        };
        Ok(if self.nemesis.walk { settings.with_walk() } else { settings })
    }
}
