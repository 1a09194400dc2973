//! Checks that events survive a round trip through the writers and readers.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| rashomon_fuzz::writers(bytes));
