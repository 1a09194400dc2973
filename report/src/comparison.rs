//! A comparison on a terminal: the ladder, what it costs, and what that comes to.

use std::fmt::Write;

use rashomon_harness::comparison::Comparison;
use rashomon_harness::comparison::ladder::{Interval, Rung};
use rashomon_harness::comparison::reading::{Choice, percent, writes};
use rashomon_harness::comparison::standing::{Cost, Share, Standing};
use rashomon_harness::figures::span;
use rashomon_harness::guarantees::Kept;
use rashomon_harness::results::{Latency, VerdictWord};

/// The width of the first column.
const NAMES: usize = 27;
/// The width of a table, unless one store needs more.
const WIDTH: usize = 110;
/// The least width of the others.
const COLUMN: usize = 13;

/// All of it.
pub fn print(comparison: &Comparison) -> String {
    let plan = &comparison.plan;
    let mut out = String::new();
    let runs = if plan.runs == 1 { "run" } else { "runs" };
    // Writing to a string cannot fail.
    let _ = writeln!(
        out,
        "{} of {}, {}, faults: {}, {} clients (pool of {}), {}/s for {} s, {} {runs} each from seed {}",
        comparison.manner.as_str(),
        many_stores(comparison.standings.len()),
        plan.workload,
        plan.nemesis,
        plan.concurrency,
        plan.pool(),
        plan.rate,
        plan.time_limit_s,
        plan.runs,
        plan.seed,
    );
    let _ = writeln!(out, "the same operations and faults for all: {}\n", comparison.digest);
    let _ = writeln!(out, "{}\n", headline(&comparison.standings));
    let rungs = differing(&comparison.standings);
    for standings in pages(&comparison.standings) {
        table(&mut out, standings, &rungs);
        out.push('\n');
    }
    for (kept, names) in alike(&comparison.standings) {
        let _ = writeln!(out, "{kept} by all: {}", names.join(", "));
    }
    out.push_str(LEGEND);
    for sentence in &comparison.sentences {
        let _ = writeln!(out, "{sentence}");
    }
    out.push('\n');
    for standing in &comparison.standings {
        verdict(&mut out, standing);
    }
    out
}

/// The difference in a sentence: `raft stayed linearizable; eventual stayed available`.
pub fn headline(standings: &[Standing]) -> String {
    let mut clauses: Vec<(String, Vec<&str>)> = Vec::new();
    for standing in standings {
        let clause = clause(standing);
        match clauses.iter_mut().find(|(known, _)| *known == clause) {
            Some((_, names)) => names.push(&standing.name),
            None => clauses.push((clause, vec![&standing.name])),
        }
    }
    let told = |(clause, names): &(String, Vec<&str>)| {
        let names = match names.as_slice() {
            [others @ .., last] if !others.is_empty() => {
                format!("{} and {last}", others.join(", "))
            }
            names => names.concat(),
        };
        format!("{names} {clause}")
    };
    clauses.iter().map(told).collect::<Vec<_>>().join("; ")
}

/// What a store did, to follow its name.
fn clause(standing: &Standing) -> String {
    let strongest = standing.ladder.0.iter().find(|rung| rung.kept() == Kept::Held);
    let kept = strongest.map_or("kept no guarantee".to_owned(), |rung| match &*rung.name {
        "linearizable" | "sequential" | "serializable" | "strict-serializable" => {
            format!("stayed {}", rung.name.replace('-', " "))
        }
        name => format!("kept {name}"),
    });
    let is_broken = standing.ladder.0.iter().any(|it| it.given && it.kept() == Kept::Violated);
    match (standing.verdict, standing.reading.partition) {
        (VerdictWord::Violation, _) if is_broken => "broke a guarantee".to_owned(),
        (VerdictWord::Violation, _) => "had a violation".to_owned(),
        (VerdictWord::Unknown, _) => "has no verdict".to_owned(),
        (_, Choice::Availability) => "stayed available".to_owned(),
        (_, Choice::Both) => format!("{kept} and available"),
        _ => kept,
    }
}

/// The guarantees in which stores differ; of a single store all.
pub(crate) fn differing(standings: &[Standing]) -> Vec<usize> {
    let rungs = standings.first().map_or(0, |standing| standing.ladder.0.len());
    (0..rungs)
        .filter(|&place| standings.len() < 2 || kept_by_all(standings, place).is_none())
        .collect()
}

/// What became of a guarantee, if it is the same with every store, and none breaks what it gives.
fn kept_by_all(standings: &[Standing], place: usize) -> Option<Kept> {
    let kept = standings.first()?.ladder.0[place].kept();
    let is_same = |standing: &Standing| {
        let rung = &standing.ladder.0[place];
        rung.kept() == kept && !(rung.given && kept != Kept::Held)
    };
    standings.iter().all(is_same).then_some(kept)
}

/// The other guarantees, by what became of them.
fn alike(standings: &[Standing]) -> Vec<(&'static str, Vec<&str>)> {
    let words = [(Kept::Held, "held"), (Kept::Violated, "broken"), (Kept::Unknown, "not decided")];
    let rungs = standings.first().map_or(&[][..], |standing| &standing.ladder.0);
    let names = |kept: Kept| {
        let is_alike = |place: usize| kept_by_all(standings, place) == Some(kept);
        let rungs = rungs.iter().enumerate().filter(|(place, _)| is_alike(*place));
        rungs.map(|(_, rung)| &*rung.name).collect::<Vec<_>>()
    };
    let of = |(kept, word)| (word, if standings.len() < 2 { Vec::new() } else { names(kept) });
    words.into_iter().map(of).filter(|(_, names)| !names.is_empty()).collect()
}

fn many_stores(number: usize) -> String {
    format!("{number} store{}", if number == 1 { "" } else { "s" })
}

const LEGEND: &str = "* guaranteed by the store; P: under partition, E: else; C: consistency, A: availability, L: latency\n\n";

/// The stores, as many together as fit into a width.
fn pages(standings: &[Standing]) -> Vec<&[Standing]> {
    let (mut pages, mut first, mut width) = (Vec::new(), 0, NAMES);
    for (place, standing) in standings.iter().enumerate() {
        let column = column(standing);
        if width + column > WIDTH && place > first {
            pages.push(&standings[first..place]);
            (first, width) = (place, NAMES);
        }
        width += column;
    }
    pages.push(&standings[first..]);
    pages
}

/// The width of a store's column.
fn column(standing: &Standing) -> usize {
    standing.name.to_string().len().max(COLUMN) + 2
}

fn table(out: &mut String, standings: &[Standing], rungs: &[usize]) {
    let names: Vec<String> = standings.iter().map(|standing| standing.name.to_string()).collect();
    let widths: Vec<usize> = standings.iter().map(column).collect();
    let mut line = |first: &str, cells: Vec<String>| {
        let mut text = format!("{first:NAMES$}");
        for (cell, width) in cells.iter().zip(&widths) {
            let _ = write!(text, "{cell:width$}");
        }
        let _ = writeln!(out, "{}", text.trim_end());
    };
    line("", names);
    for &place in rungs {
        let name = &standings[0].ladder.0[place].name;
        line(name, standings.iter().map(|it| cell(&it.ladder.0[place])).collect());
    }
    line("", Vec::new());
    let mut each = |name: &str, figure: &dyn Fn(&Cost) -> String| {
        line(name, standings.iter().map(|standing| figure(&standing.cost)).collect());
    };
    each("answered before faults", &|cost| percent(&cost.before));
    each("         while they stand", &|cost| percent(&cost.during));
    each("         after", &|cost| percent(&cost.after));
    each("beside a majority", &|cost| percent(&cost.majority));
    each("beside a minority", &|cost| percent(&cost.minority));
    each("answers a second", &|cost| format!("{:.0}", cost.answers_per_s));
    let half = |share: &Share| latency(share, |it| it.p50_ns);
    let most = |share: &Share| latency(share, |it| it.p99_ns);
    each("p50 before faults", &|cost| half(&cost.before));
    each("    while they stand", &|cost| half(&cost.during));
    each("p99 before faults", &|cost| most(&cost.before));
    each("    while they stand", &|cost| most(&cost.during));
    each("answered again after", &|cost| worst(cost.recovery, cost.not_recovered));
    each("agreed in the end after", &|cost| worst(cost.convergence, cost.not_converged));
    let mut each = |name: &str, figure: &dyn Fn(&Standing) -> String| {
        line(name, standings.iter().map(figure).collect());
    };
    // Of transactions it is not known how old their reads are.
    if standings.iter().all(|it| it.age.reads == 0) {
        return;
    }
    each("stale reads", &|it| format!("{} of {}", it.age.stale, it.age.reads));
    each("behind, p99", &|it| span(it.age.behind.p99_ns));
    each("        at most", &|it| span(it.age.behind.max_ns));
    each("atomic up to k", &|it| writes(it.age.k));
    each("        up to a delay of", &|it| it.age.delta_ns.map_or("–".into(), span));
    each("chose", &|it| it.reading.letters());
}

/// A guarantee of a store: `held *`, `broken 3/20 (5–36 %)`.
fn cell(rung: &Rung) -> String {
    let mark = if rung.given { " *" } else { "" };
    let known = rung.held + rung.violated;
    let all = known + rung.unknown;
    let word = match rung.kept() {
        Kept::Unknown => return format!("unknown{mark}"),
        Kept::Held => "held",
        Kept::Violated => "broken",
    };
    let count = if rung.violated > 0 { rung.violated } else { rung.held };
    let times = if all > 1 { format!(" {count}/{all}") } else { String::new() };
    format!("{word}{times}{mark}")
}

/// An interval in words: `5–36 %`, or `0.03–0.36 %` for what is rare.
pub(crate) fn interval(interval: Interval) -> String {
    let digits = if interval.high < 0.01 { 2 } else { 0 };
    format!("{:.digits$}–{:.digits$} %", interval.low * 100.0, interval.high * 100.0)
}

fn latency(share: &Share, of: impl Fn(&Latency) -> u64) -> String {
    share.latency.as_ref().map_or("–".into(), |latency| span(of(latency)))
}

/// The worst of some times, and how often it never came to that.
pub(crate) fn worst(times: Option<Latency>, never: u64) -> String {
    match (times, never) {
        (None, 0) => "–".into(),
        (None, never) => format!("never, {never}×"),
        (Some(times), 0) => span(times.max_ns),
        (Some(times), never) => format!("{}, never {never}×", span(times.max_ns)),
    }
}

/// Whether a store kept its guarantees, and the least example of one that it does not give.
fn verdict(out: &mut String, standing: &Standing) {
    let word = standing.verdict.as_str();
    let name = standing.name.to_string();
    let _ = match standing.verdict {
        VerdictWord::Valid => writeln!(out, "{word:10} {name}: keeps its guarantees"),
        _ => writeln!(out, "{word:10} {name}: {}", standing.why),
    };
}
