//! Groups a history by key into writes, reads and final reads. An *object* is the data under one
//! key.
//!
//! Final reads are the reads invoked after a [`FINAL_READS`] event of a non-client process, such as
//! the nemesis. With that event, the producer of the history declares that all faults are healed
//! and all clients have finished. Jepsen has no such event, and instead flags each final read with
//! `:final? true`.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

use indexmap::IndexMap;
use rustc_hash::{FxBuildHasher, FxHashMap};

use super::guarantee::Guarantee;
use super::options::Options;
use crate::history::mismatch;
use crate::history::operation::{self, History, OpId, Operation, Outcome};
use crate::history::value::Value;
use crate::history::value::intern::ValueId;
use crate::model::built_in::NilRead;
use crate::model::objects::keyspace::LIST;
use crate::model::objects::kv::found_nothing;

/// The `f` field of the event that announces the final reads, which follow once all faults are
/// healed and all clients have finished. A non-client process, such as the nemesis, records this
/// event.
pub const FINAL_READS: &str = operation::FINAL_READS;

/// The operations of a history grouped by key, with the keys in order of first use.
#[derive(Debug)]
pub(super) struct ObjectsByKey<'h> {
    pub(super) history: &'h History,
    pub(super) all: Vec<Object<'h>>,
    /// Whether the history marks any final reads.
    pub(super) has_final_reads: bool,
}

/// The data type of a key, inferred from its operations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum DataType {
    /// A single value that each write overwrites.
    Register,
    /// A multi-value register, as in Dynamo: concurrent writes are kept as siblings, and a read
    /// returns a list of them.
    Siblings,
    /// A grow-only collection. If `is_ordered`, all nodes must agree on the order of its elements.
    Collection { is_ordered: bool },
    /// A set from which elements can be removed. Stores differ in what a removal removes.
    SetWithRemovals,
    /// A number that supports addition.
    Counter,
    /// A data type that these checks do not support, with a message that explains why.
    Unsupported(String),
}

impl DataType {
    /// Returns the name of this type in the plural, if no read of it can show a violation of
    /// `guarantee`.
    pub(super) fn hides(&self, guarantee: Guarantee) -> Option<&'static str> {
        use Guarantee::{MonotonicWrites, NoFalseConcurrency, WritesFollowReads};
        let orders_writes = matches!(guarantee, MonotonicWrites | WritesFollowReads);
        let needs_siblings = guarantee == NoFalseConcurrency;
        match self {
            DataType::Register if needs_siblings => Some("registers without siblings"),
            // These keep all values, so reads do not show which write won.
            DataType::Siblings if orders_writes => Some("siblings"),
            DataType::Collection { is_ordered } if orders_writes || needs_siblings => {
                Some(if *is_ordered { "lists" } else { "sets" })
            }
            // A counter's value does not reveal which additions it includes.
            DataType::Counter if guarantee.is_of_sessions() || needs_siblings => Some("counters"),
            _ => None,
        }
    }

    /// Returns whether the clocks can decide what the final value must be.
    pub(super) fn depends_on_clocks(&self) -> bool {
        matches!(self, DataType::Register | DataType::SetWithRemovals)
    }

    pub(super) fn is_set(&self) -> bool {
        matches!(self, DataType::Collection { is_ordered: false } | DataType::SetWithRemovals)
    }
}

/// The operations on one key.
#[derive(Debug)]
pub(super) struct Object<'h> {
    pub(super) key: Option<Value>,
    pub(super) kind: DataType,
    /// The initial value of a register, if it occurs in the history.
    initial: Option<ValueId>,
    /// Successful and indeterminate writes, in invocation order.
    pub(super) writes: Vec<Write>,
    /// Successful and indeterminate removals from a set, in invocation order.
    pub(super) removals: Vec<OpId>,
    /// Writes that definitely had no effect.
    pub(super) failed: Vec<Write>,
    /// Successful reads, in invocation order.
    pub(super) reads: Vec<Read<'h>>,
    /// The failed compare-and-sets, with the values that they observed.
    pub(super) failed_cas: Vec<FailedCas>,
    /// The operations that completed, and returned `false` because they could not take effect.
    pub(super) refusals: Vec<Refusal>,
    /// For each value, the indexes of its writes in `writes`.
    writers: FxHashMap<ValueId, Vec<usize>>,
}

/// The ID and process of an operation, and the positions of its invocation and completion in the
/// history.
#[derive(Clone, Copy, Debug)]
pub(super) struct OperationSpan {
    pub(super) id: OpId,
    pub(super) process: u64,
    pub(super) call: u32,
    /// Position of the completion in the history, or [`NEVER`](crate::history::operation::NEVER) for an
    /// indeterminate operation.
    pub(super) ret: u32,
    pub(super) is_acknowledged: bool,
}

/// An operation that modifies a key.
#[derive(Clone, Debug)]
pub(super) struct Write {
    pub(super) span: OperationSpan,
    /// The value or element written; `NIL` for a delete.
    pub(super) value: ValueId,
    /// The expected value of a compare-and-set.
    pub(super) found: Option<ValueId>,
    /// The amount added to a counter.
    pub(super) amount: i128,
}

impl Write {
    pub(super) fn is_delete(&self) -> bool {
        // An increment without an argument also has a `NIL` value, but its amount is 1.
        self.value == ValueId::NIL && self.amount == 0
    }
}

/// A failed compare-and-set, which may have revealed the current value to its client.
#[derive(Clone, Copy, Debug)]
pub(super) struct FailedCas {
    pub(super) span: OperationSpan,
    /// The observed value (`NIL` if the key was absent), or `None` if the history does not record
    /// it.
    pub(super) seen: Option<ValueId>,
}

/// A compare-and-set that found another value than it expected, or a delete that found nothing.
#[derive(Clone, Copy, Debug)]
pub(super) struct Refusal {
    pub(super) span: OperationSpan,
    /// The value that the compare-and-set expected, or `None` for a delete.
    pub(super) expected: Option<ValueId>,
}

/// A successful read.
#[derive(Clone, Debug)]
pub(super) struct Read<'h> {
    pub(super) span: OperationSpan,
    /// The values returned; at most one for a register.
    pub(super) seen: Cow<'h, [ValueId]>,
    /// The value returned, for a counter.
    pub(super) number: i128,
    pub(super) node: Option<&'h str>,
    pub(super) is_final: bool,
    /// Whether to assume that each process reads from a different node. This applies to Jepsen's
    /// final reads: Jepsen binds each client to one node, but does not record which.
    pub(super) process_identifies_node: bool,
}

impl Read<'_> {
    /// Returns the value read from a register, or `NIL` if the key was absent.
    pub(super) fn value(&self) -> ValueId {
        self.seen.first().copied().unwrap_or(ValueId::NIL)
    }
}

impl<'h> ObjectsByKey<'h> {
    pub(super) fn new(history: &'h History, options: &Options) -> Self {
        let end = history.named_events().iter().find(|event| &*event.f == FINAL_READS);
        let mut keys: IndexMap<Option<ValueId>, Vec<Operation<'h>>, FxBuildHasher> =
            IndexMap::default();
        for operation in history.operations() {
            keys.entry(operation.key_id()).or_default().push(operation);
        }
        let object = |(key, operations): (Option<ValueId>, Vec<Operation<'h>>)| {
            let key = key.map(|key| history.values().get(key));
            // Jepsen's `:final?` flag does not imply that the other clients have finished, so a
            // flagged read counts as final only if it follows the last write to its key.
            let changes = operations.iter().filter(|it| !is_observation(it.f()));
            let last_change = changes
                .map(|it| if it.outcome() == Outcome::Ok { it.ret() } else { it.call() })
                .max();
            let is_final = |operation: Operation<'_>| match end {
                Some(end) => operation.follows(end),
                None => operation.is_flagged() && last_change < Some(operation.call()),
            };
            Object::new(history, key, &operations, options, is_final)
        };
        let all = keys.into_iter().map(object).collect();
        let has_final_reads = end.is_some() || history.operations().any(Operation::is_flagged);
        ObjectsByKey { history, all, has_final_reads }
    }

    /// Returns the reason why no key that was written can show a violation of `guarantee`, if the
    /// reason is their data type or the lack of final reads.
    pub(super) fn why_uncheckable(&self, guarantee: Guarantee) -> Option<String> {
        let written = self.all.iter().filter(|object| !object.writes.is_empty());
        let types: Option<Vec<&str>> = written.map(|object| object.kind.hides(guarantee)).collect();
        if let Some(name) = types.and_then(|types| types.first().copied()) {
            return Some(format!("cannot be checked for {name}"));
        }
        let orders_writes =
            matches!(guarantee, Guarantee::MonotonicWrites | Guarantee::WritesFollowReads);
        (orders_writes && !self.has_final_reads)
            .then(|| "cannot be checked without final reads".to_owned())
    }

    /// Describes an operation, such as `process 3 wrote 5 (line 12)`.
    pub(super) fn describe(&self, id: OpId) -> String {
        format!("{} {}", self.history.operation(id).client(), self.describe_action(id))
    }

    /// Describes an operation without its process, such as `wrote 5 (line 12)`.
    pub(super) fn describe_action(&self, id: OpId) -> String {
        let operation = self.history.operation(id);
        let (input, output) = (operation.input(), operation.output());
        let action = match operation.f() {
            "read" | "get" | "r" => format!("read {output}"),
            "write" | "put" | "w" if input.is_nil() => "deleted the value".to_owned(),
            "write" | "put" | "w" => format!("wrote {input}"),
            "cas" => match input.as_list() {
                Some([expected, new]) => format!("replaced {expected} with {new}"),
                _ => format!("replaced {input}"),
            },
            "append" => format!("appended {input}"),
            "add" => format!("added {input}"),
            "remove" => format!("removed {input}"),
            "delete" => "deleted the value".to_owned(),
            f => format!("performed {f} {input}"),
        };
        let place = operation.return_place().unwrap_or(operation.call_place());
        format!("{action} ({place})")
    }

    /// Explains why the `value` that `read` observed does not identify one write.
    pub(super) fn describe_ambiguous_read(
        &self,
        object: &Object<'_>,
        read: OpId,
        value: ValueId,
    ) -> String {
        let why = match (object.may_predate_writes(value), value) {
            (true, ValueId::NIL) => "it may be the initial value or the result of a delete",
            (true, _) => "it may be the initial value or the result of a write",
            (false, _) => "that value was written more than once",
        };
        format!("{}{}, which is ambiguous: {why}", self.key_prefix(object), self.describe(read))
    }

    /// Explains why `read`, whose value no write explains, cannot be ordered among the writes.
    pub(super) fn describe_unexplained_read(&self, object: &Object<'_>, read: OpId) -> String {
        format!(
            "{}{}, which is neither the initial value nor that of an earlier write, so its age is \
             unknown",
            self.key_prefix(object),
            self.describe(read)
        )
    }

    /// Returns the message prefix `key x: ` for `object`, or an empty string if the history has no
    /// keys.
    pub(super) fn key_prefix(&self, object: &Object<'_>) -> String {
        object
            .key
            .as_ref()
            .map_or(String::new(), |key| format!("key {}: ", crate::history::key_name(key)))
    }

    /// Formats a register value for a message. `NIL` is printed as `nothing`.
    pub(super) fn format_value(&self, value: ValueId) -> String {
        match value {
            ValueId::NIL => "nothing".to_owned(),
            value => self.history.values().get(value).to_string(),
        }
    }
}

impl<'h> Object<'h> {
    fn new(
        history: &'h History,
        key: Option<Value>,
        operations: &[Operation<'h>],
        options: &Options,
        is_final: impl Fn(Operation<'_>) -> bool,
    ) -> Self {
        let kind = infer_data_type(history, operations, options);
        let mut object = Object {
            key,
            initial: options.initial_in(history).filter(|_| kind == DataType::Register),
            kind,
            writes: Vec::new(),
            removals: Vec::new(),
            failed: Vec::new(),
            reads: Vec::new(),
            failed_cas: Vec::new(),
            refusals: Vec::new(),
            writers: FxHashMap::default(),
        };
        let is_supported = !matches!(object.kind, DataType::Unsupported(_));
        for &operation in operations {
            if operation.f() == "remove" {
                let may_have_effect = operation.outcome() != Outcome::Fail;
                object.removals.extend(may_have_effect.then_some(operation.id()));
            } else if is_supported || is_observation(operation.f()) {
                // The final reads of an unsupported key leave the eventual guarantees undecided.
                object.add_operation(history, operation, options, is_final(operation));
            }
        }
        object.postpone_indeterminate_cas();
        crate::common::sort::by_key(&mut object.writes, |write| write.span.call);
        crate::common::sort::by_key(&mut object.removals, |id| history.operation(*id).call());
        crate::common::sort::by_key(&mut object.reads, |read| read.span.call);
        for (index, write) in object.writes.iter().enumerate() {
            object.writers.entry(write.value).or_default().push(index);
        }
        object.normalise_counter_reads(options);
        object
    }

    fn add_operation(
        &mut self,
        history: &'h History,
        operation: Operation<'h>,
        options: &Options,
        is_final: bool,
    ) {
        let span = OperationSpan {
            id: operation.id(),
            process: operation.process(),
            call: operation.call(),
            ret: operation.ret(),
            is_acknowledged: operation.outcome() == Outcome::Ok,
        };
        let values = history.values();
        let is_register = self.kind == DataType::Register;
        let canonical = |value: ValueId| {
            if is_register && means_absent(history, options, value) { ValueId::NIL } else { value }
        };
        if is_observation(operation.f()) {
            let output = operation.output_id();
            let is_uninformative = output == ValueId::NIL && options.nil == NilRead::Unknown;
            if operation.outcome() != Outcome::Ok || is_uninformative {
                return;
            }
            let returns_list = matches!(
                self.kind,
                DataType::Siblings | DataType::Collection { .. } | DataType::SetWithRemovals
            );
            let seen = match values.items(output) {
                Some(items) if returns_list => Cow::Borrowed(items),
                _ if canonical(output) == ValueId::NIL => Cow::Borrowed(&[][..]),
                _ => Cow::Owned(vec![output]),
            };
            let number = operation.output().as_int().map_or(0, i128::from);
            let node = operation.answered_by();
            let process_identifies_node = node.is_none() && operation.is_flagged();
            self.reads.push(Read { span, seen, number, node, is_final, process_identifies_node });
            return;
        }
        let input = operation.input_id();
        let amount = counter_delta(operation);
        let mut write = Write { span, value: input, found: None, amount };
        match (operation.f(), values.items(input)) {
            ("cas", Some(&[expected, new])) => (write.value, write.found) = (new, Some(expected)),
            ("delete", _) => write.value = ValueId::NIL,
            _ => {}
        }
        write.value = canonical(write.value);
        write.found = write.found.map(canonical);
        let is_mismatch = operation.f() == "cas" && operation.output() == Value::Bool(false);
        if is_mismatch && span.is_acknowledged && write.found.is_some()
            || found_nothing(history, operation)
        {
            self.refusals.push(Refusal { span, expected: write.found });
        }
        if operation.outcome() != Outcome::Fail && !is_mismatch {
            self.writes.push(write);
            return;
        }
        if write.found.is_some() {
            self.failed_cas
                .push(FailedCas { span, seen: value_found_by_failed_cas(history, operation) });
        }
        self.failed.push(write);
    }

    /// Moves the invocation of each indeterminate compare-and-set to the earliest position at which
    /// its expected value can exist, because it cannot take effect before that.
    fn postpone_indeterminate_cas(&mut self) {
        let mut awaiting: FxHashMap<ValueId, Vec<usize>> = FxHashMap::default();
        let mut available = BinaryHeap::new();
        for (index, write) in self.writes.iter().enumerate() {
            match write.found {
                Some(found) if !write.span.is_acknowledged && !self.may_predate_writes(found) => {
                    awaiting.entry(found).or_default().push(index);
                }
                _ => available.push(Reverse((write.span.call, index))),
            }
        }
        while !awaiting.is_empty()
            && let Some(Reverse((position, source))) = available.pop()
        {
            for index in awaiting.remove(&self.writes[source].value).unwrap_or_default() {
                let call = &mut self.writes[index].span.call;
                *call = position.max(*call);
                available.push(Reverse((*call, index)));
            }
        }
    }

    /// Rewrites reads of 0 as reads of an absent key if the key may be a counter that is only read,
    /// which looks like a register.
    fn normalise_counter_reads(&mut self, options: &Options) {
        let is_only_read = self.writes.is_empty() && self.failed.is_empty();
        if self.kind != DataType::Register || !is_only_read || options.initial != Value::Int(0) {
            return;
        }
        for read in self.reads.iter_mut().filter(|read| Some(read.value()) == self.initial) {
            read.seen = Cow::Borrowed(&[]);
        }
        self.initial = Some(ValueId::NIL);
    }

    /// Returns whether `value` is the initial value of this register.
    pub(super) fn is_initial(&self, value: ValueId) -> bool {
        self.initial == Some(value)
    }

    /// Returns whether a replica without any of the writes can return `value`: it has the initial
    /// value, or lacks the key. Either state is older than every write.
    pub(super) fn may_predate_writes(&self, value: ValueId) -> bool {
        value == ValueId::NIL || self.is_initial(value)
    }

    /// Returns the indexes of the writes of `value`.
    pub(super) fn writers(&self, value: ValueId) -> &[usize] {
        self.writers.get(&value).map_or(&[], Vec::as_slice)
    }

    /// Returns the indexes of the writes of `value` that were invoked before the history's event at
    /// `position`.
    pub(super) fn writers_before(&self, value: ValueId, position: u32) -> &[usize] {
        let writers = self.writers(value);
        &writers[..writers.partition_point(|write| self.writes[*write].span.call < position)]
    }

    /// Returns, for each node of the cluster, the last of its final reads (the reads made after all
    /// faults are healed).
    pub(super) fn final_reads(&self) -> Vec<&Read<'h>> {
        let mut last: IndexMap<_, &Read<'h>, FxBuildHasher> = IndexMap::default();
        for read in self.reads.iter().filter(|read| read.is_final) {
            last.insert(
                (read.node, read.process_identifies_node.then_some(read.span.process)),
                read,
            );
        }
        last.into_values().collect()
    }

    /// Returns the reason why the writes to this object cannot be followed, if its type is unsupported.
    pub(super) fn unsupported_reason(&self) -> Option<String> {
        match &self.kind {
            DataType::Unsupported(why) => Some(why.clone()),
            DataType::SetWithRemovals => {
                Some("this guarantee cannot be checked for a set with `remove`".to_owned())
            }
            _ => None,
        }
    }
}

pub(super) fn is_read(f: &str) -> bool {
    matches!(f, "read" | "get" | "r")
}

/// Returns whether `f` can be a final read. A listing makes its object unsupported.
fn is_observation(f: &str) -> bool {
    is_read(f) || f == LIST
}

/// Returns whether `value` is another spelling of `nil`, as `""` and `[]` are in the model `kv`.
fn means_absent(history: &History, options: &Options, value: ValueId) -> bool {
    let values = history.values();
    options.is_empty_text_absent()
        && (values.text(value) == Some("") || values.items(value) == Some(&[]))
}

/// Returns the value that a failed compare-and-set found, if its error reports one.
fn value_found_by_failed_cas(history: &History, operation: Operation<'_>) -> Option<ValueId> {
    let error = operation.error()?;
    match mismatch::found_value(error.as_text()?)? {
        "null" | "nil" => Some(ValueId::NIL),
        found => history.values().find(&Value::Int(found.parse().ok()?)),
    }
}

fn counter_delta(operation: Operation<'_>) -> i128 {
    let given = operation.input().as_int().map_or(1, i128::from);
    match operation.f() {
        "add" | "increment" => given,
        "decrement" => -given,
        _ => 0,
    }
}

/// Infers the data type of a key from its initial value, its operations and the results of its reads.
fn infer_data_type(history: &History, operations: &[Operation<'_>], options: &Options) -> DataType {
    let values = history.values();
    let mut usage = OperationUsage {
        stores_lists: options.initial.as_list().is_some(),
        ..OperationUsage::default()
    };
    // A key that is only read gives no hint of its type. If the history increments or decrements
    // other keys, assume that this key is a counter too.
    if operations.iter().all(|it| is_read(it.f())) {
        usage.counts = history.functions().any(|f| matches!(f, "increment" | "decrement"));
    }
    for operation in operations {
        match operation.f() {
            f if is_read(f) && operation.outcome() == Outcome::Ok => {
                usage.text |= operation.output().as_text().is_some();
                usage.list_reads |= values.items(operation.output_id()).is_some()
                    && !means_absent(history, options, operation.output_id());
                usage.numbers |= operation.output().as_int().is_some();
            }
            f if is_read(f) => {}
            "write" | "put" | "w" => {
                usage.writes = true;
                usage.stores_lists |= values.items(operation.input_id()).is_some();
            }
            "cas" => {
                usage.writes = true;
                let new = values.items(operation.input_id()).and_then(<[ValueId]>::last);
                usage.stores_lists |= new.is_some_and(|new| values.items(*new).is_some());
            }
            "delete" => usage.writes = true,
            "append" => {
                usage.appends = true;
                usage.empty_appends |= means_absent(history, options, operation.input_id());
            }
            "add" => usage.adds = true,
            "increment" | "decrement" => usage.counts = true,
            "remove" => usage.removes = true,
            f => {
                return DataType::Unsupported(format!(
                    "this guarantee cannot be checked for the operation `{f}`"
                ));
            }
        }
    }
    // A counter at 0 may be read as `nil`, like an empty set.
    let is_numeric = usage.numbers || (options.initial == Value::Int(0) && !usage.list_reads);
    match usage {
        OperationUsage { removes: true, appends: false, writes: false, counts: false, .. }
            if !usage.numbers && !usage.text =>
        {
            DataType::SetWithRemovals
        }
        OperationUsage { removes: true, .. } => DataType::Unsupported(
            "this guarantee cannot be checked for the operation `remove`".to_owned(),
        ),
        OperationUsage { appends: true, writes: false, adds: false, counts: false, .. }
            if usage.numbers || usage.text || (usage.empty_appends && !usage.list_reads) =>
        {
            DataType::Unsupported(
                "this guarantee can be checked only for `append` to a list, not to a string"
                    .to_owned(),
            )
        }
        OperationUsage { appends: true, writes: false, adds: false, counts: false, .. } => {
            DataType::Collection { is_ordered: true }
        }
        OperationUsage { appends: false, writes: false, adds, counts, .. }
            if counts || (adds && is_numeric) =>
        {
            DataType::Counter
        }
        OperationUsage { adds: true, appends: false, writes: false, .. } => {
            DataType::Collection { is_ordered: false }
        }
        OperationUsage {
            appends: false,
            adds: false,
            counts: false,
            list_reads: true,
            stores_lists: false,
            ..
        } => DataType::Siblings,
        OperationUsage { appends: false, adds: false, counts: false, .. } => DataType::Register,
        _ => DataType::Unsupported(
            "the key mixes operations of different data types, such as write and add".to_owned(),
        ),
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct OperationUsage {
    writes: bool,
    appends: bool,
    empty_appends: bool,
    adds: bool,
    removes: bool,
    counts: bool,
    numbers: bool,
    text: bool,
    list_reads: bool,
    stores_lists: bool,
}
