//! The kinds of violation and the warnings in a range of simulated seeds. Such a range has no log and
//! may be very long, so its runs are summed up as they arrive.

use rashomon_harness::internal::judge::signature::Signature;
use serde::{Deserialize, Serialize};

use super::summary::Example;
use super::tally::Tally;
use crate::triage::associations::{Association, ComparedKind, associate};
use crate::triage::evidence::Line;

/// Number of runs that are kept in order to find associations.
const COMPARED_RUNS_MAX: usize = 20_000;

/// The runs that have one signature.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SurveyedKind {
    /// The violated guarantee and the anomaly.
    #[serde(flatten)]
    pub signature: Signature,
    /// Number of runs with this kind of violation.
    pub violations: u64,
    /// The run with the lowest seed.
    pub first: Example,
    /// The conditions under which the violation is more frequent.
    #[serde(default)]
    pub associations: Vec<Association>,
}

/// What the runs of a range of seeds show, beyond their verdicts.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Survey {
    /// The kinds of violation, in the order in which they first occurred.
    #[serde(default)]
    pub kinds: Vec<SurveyedKind>,
    /// The runs without a verdict, and the warnings.
    #[serde(flatten)]
    pub tally: Tally,
    #[serde(skip)]
    compared: Vec<Line>,
}

impl Survey {
    /// Adds the run of the next seed.
    pub fn add(&mut self, line: Line) {
        self.tally.add(&line.as_run());
        if let Some(signature) = line.record.kind.clone() {
            let first = Example::of(&line.record);
            self.add_kind(SurveyedKind {
                signature,
                violations: 1,
                first,
                associations: Vec::new(),
            });
        }
        if self.compared.len() < COMPARED_RUNS_MAX {
            self.compared.push(line);
        }
    }

    /// Finds the associations, once all runs have been added.
    pub fn finish(&mut self) {
        let lines = std::mem::take(&mut self.compared);
        let members_of = |kind: &SurveyedKind| {
            let is_member =
                |index: &usize| lines[*index].record.kind.as_ref() == Some(&kind.signature);
            Vec::from_iter((0..lines.len()).filter(is_member))
        };
        let members = Vec::from_iter(self.kinds.iter().map(members_of));
        let kinds = members.iter().map(|runs| ComparedKind { runs, needs: None });
        let runs = Vec::from_iter(lines.iter().map(Line::as_run));
        for (kind, found) in
            self.kinds.iter_mut().zip(associate(&runs, &[], &Vec::from_iter(kinds)))
        {
            kind.associations = found;
        }
    }

    /// Adds the survey of later seeds. The associations are dropped, because each has only some of
    /// the runs.
    pub fn append(&mut self, later: Survey) {
        self.tally.append(later.tally);
        later.kinds.into_iter().for_each(|kind| self.add_kind(kind));
        self.kinds.iter_mut().for_each(|kind| kind.associations.clear());
    }

    fn add_kind(&mut self, kind: SurveyedKind) {
        match self.kinds.iter_mut().find(|listed| listed.signature == kind.signature) {
            Some(listed) => listed.violations += kind.violations,
            None => self.kinds.push(kind),
        }
    }
}
