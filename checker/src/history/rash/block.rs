//! Encoding and decoding of a block's payload, which stores a batch of events in columns.

use std::sync::Arc;

use super::END;
use super::value::{put_value, value};
use super::varint::{Cursor, DecodeError, put, put_text, unzigzag, zigzag};
use crate::history::batch::{Actor, Batch, Row, Tables};
use crate::history::event::EventType;
use crate::history::intern::{NameId, ValueId};
use crate::history::value::Value;

const KINDS: [EventType; 4] = [EventType::Invoke, EventType::Ok, EventType::Fail, EventType::Info];
/// Flag in the `what` column for an event of a named process.
const NAMED: u64 = 4;

/// Maximum number of events accepted in a block, 64 times the writer's limit.
const MAX_EVENTS: u32 = 1 << 20;

const CONSTANT_COLUMN: u8 = 0;
const PER_ROW_COLUMN: u8 = 1;

/// Encodes `batch` as a block payload.
pub(super) fn encode(batch: &Batch) -> Vec<u8> {
    let Batch { rows, tables, .. } = batch;
    let mut out = Vec::with_capacity(16 * rows.len());
    put(&mut out, tables.names.len() as u64);
    tables.names.iter().for_each(|name| put_text(&mut out, name));
    let mut values = Values::new(tables);
    let codes = rows.iter().map(|row| [row.key, row.value, row.error].map(|id| values.code(id)));
    let codes: Vec<[u64; 3]> = codes.collect();
    put(&mut out, values.dictionary.len() as u64);
    values.dictionary.iter().for_each(|value| put_value(&mut out, value));
    rows.iter().for_each(|row| put(&mut out, encode_what(row)));
    put_column(&mut out, differences(rows.iter().map(|row| row.index), u64::MAX));
    put_column(&mut out, rows.iter().map(|row| u64::from(row.time.is_none())));
    put_column(&mut out, differences(rows.iter().filter_map(|row| row.time), 0));
    put_column(&mut out, rows.iter().map(|row| process(row.actor)));
    put_column(&mut out, codes.iter().map(|codes| codes[0]));
    put_column(&mut out, codes.iter().map(|codes| codes[1]));
    put_column(&mut out, rows.iter().map(|row| row.node.map_or(0, |node| 1 + u64::from(node.0))));
    put_column(&mut out, codes.iter().map(|codes| codes[2]));
    out.push(END);
    out
}

fn encode_what(row: &Row) -> u64 {
    let named = if row.client().is_some() { 0 } else { NAMED };
    let kind = KINDS.iter().position(|kind| *kind == row.kind).expect("all kinds are listed");
    u64::from(row.f.0) << 3 | named | kind as u64
}

fn process(actor: Actor) -> u64 {
    match actor {
        Actor::Client(number) => number,
        Actor::Named(name) => u64::from(name.0),
    }
}

fn differences(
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
        put(out, first);
    } else {
        out.push(PER_ROW_COLUMN);
        all.for_each(|number| put(out, number));
    }
}

/// Dictionary of a block's values, except small integers, in order of first use.
struct Values<'a> {
    tables: &'a Tables,
    dictionary: Vec<Value>,
    /// Code of each value, indexed by [`ValueId`]; 0 if it is not in the dictionary yet.
    codes: Vec<u64>,
}

impl<'a> Values<'a> {
    fn new(tables: &'a Tables) -> Self {
        let mut codes = vec![0; tables.values.len()];
        codes[ValueId::NIL.0 as usize] = 1;
        Values { tables, dictionary: Vec::new(), codes }
    }

    fn code(&mut self, id: ValueId) -> u64 {
        match self.codes.get_mut(id.0 as usize) {
            Some(0) => {}
            Some(code) => return *code,
            None => {
                // An id without a table entry is an inline integer.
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
pub(super) fn decode(payload: &[u8], events: u32) -> Result<Batch, DecodeError> {
    if events > MAX_EVENTS {
        return Err(DecodeError("it has more events than a block may have"));
    }
    let mut cursor = Cursor { rest: payload };
    let mut batch = Batch::with_capacity(cursor.bounded_count(u64::from(events))?);
    let Batch { rows, tables, .. } = &mut batch;
    let names = Names::take(&mut cursor, tables)?;
    let mut dictionary = vec![ValueId::NIL];
    for _ in 0..cursor.count()? {
        dictionary.push(tables.values.intern(&value(&mut cursor, 0)?));
    }
    for _ in 0..events {
        rows.push(row(cursor.number()?, &names)?);
    }
    decode_indices_and_times(&mut cursor, rows)?;
    decode_contents(&mut cursor, rows, &names, |code| match code & 1 {
        0 => Ok(tables.values.intern_int(unzigzag(code >> 1))),
        _ => {
            let dictionary =
                usize::try_from(code >> 1).ok().and_then(|index| dictionary.get(index));
            dictionary.copied().ok_or(DecodeError("a value is missing from the dictionary"))
        }
    })?;
    match cursor.rest {
        [END] => Ok(batch),
        _ => Err(DecodeError("its end marker does not follow the last column")),
    }
}

/// Decodes the `index`, `untimed` and `time` columns.
fn decode_indices_and_times(cursor: &mut Cursor<'_>, rows: &mut [Row]) -> Result<(), DecodeError> {
    let mut index = u64::MAX;
    column(cursor, rows.iter_mut(), |row, difference| {
        index = index.wrapping_add(unzigzag(difference) as u64);
        row.index = index;
        Ok(())
    })?;
    column(cursor, rows.iter_mut(), |row, untimed| {
        row.time = (untimed == 0).then_some(0);
        Ok(())
    })?;
    let mut now = 0u64;
    column(cursor, rows.iter_mut().filter(|row| row.time.is_some()), |row, difference| {
        now = now.wrapping_add(unzigzag(difference) as u64);
        row.time = Some(now);
        Ok(())
    })
}

/// Decodes the `process`, `key`, `value`, `node` and `error` columns. `id` converts value codes to
/// ids.
fn decode_contents(
    cursor: &mut Cursor<'_>,
    rows: &mut [Row],
    names: &Names,
    mut id: impl FnMut(u64) -> Result<ValueId, DecodeError>,
) -> Result<(), DecodeError> {
    column(cursor, rows.iter_mut(), |row, process| {
        row.actor = match row.actor {
            Actor::Client(_) => Actor::Client(process),
            Actor::Named(_) => Actor::Named(names.get(process)?),
        };
        Ok(())
    })?;
    column(cursor, rows.iter_mut(), |row, code| id(code).map(|key| row.key = key))?;
    column(cursor, rows.iter_mut(), |row, code| id(code).map(|value| row.value = value))?;
    column(cursor, rows.iter_mut(), |row, node| {
        row.node = node.checked_sub(1).map(|node| names.get(node)).transpose()?;
        Ok(())
    })?;
    column(cursor, rows.iter_mut(), |row, code| id(code).map(|error| row.error = error))
}

/// Creates a row from an entry of the `what` column. The other columns fill in the remaining
/// fields.
fn row(what: u64, names: &Names) -> Result<Row, DecodeError> {
    Ok(Row {
        index: 0,
        time: None,
        actor: if what & NAMED == 0 { Actor::Client(0) } else { Actor::Named(NameId(0)) },
        kind: KINDS[(what & 3) as usize],
        f: names.get(what >> 3)?,
        node: None,
        key: ValueId::NIL,
        value: ValueId::NIL,
        error: ValueId::NIL,
        line: 0,
    })
}

/// Decodes one column, calling `set` with each row and its number.
#[inline]
fn column<'a>(
    cursor: &mut Cursor<'_>,
    mut rows: impl Iterator<Item = &'a mut Row>,
    mut set: impl FnMut(&mut Row, u64) -> Result<(), DecodeError>,
) -> Result<(), DecodeError> {
    match cursor.byte()? {
        CONSTANT_COLUMN => {
            let number = cursor.number()?;
            rows.try_for_each(|row| set(row, number))
        }
        PER_ROW_COLUMN => rows.try_for_each(|row| set(row, cursor.number()?)),
        _ => Err(DecodeError("a column has an unknown encoding")),
    }
}

/// A block's name dictionary, in stored order.
struct Names(Vec<NameId>);

impl Names {
    fn take(cursor: &mut Cursor<'_>, tables: &mut Tables) -> Result<Self, DecodeError> {
        let count = cursor.count()?;
        let mut names = Vec::with_capacity(count);
        for _ in 0..count {
            let length = cursor.number()?;
            names.push(tables.names.intern(&Arc::from(cursor.text(length)?)));
        }
        Ok(Names(names))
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
    use crate::history::{Event, Process};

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

    fn random_batch(rng: &mut impl Rng) -> Batch {
        let mut batch = Batch::with_capacity(0);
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
                kind: KINDS[rng.random_range(0..4)],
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

    fn events(batch: &Batch) -> Vec<Event> {
        batch.rows.iter().map(|row| batch.tables.event(row)).collect()
    }

    /// Checksums catch accidental corruption, but not a crafted file.
    #[test]
    fn corrupt_payloads_never_panic() {
        let mut rng = ChaCha8Rng::seed_from_u64(3);
        let mut accepted = 0;
        for _ in 0..20_000 {
            let batch = random_batch(&mut rng);
            let mut payload = encode(&batch);
            let count = batch.rows.len() as u32;
            assert_eq!(events(&decode(&payload, count).unwrap()), events(&batch));
            for _ in 0..rng.random_range(1..4) {
                let at = rng.random_range(0..payload.len());
                match rng.random_range(0..4) {
                    0 => payload[at] = rng.random(),
                    1 => payload.insert(at, [0, 1, 0x7F, 0x80, 0xFF][rng.random_range(0..5)]),
                    2 if payload.len() > 1 => drop(payload.remove(at)),
                    _ => payload.truncate(at + 1),
                }
            }
            if let Ok(batch) = decode(&payload, rng.random_range(count - 1..=count + 1)) {
                accepted += usize::from(!events(&batch).is_empty());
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
            super::value(&mut Cursor { rest: &bytes }, 0).map(|read| assert_eq!(read, value))
        };
        assert_eq!(deep(128), Ok(()));
        assert!(deep(129).is_err());
        let mut bytes = Vec::new();
        (0..1_000_000).for_each(|_| put(&mut bytes, 1 << 3 | 4));
        assert!(super::value(&mut Cursor { rest: &bytes }, 0).is_err());
    }
}
