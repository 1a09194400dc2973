//! Names from release 0.1.0 (commit 92e839f). See `docs/upgrading.md`.

// A type alias could warn, but would break `use Promise::*`.
pub use super::Guarantee as Promise;
