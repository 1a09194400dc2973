//! Rewrites set operations as register operations, with one write-once register per element.
//!
//! A set read reveals for every element whether it is present, and so which additions the reader
//! observed. Additions of different elements do not conflict. Reading an element that was never
//! added becomes a thin-air read.

use indexmap::IndexMap;
use rustc_hash::{FxBuildHasher, FxHashMap};

use super::history::{Datum, History, LongestListRead, Op, OpKind};
use crate::history::value::Value;

/// Maps each element of a set to the key of the register that represents the element.
type RegisterByElement = IndexMap<Datum, u32, FxBuildHasher>;

/// Rewrites all set additions and set reads in `history` as operations on one register per element.
/// Returns whether there were any.
pub(crate) fn rewrite_as_registers(history: &mut History) -> bool {
    let mut sets: FxHashMap<u32, RegisterByElement> = FxHashMap::default();
    for op in history.ops.iter().filter(|op| op.kind == OpKind::Add) {
        sets.entry(op.key).or_default().entry(op.datum).or_insert(0);
    }
    if sets.is_empty() {
        return false;
    }
    for (key, elements) in &mut sets {
        for (element, register) in elements {
            *register = register_for_element(history, *key, *element);
        }
    }
    let present = history.data.datum(&Value::Bool(true));
    let mut ops = Vec::with_capacity(history.ops.len());
    for txn in 0..history.txns.len() as u32 {
        let first = ops.len() as u32;
        for op in history.ops_of(txn).to_vec() {
            let Some(elements) = sets.get(&op.key) else {
                ops.push(op);
                continue;
            };
            let found = match op.kind {
                OpKind::Add => {
                    ops.push(Op { key: elements[&op.datum], kind: OpKind::Write, datum: present });
                    continue;
                }
                OpKind::ReadInitial => Vec::new(),
                OpKind::ReadList => {
                    history.lists[op.key as usize].elements[..op.datum as usize].to_vec()
                }
                OpKind::ReadDivergent => history.divergent_lists[op.datum as usize].to_vec(),
                // Non-set operations and reads with an unknown result reveal nothing about the
                // elements.
                _ => {
                    ops.push(op);
                    continue;
                }
            };
            let known = elements.iter().map(|(element, register)| {
                let kind = if found.contains(element) { OpKind::Read } else { OpKind::ReadInitial };
                Op { key: *register, kind, datum: present }
            });
            ops.extend(known);
            for element in found.into_iter().filter(|element| !elements.contains_key(element)) {
                ops.push(Op {
                    key: register_for_element(history, op.key, element),
                    kind: OpKind::Read,
                    datum: present,
                });
            }
        }
        history.txns[txn as usize].first = first;
    }
    history.ops = ops;
    for key in sets.into_keys() {
        history.lists[key as usize] = LongestListRead::default();
    }
    true
}

/// Returns the key of the register that represents `element` of `set`. For element 3 of set `x`,
/// the key is the text `3 in x`.
fn register_for_element(history: &mut History, set: u32, element: Datum) -> u32 {
    let (set, element) = (history.keys.get(set).name(), history.data.value(element));
    let key = history.keys.intern(&Value::text(format!("{} in {set}", element.name())));
    history.lists.resize(history.keys.len().max(history.lists.len()), LongestListRead::default());
    key
}
