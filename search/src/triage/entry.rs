//! Derives the symptoms and causes of the one entry that makes a finding a known issue.
//!
//! The entry matches every run of the finding, and lists only symptoms that occurred. It requires no
//! fault that some run lacked, or that minimising removed. A loss of data has conditions of its own,
//! so that a milder symptom which needs less does not widen them.

use std::collections::BTreeSet;

use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::verdict::finding::FindingKind;
use rashomon_harness::internal::judge::fault_kinds;
use rashomon_harness::internal::judge::fault_kinds::Kinds;
use rashomon_harness::internal::judge::violation::{Severity, Violation, symptoms};

use super::groups::Failure;
use super::known::Causes;

/// Number of unrelated kinds of fault above which an entry accepts any fault.
const ALTERNATIVES_MAX: usize = 3;

/// The symptoms and circumstances of a finding's violations.
#[derive(Clone, Debug, Default)]
pub(super) struct Occurrences {
    symptoms: BTreeSet<String>,
    all: Circumstances,
    /// The circumstances of the violations that lost data.
    losses: Circumstances,
}

impl Occurrences {
    /// Adds `violation`, from the run `member`. `has_invariant` says whether every run of the
    /// finding violated an internal invariant.
    pub(super) fn add(&mut self, member: &Failure<'_>, violation: &Violation, has_invariant: bool) {
        self.all.add(member, violation, member.needs);
        if violation.severity == Severity::DataLoss {
            // Minimising preserves only the violation that identifies the run.
            let needs = member.needs.filter(|_| member.worst().severity == Severity::DataLoss);
            self.losses.add(member, violation, needs);
        }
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

    /// Returns the causes that the entry requires of every violation. `has_log` says whether it
    /// requires a log line.
    pub(super) fn causes(&self, has_log: bool) -> Causes {
        self.all.causes(has_log)
    }

    /// Returns the further causes that the entry requires of a loss of data.
    pub(super) fn causes_of_loss(&self, has_log: bool) -> Causes {
        let (own, general) = (self.losses.causes(has_log), self.all.causes(has_log));
        let is_identified = has_log || !general.invariants.is_empty();
        if is_identified || own == general { Causes::default() } else { own }
    }
}

/// What preceded some violations.
#[derive(Clone, Debug, Default)]
struct Circumstances {
    /// The sets of faults with which a violation has occurred.
    fault_sets: BTreeSet<Kinds>,
    /// Whether one of these sets is the result of minimising.
    is_minimised: bool,
    /// The invariants that the runs violated first.
    invariants: BTreeSet<String>,
    /// Whether some run violated none.
    lacks_invariant: bool,
}

impl Circumstances {
    fn add(&mut self, member: &Failure<'_>, violation: &Violation, needs: Option<&Kinds>) {
        self.fault_sets.extend(needs.into_iter().chain([&violation.faults]).cloned());
        self.is_minimised |= needs.is_some();
        let invariant = member.evidence.root_cause().map(Violation::symptom);
        self.lacks_invariant |= invariant.is_none();
        self.invariants.extend(invariant);
    }

    /// Faults are required only if neither an invariant nor a log line identifies the bug.
    fn causes(&self, has_log: bool) -> Causes {
        if !self.lacks_invariant {
            let invariants = self.invariants.iter().cloned().collect();
            return Causes { invariants, faults: Vec::new() };
        }
        Causes { invariants: Vec::new(), faults: if has_log { Vec::new() } else { self.faults() } }
    }

    /// Returns sets of kinds of fault. Every violation followed one kind from each set.
    fn faults(&self) -> Vec<Kinds> {
        if self.fault_sets.contains(&Kinds::new()) {
            return Vec::new();
        }
        let common = fault_kinds::common(&self.fault_sets);
        if common.is_empty() {
            return vec![self.alternatives()];
        }
        if self.is_minimised {
            return common.into_iter().map(|kind| Kinds::from([kind])).collect();
        }
        // Many stores cannot survive these faults, so the same symptom without them is another bug.
        let destructive: Kinds =
            common.iter().filter(|kind| fault_kinds::destroys_data(kind)).cloned().collect();
        vec![if destructive.is_empty() { common } else { destructive }]
    }

    /// Returns the kinds in the sets of faults that contain no other set, or `any` if they are many.
    fn alternatives(&self) -> Kinds {
        let mut sets = Vec::from_iter(&self.fault_sets);
        sort::by(&mut sets, |set| set.len());
        let (mut smallest, mut kinds) = (Vec::<&Kinds>::new(), Kinds::new());
        for set in sets {
            if !smallest.iter().any(|smaller| smaller.is_subset(set)) {
                smallest.push(set);
                kinds.extend(set.iter().cloned());
            }
            if kinds.len() > ALTERNATIVES_MAX {
                return Kinds::from([fault_kinds::ANY.to_owned()]);
            }
        }
        kinds
    }
}

#[cfg(test)]
mod tests {
    use super::super::record::Ending;
    use super::super::tests::{groups, kinds, run, simulated, waived};
    use crate::triage::evidence::Line;
    use crate::triage::groups::{Run, group};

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
    fn a_milder_symptom_does_not_widen_the_conditions_of_a_loss() {
        let mut line = run(1, &["lost", "stale"], "power-loss");
        line.evidence.as_mut().unwrap().violations[1].faults.clear();
        let entry = groups(std::slice::from_ref(&line))[0].identity.known_issue();
        assert!(is_waived(&entry, &line), "{entry}");
        let with = |faults| is_waived(&entry, &run(2, &["lost"], faults));
        assert_eq!(["power-loss", "kill", ""].map(with), [true, false, false], "{entry}");

        // The run that only fails to recover joins the other, so not every run has the invariant.
        let lines = [
            simulated(1, &["log matching"], &["lost", "outage"], "kill"),
            simulated(2, &[], &["outage"], "kill"),
        ];
        let [found] = &groups(&lines)[..] else { panic!("expected one finding") };
        let entry = found.identity.known_issue();
        assert!(lines.iter().all(|line| is_waived(&entry, line)), "{entry}");
        assert!(!is_waived(&entry, &simulated(3, &[], &["lost"], "kill")), "{entry}");
    }

    #[test]
    fn a_title_names_what_clients_saw_and_the_faults_of_the_minimised_run() {
        for (seen, needs, other_faults, expected) in [
            (&[][..], None, "partition", "valid messages (invariant)"),
            (&["stale"], None, "partition", "stale read (not linearizable)"),
            (&["stale"], Some("pause"), "partition", "stale read (not linearizable)"),
            (
                &["stale"],
                Some("pause"),
                "partition pause",
                "stale read (not linearizable) after pause",
            ),
        ] {
            let lines = [
                simulated(1, &["sense"], seen, "kill pause"),
                simulated(2, &["sense"], &[], other_faults),
            ];
            let needs = needs.map(kinds);
            let runs = [Run { needs: needs.as_ref(), ..lines[0].as_run() }, lines[1].as_run()];
            assert_eq!(group(&runs)[0].identity.title(None), expected);
        }
    }

    #[test]
    fn an_entry_that_names_only_an_invariant_leaves_the_anomalies() {
        let entry = "[[issue]]\nname = 'n'\nsymptom = 'read-safety'";
        assert!(is_waived(entry, &simulated(1, &["read safety"], &[], "")));
        assert!(!is_waived(entry, &simulated(1, &["read safety"], &["stale"], "")));
    }
}
