//! `rashomon check --follow`: checks a history while it is still being written.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use rashomon_checker::Spec;
use rashomon_checker::internal::verdict::stream::INTERVAL;
use rashomon_harness::internal::text::figures::count;

use super::arguments::SpecArguments;
use super::format_results;
use super::history_check::{CheckError, CheckedHistory, HistoryCheck};
use super::sources::HistorySource;
use crate::cli::shared::signals::Signals;
use crate::cli::{fail, look, print, print_file_error, print_results};
use crate::exit::Exit;

/// Interval between progress lines.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

pub(super) fn run(paths: &[PathBuf], arguments: &SpecArguments, json: bool) -> Exit {
    let source = match paths {
        [path] if path.as_os_str() == "-" => HistorySource::Stdin,
        [path] if path.is_file() => HistorySource::File(path.clone()),
        [path] if !path.exists() => {
            print_stderr!(
                "error: {} does not exist; start the process that writes it first",
                path.display()
            );
            return Exit::Usage;
        }
        _ => {
            print_stderr!("error: --follow takes one file, or - for standard input");
            return Exit::Usage;
        }
    };
    let stop = Arc::new(AtomicBool::new(false));
    if let Err(error) = Signals::listen_on_thread(stop.clone()) {
        return fail(Exit::Infrastructure, &error);
    }
    let checked = match check_growing_history(&source, arguments.spec(), &stop) {
        Ok(checked) => checked.without_witness(),
        Err(error) => {
            print_file_error(&source.name(), &error, error.hint().as_deref());
            return error.exit();
        }
    };
    if json {
        print_results(&checked);
    } else {
        print(format_results::format_details(&checked, &look(), arguments.certify));
    }
    checked.exit()
}

/// Checks new events until a violation is found, `stop` is set, or standard input ends.
fn check_growing_history(
    source: &HistorySource,
    spec: Spec,
    stop: &AtomicBool,
) -> Result<CheckedHistory, CheckError> {
    let task = HistoryCheck::new(source, spec)?;
    let mut stream = match source.path() {
        Some(path) => task.spec.follow_file(path)?,
        None => task.spec.follow_reader(io::stdin(), &source.name())?,
    };
    let mut reported = Instant::now();
    while stream.violation().is_none() {
        if reported.elapsed() >= PROGRESS_INTERVAL {
            status!("{} operations so far, no violation", count(stream.size().0 as usize));
            reported = Instant::now();
        }
        match stream.poll()? {
            Some(_) => {}
            None if stream.has_ended() || stop.load(Ordering::Relaxed) => break,
            None => thread::sleep(INTERVAL),
        }
    }
    Ok(task.attach_likely_cause(stream.finish()?))
}
