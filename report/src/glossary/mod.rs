//! The glossary: definitions of the terms in Rashomon's output, for `rashomon explain` and for the
//! report's tooltips.

mod collections;
mod consistency;
mod faults;
mod findings;
mod invariants;
mod replication;
mod runs;
#[cfg(test)]
mod tests;
mod transactions;

use std::borrow::Cow;

use rashomon_checker::internal::transactions::level::Order;
use rashomon_checker::verdict::Level;
use rashomon_harness::internal::judge::cause::suspects;
use rashomon_harness::internal::judge::signature::Signature;
use rashomon_search::comparison::anomalies::kind::AnomalyKind;

/// A term and its definition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Topic {
    /// The preferred term, followed by its aliases, separated by `, `.
    pub name: &'static str,
    /// The definition, as plain text of a few sentences.
    pub text: &'static str,
}

/// Builds a `&[Topic]` from `"name": "text"` pairs.
macro_rules! topics {
    ($($name:literal: $text:literal)*) => {
        &[$(Topic { name: $name, text: $text }),*]
    };
}
use topics;

/// The glossary entries, grouped by subject, in the order in which they are listed.
const TOPICS_BY_SUBJECT: [&[Topic]; 8] = [
    runs::TOPICS,
    findings::TOPICS,
    consistency::TOPICS,
    transactions::TOPICS,
    collections::TOPICS,
    faults::TOPICS,
    replication::TOPICS,
    invariants::TOPICS,
];

/// All glossary entries, grouped by subject.
pub const ALL: &[Topic] = &concatenate_subjects();

/// Returns whether `name` is that of an invariant of the built-in stores, which says what must hold.
pub(crate) fn is_store_invariant(name: &str) -> bool {
    invariants::TOPICS.iter().any(|topic| topic.name == name)
}

const TOPIC_COUNT: usize = {
    let (mut count, mut subject) = (0, 0);
    while subject < TOPICS_BY_SUBJECT.len() {
        count += TOPICS_BY_SUBJECT[subject].len();
        subject += 1;
    }
    count
};

const fn concatenate_subjects() -> [Topic; TOPIC_COUNT] {
    let mut all = [Topic { name: "", text: "" }; TOPIC_COUNT];
    let (mut next, mut subject) = (0, 0);
    while subject < TOPICS_BY_SUBJECT.len() {
        let mut index = 0;
        while index < TOPICS_BY_SUBJECT[subject].len() {
            all[next] = TOPICS_BY_SUBJECT[subject][index];
            next += 1;
            index += 1;
        }
        subject += 1;
    }
    all
}

/// Looks up a term or one of its aliases. Case is ignored, and spaces, hyphens and underscores are
/// equivalent, so `Stale read` finds `stale-read`.
pub fn find(word: &str) -> Option<Topic> {
    // Violations are printed as `stale read (not linearizable)`, and may be pasted like that.
    let term = normalise_term(word.split('(').next().unwrap_or(word).trim_end_matches('-'));
    find_entry(&term)
        .or_else(|| find_isolation_level(&term))
        .or_else(|| find_suspect(&term))
        .or_else(|| find_counted_anomaly(&term))
        .or_else(|| find_invariant_by_label(&term))
        .or_else(|| find_violated_guarantee(&term))
}

/// Looks up an invariant by the label that verdicts print for it.
fn find_invariant_by_label(term: &str) -> Option<Topic> {
    let has_label = |topic: &&Topic| normalise_term(Signature::invariant_label(topic.name)) == term;
    invariants::TOPICS.iter().find(has_label).copied()
}

/// Looks up a guarantee by the words for its violation: `duplicates`, `not serializable` or
/// `convergence violated`.
fn find_violated_guarantee(term: &str) -> Option<Topic> {
    let guarantee = term.strip_prefix("not-").or(term.strip_suffix("-violated"));
    guarantee.map_or_else(|| find_entry(&format!("no-{term}")), find)
}

fn normalise_term(term: &str) -> String {
    term.trim().to_lowercase().replace([' ', '_'], "-")
}

fn find_entry(term: &str) -> Option<Topic> {
    let term = normalise_term(term);
    ALL.iter()
        .find(|topic| topic.name.split(", ").any(|name| normalise_term(name) == term))
        .copied()
}

/// Looks up the glossary entry for an isolation level. A level with a prefix and no entry of its
/// own, such as `session-serializable`, gets the entry that explains the prefix.
fn find_isolation_level(term: &str) -> Option<Topic> {
    let level: Level = term.parse().ok()?;
    find_entry(&level.to_string()).or_else(|| match level.order {
        Order::Free => None,
        Order::Session => find_entry("session-LEVEL"),
        Order::RealTime => find_entry("strict-LEVEL"),
    })
}

/// Looks up the description of an anomaly that a comparison counts, in the singular or plural.
fn find_counted_anomaly(term: &str) -> Option<Topic> {
    let singular = term.strip_suffix('s').unwrap_or(term);
    let kind: AnomalyKind = serde_json::from_value(singular.into()).ok()?;
    Some(Topic { name: kind.noun(), text: kind.description() })
}

/// Looks up the description of a kind of bug that a diagnosis can suggest in its `look for` line.
fn find_suspect(term: &str) -> Option<Topic> {
    let suspect = suspects::ALL.iter().find(|suspect| suspect.name == term)?;
    match (&suspect.name, &suspect.what) {
        (Cow::Borrowed(name), Cow::Borrowed(text)) => Some(Topic { name, text }),
        _ => None,
    }
}
