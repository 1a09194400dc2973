//! Formats a comparison as text: a one-screen summary, details for `--verbose`, and Markdown.

mod details;
pub(crate) mod figure;
pub mod page;
mod summary;

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::verdict::guarantees::{LINEARIZABLE, Status};
use rashomon_checker::verdict::{Guarantees, Level};
use rashomon_harness::internal::text::figures::{count, many};
use rashomon_search::comparison::Comparison;
use rashomon_search::comparison::anomalies::kind::AnomalyKind;
use rashomon_search::comparison::anomalies::{AnomalyCount, Uncounted};
use rashomon_search::comparison::hierarchy::{GuaranteeSummary, Interval};
use rashomon_search::comparison::plan::{Mode, SharedPlan};
use rashomon_search::comparison::summary::StoreSummary;
use rashomon_search::comparison::tradeoff::Choice;
use rashomon_search::comparison::warnings::{Figures, Warning};

use crate::document::look::{Detail, Ink, Look};
use crate::document::markdown::to_markdown;
use crate::document::styled::Styled;
use crate::document::table::Cell;
use crate::document::terminal::to_styled;
use crate::document::text::Text;
use crate::document::{Block, CodeKind};

/// Formats a comparison with all details, without colours or wrapping.
pub fn print(comparison: &Comparison) -> String {
    format_comparison(comparison, &Look { detail: Detail::Verbose, ..Look::default() }).into_ansi()
}

/// Formats a comparison of stores for the terminal, at the level of detail in `look`.
pub fn format_comparison(comparison: &Comparison, look: &Look) -> Styled {
    let mut out = Styled::default();
    if look.detail >= Detail::Normal {
        out +=
            &format!("{}\n{}\n\n", comparison_title(comparison), format_settings(&comparison.plan));
        out += &summary::format_table(comparison, look);
        out += "\n";
        out += to_styled(&summary::notes(comparison), look);
        out += "\n";
    }
    if look.detail >= Detail::Verbose {
        out += &details::format_details(comparison);
        out += "\n";
    }
    out + format_verdicts(&verdicts(comparison), look)
}

/// Formats each of `verdicts` with its reason.
pub fn format_verdicts(verdicts: &[(VerdictKind, String)], look: &Look) -> Styled {
    let mut out = Styled::default();
    for (verdict, why) in verdicts {
        let ink = match verdict {
            VerdictKind::Valid => Ink::Good,
            VerdictKind::Violation => Ink::Bad,
            VerdictKind::Unknown => Ink::Open,
        };
        out += look.labelled(ink, verdict.as_str(), why);
    }
    out
}

/// Formats the summary of a comparison as Markdown, with the command that repeats it.
pub fn markdown(comparison: &Comparison) -> String {
    let (title, settings) = (comparison_title(comparison), format_settings(&comparison.plan));
    let mut blocks =
        vec![Block::paragraph(format!("{title}. {settings}.")), summary::whole_table(comparison)];
    for (verdict, why) in verdicts(comparison) {
        blocks.push(Block::paragraph(Text::strong(verdict.as_str()) + ": " + Text::name(why)));
    }
    blocks.extend(summary::notes(comparison));
    blocks.push(Block::code(CodeKind::Command, &comparison.reproduce));
    to_markdown(&blocks)
}

/// Returns the verdict of a valid comparison, or else of each part that is not valid, with its reason.
pub fn verdicts(comparison: &Comparison) -> Vec<(VerdictKind, String)> {
    let stores = &comparison.standings;
    if comparison.verdict() == VerdictKind::Valid {
        return vec![(
            VerdictKind::Valid,
            format!("every store {}", describe_met_guarantees(stores)),
        )];
    }
    let mut verdicts = Vec::new();
    for store in stores.iter().filter(|store| store.verdict != VerdictKind::Valid) {
        verdicts.push((store.verdict, format!("{}: {}", store.label, store.why)));
    }
    verdicts.extend(comparison.unfinished().map(|gaps| (VerdictKind::Unknown, gaps)));
    verdicts
}

/// Says what each of `stores` did, if all are valid. Names the claims that were not tested.
pub(crate) fn describe_met_guarantees(stores: &[StoreSummary]) -> String {
    let same_claims = stores.chunk_by(|one, next| one.untested_claims() == next.untested_claims());
    let untested = same_claims.filter_map(|stores| {
        let names: Vec<&str> = stores.iter().map(|store| store.label.as_str()).collect();
        let clauses = stores[0].untested_claims();
        Some(format!(". For {}, {}", join_names(&names), clauses.strip_prefix("; ")?))
    });
    match untested.collect::<String>() {
        untested if untested.is_empty() => "met the guarantees that it claims".to_owned(),
        untested => format!("met the guarantees that were tested{untested}"),
    }
}

/// Returns the cells of a row in a table that has one column per store.
pub(crate) fn store_row<C: Into<Cell>>(
    label: &str,
    stores: &[StoreSummary],
    cell: impl Fn(&StoreSummary) -> C,
) -> Vec<Cell> {
    let cells = stores.iter().map(|store| cell(store).into());
    [Cell::from(label)].into_iter().chain(cells).collect()
}

/// Returns the first line of a comparison: the number of stores, the workload and the faults.
pub(crate) fn comparison_title(comparison: &Comparison) -> String {
    let plan = &comparison.plan;
    let mode = match comparison.manner {
        Mode::Live => "on real processes",
        Mode::Sim => "in simulation",
    };
    let faults = match (&plan.schedule, plan.nemesis.to_string().as_str()) {
        (Some(schedule), _) if schedule.random_arguments().is_none() => {
            "a fixed fault schedule".to_owned()
        }
        (_, "partition") => "network partitions".to_owned(),
        (_, "none") => "no faults".to_owned(),
        (_, kinds) => format!("faults ({kinds})"),
    };
    let stores = many(comparison.standings.len(), "store");
    format!("Comparing {stores} {mode}: {} workload, {faults}", plan.workload)
}

/// Returns the second line of a comparison: the cluster size, the load and the seeds.
pub(crate) fn format_settings(plan: &SharedPlan) -> String {
    format!(
        "{}, {} requests/s for {} s, {} per store from seed {}",
        many(plan.nodes.into(), "node"),
        plan.rate,
        plan.time_limit_s,
        many(plan.runs as usize, "run"),
        plan.seed,
    )
}

/// The mark after a figure that a warning affects.
pub(crate) const WARNING_MARK: &str = "!";
/// The mark after the name of a figure that depends on the workload, and its meaning.
pub(crate) const WORKLOAD_MARK: &str = "†";
pub(crate) const WORKLOAD_NOTE: &str = "depends on the workload, as on --rate or --time-limit";
/// The text of a figure that has no value.
const NO_FIGURE: &str = "–";

/// Returns `figure`, with a [mark](WARNING_MARK) if a warning affects these `figures` of `store`.
pub(crate) fn marked(store: &StoreSummary, figures: Figures, figure: impl Into<String>) -> String {
    let figure = figure.into();
    let is_affected = store.warnings.iter().any(|warning| warning.affects.contains(&figures));
    if is_affected && figure != NO_FIGURE { format!("{figure} {WARNING_MARK}") } else { figure }
}

/// Returns each warning, after the names of the stores that have it.
pub(crate) fn warning_lines(stores: &[StoreSummary]) -> Vec<String> {
    let describe = |store: &StoreSummary, warning: &Warning| {
        let load = warning.run.words();
        let runs = match (warning.seeds.first(), store.runs.len()) {
            (Some(seed), runs @ 2..) => {
                format!(" in {} of {runs} runs, first with seed {seed}", warning.seeds.len())
            }
            _ => String::new(),
        };
        format!("{load}{runs}: {}", warning.message)
    };
    let groups = group_store_names(stores, |store| {
        Vec::from_iter(store.warnings.iter().map(|warning| describe(store, warning)))
    });
    groups.into_iter().map(|(text, names)| join_names(&names) + &text).collect()
}

/// Formats the range of an anomaly's counts in several runs, as ` (3 to 9 per run)`.
pub(crate) fn format_count_range(anomaly: &AnomalyCount) -> String {
    let counts = || anomaly.by_run.iter().map(|count| *count as usize);
    let range = counts().min().zip(counts().max()).filter(|_| anomaly.by_run.len() > 1);
    match range {
        None => String::new(),
        Some((low, high)) if low == high => format!(" ({} per run)", count(low)),
        Some((low, high)) => format!(" ({} to {} per run)", count(low), count(high)),
    }
}

/// Explains how a store can lose writes although `no-lost-writes` held.
fn lost_writes_note(store: &StoreSummary) -> Option<String> {
    let is_loss = |found: &AnomalyCount| found.kind == AnomalyKind::LostWrite && found.count > 0;
    let has_held = store.ladder.get("no-lost-writes")?.status() == Status::Held;
    let note = "its lost writes gave way to earlier ones, as when those have higher timestamps; \
                no-lost-writes allows that in a store whose clocks order its writes";
    (has_held && store.anomalies.iter().any(is_loss)).then(|| note.to_owned())
}

/// Returns a note for each anomaly that was not tested, or that seems to contradict a guarantee.
pub(crate) fn anomaly_notes(stores: &[StoreSummary]) -> Vec<String> {
    let describe = |store: &StoreSummary| {
        let reasons = store.uncounted.chunk_by(|one, next| one.why == next.why);
        let describe_reason = |entries: &[Uncounted]| {
            let nouns = entries.iter().map(|entry| match entry.kind {
                Some(kind) => format!("{}s", kind.noun()),
                None => "anomalies".to_owned(),
            });
            let nouns = Vec::from_iter(nouns);
            let nouns = join_names(&Vec::from_iter(nouns.iter().map(String::as_str)));
            let runs = if store.runs.len() > 1 { " in at least one run" } else { "" };
            format!("{nouns} were not tested{runs}, because {}", entries[0].why)
        };
        Vec::from_iter(reasons.map(describe_reason).chain(lost_writes_note(store)))
    };
    let groups = group_store_names(stores, describe);
    groups.into_iter().map(|(text, names)| format!("{}: {text}", join_names(&names))).collect()
}

/// Returns whether the staleness of any store's reads was measured.
pub(crate) fn was_staleness_measured(stores: &[StoreSummary]) -> bool {
    stores.iter().any(|store| store.age.is_measured())
}

/// Returns whether anything in the store's runs tried to break `guarantee`. Only a contention run
/// tries that for the consistency models and session guarantees that a store does not claim.
fn was_challenged(store: &StoreSummary, guarantee: &GuaranteeSummary) -> bool {
    let needs_contention = guarantee.name == LINEARIZABLE
        || guarantee.name.parse().is_ok_and(|name| !Guarantees::eventual().others.contains(&name));
    guarantee.given || store.was_contended || !needs_contention
}

/// Returns whether a store seems stronger than it claims, and no contention run has tested that.
fn may_be_too_strong(store: &StoreSummary) -> bool {
    !store.was_contended && strongest_held_guarantee(store).is_some_and(|(_, held)| !held.given)
}

/// Returns a note if a guarantee held in some store that is stronger than its claims, and that no
/// contention run has tested.
pub(crate) fn gentle_load_note(stores: &[StoreSummary]) -> Option<&'static str> {
    let hides_stronger = |store: &StoreSummary| {
        let strongest = store.ladder.0.iter().find(|guarantee| guarantee.status() == Status::Held);
        strongest.is_some_and(|guarantee| !was_challenged(store, guarantee))
    };
    if stores.iter().any(hides_stronger) {
        return Some(
            "`observed` leaves out unclaimed guarantees that no contention run has challenged",
        );
    }
    stores
        .iter()
        .any(may_be_too_strong)
        .then_some("a gentle load can miss anomalies, so `observed` may be too strong")
}

/// Returns whether the replication lag of any store was measured.
pub(crate) fn was_lag_measured(stores: &[StoreSummary]) -> bool {
    stores.iter().any(|store| store.visibility.is_some())
}

/// Returns the coarsest resolution of any store's worst lag and time to agree, in milliseconds.
pub(crate) fn lag_resolution_ms(stores: &[StoreSummary]) -> Option<u64> {
    let probes = stores.iter().filter_map(|store| store.visibility.as_ref());
    probes.map(|probe| probe.resolution_ns / 1_000_000).max()
}

/// Says that replication lag was not measured, or names the stores in which writes never appeared.
pub(crate) fn lag_notes(stores: &[StoreSummary]) -> Vec<String> {
    if !was_lag_measured(stores) {
        let note =
            "replication lag was not measured; that needs a new comparison of registers or sets";
        return vec![note.to_owned()];
    }
    let describe = |store: &StoreSummary| {
        let probe = store.visibility.as_ref().filter(|probe| probe.unseen_writes > 0)?;
        let [unseen, all] =
            [probe.unseen_writes, probe.writes].map(|writes| count(writes as usize));
        let store = &store.label;
        Some(format!(
            "{store}: {unseen} of the {all} writes that measured its lag were still missing at some or all nodes at the end"
        ))
    };
    stores.iter().filter_map(describe).collect()
}

/// Says which inputs the stores of `comparison` had in common, without a full stop.
pub(crate) fn describe_shared_inputs(comparison: &Comparison) -> String {
    let load = if comparison.plan.workload.custom().is_some() { "workload" } else { "operations" };
    let without_cas = comparison.standings.iter().filter(|store| store.lacks_cas);
    let names: Vec<&str> = without_cas.map(|store| store.label.as_str()).collect();
    let exception = match names.is_empty() {
        true => String::new(),
        false => format!(", except that {} got writes for compare-and-sets", join_names(&names)),
    };
    let digest = &comparison.digest;
    format!("All stores got the same {load} and fault schedule (digest {digest}){exception}")
}

/// Returns a note if some stores had faults and others had none, as a single node has no partitions.
pub(crate) fn faultless_note(stores: &[StoreSummary]) -> Option<String> {
    let faultless = stores.iter().filter(|store| store.pace.faults.is_empty());
    let names: Vec<&str> = faultless.map(|store| store.label.as_str()).collect();
    let note = || format!("none of the faults applied to {}", join_names(&names));
    (1..stores.len()).contains(&names.len()).then(note)
}

/// Returns a note for each store that met a claim only while its clients stayed at one node.
pub(crate) fn sticky_notes(stores: &[StoreSummary]) -> impl Iterator<Item = String> {
    stores.iter().filter(|store| !store.sticky_guarantees.is_empty()).map(|store| {
        let names = join_names(&Vec::from_iter(store.sticky_guarantees.iter().map(String::as_str)));
        format!("{} met {names} only for clients that stay at one node", store.label)
    })
}

/// Summarises a comparison in one sentence: `raft stayed linearizable; eventual stayed available`.
pub(crate) fn headline(summaries: &[StoreSummary]) -> String {
    let sentence =
        |(clause, names): &(String, Vec<&str>)| format!("{} {clause}", join_names(names));
    group_store_names(summaries, |store| Some(headline_clause(store)))
        .iter()
        .map(sentence)
        .collect::<Vec<_>>()
        .join("; ")
}

/// Groups the stores' names by each of their `keys`, in order of first appearance.
fn group_store_names<K: IntoIterator<Item = String>>(
    stores: &[StoreSummary],
    keys: impl Fn(&StoreSummary) -> K,
) -> Vec<(String, Vec<&str>)> {
    let mut groups: Vec<(String, Vec<&str>)> = Vec::new();
    for store in stores {
        for key in keys(store) {
            match groups.iter_mut().find(|(known, _)| *known == key) {
                Some((_, names)) => names.push(&store.label),
                None => groups.push((key, vec![&store.label])),
            }
        }
    }
    groups
}

/// Joins names as `a, b and c`.
fn join_names(names: &[&str]) -> String {
    match names {
        [others @ .., last] if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        names => names.concat(),
    }
}

/// Returns the strongest guarantee that [was challenged](was_challenged) and held in all of the store's
/// runs, and its index in the hierarchy of consistency models.
pub(crate) fn strongest_held_guarantee(store: &StoreSummary) -> Option<(usize, &GuaranteeSummary)> {
    store.ladder.0.iter().enumerate().find(|(_, guarantee)| {
        guarantee.status() == Status::Held
            && was_challenged(store, guarantee)
            && !store.sticky_guarantees.contains(&*guarantee.name)
    })
}

/// Returns whether the store has several guarantees and none is the strongest, as for a queue.
pub(crate) fn has_unranked_guarantees(store: &StoreSummary) -> bool {
    let [first, _, ..] = &store.ladder.0[..] else { return false };
    first.name != LINEARIZABLE && first.name.parse::<Level>().is_err()
}

/// Formats how many of the store's guarantees `is_counted` accepts: `3 of 4`.
fn count_guarantees(store: &StoreSummary, is_counted: fn(&&GuaranteeSummary) -> bool) -> String {
    format!("{} of {}", store.ladder.0.iter().filter(is_counted).count(), store.ladder.0.len())
}

/// Names the strongest guarantee that held in all runs, or counts them if none is the strongest.
pub(crate) fn observed_guarantee(store: &StoreSummary) -> Option<String> {
    let (_, strongest) = strongest_held_guarantee(store)?;
    Some(match has_unranked_guarantees(store) {
        true => count_guarantees(store, |guarantee| guarantee.status() == Status::Held),
        false => strongest.name.to_string(),
    })
}

/// Describes a store's result for the headline, such as `stayed linearizable`.
fn headline_clause(store: &StoreSummary) -> String {
    // A headline has no room to qualify a guarantee that only a gentle load has tested.
    let claimed = store.ladder.0.iter().find(|entry| entry.given && entry.status() == Status::Held);
    let claimed = claimed.filter(|_| may_be_too_strong(store) && !has_unranked_guarantees(store));
    let named = claimed.map(|entry| entry.name.to_string()).or_else(|| observed_guarantee(store));
    let held = match named.as_deref() {
        None => "met no guarantee".to_owned(),
        Some(name @ ("linearizable" | "sequential" | "serializable" | "strict-serializable")) => {
            format!("stayed {}", name.replace('-', " "))
        }
        Some(share) if has_unranked_guarantees(store) => format!("met {share} guarantees"),
        Some(name) => format!("met {name}"),
    };
    let is_violated = store.ladder.0.iter().any(|it| it.given && it.status() == Status::Violated);
    match (store.verdict, store.reading.partition) {
        (VerdictKind::Violation, _) if is_violated => "violated a guarantee".to_owned(),
        (VerdictKind::Violation, _) => "had a violation".to_owned(),
        (VerdictKind::Unknown, _) => "could not be checked".to_owned(),
        (_, Choice::Availability) => "stayed available".to_owned(),
        (_, Choice::Both) => format!("{held} and stayed available"),
        _ => held,
    }
}

/// Returns the result of a guarantee over all runs, in one or two words. A guarantee with a
/// counterexample is `violated` only if the store claims it.
pub(crate) fn status_words(guarantee: &GuaranteeSummary) -> &'static str {
    match guarantee.status() {
        Status::Held => "held",
        Status::Violated if guarantee.given => "violated",
        Status::Violated => "not met",
        Status::Unknown if guarantee.is_untested() => "not tested",
        Status::Unknown => "undecided",
    }
}

/// Returns the indices of the guarantees whose results differ between the stores. If there is only
/// one store, returns all indices.
pub(crate) fn differing_guarantees(stores: &[StoreSummary]) -> Vec<usize> {
    let guarantees = stores.first().map_or(0, |store| store.ladder.0.len());
    (0..guarantees)
        .filter(|&index| stores.len() < 2 || common_status(stores, index).is_none())
        .collect()
}

/// Returns the [result](status_words) that the guarantee at `index` has in all stores. Returns
/// `None` if the stores differ, or if some store claims the guarantee and may have violated it.
fn common_status(stores: &[StoreSummary], index: usize) -> Option<&'static str> {
    let words = status_words(&stores.first()?.ladder.0[index]);
    let is_same = |store: &StoreSummary| {
        let guarantee = &store.ladder.0[index];
        let is_in_doubt = guarantee.status() != Status::Held && !guarantee.is_untested();
        status_words(guarantee) == words && !(guarantee.given && is_in_doubt)
    };
    stores.iter().all(is_same).then_some(words)
}

/// Formats a confidence interval as `5–36 %`, or as `0.03–0.36 %` if it is below one percent.
pub(crate) fn format_interval(interval: Interval) -> String {
    let digits = if interval.high < 0.01 { 2 } else { 0 };
    format!("{:.digits$}–{:.digits$} %", interval.low * 100.0, interval.high * 100.0)
}

/// Returns whether any request was attributed to the majority or minority side of a network
/// partition.
pub(crate) fn has_partition_sides(stores: &[StoreSummary]) -> bool {
    stores.iter().any(|store| store.cost.majority.due + store.cost.minority.due > 0)
}
