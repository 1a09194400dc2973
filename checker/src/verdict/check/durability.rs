//! Checks `no-lost-writes` for transactions: the reads at the end of the test must show every
//! committed write.
//!
//! An isolation level without real-time order does not catch a lost write, because it may serialize
//! every read before that write.
//!
//! An element must be in a final read as often as committed transactions appended it. A register's
//! repeated value counts as the latest write of it that can have taken effect.

use rustc_hash::{FxHashMap, FxHashSet};

use crate::consistency::clocks::Clocks;
use crate::consistency::guarantee::Guarantee;
use crate::consistency::objects::FINAL_READS;
use crate::consistency::result::{GuaranteeResult, NOT_READ, Violation};
use crate::history::operation::{self, Outcome};
use crate::history::value::Value;
use crate::transactions::input::history::{History, MicroOp, Transaction};
use crate::transactions::input::read::operation_at;
use crate::transactions::level::{Isolation, Level, Order};
use crate::verdict::guarantees::{Guarantees, Row};

/// The results of the reads of one key at the end of the test.
#[derive(Default)]
struct FinalReads {
    /// The elements of a list, or the values of a register, that any final read returned. Each has the
    /// greatest number of times that one read contained it.
    values: FxHashMap<Value, usize>,
    /// The line number, in the history file, of the last final read of this key.
    line: u32,
}

/// Checks `no-lost-writes` on transactions. Returns `None` if the system does not claim that
/// guarantee, if its isolation level already implies it, or if the history has no final reads.
pub(crate) fn check_no_lost_writes(
    history: &operation::History,
    transactions: &History,
    given: &Guarantees,
) -> Option<Row> {
    let sufficient = Level::new(Isolation::SnapshotIsolation, Order::RealTime);
    let is_durable = given.linearizable || given.others.contains(&Guarantee::NoLostWrites);
    if !is_durable || given.level().is_some_and(|level| level.implies(sufficient)) {
        return None;
    }
    let marker = history.named_events().iter().find(|event| &*event.f == FINAL_READS)?;
    let finals = history.operations().filter(|operation| operation.follows(marker));
    let lines = finals.filter_map(|it| Some(it.return_place()?.effective_line())).collect();
    let result = check(history, transactions, &lines, given.clocks == Clocks::PERFECT);
    Some(Row::of(Guarantee::NoLostWrites.as_str(), true, result, history))
}

/// Checks that the final reads, whose line numbers are in `finals`, show all committed writes. If
/// `follows_real_time` is set, a write also counts as lost when the final value comes from a
/// transaction that completed before that write was invoked.
fn check(
    history: &operation::History,
    transactions: &History,
    finals: &FxHashSet<u32>,
    follows_real_time: bool,
) -> GuaranteeResult {
    let committed = || transactions.transactions().filter(|it| it.outcome() == Outcome::Ok);
    let mut states: FxHashMap<Value, FinalReads> = FxHashMap::default();
    let (mut first_read, has_lists) = (u32::MAX, transactions.appends());
    for transaction in committed().filter(|it| finals.contains(&it.line())) {
        first_read = first_read.min(transaction.call());
        for operation in transaction.operations() {
            let MicroOp::Read(key, Some(value)) = operation else { continue };
            let state = states.entry(key).or_default();
            state.line = transaction.line();
            let elements = value.as_list().filter(|_| has_lists);
            let mut counts: FxHashMap<&Value, usize> = FxHashMap::default();
            for element in elements.unwrap_or(std::slice::from_ref(&value)) {
                let count = counts.entry(element).or_default();
                *count += 1;
                let most = state.values.entry(element.clone()).or_default();
                *most = (*most).max(*count);
            }
        }
    }
    if states.is_empty() {
        return GuaranteeResult::Unknown { why: NOT_READ.to_owned() };
    }
    let writers = final_value_writers(transactions, &states);
    let initial: FxHashMap<&Value, Value> = transactions.initial_state().collect();
    let is_older = |key: &Value, value: &Value, write: Transaction<'_>| match writers
        .get(&(key.clone(), value.clone()))
    {
        Some(writer) => follows_real_time && writer.ret().is_some_and(|it| it < write.call()),
        None => value == initial.get(key).unwrap_or(&Value::Nil),
    };
    let mut tested = 0;
    for transaction in committed().filter(|it| it.ret().is_some_and(|ret| ret < first_read)) {
        for operation in transaction.operations() {
            let (MicroOp::Append(key, value) | MicroOp::Write(key, value)) = &operation else {
                continue;
            };
            let Some(state) = states.get_mut(key) else { continue };
            tested += 1;
            let (verb, result) = match operation {
                MicroOp::Append(..) => match state.values.get_mut(value) {
                    None => ("appended", "no final read returned that element"),
                    Some(0) => {
                        ("appended", "no final read has that element as often as it was appended")
                    }
                    Some(unmatched) => {
                        *unmatched -= 1;
                        continue;
                    }
                },
                _ if state.values.keys().all(|it| is_older(key, it, transaction)) => {
                    ("wrote", "the final reads return an older value")
                }
                _ => continue,
            };
            let (line, key) = (transaction.line(), key.name());
            let sentence = format!(
                "the transaction on line {line} {verb} {value} to {key} and committed, but {result}"
            );
            let proof = [line, state.line].map(|line| operation_at(history, line));
            return GuaranteeResult::Violated(Violation::new(
                sentence,
                proof.into_iter().flatten().collect(),
            ));
        }
    }
    GuaranteeResult::Held { tested }
}

/// Returns, for each key and final value of a register, the writer that can have taken effect last.
fn final_value_writers<'a>(
    transactions: &'a History,
    states: &FxHashMap<Value, FinalReads>,
) -> FxHashMap<(Value, Value), Transaction<'a>> {
    let mut writers = FxHashMap::default();
    for transaction in transactions.transactions().filter(|it| it.outcome() != Outcome::Fail) {
        for operation in transaction.operations() {
            if let MicroOp::Write(key, value) = operation
                && states.get(&key).is_some_and(|state| state.values.contains_key(&value))
            {
                let last = writers.entry((key, value)).or_insert(transaction);
                *last = std::cmp::max_by_key(*last, transaction, |it| it.ret().unwrap_or(u32::MAX));
            }
        }
    }
    writers
}

#[cfg(test)]
mod tests {
    use crate::verdict::finding::VerdictKind;
    use crate::verdict::guarantees::Status::{self, Held, Unknown, Violated};
    use crate::verdict::input::subject::{Subject, Transactions};
    use crate::verdict::spec::Spec;

    /// Checks transactions that ran one after another. `END` starts the final reads, and `?` makes
    /// a transaction indeterminate. Returns the result of `no-lost-writes`.
    fn check(guarantees: &str, transactions: &[&str]) -> Option<Status> {
        let mut text = String::new();
        for (process, transaction) in transactions.iter().enumerate() {
            if *transaction == "END" {
                text += "{\"process\":\"monitor\",\"type\":\"info\",\"f\":\"final-reads\"}\n";
                continue;
            }
            let (end, value) =
                transaction.strip_prefix('?').map_or(("ok", *transaction), |it| ("info", it));
            for kind in ["invoke", end] {
                text += &format!(
                    "{{\"process\":{process},\"type\":\"{kind}\",\"f\":\"txn\",\"value\":[{value}]}}\n"
                );
            }
        }
        let subject = Subject::Transactions(Transactions::new(text.contains("append")));
        let spec = Spec::new().system(subject, guarantees.parse().unwrap());
        let report = spec.check_reader(text.as_bytes(), "test").unwrap();
        let row = report.guarantees.iter().find(|row| row.guarantee == "no-lost-writes")?;
        if row.verdict == Violated {
            assert_eq!((report.verdict(), row.operations.len()), (VerdictKind::Violation, 2));
        }
        Some(row.verdict)
    }

    const DURABLE_GUARANTEES: &str = "no-lost-writes, serializable";

    #[test]
    fn a_committed_append_must_be_in_a_final_read() {
        let [one, two] = [r#"["append","x",1]"#, r#"["append","x",2]"#];
        let [short, whole] = [r#"["r","x",[1]]"#, r#"["r","x",[1,2]]"#];
        for (transactions, expected) in [
            (&[one, two, "END", short][..], Some(Violated)),
            (&[one, "END", r#"["r","x",null]"#], Some(Violated)),
            (&[one, two, short, "END", whole], Some(Held)),
            (&[one, two, "END", short, whole], Some(Held)),
            (&[one, r#"?["append","x",2]"#, "END", short], Some(Held)),
            (&[one, two, "END", r#"?["r","x",null]"#], Some(Unknown)),
            (&[one, two, short], None),
        ] {
            assert_eq!(check(DURABLE_GUARANTEES, transactions), expected, "{transactions:?}");
        }
    }

    #[test]
    fn a_committed_write_is_lost_if_the_final_value_is_older() {
        let [one, two, first] = [r#"["w","x",1]"#, r#"["w","x",2]"#, r#"["r","x",1]"#];
        for (transactions, expected) in [
            (&[one, two, "END", first][..], Violated),
            (&[one, "END", r#"["r","x",null]"#], Violated),
            (&[two, one, "END", first], Held),
            (&[r#"["w","x",2],["w","x",1]"#, "END", first], Held),
            (&[r#"?["w","x",1]"#, two, "END", first], Held),
        ] {
            assert_eq!(check(DURABLE_GUARANTEES, transactions), Some(expected), "{transactions:?}");
        }
        let unordered = format!("{DURABLE_GUARANTEES} by unknown clocks");
        assert_eq!(check(&unordered, &[one, two, "END", first]), Some(Held));
    }

    #[test]
    fn no_lost_writes_is_checked_if_claimed_and_not_implied() {
        let lost = [r#"["append","x",1]"#, "END", r#"["r","x",[]]"#];
        for (guarantees, expected) in [
            ("linearizable, read-committed", Some(Violated)),
            ("no-lost-writes", Some(Violated)),
            ("serializable", None),
            ("linearizable", None),
        ] {
            assert_eq!(check(guarantees, &lost), expected, "{guarantees}");
        }
    }
}
