//! The benchmark `growth` covers every model, guarantee and level, and expects the right verdicts.

use std::collections::HashSet;

use rashomon_checker::VerdictKind;
use rashomon_checker::consistency::Guarantee;
use rashomon_checker::internal::collections::Collection;
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::internal::transactions::elle_models::ElleLevel;
use rashomon_checker::internal::verdict::input::subject::Transactions;
use rashomon_checker::verdict::Level;

use super::cases::Enumeration;
use super::cell::{Requirement, Variation};

/// The length of the generated histories.
const STEPS: usize = if rashomon_prerequisite::IS_SLOW_TIER { 40 } else { 16 };

fn names(requirement: &Requirement, name: &str) -> bool {
    match requirement {
        Requirement::Levels { levels, .. } => levels.iter().any(|level| level == name),
        Requirement::Model(own) | Requirement::Guarantee(own) => own == name,
    }
}

#[test]
fn every_model_guarantee_and_level_has_a_cell_or_a_reason_for_each_variation() {
    let Enumeration { cases, omissions } = Enumeration::new();
    let assert_covered = |family: &str, name: &str| {
        for variation in Variation::ALL {
            let has_cell = |expected: VerdictKind| {
                cases.iter().any(|case| {
                    (case.variation, case.expected) == (variation, expected)
                        && case.family.starts_with(family)
                        && case.requirements.iter().any(|requirement| names(requirement, name))
                })
            };
            let is_left_out = omissions.iter().any(|omission| {
                omission.variation == variation
                    && omission.family.starts_with(family)
                    && names(&omission.requirement, name)
            });
            let is_measured = has_cell(VerdictKind::Valid) && has_cell(VerdictKind::Violation);
            assert!(
                is_measured || (is_left_out && variation != Variation::Baseline),
                "benches/growth/cases.rs lacks {variation:?} of {name} in `{family}`"
            );
        }
    };
    let of_elle_cli = ["comments", "sequential"];
    for name in [&Model::NAMES[..], &Collection::NAMES, &of_elle_cli].concat() {
        assert_covered("model", name);
    }
    for name in Transactions::names() {
        assert_covered("txn", name);
    }
    for guarantee in Guarantee::ALL {
        assert_covered("guarantee", guarantee.as_str());
    }
    for family in ["txn/lists", "txn/registers", "txn/predicates"] {
        let levels = Level::all().map(|level| level.to_string());
        for name in levels.chain(ElleLevel::names().map(str::to_owned)) {
            assert_covered(family, &name);
        }
    }
}

#[test]
#[ignore = "gate"]
fn a_tiny_history_of_each_cell_has_the_expected_verdict() {
    let mut cells = HashSet::new();
    let mut mismatches = Vec::new();
    for case in Enumeration::new().cases {
        let history = (case.generate)(STEPS);
        for requirement in &case.requirements {
            let name = case.cell_name(requirement);
            let report = requirement.spec().check_reader(history.as_bytes(), &name).unwrap();
            let (verdict, why) = requirement.verdict(&report, case.expected);
            if verdict != case.expected {
                mismatches.push(format!("{name}: {why}"));
            }
            assert!(cells.insert(name.clone()), "two cells are named {name}");
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}
