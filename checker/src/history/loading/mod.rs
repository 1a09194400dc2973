//! The stages between a file and its events, whatever the format: decompression, parallel parsing
//! in blocks, and merging the blocks.

pub(crate) mod batch;
pub(crate) mod batch_assembler;
pub(crate) mod blocks;
pub(crate) mod compression;
pub mod decode;
mod decompression_limits;
pub(crate) mod event_builder;
pub mod rotated;
