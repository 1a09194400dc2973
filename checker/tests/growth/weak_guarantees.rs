//! Long histories are decided under the weaker guarantees, and explained by a few operations.

use rashomon_checker::verdict::{Guarantees, Report};
use rashomon_checker::{Options, Spec, VerdictKind};

use super::cases::Enumeration;

/// Checks the cells whose names `is_selected` accepts, with histories of `steps` operations and 300
/// bytes of memory for each. Asserts the verdicts, and returns the reports.
fn check_cells(steps: usize, is_selected: impl Fn(&str) -> bool) -> Vec<Report> {
    let mut reports = Vec::new();
    for case in Enumeration::new().cases {
        let mut history = None;
        for requirement in &case.requirements {
            let name = case.cell_name(requirement);
            if name.starts_with("guarantee/") && is_selected(&name) {
                let history = history.get_or_insert_with(|| (case.generate)(steps));
                let limits = Options { memory: 300 * steps, ..Options::default() };
                let spec = requirement.spec().limits(limits);
                let report = spec.check_reader(history.as_bytes(), &name).unwrap();
                assert_eq!(report.verdict(), case.expected, "{name}: {}", report.why());
                reports.push(report);
            }
        }
    }
    assert!(!reports.is_empty());
    reports
}

#[test]
fn stale_reads_of_repeated_values_are_explained() {
    check_cells(400, |name| name.contains("/registers/") && name.ends_with("-repeats/valid"));
    check_cells(400, |name| name.contains("/registers/") && name.ends_with("-repeat/valid"));
}

#[test]
fn timeouts_do_not_multiply_the_memory() {
    let cells = ["registers/sequential/", "registers/causal/", "siblings/no-lost-writes/"];
    check_cells(3_000, |name| {
        name.contains("/timeouts-10/") && cells.iter().any(|cell| name.contains(cell))
    });
}

#[test]
#[ignore = "gate"]
fn a_read_of_a_very_old_value_has_a_short_proof() {
    let cells = ["/coherence/", "/monotonic-reads/", "/causal/"];
    let is_selected =
        |name: &str| name.ends_with("/late-old") && cells.iter().any(|cell| name.contains(cell));
    for report in check_cells(4_000, is_selected) {
        assert_eq!(report.verdict(), VerdictKind::Violation);
        let operations = report.guarantees.iter().map(|row| row.operations.len()).max();
        assert!(matches!(operations, Some(3..=5)), "{}", report.why());
    }
}

#[test]
fn a_short_cycle_among_many_sessions_is_found_with_little_memory() {
    const STEPS: usize = 10_000;
    let filler = |step: usize| match step % 2 {
        0 => (step / 10 + 2, "write", "z", step.to_string()),
        _ => (step / 10 + 2, "read", "z", (step - 1).to_string()),
    };
    // Each of two clients writes a key, and then misses the other's write.
    let cycle = [
        (0, "write", "x", "1"),
        (1, "write", "y", "1"),
        (0, "read", "y", "null"),
        (1, "read", "x", "null"),
    ];
    let mut steps: Vec<_> = (0..STEPS).map(filler).collect();
    steps.splice(
        7_000..7_000,
        cycle.map(|(process, f, key, value)| (process, f, key, value.to_owned())),
    );
    let line = |(time, (process, f, key, value)): (usize, &(usize, &str, &str, String))| {
        let (field, call, ret) =
            (if *f == "read" { "output" } else { "value" }, 2 * time, 2 * time + 1);
        format!(
            r#"{{"process":{process},"f":"{f}","key":"{key}","{field}":{value},"call":{call},"return":{ret}}}"#
        )
    };
    let history = steps.iter().enumerate().map(line).collect::<Vec<_>>().join("\n");
    let spec = Spec::new().guarantees("sequential".parse::<Guarantees>().unwrap());
    let spec = spec.limits(Options { memory: 300 * STEPS, ..Options::default() });
    let report = spec.check_reader(history.as_bytes(), "cycle").unwrap();
    assert_eq!(report.verdict(), VerdictKind::Violation, "{}", report.why());
    let row = report.guarantees.iter().find(|row| row.guarantee == "sequential").unwrap();
    let mut proof: Vec<u32> = row.operations.iter().map(|line| line.id.0).collect();
    proof.sort_unstable();
    assert_eq!(proof, [7_000, 7_001, 7_002, 7_003]);
}
