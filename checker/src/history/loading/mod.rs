//! Gets at the bytes of a file, whatever its format: decompression, rotated parts, and blocks that are
//! parsed in parallel.

pub(crate) mod blocks;
pub(crate) mod compression;
mod decompression_limits;
pub mod rotated;
