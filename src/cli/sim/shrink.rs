//! `rashomon shrink`: minimises a simulated scenario while preserving its violation.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use anyhow::anyhow;
use clap::{Arg, Args};
use rashomon_campaign::internal::output::{OutputKind, SHRUNK_SCENARIO_HEADER};
use rashomon_campaign::internal::runner::campaign::CampaignSettings;
use rashomon_checker::internal::common::text::quote;
use rashomon_harness::internal::text::text_file;
use rashomon_harness::results::Results;
use rashomon_nemesis::internal::language::duration::parse_duration;
use rashomon_report::internal::run::terminal::proof::counterexample_in;
use rashomon_search::triage::record::Ending;
use rashomon_simulator::Scenario;
use rashomon_simulator::internal::scenario::file::ScenarioFile;
use rashomon_simulator::internal::scenario::tuning::Tuning;
use rashomon_simulator::internal::search::shrink::shrink_until;
use rashomon_simulator::internal::system::Stores;
use rashomon_simulator::shrink::{Shrunk, Size};
use serde::Serialize;

use super::read_scenario;
use super::seed_results::SCHEMA;
use super::settings::SettingsArguments;
use crate::cli::campaign::{Executed, execute};
use crate::cli::run_options::ids_of;
use crate::cli::shared::signals::Signals;
use crate::cli::store_argument::is_store;
use crate::cli::{fail, hunt, print, print_results};
use crate::exit::Exit;

/// Minimise a violation to a short fault schedule or a small scenario
///
/// A run on real processes needs only RUN, and perhaps --time-budget. It is repeated with fewer and
/// fewer faults, and the shortest schedule that reproduced the violation is printed.
///
/// All other options are for the simulator. It is searched for a violation, and the smallest scenario
/// file that still reproduces that is written.
#[derive(Debug, Args)]
pub(in crate::cli) struct ShrinkArguments {
    /// Directory of a run on real processes, such as runs/latest. A built-in store here is the same as
    /// --store
    #[arg(value_name = "RUN", conflicts_with_all = ["store", "scenario"])]
    run: Option<PathBuf>,
    /// With RUN, stop starting new runs after this time. Default: 5m
    #[arg(long, value_name = "TIME", requires = "run", value_parser = parse_duration)]
    time_budget: Option<Duration>,
    #[command(flatten)]
    settings: SettingsArguments,
    /// Shrink the scenario in this file
    #[arg(long, value_name = "FILE", conflicts_with_all = ids_of::<SettingsArguments>(), help_heading = "Simulation")]
    scenario: Option<PathBuf>,
    /// Stop after about this many scenarios
    #[arg(long, value_name = "N", default_value_t = 5_000, help_heading = "Simulation")]
    tries: usize,
    /// Output file for the minimised scenario. Default: STORE-BUG-SEED.toml
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    out: Option<PathBuf>,
    /// Print the results as JSON on standard output
    #[arg(long, help_heading = "Output")]
    json: bool,
}

impl ShrinkArguments {
    /// Moves a store in the place of the run to `--store`. Otherwise checks that the `given` options
    /// apply to a run.
    pub(in crate::cli) fn take_store_argument(&mut self, given: &[&Arg]) -> anyhow::Result<()> {
        let Some(run) = &self.run else { return Ok(()) };
        if let Some(store) = run.to_str().filter(|name| !run.is_dir() && is_store(name)) {
            if self.time_budget.is_some() {
                return Err(anyhow!("--time-budget needs a run; limit a simulation with --tries"));
            }
            self.settings.options.store.push(store.to_owned());
            self.run = None;
            return Ok(());
        }
        let for_runs = ["run", "time_budget", "json", "verbose", "quiet"];
        match given.iter().find(|option| !for_runs.contains(&option.get_id().as_str())) {
            Some(option) => Err(anyhow!(
                "--{} cannot be used with the run {}: it is for the simulator",
                option.get_long().unwrap_or_default(),
                run.display()
            )),
            None => Ok(()),
        }
    }

    /// Returns an error message if the minimised scenario must not be written to `file`.
    fn overwrite_error(&self, file: &Path) -> Option<String> {
        let input = self.scenario.as_ref().and_then(|input| input.canonicalize().ok());
        if input.is_some() && input == file.canonicalize().ok() {
            return Some(format!(
                "{} is the input scenario and must not be overwritten; choose another output file",
                file.display()
            ));
        }
        OutputKind::Scenario.overwrite_error(file)
    }
}

pub(in crate::cli) fn run(arguments: &ShrinkArguments) -> Exit {
    if let Some(run) = &arguments.run {
        let budget = arguments.time_budget.unwrap_or(Duration::from_secs(300));
        return hunt::shrink::run(run, budget, arguments.json);
    }
    if let Some(refusal) = arguments.out.as_deref().and_then(|out| arguments.overwrite_error(out)) {
        return fail(Exit::Usage, &*anyhow!(refusal));
    }
    let scenario = match scenario_to_shrink(arguments) {
        Ok(ControlFlow::Continue(scenario)) => scenario,
        Ok(ControlFlow::Break(exit)) => return exit,
        Err(error) => return fail(Exit::Usage, &*error),
    };
    let stop = Arc::new(AtomicBool::new(false));
    let signals = match Signals::listen_on_thread(stop.clone()) {
        Ok(signals) => signals,
        Err(error) => return fail(Exit::Infrastructure, &error),
    };
    let seed = scenario.seed;
    match shrink_until(&Stores, scenario, arguments.tries.max(1), &stop) {
        Ok(Some(shrunk)) => {
            let name = || default_output_file(arguments, &shrunk.run.scenario, seed);
            let file = arguments.out.clone().unwrap_or_else(name);
            let shown = save_and_print(shrunk, &file, arguments.json, signals.received());
            shown.unwrap_or_else(|error| fail(Exit::Infrastructure, &*error))
        }
        Ok(None) => report_nothing_to_shrink(),
        Err(error) => fail(Exit::Bug, &error),
    }
}

fn report_nothing_to_shrink() -> Exit {
    print_stderr!("no violation: there is nothing to shrink");
    Exit::Valid
}

/// Returns the scenario to shrink, or the exit code if the search finds no violating seed.
fn scenario_to_shrink(arguments: &ShrinkArguments) -> anyhow::Result<ControlFlow<Exit, Scenario>> {
    if let Some(file) = &arguments.scenario {
        return Ok(ControlFlow::Continue(read_scenario(file)?.scenario));
    }
    let settings = arguments.settings.settings()?;
    let plan = &arguments.settings.options.plan;
    if let Some(seed) = plan.seed {
        return Ok(ControlFlow::Continue(Scenario::generate(seed, &settings)));
    }
    let job = arguments.settings.job(&settings)?;
    let search = CampaignSettings::for_search(job, plan.seed_range().unwrap_or(1..=1000), None)?;
    let Executed { summary, failure, .. } = execute(&search, None, None)?;
    Ok(match (summary.kinds.first(), failure) {
        (_, Some(signal)) => ControlFlow::Break(signal),
        (Some(kind), None) => ControlFlow::Continue(Scenario::generate(kind.first.seed, &settings)),
        (None, None) => {
            let bug = summary.doubts.into_iter().find(|runs| runs.ending == Ending::Bug);
            ControlFlow::Break(match bug {
                Some(bug) => {
                    fail(Exit::Bug, &*anyhow!("seed {}: {}", bug.first.seed, bug.first.why))
                }
                None if summary.verdict == Ending::Valid => report_nothing_to_shrink(),
                None => {
                    print_stderr!(
                        "no verdict: no seed has a violation, but some are undecided; see `rashomon sim`"
                    );
                    summary.verdict.into()
                }
            })
        }
    })
}

/// Returns the default output file name, with a numeric suffix if that file must not be
/// overwritten.
fn default_output_file(arguments: &ShrinkArguments, scenario: &Scenario, seed: u64) -> PathBuf {
    let bug = scenario.bug.as_ref().map_or(String::new(), |bug| format!("-{bug}"));
    let stem = format!("{}{bug}-{seed}", Tuning::split(&scenario.store).0);
    let (mut file, mut number) = (PathBuf::from(format!("{stem}.toml")), 1);
    while arguments.overwrite_error(&file).is_some() {
        number += 1;
        file = format!("{stem}-{number}.toml").into();
    }
    file
}

/// The `--json` output.
#[derive(Serialize)]
struct ShrinkJsonOutput<'a> {
    schema: u32,
    from: Size,
    to: Size,
    tries: usize,
    is_minimal: bool,
    scenario: &'a Path,
    replay: &'a str,
    results: &'a Results,
}

fn save_and_print(
    mut shrunk: Shrunk,
    file: &Path,
    json: bool,
    signal: Option<&str>,
) -> anyhow::Result<Exit> {
    let text = format!(
        "{SHRUNK_SCENARIO_HEADER}# {}\n{}",
        shrunk.run.judged.results.why.replace('\n', " "),
        ScenarioFile::text(&shrunk.run.scenario)
    );
    let written = text_file::replace(file, text);
    written.map_err(|error| anyhow!("cannot write {}: {error}", file.display()))?;
    let replay = format!("rashomon sim --scenario {}", quote(file.display()));
    shrunk.run.judged.results.reproduce.clone_from(&replay);
    let (from, to) = (shrunk.from, Size::of(&shrunk.run.scenario));
    let results = &shrunk.run.judged.results;
    if json {
        let Shrunk { tries, is_minimal, .. } = shrunk;
        let (schema, scenario, replay) = (SCHEMA, file, &*replay);
        print_results(&ShrinkJsonOutput {
            schema,
            from,
            to,
            tries,
            is_minimal,
            scenario,
            replay,
            results,
        });
        return Ok(Exit::Violation);
    }
    let mut out = String::new();
    out += &counterexample_in(results, crate::cli::look().detail);
    out += "\n";
    out += "            faults  nodes  clients  operations  seconds\n";
    for (name, size) in [("from", from), ("to", to)] {
        out += &format!(
            "{name:11} {:6}  {:5}  {:7}  {:10}  {:7.2}\n",
            size.faults,
            size.nodes,
            size.clients,
            size.operations,
            size.time_limit_ms as f64 / 1e3,
        );
    }
    let minimal = match signal {
        _ if shrunk.is_minimal => "nothing more can be removed".to_owned(),
        Some(signal) => format!("stopped by {signal}"),
        None => "--tries was reached".to_owned(),
    };
    out += &format!("tried       {} scenarios; {minimal}\n\n", shrunk.tries);
    out += &format!("VIOLATION   {} ({})\n", results.why, results.model);
    if let Some(cause) = &results.cause {
        for (name, line) in [("why", cause.explanation()), ("look for", cause.hints())] {
            if !line.is_empty() {
                out += &format!("{name:12}{line}\n");
            }
        }
    }
    out += &format!("scenario    {}\nreplay      {replay}\n", file.display());
    print(&out);
    Ok(Exit::Violation)
}
