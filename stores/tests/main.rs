//! Tests of the built-in stores through their public API.

mod http;
mod kv;
