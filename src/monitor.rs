//! Judges a live run while it goes on: to tell of a violation at once, and so that a run of days is not read again
//! when it is over.

use std::error::Error;
use std::path::Path;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use rashomon_checker::model::Model;
use rashomon_harness::judge::{Digest, Judged, Scope, complete, is_broken_already, judge};
use rashomon_harness::plan::Plan;
use rashomon_harness::run::Recovery;
use rashomon_harness::run::run_dir::RunDir;

use crate::growing::{Growing, GrowingError, INTERVAL, Repeated, Tail};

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
                follow(&history, (model, &own), SHOWN, &running, alarm)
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
                let judged = digest.judge(plan, recovery, growing.finish()?)?;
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

/// Judges keys to the end of the history, and keeps little of it.
fn follow(
    history: &Path,
    (model, plan): (Model, &Plan),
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
    let mut growing =
        Growing::new(Tail::open(history)?, model, plan.guarantees.clone(), Scope::live().limits)?;
    let (mut digest, mut alarm, mut is_over) = (Digest::new(shown), Some(alarm), false);
    loop {
        match growing.more()? {
            Some(events) => events.iter().for_each(|event| digest.add(event)),
            None if is_over => break,
            None => is_over = is_over_after(INTERVAL, running),
        }
        if let Some(alarm) = alarm.take_if(|_| growing.is_broken()) {
            alarm();
        }
    }
    Ok(Some((growing, digest)))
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
    use rashomon_harness::guarantees::Row;
    use rashomon_harness::judge::{ByKey, Found};
    use rashomon_harness::results::{Results, VerdictWord};
    use rashomon_simulator::system::Unwatched;
    use rashomon_simulator::verdict::run_seed_of;
    use rashomon_simulator::{RecordOptions, Settings, Simulated};
    use rashomon_stores::catalogue::Store;

    use super::*;
    use crate::zoo;

    /// Runs of every planted bug that shows in single keys: some are valid, and the others wrong in many ways.
    #[test]
    fn a_history_that_is_not_kept_has_the_results_of_the_whole() {
        let folder = tempfile::tempdir().expect("a directory");
        let (directory, mut verdicts) = (RunDir::open(folder.path()), Vec::new());
        let mutants = Store::ALL.iter().flat_map(|store| store.mutants().map(|it| (*store, it)));
        for (seed, (store, mutant)) in (1..).zip(mutants) {
            let settings = zoo::settings(store, mutant, Duration::from_secs(2));
            let mut run =
                run_seed_of(&Unwatched, &settings, seed, RecordOptions::NOTHING).expect("it runs");
            // A core that panics leaves operations open, which no live run does.
            if run.recorded.breach.is_some() {
                continue;
            }
            run.write_into(&directory).expect("there is room");
            let (whole, history) = (run.judged.results, directory.history());
            let Some(model) = whole.plan.online_model() else { continue };
            let (_, over) = mpsc::channel();
            let followed = follow(&history, (model, &whole.plan), 20, &over, || ());
            let (growing, digest) = followed.expect("it can be read").expect("it is there");
            let found = growing.finish().expect("it can be read again");
            let judged =
                digest.judge(&whole.plan, whole.recovery.clone(), found).expect("it is one");
            rashomon_report::save(&judged, &directory).expect("it can be shown");
            assert_same(&judged.results, &whole);
            verdicts.push((whole.plan.guarantees.linearizable, whole.verdict));
        }
        for verdict in [VerdictWord::Valid, VerdictWord::Violation] {
            assert!(verdicts.contains(&(true, verdict)) && verdicts.contains(&(false, verdict)));
        }
    }

    /// Every beginning of a key is judged here, also one with nothing but reads.
    #[test]
    fn keys_of_sound_stores_raise_no_alarm_however_their_events_arrive() {
        for store in ["raft", "eventual", "eventual:sessions,siblings"] {
            for (seed, workload) in (1..).zip(["register", "delete", "append", "set", "counter"]) {
                let mutant = Store::default().mutants().next().expect("there are some");
                let settings = Settings {
                    profile: Unwatched.profile(store, 3).expect("there is such a store"),
                    nodes: 3,
                    bug: None,
                    workload: workload.parse().expect("there is such a workload"),
                    nemesis: "partition,kill".parse().expect("they are faults"),
                    ..zoo::settings(Store::default(), mutant, Duration::from_secs(2))
                };
                let run = run_seed_of(&Unwatched, &settings, seed, RecordOptions::NOTHING)
                    .expect("it runs");
                let whole = run.judged.results;
                let model = whole.plan.online_model().expect("it has keys");
                let (guarantees, limits) = (whole.plan.guarantees.clone(), Scope::live().limits);
                let mut keys = ByKey::new(model, guarantees, limits, &std::env::temp_dir())
                    .expect("there is room");
                let (first, rest) = run.recorded.events.split_at(40);
                for events in first.chunks(1).chain(rest.chunks(50)) {
                    keys.add(events).expect("they are a history");
                    assert!(!keys.is_broken(), "{}", whole.reproduce);
                }
                let found = keys.finish().expect("they are a history");
                assert!(
                    matches!(&found, Found::Rows(rows) if *rows == given(&whole)),
                    "{}: {found:?}",
                    whole.reproduce
                );
            }
        }
    }

    fn given(results: &Results) -> Vec<Row> {
        results.guarantees.iter().filter(|row| row.given).cloned().collect()
    }

    fn assert_same(online: &Results, whole: &Results) {
        let told = |it: &Results| serde_json::json!([it.verdict, it.totals(), it.coverage]);
        assert_eq!(told(online), told(whole), "{}", whole.reproduce);
        let key = |it: &Results| Some(it.broken()?.why.as_ref()?.split_once(':')?.0.to_owned());
        match whole.broken() {
            // Of several broken keys either may be told.
            Some(_) if key(online) != key(whole) => assert!(online.broken().is_some()),
            Some(_) => assert_eq!(online.why, whole.why),
            None => assert_eq!(given(online), given(whole), "{}", whole.reproduce),
        }
        for (one, other) in online.functions.iter().zip(&whole.functions) {
            let [near, exact] = [one, other].map(|it| it.latency.unwrap_or_default().p50_ns);
            assert!(near.abs_diff(exact) <= exact / 1_000, "{one:?} {other:?}");
        }
    }
}
