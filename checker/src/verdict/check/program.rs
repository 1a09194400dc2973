//! Checks a history against a model that an external program implements.

use super::client_order::record_verification;
use super::client_order::repair::{MAX_DEAD_ENDS, Repair, Repaired};
use super::client_order::rows::confirm;
use crate::explain::valid_order::{FindOrders, ObjectOrder};
use crate::history::operation::History;
use crate::linearizability::verdict::{Examined, Verdict};
use crate::model::ModelError;
use crate::program::model::{ModelProgram, ProgramCheck};
use crate::verdict::counterexample::Counterexample;
use crate::verdict::error::EvaluationError;
use crate::verdict::finding::Findings;
use crate::verdict::guarantees::{LINEARIZABLE, Row, Status, linearizability_row};
use crate::verdict::outcomes::Outcomes;
use crate::verdict::report::Report;
use crate::verdict::spec::Spec;

impl Spec {
    /// Returns the orders of `wanted` for the model program, if there is one and it works.
    pub fn orders_by_program(&self, wanted: FindOrders<'_>) -> Option<Vec<ObjectOrder>> {
        let check =
            ProgramCheck::start(self.program.as_ref()?, wanted.history, self.limits.memory).ok()?;
        check.start_search(&self.limits);
        let orders = check.visit(wanted);
        matches!(check.finish(), Ok(None)).then_some(orders)
    }

    /// Checks that each key of `history` is linearizable for the model that `program` implements.
    ///
    /// # Errors
    /// [`ModelError::Program`] if the program exits, hangs or sends an invalid response.
    pub fn check_by_program(
        &self,
        program: &ModelProgram,
        history: &History,
    ) -> Result<Report, EvaluationError> {
        let budget = &self.new_budget();
        let check = ProgramCheck::start(program, history, self.limits.memory);
        let check = check.map_err(ModelError::from)?;
        let Examined { verdict, parts, engines, memory } = check.examine(&self.limits);
        let mut report = Report::new(None, history.len());
        program.command().clone_into(&mut report.model);
        (report.keys, report.engines) = (parts, engines);
        (report.memory.history, report.memory.engines) = (history.bytes(), memory);
        let (mut row, mut certified) = (linearizability_row(true, history, &verdict), None);
        let mut is_exact = true;
        match verdict {
            Verdict::Valid(mut witness) => {
                if history.has_unordered_ties {
                    let repair =
                        Repair { history, witness: &witness, budget, max_dead_ends: MAX_DEAD_ENDS };
                    match check.visit(repair) {
                        Repaired::Exact(repaired) if repaired.keeps_client_order(history) => {
                            witness = repaired;
                        }
                        _ => is_exact = false,
                    }
                }
                certified = Some(check.certify(&witness));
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
        report.guarantees = vec![row];
        if !is_exact {
            let recheck = |reordered: &History| {
                let checked = self.check_by_program(program, reordered);
                checked.map(|report| report.guarantees).unwrap_or_default()
            };
            confirm(&mut report.guarantees, (history, budget), &|_| false, &recheck);
            (report.witness, certified) = (None, None);
        }
        if let Some(accepted) = certified.transpose()? {
            record_verification(&mut report, history, accepted);
        }
        report.add_outcomes_and_findings(
            Outcomes::of(history),
            Findings::of_events(history.named_events()),
        );
        Ok(report)
    }
}
