//! Checks recorded and generated transaction histories with known verdicts, at every level.
//!
//! The histories are not part of this repository. `RASHOMON_TRANSACTIONS` names their directory,
//! whose `index.tsv` has a row for each file. Its `verdicts` column has entries such as `si=yes`.

use std::collections::BTreeMap;
use std::path::Path;

use rashomon_checker::internal::transactions::check::check;
use rashomon_checker::internal::transactions::input::read::read_file;
use rashomon_checker::internal::transactions::level::{Isolation, Order};
use rashomon_checker::internal::transactions::report::{Answer, Options};
use rashomon_checker::internal::verifier::transactions::verify;
use rashomon_checker::verdict::Level;

/// Returns the level for an abbreviation used in the index.
fn level(name: &str) -> Level {
    let (order, name) = match (name.strip_prefix("s-"), name.strip_prefix("r-")) {
        (Some(name), _) => (Order::Session, name),
        (_, Some(name)) => (Order::RealTime, name),
        _ => (Order::Free, name),
    };
    // In `index.tsv`, the verdicts for `rc`, `ra` and `cc` always assume session order.
    let (isolation, order) = match name {
        "rc" => (Isolation::ReadCommitted, Order::Session),
        "ra" => (Isolation::ReadAtomic, Order::Session),
        "cc" => (Isolation::Causal, Order::Session),
        "pc" => (Isolation::PrefixConsistency, order),
        "si" => (Isolation::SnapshotIsolation, order),
        "ser" => (Isolation::Serializable, order),
        "pl1" => (Isolation::ReadUncommitted, order),
        "pl2" => (Isolation::ReadCommitted, order),
        "pl2.99" => (Isolation::RepeatableRead, order),
        _ => panic!("the index names a level {name:?}"),
    };
    Level::new(isolation, order)
}

/// Number of disagreements with Elle under its default options, by kind of history and level.
type Differences = BTreeMap<(String, String), usize>;

/// Checks one file. Returns the disagreements with the index, and the number of verdicts compared.
fn check_row(
    directory: &Path,
    column: &[&str],
    differences: &mut Differences,
) -> (Vec<String>, usize) {
    let (file, kind, verdicts, elle) = (column[0], column[2], column[6], column[9]);
    let read = read_file(&directory.join(file));
    if verdicts == "malformed" {
        return (read.ok().map(|_| format!("{file}: was not rejected")).into_iter().collect(), 1);
    }
    let history = match read {
        Ok(history) => history,
        Err(error) => return (vec![error.to_string()], 0),
    };
    let report = check(&history, &Options::default());
    let mut wrong = Vec::new();
    for witness in &report.witnesses {
        if let Err(error) = verify(&history, witness) {
            wrong.push(format!("{file}: the witness for {}: {error}", witness.level));
        }
    }
    for verdict in verdicts.split_whitespace() {
        let (name, expected) = verdict.split_once('=').expect("level=verdict");
        let actual = match report.answer(level(name)) {
            Answer::Valid => "yes",
            Answer::Violation(_) => "no",
            Answer::Unknown(_) => "unknown",
        };
        if actual != expected {
            wrong.push(format!(
                "{file}: {name} is {expected} in the index, but the checker found {actual}"
            ));
        }
    }
    for verdict in elle.split_whitespace().filter_map(|verdict| verdict.split_once('=')) {
        let is_valid = report.answer(level(verdict.0)) == Answer::Valid;
        if (verdict.1 == "yes") != is_valid {
            let elle_verdict = format!("{}: Elle says {}", verdict.0, verdict.1);
            *differences.entry((kind.to_owned(), elle_verdict)).or_default() += 1;
        }
    }
    (wrong, verdicts.split_whitespace().count())
}

#[test]
fn recorded_transactions_have_their_expected_verdicts() {
    let Some(directory) = rashomon_prerequisite::recorded_data("RASHOMON_TRANSACTIONS") else {
        return;
    };
    let directory = Path::new(&directory);
    let index = std::fs::read_to_string(directory.join("index.tsv")).expect("index.tsv");
    let mut wrong = Vec::new();
    let mut differences = Differences::new();
    let mut counts: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
    for row in index.lines().skip(1) {
        let column: Vec<&str> = row.split('\t').collect();
        let (differs, verdicts) = check_row(directory, &column, &mut differences);
        let (files, all) = counts.entry(column[2]).or_default();
        *files += 1;
        *all += verdicts;
        wrong.extend(differs);
    }
    for (kind, (files, verdicts)) in counts {
        println!("{kind}: {files} files, {verdicts} verdicts");
    }
    for ((kind, elle_verdict), files) in differences {
        println!("{kind}, {elle_verdict}, this checker disagrees {files} times");
    }
    assert!(wrong.is_empty(), "{} differ:\n{}", wrong.len(), wrong.join("\n"));
}
