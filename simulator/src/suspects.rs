//! The mechanisms to suspect when a built-in store violates an invariant.

use rashomon_stores::witness::{Breach, Occasion};

/// Returns the mechanisms that may have caused `breach`, the likeliest first, by their names in
/// [`suspects`](rashomon_harness::cause::suspects).
pub(crate) fn suspected(breach: &Breach) -> &'static [&'static str] {
    match breach.invariant {
        _ if breach.occasion() == Some(Occasion::Restart) => &["amnesia", "unsynced"],
        _ if breach.occasion() == Some(Occasion::Vote) => &["election", "unsynced"],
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
    fn suspects_depend_on_the_occasion_and_not_on_the_wording() {
        let breach = || Breach::new("durable promises", "the vote of n1 comes back");
        assert_eq!(suspected(&breach())[0], "unsynced");
        assert_eq!(suspected(&breach().at(Occasion::Restart))[0], "amnesia");
        assert_eq!(suspected(&breach().at(Occasion::Vote))[0], "election");
    }
}
