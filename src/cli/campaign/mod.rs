//! `rashomon campaign`: many runs, and one answer.

pub(super) mod cells;
pub(super) mod crew;
mod file;
mod pages;
mod show;

use std::fs;
use std::num::NonZeroU16;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use clap::Args;
use rashomon_harness::campaign::{Loaded, Log, LogError, Plan, Record, Shard, Summary, runs_of};
use rashomon_harness::comparison::plan::Manner;
use rashomon_harness::guarantees::Guarantees;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_report::campaign as report;

use super::live::RecoveryTimeout;
use super::sim::seeds;
use super::system;
use super::test::rate;
use super::{complain, duration, heal, print, print_json, print_text, printable, tell_text};
use crate::exit::Exit;
use crate::output::Output;
use cells::{Job, jobs};
use crew::{Bounds, Crew};
use rashomon_harness::shell::quote;

/// Test many stores, workloads and faults with many seeds, and get one answer
#[derive(Clone, Debug, Args)]
pub(super) struct CampaignArguments {
    /// A file with any of these options by their names, such as rashomon.toml; what stands on the command line too is taken from there
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
    /// Simulate the runs in virtual time, which only built-in stores can; a seed has the same result every time
    #[arg(long)]
    sim: bool,
    /// Systems to test, with commas, such as raft,paxos or eventual:r=2,w=2; raft if not given
    #[arg(long, value_name = "STORES", help_heading = "What is run")]
    store: Vec<String>,
    /// Bugs to plant, with commas, each in the stores that can have it
    #[arg(long, value_name = "NAMES", value_delimiter = ',', help_heading = "What is run")]
    bug: Vec<String>,
    /// What the clients do, with commas, or all; if not given, a store file's first own workload, or register
    #[arg(long, value_name = "NAMES", value_delimiter = ',', help_heading = "What is run")]
    workload: Vec<String>,
    /// Kinds of fault as for `rashomon test` or `rashomon sim`; given again, there are runs of each
    #[arg(long, value_name = "KINDS", help_heading = "What is run")]
    nemesis: Vec<String>,
    /// Seeds, such as 1..50, both included; 1..10 if not given
    #[arg(long, value_parser = seeds, help_heading = "What is run")]
    seeds: Option<RangeInclusive<u64>>,
    /// Make each live run so many times: it is never the same twice
    #[arg(long, value_name = "TIMES", help_heading = "What is run")]
    repeat: Option<NonZeroU16>,
    #[command(flatten)]
    size: Size,
    /// Judge live runs by these guarantees instead of the stores' own; see `rashomon list guarantees`
    #[arg(long, value_name = "GUARANTEES", help_heading = "What is run")]
    expect: Option<Guarantees>,
    #[command(flatten)]
    recovery: RecoveryTimeout,
    /// Number of runs at the same time; if not given, one per processor, or one per two for live runs
    #[arg(long, help_heading = "How far")]
    jobs: Option<NonZeroU16>,
    /// Begin no run after this time, such as 2h
    #[arg(long, value_parser = duration::parse, help_heading = "How far")]
    time_budget: Option<Duration>,
    /// Stop at the first violation
    #[arg(long, help_heading = "How far")]
    until_violation: bool,
    /// How often a run is tried again whose cluster or faults could not be set up; 2 if not given
    #[arg(long, value_name = "TIMES", help_heading = "How far")]
    retries: Option<u16>,
    /// Make only a part of the runs, such as 3/64; auto in a Slurm array, auto/64 in a Kubernetes Indexed Job (docs/campaigns.md)
    #[arg(long, value_name = "I/N", value_parser = super::shard, help_heading = "How far")]
    shard: Option<Shard>,
    /// Directory of the campaign; the same command goes on with what is there. A new one below runs/ if not given
    #[arg(long, value_name = "DIR", help_heading = "Output")]
    out: Option<PathBuf>,
    /// Keep the directories of valid live runs too
    #[arg(long, help_heading = "Output")]
    keep_valid: bool,
    #[command(flatten)]
    telling: Telling,
}

/// The size of each run, and its schedule.
#[derive(Clone, Debug, Args)]
pub(super) struct Size {
    /// Number of nodes
    #[arg(long, value_parser = system::count, help_heading = "What is run")]
    pub(super) nodes: Option<u16>,
    /// Number of clients that work at the same time
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1000), help_heading = "What is run")]
    pub(super) concurrency: Option<u16>,
    /// Operations per second, all clients together
    #[arg(long, value_parser = rate, help_heading = "What is run")]
    pub(super) rate: Option<f64>,
    /// How long the clients of a run work, such as 30s
    #[arg(long, value_parser = duration::parse, help_heading = "What is run")]
    pub(super) time_limit: Option<Duration>,
    /// Faults at given times for every run, as in 'at 2s kill leader for 1s', or a file with such steps
    #[arg(long, value_name = "STEPS", value_parser = system::steps, conflicts_with = "nemesis", help_heading = "What is run")]
    pub(super) schedule: Option<system::Steps>,
}

/// How a campaign is told.
#[derive(Clone, Debug, Args)]
pub(super) struct Telling {
    /// Compare with an earlier campaign: what is new, ongoing, gone, or too rare to tell
    #[arg(long, value_name = "DIR", help_heading = "Output")]
    against: Option<PathBuf>,
    /// Print the summary as JSON on standard output
    #[arg(long, help_heading = "Output")]
    json: bool,
    /// Print the summary as Markdown on standard output, for a CI job
    #[arg(long, conflicts_with = "json", help_heading = "Output")]
    markdown: bool,
    /// Write every run to this file as JUnit's XML, which CI systems show as tests
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    junit: Option<PathBuf>,
}

impl CampaignArguments {
    /// These options, and for what they leave open those of a file.
    fn or(self, file: Self) -> Self {
        let first = |own: Vec<String>, other| if own.is_empty() { other } else { own };
        // Faults on the command line replace those of the file, in either form.
        let has_faults = !self.nemesis.is_empty() || self.size.schedule.is_some();
        let (nemesis, schedule) = match has_faults {
            true => (self.nemesis, self.size.schedule),
            false => (file.nemesis, file.size.schedule),
        };
        CampaignArguments {
            file: None,
            sim: self.sim || file.sim,
            store: first(self.store, file.store),
            bug: first(self.bug, file.bug),
            workload: first(self.workload, file.workload),
            nemesis,
            seeds: self.seeds.or(file.seeds),
            repeat: self.repeat.or(file.repeat),
            size: Size {
                nodes: self.size.nodes.or(file.size.nodes),
                concurrency: self.size.concurrency.or(file.size.concurrency),
                rate: self.size.rate.or(file.size.rate),
                time_limit: self.size.time_limit.or(file.size.time_limit),
                schedule,
            },
            recovery: RecoveryTimeout { timeout: self.recovery.timeout.or(file.recovery.timeout) },
            expect: self.expect.or(file.expect),
            jobs: self.jobs.or(file.jobs),
            time_budget: self.time_budget.or(file.time_budget),
            until_violation: self.until_violation || file.until_violation,
            retries: self.retries.or(file.retries),
            shard: self.shard.or(file.shard),
            out: self.out.or(file.out),
            keep_valid: self.keep_valid || file.keep_valid,
            telling: Telling {
                against: self.telling.against.or(file.telling.against),
                json: self.telling.json || file.telling.json,
                markdown: self.telling.markdown || file.telling.markdown,
                junit: self.telling.junit.or(file.telling.junit),
            },
        }
    }

    /// Whether an option says which runs to make.
    fn selects_runs(&self) -> bool {
        let lists = [self.store.len(), self.bug.len(), self.workload.len(), self.nemesis.len()];
        self.sim || self.seeds.is_some() || self.size.schedule.is_some() || lists != [0; 4]
    }

    fn manner(&self) -> Manner {
        if self.sim { Manner::Sim } else { Manner::Live }
    }
}

pub(super) type Failure = Box<dyn std::error::Error>;

pub(super) fn run(arguments: CampaignArguments) -> Exit {
    let resolved = resolve(arguments).and_then(|(arguments, warning)| {
        let mut jobs = jobs(&arguments)?;
        jobs.1.extend(warning);
        let before = arguments.telling.before()?;
        Ok((arguments, jobs, before))
    });
    let (arguments, (jobs, left_out), before) = match resolved {
        Ok(resolved) => resolved,
        Err(error) => {
            complain(&*error, None);
            return Exit::Usage;
        }
    };
    // In a sandbox the command begins again, so nothing is said before.
    if let Some(exit) = jobs.iter().find_map(Job::enter_sandbox) {
        return exit;
    }
    left_out.iter().for_each(|why| tell!("{why}"));
    carry_out(&arguments, &jobs, before.as_ref()).unwrap_or_else(|error| exit_of(&error))
}

/// Prints why a campaign could not be carried out, and returns the exit code.
pub(super) fn exit_of(error: &Failure) -> Exit {
    complain(&**error, None);
    match error.downcast_ref() {
        Some(LogError::Other { .. } | LogError::Form { .. }) => Exit::Usage,
        _ => Exit::Infrastructure,
    }
}

/// Cleans up after killed runs, and returns `out`, or else a new directory below `runs` that ends in `name`.
pub(super) fn directory(out: Option<&Path>, runs: &Path, name: &str) -> Result<PathBuf, Failure> {
    heal::before_a_run(out.unwrap_or(runs));
    if let Some(out) = out {
        return Ok(out.to_owned());
    }
    let fresh = RunDir::create(runs, name, SystemTime::now());
    let failed = |error| format!("cannot make a directory in {}: {error}", runs.display());
    Ok(fresh.map_err(failed)?.path().into())
}

/// Writes `runs` as JUnit XML, if there is a `path`. Returns [`Exit::Valid`] unless that fails.
pub(super) fn write_junit(path: Option<&Path>, runs: &[&Record]) -> Exit {
    let Some(path) = path else { return Exit::Valid };
    if let Some(refusal) = Output::Junit.refusal(path) {
        tell!("error: {refusal}");
        return Exit::Usage;
    }
    if let Err(error) = fs::write(path, report::junit(runs)) {
        tell!("error: cannot write {}: {error}", path.display());
        return Exit::Infrastructure;
    }
    Exit::Valid
}

/// Adds the options of the file, if there is one. Returns a warning if it is empty.
fn resolve(
    mut arguments: CampaignArguments,
) -> Result<(CampaignArguments, Option<String>), Failure> {
    let mut warning = None;
    if let Some(path) = arguments.file.take() {
        match file::read(&path)? {
            Some(file) => arguments = arguments.or(file),
            None if arguments.selects_runs() => {
                warning = Some(format!("warning: {} has no options", path.display()));
            }
            None => {
                let name = path.display();
                return Err(
                    format!("{name} has no options; for the defaults, leave the file out").into()
                );
            }
        }
    }
    if arguments.sim && arguments.repeat.is_some() {
        return Err("--repeat: a simulated run is the same every time; give more --seeds".into());
    }
    if arguments.sim && (arguments.expect.is_some() || arguments.recovery.timeout.is_some()) {
        return Err("--expect and --recovery-timeout are for live runs; leave out --sim".into());
    }
    Ok((arguments, warning))
}

fn carry_out(
    arguments: &CampaignArguments,
    jobs: &[Job],
    before: Option<&Summary>,
) -> Result<Exit, Failure> {
    let directory = directory(arguments.out.as_deref(), Path::new("runs"), "campaign")?;
    let shard = arguments.shard.unwrap_or(Shard::WHOLE);
    let plan = plan(arguments, jobs, shard);
    let (log, known) = Log::open(&directory, &plan, shard)?;
    let bounds = Bounds::of(arguments);
    let crew = Crew::new(&directory, jobs, bounds)?;
    let (made, written) = crew.work(&plan, shard, log, known);
    let signal = crew.signal();
    let mut summary = Summary::of(&plan, shard, &made);
    let kept = written.map_err(Failure::from).and_then(|()| {
        if arguments.sim {
            pages::write(&directory, jobs, &summary)?;
        }
        report::link(&mut summary, &directory);
        if signal.is_none() { Ok(summary.complete(&directory, shard)?) } else { Ok(()) }
    });
    // What cannot be written takes nothing from what was seen.
    let mut exit = arguments.telling.tell(summary, before, &runs_of(&plan, &made), &directory);
    if let Err(error) = &kept {
        complain(&**error, None);
        exit = exit.worst(Exit::Infrastructure);
    }
    if signal.is_some() || kept.is_err() {
        tell!("to go on, give the same command with --out {}", quote(directory.display()));
    }
    Ok(signal.map_or(exit, |signal| signal.worst(exit)))
}

fn plan(arguments: &CampaignArguments, jobs: &[Job], shard: Shard) -> Plan {
    let seeds = arguments.seeds.clone().unwrap_or(1..=10);
    Plan {
        schema: Plan::SCHEMA,
        manner: arguments.manner(),
        parts: jobs.iter().map(|job| job.part.clone()).collect(),
        first: *seeds.start(),
        last: *seeds.end(),
        repeat: arguments.repeat.map_or(1, |times| times.get().into()),
        shards: shard.count,
    }
}

impl Telling {
    /// Whether all that is asked for is text or JSON.
    pub(super) fn is_plain(&self) -> bool {
        self.against.is_none() && self.junit.is_none() && !self.markdown
    }

    pub(super) fn is_json(&self) -> bool {
        self.json
    }

    /// Returns whether JSON is asked for and where JUnit goes, unless the summary must be a campaign's.
    pub(super) fn of_hunt(&self) -> Option<(bool, Option<&Path>)> {
        (self.against.is_none() && !self.markdown).then_some((self.json, self.junit.as_deref()))
    }

    /// The campaign to compare with, if there is one.
    pub(super) fn before(&self) -> Result<Option<Summary>, Failure> {
        let read = |directory: &PathBuf| Ok(Summary::merged(&Loaded::read(directory)?));
        self.against.as_ref().map(read).transpose()
    }

    /// Tells a summary in all forms that are asked for.
    pub(super) fn tell(
        &self,
        summary: Summary,
        before: Option<&Summary>,
        runs: &[&Record],
        directory: &Path,
    ) -> Exit {
        let summary = before.map_or(summary.clone(), |before| summary.against(before));
        let text = report::text(&summary, &directory.display().to_string());
        if self.json {
            tell_text(&printable(&text));
            print_json(&summary);
        } else if self.markdown {
            tell_text(&printable(&text));
            print(&report::markdown(&summary));
        } else {
            print_text(&text);
        }
        Exit::from(summary.verdict).worst(write_junit(self.junit.as_deref(), runs))
    }
}
