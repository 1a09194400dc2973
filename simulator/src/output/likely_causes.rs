//! Maps invariant violations of the built-in stores to their likely causes.

use rashomon_stores::witness::{InvariantViolation, Occasion};

/// Returns the kinds of bug that may have caused `violation`, most likely first. The names are
/// those in [`suspects`](rashomon_harness::cause::suspects).
pub(crate) fn likely_causes(violation: &InvariantViolation) -> &'static [&'static str] {
    match violation.invariant {
        _ if violation.occasion() == Some(Occasion::Restart) => &["amnesia", "unsynced"],
        _ if violation.occasion() == Some(Occasion::Vote) => &["election", "unsynced"],
        "commit quorum" => &["early-confirmation", "election"],
        "election safety" | "leader completeness" => &["election"],
        "state machine safety" | "log matching" | "commit monotonic" => &["log-repair"],
        "durable promises" | "told from the disk" => &["unsynced", "amnesia"],
        "snapshot safety" => &["snapshot"],
        "membership safety" | "one configuration" | "nothing left behind" => &["membership"],
        "kept promises" => &["proposal", "amnesia"],
        "chosen quorum" | "chosen stays" | "one proposal" | "quorums" => &["proposal"],
        "only tombstones go" => &["tombstones"],
        "dots name changes" => &["amnesia", "merge"],
        _ => &[],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn likely_causes_depend_on_the_triggering_event_not_the_message() {
        let violation = || InvariantViolation::new("durable promises", "the vote of n1 comes back");
        assert_eq!(likely_causes(&violation())[0], "unsynced");
        assert_eq!(likely_causes(&violation().at(Occasion::Restart))[0], "amnesia");
        assert_eq!(likely_causes(&violation().at(Occasion::Vote))[0], "election");
    }
}
