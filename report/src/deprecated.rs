//! Deprecated aliases for renamed items. Each submodule is re-exported from the module of the same
//! name.

use crate::home::Entry;

pub(crate) mod cases {
    #[doc(hidden)]
    #[deprecated(note = "use `CaseOutcome`")]
    pub use crate::cases::CaseOutcome as Ending;
}

pub(crate) mod home {
    #[doc(hidden)]
    #[deprecated(note = "use `ViolationKind`")]
    pub type Found = crate::home::ViolationKind;

    #[doc(hidden)]
    #[deprecated(note = "use `SeedRow`")]
    pub type Seeds = crate::home::SeedRow;
}

pub(crate) mod known {
    /// Returns `lines` in a column, with `label` before the first.
    #[doc(hidden)]
    #[deprecated(note = "use the rows of `document`")]
    pub fn field(label: &str, lines: impl IntoIterator<Item = impl AsRef<str>>) -> String {
        const LABEL_WIDTH: usize = 11;
        labelled(LABEL_WIDTH, label, lines)
    }

    /// Like `field`, with a label column of `width` characters.
    #[doc(hidden)]
    #[deprecated(note = "use the rows of `document`")]
    pub fn field_with_width(
        width: usize,
        label: &str,
        lines: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> String {
        labelled(width, label, lines)
    }

    fn labelled(
        width: usize,
        label: &str,
        lines: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> String {
        let labels = std::iter::once(label).chain(std::iter::repeat(""));
        let rows = labels.zip(lines);
        rows.map(|(label, line)| format!("{label:width$}{}\n", line.as_ref())).collect()
    }
}

pub(crate) mod terminal {
    use rashomon_harness::cause::Cause;
    use rashomon_harness::results::{Finding, Results};

    use crate::terminal::{Look, counterexample, diagnosis, linearizability_counterexample};

    #[doc(hidden)]
    #[deprecated(note = "use `diagnosis`")]
    pub fn told(cause: &Cause, look: &Look) -> String {
        diagnosis(cause, look)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `counterexample`")]
    pub fn shown(results: &Results) -> String {
        counterexample(results)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `linearizability_counterexample`")]
    pub fn proof(finding: &Finding) -> String {
        linearizability_counterexample(finding)
    }
}

impl Entry {
    #[doc(hidden)]
    #[deprecated(note = "use `Entry::matches`")]
    pub fn has(&self, words: &[String]) -> bool {
        self.matches(words)
    }
}
