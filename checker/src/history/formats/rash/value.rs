//! Binary encoding of values: a varint that holds the kind and the length, followed by the content.

use std::sync::Arc;

use super::varint::{Cursor, DecodeError, put_varint, unzigzag, zigzag};
use crate::history::parsing::syntax::{MAX_DEPTH, MAX_ITEMS};
use crate::history::value::Value;

const TAG_INT: u64 = 0;
const TAG_SPECIAL: u64 = 1;
const TAG_TEXT: u64 = 2;
const TAG_NUMBER: u64 = 3;
const TAG_LIST: u64 = 4;
const TAG_MAP: u64 = 5;

/// Appends the encoding of `value` to `out`.
pub(super) fn put_value(out: &mut Vec<u8>, value: &Value) {
    let head = |out: &mut Vec<u8>, kind: u64, argument: u64| put_varint(out, argument << 3 | kind);
    match value {
        Value::Nil => head(out, TAG_SPECIAL, 0),
        Value::Bool(flag) => head(out, TAG_SPECIAL, 1 + u64::from(*flag)),
        Value::Int(int) if zigzag(*int) < 1 << 61 => head(out, TAG_INT, zigzag(*int)),
        Value::Int(int) => {
            head(out, TAG_SPECIAL, 3);
            out.extend_from_slice(&int.to_le_bytes());
        }
        Value::Text(text) => {
            head(out, TAG_TEXT, text.len() as u64);
            out.extend_from_slice(text.as_bytes());
        }
        Value::Number(spelling) => {
            head(out, TAG_NUMBER, spelling.len() as u64);
            out.extend_from_slice(spelling.as_bytes());
        }
        Value::List(items) => {
            head(out, TAG_LIST, items.len() as u64);
            items.iter().for_each(|item| put_value(out, item));
        }
        Value::Map(pairs) => {
            head(out, TAG_MAP, pairs.len() as u64);
            for (key, value) in pairs.iter() {
                put_value(out, key);
                put_value(out, value);
            }
        }
    }
}

/// Decodes a value. `depth` is the current nesting depth.
pub(super) fn decode_value(cursor: &mut Cursor<'_>, depth: usize) -> Result<Value, DecodeError> {
    if depth > MAX_DEPTH {
        return Err(DecodeError("values are nested too deeply"));
    }
    let head = cursor.read_varint()?;
    let argument = head >> 3;
    Ok(match head & 7 {
        TAG_INT => Value::Int(unzigzag(argument)),
        TAG_SPECIAL => match argument {
            0 => Value::Nil,
            1 => Value::Bool(false),
            2 => Value::Bool(true),
            3 => {
                let mut bytes = [0; 8];
                for byte in &mut bytes {
                    *byte = cursor.read_byte()?;
                }
                Value::Int(i64::from_le_bytes(bytes))
            }
            _ => return Err(DecodeError("a value has an unknown type")),
        },
        TAG_TEXT => Value::Text(Arc::from(cursor.read_text(argument)?)),
        TAG_NUMBER => Value::Number(Arc::from(cursor.read_text(argument)?)),
        TAG_LIST | TAG_MAP if argument > MAX_ITEMS as u64 => {
            return Err(DecodeError("a value has too many items"));
        }
        TAG_LIST => {
            let mut items = Vec::with_capacity(cursor.bounded_count(argument)?);
            for _ in 0..argument {
                items.push(decode_value(cursor, depth + 1)?);
            }
            Value::List(items.into())
        }
        TAG_MAP => {
            let mut pairs = Vec::with_capacity(cursor.bounded_count(argument)?);
            for _ in 0..argument {
                pairs.push((decode_value(cursor, depth + 1)?, decode_value(cursor, depth + 1)?));
            }
            Value::map(pairs)
        }
        _ => return Err(DecodeError("a value has an unknown type")),
    })
}

/// Estimates the encoded size of `value` in bytes.
pub(super) fn estimated_size(value: &Value) -> usize {
    match value {
        Value::Nil | Value::Bool(_) | Value::Int(_) => 4,
        Value::Text(text) | Value::Number(text) => 4 + text.len(),
        Value::List(items) => 1 + items.iter().map(estimated_size).sum::<usize>(),
        Value::Map(pairs) => {
            1 + pairs
                .iter()
                .map(|(key, value)| estimated_size(key) + estimated_size(value))
                .sum::<usize>()
        }
    }
}
