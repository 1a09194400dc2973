//! Minimises one simulated run of a campaign, and stores the result.

use std::io;
use std::path::Path;

use anyhow::anyhow;
use rashomon_campaign::internal::output;
use rashomon_campaign::internal::runner::minimised::{DIRECTORY, describe, replay_command};
use rashomon_campaign::internal::runner::simulated::MinimisingTask;
use rashomon_harness::internal::text::text_file;
use rashomon_search::campaign::minimised::MinimisedRun;
use rashomon_simulator::internal::output::recorded::RecordOptions;
use rashomon_simulator::internal::scenario::file::ScenarioFile;
use rashomon_simulator::internal::search::shrink::{self, Budget};
use rashomon_simulator::internal::system::Stores;
use rashomon_simulator::internal::verdict::check::run_scenario;
use rashomon_simulator::{Scenario, Settings};

use super::save_report;

/// Maximum number of runs, which bounds the time of very short ones.
const TRIES_MAX: usize = 5_000;

pub(super) fn minimise(
    settings: &Settings,
    task: &MinimisingTask<'_>,
) -> Option<anyhow::Result<MinimisedRun>> {
    let record = &task.line.record;
    let evidence = task.line.evidence.as_ref()?;
    let scenario = Scenario::generate(record.seed, settings);
    let budget =
        Budget { tries: TRIES_MAX, work: task.budget, is_thorough: false, stop: task.is_stopped };
    let short = shrink::minimise(&Stores, &scenario, evidence, budget)?;
    // An interrupted result would depend on timing, and a resumed campaign would keep it.
    if (task.is_stopped)() {
        return None;
    }
    let file = task.directory.join(DIRECTORY).join(format!("{}.toml", task.name));
    let violation = evidence.identifying_signature()?.clone();
    let operations = short.run.scenario.operations.operations().len();
    let mut run = run_scenario(&Stores, short.run.scenario.clone(), RecordOptions::NOTHING).ok()?;
    run.judged.results.reproduce = replay_command(&file);
    let described = describe(&run.judged.results, &record.cell, &violation);
    let nodes = Some(run.scenario.nodes).filter(|nodes| *nodes != scenario.nodes);
    let result = MinimisedRun {
        cell: record.cell.clone(),
        seed: record.seed,
        violation,
        steps: short.faults(),
        needs: short.fault_kinds(),
        operations,
        is_minimal: short.is_minimal,
        command: replay_command(&file),
        why: described.why,
        proof: described.proof,
        nodes,
        other_symptom: None,
        evidence: None,
    };
    let saved =
        save_report(&mut run, task.directory, &(task.name.to_owned() + MinimisedRun::SUFFIX));
    let saved = saved.and_then(|()| Ok(save(&result, &run.scenario, &file, task.directory)?));
    let failed = |error| anyhow!("cannot write {}: {error}", file.display());
    Some(saved.map(|()| result).map_err(failed))
}

/// Writes `scenario` to `file`, and `result` beside it.
fn save(
    result: &MinimisedRun,
    scenario: &Scenario,
    file: &Path,
    directory: &Path,
) -> io::Result<()> {
    output::create_directory_inside(directory, DIRECTORY)?;
    let text = ScenarioFile::text(scenario);
    text_file::replace(file, text)?;
    text_file::replace(&file.with_extension("json"), serde_json::to_vec_pretty(result)?)
}
