//! [MessagePack](https://msgpack.org) encoding of the peer messages and disk records of any
//! protocol.
//!
//! Field names are encoded, so every type that works with JSON works here, including types that
//! skip fields. The transport and storage layers see only type-erased values, so they are compiled
//! once instead of once per protocol.

mod decoder;
mod token;

use std::fmt::Debug;

pub(super) use rmp_serde::decode::Error as DecodeError;
pub(super) use rmp_serde::encode::Error as EncodeError;
use serde::Serialize;
use serde::de::DeserializeOwned;

use decoder::Decoder;

/// A type-erased message or record. It is encoded later, by the network task or storage thread,
/// rather than by the event loop.
pub(super) trait Encode: Debug + Send {
    /// Appends the encoded value to `buffer`.
    fn write(&self, buffer: &mut Vec<u8>) -> Result<(), EncodeError>;
}

impl<T: Serialize + Debug + Send> Encode for T {
    fn write(&self, buffer: &mut Vec<u8>) -> Result<(), EncodeError> {
        rmp_serde::encode::write_named(buffer, self)
    }
}

/// Decodes one value from the start of `bytes` and advances the slice past it.
pub(super) fn read<T: DeserializeOwned>(bytes: &mut &[u8]) -> Result<T, DecodeError> {
    let mut decoder = Decoder::new(bytes);
    let value = T::deserialize(&mut decoder);
    *bytes = decoder.rest();
    value
}

/// Converts a stored `T` from JSON, which the first release used on disk, to MessagePack.
pub(super) fn from_json<T: DeserializeOwned + Encode>(json: &[u8]) -> Result<Vec<u8>, String> {
    let value: T = serde_json::from_slice(json).map_err(|error| error.to_string())?;
    let mut bytes = Vec::new();
    value.write(&mut bytes).map_err(|error| error.to_string())?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::collection::vec;
    use proptest::prelude::*;
    use serde::Deserialize;

    use super::*;
    use crate::kv::{Command, Op, Register, Session, Value};

    proptest! {
        #[test]
        fn register_with_sessions_round_trips(writes in vec((".{0,2}", 0..4_u64, any::<i64>(), ".{0,3}"), 0..9)) {
            let mut register = Register::default();
            for (client, sequence, number, text) in writes {
                let session = Some(Session { client: client.into(), sequence });
                let new = Value::list([number.into(), Value::text(&text), Value::Null]);
                let op = Op::Cas { key: "x".into(), expected: register.value().clone(), new };
                register.apply(&Command { session, op });
            }
            let mut bytes = Vec::new();
            register.write(&mut bytes)?;
            prop_assert_eq!(read::<Register>(&mut &bytes[..])?, register);
            prop_assert!(read::<Register>(&mut &bytes[..bytes.len() - 1]).is_err());
        }
    }

    /// A value of any shape in serde's data model.
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    enum Shape {
        Unit,
        Marker(Marker),
        Wrapped(Wrapped),
        Signed(i64),
        Unsigned(u64),
        Wide(i128, u128),
        Float(f32, f64),
        Text(char, String),
        Bytes(#[serde(serialize_with = "serialize_bytes")] Vec<u8>),
        List(Vec<bool>),
        Map(BTreeMap<u32, ()>),
        Fields {
            some: Option<Box<Shape>>,
            none: Option<u8>,
            #[serde(default, skip_serializing_if = "Vec::is_empty")]
            skipped: Vec<u8>,
        },
        Tagged(Tagged),
    }

    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    struct Marker;

    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    struct Wrapped(u16);

    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    #[serde(tag = "kind")]
    enum Tagged {
        Point { x: i8, labels: Vec<String> },
    }

    fn serialize_bytes<S: serde::Serializer>(bytes: &[u8], to: S) -> Result<S::Ok, S::Error> {
        to.serialize_bytes(bytes)
    }

    /// Returns values whose encodings include every width of number and of length.
    fn shapes() -> Vec<Shape> {
        let mut shapes = vec![
            Shape::Unit,
            Shape::Marker(Marker),
            Shape::Wrapped(Wrapped(300)),
            Shape::Wide(i128::MIN + 1, u128::MAX - 1),
            Shape::Float(0.1, -0.1),
            Shape::Fields { some: Some(Box::new(Shape::Unit)), none: None, skipped: Vec::new() },
            Shape::Tagged(Tagged::Point { x: -100, labels: vec!["a".into()] }),
        ];
        for bits in 0..64 {
            let (unsigned, signed) = (u64::MAX >> bits, i64::MIN >> bits);
            shapes.extend([Shape::Unsigned(unsigned), Shape::Signed(signed)]);
        }
        for length in [0, 15, 16, 31, 32, 255, 256, 65_535, 65_536] {
            shapes.extend([
                Shape::Text('é', "x".repeat(length)),
                Shape::Bytes(vec![0xc1; length]),
                Shape::List((0..length).map(|index| index % 3 == 0).collect()),
                Shape::Map((0..length as u32).map(|key| (key, ())).collect()),
            ]);
        }
        shapes
    }

    #[test]
    fn every_shape_is_decoded_and_the_following_bytes_are_left() {
        for shape in shapes() {
            let mut bytes = Vec::new();
            shape.write(&mut bytes).expect("the shape is encoded");
            bytes.push(7);
            let mut rest = &bytes[..];
            assert_eq!(read::<Shape>(&mut rest).expect("the shape is decoded"), shape);
            assert_eq!(rest, [7]);
        }
    }

    #[test]
    fn truncated_input_gets_the_error_of_the_reference_decoder() {
        for shape in shapes() {
            let mut bytes = Vec::new();
            shape.write(&mut bytes).expect("the shape is encoded");
            for length in 0..bytes.len().min(50) {
                let mut prefix = &bytes[..length];
                let expected = rmp_serde::from_read::<_, Shape>(prefix).expect_err("truncated");
                let found = read::<Shape>(&mut prefix).expect_err("truncated");
                assert_eq!(found.to_string(), expected.to_string(), "{:x?}", &bytes[..length]);
            }
        }
    }

    #[test]
    fn malformed_input_is_rejected() {
        let (three_numbers, invalid_text, reserved) = ([0x93, 1, 2, 3], [0xa1, 0xff], [0xc1]);
        let too_long = read::<(u8, u8)>(&mut &three_numbers[..]);
        assert!(matches!(too_long, Err(DecodeError::LengthMismatch(2))), "{too_long:?}");
        assert!(read::<String>(&mut &invalid_text[..]).is_err());
        assert!(read::<Value>(&mut &reserved[..]).is_err());
        assert!(read::<Shape>(&mut &three_numbers[..]).is_err());
        assert!(read::<Shape>(&mut &b"\xa6Signed\x01"[..]).is_err(), "a variant without its data");
    }

    #[test]
    fn excessively_nested_lists_are_rejected() {
        let list_of_one = 0x91;
        assert!(read::<Value>(&mut &vec![list_of_one; 1 << 20][..]).is_err());
    }
}
