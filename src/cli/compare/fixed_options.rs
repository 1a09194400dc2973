//! The options and seeds that the first start of a comparison fixes, and that later commands inherit.

use std::time::Duration;

use anyhow::{Context, bail};
use clap::Parser;
use rashomon_campaign::internal::options::PlanOptions;
use rashomon_harness::internal::planning::request::random_seed;
use rashomon_nemesis::Schedule;
use rashomon_search::comparison::plan::{RUNS_MAX, SharedPlan};

use super::CompareArguments;
use crate::cli::run_options::RunOptions;
use crate::compare::setup::Setup;

/// The options in a [`Setup`].
#[derive(Parser)]
#[command(no_binary_name = true)]
struct FixedOptions {
    #[command(flatten)]
    plan: PlanOptions,
}

/// Gives `options` those of the `earlier` command that they leave out.
pub(super) fn inherit_options(options: &mut RunOptions, earlier: &Setup) -> anyhow::Result<()> {
    let fixed = FixedOptions::try_parse_from(&earlier.options);
    let fixed = fixed.context("the stored options of the comparison are invalid")?.plan;
    let plan = &mut options.plan;
    if plan.workload.is_empty() {
        plan.workload = fixed.workload;
    }
    if plan.nemesis.is_empty() && plan.schedule.is_none() {
        (plan.nemesis, plan.schedule) = (fixed.nemesis, fixed.schedule);
    }
    plan.nemesis_interval = plan.nemesis_interval.or(fixed.nemesis_interval);
    plan.nodes = plan.nodes.or(fixed.nodes);
    plan.concurrency = plan.concurrency.or(fixed.concurrency);
    // A rate that was lowered for client programs is no option.
    plan.rate = plan.rate.filter(|rate| *rate != earlier.plan.rate).or(fixed.rate);
    plan.time_limit = plan.time_limit.or(fixed.time_limit);
    plan.operation_timeout = plan.operation_timeout.or(fixed.operation_timeout);
    plan.recovery.timeout = plan.recovery.timeout.or(fixed.recovery.timeout);
    plan.roam |= fixed.roam;
    Ok(())
}

/// Returns the first seed and the number of runs. Those of an `earlier` command stay.
pub(super) fn seeds(
    arguments: &CompareArguments,
    earlier: Option<&SharedPlan>,
) -> anyhow::Result<(u64, u64)> {
    let options = &arguments.options.plan;
    let runs = match &options.seeds {
        Some(seeds) => seeds.end() - seeds.start() + 1,
        None => arguments.runs.unwrap_or(1),
    };
    let first = match (options.seed_range(), earlier) {
        (Some(seeds), _) => *seeds.start(),
        (None, Some(earlier)) => earlier.seed,
        // All shards need the same seeds.
        (None, None) if arguments.shard.is_some() => 1,
        (None, None) => random_seed(),
    };
    if !(1..=RUNS_MAX).contains(&runs) {
        bail!("--runs or --seeds must give from 1 to {RUNS_MAX} runs");
    }
    let last = first.checked_add(runs - 1).context("--seed is too large for this many runs")?;
    let Some(earlier) = earlier else { return Ok((first, runs)) };
    if first.checked_sub(earlier.seed).is_none_or(|skipped| skipped > earlier.runs) {
        bail!(
            "the seeds of this comparison count up from {}; to add some, leave out --seed and \
             --seeds, and raise --runs above {}",
            earlier.seed,
            earlier.runs,
        );
    }
    match earlier.runs.max(last - earlier.seed + 1) {
        runs @ ..=RUNS_MAX => Ok((earlier.seed, runs)),
        _ => bail!("a comparison has at most {RUNS_MAX} seeds"),
    }
}

/// Returns the words of the options that give `shared`, apart from its seeds.
pub(super) fn option_words(
    shared: &SharedPlan,
    options: &PlanOptions,
    schedule: Option<&Schedule>,
) -> Vec<String> {
    let in_seconds = |time: Duration| format!("{}s", time.as_secs_f64());
    let steps = |schedule: &Schedule| {
        format!("seed {}; {}", schedule.seed(), schedule.folded_lines().join("; "))
    };
    let values = [
        ("--workload", Some(shared.workload.to_string())),
        ("--nemesis", schedule.is_none().then(|| shared.nemesis.to_string())),
        ("--schedule", schedule.map(steps)),
        ("--nemesis-interval", options.nemesis_interval.map(in_seconds)),
        ("--nodes", Some(shared.nodes.to_string())),
        // Naming either default would change the load of a store that has client programs.
        ("--concurrency", options.concurrency.map(|clients| clients.to_string())),
        ("--rate", (shared.full_rate == Some(shared.rate)).then(|| shared.rate.to_string())),
        ("--time-limit", Some(format!("{}s", shared.time_limit_s))),
        (
            "--operation-timeout",
            Some(in_seconds(Duration::from_millis(shared.operation_timeout_ms))),
        ),
        ("--recovery-timeout", options.recovery.timeout.map(in_seconds)),
    ];
    let given = values.into_iter().filter_map(|(flag, value)| Some([flag.to_owned(), value?]));
    given.flatten().chain(shared.roam.then(|| "--roam".to_owned())).collect()
}
