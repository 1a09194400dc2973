//! Checks that every engine agrees with the brute-force search.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| rashomon_fuzz::engines(bytes));
