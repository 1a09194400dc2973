//! `rashomon check --follow`: a verdict on a history that is still being written.

use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use rashomon_checker::History;
use rashomon_checker::history::{Format, Loaded};
use rashomon_checker::online::{Online, Violation};
use rashomon_harness::figures::{count, many};
use rashomon_harness::results::VerdictWord;
use rashomon_harness::subject::Subject;

use super::arguments::JudgeArguments;
use super::judge::{CheckError, Checked, Judged, beside, decide, told, weaker};
use super::show;
use super::sources::Source;
use crate::cli::signals::Signals;
use crate::cli::{complain, look, print, print_json};
use crate::exit::Exit;
use crate::growing::{Growing, INTERVAL, Repeated, Tail, all_of_key};

/// How often is told how far it is.
const REPORT: Duration = Duration::from_secs(10);

type Fallible<T> = Result<T, Box<dyn std::error::Error>>;

pub(super) fn run(paths: &[PathBuf], arguments: &JudgeArguments, json: bool) -> Exit {
    let source = match paths {
        [path] if path.as_os_str() == "-" => Source::Stdin,
        [path] if path.is_file() => Source::File(path.clone()),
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
    let is_strong = weaker(plan.as_ref(), arguments).is_none();
    let model = match (subject, source.path()) {
        (Subject::Object(model), _) if is_strong && Online::can_judge(&model) => model,
        (_, Some(path)) => return again_and_again(path, source, arguments, json),
        (other, None) => {
            return Err(
                format!("{other} can be followed in a file only, not on standard input").into()
            );
        }
    };
    let options = arguments.options();
    match source.path() {
        Some(path) => {
            let growing = Growing::new(Tail::open(path)?, model, options)?;
            until_the_end(growing, source, arguments, json)
        }
        None => {
            let growing = Growing::new(Tail::new(io::stdin(), source.name()), model, options)?;
            until_the_end(growing, source, arguments, json)
        }
    }
}

/// Goes on until there is a violation, or nothing more to come.
fn until_the_end<R: Read>(
    mut growing: Growing<R>,
    source: &Source,
    arguments: &JudgeArguments,
    json: bool,
) -> Fallible<Exit> {
    let stop = Arc::new(AtomicBool::new(false));
    let _signals = Signals::listen_beside(stop.clone())?;
    let mut told = Instant::now();
    while growing.violation().is_none() {
        match growing.more()? {
            Some(_) => {}
            None if source.path().is_none() || stop.load(Ordering::Relaxed) => break,
            None => thread::sleep(INTERVAL),
        }
        if told.elapsed() >= REPORT && growing.violation().is_none() {
            talk!("{} so far, no violation", so_far(&growing));
            told = Instant::now();
        }
    }
    growing.finish()?;
    match growing.violation() {
        Some(violation) => tell(violation, source, arguments, json),
        None => Ok(conclude(&growing, source, json)),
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
fn so_far<R: Read>(growing: &Growing<R>) -> String {
    let online = growing.online();
    format!("{} operations on {}", count(online.operations() as usize), many(online.keys(), "key"))
}

/// What it came to without a violation.
fn conclude<R: Read>(growing: &Growing<R>, source: &Source, json: bool) -> Exit {
    let online = growing.online();
    let (verdict, why) = match online.undecided() {
        Some(bound) => (VerdictWord::Unknown, bound.to_string()),
        None if online.operations() == 0 => (VerdictWord::Unknown, "nothing was tested".to_owned()),
        None => (VerdictWord::Valid, "linearizable".to_owned()),
    };
    if json {
        print_json(&serde_json::json!({
            "file": source.name(), "verdict": verdict, "why": why,
            "operations": online.operations(), "keys": online.keys(),
        }));
    } else {
        print(&format!("{:11}{why}: {}\n", verdict.as_str(), so_far(growing)));
    }
    verdict.into()
}

/// Explains a violation as if the history had ended with it.
fn tell(
    violation: &Violation,
    source: &Source,
    arguments: &JudgeArguments,
    json: bool,
) -> Fallible<Exit> {
    let all = match source.path() {
        Some(path) => all_of_key(path, violation)?,
        None => {
            tell!(
                "note: what settled values of this key were is forgotten; one is told as never written"
            );
            violation.events.clone()
        }
    };
    let history = History::from_events(&all)?;
    let loaded = Loaded { history, format: Format::Jsonl, warnings: Vec::new() };
    let Judged { checked, .. } = decide(loaded, source.name(), None, arguments, 0.0)?;
    if json {
        print_json(&checked);
    } else {
        print(&show::picture(&checked, &look()));
    }
    Ok(checked.exit())
}
