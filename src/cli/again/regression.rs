//! Judges a regression suite, in which every run of every plan must pass.

use rashomon_harness::internal::text::figures::many;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_search::triage::evidence::Line;
use rashomon_search::triage::record::{Ending, Record};

use super::suite::{Conclusion, Judge, worst_of};

pub(super) struct Regression {
    names: Vec<String>,
    rounds: u32,
    /// The ending of each run of each plan.
    endings: Vec<Vec<Ending>>,
}

impl Regression {
    /// Prepares to judge the plans with these `names`, each of which runs up to `rounds` times.
    pub(super) fn new(names: Vec<String>, rounds: u32) -> Self {
        Regression { endings: vec![Vec::new(); names.len()], names, rounds }
    }

    /// Returns the verdict of `plan`, and the reason.
    fn result_of(&self, plan: usize) -> (Ending, String) {
        let (endings, rounds) = (&self.endings[plan], self.rounds);
        let worst = endings.iter().copied().max().unwrap_or(Ending::Valid);
        let passed = endings.iter().filter(|ending| **ending == Ending::Valid).count();
        let counts = format!("{passed} of {} passed", many(endings.len(), "run"));
        match worst {
            Ending::Violation if rounds == 1 => (worst, "a violation occurred".into()),
            Ending::Violation => (
                worst,
                format!("a violation occurred in run {} of at most {rounds}", endings.len()),
            ),
            _ if self.needs(plan) => {
                (worst.max(Ending::Unknown), format!("{counts}, and the others were not run"))
            }
            _ => (worst, counts),
        }
    }
}

impl Judge for Regression {
    fn rounds(&self) -> u32 {
        self.rounds
    }

    fn needs(&self, plan: usize) -> bool {
        let endings = &self.endings[plan];
        endings.len() < self.rounds as usize
            && endings.last().is_none_or(|last| matches!(last, Ending::Valid | Ending::Unknown))
    }

    fn count(&mut self, plan: usize, record: &Record, _run: Option<&RunDir>) {
        self.endings[plan].push(record.ending);
    }

    fn conclude(&self, lines: &[Vec<Line>]) -> Conclusion {
        let cases = lines.iter().filter_map(|runs| worst_of(runs)).collect();
        let results: Vec<_> = (0..self.names.len()).map(|plan| self.result_of(plan)).collect();
        if let [(verdict, why)] = &results[..] {
            return Conclusion {
                verdict: *verdict,
                why: why.clone(),
                details: String::new(),
                cases,
            };
        }
        let width = self.names.iter().map(|name| name.chars().count()).max().unwrap_or(0);
        let mut details = String::new();
        for (name, (verdict, why)) in self.names.iter().zip(&results) {
            details += &format!("{name:width$}  {:9}  {why}\n", verdict.as_str());
        }
        let verdicts = || results.iter().map(|(verdict, _)| *verdict);
        let count = |ending: Ending| verdicts().filter(|verdict| *verdict == ending).count();
        let (passed, failed) = (count(Ending::Valid), count(Ending::Violation));
        let mut why = format!("{} passed, {failed} failed", many(passed, "plan"));
        if passed + failed < results.len() {
            why += &format!(", {} without a verdict", results.len() - passed - failed);
        }
        let verdict = verdicts().max().unwrap_or(Ending::Unknown);
        Conclusion { verdict, why, details: details + "\n", cases }
    }
}

#[cfg(test)]
mod tests {
    use rashomon_search::triage::record::Cell;

    use super::*;
    use Ending::{Bug, Infrastructure, Unknown, Valid, Violation};

    /// Returns the judge of a suite of three rounds, after plans that had these `endings`.
    fn after(endings: &[&[Ending]]) -> Regression {
        let cell =
            Cell { store: "raft".into(), bug: None, workload: "set".into(), faults: "a".into() };
        let mut judge = Regression::new(vec!["plan".into(); endings.len()], 3);
        for (plan, endings) in endings.iter().enumerate() {
            for ending in *endings {
                assert!(judge.needs(plan), "{endings:?}");
                judge.count(plan, &Record::new(&cell, 1, *ending, "".into(), "".into()), None);
            }
        }
        judge
    }

    #[test]
    fn a_plan_is_repeated_until_it_fails_or_reaches_the_limit() {
        for (endings, expected) in [
            (&[Valid, Valid, Valid][..], Valid),
            (&[Valid, Unknown, Valid], Unknown),
            (&[Unknown, Violation], Violation),
            (&[Valid, Infrastructure], Infrastructure),
            (&[Bug], Bug),
        ] {
            let judge = after(&[endings]);
            assert!(!judge.needs(0), "{endings:?}");
            assert_eq!(judge.conclude(&[]).verdict, expected, "{endings:?}");
        }
    }

    #[test]
    fn an_interrupted_suite_is_not_valid() {
        let conclusion = after(&[&[Valid, Valid, Valid], &[Valid], &[]]).conclude(&[]);
        assert_eq!(conclusion.verdict, Unknown);
        assert_eq!(conclusion.why, "1 plan passed, 0 failed, 2 without a verdict");
        assert_eq!(after(&[&[Violation], &[]]).conclude(&[]).verdict, Violation);
    }
}
