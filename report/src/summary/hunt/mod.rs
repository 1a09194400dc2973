//! The terminal summary and the page of a hunt.

mod coverage;
mod discoveries;
#[cfg(test)]
mod tests;
pub mod view;

use rashomon_harness::internal::text::figures::many;
use rashomon_search::hunt::summary::Summary;

/// Says what the hunt found.
fn headline(summary: &Summary) -> String {
    let runs = many(summary.counts.runs() as usize, "run");
    let waived: usize = summary.waived.iter().map(|waived| waived.seen).sum();
    let mut sentence = match summary.bugs.len() {
        0 if summary.counts.valid == 0 => format!("no verdict in {runs}"),
        0 => format!("no finding in {}", many(summary.counts.valid as usize, "run")),
        bugs => format!("{} in {runs}", many(bugs, "finding")),
    };
    if waived > 0 {
        let verb = if waived == 1 { "was" } else { "were" };
        let violations = many(waived, "violation");
        sentence += &format!("; {violations} {verb} waived by a known issue or excused by a fault");
    }
    sentence
}

/// Formats the number of reruns that reproduced a violation.
pub fn reproduction_rate(reproduced: u32, runs: u32) -> String {
    match runs {
        0 => "there was no time left to measure how often the violation reproduces".into(),
        runs => format!("reproduced in {reproduced} of {}", many(runs as usize, "run")),
    }
}

/// Formats a time in whole seconds: `9m 05s`.
pub fn elapsed(seconds: f64) -> String {
    match seconds as u64 {
        seconds @ ..60 => format!("{seconds}s"),
        seconds => format!("{}m {:02}s", seconds / 60, seconds % 60),
    }
}
