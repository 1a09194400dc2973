//! The faults that each store had, and those that it supports but never had.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Html, html};
use rashomon_checker::internal::common::sort;
use rashomon_harness::internal::text::figures::{count, many};
use rashomon_nemesis::FaultKind;
use rashomon_search::campaign::tally::Tested;
use rashomon_search::triage::measures::Measures;
use rashomon_search::triage::record::Ending;

use super::{Runs, Store};
use crate::document::Block;
use crate::document::terms::term_link;
use crate::document::text::Text;

/// The faults of all runs.
pub(in crate::summary) struct Faults {
    stores: Vec<StoreFaults>,
    /// The number of faults that took effect, also in the runs without measures.
    effective: usize,
    note_on_missing_measures: Option<Block>,
}

struct StoreFaults {
    name: String,
    by_name: BTreeMap<String, Total>,
    supported: BTreeSet<FaultKind>,
    /// Whether every run with a verdict recorded its faults. Otherwise any fault may have been tested.
    is_complete: bool,
}

/// The faults of one kind in the runs of one store.
#[derive(Clone, Copy, Default)]
struct Total {
    injected: usize,
    effective: usize,
    /// Number of runs in which a fault took effect.
    runs: usize,
    /// Whether one of those runs ended VALID or VIOLATION.
    is_tested: bool,
}

impl Faults {
    pub(in crate::summary) fn of(runs: &Runs<'_>) -> Self {
        let stores = runs.by_store();
        let has_measures =
            |store: &&Store<'_>| store.runs.iter().any(|run| run.measures().is_some());
        let effective =
            |run: &super::Run<'_>| Tested::of(run.record, run.measures()).effective_faults;
        Faults {
            stores: stores.iter().filter(has_measures).map(StoreFaults::of).collect(),
            effective: runs.all.iter().map(effective).sum(),
            note_on_missing_measures: runs.note_on_missing_measures("the kinds of their faults"),
        }
    }

    /// Returns the number of faults that took effect.
    pub(in crate::summary) fn effective(&self) -> usize {
        self.effective
    }

    /// Returns the names of the faults that were never tested on some store.
    pub(in crate::summary) fn never_tested(&self) -> BTreeSet<&str> {
        self.stores.iter().flat_map(StoreFaults::never_tested).map(|gap| gap.name).collect()
    }

    pub(in crate::summary) fn blocks(&self) -> Vec<Block> {
        let mut blocks = Vec::new();
        for store in &self.stores {
            blocks.push(Block::heading(3, &store.name));
            blocks.extend(store.blocks());
        }
        if self.stores.iter().any(|store| !store.by_name.is_empty()) {
            blocks.push(Block::note(
                "Each figure counts the faults that took effect, out of those injected. \
                 For example, a partition that blocked no message had no effect. A fault \
                 that lasts for a whole simulated run counts once.",
            ));
        }
        blocks.extend(self.note_on_missing_measures.clone());
        blocks
    }
}

/// A fault that was never tested.
struct Gap<'a> {
    name: &'a str,
    reason: &'static str,
}

impl StoreFaults {
    fn of(store: &Store<'_>) -> Self {
        let mut faults = StoreFaults {
            name: store.name.clone(),
            by_name: BTreeMap::new(),
            supported: BTreeSet::new(),
            is_complete: true,
        };
        for run in &store.runs {
            let Some(measures) = run.measures() else {
                faults.is_complete &= !run.record.ending.is_verdict();
                continue;
            };
            let is_conclusive = matches!(run.record.ending, Ending::Valid | Ending::Violation);
            faults.supported.extend(measures.supported.iter().flat_map(|kinds| &kinds.0));
            for (name, in_run) in &measures.faults {
                let total = faults.by_name.entry(name.clone()).or_default();
                total.injected += in_run.injected as usize;
                total.effective += in_run.effective as usize;
                total.runs += usize::from(in_run.effective > 0);
                total.is_tested |= in_run.effective > 0 && is_conclusive;
            }
        }
        faults
    }

    /// Returns the supported kinds of which no fault was injected, and then the faults that were
    /// injected in vain.
    fn never_tested(&self) -> Vec<Gap<'_>> {
        if !self.is_complete {
            return Vec::new();
        }
        let injected: BTreeSet<FaultKind> =
            self.by_name.keys().filter_map(|name| Measures::nemesis_of(name)).collect();
        let absent = self.supported.difference(&injected);
        let mut gaps =
            Vec::from_iter(absent.map(|kind| Gap { name: kind.name(), reason: "not injected" }));
        for (name, total) in self.by_name.iter().filter(|(_, total)| !total.is_tested) {
            let reason = match total.effective {
                0 => "never took effect",
                _ => "took effect only in runs without a verdict",
            };
            gaps.push(Gap { name, reason });
        }
        gaps
    }

    fn blocks(&self) -> Vec<Block> {
        let mut blocks = vec![match self.by_name.is_empty() {
            true => Block::paragraph("No fault was injected."),
            false => Block::Figure(self.draw()),
        }];
        let gaps = self.never_tested();
        let mut by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        gaps.iter().for_each(|gap| by_reason.entry(gap.reason).or_default().push(gap.name));
        let describe =
            |(reason, names): (&&str, &Vec<&str>)| format!("{} ({reason})", names.join(", "));
        let listed = Vec::from_iter(by_reason.iter().map(describe)).join("; ");
        if !gaps.is_empty() {
            let text = Text::strong("Never tested: ") + listed + ".";
            blocks.push(Block::Paragraph { text, class: "never-tested" });
        } else if self.is_complete && !self.supported.is_empty() {
            blocks.push(Block::note("Every kind of fault that this store supports was tested."));
        }
        blocks
    }

    /// Draws a bar for each fault. Faults of the same kind of `--nemesis` are neighbours.
    fn draw(&self) -> Html {
        let mut faults = Vec::from_iter(&self.by_name);
        sort::by(&mut faults, |(name, _)| {
            let kind = Measures::nemesis_of(name);
            (kind.is_none(), kind)
        });
        html! {
            ul.fault-counts {
                @for (name, Total { injected, effective, runs, .. }) in faults {
                    li title={ "took effect in " (many(*runs, "run")) } {
                        b { (term_link(name, name)) } " " span { (count(*effective)) " of " (count(*injected)) }
                        svg aria-hidden="true" { rect width={ (100 * effective / injected.max(&1)) "%" } height="100%" {} }
                    }
                }
            }
        }
    }
}
