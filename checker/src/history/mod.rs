//! Histories: recorded events, the operations paired from them, and their file formats.

mod assembly;
mod batch;
mod blocks;
mod clients;
mod completions;
mod compression;
mod decode;
mod draft;
mod edn;
mod error;
mod etcd;
mod event;
mod expansion;
mod format;
mod intern;
mod jepsen;
mod json;
pub mod jsonl;
mod keys;
mod log;
mod mapped;
mod mapping;
mod number;
mod operation;
mod pairing;
mod plain;
mod printing;
pub mod rash;
mod read;
mod records;
mod rotated;
mod serial;
mod share;
mod syntax;
mod table;
mod time;
mod timeline;
mod unused;
mod value;
mod write;

pub(crate) use decode::MAX_LINE;
pub use decode::read_text;
pub use error::{Position, Problem, ReadError, Warning};
pub use event::{Event, EventType, Process};
pub use format::{Format, UnknownFormat};
pub use intern::ValueId;
pub use mapping::{Mapping, ParseMappingError};
pub(crate) use operation::FINAL_READS;
pub use operation::{History, NEVER, OpId, Operation, Outcome, Place};
pub use pairing::HistoryError;
pub use read::{
    LoadError, Loaded, ReadOptions, Recording, Visited, load_file, load_mapped, load_reader,
    read_bytes, read_bytes_with, read_file, read_file_with, visit_file,
};
pub(crate) use read::{Part, read_part};
pub use rotated::Rotated;
pub use share::Share;
pub(crate) use unused::needs_general_parser;
pub use value::Value;
pub use write::Writer;
