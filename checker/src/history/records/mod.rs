//! The steps by which the general reader turns other programs' records into events. They are the
//! same for JSON, EDN and CSV, and [`mapped_reader`](super::formats::mapped_reader) runs them.
//!
//! In Porcupine's form, the fields that Go never set are ignored: an update's result that is always
//! 0, an argument of `increment` or `decrement` that is always 0, and an empty key.

pub(crate) mod flat_record;
pub(crate) mod numbering;
pub(crate) mod outcomes;
mod process_allocator;
pub(crate) mod row_builder;
pub(crate) mod row_collector;
mod signals;
pub(crate) mod suggestions;
mod timeline;
