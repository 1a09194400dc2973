//! Variable-length integers: LEB128, with zigzag encoding for signed values.

/// Appends `number` as LEB128.
#[inline]
pub(super) fn put_varint(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

/// Appends `text`, prefixed with its length in bytes.
pub(super) fn put_text(out: &mut Vec<u8>, text: &str) {
    put_varint(out, text.len() as u64);
    out.extend_from_slice(text.as_bytes());
}

/// Zigzag-encodes `signed`, mapping 0, -1, 1, -2, … to 0, 1, 2, 3, …
#[inline]
pub(super) fn zigzag(signed: i64) -> u64 {
    ((signed << 1) ^ (signed >> 63)) as u64
}

/// Reverses [`zigzag`].
#[inline]
pub(super) fn unzigzag(number: u64) -> i64 {
    (number >> 1) as i64 ^ -((number & 1) as i64)
}

/// Error for a block whose checksum is valid but whose content is malformed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DecodeError(pub(super) &'static str);

/// Forward-only cursor over bytes.
#[derive(Debug)]
pub(super) struct Cursor<'a> {
    pub(super) rest: &'a [u8],
}

impl<'a> Cursor<'a> {
    /// Reads a varint.
    #[inline]
    pub(super) fn read_varint(&mut self) -> Result<u64, DecodeError> {
        if let [byte @ 0..=0x7F, rest @ ..] = self.rest {
            self.rest = rest;
            return Ok(u64::from(*byte));
        }
        self.read_multibyte_varint()
    }

    fn read_multibyte_varint(&mut self) -> Result<u64, DecodeError> {
        let mut number = 0u64;
        for shift in (0..64).step_by(7) {
            let byte = self.read_byte()?;
            let bits = u64::from(byte & 0x7F);
            // Reject overflow: the tenth byte of a 64-bit varint has room for only one bit.
            if bits << shift >> shift != bits {
                break;
            }
            number |= bits << shift;
            if byte < 0x80 {
                return Ok(number);
            }
        }
        Err(DecodeError("a number has more than 64 bits"))
    }

    /// Reads a varint that gives the number of following items, each of which occupies at least one
    /// byte.
    pub(super) fn read_count(&mut self) -> Result<usize, DecodeError> {
        let count = self.read_varint()?;
        self.bounded_count(count)
    }

    /// Returns `count`, or fails if fewer than `count` bytes remain.
    pub(super) fn bounded_count(&self, count: u64) -> Result<usize, DecodeError> {
        let count = usize::try_from(count).ok().filter(|count| *count <= self.rest.len());
        count.ok_or(DecodeError("a stored length exceeds the rest of the block"))
    }

    /// Reads one byte.
    #[inline]
    pub(super) fn read_byte(&mut self) -> Result<u8, DecodeError> {
        let (byte, rest) = self.rest.split_first().ok_or(DecodeError("bytes are missing"))?;
        self.rest = rest;
        Ok(*byte)
    }

    /// Reads `length` bytes as UTF-8 text.
    pub(super) fn read_text(&mut self, length: u64) -> Result<&'a str, DecodeError> {
        let (text, rest) = self.rest.split_at(self.bounded_count(length)?);
        self.rest = rest;
        std::str::from_utf8(text).map_err(|_| DecodeError("a string is not valid UTF-8"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_of_any_size_round_trip() {
        let edges = (0..64).flat_map(|bit| [(1u64 << bit) - 1, 1 << bit, (1 << bit) + 1]);
        for number in edges.chain([u64::MAX]) {
            let mut bytes = Vec::new();
            put_varint(&mut bytes, number);
            bytes.push(0xFF);
            let mut cursor = Cursor { rest: &bytes };
            assert_eq!(cursor.read_varint(), Ok(number));
            assert_eq!(cursor.rest, [0xFF]);
            let signed = number as i64;
            assert_eq!(unzigzag(zigzag(signed)), signed);
        }
        assert_eq!([0, -1, 1, -2].map(zigzag), [0, 1, 2, 3]);
    }

    #[test]
    fn invalid_varints_are_rejected() {
        let too_large = [&[0xFF; 9][..], &[2]].concat();
        for bytes in [&[][..], &[0x80], &[0xFF; 12], &too_large] {
            assert!((Cursor { rest: bytes }).read_varint().is_err(), "{bytes:?}");
        }
    }
}
