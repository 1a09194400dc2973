//! `rashomon check --follow`: a verdict on a history that is still being written.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use rashomon_checker::Spec;
use rashomon_checker::verdict::stream::INTERVAL;
use rashomon_harness::figures::count;

use super::arguments::JudgeArguments;
use super::judge::{CheckError, Checked, Task};
use super::show;
use super::sources::Source;
use crate::cli::signals::Signals;
use crate::cli::{complain, complain_about, look, print, print_results};
use crate::exit::Exit;

/// How often progress is printed.
const REPORT: Duration = Duration::from_secs(10);

pub(super) fn run(paths: &[PathBuf], arguments: &JudgeArguments, json: bool) -> Exit {
    let source = match paths {
        [path] if path.as_os_str() == "-" => Source::Stdin,
        [path] if path.is_file() => Source::File(path.clone()),
        [path] if !path.exists() => {
            tell!("error: there is no file {}; start what writes it first", path.display());
            return Exit::Usage;
        }
        _ => {
            tell!("error: --follow takes one file, or - for standard input");
            return Exit::Usage;
        }
    };
    let stop = Arc::new(AtomicBool::new(false));
    if let Err(error) = Signals::listen_beside(stop.clone()) {
        complain(&error, None);
        return Exit::Infrastructure;
    }
    let checked = match follow(&source, arguments.spec(), &stop) {
        Ok(checked) => checked.without_witness(),
        Err(error) => {
            complain_about(&source.name(), &error, error.hint().as_deref());
            return error.exit();
        }
    };
    if json {
        print_results(&checked);
    } else {
        print(&show::picture(&checked, &look()));
    }
    checked.exit()
}

/// Checks until there is a violation, `stop` turns true, or standard input ends.
fn follow(source: &Source, spec: Spec, stop: &AtomicBool) -> Result<Checked, CheckError> {
    let task = Task::new(source, spec)?;
    let mut stream = match source.path() {
        Some(path) => task.spec.follow_file(path)?,
        None => task.spec.follow_reader(io::stdin(), &source.name())?,
    };
    let mut reported = Instant::now();
    while stream.violation().is_none() {
        if reported.elapsed() >= REPORT {
            talk!("{} operations so far, no violation", count(stream.size().0 as usize));
            reported = Instant::now();
        }
        match stream.poll()? {
            Some(_) => {}
            None if stream.has_ended() || stop.load(Ordering::Relaxed) => break,
            None => thread::sleep(INTERVAL),
        }
    }
    Ok(task.explain(stream.finish()?))
}
