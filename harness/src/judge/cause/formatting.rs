//! Formatting helpers for diagnosis sentences.

/// Formats a time since the start of the run: `2.30 s`.
pub(super) fn format_time(ns: u64) -> String {
    format!("{:.2} s", ns as f64 / 1e9)
}

/// Joins words into an English list: `a`, `a and b`, `a, b and c`.
pub(super) fn join_with_and<T: AsRef<str>>(words: &[T]) -> String {
    match words {
        [] => String::new(),
        [only] => only.as_ref().to_owned(),
        [first @ .., last] => {
            let first: Vec<&str> = first.iter().map(AsRef::as_ref).collect();
            format!("{} and {}", first.join(", "), last.as_ref())
        }
    }
}
