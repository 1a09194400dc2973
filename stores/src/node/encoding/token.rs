//! Splits MessagePack into tokens: scalars, and the headers of arrays and maps.

use std::io::{ErrorKind, Read};

use serde::de::{Error, Expected, Unexpected};

use super::DecodeError;

/// The encoding of nil.
pub(super) const NIL: u8 = 0xc0;

#[derive(Clone, Copy, Debug)]
pub(super) enum Token<'a> {
    Nil,
    Bool(bool),
    Unsigned(u64),
    Signed(i64),
    Float(f64),
    Text(&'a str),
    Bytes(&'a [u8]),
    /// The header of an array with this many elements.
    Array(u32),
    /// The header of a map with this many entries.
    Map(u32),
}

impl<'a> Token<'a> {
    /// Reads one token from the start of `input` and advances the slice past it. Extension types are
    /// not supported.
    pub(super) fn read(input: &mut &'a [u8]) -> Result<Self, DecodeError> {
        let mut marker = [0];
        input.read_exact(&mut marker).map_err(DecodeError::InvalidMarkerRead)?;
        let [marker] = marker;
        Ok(match marker {
            0x00..=0x7f => Token::Unsigned(marker.into()),
            0x80..=0x8f => Token::Map((marker & 0x0f).into()),
            0x90..=0x9f => Token::Array((marker & 0x0f).into()),
            0xa0..=0xbf => Token::Text(str::from_utf8(take(input, (marker & 0x1f).into())?)?),
            NIL => Token::Nil,
            0xc2 => Token::Bool(false),
            0xc3 => Token::Bool(true),
            0xc4..=0xc6 => Token::Bytes(take_with_length(input, 1 << (marker - 0xc4))?),
            0xca => Token::Float(f32::from_bits(number(input, 4)? as u32).into()),
            0xcb => Token::Float(f64::from_bits(number(input, 8)?)),
            0xcc..=0xcf => Token::Unsigned(number(input, 1 << (marker - 0xcc))?),
            0xd0 => Token::Signed((number(input, 1)? as i8).into()),
            0xd1 => Token::Signed((number(input, 2)? as i16).into()),
            0xd2 => Token::Signed((number(input, 4)? as i32).into()),
            0xd3 => Token::Signed(number(input, 8)? as i64),
            0xd9..=0xdb => {
                Token::Text(str::from_utf8(take_with_length(input, 1 << (marker - 0xd9))?)?)
            }
            0xdc => Token::Array(number(input, 2)? as u32),
            0xdd => Token::Array(number(input, 4)? as u32),
            0xde => Token::Map(number(input, 2)? as u32),
            0xdf => Token::Map(number(input, 4)? as u32),
            0xe0..=0xff => Token::Signed((marker as i8).into()),
            0xc1 | 0xc7..=0xc9 | 0xd4..=0xd8 => {
                return Err(DecodeError::Syntax(format!("wrong msgpack marker {marker:#04x}")));
            }
        })
    }

    /// Returns the error for finding this token in place of the `expected` value.
    #[cold]
    pub(super) fn unexpected(self, expected: &dyn Expected) -> DecodeError {
        let found = match self {
            Token::Nil => Unexpected::Unit,
            Token::Bool(boolean) => Unexpected::Bool(boolean),
            Token::Unsigned(number) => Unexpected::Unsigned(number),
            Token::Signed(number) => Unexpected::Signed(number),
            Token::Float(number) => Unexpected::Float(number),
            Token::Text(text) => Unexpected::Str(text),
            Token::Bytes(bytes) => Unexpected::Bytes(bytes),
            Token::Array(_) => Unexpected::Seq,
            Token::Map(_) => Unexpected::Map,
        };
        DecodeError::invalid_type(found, expected)
    }
}

/// Reads a big-endian number of `width` bytes, at most 8.
#[inline]
fn number(input: &mut &[u8], width: usize) -> Result<u64, DecodeError> {
    let mut bytes = [0; 8];
    input.read_exact(&mut bytes[8 - width..]).map_err(DecodeError::InvalidDataRead)?;
    Ok(u64::from_be_bytes(bytes))
}

/// Reads a length of `width` bytes, and then that many bytes.
fn take_with_length<'a>(input: &mut &'a [u8], width: usize) -> Result<&'a [u8], DecodeError> {
    let length = number(input, width)?;
    take(input, length as usize)
}

fn take<'a>(input: &mut &'a [u8], length: usize) -> Result<&'a [u8], DecodeError> {
    let Some((taken, rest)) = input.split_at_checked(length) else {
        return Err(DecodeError::InvalidDataRead(ErrorKind::UnexpectedEof.into()));
    };
    *input = rest;
    Ok(taken)
}
