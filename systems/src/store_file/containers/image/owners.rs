//! Reads the owners of files from the headers of an image's layers.
//!
//! `umoci` records owners in extended attributes, but an ordinary user cannot set those on a
//! read-only file, and some file systems have none.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::{Component, Path, PathBuf};

/// The user and group of each path, relative to the image's root.
pub(super) type Owners = HashMap<PathBuf, (u32, u32)>;

const BLOCK: u64 = 512;
/// Maximum size of a long name or an extended header, in bytes.
const EXTENSION_MAX: u64 = 1 << 20;

/// Adds the entries of the uncompressed tar archive `layer` to `owners`.
pub(super) fn read_layer(layer: &Path, owners: &mut Owners) -> io::Result<()> {
    let (mut file, mut offset) = (File::open(layer)?, 0u64);
    // The fields that preceding headers override for the next entry.
    let mut extended: HashMap<Vec<u8>, Vec<u8>> = HashMap::new();
    let mut header = [0; BLOCK as usize];
    loop {
        match file.read_exact_at(&mut header, offset) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(()),
            Ok(()) if header == [0; BLOCK as usize] => return Ok(()),
            result => result?,
        }
        offset += BLOCK;
        let (kind, mut size) = (header[156], number(&header[124..136]));
        if b"xLKg".contains(&kind) {
            let mut data = Vec::new();
            io::Seek::seek(&mut file, io::SeekFrom::Start(offset))?;
            (&file).take(size.min(EXTENSION_MAX)).read_to_end(&mut data)?;
            match kind {
                b'x' => extended.extend(pax_records(&data)),
                b'L' => drop(extended.insert(b"path".into(), text(&data).into())),
                _ => {}
            }
        } else {
            let field = |key: &[u8], default| {
                extended.get(key).and_then(|it| decimal(it)).unwrap_or(default)
            };
            let id = |key, bytes| u32::try_from(field(key, number(bytes))).unwrap_or(0);
            let owner = (id(b"uid", &header[108..116]), id(b"gid", &header[116..124]));
            // Links, devices, directories and pipes have no content.
            size = if b"123456".contains(&kind) { 0 } else { field(b"size", size) };
            let prefix =
                if &header[257..263] == b"ustar\0" { text(&header[345..500]) } else { &[] };
            let name = extended.remove(&b"path"[..]);
            let name = name.unwrap_or_else(|| [prefix, b"/", text(&header[..100])].concat());
            let parts = Path::new(OsStr::from_bytes(&name)).components();
            owners.insert(parts.filter(|it| matches!(it, Component::Normal(_))).collect(), owner);
            extended.clear();
        }
        offset = offset.saturating_add(size.div_ceil(BLOCK).saturating_mul(BLOCK));
    }
}

/// Parses records of the form `length key=value\n`.
fn pax_records(mut data: &[u8]) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
    std::iter::from_fn(move || {
        let space = data.iter().position(|byte| *byte == b' ')?;
        let (record, rest) = data.split_at_checked(decimal(&data[..space])?.try_into().ok()?)?;
        data = rest;
        let mut halves = record.get(space + 1..)?.strip_suffix(b"\n")?.splitn(2, |it| *it == b'=');
        Some((halves.next()?.into(), halves.next()?.into()))
    })
}

fn text(field: &[u8]) -> &[u8] {
    field.split(|byte| *byte == 0).next().unwrap_or(field)
}

fn decimal(digits: &[u8]) -> Option<u64> {
    str::from_utf8(digits).ok()?.parse().ok()
}

/// Parses a header's number, which is octal text, or binary if its first bit is set.
fn number(field: &[u8]) -> u64 {
    match field {
        [0x80, bytes @ ..] => bytes.iter().fold(0, |number, byte| (number << 8) | u64::from(*byte)),
        _ => u64::from_str_radix(String::from_utf8_lossy(text(field)).trim(), 8).unwrap_or(0),
    }
}

#[cfg(test)]
mod tests {
    use super::super::run_tool;
    use super::*;

    #[test]
    fn every_tar_format_gives_long_names_and_large_ids() {
        let directory = tempfile::tempdir().unwrap();
        let long = format!("{0}/{0} =", "d".repeat(70));
        for (format, user) in [("ustar", 999), ("gnu", 3_000_000), ("posix", 3_000_000)] {
            let script = format!(
                "mkdir -p \"$(dirname '{long}')\"; seq 500 > '{long}'; ln -sf a link; : > last
                 tar --format={format} --owner=:{user} --group=:5 -cf layer './{long}' link last"
            );
            run_tool("sh", &["-ec", &script], directory.path()).unwrap();
            let mut owners = Owners::new();
            read_layer(&directory.path().join("layer"), &mut owners).unwrap();
            let expected = [&*long, "link", "last"].map(|it| (it.into(), (user, 5)));
            assert_eq!(owners, expected.into(), "{format}");
        }
    }
}
