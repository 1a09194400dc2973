//! Executing commands on the state of a key, at the node that received them.
//!
//! There is no coordination between nodes, so only put, delete, add and increment have their usual
//! guarantees. A compare-and-set uses this node's state: two nodes may execute one at the same
//! time, and both succeed. Where siblings are kept, it replaces only the version that it compared
//! with, the latest, so no unseen version is lost; where the last writer wins, one of two
//! concurrent writes is lost. Append is refused, because concurrent appends would be lost; sets can
//! be used instead.

use std::sync::Arc;

use super::object::{Object, Replaced, Version};
use super::settings::Conflicts;
use super::{Changed, Eventual};
use crate::clock::dotted::Dotted;
use crate::kv::{self, APPENDED_MAX, Context, Key, Op, Output, Rejection, Value};
use crate::replica::{Effects, Refusal};

/// The result of a command.
#[derive(Debug)]
pub(super) struct Operated {
    /// The output for the client.
    pub(super) output: Output,
    /// The versions that the client has seen by that.
    pub(super) context: Context,
    /// The state to send to the other nodes, if it has changed.
    pub(super) object: Option<Arc<Object>>,
}

impl Operated {
    /// The result of a change. The client has seen this change, but not the node's other versions.
    fn changed(output: Output, changed: Changed) -> Self {
        let mut context = Context { seen: Dotted::default(), latest: changed.at };
        context.seen.add(changed.dot);
        Operated { output, context, object: Some(changed.object) }
    }

    /// The result of a command without a change. The client has not seen any version by it.
    fn unchanged(output: Output) -> Self {
        Operated { output, context: Context::default(), object: None }
    }
}

impl Eventual {
    /// Executes a command.
    ///
    /// # Errors
    /// When it was refused, and has not changed anything.
    pub(super) fn operate(
        &mut self,
        op: &Op,
        context: Option<&Context>,
        out: &mut Effects<Self>,
    ) -> Result<Operated, Refusal> {
        let own = self.object(op.key());
        if own.is_grown() && !matches!(op, Op::Add { .. } | Op::Increment { .. }) {
            let why = "the key is a set or a counter, which only supports adding".into();
            return Err(Refusal::Inapplicable { why });
        }
        let settings = self.options.settings;
        let counts = settings.sessions || settings.conflicts == Conflicts::Siblings;
        let seen = context.filter(|_| counts).map(|context| context.seen.clone());
        let seen = seen.unwrap_or_default();
        Ok(match op {
            Op::Put { key, value } => self.set(key, value, &seen, out)?,
            Op::Delete { key } => self.set(key, &Value::Null, &seen, out)?,
            Op::Cas { key, expected, new } => {
                let current = latest_value(&own);
                let applied = current == *expected;
                let output = Output::Cas { applied, current };
                match applied {
                    true => Operated::changed(output, self.follow(key, &own, new.clone(), out)),
                    false => Operated::unchanged(output),
                }
            }
            Op::Append { .. } => {
                let why = "this store has no single order of writes, which appending needs; \
                           add to a set instead"
                    .into();
                return Err(Refusal::Inapplicable { why });
            }
            Op::Add { key, element } => self.add(key, own, element, out),
            Op::Increment { key, by } => self.increment(key, &own, *by, out),
        })
    }

    /// Writes a value. It replaces the versions that the client has seen, or all where the last
    /// writer wins.
    fn set(
        &mut self,
        key: &Key,
        value: &Value,
        seen: &Dotted,
        out: &mut Effects<Self>,
    ) -> Result<Operated, Refusal> {
        let most = self.options.siblings_max;
        let crowded = self.held(key).is_some_and(|own| own.versions.len() >= most);
        if crowded && seen.is_empty() {
            let why = format!(
                "the key has {most} concurrent values; read it, and write with the context"
            );
            return Err(Refusal::Inapplicable { why });
        }
        let changed = self.change(
            key,
            |object, dot, at, rule| {
                let version = Version { dot, at, value: value.clone() };
                object.write(version, Replaced::Seen(seen), rule);
            },
            out,
        );
        Ok(Operated::changed(Output::Done, changed))
    }

    /// Replaces the latest version by a value that depends on it.
    fn follow(
        &mut self,
        key: &Key,
        own: &Object,
        value: Value,
        out: &mut Effects<Self>,
    ) -> Changed {
        let only = own.latest().map(|version| version.dot);
        self.change(
            key,
            |object, dot, at, rule| {
                object.write(Version { dot, at, value }, Replaced::Only(only), rule);
            },
            out,
        )
    }

    fn add(
        &mut self,
        key: &Key,
        own: Arc<Object>,
        element: &Value,
        out: &mut Effects<Self>,
    ) -> Operated {
        if own.elements.contains(element) {
            // Other nodes may not have it yet.
            let context = own.context();
            return Operated { output: Output::Done, context, object: Some(own) };
        }
        if let Some(rejection) = mismatch(&own, element, !own.tallies.is_empty()) {
            return Operated::unchanged(Output::Rejected(rejection));
        }
        let size: usize = own.elements.iter().map(Value::size).sum();
        if size + element.size() > APPENDED_MAX {
            return Operated::unchanged(Output::Rejected(Rejection::TooLarge));
        }
        let grown = self.change(
            key,
            |object, _, _, _| {
                object.elements.insert(element.clone());
            },
            out,
        );
        Operated::changed(Output::Done, grown)
    }

    fn increment(&mut self, key: &Key, own: &Object, by: i64, out: &mut Effects<Self>) -> Operated {
        if let Some(rejection) = mismatch(own, &Value::Int(by), !own.elements.is_empty()) {
            return Operated::unchanged(Output::Rejected(rejection));
        }
        let mut tally = own.tallies.get(&self.id).copied().unwrap_or_default();
        let part = if by < 0 { &mut tally.taken } else { &mut tally.added };
        let Some(more) = part.checked_add(by.unsigned_abs()) else {
            return Operated::unchanged(Output::Rejected(Rejection::Overflow));
        };
        *part = more;
        let grown = self.change(
            key,
            |object, dot, _, _| {
                object.tallies.insert(dot.node, tally);
            },
            out,
        );
        Operated::changed(Output::Done, grown)
    }
}

fn latest_value(object: &Object) -> Value {
    object.latest().map(|version| version.value.clone()).unwrap_or_default()
}

/// Why a value cannot be added: the key is a register with a value, or the `other` of set and
/// counter.
fn mismatch(own: &Object, added: &Value, other: bool) -> Option<Rejection> {
    let current = match own.value() {
        Output::Value(value) => value,
        _ => latest_value(own),
    };
    (other || !own.is_dead() && !own.is_grown()).then(|| kv::mismatch(&current, added))
}
