//! Hides secrets in a stream of bytes, however its writes divide them.

use std::io::{self, Write};

use super::patterns::CONTEXT_BYTES;
use super::secret::Reach;

/// A writer that passes on everything but the registered secrets. It holds back the last bytes if they
/// may be the start of one, until more arrive or it is dropped.
#[derive(Debug)]
pub struct Masked<W: Write> {
    target: W,
    contents: Contents,
    /// The last bytes that were passed on, and then those that are held back.
    recent: Vec<u8>,
    /// The position in `recent` of the first byte that is held back.
    held_from: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Contents {
    Log,
    Data,
}

impl<W: Write> Masked<W> {
    /// Writes a log to `target`, with placeholders for its secrets.
    pub fn log(target: W) -> Self {
        Masked { target, contents: Contents::Log, recent: Vec::new(), held_from: 0 }
    }

    /// Writes a node's data to `target`, with asterisks for its secrets, so that offsets stay valid.
    pub(crate) fn data(target: W) -> Self {
        Masked { target, contents: Contents::Data, recent: Vec::new(), held_from: 0 }
    }

    /// Writes the bytes that are held back, and returns the target.
    pub(crate) fn finish(&mut self) -> io::Result<&mut W> {
        self.pass_on(true)?;
        Ok(&mut self.target)
    }

    fn pass_on(&mut self, is_finished: bool) -> io::Result<()> {
        let (secrets, recent) = (super::secrets(), &self.recent);
        let settled = match &secrets {
            Some(secrets) if !is_finished => secrets.settled_length(recent),
            _ => recent.len(),
        };
        let (mut output, mut end) = (Vec::new(), self.held_from);
        while let Some(found) = secrets.as_ref().and_then(|all| all.find(recent, end, Reach::Files))
            && found.start < settled
        {
            output.extend_from_slice(&recent[end..found.start]);
            match self.contents {
                Contents::Log => output.extend_from_slice(found.label.text.as_bytes()),
                Contents::Data => output.resize(output.len() + found.end - found.start, b'*'),
            }
            end = found.end;
        }
        let passed = settled.max(end);
        output.extend_from_slice(&recent[end..passed]);
        self.held_from = passed.min(CONTEXT_BYTES);
        self.recent.drain(..passed - self.held_from);
        self.target.write_all(&output)
    }
}

impl<W: Write> Write for Masked<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.recent.extend_from_slice(bytes);
        self.pass_on(false).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.target.flush()
    }
}

impl<W: Write> Drop for Masked<W> {
    fn drop(&mut self) {
        // Those who need the error call `finish` first.
        let _ = self.finish();
    }
}

#[cfg(test)]
mod tests {
    use super::super::{register, register_unless_public};
    use super::*;
    use crate::run_files::redaction::secret::Secret;

    #[test]
    fn secrets_are_hidden_however_the_writes_divide_them() {
        register("LONG", "zq in/a-log").unwrap();
        register("LONGER", "zq in/a-log too").unwrap();
        register_unless_public(&Secret::inserted("SHORT", "zq9k", ("", "")), "").unwrap();
        let text =
            "zq in/a-log too\nzq%20in%2Fa-log, 'zq '\"in/a-log\" zq9k zq9kk azq9k zq in/a-log";
        let as_log = "{env:LONGER}\n{env:LONG}, '{env:LONG}\" {env:SHORT} zq9kk azq9k {env:LONG}";
        let as_data =
            "***************\n***************, '*************\" **** zq9kk azq9k ***********";
        for size in 1..=text.len() {
            let (mut log, mut data) = (Vec::new(), Vec::new());
            for mut masked in [Masked::log(&mut log), Masked::data(&mut data)] {
                text.as_bytes().chunks(size).for_each(|chunk| masked.write_all(chunk).unwrap());
            }
            assert_eq!(String::from_utf8(log).unwrap(), as_log, "{size}");
            assert_eq!(String::from_utf8(data).unwrap(), as_data, "{size}");
        }
    }

    #[test]
    fn an_unfinished_line_is_passed_on_at_once() {
        register("LONG", "zq in/a-log").unwrap();
        let mut masked = Masked::log(Vec::new());
        masked.write_all(b"panic! zq in").unwrap();
        assert_eq!(masked.target, b"panic! ");
    }
}
