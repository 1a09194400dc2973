//! The file formats of histories: their detection, and a reader for each.

pub(crate) mod completion_only;
pub(crate) mod csv_table;
pub(crate) mod detect;
pub(crate) mod edn_writer;
pub(crate) mod etcd;
pub(crate) mod independent_keys;
pub(crate) mod jepsen;
pub(crate) mod jepsen_log;
pub mod jsonl;
mod jsonl_fast_path;
pub(crate) mod mapped_reader;
pub mod rash;
pub(crate) mod records;
pub(crate) mod versioned_kv;
pub(crate) mod whole_text;
