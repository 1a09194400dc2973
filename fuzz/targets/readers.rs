//! Checks that the readers never panic and agree with each other. Covers every format, with and
//! without a field mapping, in UTF-8 and UTF-16, uncompressed and compressed with gzip or zstd.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| rashomon_fuzz::readers(bytes));
