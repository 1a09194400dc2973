//! Rewrites predicate reads, deletes and the initial state as plain reads and writes of keys.
//!
//! A predicate read also reveals which keys do not match or do not exist, so it counts as a read of
//! every key (closed predicates, as in Elle). For a key that did not match, the version that was
//! read is known only if exactly one of its versions fails the predicate. Otherwise the read of
//! that key is omitted. Violations found after such an omission are still real, but levels that
//! seem to hold are reported as unknown.

use rustc_hash::FxHashMap;

use super::error::InvalidHistory;
use super::history::{Datum, History, Op, OpKind};
use crate::history::{Outcome, Value};

/// A read of all keys whose values match a predicate, like an SQL `WHERE` clause.
#[derive(Clone, Debug)]
pub(super) struct PredicateRead {
    pub(super) predicate: Value,
    /// The keys that matched, with their values.
    pub(super) found: Vec<(u32, Datum)>,
}

impl PredicateRead {
    /// Returns whether `value` matches the predicate, or `None` if the predicate is unsupported.
    fn matches(&self, value: &Value) -> Option<bool> {
        if value.is_nil() {
            return Some(false);
        }
        match (&self.predicate, self.predicate.as_list()) {
            (Value::Bool(true), _) => Some(true),
            (Value::Text(all), _) if &**all == "true" => Some(true),
            (_, Some([Value::Text(equal), wanted])) if &**equal == "=" => Some(wanted == value),
            (_, Some([Value::Text(modulo), Value::Int(divisor), Value::Int(remainder)]))
                if &**modulo == "mod" && *divisor != 0 =>
            {
                Some(value.as_int().is_some_and(|value| value.rem_euclid(*divisor) == *remainder))
            }
            _ => None,
        }
    }
}

/// Rewrites the predicate reads, deletes and initial-state reads of `history` as plain register
/// operations.
///
/// # Errors
///
/// Returns [`InvalidHistory::UnknownPredicate`] for an unsupported predicate.
pub(super) fn rewrite_as_key_operations(history: &mut History) -> Result<(), InvalidHistory> {
    let nil = history.data.datum(&Value::Nil);
    let needs_rewrite =
        |op: &Op| op.kind == OpKind::ReadPredicate || op.kind == OpKind::Write && op.datum == nil;
    if history.initial.is_empty() && !history.ops.iter().any(needs_rewrite) {
        return Ok(());
    }
    for op in &mut history.ops {
        if op.kind == OpKind::Write && op.datum == nil {
            op.datum = history.data.intern_with_new_id(&Value::Nil);
        }
    }
    let versions = WritesByKey::new(history);
    let mut ops = Vec::with_capacity(history.ops.len());
    for txn in 0..history.txns.len() as u32 {
        let first = ops.len() as u32;
        let mut own: FxHashMap<u32, Datum> = FxHashMap::default();
        for op in history.ops_of(txn).to_vec() {
            match op.kind {
                OpKind::Write => {
                    own.insert(op.key, op.datum);
                    ops.push(op);
                }
                OpKind::ReadPredicate => {
                    let matching = history.predicate_reads[op.datum as usize].clone();
                    for key in 0..history.keys.len() as u32 {
                        let found = matching.found.iter().find(|(found, _)| *found == key);
                        let own = own.get(&key).copied();
                        versions.push_key_read(
                            history,
                            &mut ops,
                            txn,
                            key,
                            own,
                            found.map(|found| found.1),
                            |value| matching.matches(value),
                        )?;
                    }
                }
                OpKind::Read | OpKind::ReadInitial => {
                    let read = Some(op.datum).filter(|_| op.kind == OpKind::Read);
                    let own = own.get(&op.key).copied();
                    versions.push_key_read(history, &mut ops, txn, op.key, own, read, |value| {
                        Some(!value.is_nil())
                    })?;
                }
                _ => ops.push(op),
            }
        }
        history.txns[txn as usize].first = first;
    }
    history.ops = ops;
    Ok(())
}

/// The writes to each key, as (value, transaction, flag). The flag is set if the write could become
/// visible: its transaction did not fail and did not write the key again.
struct WritesByKey {
    written: Vec<Vec<(Datum, u32, bool)>>,
}

impl WritesByKey {
    fn new(history: &History) -> Self {
        let mut written: Vec<Vec<(Datum, u32, bool)>> = vec![Vec::new(); history.keys.len()];
        for txn in 0..history.txns.len() as u32 {
            let has_failed = history.txns[txn as usize].outcome == Outcome::Fail;
            for op in history.ops_of(txn).iter().filter(|op| op.kind == OpKind::Write) {
                let versions = &mut written[op.key as usize];
                if let Some(last) = versions.last_mut().filter(|last| last.1 == txn) {
                    last.2 = false;
                }
                versions.push((op.datum, txn, !has_failed));
            }
        }
        WritesByKey { written }
    }

    /// Appends a plain read of `key` to `ops`. If `read` is `None`, the key did not match the
    /// predicate, so the version that was read is inferred from the key's non-matching versions.
    #[expect(clippy::too_many_arguments, reason = "all arguments describe the read to append")]
    fn push_key_read(
        &self,
        history: &mut History,
        ops: &mut Vec<Op>,
        txn: u32,
        key: u32,
        own: Option<Datum>,
        read: Option<Datum>,
        matches: impl Fn(&Value) -> Option<bool>,
    ) -> Result<(), InvalidHistory> {
        let line = history.txns[txn as usize].line;
        let initial = history.initial.get(&key).copied();
        if let Some(datum) = read {
            let is_written = self.written[key as usize].iter().any(|(other, ..)| *other == datum);
            match initial == Some(datum) {
                true if is_written => history.is_ambiguous = true,
                true => ops.push(Op { key, kind: OpKind::ReadInitial, datum }),
                false => ops.push(Op { key, kind: OpKind::Read, datum }),
            }
            return Ok(());
        }
        let does_not_match = |datum: Datum| {
            let matches = matches(&history.data.value(datum));
            matches.map(|matches| !matches).ok_or(InvalidHistory::UnknownPredicate { line })
        };
        if let Some(own) = own {
            if !does_not_match(own)? {
                ops.push(Op { key, kind: OpKind::ReadInitial, datum: 0 });
            }
            return Ok(());
        }
        let mut non_matching = Vec::new();
        for (datum, writer, is_installed) in &self.written[key as usize] {
            if *writer != txn && does_not_match(*datum)? {
                non_matching.push((*datum, *is_installed));
            }
        }
        let is_initial = initial.map_or(Ok(true), does_not_match)?;
        // Reading an aborted or intermediate write is an anomaly, so assume such a write only if no
        // other version explains the read.
        if is_initial || non_matching.iter().any(|(_, is_installed)| *is_installed) {
            non_matching.retain(|(_, is_installed)| *is_installed);
        }
        match (&non_matching[..], is_initial) {
            ([], true) => ops.push(Op { key, kind: OpKind::ReadInitial, datum: 0 }),
            ([(datum, _)], false) => ops.push(Op { key, kind: OpKind::Read, datum: *datum }),
            ([], false) => {
                let datum = history.data.intern_with_new_id(&Value::Nil);
                ops.push(Op { key, kind: OpKind::Read, datum });
            }
            _ => history.is_ambiguous = true,
        }
        Ok(())
    }
}
