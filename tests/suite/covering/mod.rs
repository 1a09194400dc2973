//! The covering array.
