//! Joins the findings of simulated runs that show one bug.
//!
//! A simulated run mixes many kinds of fault, so the faults that it happened to have say little
//! about its bug. The violations that occur together, and their order, say more.

use std::collections::BTreeSet;

use rashomon_harness::internal::judge::violation::{Severity, Violation};

use super::groups::Failure;
use super::identity::Basis;

/// A finding can be a rare form of another one that has at least this many times its runs.
const RARITY_MIN: usize = 3;

/// The evidence by which runs were grouped, and these runs.
type Group<'f, 'e> = (Basis, Vec<&'f Failure<'e>>);

/// Joins the `findings` that show the same bug.
pub(super) fn join<'f, 'e>(mut groups: Vec<Group<'f, 'e>>) -> Vec<Group<'f, 'e>> {
    // A finding keeps its basis, so those with an invariant come first.
    groups.sort_by_cached_key(|(basis, members)| {
        (*basis == Basis::Guarantee, std::cmp::Reverse(members.len()))
    });
    let mut traits = Vec::from_iter(groups.iter().map(|(_, members)| Traits::of(members)));
    while let Some([kept, joined]) = related_pair(&traits) {
        let (_, members) = groups.remove(joined);
        traits.remove(joined);
        groups[kept].1.extend(members);
        traits[kept] = Traits::of(&groups[kept].1);
    }
    groups
}

/// Returns the indices of two findings that show one bug, the lower first.
fn related_pair(traits: &[Traits<'_>]) -> Option<[usize; 2]> {
    let find = |is_related: fn(&Traits<'_>, &Traits<'_>) -> bool| {
        let mut pairs =
            (0..traits.len()).flat_map(|later| (0..later).map(move |first| [first, later]));
        pairs.find(|[first, later]| {
            let [one, other] = [&traits[*first], &traits[*later]];
            one.runs > 0 && other.runs > 0 && (is_related(one, other) || is_related(other, one))
        })
    };
    // The parts of a frequent anomaly are joined first, because each alone would look rare.
    find(|one, other| one.differs_by_chance_from(other))
        .or_else(|| find(|one, other| one.explains(other)))
}

/// What the simulated runs of a finding showed.
#[derive(Default)]
struct Traits<'a> {
    runs: usize,
    /// The values of `--nemesis`.
    nemeses: BTreeSet<&'a str>,
    workloads: BTreeSet<&'a str>,
    /// The invariant that each run violated first, or the anomalies of a run that violated none.
    first_symptoms: BTreeSet<&'a str>,
    /// For each run that violated an invariant, its other invariants and its anomalies.
    further_symptoms: Vec<BTreeSet<&'a str>>,
    /// For each run that violated several invariants, the second one.
    second_invariants: Vec<&'a str>,
    /// The guarantees that were violated in runs that violated no invariant.
    guarantees: BTreeSet<&'a str>,
    /// The guarantees that were violated before the first invariant of their run.
    early_guarantees: BTreeSet<&'a str>,
    /// Whether a run that violated no invariant had lost, stale or diverged data.
    is_about_stored_data: bool,
    /// Number of runs that did not recover.
    outages: usize,
}

impl<'a> Traits<'a> {
    fn of(members: &[&'a Failure<'_>]) -> Self {
        let mut traits = Traits::default();
        members.iter().for_each(|member| traits.add(member));
        traits
    }

    fn add(&mut self, member: &'a Failure<'_>) {
        let Some(simulation) = &member.evidence.simulation else { return };
        let is_outage = |violation: &Violation| violation.severity == Severity::Outage;
        self.runs += 1;
        self.outages += usize::from(member.evidence.counted().any(is_outage));
        self.nemeses.insert(&member.cell.faults);
        self.workloads.insert(&member.cell.workload);
        let mut anomalies = Vec::from_iter(member.evidence.counted());
        anomalies.retain(|violation| !violation.is_root_cause && !is_outage(violation));
        let causes = anomalies.iter().map(|&anomaly| anomaly.signature.cause.as_str());
        let guarantee = |anomaly: &'a Violation| anomaly.signature.guarantee.as_str();
        match simulation.breaches.split_first() {
            Some((first, later)) if member.worst().is_root_cause => {
                self.first_symptoms.insert(&first.invariant);
                let later = later.iter().map(|breach| breach.invariant.as_str());
                self.second_invariants.extend(later.clone().next());
                self.further_symptoms.push(later.chain(causes).collect());
                anomalies.retain(|anomaly| anomaly.at_ns.is_some_and(|at_ns| at_ns < first.at_ns));
                self.early_guarantees.extend(anomalies.into_iter().map(guarantee));
            }
            _ => {
                self.first_symptoms.extend(causes);
                self.is_about_stored_data |= member.worst().is_about_stored_data();
                self.guarantees.extend(anomalies.into_iter().map(guarantee));
            }
        }
    }

    /// Returns the number of runs that also have a symptom that identifies `other`.
    fn runs_with_symptom_of(&self, other: &Traits<'_>) -> usize {
        let further = self.further_symptoms.iter();
        further.filter(|symptoms| !symptoms.is_disjoint(&other.first_symptoms)).count()
    }

    /// Returns whether the bug of this finding also explains the runs of `other`.
    fn explains(&self, other: &Traits<'_>) -> bool {
        let own_runs = self.runs_with_symptom_of(other);
        let other_runs = other.runs_with_symptom_of(self);
        // If each invariant is often violated before the other, neither is the other's cause.
        let is_either_first =
            own_runs > 0 && other_runs > 0 && own_runs + other_runs >= self.runs.min(other.runs);
        // An invariant that is violated only after the anomaly can also miss it altogether.
        let is_detected_late = !self.early_guarantees.is_disjoint(&other.guarantees);
        is_either_first || is_detected_late || self.has_rare_form(other)
    }

    /// Returns whether `other` looks like those runs of this finding's bug in which the first
    /// invariant happened to hold.
    fn has_rare_form(&self, other: &Traits<'_>) -> bool {
        // Most bugs eventually violate the same few invariants, so sharing one is weak evidence.
        // An invariant that several runs violate first indicates a separate bug, unless this
        // finding's runs violate it directly after their first invariant.
        let has_repeated_invariant = other.runs > 1 && !other.further_symptoms.is_empty();
        let linking_runs = if has_repeated_invariant {
            let second = self.second_invariants.iter();
            second.filter(|invariant| other.first_symptoms.contains(**invariant)).count()
        } else {
            self.runs_with_symptom_of(other) + other.runs_with_symptom_of(self)
        };
        let has_invariant = !self.further_symptoms.is_empty();
        has_invariant && linking_runs >= other.runs && self.runs >= RARITY_MIN * other.runs
    }

    /// Returns whether the runs of `other` violated no invariant, and differ from these only in the
    /// faults that their seeds chose, or in their workload.
    fn differs_by_chance_from(&self, other: &Traits<'_>) -> bool {
        if !other.further_symptoms.is_empty() || self.nemeses.is_disjoint(&other.nemeses) {
            return false;
        }
        let has_only_outages = other.guarantees.is_empty();
        if has_only_outages {
            return 2 * self.outages >= self.runs;
        }
        // Each workload reports damaged data as a violation of its own guarantees.
        let is_same_damage = self.is_about_stored_data
            && other.is_about_stored_data
            && self.workloads.is_disjoint(&other.workloads);
        is_same_damage || !self.guarantees.is_disjoint(&other.guarantees)
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{groups, simulated};
    use crate::triage::evidence::Line;

    /// A number of runs, with their invariants and their other violations.
    type Runs<'a> = (usize, &'a [&'a str], &'a [&'a str]);

    /// Returns the runs, each with a fault that its neighbours lack.
    fn lines(runs: &[Runs<'_>]) -> Vec<Line> {
        let each = runs.iter().flat_map(|runs| std::iter::repeat_n(runs, runs.0));
        let faults = ["kill", "pause", "partition"].into_iter().cycle();
        let line = |(seed, (&(_, invariants, violations), faults)): (u64, (&Runs<'_>, &str))| {
            simulated(seed, invariants, violations, faults)
        };
        (0..).zip(each.zip(faults)).map(line).collect()
    }

    #[test]
    fn findings_are_joined_only_if_their_runs_link_them() {
        let cases: [(&[Runs<'_>], usize); 17] = [
            (&[(3, &[], &["stale"]), (1, &[], &["unordered"])], 1),
            (&[(3, &[], &["stale"]), (1, &[], &["expired"])], 2),
            (&[(1, &["a", "b"], &[]), (1, &["b", "a"], &[])], 1),
            (&[(4, &["a", "b"], &[]), (1, &["b"], &[])], 1),
            (&[(4, &["a", "b"], &[]), (2, &["b"], &[])], 2),
            (&[(4, &["a"], &[]), (1, &["b", "a"], &[])], 1),
            (&[(6, &["a", "b"], &[]), (2, &["b"], &[])], 1),
            (&[(6, &["a", "c", "b"], &[]), (2, &["b"], &[])], 2),
            (
                &[(4, &["a"], &[]), (1, &["a", "b"], &[]), (4, &["b"], &[]), (1, &["b", "a"], &[])],
                2,
            ),
            (&[(4, &["a"], &[]), (2, &["b", "a"], &[])], 2),
            (&[(4, &[], &["stale"]), (1, &["a"], &["stale"])], 2),
            (&[(7, &["a"], &[]), (1, &["a", "b"], &[]), (2, &["b"], &[])], 2),
            (&[(4, &["a"], &["stale"]), (1, &[], &["stale"])], 1),
            (&[(4, &["a"], &["stale"]), (4, &[], &["stale"])], 2),
            (&[(4, &["a"], &["stale"]), (1, &[], &["lost"])], 2),
            (&[(2, &[], &["stale", "outage"]), (1, &[], &["outage"])], 1),
            (&[(2, &[], &["stale"]), (1, &[], &["outage"])], 2),
        ];
        for (runs, expected) in cases {
            let mut lines = lines(runs);
            assert_eq!(groups(&lines).len(), expected, "{runs:?}");
            lines.reverse();
            assert_eq!(groups(&lines).len(), expected, "{runs:?}, reversed");
        }
    }

    #[test]
    fn an_anomaly_joins_an_invariant_that_it_can_precede() {
        for (at_ns, expected) in [(1, 1), (u64::MAX, 2)] {
            let mut lines = lines(&[(1, &["a"], &["duplicate"]), (3, &[], &["duplicate"])]);
            lines[0].evidence.as_mut().unwrap().violations[1].at_ns = Some(at_ns);
            assert_eq!(groups(&lines).len(), expected);
        }
    }

    #[test]
    fn faults_that_the_user_tested_separately_still_separate_anomalies() {
        let mut lines = lines(&[(2, &[], &["lost"])]);
        lines[1].record.cell.faults = "pause".into();
        assert_eq!(groups(&lines).len(), 2);
    }
}
