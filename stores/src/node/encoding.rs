//! [MessagePack](https://msgpack.org) encoding of the peer messages and disk records of any
//! protocol.
//!
//! Field names are encoded, so every type that works with JSON works here, including types that
//! skip fields. The transport and storage layers see only type-erased values, so they are compiled
//! once instead of once per protocol.

use std::fmt::Debug;

pub(super) use rmp_serde::decode::Error as DecodeError;
pub(super) use rmp_serde::encode::Error as EncodeError;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Maximum nesting depth when decoding, so that no input can overflow the stack.
const DEPTH_MAX: usize = 128;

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
    let mut decoder = rmp_serde::Deserializer::new(bytes);
    decoder.set_max_depth(DEPTH_MAX);
    T::deserialize(&mut decoder)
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
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::kv::register::Register;
    use crate::kv::session::Session;
    use crate::kv::value::Value;
    use crate::kv::{Command, Op};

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

    #[test]
    fn excessively_nested_lists_are_rejected() {
        let list_of_one = 0x91;
        assert!(read::<Value>(&mut &vec![list_of_one; 1 << 20][..]).is_err());
    }
}
