//! Encodes a valid order of each key's operations for `assets/order.js`.

use rashomon_checker::internal::explain::valid_order::{Effect, ObjectOrder};
use serde_json::{Value, json};

use super::encode::compress;
use crate::document::escape::replace_unsafe_chars;

/// Encodes `orders` as base64 text.
pub(crate) fn encode_orders(orders: &[ObjectOrder]) -> String {
    compress(&orders.iter().map(encode_order).collect::<Vec<_>>())
}

fn encode_order(order: &ObjectOrder) -> Value {
    let start = order.start.as_deref().map(replace_unsafe_chars);
    let (mut state, mut previous_id) = (start.clone().unwrap_or_default(), 0);
    let (mut ids, mut effects, mut last_update) = (Vec::new(), Vec::new(), None);
    for step in &order.steps {
        ids.push(i64::from(step.id.0) - std::mem::replace(&mut previous_id, step.id.0.into()));
        effects.push(match &step.effect {
            Effect::Read(None) => json!(false),
            Effect::Read(observed) if *observed == last_update => json!(true),
            Effect::Read(Some(observed)) => json!(observed),
            Effect::Update(next) => {
                last_update = Some(step.id);
                edit(&std::mem::replace(&mut state, replace_unsafe_chars(next)), &state)
            }
            Effect::Unknown => Value::Null,
        });
    }
    json!({
        "start": start, "ids": ids, "effects": effects,
        "unneeded": order.unneeded, "isMinimal": order.is_minimal, "failing": order.failing,
    })
}

/// Returns how `old` becomes `new`: the number of characters that stay at the end, the number that are
/// removed before those, and the text that replaces them. The numbers count UTF-16 units.
fn edit(old: &str, new: &str) -> Value {
    fn common_bytes(pairs: impl Iterator<Item = (char, char)>) -> usize {
        pairs.take_while(|(one, other)| one == other).map(|(one, _)| one.len_utf8()).sum()
    }
    let head = common_bytes(old.chars().zip(new.chars()));
    let (old, new) = (&old[head..], &new[head..]);
    let tail = common_bytes(old.chars().rev().zip(new.chars().rev()));
    let (removed, kept) = old.split_at(old.len() - tail);
    json!([kept.encode_utf16().count(), removed.encode_utf16().count(), new[..new.len() - tail]])
}
