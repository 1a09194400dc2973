//! Judges a live run while it goes on: to tell of a violation at once, and so that a run of days is not read again
//! when it is over.

use std::error::Error;
use std::path::Path;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use rashomon_checker::linearizability::Options;
use rashomon_checker::model::Model;
use rashomon_harness::judge::{Digest, Found, Judged, complete, is_broken_already, judge};
use rashomon_harness::plan::Plan;
use rashomon_harness::run::Recovery;
use rashomon_harness::run::run_dir::RunDir;

use crate::growing::{Growing, GrowingError, INTERVAL, Repeated, Tail, all_of_key};

/// A run of fewer operations is judged again as a whole in the end, which tells more.
const WHOLE: usize = 1_000_000;
/// Of a longer one the report shows so many.
const SHOWN: usize = 50_000;

type Followed = Result<Option<(Growing, Digest)>, GrowingError>;

/// Judges one run.
#[derive(Debug)]
pub struct Monitor<'a> {
    plan: &'a Plan,
    directory: &'a RunDir,
    /// Dropped when the history is complete.
    is_running: mpsc::Sender<()>,
    thread: JoinHandle<Followed>,
}

impl<'a> Monitor<'a> {
    /// Begins before the run does. It judges meanwhile if it `is_urgent`, or if that saves memory, and calls `alarm`
    /// at the first violation.
    pub fn start(
        plan: &'a Plan,
        directory: &'a RunDir,
        is_urgent: bool,
        alarm: impl FnOnce() + Send + 'static,
    ) -> Self {
        let (is_running, running) = mpsc::channel();
        let (history, own) = (directory.new_history(plan.is_long()), plan.clone());
        let thread = thread::spawn(move || match own.online_model() {
            Some(model) if is_urgent || own.is_long() => {
                follow(&history, model, SHOWN, &running, alarm)
            }
            _ => {
                if is_urgent && breaks(&history, &own, &running) {
                    alarm();
                }
                Ok(None)
            }
        });
        Monitor { plan, directory, is_running, thread }
    }

    /// The judgement of the run, which is over.
    ///
    /// # Errors
    /// When its history cannot be read.
    pub fn finish(
        self,
        recovery: Recovery,
        stopped_by: Option<&str>,
    ) -> Result<Judged, Box<dyn Error>> {
        let Monitor { plan, directory, is_running, thread } = self;
        drop(is_running);
        match thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))? {
            Some((growing, digest)) if digest.operations() > WHOLE => {
                let judged =
                    digest.judge(plan, recovery, found(&growing, &directory.history())?)?;
                Ok(complete(judged, directory, stopped_by)?)
            }
            _ => Ok(judge(plan, directory, recovery, stopped_by)?),
        }
    }
}

/// Waits for a time, and says whether the run is over.
fn is_over_after(time: Duration, running: &Receiver<()>) -> bool {
    running.recv_timeout(time) == Err(RecvTimeoutError::Disconnected)
}

/// Judges registers to the end of the history, and forgets what is settled.
fn follow(
    history: &Path,
    model: Model,
    shown: usize,
    running: &Receiver<()>,
    alarm: impl FnOnce(),
) -> Followed {
    // The file is there once the system serves.
    while !history.exists() {
        if is_over_after(INTERVAL, running) {
            return Ok(None);
        }
    }
    let mut growing = Growing::new(Tail::open(history)?, model, Options::default())?;
    let (mut digest, mut alarm, mut is_over) = (Digest::new(shown), Some(alarm), false);
    loop {
        match growing.more()? {
            Some(events) => events.iter().for_each(|event| digest.add(event)),
            None if is_over => break,
            None => is_over = is_over_after(INTERVAL, running),
        }
        if let Some(alarm) = alarm.take_if(|_| growing.violation().is_some()) {
            alarm();
        }
    }
    growing.finish()?;
    Ok(Some((growing, digest)))
}

fn found(growing: &Growing, history: &Path) -> Result<Found, GrowingError> {
    Ok(match (growing.violation(), growing.online().undecided()) {
        (Some(violation), _) => Found::Violation(all_of_key(history, violation)?),
        (None, Some(bound)) => Found::Undecided(bound.to_string()),
        (None, None) => Found::Nothing,
    })
}

/// Judges all that has happened again and again; says whether a guarantee is broken before the run is over. A history
/// that cannot be read now is judged, and complained of, at the end.
fn breaks(history: &Path, plan: &Plan, running: &Receiver<()>) -> bool {
    let mut repeated = Repeated::new(history.to_owned());
    while !is_over_after(repeated.rest, running) {
        if let Some(Ok(true)) = repeated.judge(|history| is_broken_already(plan, history)) {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use rashomon_harness::results::{Results, VerdictWord};
    use rashomon_simulator::RecordOptions;
    use rashomon_simulator::system::Unwatched;
    use rashomon_simulator::verdict::run_seed_of;
    use rashomon_stores::catalogue::Store;

    use super::*;
    use crate::zoo;

    /// Runs of every planted bug of Raft that shows in registers: some are valid, and the others wrong in many ways.
    #[test]
    fn a_history_that_is_not_kept_has_the_results_of_the_whole() {
        let folder = tempfile::tempdir().expect("a directory");
        let (directory, mut verdicts) = (RunDir::open(folder.path()), Vec::new());
        let mutants = Store::default().mutants().filter(|it| it.hunt.workload == "register");
        for (seed, mutant) in (1..).zip(mutants) {
            let settings = zoo::settings(Store::default(), mutant, Duration::from_secs(3));
            let mut run =
                run_seed_of(&Unwatched, &settings, seed, RecordOptions::NOTHING).expect("it runs");
            // A core that panics leaves operations open, which no live run does.
            if run.recorded.breach.is_some() {
                continue;
            }
            run.write_into(&directory).expect("there is room");
            let (whole, history) = (run.judged.results, directory.history());
            let model = whole.plan.online_model().expect("they are registers");
            let (_, over) = mpsc::channel();
            let followed = follow(&history, model, 20, &over, || ());
            let (growing, digest) = followed.expect("it can be read").expect("it is there");
            let found = found(&growing, &history).expect("it can be read again");
            let judged =
                digest.judge(&whole.plan, whole.recovery.clone(), found).expect("it is one");
            rashomon_report::save(&judged, &directory).expect("it can be shown");
            assert_same(&judged.results, &whole);
            verdicts.push(whole.verdict);
        }
        assert!(
            verdicts.contains(&VerdictWord::Valid) && verdicts.contains(&VerdictWord::Violation)
        );
    }

    fn assert_same(online: &Results, whole: &Results) {
        let told = |it: &Results| serde_json::json!([it.verdict, it.totals(), it.coverage]);
        assert_eq!(told(online), told(whole), "{}", whole.reproduce);
        let key = |it: &Results| it.why.split_once(':').map(|(key, _)| key.to_owned());
        // Of several broken keys either may be told.
        assert!(
            online.why == whole.why || key(online) != key(whole),
            "{}\n{}",
            online.why,
            whole.why
        );
        for (one, other) in online.functions.iter().zip(&whole.functions) {
            let [near, exact] = [one, other].map(|it| it.latency.unwrap_or_default().p50_ns);
            assert!(near.abs_diff(exact) <= exact / 1_000, "{one:?} {other:?}");
        }
    }
}
