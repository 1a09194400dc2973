//! Key-value store model with `get`, `put`, `append`, `delete` and `cas`, checked one key at a
//! time. It covers the MIT 6.824 labs and append-only lists.
//!
//! Stores differ in what `append` does to an empty key, so this is inferred per key. If a get
//! returned a list or a put wrote one, the key holds lists, and a single value `x` means `[x]`.
//! Otherwise appends concatenate text, and a number stands for its digits. If a key is never
//! appended to, its values are compared as they are. `nil`, `""` and `[]` all denote an empty key.
//!
//! A `delete` that returned `false` found nothing, and so counts as a get of an empty key. [`results`]
//! decides which other results of updates are checked.

mod empty_values;
pub(crate) mod results;

use std::sync::Arc;

use crate::history::operation::{History, Meaning, NEVER, OpId, Operation, Outcome};
use crate::history::value::Value;
use crate::history::value::intern::ValueId;
use crate::model::cause::{Case, Diagnosed, ProvenCause};
use crate::model::objects::cas_register::{RegisterOperation, decode_cas};
use crate::model::problem::{Algorithms, Specialised};
use crate::model::record::OperationRecord;
use crate::model::{
    Call, CallsOfKey, ModelError, Part, Specification, calls_by_key, unknown_function_error,
};
use KeyOperation::{Append, Cas, CasMismatch, Extend, Get, Put, ReplaceOther};
use results::{flag_of, is_same, meaning_of};

/// Specification of one key of a key-value store.
#[derive(Clone, Debug)]
pub(crate) struct Kv {
    content_type: ContentType,
    /// The contents that gets returned or that were compared, sorted, without any that is a prefix of another. `None` until
    /// [`Specification::focus`] sets it.
    seen: Option<Arc<[Content]>>,
    listed: Option<Arc<Listed>>,
}

/// The listings of a [keyspace](super::keyspace), which count as reads of each of its keys.
#[derive(Debug)]
pub(super) struct Listed {
    /// The successful listings, sorted.
    pub(super) listings: Vec<OpId>,
    /// Whether the keys are the elements of a set.
    pub(super) is_set: bool,
}

/// The type of a key's content, which determines how appends work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ContentType {
    Whole,
    Text,
    List,
}

/// The content of a key. An empty key holds empty text, the empty list or `nil`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum Content {
    /// An opaque value, for keys that are never appended to.
    Whole(ValueId),
    /// Concatenated text.
    Text(Arc<str>),
    /// A list of values.
    List(Arc<[ValueId]>),
    /// Stands for all contents that are not a prefix of any get's result. No get can observe them,
    /// so the search treats them as one state.
    Unseen,
}

/// An operation on a key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub(crate) enum KeyOperation {
    /// A get that returned this content.
    Get(Content),
    /// A put that replaced the content.
    Put(Content),
    /// An append of this suffix.
    Append(Content),
    /// An append of this suffix to a key that was not empty.
    Extend(Content),
    /// A successful compare-and-set, with the expected content and the new one.
    Cas(Box<[Content; 2]>),
    /// A compare-and-set that expected this content but found another.
    CasMismatch(Content),
    /// An update that found anything but the first content, and replaced it with the second.
    ReplaceOther(Box<[Content; 2]>),
}

/// An operation with the IDs of its values, whose content type is not known yet.
#[derive(Clone, Copy, Debug)]
pub(crate) enum RecordedOperation {
    Get(ValueId),
    Put(ValueId),
    Append(ValueId),
    Cas(ValueId, ValueId),
    CasMismatch(ValueId),
    /// A put or delete that found a value.
    Overwrite(ValueId),
    /// An append that found a value.
    Extend(ValueId),
    /// An append that returned the content before it.
    AppendTo {
        old: ValueId,
        suffix: ValueId,
    },
    /// An append that returned the content after it.
    AppendGiving {
        new: ValueId,
        suffix: ValueId,
    },
}

/// A content that no key has.
const IMPOSSIBLE: Content = Content::Whole(ValueId::NOT_INTERNED);

/// The operation that a function name denotes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum KvFunction {
    Get,
    Put,
    Append,
    Delete,
    Cas,
    List,
    Unknown,
}

impl KvFunction {
    fn named(name: &str) -> Self {
        match name {
            "get" | "read" | "r" => KvFunction::Get,
            "put" | "write" | "w" => KvFunction::Put,
            "append" => KvFunction::Append,
            "delete" => KvFunction::Delete,
            "cas" => KvFunction::Cas,
            super::keyspace::LIST => KvFunction::List,
            _ => KvFunction::Unknown,
        }
    }
}

/// Returns whether `operation` is a `delete` whose result says that it found nothing.
pub(crate) fn found_nothing(history: &History, operation: Operation<'_>) -> bool {
    operation.f() == "delete"
        && operation.outcome() == Outcome::Ok
        && operation.output_id() != operation.input_id()
        && history.values().atom(operation.output_id()) == Some(&Value::Bool(false))
}

pub(crate) fn decode_parts(history: &History) -> Result<Vec<Part<Kv>>, ModelError> {
    Ok(recorded_keys(history)?.into_iter().map(|key| decode_key(history, &key)).collect())
}

/// Groups the operations by key, for [`decode_key`]. It leaves out the listings.
pub(crate) fn recorded_keys(
    history: &History,
) -> Result<Vec<CallsOfKey<RecordedOperation>>, ModelError> {
    let functions: Vec<KvFunction> = history.functions().map(KvFunction::named).collect();
    let mut keys = calls_by_key(history, |operation| {
        if let Some(meaning) = meaning_of(history, operation) {
            return Ok(Some(update_with_result(history, operation, meaning)));
        }
        Ok(Some(match functions[operation.function_id()] {
            KvFunction::Get if operation.outcome() == Outcome::Info => return Ok(None),
            KvFunction::Get => RecordedOperation::Get(operation.output_id()),
            KvFunction::Put => RecordedOperation::Put(operation.input_id()),
            KvFunction::Append => RecordedOperation::Append(operation.input_id()),
            KvFunction::Delete if found_nothing(history, operation) => {
                RecordedOperation::Get(ValueId::NIL)
            }
            KvFunction::Delete => RecordedOperation::Put(ValueId::NIL),
            KvFunction::Cas => match decode_cas(history, operation)? {
                (expected, Some(new)) => RecordedOperation::Cas(expected, new),
                (expected, None) => RecordedOperation::CasMismatch(expected),
            },
            KvFunction::List => return Ok(None),
            KvFunction::Unknown => return Err(unknown_function_error(operation, "kv")),
        }))
    })?;
    keys.iter_mut().for_each(|key| empty_values::excuse_comparisons(history, &mut key.calls));
    Ok(keys)
}

/// Returns the update `operation` as one that also observes the key.
fn update_with_result(
    history: &History,
    operation: Operation<'_>,
    meaning: Meaning,
) -> RecordedOperation {
    let function = KvFunction::named(operation.f());
    let written = if function == KvFunction::Delete { ValueId::NIL } else { operation.input_id() };
    let result = operation.output_id();
    match (meaning, function) {
        (Meaning::New, KvFunction::Append) => {
            RecordedOperation::AppendGiving { new: result, suffix: written }
        }
        (Meaning::New, _) => {
            let is_written = is_same(&operation.output(), &history.values().get(written))
                || is_empty(history, result) && is_empty(history, written);
            match is_written {
                true => RecordedOperation::Put(written),
                false => RecordedOperation::Cas(ValueId::NOT_INTERNED, written),
            }
        }
        (Meaning::Old, KvFunction::Append) => {
            RecordedOperation::AppendTo { old: result, suffix: written }
        }
        (Meaning::Old, KvFunction::Delete) if result == ValueId::NIL => {
            RecordedOperation::Get(result)
        }
        (Meaning::Old, _) => RecordedOperation::Cas(result, written),
        (Meaning::Found | Meaning::Created, _) => {
            let has_found = flag_of(history, result) == Some(meaning == Meaning::Found);
            match (has_found, function) {
                (true, KvFunction::Append) => RecordedOperation::Extend(written),
                (true, _) => RecordedOperation::Overwrite(written),
                (false, KvFunction::Append) => {
                    RecordedOperation::AppendTo { old: ValueId::NIL, suffix: written }
                }
                (false, _) => RecordedOperation::Cas(ValueId::NIL, written),
            }
        }
    }
}

/// Returns whether `value` is `nil`, `""` or `[]`.
pub(super) fn is_empty(history: &History, value: ValueId) -> bool {
    let values = history.values();
    value == ValueId::NIL
        || values.text_length(value) == Some(0)
        || values.items(value) == Some(&[])
}

/// Infers the content type of one key, and converts the values of its operations to that type.
pub(crate) fn decode_key(history: &History, key: &CallsOfKey<RecordedOperation>) -> Part<Kv> {
    let mut whole_values = Vec::with_capacity(key.calls.len());
    let mut appended = Vec::new();
    for call in key.calls.iter().chain(&key.failed) {
        match call.operation {
            RecordedOperation::Get(value)
            | RecordedOperation::Put(value)
            | RecordedOperation::Overwrite(value)
            | RecordedOperation::CasMismatch(value) => whole_values.push(value),
            RecordedOperation::Cas(expected, new) => whole_values.extend([expected, new]),
            RecordedOperation::Append(value) | RecordedOperation::Extend(value) => {
                appended.push(value);
            }
            RecordedOperation::AppendTo { old: whole, suffix }
            | RecordedOperation::AppendGiving { new: whole, suffix } => {
                whole_values.push(whole);
                appended.push(suffix);
            }
        }
    }
    let values = history.values();
    if !appended.is_empty() {
        values.preload(&whole_values);
        values.preload(&appended);
    }
    let content_type = if appended.is_empty() {
        ContentType::Whole
    } else if whole_values.iter().any(|value| values.items(*value).is_some()) {
        ContentType::List
    } else {
        ContentType::Text
    };
    let kv = Kv { content_type, seen: None, listed: None };
    let decode = |call: &Call<RecordedOperation>| {
        call.with_operation(kv.decode_operation(history, call.operation))
    };
    let calls = key.calls.iter().map(decode).collect();
    let failed = key.failed.iter().map(decode).collect();
    Part { key: key.key.clone(), specification: kv, calls, failed }
}

impl RecordedOperation {
    /// Returns the value that the operation writes or appends.
    pub(super) fn written(self) -> Option<ValueId> {
        use RecordedOperation as Recorded;
        match self {
            Recorded::Put(value)
            | Recorded::Append(value)
            | Recorded::Extend(value)
            | Recorded::Overwrite(value)
            | Recorded::Cas(_, value)
            | Recorded::AppendTo { suffix: value, .. }
            | Recorded::AppendGiving { suffix: value, .. } => Some(value),
            Recorded::Get(_) | Recorded::CasMismatch(_) => None,
        }
    }
}

impl Kv {
    /// Returns the specification of a key that is never appended to.
    pub(super) fn of_whole_values() -> Self {
        Kv { content_type: ContentType::Whole, seen: None, listed: None }
    }

    pub(super) fn with_listings(self, listed: Arc<Listed>) -> Self {
        Kv { listed: Some(listed), ..self }
    }

    fn is_element_of_set(&self) -> bool {
        self.listed.as_ref().is_some_and(|listed| listed.is_set)
    }

    fn decode_operation(&self, history: &History, operation: RecordedOperation) -> KeyOperation {
        let content = |value| self.decode_content(history, value);
        // The appended value is one item, even if it is itself a list.
        let appended = |value| match self.content_type {
            ContentType::List => Content::List(Arc::from([value])),
            ContentType::Whole | ContentType::Text => content(value),
        };
        match operation {
            RecordedOperation::Get(value) => Get(content(value)),
            RecordedOperation::Put(value) => Put(content(value)),
            RecordedOperation::Append(value) => Append(appended(value)),
            RecordedOperation::Extend(value) => Extend(appended(value)),
            RecordedOperation::AppendTo { old, suffix } => {
                Cas(Box::new([content(old), content(old).concatenate(&appended(suffix))]))
            }
            RecordedOperation::AppendGiving { new, suffix } => {
                let old = content(new).strip_suffix(&appended(suffix));
                Cas(Box::new([old.unwrap_or(IMPOSSIBLE), content(new)]))
            }
            RecordedOperation::Overwrite(new) => {
                ReplaceOther(Box::new([self.init(), content(new)]))
            }
            RecordedOperation::CasMismatch(ValueId::NOT_INTERNED) => CasMismatch(IMPOSSIBLE),
            RecordedOperation::Cas(ValueId::NOT_INTERNED, new) => {
                Cas(Box::new([IMPOSSIBLE, content(new)]))
            }
            RecordedOperation::Cas(expected, new) => Cas(Box::new([expected, new].map(content))),
            RecordedOperation::CasMismatch(expected) => CasMismatch(content(expected)),
        }
    }

    fn decode_content(&self, history: &History, value: ValueId) -> Content {
        let values = history.values();
        match self.content_type {
            _ if is_empty(history, value) => self.init(),
            ContentType::Whole => Content::Whole(value),
            ContentType::Text => Content::Text(match values.get(value) {
                Value::Text(text) => text,
                other => Arc::from(other.to_string()),
            }),
            ContentType::List => Content::List(match values.items(value) {
                Some(items) => Arc::from(items),
                None => Arc::from([value]),
            }),
        }
    }
}

/// Returns the results of completed gets and the contents that were compared, sorted, without those
/// that are a prefix of another.
fn longest_observed_contents(calls: &[Call<KeyOperation>], empty: &Content) -> Arc<[Content]> {
    let got = |call: &Call<KeyOperation>| match &call.operation {
        Get(content) if call.ret != NEVER => Some(content.clone()),
        Cas(pair) | ReplaceOther(pair) => Some(pair[0].clone()),
        CasMismatch(expected) => Some(expected.clone()),
        Extend(_) => Some(empty.clone()),
        Get(_) | Put(_) | Append(_) => None,
    };
    let mut gets: Vec<Content> = calls.iter().filter_map(got).collect();
    gets.sort_unstable();
    // In sorted order, a prefix is directly followed by its extensions.
    gets.dedup_by(|later, earlier| {
        let continues = later.starts_with(earlier);
        if continues {
            std::mem::swap(later, earlier);
        }
        continues
    });
    gets.into()
}

impl Kv {
    /// Returns `content` if it is a prefix of some get's result, and otherwise [`Content::Unseen`].
    /// Always returns `content` until [`Specification::focus`] has collected those results.
    fn merge_if_unseen(&self, content: Content) -> Content {
        let Some(seen) = &self.seen else { return content };
        let next = seen.get(seen.partition_point(|result| *result < content));
        let is_seen = next.is_some_and(|result| result.starts_with(&content));
        if is_seen { content } else { Content::Unseen }
    }
}

impl KeyOperation {
    /// Returns the content that the operation replaces the state with, if it does.
    pub(crate) fn replacement(&self) -> Option<&Content> {
        match self {
            Put(content) => Some(content),
            Cas(pair) | ReplaceOther(pair) => Some(&pair[1]),
            Get(_) | Append(_) | Extend(_) | CasMismatch(_) => None,
        }
    }

    /// Returns the content that the operation compares the state with, if it does.
    pub(crate) fn compared(&self) -> Option<&Content> {
        match self {
            Get(content) | CasMismatch(content) => Some(content),
            Cas(pair) | ReplaceOther(pair) => Some(&pair[0]),
            Put(_) | Append(_) | Extend(_) => None,
        }
    }

    /// Converts an operation on opaque values to the equivalent register operation.
    pub(crate) fn as_register(&self) -> Option<RegisterOperation> {
        match *self {
            Get(Content::Whole(value)) => Some(RegisterOperation::Read(value)),
            Put(Content::Whole(value)) => Some(RegisterOperation::Write(value)),
            Cas(ref pair) => match **pair {
                [Content::Whole(expected), Content::Whole(new)] => {
                    Some(RegisterOperation::Cas(expected, new))
                }
                _ => None,
            },
            CasMismatch(Content::Whole(expected)) => Some(RegisterOperation::CasMismatch(expected)),
            _ => None,
        }
    }
}

impl Content {
    fn concatenate(&self, suffix: &Content) -> Content {
        match (self, suffix) {
            (Content::Text(text), Content::Text(suffix)) => {
                Content::Text([&**text, suffix].concat().into())
            }
            (Content::List(list), Content::List(suffix)) => {
                Content::List([&**list, suffix].concat().into())
            }
            (Content::Unseen, _) => Content::Unseen,
            // All contents of a key have the same type, and opaque values are never concatenated.
            (_, suffix) => suffix.clone(),
        }
    }

    fn strip_suffix(&self, suffix: &Content) -> Option<Content> {
        match (self, suffix) {
            (Content::Text(text), Content::Text(end)) => {
                Some(Content::Text(text.strip_suffix(&**end)?.into()))
            }
            (Content::List(list), Content::List(end)) => {
                Some(Content::List(list.strip_suffix(&**end)?.into()))
            }
            _ => None,
        }
    }

    pub(crate) fn starts_with(&self, start: &Content) -> bool {
        match (self, start) {
            (Content::Text(text), Content::Text(start)) => text.starts_with(&**start),
            (Content::List(list), Content::List(start)) => list.starts_with(start),
            (whole, start) => whole == start,
        }
    }

    pub(crate) fn contains(&self, part: &Content) -> bool {
        match (self, part) {
            (Content::Text(text), Content::Text(part)) => text.contains(&**part),
            (Content::List(list), Content::List(part)) => {
                part.iter().all(|item| list.contains(item))
            }
            (whole, part) => whole == part,
        }
    }
}

impl Specification for Kv {
    type Operation = KeyOperation;
    type State = Content;

    const ALGORITHMS: Algorithms<Self> = Self::SPECIALISED;

    fn init(&self) -> Content {
        match self.content_type {
            ContentType::Whole => Content::Whole(ValueId::NIL),
            ContentType::Text => Content::Text(Arc::default()),
            ContentType::List => Content::List(Arc::default()),
        }
    }

    fn step(&self, state: &Content, operation: &KeyOperation) -> Option<Content> {
        match operation {
            Get(content) => (state == content).then(|| state.clone()),
            Put(content) => Some(self.merge_if_unseen(content.clone())),
            Append(content) => Some(self.merge_if_unseen(state.concatenate(content))),
            Extend(content) => {
                (*state != self.init()).then(|| self.merge_if_unseen(state.concatenate(content)))
            }
            Cas(pair) => (*state == pair[0]).then(|| self.merge_if_unseen(pair[1].clone())),
            CasMismatch(expected) => (state != expected).then(|| state.clone()),
            ReplaceOther(pair) => {
                (*state != pair[0]).then(|| self.merge_if_unseen(pair[1].clone()))
            }
        }
    }

    fn replayer(&self, start: &Content) -> impl FnMut(&KeyOperation) -> bool {
        // The content is `base`, followed by the appended `text` or `items`.
        let (mut base, mut text, mut items) = (start.clone(), String::new(), Vec::new());
        move |operation| {
            let holds = |content: &Content| match (content, &base) {
                (Content::Text(whole), Content::Text(base)) => {
                    whole.strip_prefix(&**base) == Some(&text)
                }
                (Content::List(whole), Content::List(base)) => {
                    whole.strip_prefix(&**base) == Some(&items)
                }
                (whole, base) => whole == base,
            };
            let replacement = match operation {
                Get(got) => return holds(got),
                CasMismatch(expected) => return !holds(expected),
                Cas(pair) if !holds(&pair[0]) => return false,
                ReplaceOther(pair) if holds(&pair[0]) => return false,
                Cas(pair) | ReplaceOther(pair) => &pair[1],
                Extend(_) if holds(&self.init()) => return false,
                Append(Content::Text(suffix)) | Extend(Content::Text(suffix)) => {
                    text += suffix;
                    return true;
                }
                Append(Content::List(suffix)) | Extend(Content::List(suffix)) => {
                    items.extend_from_slice(suffix);
                    return true;
                }
                Put(content) | Append(content) | Extend(content) => content,
            };
            base = replacement.clone();
            text.clear();
            items.clear();
            true
        }
    }

    /// Shrinks the state space by merging all contents that no get can observe, even after appends,
    /// into the single state `Unseen`.
    fn focus(&self, calls: &[Call<KeyOperation>]) -> Option<Self> {
        let seen = (self.content_type != ContentType::Whole)
            .then(|| longest_observed_contents(calls, &self.init()))?;
        Some(Kv { seen: Some(seen), ..self.clone() })
    }

    fn lost(&self, state: &Content) -> usize {
        usize::from(*state == Content::Unseen)
    }

    fn is_read(&self, operation: &KeyOperation) -> bool {
        matches!(operation, Get(_) | CasMismatch(_))
    }

    fn is_shared(&self, id: OpId) -> bool {
        self.listed.as_ref().is_some_and(|listed| listed.listings.binary_search(&id).is_ok())
    }

    fn overwrites(&self, operation: &KeyOperation) -> bool {
        operation.replacement().is_some()
    }

    fn is_unconditional(&self, operation: &KeyOperation) -> bool {
        matches!(operation, Put(_) | Append(_))
    }

    fn returns_state(&self, operation: &KeyOperation) -> bool {
        matches!(operation, Get(_)) && !self.is_element_of_set()
    }

    /// A get after a put starts with the put's value, and a get after an append contains the
    /// appended value. So does the expected value of a `cas`. One that failed may be due to any update.
    fn observes(&self, observer: &KeyOperation, mutator: &KeyOperation) -> bool {
        let got = match observer {
            Get(got) => got,
            Cas(pair) => &pair[0],
            CasMismatch(_) | Extend(_) => return !self.is_read(mutator),
            ReplaceOther(pair) => {
                return !self.is_read(mutator) && mutator.replacement() != Some(&pair[0]);
            }
            Put(_) | Append(_) => return false,
        };
        match mutator {
            Append(appended) | Extend(appended) => got.contains(appended),
            _ => mutator.replacement().is_some_and(|new| got.starts_with(new)),
        }
    }

    /// An indeterminate update can be dropped if no operation observes it. In that case nothing that
    /// depends on the state can lie between it and the next put.
    fn unneeded(&self, calls: &[Call<KeyOperation>]) -> Vec<bool> {
        if calls
            .iter()
            .any(|call| matches!(call.operation, CasMismatch(_) | ReplaceOther(_) | Extend(_)))
        {
            return vec![false; calls.len()];
        }
        let observers: Vec<KeyOperation> = match self.content_type {
            ContentType::Whole => calls.iter().map(|call| call.operation.clone()).collect(),
            // Gets whose result is a prefix of another result can be skipped, because the longer
            // result contains everything that they contain.
            ContentType::Text | ContentType::List => {
                longest_observed_contents(calls, &self.init()).iter().cloned().map(Get).collect()
            }
        };
        let seen = |update| observers.iter().any(|observer| self.observes(observer, update));
        calls.iter().map(|call| call.ret == NEVER && !seen(&call.operation)).collect()
    }

    fn diagnose(&self, case: &Case<'_, KeyOperation>) -> Option<ProvenCause> {
        // The causes are worded for values, and a listing with a duplicate has none of them.
        let is_read = self.is_read(&case.stuck.operation);
        let is_listing = self.is_shared(case.stuck.id);
        (is_read || !is_listing && !self.is_element_of_set()).then(|| self.proven_cause(case))?
    }

    /// Shows only what a listing says about this key.
    fn tell(&self, operation: &KeyOperation, record: &mut OperationRecord) {
        if !self.is_shared(record.id) {
            return;
        }
        let (whole, key) =
            if self.is_element_of_set() { ("set", "element") } else { ("list", "key") };
        record.output = match operation {
            Get(content) if *content == self.init() => format!("a {whole} without this {key}"),
            Get(_) | CasMismatch(_) => format!("a {whole} with this {key}"),
            _ => format!("a {whole} with this {key} more than once"),
        };
    }

    fn size(&self, state: &Content) -> usize {
        let owned = match state {
            Content::Whole(_) | Content::Unseen => 0,
            Content::Text(text) => text.len(),
            Content::List(items) => size_of_val::<[ValueId]>(items),
        };
        size_of::<Content>() + owned
    }

    fn describe(&self, history: &History, state: &Content) -> String {
        match state {
            Content::Whole(ValueId::NIL) if self.is_element_of_set() => "not in the set".to_owned(),
            _ if self.is_element_of_set() => "in the set".to_owned(),
            Content::Whole(value) => history.values().get(*value).to_string(),
            Content::Text(text) => format!("{text:?}"),
            Content::List(items) => {
                Value::list(items.iter().map(|&item| history.values().get(item))).to_string()
            }
            Content::Unseen => "a value that no get returned".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_verifier_rejects_each_result_that_the_content_contradicts() {
        let text = |text: &str| Content::Text(text.into());
        let model = Kv { content_type: ContentType::Text, seen: None, listed: None };
        for claimed in ["", "a", "b", "ab", "abc"] {
            let is_held = claimed == "ab";
            for (operation, expected) in [
                (Get(text(claimed)), is_held),
                (Cas(Box::new([text(claimed), text("new")])), is_held),
                (CasMismatch(text(claimed)), !is_held),
                (ReplaceOther(Box::new([text(claimed), text("new")])), !is_held),
            ] {
                let start = text("a");
                let mut replay = model.replayer(&start);
                assert!(replay(&Append(text("b"))));
                assert_eq!(replay(&operation), expected, "{operation:?}");
            }
        }
    }
}
