//! Writes a history in any of the writable formats.

use std::io::{self, Write};

use super::event::Event;
use super::format::Format;
use super::formats::{edn_writer, jsonl};
use crate::history::formats::rash::writer;

impl Format {
    /// The formats that histories can be written in. The other formats cannot store times and keys,
    /// or are special cases of these.
    pub const WRITABLE: [Format; 4] = [Format::Jsonl, Format::Json, Format::Edn, Format::Rash];
}

/// Writes events in a chosen [`Format`].
#[derive(Debug)]
pub struct Writer<W> {
    kind: FormatWriter<W>,
}

#[derive(Debug)]
enum FormatWriter<W> {
    Jsonl(W),
    Json { out: W, is_empty: bool },
    Edn(W),
    Rash(Box<writer::Writer<W>>),
}

impl<W: Write> Writer<W> {
    /// Starts a new file in `format`.
    ///
    /// # Errors
    ///
    /// Any error from `out`, or [`io::ErrorKind::Unsupported`] if `format` is not in
    /// [`Format::WRITABLE`].
    pub fn new(out: W, format: Format) -> io::Result<Self> {
        let kind = match format {
            Format::Jsonl => FormatWriter::Jsonl(out),
            Format::Json => FormatWriter::Json { out, is_empty: true },
            Format::Edn => FormatWriter::Edn(out),
            Format::Rash => FormatWriter::Rash(Box::new(writer::Writer::new(out)?)),
            Format::PorcupineKv
            | Format::PorcupineEtcd
            | Format::JepsenLog
            | Format::Operations
            | Format::EtcdWatch => {
                let names = Format::WRITABLE.map(Format::as_str).join(", ");
                let message = format!("{format} cannot be written; choose one of {names}");
                return Err(io::Error::new(io::ErrorKind::Unsupported, message));
            }
        };
        Ok(Writer { kind })
    }

    /// Adds an event. The event round-trips, except that [`Event::line`] is not stored and a key or
    /// error of `Some(Nil)` is read back as `None`.
    ///
    /// EDN is lossy in three more ways: a number that it cannot represent becomes text, the text
    /// value of a failed or indeterminate operation is read back as its error, and two-element
    /// lists may be read back as `[key value]`.
    ///
    /// # Errors
    ///
    /// Any error from the underlying writer, or [`io::ErrorKind::InvalidInput`] if a value is
    /// nested too deeply to be read back.
    pub fn write_event(&mut self, event: &Event) -> io::Result<()> {
        match &mut self.kind {
            FormatWriter::Jsonl(out) => jsonl::write_event(out, event),
            FormatWriter::Json { out, is_empty } => {
                let mut line = vec![if *is_empty { b'[' } else { b',' }];
                jsonl::write_event(&mut line, event)?;
                *is_empty = false;
                out.write_all(&line)
            }
            FormatWriter::Edn(out) => edn_writer::write_edn(out, event),
            FormatWriter::Rash(writer) => writer.write_event(event),
        }
    }

    /// Finishes the file and returns the underlying writer.
    ///
    /// # Errors
    ///
    /// Any error from the underlying writer.
    pub fn finish(self) -> io::Result<W> {
        match self.kind {
            FormatWriter::Jsonl(out) | FormatWriter::Edn(out) => Ok(out),
            FormatWriter::Json { mut out, is_empty } => {
                out.write_all(if is_empty { b"[]\n" } else { b"]\n" })?;
                Ok(out)
            }
            FormatWriter::Rash(writer) => writer.finish(),
        }
    }
}
