//! Describes a violation in prose.

use super::Explanation;
use crate::common::text::{SHOWN_MAX, difference_of_elements};
use crate::history::operation::{History, OpId, Outcome};
use crate::model::cause::{Cause, Evidence, Role};
use crate::model::problem::Shortage;
use crate::model::record::{OperationRecord, abbreviate_value};

/// The limitations of an explanation that its sentence must mention.
#[derive(Clone, Copy, Debug)]
pub(super) struct Caveats {
    /// Whether other states or results than the listed ones may be possible.
    pub(super) has_unlisted_states: bool,
    /// Whether the counterexample lacks updates that explain parts of its results.
    pub(super) omits_observed_updates: bool,
    /// Whether the counterexample lacks any update, so that it may not show the valid results.
    pub(super) omits_updates: bool,
}

/// Describes the operation that cannot be linearized, why its result is impossible, and which
/// results would have been valid.
pub(super) fn sentence(explanation: &Explanation, caveats: Caveats) -> String {
    let formatter = SentenceBuilder { explanation };
    let mut sentence = formatter.describe_violation();
    let Explanation { states, legal, .. } = explanation;
    if !caveats.omits_updates || states.iter().all(|state| formatter.shows_value(state)) {
        sentence +=
            &formatter.describe_expected_results(states, legal, caveats.has_unlisted_states);
    } else {
        let shown: Vec<String> =
            legal.iter().filter(|it| formatter.shows_value(it)).cloned().collect();
        let is_partial = caveats.has_unlisted_states || shown.len() < legal.len();
        sentence += &formatter.describe_expected_results(&shown, &shown, is_partial);
    }
    if caveats.omits_observed_updates && explanation.minimal.len() > 1 {
        sentence += " The counterexample omits other updates that its operations observed, because \
                     they do not affect the violation.";
    }
    sentence
}

/// Describes a violation that `shortage` proves by counting.
pub(super) fn of_count(
    explanation: &Explanation,
    shortage: &Shortage,
    history: &History,
) -> String {
    let place = |id: &OpId| {
        let operation = history.operation(*id);
        let completion = operation.return_place().filter(|_| operation.outcome() != Outcome::Info);
        completion.unwrap_or(operation.call_place()).to_string()
    };
    let pair = |(observer, opener): (&OpId, &Option<OpId>)| {
        format!("{} after {}", place(observer), opener.as_ref().map_or("the start".into(), place))
    };
    let pairs: Vec<String> = shortage.observers.iter().zip(&shortage.openers).map(pair).collect();
    let updates: Vec<String> = shortage.updates.iter().map(place).collect();
    let value = abbreviate_value(&history.values().get(shortage.value).to_string());
    format!(
        "{}, but the value {value} returned more often than its writes can explain. These {} \
         operations saw it after another value: {}. Each pair needs its own write of {value} in \
         between, and only {} can have taken effect there: {}. Every other write of {value} failed, \
         required that same value, or lies outside all these pairs in time.",
        SentenceBuilder { explanation }.describe_failing_operation(),
        pairs.len(),
        join_counted(&pairs),
        updates.len(),
        join_counted(&updates),
    )
}

/// Joins the places of counted operations, and refers to the counterexample if there are too many.
fn join_counted(places: &[String]) -> String {
    const MAX_NAMED: usize = 20;
    match places.split_at(places.len().min(MAX_NAMED)) {
        (all, []) => all.join(", "),
        (named, others) => {
            format!("{}, and {} more in the counterexample", named.join(", "), others.len())
        }
    }
}

/// Like [`sentence`], but without the valid results and the details of a stale read.
pub(super) fn brief(explanation: &Explanation) -> String {
    let formatter = SentenceBuilder { explanation };
    let reason = match explanation.cause {
        Cause::StaleRead => {
            format!("but that was stale: {}", formatter.describe_newer_operations())
        }
        _ => formatter.describe_contradiction(),
    };
    format!("{}, {reason}", formatter.describe_failing_operation())
}

impl Explanation {
    /// Returns what [`Self::key`] names. The elements of a set are checked one by one.
    pub fn key_noun(&self) -> &'static str {
        if self.model == "set" { "element" } else { "key" }
    }

    /// Like [`Self::sentence`], for a key whose earlier operations the online checker has
    /// discarded. A discarded operation may have written the observed value, so the sentence does
    /// not claim where the value came from.
    #[cfg(feature = "stream")]
    pub(crate) fn sentence_for_truncated_history(&self) -> String {
        let formatter = SentenceBuilder { explanation: self };
        match self.cause {
            Cause::ValueFromNowhere | Cause::ValueFromTheFuture | Cause::ReadOfFailedWrite => {
                format!(
                    "{}, but the key could not have held that value at that point.{}",
                    formatter.describe_failing_operation(),
                    formatter.describe_expected_results(&self.states, &self.legal, true)
                )
            }
            _ => self.sentence().to_owned(),
        }
    }
}

struct SentenceBuilder<'a> {
    explanation: &'a Explanation,
}

impl SentenceBuilder<'_> {
    /// Describes the operation that cannot be linearized, and why its result is impossible.
    fn describe_violation(&self) -> String {
        format!("{}, {}.", self.describe_failing_operation(), self.describe_contradiction())
    }

    /// Describes the operation that cannot be linearized, prefixed by its key if it has one.
    fn describe_failing_operation(&self) -> String {
        let Explanation { key, operation, .. } = self.explanation;
        let noun = self.explanation.key_noun();
        let key = key.as_ref().map_or(String::new(), |key| format!("{noun} {key}: "));
        format!("{key}{}", self.describe_operation(*operation))
    }

    /// Returns the "but ..." clause of the sentence, which explains why the operation's result is
    /// impossible.
    fn describe_contradiction(&self) -> String {
        let made = self.describe_role(Role::Made);
        match self.explanation.cause {
            Cause::ValueFromNowhere => "but it saw a value that was never written".to_owned(),
            Cause::ValueFromTheFuture => {
                let later = self.describe_role(Role::Later);
                format!("but it saw a value that was written only after it completed: {later}")
            }
            Cause::ReadOfFailedWrite => {
                format!(
                    "but it saw the value of a write that failed: {}",
                    self.describe_role(Role::Failed)
                )
            }
            Cause::StaleRead => self.describe_stale_read(),
            Cause::LostUpdate if self.has_role(Role::Missed) => {
                let missed = self.describe_role(Role::Missed);
                let noun = self.failing_noun();
                format!("but an update was lost: {missed} before the {noun} was invoked")
            }
            Cause::LostUpdate if self.has_role(Role::Newer) => {
                let newer = self.describe_role(Role::Newer);
                format!(
                    "but data was lost: {newer} before this read was invoked, \
                     and part of that result is now missing"
                )
            }
            Cause::LostUpdate => {
                let took = self.describe_role(Role::Took);
                let made = match self.has_role(Role::Made) {
                    true => format!("That value was written only when {made}"),
                    false => "The replaced value was present only in the initial state".to_owned(),
                };
                format!("but an update was lost: {took}, replacing the same value. {made}")
            }
            Cause::DuplicateEffect => {
                format!("but an element appears more times than it was written: {made}")
            }
            Cause::OutOfOrder if self.has_role(Role::Newer) => {
                format!(
                    "but an earlier read saw a different order: {}",
                    self.describe_role(Role::Newer)
                )
            }
            Cause::OutOfOrder => {
                format!("but the elements are out of order: {made}, one after the other")
            }
            Cause::OrderCycle => {
                let (this, other) =
                    (self.describe_role(Role::Saw), self.describe_role(Role::Other));
                let this = if this.is_empty() { String::new() } else { format!("{this} and ") };
                format!("but no order of the two writes explains these operations: {this}{other}")
            }
            Cause::TwoOwners => self.describe_unpaired_lock_op("released"),
            Cause::NotHeld => self.describe_unpaired_lock_op("acquired"),
            Cause::NoOrder if self.explanation.minimal.len() == 1 => {
                match &self.explanation.start {
                    Some(start) => {
                        format!("but that result is impossible in the state {}", start.state)
                    }
                    None if self.explanation.order.is_empty() => {
                        "but no order of the operations allows that result".to_owned()
                    }
                    None => "but no earlier operation explains that result".to_owned(),
                }
            }
            Cause::NoOrder => {
                let count = self.explanation.minimal.len();
                format!("but no order of the {count} operations involved allows that result")
            }
        }
    }

    /// Explains a lock that was acquired twice without a release in between, or released without an
    /// acquire. `other` names the missing operation: "released" or "acquired".
    fn describe_unpaired_lock_op(&self, other: &str) -> String {
        let (same, others) = (self.describe_role(Role::Same), self.describe_role(Role::Other));
        match (same.is_empty(), others.is_empty()) {
            (true, _) => format!("but no process could have {other} the lock before that"),
            (false, true) => format!("but {same}, and no process could have {other} it in between"),
            (false, false) => {
                format!("but {same}, and the lock was {other} too few times: only {others}")
            }
        }
    }

    /// Describes the operations that a stale read should have seen.
    fn describe_newer_operations(&self) -> String {
        match self.has_role(Role::Missed) {
            true => self.describe_role(Role::Missed),
            false => self.describe_role(Role::Newer),
        }
    }

    /// Returns a noun for the operation that cannot be linearized.
    fn failing_noun(&self) -> &str {
        const NOUNS: [&str; 8] =
            ["cas", "delete", "put", "write", "append", "list", "add", "remove"];
        let Explanation { operation, operations, .. } = self.explanation;
        let failing = operations.iter().find(|record| record.id == *operation);
        failing.map(|record| &*record.f).filter(|f| NOUNS.contains(f)).unwrap_or("read")
    }

    /// Explains a stale read or compare-and-set.
    fn describe_stale_read(&self) -> String {
        let noun = self.failing_noun();
        let newer = self.describe_newer_operations();
        let before = [Role::Made, Role::Saw].map(|role| self.describe_role(role));
        let before: Vec<String> = before.into_iter().filter(|clause| !clause.is_empty()).collect();
        let last = match before.is_empty() {
            true => String::new(),
            false => format!(". The old value is from earlier, when {}", before.join(" and ")),
        };
        format!(
            "but that was stale: {newer} before the {noun} was invoked, \
             and no operation could have restored the old value{last}"
        )
    }

    /// Returns whether a reader finds `value` in the counterexample: as the state after one of its steps,
    /// or as what one of its operations writes or returns. Without steps, that is unknown and assumed.
    fn shows_value(&self, value: &str) -> bool {
        let Explanation { order, operations, .. } = self.explanation;
        let has_value = |record: &OperationRecord| match &*record.f {
            "cas" => record.input.ends_with(&format!(" {value}]")),
            _ => {
                [&record.input, &record.output].into_iter().any(|it| abbreviate_value(it) == value)
            }
        };
        order.is_empty()
            || order.iter().any(|step| step.state == value)
            || operations.iter().any(has_value)
    }

    /// Returns a sentence that lists the `states` or the `legal` results, preceded by a space. Empty if
    /// there is nothing to add. With `is_partial`, it does not rule out others.
    fn describe_expected_results(
        &self,
        states: &[String],
        legal: &[String],
        is_partial: bool,
    ) -> String {
        let Explanation { cause, minimal, .. } = self.explanation;
        let (must, would) = if is_partial { ("could", "could") } else { ("must", "would") };
        let failing =
            self.explanation.operations.iter().find(|it| it.id == self.explanation.operation);
        let seen = failing.map_or("", |record| &record.output);
        match (join_with_or(states, ""), join_with_or(legal, seen)) {
            (None, _) => String::new(),
            // The first sentence of the explanation has already named the state.
            (_, None) if *cause == Cause::NoOrder && minimal.len() == 1 => String::new(),
            (Some(states), None) => format!(" At that point the state {must} have been {states}."),
            (Some(_), Some(results)) if legal == states => {
                format!(" A linearizable store {would} have returned {results}.")
            }
            (Some(states), Some(results)) => format!(
                " At that point the state {must} have been {states}, \
                 so a linearizable store {would} have returned {results}."
            ),
        }
    }

    fn has_role(&self, role: Role) -> bool {
        self.explanation.proof.iter().any(|evidence| evidence.role == role)
    }

    /// Describes all operations that have `role` in the proof, joined by "and".
    fn describe_role(&self, role: Role) -> String {
        let in_role = |evidence: &&Evidence| evidence.role == role;
        let evidence = self.explanation.proof.iter().filter(in_role);
        evidence
            .map(|evidence| self.describe_operation(evidence.operation))
            .collect::<Vec<_>>()
            .join(" and ")
    }

    /// Describes one operation: its client, its action and its location in the history.
    fn describe_operation(&self, id: OpId) -> String {
        let record = self.explanation.operations.iter().find(|record| record.id == id);
        record.map_or(String::new(), |record| {
            let place = match record.outcome {
                Outcome::Info => format!("{}, indeterminate", record.call),
                Outcome::Ok | Outcome::Fail => record.ret.unwrap_or(record.call).to_string(),
            };
            format!("{} {} ({place})", record.client_label(), describe_action(record))
        })
    }
}

/// Formats `list` as "a, b or c". If that is long, gives only the first, if possible as its difference
/// from the list that was `seen`. Returns `None` if `list` is empty.
fn join_with_or(list: &[String], seen: &str) -> Option<String> {
    let (last, others) = list.split_last()?;
    let Some(first) = others.first() else { return Some(last.clone()) };
    let all = format!("{} or {last}", others.join(", "));
    if all.chars().count() <= SHOWN_MAX {
        return Some(all);
    }
    let is_whole_list = |text: &str| text.starts_with(['[', '{']) && !text.contains('…');
    let difference =
        difference_of_elements(seen, first).filter(|_| is_whole_list(seen) && is_whole_list(first));
    let first = difference.as_ref().unwrap_or(first);
    Some(match others.len() {
        1 => format!("{first}, or one other value"),
        count => format!("{first}, or one of {count} other values"),
    })
}

/// Describes an operation's action in the past tense, such as `wrote 5`.
pub(super) fn describe_action(record: &OperationRecord) -> String {
    let (input, output) = (abbreviate_value(&record.input), abbreviate_value(&record.output));
    let has_result = record.outcome == Outcome::Ok && record.output != record.input;
    let has_result = has_result && !matches!(&*output, "" | "nil");
    if let Some(meaning) = &record.result_meaning {
        let update =
            OperationRecord { output: String::new(), result_meaning: None, ..record.clone() };
        return format!("{} and got {meaning} {output}", describe_action(&update));
    }
    match &*record.f {
        "read" | "r" => format!("read {output}"),
        "get" => format!("got {output}"),
        "write" | "w" => format!("wrote {input}"),
        "put" => format!("put {input}"),
        "delete" if has_result && output == "false" => "found nothing to delete".to_owned(),
        "delete" => "deleted the value".to_owned(),
        "append" => format!("appended {input}"),
        "acquire" if has_result => format!("acquired the lock and got {output}"),
        "acquire" => "acquired the lock".to_owned(),
        "release" => "released the lock".to_owned(),
        // Unlike other results of transactions, etcd's response does not repeat the steps.
        "txn" if output.starts_with("revision ") => format!("ran {input}, which returned {output}"),
        "txn" if record.outcome == Outcome::Ok => format!("ran {output}"),
        "txn" => format!("ran {input}"),
        f @ ("dequeue" | "pop" | "poll") if record.outcome == Outcome::Ok && input == "nil" => {
            format!("did {f}, which returned {output}")
        }
        f if input.is_empty() && output.is_empty() => format!("did {}", abbreviate_value(f)),
        f if input.is_empty() || input == "nil" && has_result => {
            format!("did {}, which returned {output}", abbreviate_value(f))
        }
        f if has_result => format!("did {f} {input}, which returned {output}"),
        f => format!("did {f} {input}"),
    }
}
