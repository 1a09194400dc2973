//! Encoding and decoding of a block's payload, which stores a batch of events in columns.

use std::sync::Arc;

use super::END_MARKER;
use super::value::{decode_value, put_value};
use super::varint::{Cursor, DecodeError, put_text, put_varint, unzigzag, zigzag};
use crate::history::event::EventType;
use crate::history::rows::batch::{EventBatch, EventRow, InternTables, InternedProcess};
use crate::history::value::Value;
use crate::history::value::intern::{NameId, ValueId};

const EVENT_TYPES: [EventType; 4] =
    [EventType::Invoke, EventType::Ok, EventType::Fail, EventType::Info];
/// Bit that marks an event of a non-client process, in the column that packs each event's function
/// and type (`what`).
const NAMED_PROCESS_FLAG: u64 = 4;

/// Maximum number of events accepted in a block, 64 times the writer's limit.
const MAX_DECODED_EVENTS: u32 = 1 << 20;

const CONSTANT_COLUMN: u8 = 0;
const PER_ROW_COLUMN: u8 = 1;

/// Encodes `batch` as a block payload.
pub(super) fn encode_block(batch: &EventBatch) -> Vec<u8> {
    let EventBatch { rows, tables, .. } = batch;
    let mut out = Vec::with_capacity(16 * rows.len());
    put_varint(&mut out, tables.names.len() as u64);
    tables.names.iter().for_each(|name| put_text(&mut out, name));
    let mut values = ValueDictionary::new(tables);
    let codes =
        rows.iter().map(|row| [row.key, row.value, row.error].map(|id| values.encode_value(id)));
    let codes: Vec<[u64; 3]> = codes.collect();
    put_varint(&mut out, values.dictionary.len() as u64);
    values.dictionary.iter().for_each(|value| put_value(&mut out, value));
    rows.iter().for_each(|row| put_varint(&mut out, encode_function_and_type(row)));
    put_column(&mut out, delta_encode(rows.iter().map(|row| row.index), u64::MAX));
    put_column(&mut out, rows.iter().map(|row| u64::from(row.time.is_none())));
    put_column(&mut out, delta_encode(rows.iter().filter_map(|row| row.time), 0));
    put_column(&mut out, rows.iter().map(|row| encode_process(row.actor)));
    put_column(&mut out, codes.iter().map(|codes| codes[0]));
    put_column(&mut out, codes.iter().map(|codes| codes[1]));
    put_column(&mut out, rows.iter().map(|row| row.node.map_or(0, |node| 1 + u64::from(node.0))));
    put_column(&mut out, codes.iter().map(|codes| codes[2]));
    out.push(END_MARKER);
    out
}

fn encode_function_and_type(row: &EventRow) -> u64 {
    let named = if row.client().is_some() { 0 } else { NAMED_PROCESS_FLAG };
    let kind = EVENT_TYPES.iter().position(|kind| *kind == row.kind).expect("all kinds are listed");
    u64::from(row.f.0) << 3 | named | kind as u64
}

fn encode_process(actor: InternedProcess) -> u64 {
    match actor {
        InternedProcess::Client(number) => number,
        InternedProcess::Named(name) => u64::from(name.0),
    }
}

fn delta_encode(
    numbers: impl Iterator<Item = u64> + Clone,
    mut last: u64,
) -> impl Iterator<Item = u64> + Clone {
    numbers.map(move |number| {
        let difference = number.wrapping_sub(std::mem::replace(&mut last, number));
        zigzag(difference as i64)
    })
}

fn put_column(out: &mut Vec<u8>, mut numbers: impl Iterator<Item = u64> + Clone) {
    let all = numbers.clone();
    let first = numbers.next().unwrap_or(0);
    if numbers.all(|number| number == first) {
        out.push(CONSTANT_COLUMN);
        put_varint(out, first);
    } else {
        out.push(PER_ROW_COLUMN);
        all.for_each(|number| put_varint(out, number));
    }
}

/// Dictionary of a block's values, except small integers, in order of first use.
struct ValueDictionary<'a> {
    tables: &'a InternTables,
    dictionary: Vec<Value>,
    /// Encoded form of each value, indexed by [`ValueId`], or 0 if the value is not in the
    /// dictionary yet.
    codes: Vec<u64>,
}

impl<'a> ValueDictionary<'a> {
    fn new(tables: &'a InternTables) -> Self {
        let mut codes = vec![0; tables.values.len()];
        codes[ValueId::NIL.0 as usize] = 1;
        ValueDictionary { tables, dictionary: Vec::new(), codes }
    }

    fn encode_value(&mut self, id: ValueId) -> u64 {
        match self.codes.get_mut(id.0 as usize) {
            Some(0) => {}
            Some(code) => return *code,
            None => {
                // An id without a table entry encodes a small integer directly.
                let int = self.tables.values.get(id).as_int().unwrap_or_default();
                return zigzag(int) << 1;
            }
        }
        self.dictionary.push(self.tables.values.get(id));
        let code = (self.dictionary.len() as u64) << 1 | 1;
        self.codes[id.0 as usize] = code;
        code
    }
}

/// Decodes a payload that holds `events` events.
pub(super) fn decode_block(payload: &[u8], events: u32) -> Result<EventBatch, DecodeError> {
    if events > MAX_DECODED_EVENTS {
        return Err(DecodeError("the block has too many events"));
    }
    let mut cursor = Cursor { rest: payload };
    let mut batch = EventBatch::with_capacity(cursor.bounded_count(u64::from(events))?);
    let EventBatch { rows, tables, .. } = &mut batch;
    let names = NameDictionary::decode(&mut cursor, tables)?;
    let mut dictionary = vec![ValueId::NIL];
    for _ in 0..cursor.read_count()? {
        dictionary.push(tables.values.intern(&decode_value(&mut cursor, 0)?));
    }
    for _ in 0..events {
        rows.push(decode_function_and_type(cursor.read_varint()?, &names)?);
    }
    decode_indices_and_times(&mut cursor, rows)?;
    decode_remaining_columns(&mut cursor, rows, &names, |code| match code & 1 {
        0 => Ok(tables.values.intern_int(unzigzag(code >> 1))),
        _ => {
            let dictionary =
                usize::try_from(code >> 1).ok().and_then(|index| dictionary.get(index));
            dictionary.copied().ok_or(DecodeError("a value is missing from the dictionary"))
        }
    })?;
    match cursor.rest {
        [END_MARKER] => Ok(batch),
        _ => Err(DecodeError("the end marker after the last column is missing")),
    }
}

/// Decodes the columns that hold each event's index, whether it has a time, and that time.
fn decode_indices_and_times(
    cursor: &mut Cursor<'_>,
    rows: &mut [EventRow],
) -> Result<(), DecodeError> {
    let mut index = u64::MAX;
    decode_column(cursor, rows.iter_mut(), |row, difference| {
        index = index.wrapping_add(unzigzag(difference) as u64);
        row.index = index;
        Ok(())
    })?;
    decode_column(cursor, rows.iter_mut(), |row, untimed| {
        row.time = (untimed == 0).then_some(0);
        Ok(())
    })?;
    let mut now = 0u64;
    decode_column(cursor, rows.iter_mut().filter(|row| row.time.is_some()), |row, difference| {
        now = now.wrapping_add(unzigzag(difference) as u64);
        row.time = Some(now);
        Ok(())
    })
}

/// Decodes the `process`, `key`, `value`, `node` and `error` columns. `id` converts an encoded
/// value to its interned id.
fn decode_remaining_columns(
    cursor: &mut Cursor<'_>,
    rows: &mut [EventRow],
    names: &NameDictionary,
    mut id: impl FnMut(u64) -> Result<ValueId, DecodeError>,
) -> Result<(), DecodeError> {
    decode_column(cursor, rows.iter_mut(), |row, process| {
        row.actor = match row.actor {
            InternedProcess::Client(_) => InternedProcess::Client(process),
            InternedProcess::Named(_) => InternedProcess::Named(names.get(process)?),
        };
        Ok(())
    })?;
    decode_column(cursor, rows.iter_mut(), |row, code| id(code).map(|key| row.key = key))?;
    decode_column(cursor, rows.iter_mut(), |row, code| id(code).map(|value| row.value = value))?;
    decode_column(cursor, rows.iter_mut(), |row, node| {
        row.node = node.checked_sub(1).map(|node| names.get(node)).transpose()?;
        Ok(())
    })?;
    decode_column(cursor, rows.iter_mut(), |row, code| id(code).map(|error| row.error = error))
}

/// Creates an event from `what`, which packs its function, its type and whether its process is a
/// client. Later columns fill in the other fields.
fn decode_function_and_type(what: u64, names: &NameDictionary) -> Result<EventRow, DecodeError> {
    Ok(EventRow {
        index: 0,
        time: None,
        actor: if what & NAMED_PROCESS_FLAG == 0 {
            InternedProcess::Client(0)
        } else {
            InternedProcess::Named(NameId(0))
        },
        kind: EVENT_TYPES[(what & 3) as usize],
        f: names.get(what >> 3)?,
        node: None,
        key: ValueId::NIL,
        value: ValueId::NIL,
        error: ValueId::NIL,
        line: 0,
    })
}

/// Decodes one column, calling `set` with each event and that event's entry in the column.
#[inline]
fn decode_column<'a>(
    cursor: &mut Cursor<'_>,
    mut rows: impl Iterator<Item = &'a mut EventRow>,
    mut set: impl FnMut(&mut EventRow, u64) -> Result<(), DecodeError>,
) -> Result<(), DecodeError> {
    match cursor.read_byte()? {
        CONSTANT_COLUMN => {
            let number = cursor.read_varint()?;
            rows.try_for_each(|row| set(row, number))
        }
        PER_ROW_COLUMN => rows.try_for_each(|row| set(row, cursor.read_varint()?)),
        _ => Err(DecodeError("a column has an unknown encoding")),
    }
}

/// A block's name dictionary, in stored order.
struct NameDictionary(Vec<NameId>);

impl NameDictionary {
    fn decode(cursor: &mut Cursor<'_>, tables: &mut InternTables) -> Result<Self, DecodeError> {
        let count = cursor.read_count()?;
        let mut names = Vec::with_capacity(count);
        for _ in 0..count {
            let length = cursor.read_varint()?;
            names.push(tables.names.intern(&Arc::from(cursor.read_text(length)?)));
        }
        Ok(NameDictionary(names))
    }

    fn get(&self, index: u64) -> Result<NameId, DecodeError> {
        let known = usize::try_from(index).ok().and_then(|index| self.0.get(index));
        known.copied().ok_or(DecodeError("a name is missing from the dictionary"))
    }
}

#[cfg(test)]
mod tests {
    use rand::{Rng, RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::history::event::{Event, Process};

    fn random_value(rng: &mut impl Rng, depth: usize) -> Value {
        match rng.random_range(0..if depth > 2 { 6 } else { 8 }) {
            0 => Value::Nil,
            1 => Value::Bool(rng.random()),
            2 => Value::Int(rng.random_range(-2..5)),
            3 => Value::Int(rng.random()),
            4 => Value::Number("1/3".into()),
            5 => Value::text("x".repeat(rng.random_range(0..5))),
            6 => Value::list((0..rng.random_range(0..4)).map(|_| random_value(rng, depth + 1))),
            _ => Value::map(
                (0..2).map(|_| (random_value(rng, depth + 1), random_value(rng, depth + 1))),
            ),
        }
    }

    fn random_batch(rng: &mut impl Rng) -> EventBatch {
        let mut batch = EventBatch::with_capacity(0);
        for index in 0..rng.random_range(1..20) {
            let present = |rng: &mut dyn Rng| rng.random_ratio(1, 2);
            let node = present(rng).then(|| "n1".into());
            let error = present(rng).then(|| random_value(rng, 0));
            let event = Event {
                index: if present(rng) { index } else { rng.random() },
                time: present(rng).then(|| rng.random()),
                process: match present(rng) {
                    true => Process::Client(rng.random_range(0..300)),
                    false => Process::nemesis(),
                },
                kind: EVENT_TYPES[rng.random_range(0..4)],
                f: "write".into(),
                key: present(rng).then(|| random_value(rng, 0)),
                value: random_value(rng, 0),
                node,
                error,
                line: 0,
            };
            batch.push((event, true));
        }
        batch
    }

    fn events_of(batch: &EventBatch) -> Vec<Event> {
        batch.rows.iter().map(|row| batch.tables.resolve_event(row)).collect()
    }

    /// A crafted file can have valid checksums, so the decoder must not rely on them.
    #[test]
    #[ignore = "gate"]
    fn corrupt_payloads_never_panic() {
        let mut rng = ChaCha8Rng::seed_from_u64(3);
        let mut accepted = 0;
        for _ in 0..20_000 {
            let batch = random_batch(&mut rng);
            let mut payload = encode_block(&batch);
            let count = batch.rows.len() as u32;
            assert_eq!(events_of(&decode_block(&payload, count).unwrap()), events_of(&batch));
            for _ in 0..rng.random_range(1..4) {
                let at = rng.random_range(0..payload.len());
                match rng.random_range(0..4) {
                    0 => payload[at] = rng.random(),
                    1 => payload.insert(at, [0, 1, 0x7F, 0x80, 0xFF][rng.random_range(0..5)]),
                    2 if payload.len() > 1 => drop(payload.remove(at)),
                    _ => payload.truncate(at + 1),
                }
            }
            if let Ok(batch) = decode_block(&payload, rng.random_range(count - 1..=count + 1)) {
                accepted += usize::from(!events_of(&batch).is_empty());
            }
        }
        assert!(accepted > 100, "{accepted}");
    }

    #[test]
    fn values_nested_too_deeply_are_rejected() {
        let deep = |lists: usize| {
            let value = (0..lists).fold(Value::Nil, |inner, _| Value::list([inner]));
            let mut bytes = Vec::new();
            put_value(&mut bytes, &value);
            decode_value(&mut Cursor { rest: &bytes }, 0).map(|read| assert_eq!(read, value))
        };
        assert_eq!(deep(128), Ok(()));
        assert!(deep(129).is_err());
        let mut bytes = Vec::new();
        (0..1_000_000).for_each(|_| put_varint(&mut bytes, 1 << 3 | 4));
        assert!(decode_value(&mut Cursor { rest: &bytes }, 0).is_err());
    }
}
