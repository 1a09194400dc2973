//! Reads a history of transactions from a file. Supports the EDN and JSON of Jepsen and Elle,
//! Rashomon's own histories, and the `r(key,value,session,transaction)` text format of other
//! checkers.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use rustc_hash::FxHashSet;

use super::error::{InvalidHistory, TransactionsError};
use super::fast_parser::{FastParser, Scanned};
use super::history::{History, Op, OpKind};
use super::history_builder::{HistoryBuilder, parse_int, parse_plain_int};
use crate::history::operation::{self, OpId, Operation, Outcome, Place};
use crate::history::outline::MAX_OUTLINED_LINE;
use crate::history::read::{ReadOptions, load_file, load_reader};
use crate::history::value::Value;
use crate::history::value::intern::ValueId;
use crate::transactions::versions::predicate_reads::PredicateRead;

/// Reads the transactions of a file.
///
/// Accepts the formats of [`history`](crate::history), where an operation's value is a list of `[f
/// key value]` and `f` is `r`, `w` or `append`. Also accepts lines of
/// `r(key,value,session,transaction)` and `w(…)`, in which 0 is the initial value and transaction
/// -1 is an aborted transaction.
///
/// # Errors
///
/// Returns `TransactionsError` if the file cannot be read, is malformed, or contains anything
/// other than transactions. The error names the line.
pub fn read_file(path: &Path) -> Result<History, TransactionsError> {
    let name = path.display().to_string();
    if let Some(history) = scan_file(path) {
        return Ok(history);
    }
    let mut head = Vec::new();
    let peeked = File::open(path).and_then(|file| file.take(4096).read_to_end(&mut head));
    match (peeked.is_ok() && is_compact_text(&head)).then(|| std::fs::read(path)) {
        Some(Ok(bytes)) => with_file_name(&name, read_compact_text(&bytes)),
        _ => with_file_name(
            &name,
            convert_to_transactions(&load_file(path, UNKEYED_READ_OPTIONS)?.history),
        ),
    }
}

/// Fast path for reading a file with one event per line and only common syntax. Returns `None` if
/// the file needs the general parser or contains no transactions.
///
/// The result omits the events of named processes, such as recorded crashes. To get a verdict that
/// includes them, use [`Spec::check_file`](crate::verdict::spec::Spec::check_file).
pub fn scan_file(path: &Path) -> Option<History> {
    scan(path).map(|scanned| scanned.transactions)
}

/// Like [`scan_file`], but also returns the outline of the history.
pub(crate) fn scan(path: &Path) -> Option<Scanned> {
    // Scanning a pipe would consume the input that the general reader needs.
    let file = path.is_file().then(|| File::open(path))?.ok()?;
    read_with_fast_parser(file, &path.display().to_string())
}

/// Options for loading a history of transactions. Keys appear inside each transaction, so an
/// event's value must not be parsed as a `[key value]` pair.
const UNKEYED_READ_OPTIONS: ReadOptions =
    ReadOptions { format: None, keyed: Some(false), share: None };

/// Number of bytes to read at a time.
const CHUNK_BYTES: usize = 4 << 20;

/// Reads `file` with the fast parser. Returns `None` if it needs the general parser.
fn read_with_fast_parser(mut file: impl Read, name: &str) -> Option<Scanned> {
    let mut fill = |chunk: &mut _| file.by_ref().take(CHUNK_BYTES as u64).read_to_end(chunk).ok();
    let mut chunk = Vec::new();
    let mut read = fill(&mut chunk)?;
    let mut parser = FastParser::for_file(&chunk, name)?;
    while read > 0 {
        let complete_len = memchr::memrchr(b'\n', &chunk).map_or(0, |newline| newline + 1);
        parser.parse_lines(&chunk[..complete_len])?;
        chunk.drain(..complete_len);
        if chunk.len() > MAX_OUTLINED_LINE {
            return None;
        }
        read = fill(&mut chunk)?;
    }
    parser.parse_lines(&chunk)?;
    parser.finish()
}

/// Reads transactions from memory. `name` is used in error messages.
///
/// # Errors
///
/// Same as [`read_file`].
pub fn read_bytes(bytes: &[u8], name: &str) -> Result<History, TransactionsError> {
    if is_compact_text(bytes) {
        return with_file_name(name, read_compact_text(bytes));
    }
    if let Some(scanned) = read_with_fast_parser(bytes, name) {
        return Ok(scanned.transactions);
    }
    let loaded = load_reader(bytes, name, UNKEYED_READ_OPTIONS)?;
    with_file_name(name, convert_to_transactions(&loaded.history))
}

fn with_file_name(
    name: &str,
    read: Result<History, InvalidHistory>,
) -> Result<History, TransactionsError> {
    read.map_err(|refusal| TransactionsError::Refused { file: name.to_owned(), refusal })
}

impl History {
    /// Converts an already loaded history to a history of transactions.
    ///
    /// # Errors
    ///
    /// Returns [`InvalidHistory`] if an operation is not a transaction, if a completion lists
    /// different reads and writes than its invocation, or if an element is added to a set twice.
    pub fn from_operations(history: &operation::History) -> Result<Self, InvalidHistory> {
        convert_to_transactions(history)
    }

    /// Returns whether `history` consists of transactions, that is, whether the value of its first
    /// non-empty operation is a list of micro-operations. An `init` operation sets the initial
    /// state and is skipped.
    pub fn is_transactional(history: &operation::History) -> bool {
        let mut builder = HistoryBuilder::default();
        let does_something = |operation: &Operation<'_>| {
            let is_empty = operation.input().as_list().is_some_and(<[Value]>::is_empty);
            operation.f() != "init" && !is_empty
        };
        history.operations().find(does_something).is_some_and(|first| {
            record_operations(history, first.input_id(), false, &mut builder)
                && !builder.ops.is_empty()
        })
    }
}

/// Finds the operation of `history` that completed on `line`, or was invoked there if it has no
/// completion. This maps a [`Transaction::line`](super::history::Transaction::line) back to an operation.
pub(crate) fn operation_at(history: &operation::History, line: u32) -> Option<OpId> {
    history.operations().find(|it| transaction_line(*it) == line).map(|operation| operation.id())
}

/// Finds the operation of `history` that is the transaction at `index` of `transactions`. Unlike
/// [`operation_at`], it tells apart transactions on the same line, as merged files have.
pub(crate) fn operation_of(
    history: &operation::History,
    transactions: &History,
    index: usize,
) -> Option<OpId> {
    let line = transactions.txns.get(index)?.line;
    let earlier = transactions.txns[..index].iter().filter(|txn| txn.line == line).count();
    let is_init = |it: &Operation<'_>| it.f() == "init" && it.outcome() == Outcome::Ok;
    let on_line = history.operations().filter(|it| transaction_line(*it) == line && !is_init(it));
    let mut on_line = Vec::from_iter(on_line);
    crate::common::sort::by_key(&mut on_line, |operation| {
        operation.return_place().map_or(u32::MAX, |place| place.event)
    });
    on_line.get(earlier).map(|operation| operation.id())
}

fn transaction_line(operation: Operation<'_>) -> u32 {
    operation.return_place().unwrap_or_else(|| operation.call_place()).effective_line()
}

/// Returns the operations `ids` of `history`, and all others that read or write one of their keys.
pub(crate) fn operations_sharing_keys(
    history: &operation::History,
    transactions: &History,
    ids: &[OpId],
) -> Vec<OpId> {
    let mut lines: FxHashSet<u32> =
        ids.iter().map(|id| transaction_line(history.operation(*id))).collect();
    let all = || (0..).zip(&transactions.txns).map(|(id, txn)| (txn.line, transactions.ops_of(id)));
    let given = all().filter(|(line, _)| lines.contains(line));
    let keys: FxHashSet<u32> = given.flat_map(|(_, ops)| ops).map(|op| op.key).collect();
    let sharing = all().filter(|(_, ops)| ops.iter().any(|op| keys.contains(&op.key)));
    lines.extend(sharing.map(|(line, _)| line));
    let operations = history.operations().filter(|it| lines.contains(&transaction_line(*it)));
    operations.map(|operation| operation.id()).collect()
}

/// An invocation or a completion.
enum EventKind {
    Invocation,
    Completion,
}

fn convert_to_transactions(history: &operation::History) -> Result<History, InvalidHistory> {
    let mut events = Vec::with_capacity(2 * history.len());
    for operation in history.operations().filter(|it| !is_repeated_init(history, *it)) {
        events.push((operation.call_place().event, EventKind::Invocation, operation.id()));
        if let Some(place) = operation.return_place() {
            events.push((place.event, EventKind::Completion, operation.id()));
        }
    }
    events.sort_unstable_by_key(|(event, ..)| *event);
    let mut builder = HistoryBuilder::default();
    builder.quoted_keys = quoted_keys(history);
    for (_, event, id) in events {
        let operation = history.operation(id);
        let (value, place, time, is_ok) = match event {
            EventKind::Invocation => {
                (operation.input_id(), operation.call_place(), operation.call_time(), false)
            }
            EventKind::Completion => {
                let place = operation.return_place().unwrap_or(Place { line: 0, event: 0 });
                let is_ok = operation.outcome() == Outcome::Ok;
                let has_result = is_ok
                    && (operation.output_id() != ValueId::NIL
                        || has_reads(history, operation.input_id()));
                let value = if has_result { operation.output_id() } else { operation.input_id() };
                (value, place, operation.return_time(), is_ok)
            }
        };
        builder.ops.clear();
        let is_init = operation.f() == "init";
        if is_init {
            record_init(&operation.input(), &mut builder);
        }
        // An `init` that succeeded sets the state before all transactions. Any other may not have
        // taken effect, like a transaction with that outcome.
        if is_init && operation.outcome() == Outcome::Ok {
            builder.history.initial.extend(builder.ops.iter().map(|op| (op.key, op.datum)));
            continue;
        }
        if !is_init && !record_operations(history, value, is_ok, &mut builder) {
            let value = history.values().get(value);
            return Err(InvalidHistory::NotATransaction { place, value });
        }
        let (process, line) = (operation.process(), place.effective_line());
        match event {
            EventKind::Invocation => builder.record_invocation(process, time, line),
            EventKind::Completion => {
                builder.record_completion(process, operation.outcome(), time, line)?;
            }
        }
    }
    builder.history.lacks_invocations = history.lacks_invocations;
    if history.lacks_invocations {
        match &history.recorded_processes {
            Some(recorded) => builder.restore_sessions(recorded),
            None => builder.history.lacks_sessions = true,
        }
    }
    builder.finish(!history.lacks_invocations)
}

/// Returns whether `operation` is an unsuccessful attempt at an `init`, for which another attempt
/// stands: one that succeeded, or else the first that may have.
fn is_repeated_init(history: &operation::History, operation: Operation<'_>) -> bool {
    let rank =
        |it: Operation<'_>| (it.outcome() != Outcome::Ok, it.outcome() == Outcome::Fail, it.call());
    let is_same = |it: &Operation<'_>| it.f() == "init" && it.input_id() == operation.input_id();
    operation.f() == "init"
        && operation.outcome() != Outcome::Ok
        && history.operations().filter(is_same).any(|it| rank(it) < rank(operation))
}

/// Returns the integers that some step uses in quotes as its key.
fn quoted_keys(history: &operation::History) -> FxHashSet<i64> {
    let values = history.values();
    let steps = history.operations().flat_map(|it| values.items(it.input_id()).unwrap_or_default());
    steps
        .filter_map(|step| parse_plain_int(values.text(*values.items(*step)?.get(1)?)?.as_bytes()))
        .collect()
}

/// Records the entries of the map `value` as writes.
fn record_init(value: &Value, builder: &mut HistoryBuilder) {
    let Value::Map(pairs) = value else { return };
    for (key, value) in pairs.iter() {
        let (key, datum) = (builder.map_key_id(key), builder.history.data.datum(value));
        builder.push_op(key, OpKind::Write, datum);
    }
}

/// Records a predicate read. Returns `false` if its result, `found`, is not a map.
fn record_predicate_read(
    predicate: &Value,
    found: &Value,
    is_ok: bool,
    builder: &mut HistoryBuilder,
) -> bool {
    if !is_ok {
        builder.push_op(0, OpKind::ReadPredicate, 0);
        return true;
    }
    let pairs = match found {
        Value::Map(pairs) => &**pairs,
        _ if found.is_nil() || found.as_list().is_some_and(<[_]>::is_empty) => &[],
        _ => return false,
    };
    let pair = |(key, value): &(Value, Value)| {
        (builder.map_key_id(key), builder.history.data.datum(value))
    };
    let found = pairs.iter().map(pair).collect();
    builder.history.predicate_reads.push(PredicateRead::new(predicate, found));
    let last = builder.history.predicate_reads.len() - 1;
    builder.push_op(0, OpKind::ReadPredicate, last as i64);
    true
}

/// Returns whether any of `steps` reads, so that the transaction needs a result.
fn has_reads(history: &operation::History, steps: ValueId) -> bool {
    let values = history.values();
    let is_read = |step: &ValueId| {
        let f = values.items(*step).and_then(|step| values.text(*step.first()?));
        f.is_some_and(|f| f.eq_ignore_ascii_case("r") || f.eq_ignore_ascii_case("rp"))
    };
    values.items(steps).unwrap_or_default().iter().any(is_read)
}

/// Parses `value` as a list of `[f key value]` micro-operations, and adds them to the current
/// transaction. Returns `false` if `value` has another form.
fn record_operations(
    history: &operation::History,
    value: ValueId,
    is_ok: bool,
    builder: &mut HistoryBuilder,
) -> bool {
    let values = history.values();
    let Some(items) = values.items(value) else { return false };
    items.iter().all(|item| {
        let Some([f, arguments @ ..]) = values.items(*item) else { return false };
        let Some(f) = values.text(*f) else { return false };
        let names = ["r", "w", "append", "add", "insert", "delete", "rp"];
        let Some(f) = names.into_iter().find(|name| name.eq_ignore_ascii_case(f)) else {
            return false;
        };
        let (key, value) = match *arguments {
            [key, value] => (values.get(key), value),
            [key, value, version] if matches!(f, "r" | "w") => {
                let key = values.get(key);
                if let Value::Int(version) = values.get(version) {
                    builder.record_version(&key, &values.get(value), version);
                }
                (key, value)
            }
            // Elle writes `[:r x]` for a read of nil.
            [key] if matches!(f, "r" | "delete") => (values.get(key), ValueId::NIL),
            _ => return false,
        };
        if f == "rp" {
            return record_predicate_read(&key, &values.get(value), is_ok, builder);
        }
        let key = match key {
            Value::Int(key) => builder.int_key_id(key),
            key => builder.key_id(&key),
        };
        let mut datum = |value: &ValueId| builder.history.data.datum(&values.get(*value));
        let (kind, datum) = match f {
            "r" if !is_ok => (OpKind::ReadUnknown, 0),
            "r" if value == ValueId::NIL => (OpKind::ReadInitial, 0),
            "r" => match values.items(value) {
                Some(elements) => {
                    let elements: Vec<_> = elements.iter().map(datum).collect();
                    builder.push_list_read(key, &elements);
                    return true;
                }
                None => (OpKind::Read, datum(&value)),
            },
            "append" => (OpKind::Append, datum(&value)),
            "add" => (OpKind::Add, datum(&value)),
            "delete" => (OpKind::Write, datum(&ValueId::NIL)),
            _ => (OpKind::Write, datum(&value)),
        };
        builder.push_op(key, kind, datum);
        true
    })
}

/// Returns whether `bytes` starts with `r(` or `w(`, as histories in the compact text format do.
pub(crate) fn is_compact_text(bytes: &[u8]) -> bool {
    matches!(bytes.trim_ascii_start(), [b'r' | b'w', b'(', ..])
}

/// Reads lines of `r(key,value,session,transaction)`. The operations of a transaction need not be
/// adjacent. A session's transactions are ordered by their first lines.
pub(crate) fn read_compact_text(bytes: &[u8]) -> Result<History, InvalidHistory> {
    struct ParsedTxn {
        session: u64,
        line: u32,
        is_committed: bool,
        ops: Vec<Op>,
    }
    let mut txns: Vec<ParsedTxn> = Vec::new();
    let mut ids = rustc_hash::FxHashMap::default();
    let mut builder = HistoryBuilder::default();
    for (line, text) in (1..).zip(bytes.split(|byte| *byte == b'\n')) {
        let text = text.trim_ascii();
        if text.is_empty() {
            continue;
        }
        let syntax_error =
            || InvalidHistory::NotText { line, found: String::from_utf8_lossy(text).into_owned() };
        let (f, [key, value, session, txn]) = parse_compact_line(text).ok_or_else(syntax_error)?;
        let key = builder.int_key_id(key);
        let kind = match (f, value) {
            (b'r', 0) => OpKind::ReadInitial,
            (b'r', _) => OpKind::Read,
            _ => OpKind::Write,
        };
        let fresh = txns.len();
        let id = if txn < 0 { fresh } else { *ids.entry((session, txn)).or_insert(fresh) };
        if id == fresh {
            let session = session.cast_unsigned();
            txns.push(ParsedTxn { session, line, is_committed: txn >= 0, ops: Vec::new() });
        }
        txns[id].ops.push(Op { key, kind, datum: value });
    }
    // A read of 0 is recorded as a read of nil, so repeated writes of 0 must be deletes.
    let is_reset = |op: &Op| op.kind == OpKind::Write && op.datum == 0;
    let mut resets = vec![0u32; builder.history.keys.len()];
    for op in txns.iter().flat_map(|txn| &txn.ops).filter(|op| is_reset(op)) {
        resets[op.key as usize] += 1;
    }
    let ops = txns.iter_mut().flat_map(|txn| &mut txn.ops);
    for op in ops.filter(|op| is_reset(op) && resets[op.key as usize] > 1) {
        op.datum = builder.history.data.datum(&Value::Nil);
    }
    for txn in txns {
        builder.ops.extend(txn.ops);
        let outcome = if txn.is_committed { Outcome::Ok } else { Outcome::Fail };
        builder.record_untimed_transaction(txn.session, outcome, txn.line);
    }
    builder.finish(false)
}

/// Parses a line such as `r(key,value,session,transaction)` into its letter (`r` or `w`) and its
/// four numbers.
fn parse_compact_line(text: &[u8]) -> Option<(u8, [i64; 4])> {
    let (&f, rest) = text.split_first()?;
    let inside = rest.strip_prefix(b"(")?.strip_suffix(b")")?;
    let mut numbers =
        inside.split(|byte| *byte == b',').map(|number| parse_int(number.trim_ascii()));
    let four = [numbers.next()??, numbers.next()??, numbers.next()??, numbers.next()??];
    (matches!(f, b'r' | b'w') && numbers.next().is_none()).then_some((f, four))
}
