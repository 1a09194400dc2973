//! The error for a store, setting or bug that does not exist.

/// Error for an unknown store, bug or setting name, or for a setting that is given twice.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{problem} {kind} {name:?}{hint}")]
pub struct UnknownName {
    /// First word of the message: `unknown` or `duplicate`.
    problem: &'static str,
    kind: &'static str,
    name: String,
    /// End of the error message: suggests the most similar known name, and lists all known names if
    /// there are few.
    hint: String,
}

impl UnknownName {
    /// Creates the error for an unknown `name` of the given `kind`, with suggestions from `known`.
    pub fn new(kind: &'static str, name: &str, known: impl Iterator<Item = &'static str>) -> Self {
        /// Maximum number of known names listed in an error.
        const LISTED_NAMES_MAX: usize = 10;
        /// Jaro-Winkler threshold for a suggestion: one or two typos score higher, unrelated names
        /// lower.
        const MIN_SIMILARITY: f64 = 0.8;
        let known: Vec<&str> = known.collect();
        let similarity = |known: &&str| strsim::jaro_winkler(name, known);
        let nearest = known.iter().max_by(|a, b| similarity(a).total_cmp(&similarity(b)));
        let mut hint = match nearest.filter(|nearest| similarity(nearest) > MIN_SIMILARITY) {
            Some(nearest) => format!("; did you mean {nearest}?"),
            None => String::new(),
        };
        match known.len() {
            0 => hint += "; known: none",
            1..=LISTED_NAMES_MAX => hint += &format!("; known: {}", known.join(", ")),
            _ => {}
        }
        UnknownName { problem: "unknown", kind, name: name.to_owned(), hint }
    }

    /// Creates the error for a setting `name` that repeats or contradicts the setting `earlier`.
    pub(crate) fn duplicate(kind: &'static str, name: &str, earlier: &str) -> Self {
        let hint = format!("; {earlier:?} is already given, so remove one of them");
        UnknownName { problem: "duplicate", kind, name: name.to_owned(), hint }
    }
}
