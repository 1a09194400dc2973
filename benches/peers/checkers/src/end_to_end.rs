//! End-to-end measurements: complete runs of `rashomon check`, and a corpus of recorded histories.

use std::error::Error;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use cpu_time::ProcessTime;
use rashomon_checker::history::Format;
use rashomon_checker::internal::history::read::{ReadOptions, load_file};
use rashomon_checker::internal::linearizability::check;
use rashomon_checker::internal::linearizability::verdict::Verdict;
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::verdict::Limit;
use rashomon_checker::{History, Options};

use crate::workload::Workload;

const OPERATIONS: usize = 1_000_000;
const ROUNDS: usize = 5;

/// Timing of `rashomon check` on one file.
#[derive(Clone, Debug)]
pub(crate) struct Run {
    pub(crate) format: Format,
    pub(crate) operations: usize,
    pub(crate) bytes: u64,
    /// Wall-clock seconds from start to exit, best of [`ROUNDS`].
    pub(crate) seconds: f64,
}

/// Runs `rashomon check` on a million operations, in JSONL and in `.rash` format, on all cores.
pub(crate) fn runs(cli: &Path, directory: &Path) -> Result<Vec<Run>, Box<dyn Error>> {
    let run = |format| {
        let (workload, file) = (Workload::Unique { clients: 20 }, directory.join("history"));
        workload.write(OPERATIONS, &file, format)?;
        let mut best = Duration::MAX;
        for _ in 0..ROUNDS {
            let started = Instant::now();
            let mut command = Command::new(cli);
            command.args(["check", "--model", workload.model()]).arg(&file);
            let status = command.stdout(Stdio::null()).stderr(Stdio::null()).status()?;
            best = best.min(started.elapsed());
            if !status.success() {
                return Err(format!("{} check failed with {status}", cli.display()).into());
            }
        }
        let (bytes, seconds) = (fs::metadata(&file)?.len(), best.as_secs_f64());
        Ok(Run { format, operations: OPERATIONS, bytes, seconds })
    };
    [Format::Jsonl, Format::Rash].into_iter().map(run).collect()
}

/// Timing of a corpus of recorded histories, checked sequentially.
#[derive(Clone, Copy, Debug, serde::Serialize, serde::Deserialize)]
pub(crate) struct Recorded {
    pub(crate) files: usize,
    pub(crate) operations: usize,
    /// Lowest total CPU time in seconds over all rounds, with counterexample minimisation turned
    /// off. The checker then reports only the first operation that cannot be linearized, and any
    /// obvious cause.
    pub(crate) decided: f64,
    /// Lowest total CPU time in seconds over all rounds, including the full explanation of each
    /// violation.
    pub(crate) explained: f64,
}

/// Checks the etcd histories of the checkout `porcupine` in `directory`.
pub(crate) fn recorded(directory: &Path) -> Result<Recorded, Box<dyn Error>> {
    let index = include_str!("../../../../checker/tests/support/recorded.tsv");
    let mut histories: Vec<(History, Model)> = Vec::new();
    for line in index.lines() {
        let columns: Vec<&str> = line.split('\t').collect();
        if let [file, "porcupine-etcd", model, ..] = columns[..] {
            let model = model.parse()?;
            histories
                .push((load_file(&directory.join(file), ReadOptions::default())?.history, model));
        }
    }
    let explained = Options::within(Duration::from_secs(60));
    let decided = Options { explanation_limit: Limit::Steps(0), ..explained };
    let operations = histories.iter().map(|(history, _)| history.len()).sum();
    let (decided, explained) =
        (best_cpu_time(&histories, &decided)?, best_cpu_time(&histories, &explained)?);
    Ok(Recorded { files: histories.len(), operations, decided, explained })
}

/// Returns the best CPU time, in seconds, for checking all `histories`.
fn best_cpu_time(histories: &[(History, Model)], options: &Options) -> Result<f64, Box<dyn Error>> {
    let mut best = f64::INFINITY;
    for _ in 0..10 * ROUNDS {
        let started = ProcessTime::now();
        for (history, model) in histories {
            if let Verdict::Unknown(bound) = check(history, model, options)? {
                return Err(bound.to_string().into());
            }
        }
        best = best.min(started.elapsed().as_secs_f64());
    }
    Ok(best)
}
