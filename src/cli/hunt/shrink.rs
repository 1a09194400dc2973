//! `rashomon shrink RUN`: minimises the fault schedule of a run on real processes that found a
//! violation.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{anyhow, bail};
use rashomon_campaign::internal::runner::executor::CampaignExecutor;
use rashomon_campaign::internal::runner::limits::CampaignLimits;
use rashomon_harness::internal::judge::signature::Signature;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_report::internal::summary::hunt::elapsed;
use rashomon_search::hunt::scheduler::minimiser;
use rashomon_search::triage::known::KnownIssues;

use super::format_summary;
use super::progress::HuntProgress;
use crate::cli::again::repetition::{print_commands_to_be_executed, read_plan};
use crate::cli::campaign::interrupts::InterruptibleRuntime;
use crate::cli::campaign::{prepare_output_directory, report_failure};
use crate::cli::shared::system::enter_sandbox;
use crate::cli::{print, print_error, print_json};
use crate::exit::Exit;

/// Minimises the fault schedule of the violating run in the directory `run`. No new run starts once
/// `budget` has elapsed.
pub(in crate::cli) fn run(run: &Path, budget: Duration, json: bool) -> Exit {
    let (run, mut runs) = (RunDir::open(run), PathBuf::from("runs"));
    let read = read_live_results(&run).and_then(|results| {
        let directory = RunDir::open(std::path::absolute(run.path())?);
        Ok((results, read_plan(&run.plan(), Some(&run), &mut runs)?, directory))
    });
    let (results, (store, stored, warnings), run) = match read {
        Ok(read) => read,
        Err(error) => {
            print_error(&*error, Some("name the directory of a live run, such as runs/latest"));
            return Exit::Usage;
        }
    };
    let plan = &stored;
    let Some(signature) = Signature::of(&results) else {
        print_stderr!("no violation: there is nothing to shrink");
        return Exit::Valid;
    };
    let shrink = || -> anyhow::Result<Exit> {
        warnings.iter().for_each(|warning| print_stderr!("warning: {warning}"));
        print_commands_to_be_executed(&store, plan.workload);
        let out = prepare_output_directory(None, &runs, "shrink")?;
        status!(
            "minimising the fault schedule of {signature}, for at most {}; results go to {}",
            elapsed(budget.as_secs_f64()),
            out.display()
        );
        let runtime = InterruptibleRuntime::start()?;
        let executor = CampaignExecutor::new(
            &out,
            &[],
            CampaignLimits::for_hunt(1, stored.recovery_timeout()),
            KnownIssues::default(),
            runtime.environment(&HuntProgress),
        );
        let reproduction = minimiser::shrink(&executor, (&store.0, plan), (&run, &results), budget);
        if json {
            print_json(&reproduction);
        } else {
            print(format_summary::format_reproduction(&signature, &reproduction, &out));
        }
        Ok(Exit::Violation)
    };
    // Entering the sandbox re-executes the command, so print nothing before this point: it would
    // appear twice.
    let entered = enter_sandbox(&[&*store.0], plan.faults.needs_disks(), &runs);
    entered.map_or_else(shrink, Ok).unwrap_or_else(|error| report_failure(&error))
}

fn read_live_results(run: &RunDir) -> anyhow::Result<Results> {
    if run.path().join("scenario.toml").exists() {
        let name = run.path().display();
        bail!("{name} is a simulated run; shrink it with --scenario {name}/scenario.toml");
    }
    let path = run.results();
    let failed = |error: &dyn std::error::Error| anyhow!("cannot read {}: {error}", path.display());
    let text = fs::read(&path).map_err(|error| failed(&error))?;
    Results::from_json(&text).map_err(|error| failed(&error))
}
