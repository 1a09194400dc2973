//! Tests that the glossary defines every name that the output can contain.

use std::collections::BTreeSet;

use rashomon_checker::History;
use rashomon_checker::consistency::Guarantee;
use rashomon_checker::internal::collections::Collection;
use rashomon_checker::internal::consistency::check::ONE_WRITE_ORDER;
use rashomon_checker::internal::consistency::hierarchy;
use rashomon_checker::internal::consistency::hierarchy::constraint_graph::Reason;
use rashomon_checker::internal::model::cause::Cause;
use rashomon_checker::internal::transactions::anomaly::Anomaly;
use rashomon_checker::internal::transactions::elle_models::ElleLevel;
use rashomon_checker::internal::verdict::finding::FindingKind;
use rashomon_checker::verdict::Level;
use rashomon_harness::internal::judge::cause::suspects;
use rashomon_harness::internal::judge::signature::Signature;
use rashomon_nemesis::{FaultKind, FileFault, Shutdown};
use rashomon_search::triage::known::KnownIssues;

use super::*;

/// Asserts that each name has an entry. In `write skew (G2-item)`, both parts must have one.
fn assert_defined(names: impl IntoIterator<Item = impl AsRef<str>>) {
    for name in names {
        for term in name.as_ref().trim_end_matches(')').split(" (") {
            assert!(find(term).is_some(), "the glossary has no entry for `{term}`");
        }
    }
}

#[test]
fn guarantees_and_isolation_levels_are_defined() {
    assert_defined(Guarantee::ALL.map(Guarantee::as_str));
    assert_defined(Level::all().map(|level| level.to_string()));
    assert_defined(ElleLevel::names());
    assert_defined(["linearizable", "writes-visible-in-order", ONE_WRITE_ORDER]);
}

#[test]
fn anomalies_and_causes_are_defined() {
    use rashomon_checker::internal::consistency::hierarchy::Anomaly::{
        CyclicCF, CyclicCO, CyclicHB, ThinAirRead, WriteCOInitRead, WriteCORead, WriteHBInitRead,
    };

    assert_defined(Anomaly::ALL.map(Anomaly::as_str));
    let causal =
        [CyclicCF, CyclicCO, CyclicHB, ThinAirRead, WriteCOInitRead, WriteCORead, WriteHBInitRead];
    assert_defined(causal.map(hierarchy::Anomaly::as_str));
    let reasons = [Reason::ReadFrom, Reason::SessionOrder, Reason::OverwrittenBy, Reason::RealTime];
    assert_defined(reasons.map(Reason::as_str));
    let causes = [
        Cause::ValueFromNowhere,
        Cause::ValueFromTheFuture,
        Cause::ReadOfFailedWrite,
        Cause::StaleRead,
        Cause::LostUpdate,
        Cause::DuplicateEffect,
        Cause::OutOfOrder,
        Cause::OrderCycle,
        Cause::TwoOwners,
        Cause::NotHeld,
        Cause::NoOrder,
    ];
    assert_defined(causes.map(Cause::as_str));
    assert_defined(suspects::ALL.iter().map(|suspect| &suspect.name));
}

#[test]
fn the_anomalies_that_a_comparison_counts_are_defined() {
    assert_defined(["backward read", "missed own writes", "wrong total", "duplicate IDs"]);
    assert_eq!(find("Backward reads").map(|topic| topic.name), Some("backward read"));
}

#[test]
fn verdicts_and_findings_are_defined() {
    assert_defined(["VALID", "VIOLATION", "UNKNOWN", "held", "violated", "not met", "undecided"]);
    assert_defined(FindingKind::all().map(FindingKind::as_str));
}

#[test]
fn collections_and_their_properties_are_defined() {
    let empty = History::from_events(&[]).expect("a valid history");
    assert_defined(Collection::NAMES);
    for name in Collection::NAMES {
        let collection: Collection = name.parse().expect("a known collection");
        let properties = collection.check(&empty).expect("no invalid operations");
        assert!(!properties.is_empty(), "{name} reports no properties");
        assert_defined(properties.iter().map(|property| property.name));
    }
    // These properties are reported only for histories with certain operations, so the empty
    // history above misses them.
    assert_defined(["no-events-from-nowhere", "no-forgotten-commits"]);
}

#[test]
fn faults_are_defined() {
    assert_defined(FaultKind::ALL.map(FaultKind::name));
    assert_defined(FileFault::ALL.map(FileFault::name));
    assert_defined(Shutdown::ALL.map(Shutdown::verb));
    let others = "cut hold slow lose limit reset squeeze clock-drift stall clock-strobe bit-rot \
                  crash-point disk-error admin";
    assert_defined(others.split(' '));
}

/// This crate cannot depend on the stores or the simulator, so their invariants are listed here.
#[test]
fn invariants_are_defined() {
    let names = "election safety, log matching, leader completeness, state machine safety, \
                 read safety, snapshot safety, membership safety, commit quorum, commit monotonic, \
                 durable promises, one proposal, kept promises, chosen stays, chosen quorum, \
                 quorums, one configuration, nothing left behind, dots name changes, \
                 told from the disk, only tombstones go, sense, recovery, no panic, \
                 no endless step, no livelock";
    assert_defined(names.split(", "));
}

#[test]
fn terms_of_comparisons_and_campaigns_are_defined() {
    let terms = "PACELC, PC/EC, PA/EL, k-atomicity, delta-atomicity, Δ-atomicity, atomic, nemesis, \
                 fencing-token, counterexample, claimed, availability, majority side, \
                 minority side, staleness, partition, split brain, crash point, campaign, hunt, \
                 shard, planted bug, workload";
    assert_defined(terms.split(", "));
}

#[test]
fn terms_of_a_first_run_are_defined() {
    assert_defined(["zones", "raft", "eventual", "nil", "p99", "max age", "line", "store file"]);
}

#[test]
fn other_terms_lead_to_the_preferred_ones() {
    for (other, preferred) in [
        ("done", "ok"),
        ("refused", "failed"),
        ("info", "indeterminate"),
        ("cannot be placed", "cannot be linearized"),
    ] {
        let topic = find(other).expect(other);
        assert_eq!(topic.name.split(", ").next(), Some(preferred));
    }
}

#[test]
fn lookup_accepts_other_spellings() {
    let name = |term| find(term).map(|topic| topic.name);
    assert_eq!(name(" Stale_Read "), Some("stale-read"));
    assert_eq!(name("stale-read-(linearizable)"), Some("stale-read"));
    assert_eq!(name("SI"), Some("snapshot-isolation"));
    assert_eq!(name("strong-session-serializable"), Some("session-LEVEL"));
    assert_eq!(name("session-nonsense"), None);
}

#[test]
fn no_term_is_defined_twice() {
    let mut seen = BTreeSet::new();
    for name in ALL.iter().flat_map(|topic| topic.name.split(", ")) {
        assert!(!name.is_empty() && seen.insert(normalise_term(name)), "`{name}` is defined twice");
    }
}

/// Returns the first group of each match of `pattern` in the product's sources, outside their tests.
fn names_in_sources(pattern: &str) -> BTreeSet<String> {
    let pattern = regex::Regex::new(pattern).expect("a valid pattern");
    let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let crates = ["builtin", "checker", "harness", "simulator", "stores", "systems"];
    let mut pending: Vec<_> = crates.map(|name| root.join(name).join("src")).into();
    let mut names = BTreeSet::new();
    while let Some(path) = pending.pop() {
        if path.file_stem().is_some_and(|stem| stem == "tests") {
            continue;
        }
        if path.is_dir() {
            pending.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = std::fs::read_to_string(&path).unwrap();
            let product = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
            names.extend(pattern.captures_iter(product).map(|found| found[1].to_owned()));
        }
    }
    names
}

#[test]
fn every_name_that_the_sources_give_a_finding_is_defined() {
    let findings = names_in_sources(r#"\.named\(\s*"([^"]+)""#);
    assert!(findings.contains("replicas-differ") && findings.len() > 15, "{findings:?}");
    assert_defined(findings);
    let constants = names_in_sources(r#"/// The name of the finding.*\n.*: &str = "([^"]+)""#);
    assert!(constants.contains("first-start"), "{constants:?}");
    assert_defined(constants);
    let invariants = names_in_sources(r#"InvariantViolation::new\(\s*"([^"]+)""#);
    assert!(invariants.contains("sense") && invariants.len() > 15, "{invariants:?}");
    assert_defined(invariants.iter().map(|name| Signature::invariant(name).to_string()));
}

#[test]
fn every_heading_and_title_of_a_violation_is_defined() {
    let levels = Level::all().map(|level| level.to_string());
    for name in Guarantee::ALL.map(|guarantee| guarantee.to_string()).into_iter().chain(levels) {
        let heading = crate::run::html::what_went_wrong(&name, true);
        assert!(!heading.starts_with("no "), "{heading}");
        assert!(find(&heading).is_some(), "the glossary has no entry for `{heading}`");
        let signature = Signature { guarantee: name.clone(), cause: name };
        assert_defined([signature.to_string()]);
    }
    let titles = "lost writes, lost data, no recovery, replicas differ, data loss, wrong result, \
                  outage, lost-write, not-recovered, not tested";
    assert_defined(titles.split(", "));
}

#[test]
fn every_kind_of_fault_that_a_summary_names_is_defined() {
    let entry = "[[issue]]\nname = 'n'\nsymptom = 'crash'\nfaults = 'nonsense'";
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, entry).unwrap();
    let error = KnownIssues::read(file.path()).unwrap_err().to_string();
    let listed = error.split([',', ' ']).skip_while(|word| *word != "add");
    let kinds: Vec<&str> = listed.take_while(|word| *word != "truncate").collect();
    assert!(kinds.contains(&"clock-offset"), "{error}");
    assert_defined(kinds.into_iter().filter(|kind| !["", "any"].contains(kind)));
}
