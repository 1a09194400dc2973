//! `rashomon check --follow`: a verdict on a history that is still being written.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use rashomon_checker::History;
use rashomon_checker::history::{Event, Format, Loaded};
use rashomon_checker::online::Online;
use rashomon_harness::figures::{count, many};
use rashomon_harness::guarantees::{self, Guarantees, Row};
use rashomon_harness::judge::{ByKey, Found};
use rashomon_harness::results::VerdictWord;
use rashomon_harness::subject::Subject;

use super::arguments::JudgeArguments;
use super::judge::{CheckError, Checked, Judged, beside, decide, told, weaker};
use super::show;
use super::sources::Source;
use crate::cli::signals::Signals;
use crate::cli::{complain, look, print, print_json};
use crate::exit::Exit;
use crate::growing::{Growing, INTERVAL, Repeated, Tail};

/// How often is told how far it is.
const REPORT: Duration = Duration::from_secs(10);

type Fallible<T> = Result<T, Box<dyn std::error::Error>>;

pub(super) fn run(paths: &[PathBuf], arguments: &JudgeArguments, json: bool) -> Exit {
    let source = match paths {
        [path] if path.as_os_str() == "-" => Source::Stdin,
        [path] if path.is_file() => Source::File(path.clone()),
        [path] if !path.exists() => {
            tell!("error: there is no file {}; start what writes it first", path.display());
            return Exit::Usage;
        }
        _ => {
            tell!("error: --follow takes one file of JSON lines, or - for standard input");
            return Exit::Usage;
        }
    };
    match follow(&source, arguments, json) {
        Ok(exit) => exit,
        Err(error) => {
            complain(&*error, None);
            Exit::Usage
        }
    }
}

fn follow(source: &Source, arguments: &JudgeArguments, json: bool) -> Fallible<Exit> {
    let plan = beside(source);
    let subject = told(&History::default(), Format::Jsonl, plan.as_ref(), arguments);
    let subject = subject.map_or_else(|| "cas-register".parse(), Ok)?;
    let mut guarantees = weaker(plan.as_ref(), arguments).unwrap_or_else(Guarantees::linearizable);
    guarantees.clocks = arguments.consistency(None, guarantees.clocks).clocks;
    let is_plain =
        plan.is_some() || arguments.model.is_some() && source.path().is_none_or(has_keys);
    let suits = |model| {
        let are_registers = guarantees.others.is_empty() && Online::can_judge(model);
        arguments.suit_streams()
            && ByKey::can_judge(model, &guarantees)
            && (are_registers || is_plain)
    };
    let (model, tail) = match (&subject, source.path()) {
        (Subject::Object(model), Some(path)) if suits(model) => (model, Tail::open(path)?),
        (Subject::Object(model), None) if suits(model) => {
            (model, Tail::new(Box::new(io::stdin()), source.name()))
        }
        (_, Some(path)) => return again_and_again(path, source, arguments, json),
        (other, None) => {
            return Err(format!(
                "with these options {other} can be followed in a file only, not on standard input"
            )
            .into());
        }
    };
    let growing = Growing::new(tail, model.clone(), guarantees, arguments.options())?;
    until_the_end(growing, source, arguments, json)
}

/// Whether a file begins with JSON lines that name their keys. Other forms can only be read as a whole.
fn has_keys(path: &Path) -> bool {
    let first = Tail::open(path).and_then(|mut tail| tail.more());
    first.is_ok_and(|events| events.iter().flatten().any(|event| event.key.is_some()))
}

/// Goes on until there is a violation, or nothing more to come.
fn until_the_end(
    mut growing: Growing,
    source: &Source,
    arguments: &JudgeArguments,
    json: bool,
) -> Fallible<Exit> {
    let stop = Arc::new(AtomicBool::new(false));
    let _signals = Signals::listen_beside(stop.clone())?;
    let mut told = Instant::now();
    while !growing.is_broken() {
        match growing.more()? {
            Some(_) => {}
            None if source.path().is_none() || stop.load(Ordering::Relaxed) => break,
            None => thread::sleep(INTERVAL),
        }
        if told.elapsed() >= REPORT && !growing.is_broken() {
            talk!("{} so far, no violation", so_far(growing.size()));
            told = Instant::now();
        }
    }
    growing.last()?;
    let (size, forgets) = (growing.size(), growing.forgets());
    match growing.finish()? {
        Found::Violation(events) => {
            if forgets {
                tell!(
                    "note: old operations of standard input are not kept, so a stale value may be reported as never written"
                );
            }
            tell(&events, source, arguments, json)
        }
        Found::Rows(rows) => Ok(conclude(&rows, size, source, json)),
    }
}

/// Judges a file as a whole whenever it has grown, until there is a violation that nothing more can mend.
fn again_and_again(
    path: &Path,
    source: &Source,
    arguments: &JudgeArguments,
    json: bool,
) -> Fallible<Exit> {
    let stop = Arc::new(AtomicBool::new(false));
    let _signals = Signals::listen_beside(stop.clone())?;
    let mut repeated = Repeated::new(path.to_owned());
    let (mut told, mut next) = (Instant::now(), Instant::now());
    let checked = loop {
        if stop.load(Ordering::Relaxed) {
            break check_so_far(source, arguments)?;
        }
        if Instant::now() < next {
            thread::sleep(INTERVAL);
            continue;
        }
        let judged = repeated.judge(|_| check_so_far(source, arguments));
        next = Instant::now() + repeated.rest;
        let Some(checked) = judged.transpose()? else { continue };
        if checked.is_broken_for_good() {
            break checked;
        }
        if told.elapsed() >= REPORT {
            talk!("{} operations so far, no violation", count(checked.operations));
            told = Instant::now();
        }
    };
    if json {
        print_json(&checked);
    } else {
        print(&show::picture(&checked, &look()));
    }
    Ok(checked.exit())
}

/// A file may end in the middle of a line that is being written.
fn check_so_far(source: &Source, arguments: &JudgeArguments) -> Result<Checked, CheckError> {
    let loaded = arguments.load(source, None)?;
    let loaded = Loaded { warnings: Vec::new(), ..loaded };
    let checked = decide(loaded, source.name(), beside(source), arguments, 0.0)?.checked;
    Ok(Checked { witness: None, orders: Vec::new(), ..checked })
}

/// How much was judged.
fn so_far((operations, keys): (u64, usize)) -> String {
    format!("{} operations on {}", count(operations as usize), many(keys, "key"))
}

/// What it came to without a violation.
fn conclude(rows: &[Row], size: (u64, usize), source: &Source, json: bool) -> Exit {
    let (operations, keys) = size;
    let names: Vec<&str> = rows.iter().map(|row| &*row.guarantee).collect();
    let (verdict, why) = match guarantees::undecided(rows) {
        Some(row) => (VerdictWord::Unknown, guarantees::sentence(row)),
        None if operations == 0 || guarantees::untested(rows) => {
            (VerdictWord::Unknown, "nothing was tested".to_owned())
        }
        None => (VerdictWord::Valid, names.join(", ")),
    };
    if json {
        print_json(&serde_json::json!({
            "file": source.name(), "verdict": verdict, "why": why,
            "operations": operations, "keys": keys,
        }));
    } else {
        print(&format!("{:11}{why}: {}\n", verdict.as_str(), so_far(size)));
    }
    verdict.into()
}

/// Explains a violation as if the history had ended with it.
fn tell(
    events: &[Event],
    source: &Source,
    arguments: &JudgeArguments,
    json: bool,
) -> Fallible<Exit> {
    let history = History::from_events(events)?;
    let loaded = Loaded { history, format: Format::Jsonl, warnings: Vec::new() };
    let Judged { checked, .. } = decide(loaded, source.name(), beside(source), arguments, 0.0)?;
    if json {
        print_json(&checked);
    } else {
        print(&show::picture(&checked, &look()));
    }
    Ok(checked.exit())
}
