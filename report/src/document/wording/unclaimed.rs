//! Wording for guarantees that a store does not claim.
//!
//! A counterexample to such a guarantee is behaviour that the store allows. It never affects the
//! verdict, so it must not read like a failure: the guarantee is "not met", never "violated".

use rashomon_checker::internal::verdict::guarantees::{LINEARIZABLE, Row, Status};

/// Returns the result of checking a guarantee, in one or two words.
pub(crate) fn guarantee_status(row: &Row) -> &'static str {
    match row.verdict {
        Status::Held => "held",
        Status::Violated if row.given => "violated",
        Status::Violated => "not met",
        Status::Unknown => "undecided",
    }
}

/// Returns a clause such as `the history is not linearizable, which the store does not claim`.
pub(crate) fn unmet_guarantee_note(guarantee: &str) -> String {
    let is_adjective = guarantee == LINEARIZABLE || guarantee.ends_with("serializable");
    let verb = if is_adjective { "is not" } else { "does not meet" };
    format!("the history {verb} {guarantee}, which the store does not claim")
}

#[cfg(test)]
mod tests {
    use rashomon_checker::internal::verdict::guarantees::{LINEARIZABLE, Row, Status};

    use super::*;

    #[test]
    fn only_a_claimed_guarantee_is_violated() {
        assert_eq!(guarantee_status(&Row::new(LINEARIZABLE, true, Status::Violated)), "violated");
        assert_eq!(guarantee_status(&Row::new(LINEARIZABLE, false, Status::Violated)), "not met");
    }

    #[test]
    fn unclaimed_guarantee_note_is_grammatical_for_adjectives_and_nouns() {
        assert!(
            unmet_guarantee_note("strict-serializable")
                .starts_with("the history is not strict-serializable,")
        );
        assert!(
            unmet_guarantee_note("read-committed")
                .starts_with("the history does not meet read-committed,")
        );
    }
}
