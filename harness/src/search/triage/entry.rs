//! Derives the symptoms and faults of the one entry that makes a finding a known issue.
//!
//! The entry matches every run of the finding. It lists only symptoms that occurred, so it hides
//! nothing worse. It requires no fault that some run lacked, or that minimising removed.

use std::collections::BTreeSet;

use rashomon_checker::verdict::FindingKind;

use super::groups::Failure;
use super::known::ALTERNATIVE;
use crate::judge::fault_kinds::{self, Kinds};
use crate::judge::violation::{Severity, Violation, symptoms};

/// Number of unrelated kinds of fault above which an entry accepts any fault.
const ALTERNATIVES_MAX: usize = 3;

/// The symptoms and faults of a finding's violations.
#[derive(Clone, Debug, Default)]
pub(super) struct Occurrences {
    symptoms: BTreeSet<String>,
    /// The sets of faults with which a violation has occurred.
    fault_sets: BTreeSet<Kinds>,
}

impl Occurrences {
    /// Adds `violation`, from the run `member`. `has_invariant` says whether the entry requires an
    /// internal invariant.
    pub(super) fn add(&mut self, member: &Failure<'_>, violation: &Violation, has_invariant: bool) {
        self.fault_sets.extend(member.needs.into_iter().chain([&violation.faults]).cloned());
        let is_anomaly = violation.kind == FindingKind::Guarantee
            && !violation.signature.guarantee.starts_with("no-lost-");
        // The invariant identifies the bug. Which anomaly clients then see is chance.
        if has_invariant && is_anomaly {
            self.symptoms.insert(violation.signature.guarantee.clone());
            if violation.severity < Severity::DataLoss {
                return;
            }
        }
        // An entry for lost writes also matches their consequences.
        let is_covered = violation.follows_loss && self.symptoms.contains(symptoms::LOST_WRITE);
        if !is_covered {
            self.symptoms.insert(violation.exit_symptom().unwrap_or_else(|| violation.symptom()));
        }
    }

    pub(super) fn symptoms(&self) -> Vec<String> {
        self.symptoms.iter().cloned().collect()
    }

    /// Returns the entry's conditions on faults, for a finding that only its symptoms identify.
    /// `is_minimised` says whether one of the sets of faults is known to be needed.
    pub(super) fn faults(&self, is_minimised: bool) -> Vec<String> {
        if self.fault_sets.contains(&Kinds::new()) {
            return Vec::new();
        }
        let one_of = |kinds: Kinds| vec![Vec::from_iter(kinds).join(ALTERNATIVE)];
        let common = fault_kinds::common(&self.fault_sets);
        if common.is_empty() {
            let is_minimal = |set: &&Kinds| {
                !self.fault_sets.iter().any(|other| other != *set && other.is_subset(set))
            };
            let seen: Kinds =
                self.fault_sets.iter().filter(is_minimal).flatten().cloned().collect();
            let is_short = seen.len() <= ALTERNATIVES_MAX;
            return if is_short { one_of(seen) } else { vec![fault_kinds::ANY.to_owned()] };
        }
        if is_minimised {
            return common.into_iter().collect();
        }
        // Many stores cannot survive these faults, so the same symptom without them is another bug.
        let destructive: Kinds =
            common.iter().filter(|kind| fault_kinds::destroys_data(kind)).cloned().collect();
        one_of(if destructive.is_empty() { common } else { destructive })
    }
}

#[cfg(test)]
mod tests {
    use super::super::record::Ending;
    use super::super::tests::{groups, kinds, run, simulated, waived};
    use super::super::{Line, Run, group};

    fn is_waived(entry: &str, line: &Line) -> bool {
        waived(entry, line.clone()).record.ending == Ending::Valid
    }

    #[test]
    fn each_finding_has_one_entry_and_together_they_match_every_run() {
        let symptoms: [&[&str]; 9] = [
            &["stale"],
            &["lost", "stale"],
            &["lost", "duplicate", "outage"],
            &["status-7"],
            &["lost", "status-7"],
            &["status-7", "signal-11"],
            &["panic: nil map"],
            &["panic: nil map", "signal-11"],
            &["panic: nil map", "stale"],
        ];
        let faults = [["", "kill"], ["kill", "pause slow"], ["bit-rot duplicate", "stop lose"]];
        let pairs =
            (0..symptoms.len()).flat_map(|later| (0..=later).map(move |first| [first, later]));
        for (pair, faults) in pairs.flat_map(|pair| faults.map(|faults| (pair, faults))) {
            // The second run is a rerun, so that the two are one finding if they can be.
            let lines = [0, 1].map(|index| run(1, symptoms[pair[index]], faults[index]));
            let entries = groups(&lines).into_iter().map(|found| found.identity.known_issue());
            let entries = Vec::from_iter(entries);
            assert!(entries.iter().all(|entry| entry.matches("[[issue]]").count() == 1));
            let file = entries.concat();
            assert!(lines.iter().all(|line| is_waived(&file, line)), "{pair:?} {faults:?}\n{file}");
        }
    }

    #[test]
    fn an_anomaly_requires_only_the_faults_that_it_may_need() {
        for (faults, needs, expected) in [
            (&["kill pause"][..], None, r#"["kill or pause"]"#),
            (&["kill pause", "pause slow"], None, r#"["pause"]"#),
            (&["power-loss pause"], None, r#"["power-loss"]"#),
            (&["power-loss pause"], Some("pause"), r#"["pause"]"#),
            (&["kill pause slow"], Some("kill pause"), r#"["kill", "pause"]"#),
            (&["partition slow", "pause"], Some("partition"), r#"["partition or pause"]"#),
            (&["kill lose", "pause slow"], None, r#"["any"]"#),
            (&["kill pause"], Some(""), ""),
        ] {
            let lines =
                (0..).zip(faults).map(|(seed, faults)| simulated(seed, &[], &["lost"], faults));
            let (lines, needs) = (Vec::from_iter(lines), needs.map(kinds));
            let mut runs = Vec::from_iter(lines.iter().map(Line::as_run));
            runs[0] = Run { needs: needs.as_ref(), ..runs[0] };
            let [found] = &group(&runs)[..] else { panic!("expected one finding: {faults:?}") };
            let entry = found.identity.known_issue();
            let required = entry.lines().find_map(|line| line.strip_prefix("faults = "));
            assert_eq!(required.unwrap_or_default(), expected);
            assert!(lines.iter().all(|line| is_waived(&entry, line)), "{entry}");
            assert_eq!(is_waived(&entry, &run(9, &["lost"], "")), expected.is_empty(), "{entry}");
        }
    }

    #[test]
    fn a_crash_requires_no_fault_even_if_minimising_kept_one() {
        let (line, needs) = (run(1, &["panic: nil map"], "kill pause"), kinds("kill"));
        let entry =
            group(&[Run { needs: Some(&needs), ..line.as_run() }])[0].identity.known_issue();
        assert!(is_waived(&entry, &run(2, &["panic: nil map"], "")), "{entry}");
    }

    #[test]
    fn an_invariant_covers_the_guarantees_that_it_was_seen_to_break_and_nothing_worse() {
        let first = simulated(1, &["read safety"], &["stale"], "kill");
        let entry = groups(&[first])[0].identity.known_issue();
        for (invariants, violations, expected) in [
            (&["read safety"][..], &[][..], true),
            (&["read safety", "log matching"], &["unordered"], true),
            (&["read safety"], &["lost"], false),
            (&["read safety"], &["skew"], false),
            (&["log matching", "read safety"], &["stale"], false),
            (&[], &["stale"], false),
        ] {
            let line = simulated(2, invariants, violations, "");
            assert_eq!(is_waived(&entry, &line), expected, "{invariants:?} {violations:?}");
        }
    }

    #[test]
    fn an_entry_that_names_only_an_invariant_leaves_the_anomalies() {
        let entry = "[[issue]]\nname = 'n'\nsymptom = 'read-safety'";
        assert!(is_waived(entry, &simulated(1, &["read safety"], &[], "")));
        assert!(!is_waived(entry, &simulated(1, &["read safety"], &["stale"], "")));
    }
}
