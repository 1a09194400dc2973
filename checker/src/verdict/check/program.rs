//! Checks a history against a model that an external program implements.

use crate::history::History;
use crate::linearizability::{Examined, Verdict};
use crate::model::{ModelError, ModelProgram, ProgramCheck};
use crate::verdict::guarantees::{LINEARIZABLE, Row, Status, linearizability_row};
use crate::verdict::{Counterexample, EvaluationError, Findings, Outcomes, Report, Spec};

impl Spec {
    /// Checks that each key of `history` is linearizable for the model that `program` implements.
    ///
    /// # Errors
    /// [`ModelError::Program`] if the program exits, hangs or sends an invalid response.
    pub fn check_by_program(
        &self,
        program: &ModelProgram,
        history: &History,
    ) -> Result<Report, EvaluationError> {
        let check = ProgramCheck::start(program, history, self.limits.memory);
        let check = check.map_err(ModelError::from)?;
        let Examined { verdict, parts, engines, memory } = check.examine(&self.limits);
        let mut report = Report::new(None, history.len());
        program.command().clone_into(&mut report.model);
        (report.keys, report.engines) = (parts, engines);
        (report.memory.history, report.memory.engines) = (history.bytes(), memory);
        let (mut row, mut certified) = (linearizability_row(true, history, &verdict), None);
        match verdict {
            Verdict::Valid(witness) => {
                certified = self.certify.then(|| check.certify(&witness));
                row.tested = if check.is_tested() { row.tested } else { Some(0) };
                report.witness = Some(witness);
            }
            Verdict::Invalid(explanation) => {
                report.counterexample = Some(Counterexample::of(history, &explanation));
            }
            Verdict::Unknown(bound) => report.bound = Some(bound),
        }
        let limit = check.finish().map_err(ModelError::from)?;
        if let Some(why) = limit.filter(|_| report.counterexample.is_none()) {
            row = Row { why: Some(why), ..Row::new(LINEARIZABLE, true, Status::Unknown) };
            (report.witness, report.bound, certified) = (None, None, None);
        }
        report.certified = certified.transpose()?.map(|()| true);
        report.guarantees = vec![row];
        report.add_outcomes_and_findings(
            Outcomes::of(history),
            Findings::of_events(history.named_events()),
        );
        Ok(report)
    }
}
