//! Execution of commands on the coordinator's local state of a key.
//!
//! Nodes do not agree on an order of writes, so only put, delete, add and increment have their
//! usual semantics. A compare-and-set checks only the local state, so concurrent ones on two nodes
//! may both succeed. If siblings are kept, a compare-and-set replaces only the version that it
//! compared against, so no unseen version is lost. Under last-writer-wins, one of two concurrent
//! writes is lost. Append is rejected because concurrent appends would be lost; use a set instead.

use std::sync::Arc;

use super::object::{Object, Replaced, Version};
use super::settings::Conflicts;
use super::{Eventual, LocalUpdate};
use crate::clock::dotted::Dotted;
use crate::kv::context::Context;
use crate::kv::value::APPENDED_MAX;
use crate::kv::value::Value;
use crate::kv::{self, Key, Op, Output, Rejection};
use crate::replica::Refusal;
use crate::replica::effects::Effects;

/// The result of a command.
#[derive(Debug)]
pub(super) struct CommandResult {
    /// The output for the client.
    pub(super) output: Output,
    /// Causal context to return to the client: the versions that this command wrote or observed.
    pub(super) context: Context,
    /// The state to replicate to the other nodes, if any.
    pub(super) object: Option<Arc<Object>>,
}

impl CommandResult {
    /// Creates the result of a command that modified the key. The returned causal context includes
    /// this write, but not the key's other versions on this node.
    fn with_updated_key(output: Output, changed: LocalUpdate) -> Self {
        let mut context = Context { seen: Dotted::default(), latest: changed.at };
        context.seen.add(changed.dot);
        CommandResult { output, context, object: Some(changed.object) }
    }

    /// Creates the result of a command that modified nothing, with an empty causal context.
    fn with_unchanged_key(output: Output) -> Self {
        CommandResult { output, context: Context::default(), object: None }
    }
}

impl Eventual {
    /// Executes a command on the local state.
    ///
    /// # Errors
    /// Fails if the command is rejected, in which case nothing has changed.
    pub(super) fn execute_command(
        &mut self,
        op: &Op,
        context: Option<&Context>,
        out: &mut Effects<Self>,
    ) -> Result<CommandResult, Refusal> {
        let own = self.object(op.key());
        if own.is_set_or_counter() && !matches!(op, Op::Add { .. } | Op::Increment { .. }) {
            let why = "the key is a set or a counter, which only supports adding".into();
            return Err(Refusal::Inapplicable { why });
        }
        let settings = self.options.settings;
        let uses_context = settings.sessions || settings.conflicts == Conflicts::Siblings;
        let seen = context.filter(|_| uses_context).map(|context| context.seen.clone());
        let seen = seen.unwrap_or_default();
        Ok(match op {
            Op::Put { key, value } => self.write_register(key, value, &seen, out)?,
            Op::Delete { key } => self.write_register(key, &Value::Null, &seen, out)?,
            Op::Cas { key, expected, new } => {
                let current = latest_value(&own);
                let applied = current == *expected;
                let output = Output::Cas { applied, current };
                match applied {
                    true => CommandResult::with_updated_key(
                        output,
                        self.replace_latest_version(key, &own, new.clone(), out),
                    ),
                    false => CommandResult::with_unchanged_key(output),
                }
            }
            Op::Append { .. } => {
                let why = "this store has no single order of writes, which appending needs; \
                           add to a set instead"
                    .into();
                return Err(Refusal::Inapplicable { why });
            }
            Op::Add { key, element } => self.add_to_set(key, own, element, out),
            Op::Increment { key, by } => self.increment_counter(key, &own, *by, out),
        })
    }

    /// Writes a value that supersedes the versions in `seen`, or all versions under
    /// last-writer-wins.
    fn write_register(
        &mut self,
        key: &Key,
        value: &Value,
        seen: &Dotted,
        out: &mut Effects<Self>,
    ) -> Result<CommandResult, Refusal> {
        let limit = self.options.siblings_max;
        let has_too_many_siblings = self.get(key).is_some_and(|own| own.versions.len() >= limit);
        if has_too_many_siblings && seen.is_empty() {
            let why = format!(
                "the key has {limit} concurrent values; read it, and write with the context"
            );
            return Err(Refusal::Inapplicable { why });
        }
        let changed = self.apply_local_update(
            key,
            |object, dot, at, rule| {
                let version = Version { dot, at, value: value.clone() };
                object.write(version, Replaced::Seen(seen), rule);
            },
            out,
        );
        Ok(CommandResult::with_updated_key(Output::Done, changed))
    }

    /// Replaces only the latest version with `value`, for a successful compare-and-set.
    fn replace_latest_version(
        &mut self,
        key: &Key,
        own: &Object,
        value: Value,
        out: &mut Effects<Self>,
    ) -> LocalUpdate {
        let only = own.latest().map(|version| version.dot);
        self.apply_local_update(
            key,
            |object, dot, at, rule| {
                object.write(Version { dot, at, value }, Replaced::Only(only), rule);
            },
            out,
        )
    }

    fn add_to_set(
        &mut self,
        key: &Key,
        own: Arc<Object>,
        element: &Value,
        out: &mut Effects<Self>,
    ) -> CommandResult {
        if own.elements.contains(element) {
            // Replicate anyway, because other nodes may not have the element yet.
            let context = own.context();
            return CommandResult { output: Output::Done, context, object: Some(own) };
        }
        if let Some(rejection) = check_type_mismatch(&own, element, !own.tallies.is_empty()) {
            return CommandResult::with_unchanged_key(Output::Rejected(rejection));
        }
        let size: usize = own.elements.iter().map(Value::size).sum();
        if size + element.size() > APPENDED_MAX {
            return CommandResult::with_unchanged_key(Output::Rejected(Rejection::TooLarge));
        }
        let changed = self.apply_local_update(
            key,
            |object, _, _, _| {
                object.elements.insert(element.clone());
            },
            out,
        );
        CommandResult::with_updated_key(Output::Done, changed)
    }

    fn increment_counter(
        &mut self,
        key: &Key,
        own: &Object,
        by: i64,
        out: &mut Effects<Self>,
    ) -> CommandResult {
        if let Some(rejection) = check_type_mismatch(own, &Value::Int(by), !own.elements.is_empty())
        {
            return CommandResult::with_unchanged_key(Output::Rejected(rejection));
        }
        let mut tally = own.tallies.get(&self.id).copied().unwrap_or_default();
        let part = if by < 0 { &mut tally.taken } else { &mut tally.added };
        let Some(total) = part.checked_add(by.unsigned_abs()) else {
            return CommandResult::with_unchanged_key(Output::Rejected(Rejection::Overflow));
        };
        *part = total;
        let changed = self.apply_local_update(
            key,
            |object, dot, _, _| {
                object.tallies.insert(dot.node, tally);
            },
            out,
        );
        CommandResult::with_updated_key(Output::Done, changed)
    }
}

fn latest_value(object: &Object) -> Value {
    object.latest().map(|version| version.value.clone()).unwrap_or_default()
}

/// Returns a type-mismatch rejection if `added` cannot be added to the key. That is the case if the
/// key is a register with a value, or if `is_other_type` is set: a set is used as a counter, or a
/// counter as a set.
fn check_type_mismatch(own: &Object, added: &Value, is_other_type: bool) -> Option<Rejection> {
    let current = match own.value() {
        Output::Value(value) => value,
        _ => latest_value(own),
    };
    (is_other_type || !own.is_tombstone() && !own.is_set_or_counter())
        .then(|| kv::mismatch(&current, added))
}
