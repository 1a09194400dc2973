//! Reading transactions: Jepsen's and Elle's EDN and JSON, our own recordings, and the short text
//! form of other checkers.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use super::error::{Refusal, TransactionsError};
use super::history::{Act, History, Op};
use super::predicate::Matching;
use super::recorder::{Recorder, int};
use super::scan::Scanner;
use crate::history::{
    self, MAX_LINE, OpId, Outcome, Place, ReadOptions, Value, ValueId, load_reader,
};

/// Reads the transactions of a file.
///
/// Formats are those of [`history`](crate::history), where an operation's value is a list of
/// `[f key value]`, with `f` one of `r`, `w` and `append`; and lines of
/// `r(key,value,session,transaction)` and `w(…)`, in which 0 is the initial value and transaction
/// -1 stands for one that aborted.
///
/// ```no_run
/// use rashomon_checker::transactions::{Options, check, read_file};
///
/// let history = read_file("history.edn".as_ref())?;
/// println!("{}", check(&history, &Options::default()));
/// # Ok::<(), rashomon_checker::transactions::TransactionsError>(())
/// ```
///
/// # Errors
///
/// [`TransactionsError`] when the file cannot be read, is malformed, or holds something else than
/// transactions; it names the line.
pub fn read_file(path: &Path) -> Result<History, TransactionsError> {
    let name = path.display().to_string();
    if let Some(history) = scan_file(path) {
        return Ok(history);
    }
    let mut head = Vec::new();
    let peeked = File::open(path).and_then(|file| file.take(4096).read_to_end(&mut head));
    match (peeked.is_ok() && is_text(&head)).then(|| std::fs::read(path)) {
        Some(Ok(bytes)) => refused(&name, read_text(&bytes)),
        _ => refused(&name, from(&history::load_file(path, OPTIONS)?.history)),
    }
}

/// Reads a file that has an event a line and nothing unusual, in a fraction of the time that other files take.
/// `None` if it is another one, or holds no transactions.
pub fn scan_file(path: &Path) -> Option<History> {
    File::open(path).ok().and_then(scan).filter(|history| !history.is_empty())
}

/// Keys of single operations mean nothing here.
const OPTIONS: ReadOptions = ReadOptions { format: None, keyed: Some(false), share: None };

/// How much of a file is held at a time.
const PIECE_BYTES: usize = 4 << 20;

/// Reads plain lines; `None` if some other reader must look at them.
fn scan(mut file: impl Read) -> Option<History> {
    let mut scanner = Scanner::default();
    let mut piece = Vec::new();
    loop {
        let read = file.by_ref().take(PIECE_BYTES as u64).read_to_end(&mut piece).ok()?;
        let newline = memchr::memrchr(b'\n', &piece).map_or(0, |newline| newline + 1);
        let whole = if read == 0 { piece.len() } else { newline };
        scanner.take(&piece[..whole])?;
        if read == 0 {
            return scanner.recorder.finish(true).ok();
        }
        piece.drain(..whole);
        if piece.len() > MAX_LINE {
            return None;
        }
    }
}

/// Reads transactions from memory; `name` is for messages.
///
/// # Errors
///
/// As [`read_file`].
pub fn read_bytes(bytes: &[u8], name: &str) -> Result<History, TransactionsError> {
    if is_text(bytes) {
        return refused(name, read_text(bytes));
    }
    if let Some(history) = scan(bytes) {
        return Ok(history);
    }
    let loaded = load_reader(bytes, name, OPTIONS)?;
    refused(name, from(&loaded.history))
}

fn refused(name: &str, read: Result<History, Refusal>) -> Result<History, TransactionsError> {
    read.map_err(|refusal| TransactionsError::Refused { file: name.to_owned(), refusal })
}

impl History {
    /// The transactions of a history that was loaded already.
    ///
    /// # Errors
    ///
    /// [`Refusal`] if an operation is no transaction, an answer does not repeat what was asked, or
    /// one value is written twice.
    pub fn from_operations(history: &history::History) -> Result<Self, Refusal> {
        from(history)
    }

    /// Whether the operations are transactions, by the first that does something: its value is a list of
    /// operations. An `init` tells the state before.
    pub fn is_transactional(history: &history::History) -> bool {
        let mut recorder = Recorder::default();
        let does_something = |operation: &history::Operation<'_>| {
            let is_empty = operation.input().as_list().is_some_and(<[Value]>::is_empty);
            operation.f() != "init" && !is_empty
        };
        history.operations().find(does_something).is_some_and(|first| {
            operations(history, first.input_id(), false, &mut recorder) && !recorder.ops.is_empty()
        })
    }
}

/// The operation of a general history that is this transaction, by the line of its end as
/// [`Transaction::line`](super::Transaction::line) has it.
pub fn operation_at(history: &history::History, line: u32) -> Option<OpId> {
    let has_line = |place: Place| place.any_line() == line;
    let is_it = |operation: &history::Operation<'_>| {
        operation.return_place().map_or_else(|| has_line(operation.call_place()), has_line)
    };
    history.operations().find(is_it).map(|operation| operation.id())
}

/// An invocation or a completion.
enum Event {
    Call,
    End,
}

fn from(history: &history::History) -> Result<History, Refusal> {
    let mut events = Vec::with_capacity(2 * history.len());
    for operation in history.operations() {
        events.push((operation.call_place().event, Event::Call, operation.id()));
        if let Some(place) = operation.return_place() {
            events.push((place.event, Event::End, operation.id()));
        }
    }
    events.sort_unstable_by_key(|(event, ..)| *event);
    let mut recorder = Recorder::default();
    for (_, event, id) in events {
        let operation = history.operation(id);
        let (value, place, time, is_ok) = match event {
            Event::Call => {
                (operation.input_id(), operation.call_place(), operation.call_time(), false)
            }
            Event::End => {
                let place = operation.return_place().unwrap_or(Place { line: 0, event: 0 });
                let is_ok = operation.outcome() == Outcome::Ok;
                let value = if is_ok { operation.output_id() } else { operation.input_id() };
                (value, place, operation.return_time(), is_ok)
            }
        };
        recorder.ops.clear();
        if operation.f() == "init" {
            // What it asks for is there before everything else.
            initial(&operation.input(), &mut recorder);
            continue;
        }
        if !operations(history, value, is_ok, &mut recorder) {
            let value = history.values().get(value);
            return Err(Refusal::NotATransaction { place, value });
        }
        let process = operation.process();
        match event {
            // Pairing was checked before.
            Event::Call => recorder.invoke(process, time, place.any_line()).unwrap_or(()),
            Event::End => {
                recorder
                    .complete(process, operation.outcome(), time, place.any_line())
                    .unwrap_or(Ok(()))?;
            }
        }
    }
    recorder.finish(true)
}

/// Takes a map as the state before the first transaction.
fn initial(value: &Value, recorder: &mut Recorder) {
    let Value::Map(pairs) = value else { return };
    for (key, value) in pairs.iter() {
        let (key, datum) = (recorder.key(key), recorder.history.data.datum(value));
        recorder.history.initial.insert(key, datum);
    }
}

/// Takes a read by predicate.
fn matching(predicate: &Value, found: &Value, is_ok: bool, recorder: &mut Recorder) {
    if !is_ok {
        return recorder.push(0, Act::ReadUnknown, 0);
    }
    let pairs = if let Value::Map(pairs) = found { &**pairs } else { &[] };
    let pair =
        |(key, value): &(Value, Value)| (recorder.key(key), recorder.history.data.datum(value));
    let found = pairs.iter().map(pair).collect();
    recorder.history.matchings.push(Matching { predicate: predicate.clone(), found });
    let last = recorder.history.matchings.len() - 1;
    recorder.push(0, Act::ReadMatching, last as i64);
}

/// Takes a value as a list of `[f key value]`; false if it is none.
fn operations(
    history: &history::History,
    value: ValueId,
    is_ok: bool,
    recorder: &mut Recorder,
) -> bool {
    let values = history.values();
    let Some(items) = values.items(value) else { return false };
    items.iter().all(|item| {
        let Some([f, arguments @ ..]) = values.items(*item) else { return false };
        let Some(Value::Text(f)) = values.atom(*f) else { return false };
        let names = ["r", "w", "append", "add", "insert", "delete", "rp"];
        let Some(f) = names.into_iter().find(|name| name.eq_ignore_ascii_case(f)) else {
            return false;
        };
        let (key, value) = match *arguments {
            [key, value] => (values.get(key), value),
            [key, value, version] if matches!(f, "r" | "w") => {
                let key = values.get(key);
                if let Value::Int(version) = values.get(version) {
                    recorder.version(&key, &values.get(value), version);
                }
                (key, value)
            }
            // Elle writes `[:r x]` for a read of nil.
            [key] if matches!(f, "r" | "delete") => (values.get(key), ValueId::NIL),
            _ => return false,
        };
        if f == "rp" {
            matching(&key, &values.get(value), is_ok, recorder);
            return true;
        }
        let key = match key {
            Value::Int(key) => recorder.int_key(key),
            key => recorder.key(&key),
        };
        let mut datum = |value: &ValueId| recorder.history.data.datum(&values.get(*value));
        let (act, datum) = match f {
            "r" if !is_ok => (Act::ReadUnknown, 0),
            "r" if value == ValueId::NIL => (Act::ReadInitial, 0),
            "r" => match values.items(value) {
                Some(elements) => {
                    let elements: Vec<_> = elements.iter().map(datum).collect();
                    recorder.push_list(key, &elements);
                    return true;
                }
                None => (Act::Read, datum(&value)),
            },
            "append" => (Act::Append, datum(&value)),
            "add" => (Act::Add, datum(&value)),
            _ => (Act::Write, datum(&value)),
        };
        recorder.push(key, act, datum);
        true
    })
}

/// Whether a file begins as the text form does.
fn is_text(bytes: &[u8]) -> bool {
    matches!(bytes.trim_ascii_start(), [b'r' | b'w', b'(', ..])
}

/// Reads lines of `r(key,value,session,transaction)`. The operations of one transaction need not
/// follow each other; a session's transactions are ordered by their first lines.
fn read_text(bytes: &[u8]) -> Result<History, Refusal> {
    struct Begun {
        session: u64,
        line: u32,
        is_committed: bool,
        ops: Vec<Op>,
    }
    let mut begun: Vec<Begun> = Vec::new();
    let mut ids = rustc_hash::FxHashMap::default();
    let mut recorder = Recorder::default();
    for (line, text) in (1..).zip(bytes.split(|byte| *byte == b'\n')) {
        let text = text.trim_ascii();
        if text.is_empty() {
            continue;
        }
        let not_text =
            || Refusal::NotText { line, found: String::from_utf8_lossy(text).into_owned() };
        let (f, [key, value, session, txn]) = operation(text).ok_or_else(not_text)?;
        let key = recorder.int_key(key);
        let act = match (f, value) {
            (b'r', 0) => Act::ReadInitial,
            (b'r', _) => Act::Read,
            _ => Act::Write,
        };
        let fresh = begun.len();
        let id = if txn < 0 { fresh } else { *ids.entry((session, txn)).or_insert(fresh) };
        if id == fresh {
            let session = session.cast_unsigned();
            begun.push(Begun { session, line, is_committed: txn >= 0, ops: Vec::new() });
        }
        begun[id].ops.push(Op { key, act, datum: value });
    }
    for txn in begun {
        recorder.ops.extend(txn.ops);
        let outcome = if txn.is_committed { Outcome::Ok } else { Outcome::Fail };
        recorder.untimed(txn.session, outcome, txn.line);
    }
    recorder.finish(false)
}

/// A letter and the four numbers in brackets after it.
fn operation(text: &[u8]) -> Option<(u8, [i64; 4])> {
    let (&f, rest) = text.split_first()?;
    let inside = rest.strip_prefix(b"(")?.strip_suffix(b")")?;
    let mut numbers = inside.split(|byte| *byte == b',').map(|number| int(number.trim_ascii()));
    let four = [numbers.next()??, numbers.next()??, numbers.next()??, numbers.next()??];
    (matches!(f, b'r' | b'w') && numbers.next().is_none()).then_some((f, four))
}
