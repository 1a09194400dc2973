//! Key-value store model with `get`, `put`, `append` and `delete`, checked one key at a time. It
//! covers the MIT 6.824 labs and append-only lists.
//!
//! Stores differ in what `append` does to an empty key, so this is inferred per key. If a get
//! returned a list or a put wrote one, the key holds lists, and a single value `x` means `[x]`.
//! Otherwise appends concatenate text, and a number stands for its digits. If a key is never
//! appended to, its values are compared as they are. `nil`, `""` and `[]` all denote an empty key.

use std::sync::Arc;

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;

use crate::history::{History, NEVER, Operation, Outcome, Value, ValueId};
use crate::model::cause::{Case, Diagnosed, ProvenCause};
use crate::model::problem::{Algorithms, Specialised};
use crate::model::{
    Call, ModelError, Part, RegisterOperation, Specification, split_by_key, unknown_function_error,
};

/// Specification of one key of a key-value store.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct Kv {
    content_type: ContentType,
    /// The results of all gets, sorted, without any that is a prefix of another. `None` until
    /// [`Specification::focus`] sets it.
    seen: Option<Arc<[Content]>>,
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
#[doc(hidden)]
pub enum Content {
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
#[doc(hidden)]
pub enum KvOperation {
    /// A get that returned this content.
    Get(Content),
    /// A put that replaced the content.
    Put(Content),
    /// An append of this suffix.
    Append(Content),
}

use KvOperation::{Append, Get, Put};

/// The operation that a function name denotes.
#[derive(Clone, Copy, Debug)]
enum KvFunction {
    Get,
    Put,
    Append,
    Delete,
    Unknown,
}

impl KvFunction {
    fn named(name: &str) -> Self {
        match name {
            "get" | "read" | "r" => KvFunction::Get,
            "put" | "write" | "w" => KvFunction::Put,
            "append" => KvFunction::Append,
            "delete" => KvFunction::Delete,
            _ => KvFunction::Unknown,
        }
    }
}

/// The facts about a key's operations that determine its [`ContentType`].
#[derive(Clone, Copy, Debug, Default)]
struct KeyUsage {
    has_append: bool,
    has_list: bool,
}

impl KeyUsage {
    fn specification(self) -> Kv {
        let content_type = match self {
            KeyUsage { has_append: false, .. } => ContentType::Whole,
            KeyUsage { has_list: true, .. } => ContentType::List,
            KeyUsage { has_list: false, .. } => ContentType::Text,
        };
        Kv { content_type, seen: None }
    }
}

pub(crate) fn decode_parts(history: &History) -> Result<Vec<Part<Kv>>, ModelError> {
    let functions: Vec<KvFunction> = history.functions().map(KvFunction::named).collect();
    let mut keys: IndexMap<Option<ValueId>, KeyUsage, FxBuildHasher> = IndexMap::default();
    let is_list = |value| history.values().items(value).is_some();
    for operation in history.operations() {
        let usage = keys.entry(operation.key_id()).or_default();
        match functions[operation.function_id()] {
            KvFunction::Get => usage.has_list |= is_list(operation.output_id()),
            KvFunction::Put => usage.has_list |= is_list(operation.input_id()),
            KvFunction::Append => usage.has_append = true,
            KvFunction::Delete | KvFunction::Unknown => {}
        }
    }
    let mut parts = split_by_key(history, &KeyUsage::default().specification(), |operation| {
        let kv = keys[&operation.key_id()].specification();
        kv.decode_operation(history, functions[operation.function_id()], operation)
    })?;
    // Both lists have the keys in order of first occurrence.
    for (part, usage) in parts.iter_mut().zip(keys.values()) {
        part.specification = usage.specification();
    }
    Ok(parts)
}

impl Kv {
    fn decode_operation(
        &self,
        history: &History,
        function: KvFunction,
        operation: Operation<'_>,
    ) -> Result<Option<KvOperation>, ModelError> {
        let input = operation.input_id();
        Ok(Some(match function {
            KvFunction::Get if operation.outcome() == Outcome::Info => return Ok(None),
            KvFunction::Get => Get(self.decode_content(history, operation.output_id())),
            KvFunction::Put => Put(self.decode_content(history, input)),
            // The appended value is one item, even if it is itself a list.
            KvFunction::Append if self.content_type == ContentType::List => {
                Append(Content::List(Arc::from([input])))
            }
            KvFunction::Append => Append(self.decode_content(history, input)),
            KvFunction::Delete => Put(self.init()),
            KvFunction::Unknown => return Err(unknown_function_error(operation, "kv")),
        }))
    }

    fn decode_content(&self, history: &History, value: ValueId) -> Content {
        let values = history.values();
        let atom = values.atom(value);
        let empty = match atom {
            Some(Value::Nil) => true,
            Some(Value::Text(text)) => text.is_empty(),
            Some(_) => false,
            None => values.items(value).is_some_and(<[ValueId]>::is_empty),
        };
        match self.content_type {
            _ if empty => self.init(),
            ContentType::Whole => Content::Whole(value),
            ContentType::Text => Content::Text(match atom {
                Some(Value::Text(text)) => Arc::clone(text),
                _ => Arc::from(values.get(value).to_string()),
            }),
            ContentType::List => Content::List(match values.items(value) {
                Some(items) => Arc::from(items),
                None => Arc::from([value]),
            }),
        }
    }
}

/// Returns the results of completed gets, sorted, without those that are a prefix of another.
fn longest_get_results(calls: &[Call<KvOperation>]) -> Arc<[Content]> {
    let got = |call: &Call<KvOperation>| match &call.operation {
        Get(content) if call.ret != NEVER => Some(content.clone()),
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

impl KvOperation {
    /// Converts a get or put of an opaque value to the equivalent register operation.
    pub(crate) fn as_register(&self) -> Option<RegisterOperation> {
        match *self {
            Get(Content::Whole(value)) => Some(RegisterOperation::Read(value)),
            Put(Content::Whole(value)) => Some(RegisterOperation::Write(value)),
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
    type Operation = KvOperation;
    type State = Content;

    const ALGORITHMS: Algorithms<Self> = Self::SPECIALISED;

    fn init(&self) -> Content {
        match self.content_type {
            ContentType::Whole => Content::Whole(ValueId::NIL),
            ContentType::Text => Content::Text(Arc::default()),
            ContentType::List => Content::List(Arc::default()),
        }
    }

    fn step(&self, state: &Content, operation: &KvOperation) -> Option<Content> {
        match operation {
            Get(content) => (state == content).then(|| state.clone()),
            Put(content) => Some(self.merge_if_unseen(content.clone())),
            Append(content) => Some(self.merge_if_unseen(state.concatenate(content))),
        }
    }

    fn replayer(&self, start: &Content) -> impl FnMut(&KvOperation) -> bool {
        // The content is `base`, followed by the appended `text` or `items`.
        let (mut base, mut text, mut items) = (start.clone(), String::new(), Vec::new());
        move |operation| {
            match (operation, &base) {
                (Get(Content::Text(got)), Content::Text(base)) => {
                    return got.strip_prefix(&**base) == Some(&text);
                }
                (Get(Content::List(got)), Content::List(base)) => {
                    return got.strip_prefix(&**base) == Some(&items);
                }
                (Get(got), base) => return got == base,
                (Append(Content::Text(suffix)), _) => text += suffix,
                (Append(Content::List(suffix)), _) => items.extend_from_slice(suffix),
                (Put(content) | Append(content), _) => {
                    base = content.clone();
                    text.clear();
                    items.clear();
                }
            }
            true
        }
    }

    /// Shrinks the state space by merging all contents that no get can observe, even after appends,
    /// into the single state `Unseen`.
    fn focus(&self, calls: &[Call<KvOperation>]) -> Option<Self> {
        let seen = (self.content_type != ContentType::Whole).then(|| longest_get_results(calls))?;
        Some(Kv { content_type: self.content_type, seen: Some(seen) })
    }

    fn lost(&self, state: &Content) -> usize {
        usize::from(*state == Content::Unseen)
    }

    fn is_read(&self, operation: &KvOperation) -> bool {
        matches!(operation, Get(_))
    }

    fn overwrites(&self, operation: &KvOperation) -> bool {
        matches!(operation, Put(_))
    }

    fn is_unconditional(&self, operation: &KvOperation) -> bool {
        !self.is_read(operation)
    }

    fn returns_state(&self, operation: &KvOperation) -> bool {
        self.is_read(operation)
    }

    /// A get after a put starts with the put's value, and a get after an append contains the
    /// appended value.
    fn observes(&self, observer: &KvOperation, mutator: &KvOperation) -> bool {
        match (observer, mutator) {
            (Get(got), Put(put)) => got.starts_with(put),
            (Get(got), Append(appended)) => got.contains(appended),
            _ => false,
        }
    }

    /// An indeterminate put or append can be dropped if no get result shows its value. In that case
    /// no get can lie between that operation and the next put, so no result depends on it.
    fn unneeded(&self, calls: &[Call<KvOperation>]) -> Vec<bool> {
        let gets: Vec<KvOperation> = match self.content_type {
            ContentType::Whole => calls.iter().map(|call| call.operation.clone()).collect(),
            // Gets whose result is a prefix of another result can be skipped, because the longer
            // result contains everything that they contain.
            ContentType::Text | ContentType::List => {
                longest_get_results(calls).iter().cloned().map(Get).collect()
            }
        };
        let seen = |operation| gets.iter().any(|get| self.observes(get, operation));
        calls.iter().map(|call| call.ret == NEVER && !seen(&call.operation)).collect()
    }

    fn diagnose(&self, case: &Case<'_, KvOperation>) -> Option<ProvenCause> {
        self.proven_cause(case)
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
            Content::Whole(value) => history.values().get(*value).to_string(),
            Content::Text(text) => format!("{text:?}"),
            Content::List(items) => {
                Value::list(items.iter().map(|&item| history.values().get(item))).to_string()
            }
            Content::Unseen => "a value that no get returned".to_owned(),
        }
    }
}
