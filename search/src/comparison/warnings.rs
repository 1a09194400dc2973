//! The warnings of a store's runs, and the figures of the comparison that they affect.

use rashomon_harness::internal::notes::note::{Note, NoteKind};
use rashomon_harness::internal::text::figures::{count, many};
use serde::Serialize;

use super::measured_run::{RunKind, SeedRuns};

/// A group of a store's figures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Figures {
    /// The guarantees that held, the anomalies and the stale reads.
    Consistency,
    /// The shares of requests that were served.
    Availability,
    /// The times of responses and of recovery.
    Latency,
}

/// A reason to distrust some of a store's figures.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Warning {
    /// The warning, with the numbers of the first run that had it.
    pub message: String,
    /// The figures that it affects.
    pub affects: Vec<Figures>,
    /// The seeds of the runs that had it. Empty if it is about all runs together.
    pub seeds: Vec<u64>,
    /// Whether it comes from contention runs.
    pub under_contention: bool,
    /// The kind of run that had it.
    #[serde(skip)]
    pub run: RunKind,
    /// The note of the first run that had it.
    #[serde(skip)]
    note: Option<Note>,
}

impl Warning {
    /// Returns the warning for a `pool` of clients that left `unsent` requests out, and sustains `rate`.
    /// It marks no figure, because those that it affects are not shown.
    pub(super) fn too_few_clients(unsent: u64, pool: u16, rate: f64) -> Self {
        Warning {
            message: format!(
                "an availability is missing, because {} never sent by a pool of {}; use --rate {rate}, \
                 or raise --concurrency above {pool}",
                match unsent {
                    1 => "1 request was".to_owned(),
                    _ => format!("{} requests were", count(unsent as usize)),
                },
                many(pool.into(), "busy client"),
            ),
            affects: Vec::new(),
            seeds: Vec::new(),
            under_contention: false,
            run: RunKind::Measured,
            note: None,
        }
    }

    /// Returns the warning for a store that served under half of the requests before any fault.
    pub(super) fn unavailable_before_faults(is_own_workload: bool) -> Self {
        let advice = match is_own_workload {
            true => "every failed operation counts as not served; if they timed out, lower --rate",
            false => "the figures do not show the effect of faults",
        };
        Warning {
            message: format!("under half of the requests were served before any fault: {advice}"),
            affects: vec![Figures::Availability, Figures::Latency],
            seeds: Vec::new(),
            under_contention: false,
            run: RunKind::Measured,
            note: None,
        }
    }
}

/// Adds the warnings of one seed's `runs` to `warnings`.
pub(super) fn add_warnings(warnings: &mut Vec<Warning>, runs: &SeedRuns) {
    let measured = &runs.measured.results;
    let seed = measured.plan.seed;
    let distorts = |note: &&Note| note.is_warning() || note.kind == NoteKind::BusyMachine;
    for note in measured.notes.iter().filter(distorts) {
        add_warning(warnings, note, seed, RunKind::Measured);
    }
    // No figure of time comes from a further run, so a busy machine does not matter there.
    let is_new =
        |note: &&Note| note.is_warning() && !measured.notes.iter().any(|known| known.repeats(note));
    for note in runs.contention.iter().flat_map(|run| &run.results.notes).filter(is_new) {
        add_warning(warnings, note, seed, RunKind::Contention);
    }
    for note in runs.deletion.iter().flat_map(|run| &run.results.notes).filter(is_new) {
        add_warning(warnings, note, seed, RunKind::Deletion);
    }
}

fn add_warning(warnings: &mut Vec<Warning>, note: &Note, seed: u64, run: RunKind) {
    let is_same = |known: &&mut Warning| {
        known.run == run && known.note.as_ref().is_some_and(|first| first.repeats(note))
    };
    match warnings.iter_mut().find(is_same) {
        Some(known) if known.seeds.last() == Some(&seed) => {}
        Some(known) => known.seeds.push(seed),
        None => warnings.push(Warning {
            message: note.text.clone(),
            affects: affected_figures(note.kind, run),
            seeds: vec![seed],
            under_contention: run == RunKind::Contention,
            run,
            note: Some(note.clone()),
        }),
    }
}

fn affected_figures(kind: NoteKind, run: RunKind) -> Vec<Figures> {
    use Figures::{Availability, Consistency, Latency};
    match kind {
        _ if run == RunKind::Deletion => Vec::new(),
        _ if run == RunKind::Contention => vec![Consistency],
        NoteKind::BusyMachine => vec![Availability, Latency],
        NoteKind::Unavailable => vec![Consistency, Availability, Latency],
        // The store did not get all the operations or faults that the others got.
        _ => vec![Consistency, Availability],
    }
}
