//! What the reader made of the records that were no plain success, to be shown with the verdict.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::common::text::{one_line, quote};
use crate::history::fields::fragment::Fragment;
use crate::history::fields::recorded_outcome::OutcomeCounts;
use crate::history::fields::time::DateZones;
use crate::history::value::Value;

/// Maximum number of lines for one function and meaning. Error messages may all differ.
const MAX_SIMILAR_LINES: usize = 3;

pub(crate) const INDETERMINATE: &str = "indeterminate";

/// The meaning that the reader gave to some records, as in "get with status 404: absent".
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rule {
    /// The function, or another noun for the records.
    pub(crate) subject: String,
    pub(crate) meaning: &'static str,
    /// What the records have, such as `status 404`.
    pub(crate) recorded: String,
    /// How to state another meaning. Empty, or clauses that each begin with a semicolon.
    pub(crate) advice: String,
    /// Whether the meaning contradicts a field. Such operations have `recorded` as their error.
    pub(crate) overrules_field: bool,
}

impl Rule {
    pub(crate) fn new(subject: &str, recorded: impl Into<String>, meaning: &'static str) -> Self {
        Rule { subject: subject.to_owned(), recorded: recorded.into(), meaning, ..Rule::default() }
    }

    /// Adds the advice to use `--map entry` if `condition`.
    pub(crate) fn advise(&mut self, condition: &str, entry: &str) {
        self.advice += &format!("; if {condition}, add --map {}", quote(entry));
    }

    /// Advises a `--map` that makes `word` an alias of each of `meanings`, such as `nil` and `fail`.
    pub(crate) fn advise_aliases(&mut self, word: &Value, meanings: &[&str]) {
        let word = word.name().trim().replace(',', "\\,");
        for meaning in meanings {
            let condition = match *meaning {
                "nil" => "that means absent",
                "fail" => "that means no effect",
                "info" => "that means an unknown outcome",
                _ => "that is a normal response",
            };
            self.advise(condition, &format!("{meaning}={word}"));
        }
    }
}

/// How the records of a history were read.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reading {
    /// Whether the records are more than plain events, as Rashomon and Jepsen write them.
    pub(crate) is_foreign: bool,
    /// The number of records to which each rule applied.
    pub(crate) rules: BTreeMap<Rule, usize>,
    pub(crate) outcomes: OutcomeCounts,
    /// The standard fields that the records have, but only with the value null. `None` if the reader
    /// does not track that.
    pub(crate) null_fields: Option<Vec<String>>,
    /// The aliases in `--map` that no record has, or `None` if no mapping was applied.
    pub(crate) unmatched: Option<Vec<String>>,
    /// Likewise, an error for each path in `--map` that no record has.
    pub(crate) path_errors: Option<Vec<String>>,
    pub(crate) zones: DateZones,
    /// The operations that the reader could not read, or not completely.
    pub(crate) fragments: Vec<Fragment>,
    /// The last line and its last word, if the file ends without a newline in a format in which
    /// that word may have lost characters.
    pub(crate) open_end: Option<(u32, String)>,
}

impl Reading {
    pub(crate) fn add(&mut self, rule: Rule, records: usize) {
        if records > 0 {
            *self.rules.entry(rule).or_default() += records;
        }
    }

    /// Adds the reading of more records of the same history.
    pub(crate) fn merge(&mut self, other: &Reading) {
        self.is_foreign |= other.is_foreign;
        self.zones.has_zoned |= other.zones.has_zoned;
        self.zones.has_local |= other.zones.has_local;
        self.fragments.extend_from_slice(&other.fragments);
        self.open_end = other.open_end.clone().or(self.open_end.take());
        other.rules.iter().for_each(|(rule, records)| self.add(rule.clone(), *records));
        for (outcome, records) in &other.outcomes {
            *self.outcomes.entry(outcome.clone()).or_default() += records;
        }
        for (ours, theirs) in [
            (&mut self.unmatched, &other.unmatched),
            (&mut self.path_errors, &other.path_errors),
            (&mut self.null_fields, &other.null_fields),
        ] {
            if let Some(theirs) = theirs {
                ours.get_or_insert_with(|| theirs.clone()).retain(|entry| theirs.contains(entry));
            }
        }
    }

    /// Returns one line for each rule, and for each alias that matched nothing.
    pub(crate) fn lines(&self) -> Vec<String> {
        let (mut rules, mut lines) = (Vec::from_iter(&self.rules), Vec::new());
        for similar in
            rules.chunk_by_mut(|(a, _), (b, _)| (&a.subject, a.meaning) == (&b.subject, b.meaning))
        {
            similar.sort_by_key(|(_, records)| Reverse(**records));
            let Rule { subject, meaning, .. } = similar[0].0;
            for (Rule { recorded, advice, .. }, records) in similar.iter().take(MAX_SIMILAR_LINES) {
                lines.push(format!("{records} {subject} with {recorded}: {meaning}{advice}"));
            }
            let others: usize =
                similar.iter().skip(MAX_SIMILAR_LINES).map(|(_, records)| *records).sum();
            let rarest = &similar[similar.len() - 1].0.recorded;
            lines.extend(
                (others > 0)
                    .then(|| format!("{others} other {subject}, as with {rarest}: {meaning}")),
            );
        }
        let unmatched = self.unmatched.iter().flatten();
        lines.extend(unmatched.map(|entry| format!("--map {} matches no record", quote(entry))));
        lines.into_iter().map(one_line).collect()
    }
}
