//! Long histories stay cheap: they are decided and explained within limits on memory and steps that an algorithm
//! with quadratic cost would exceed. The benchmark `growth` measures the same workloads.

#![allow(dead_code, reason = "the benchmark uses more of its workloads")]

#[path = "../benches/growth/cases.rs"]
mod cases;
#[path = "../benches/growth/cell.rs"]
mod cell;
#[path = "../benches/growth/collections.rs"]
mod collections;
mod enumeration;
#[path = "../benches/growth/guarantees.rs"]
mod guarantees;
#[path = "../benches/growth/isolation.rs"]
mod isolation;
#[path = "../benches/growth/models.rs"]
mod models;
#[path = "../benches/growth/script.rs"]
pub(crate) mod script;
mod weak_guarantees;

use rashomon_checker::Spec;
use rashomon_checker::internal::model::cause::Cause;
use rashomon_checker::internal::transactions::input::read::read_bytes;
use rashomon_checker::internal::transactions::level::Isolation;
use rashomon_checker::internal::transactions::report::{Answer, Options, Report};
use rashomon_checker::internal::verdict::input::detect::ModelChoice;
use rashomon_checker::internal::verifier::transactions::verify;
use rashomon_checker::verdict::Limit;

use isolation as workloads;
use isolation::Anomaly;
use script::{HistoryBuilder, Placement};

/// Checks 1,000 register transactions under a memory limit of 500 bytes per transaction. Verifies
/// the witnesses for prefix consistency and stronger levels.
fn check(plant: Placement, anomaly: Anomaly, crashes: bool, up_to: Isolation) -> Report {
    let mut script = HistoryBuilder::new(1_000, plant);
    script.crashes = crashes;
    workloads::transaction_workload(&mut script, false, anomaly);
    let history = read_bytes(script.finish().as_bytes(), "history").unwrap();
    let report = rashomon_checker::internal::transactions::check::check(
        &history,
        &Options { up_to, memory: 500_000, ..Options::default() },
    );
    for witness in report.witnesses.iter().filter(|it| it.level.isolation > Isolation::Causal) {
        verify(&history, witness).unwrap();
    }
    report
}

fn answer(report: &Report, level: &str) -> Answer {
    report.answer(level.parse().unwrap())
}

#[test]
fn serializability_is_decided_despite_stale_reads() {
    for (plant, crashes) in [(Placement::Many, true), (Placement::ManyOld, false)] {
        let stale = Anomaly::StaleRead { in_session: true };
        let report = check(plant, stale, crashes, Isolation::Serializable);
        assert_eq!(answer(&report, "serializable"), Answer::Valid, "{report}");
        assert_eq!(report.violations[0].level.to_string(), "session-read-atomic");
    }
}

#[test]
fn plain_causal_consistency_needs_no_vector_clocks() {
    let violation = Anomaly::Transactions(&["w x 1", "r x 1, w y 1", "r y 1, r x"]);
    let report = check(Placement::Late, violation, false, Isolation::Causal);
    assert_eq!(answer(&report, "strict-read-uncommitted"), Answer::Valid);
    assert_eq!(answer(&report, "read-atomic"), Answer::Valid);
    let violation = report.violation("causal".parse().unwrap()).unwrap();
    assert_eq!(
        (violation.anomaly.as_str(), violation.transactions.len()),
        ("causality violation", 3)
    );
}

#[test]
fn a_late_violation_of_a_lock_has_a_short_counterexample() {
    let mut script = HistoryBuilder::new(2_000, Placement::Late);
    models::lock_workload(&mut script);
    let history = script.finish();
    for model in ["mutex", "owner-lock"] {
        let spec = Spec::new().model(model.parse::<ModelChoice>().unwrap());
        let report = spec.check_reader(history.as_bytes(), "history").unwrap();
        let explanation = report.counterexample.unwrap().explanation;
        assert!(
            explanation.is_minimal && explanation.minimal.len() <= 2,
            "{model}: {explanation:?}"
        );
    }
}

#[test]
fn a_late_stale_read_among_crashes_has_a_short_counterexample() {
    let mut script = HistoryBuilder::new(8_000, Placement::Late);
    script.crashes = true;
    script.repeats = script::Repeats::Many;
    models::register_workload(&mut script, true);
    let limits = rashomon_checker::Options {
        limit: Limit::Steps(100_000),
        explanation_limit: Limit::Steps(40_000),
        ..rashomon_checker::Options::default()
    };
    let spec = Spec::new().model("cas-register".parse::<ModelChoice>().unwrap()).limits(limits);
    let report = spec.check_reader(script.finish().as_bytes(), "history").unwrap();
    let explanation = report.counterexample.expect("a violation").explanation;
    assert_eq!(explanation.cause, Cause::StaleRead);
    assert!(explanation.is_minimal && explanation.minimal.len() == 3, "{explanation:?}");
}

#[test]
fn searches_among_crashes_take_a_bounded_number_of_steps_per_operation() {
    let counter: fn(&mut HistoryBuilder) = |script| models::counter_workload(script, false);
    for (model, workload) in
        [("counter", counter), ("multi-register", models::multi_register_workload)]
    {
        for placement in [Placement::Valid, Placement::LateOld, Placement::ManyOld] {
            let mut script = HistoryBuilder::new(3_000, placement);
            script.crashes = true;
            workload(&mut script);
            let (limit, explanation_limit) = (Limit::Steps(150_000), Limit::Steps(20_000));
            let limits =
                rashomon_checker::Options { limit, explanation_limit, ..Default::default() };
            let spec = Spec::new().model(model.parse::<ModelChoice>().unwrap()).limits(limits);
            let report =
                spec.certify(true).check_reader(script.finish().as_bytes(), "history").unwrap();
            let is_valid = placement == Placement::Valid;
            let found = (report.witness.is_some(), report.counterexample.is_some());
            assert_eq!(
                found,
                (is_valid, !is_valid),
                "{model}/{}: {}",
                placement.name(),
                report.why()
            );
        }
    }
}
