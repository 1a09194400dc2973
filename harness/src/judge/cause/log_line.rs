//! Adds the most unusual line of a replica's log to the diagnosis of a divergence.

use rashomon_checker::internal::common::text::truncate_after;

use crate::directory::run_dir::RunDir;
use crate::logs::ranking::{RunTimes, rank_lines};
use crate::results::cause::{Cause, Statement};
use crate::results::statistics::Coverage;
use crate::run_files::logs;
use crate::run_files::redaction::redact;

/// Maximum number of bytes of the log that are searched.
const MAX_LOG_BYTES: u64 = 4 << 20;
/// Maximum number of characters that are quoted.
const MAX_QUOTED_CHARS: usize = 200;

/// Quotes the log of the replica that `cause` says is behind, if it has an unusual line.
pub(in crate::judge) fn quote_log(cause: &mut Cause, coverage: &Coverage, directory: &RunDir) {
    let Some(node) = &cause.behind else { return };
    let lines = logs::read(directory, node, &(0..=u64::MAX), MAX_LOG_BYTES).unwrap_or_default();
    let timed: Vec<(u64, &str)> = lines.iter().map(|line| (line.time_ns, &*line.text)).collect();
    let faults = coverage.actual_faults().map(|it| it.from_ns..=it.to_ns.unwrap_or(it.from_ns));
    let run = RunTimes { faults: faults.collect(), violation: 1..=u64::MAX, is_stuck: true };
    let ranked = rank_lines(&timed, &run);
    let Some((index, rank)) = ranked.iter().max_by_key(|(_, rank)| (rank.score, rank.count)) else {
        return;
    };
    let line = truncate_after(&redact(timed[*index].1), MAX_QUOTED_CHARS);
    let times = if rank.count > 1 { format!(" {} times", rank.count) } else { String::new() };
    let position = cause.because.len().min(1);
    cause
        .because
        .insert(position, Statement::new(format!("{node} logged{times}: `{line}`."), [&**node]));
}
