//! `rashomon again --repeat`: runs a plan until its violation recurs.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use rashomon_harness::internal::text::figures::many;
use rashomon_harness::internal::text::text_file;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;

use crate::exit::Exit;

/// Number of consecutive infrastructure failures after which the repeats stop.
const MAX_FAILURES: u32 = 3;

/// Calls `execute`, which creates a run in `out`, until it finds a violation or has run `limit`
/// times. Returns the worst exit code, and leaves the report of the worst run in `junit`.
pub(super) fn repeat_until_violation(
    limit: u32,
    out: &Path,
    junit: Option<&Path>,
    mut execute: impl FnMut() -> Exit,
) -> Exit {
    let (mut worst, mut runs, mut valid, mut failures) = (Exit::Valid, 0, 0, 0);
    let mut previous: Option<PathBuf> = None;
    let mut has_deleted = false;
    let mut worst_report: Option<Vec<u8>> = None;
    while runs < limit {
        runs += 1;
        print_stderr!("run {runs} of at most {limit}");
        let before = directories(out);
        let exit = execute();
        let created: Vec<PathBuf> = directories(out).difference(&before).cloned().collect();
        // A run that cannot be deleted only takes space.
        has_deleted |= previous.take().is_some_and(|run| RunDir::open(run).remove().is_ok());
        // If another process has created a run meanwhile, both are kept.
        if let ([run], Exit::Valid) = (&*created, exit) {
            previous = Some(run.clone()).filter(|run| has_no_findings(run));
        }
        worst = worst.worst(exit);
        if let Some(file) = junit.filter(|it| it.is_file()) {
            if exit == worst {
                worst_report = fs::read(file).ok();
            } else if let Some(Err(error)) =
                worst_report.as_ref().map(|it| text_file::replace(file, it))
            {
                print_stderr!("error: cannot write {}: {error}", file.display());
                worst = worst.worst(Exit::Infrastructure);
            }
        }
        valid += usize::from(exit == Exit::Valid);
        failures = if exit == Exit::Infrastructure { failures + 1 } else { 0 };
        // If the first run fails, the cause is probably permanent.
        let can_continue = match exit {
            Exit::Valid | Exit::Unknown => true,
            Exit::Infrastructure => failures < MAX_FAILURES.min(runs),
            _ => false,
        };
        if !can_continue {
            break;
        }
    }
    if has_deleted {
        print_stderr!("note: the earlier runs that passed were deleted");
    }
    match worst {
        Exit::Violation => print_stderr!("a violation occurred in run {runs} of at most {limit}"),
        _ => print_stderr!("{valid} of {} passed", many(runs as usize, "run")),
    }
    worst
}

/// Returns whether `run` has results without even a waived finding, such as a known issue.
fn has_no_findings(run: &Path) -> bool {
    Results::read(&RunDir::open(run)).ok().flatten().is_some_and(|it| it.findings.is_empty())
}

fn directories(parent: &Path) -> BTreeSet<PathBuf> {
    let entries = fs::read_dir(parent).into_iter().flatten().flatten();
    entries
        .filter(|it| it.file_type().is_ok_and(|kind| kind.is_dir()))
        .map(|it| it.path())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use Exit::{Bug, Infrastructure, Interrupted, Unknown, Valid, Violation};

    #[test]
    fn repeats_stop_at_a_violation_a_signal_or_lasting_failures() {
        let out = tempfile::tempdir().unwrap();
        for (exits, expected) in [
            (&[Valid, Unknown, Violation][..], Violation),
            (&[Valid; 6], Valid),
            (&[Valid, Unknown, Valid, Valid, Valid, Valid], Unknown),
            (&[Valid, Interrupted], Interrupted),
            (&[Bug], Bug),
            (&[Valid, Infrastructure, Unknown, Valid, Valid, Valid], Infrastructure),
            (&[Infrastructure], Infrastructure),
            (&[Valid, Infrastructure, Infrastructure, Infrastructure], Infrastructure),
            (&[Valid, Infrastructure, Infrastructure, Valid, Infrastructure, Violation], Violation),
        ] {
            let mut left = exits.iter();
            let junit = out.path().join("junit.xml");
            let exit = repeat_until_violation(6, out.path(), Some(&junit), || {
                let exit = *left.next().expect("no more runs");
                fs::write(&junit, format!("{exit:?}")).unwrap();
                exit
            });
            assert_eq!(fs::read_to_string(&junit).unwrap(), format!("{expected:?}"), "{exits:?}");
            assert_eq!((exit, left.len()), (expected, 0), "{exits:?}");
        }
    }
}
