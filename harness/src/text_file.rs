//! Reads the text files that people write by hand: plans, scenarios, schedules, store files and campaigns.

use std::path::Path;
use std::{fs, io};

/// Returns the text of a file in UTF-8, or in UTF-16 with a byte order mark. The mark is removed.
///
/// # Errors
/// When the file cannot be read, or has another encoding.
pub fn read(path: &Path) -> io::Result<String> {
    let bytes = fs::read(path)?;
    let utf16 = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let units: Vec<u16> = bytes.chunks_exact(2).map(|pair| unit([pair[0], pair[1]])).collect();
        String::from_utf16(&units).ok().filter(|_| bytes.len() == 2 * units.len())
    };
    let text = match bytes.as_slice() {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => String::from_utf8(rest.to_vec()).ok(),
    };
    let remedy = "it is neither UTF-8 nor UTF-16; save it as UTF-8";
    text.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, remedy))
}
