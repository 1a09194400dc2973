//! A serde deserializer for the MessagePack that `rmp_serde` writes.
//!
//! The deserializer of `rmp_serde` compiles its whole parser once per visitor, which would be a
//! quarter of this crate's code. Here the parser is not generic, and each visitor is offered only the
//! tokens that its type can accept.

use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error, Expected, MapAccess, SeqAccess, Unexpected,
    VariantAccess, Visitor,
};

use super::DecodeError;
use super::token::{NIL, Token};

/// Maximum nesting depth of arrays and maps, so that no input can overflow the stack.
const DEPTH_MAX: usize = 128;

type Result<T> = std::result::Result<T, DecodeError>;

pub(super) struct Decoder<'de> {
    input: &'de [u8],
    /// The unread part of a byte string that is being decoded as an array of numbers.
    byte_items: &'de [u8],
    /// Number of unread elements or entries in the innermost open array or map.
    items_left: u32,
    depth: usize,
}

/// An array or map whose items are being decoded.
#[derive(Clone, Copy)]
struct Container {
    is_map: bool,
    length: u32,
    /// Number of unread items in the enclosing container.
    outer_items_left: u32,
}

impl<'de> Decoder<'de> {
    pub(super) fn new(input: &'de [u8]) -> Self {
        Decoder { input, byte_items: &[], items_left: 0, depth: 0 }
    }

    /// Returns the input that has not been read.
    pub(super) fn rest(&self) -> &'de [u8] {
        self.input
    }

    fn token(&mut self) -> Result<Token<'de>> {
        if let [byte, others @ ..] = self.byte_items {
            self.byte_items = others;
            return Ok(Token::Unsigned((*byte).into()));
        }
        Token::read(&mut self.input)
    }

    /// Skips the next token if it is nil, and returns whether it was.
    fn skip_nil(&mut self) -> bool {
        let ([], [NIL, rest @ ..]) = (self.byte_items, self.input) else { return false };
        self.input = rest;
        true
    }

    /// Enters the container that starts with `header`.
    fn open(&mut self, header: Token<'de>, expected: &dyn Expected) -> Result<Container> {
        let (is_map, length) = match header {
            Token::Map(length) => (true, length),
            Token::Array(length) => (false, length),
            Token::Bytes(bytes) => {
                self.byte_items = bytes;
                (false, bytes.len() as u32)
            }
            other => return Err(other.unexpected(expected)),
        };
        self.depth += 1;
        if self.depth >= DEPTH_MAX {
            return Err(DecodeError::DepthLimitExceeded);
        }
        let outer_items_left = std::mem::replace(&mut self.items_left, length);
        Ok(Container { is_map, length, outer_items_left })
    }

    /// Leaves `container`. Fails if any of its items has not been read.
    fn close(&mut self, container: Container) -> Result<()> {
        self.depth -= 1;
        match std::mem::replace(&mut self.items_left, container.outer_items_left) {
            0 => Ok(()),
            unread => Err(DecodeError::LengthMismatch(container.length - unread)),
        }
    }

    /// Counts the next item of the innermost container as read. Returns `false` if there is none.
    #[inline]
    fn begin_item(&mut self) -> bool {
        let has_item = self.items_left > 0;
        self.items_left -= u32::from(has_item);
        has_item
    }

    fn visit_items<V: Visitor<'de>>(&mut self, header: Token<'de>, visitor: V) -> Result<V::Value> {
        let container = self.open(header, &visitor)?;
        let value = match container.is_map {
            true => visitor.visit_map(Items(self)),
            false => visitor.visit_seq(Items(self)),
        }?;
        self.close(container)?;
        Ok(value)
    }

    /// Reads a 128-bit integer, which is written as 16 bytes. Returns its two's complement.
    fn wide_integer(&mut self, expected: &dyn Expected) -> Result<u128> {
        match self.token()? {
            Token::Unsigned(number) => Ok(number.into()),
            Token::Signed(number) => Ok(i128::from(number) as u128),
            Token::Bytes(bytes) => match bytes.try_into() {
                Ok(bytes) => Ok(u128::from_be_bytes(bytes)),
                Err(_) => Err(DecodeError::LengthMismatch(16)),
            },
            other => Err(other.unexpected(expected)),
        }
    }

    /// Reads up to the name of an enum's variant. The name stands alone, or is the key of a map whose
    /// only value is the variant's data.
    fn variant(&mut self) -> Result<Variant<'_, 'de>> {
        let has_data = matches!(self.input, [0x80..=0x8f | 0xde | 0xdf, ..]);
        if has_data
            && let Token::Map(entries) = self.token()?
            && entries != 1
        {
            return Err(DecodeError::LengthMismatch(entries));
        }
        Ok(Variant { decoder: self, has_data })
    }
}

impl<'de> Deserializer<'de> for &mut Decoder<'de> {
    type Error = DecodeError;

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.token()? {
            Token::Nil => visitor.visit_unit(),
            Token::Bool(boolean) => visitor.visit_bool(boolean),
            Token::Unsigned(number) => visitor.visit_u64(number),
            Token::Signed(number) => visitor.visit_i64(number),
            Token::Float(number) => visitor.visit_f64(number),
            Token::Text(text) => visitor.visit_str(text),
            Token::Bytes(bytes) => visitor.visit_bytes(bytes),
            header @ (Token::Array(_) | Token::Map(_)) => self.visit_items(header, visitor),
        }
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf unit ignored_any
    }

    fn deserialize_i128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let number = self.wide_integer(&visitor)?;
        visitor.visit_i128(number as i128)
    }

    fn deserialize_u128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let number = self.wide_integer(&visitor)?;
        visitor.visit_u128(number)
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.token()? {
            Token::Text(name) => visitor.visit_str(name),
            Token::Unsigned(index) => visitor.visit_u64(index),
            other => Err(other.unexpected(&visitor)),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.skip_nil() {
            true => visitor.visit_none(),
            false => visitor.visit_some(self),
        }
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value> {
        match self.token()? {
            Token::Nil | Token::Array(0) => visitor.visit_unit(),
            other => Err(other.unexpected(&visitor)),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let header = self.token()?;
        self.visit_items(header, visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _name: &str,
        _length: usize,
        visitor: V,
    ) -> Result<V::Value> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &str,
        _fields: &[&str],
        visitor: V,
    ) -> Result<V::Value> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _name: &str,
        _variants: &[&str],
        visitor: V,
    ) -> Result<V::Value> {
        visitor.visit_enum(self.variant()?)
    }
}

/// The items of the innermost open array or map.
struct Items<'a, 'de>(&'a mut Decoder<'de>);

impl<'de> SeqAccess<'de> for Items<'_, 'de> {
    type Error = DecodeError;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>> {
        match self.0.begin_item() {
            true => seed.deserialize(&mut *self.0).map(Some),
            false => Ok(None),
        }
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.0.items_left as usize)
    }
}

impl<'de> MapAccess<'de> for Items<'_, 'de> {
    type Error = DecodeError;

    fn next_key_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>> {
        self.next_element_seed(seed)
    }

    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<T::Value> {
        seed.deserialize(&mut *self.0)
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.0.items_left as usize)
    }
}

/// An enum's variant, whose name is the next token.
struct Variant<'a, 'de> {
    decoder: &'a mut Decoder<'de>,
    has_data: bool,
}

impl<'a, 'de> Variant<'a, 'de> {
    /// Returns the decoder for the data of a variant of the `expected` kind.
    fn data(self, expected: &str) -> Result<&'a mut Decoder<'de>> {
        match self.has_data {
            true => Ok(self.decoder),
            false => Err(DecodeError::invalid_type(Unexpected::UnitVariant, &expected)),
        }
    }
}

impl<'de> EnumAccess<'de> for Variant<'_, 'de> {
    type Error = DecodeError;
    type Variant = Self;

    fn variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<(T::Value, Self)> {
        Ok((seed.deserialize(&mut *self.decoder)?, self))
    }
}

impl<'de> VariantAccess<'de> for Variant<'_, 'de> {
    type Error = DecodeError;

    fn unit_variant(self) -> Result<()> {
        match !self.has_data || self.decoder.skip_nil() {
            true => Ok(()),
            false => Err(self.decoder.token()?.unexpected(&"unit variant")),
        }
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value> {
        seed.deserialize(self.data("newtype variant")?)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value> {
        self.data("tuple variant")?.deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, _: &[&str], visitor: V) -> Result<V::Value> {
        self.data("struct variant")?.deserialize_seq(visitor)
    }
}
