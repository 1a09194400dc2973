//! Display labels for coverage counters and invariants.
//!
//! Their names are keys in JSON output and stored runs, so they cannot change. Use these functions
//! when printing a name, but never when comparing or storing one.

use rashomon_harness::internal::judge::signature::Signature;

/// Returns the label of the coverage counter `key`: a plural noun phrase that can follow a count. A
/// key that needs no label, or belongs to a user-defined protocol, is returned unchanged.
pub fn counter(key: &str) -> &str {
    match key {
        // Counters for injected faults.
        "clocks leapt ahead" => "clock jumps",
        "deadlines leapt over" => "timer deadlines skipped by clock jumps",
        "clocks changed their rate" => "clock rate changes",
        "processors were slow" => "slow CPU periods",
        "disks failed" => "disk failures",
        "writes found a full disk" => "writes to a full disk",
        "mishaps of leaders" => "random faults on leaders",
        "changes of membership given up" => "membership changes abandoned",
        "leaderships handed over" => "leadership transfers",
        "leaderships not handed over" => "failed leadership transfers",
        // Counters for requests and cluster snapshots.
        "requests given up" => "requests timed out",
        "requests refused as busy" => "requests rejected as busy",
        "snapshots taken" => "cluster snapshots completed",
        "snapshots with messages on their way" => "cluster snapshots with in-flight messages",
        "snapshots void by a crash" => "cluster snapshots invalidated by a crash",
        "snapshots given up" => "cluster snapshots timed out",
        // Counters of the Raft store.
        "elections thought of" => "pre-vote rounds",
        "promises kept over a crash" => "promises that survived a crash",
        "votes kept over a crash in their term" => "current-term votes that survived a crash",
        "learners made voters" => "learners promoted to voters",
        "removed servers that would stand for election" => "pre-vote rounds by non-voters",
        // Counters of the CASPaxos store.
        "proposals at once" => "proposals that skipped the prepare phase",
        "proposals for several requests" => "batched proposals",
        "requests that another node proposed" => "forwarded requests",
        "proposals overtaken" => "proposals preempted",
        "proposals overtaken again and again" => "proposals preempted repeatedly",
        "proposals from before a collection" => {
            "stale proposals ignored after tombstone collection"
        }
        "keys proposed again for new members" => "keys re-proposed in membership changes",
        // Counters of the eventually consistent store.
        "concurrent values kept" => "conflicts kept as siblings",
        "messages too old to be taken" => "expired messages ignored",
        "reads that repaired" => "read repairs",
        "differences found" => "differing keys found by anti-entropy",
        "deleted keys collected" => "tombstones collected",
        "states confirmed" => "replica acknowledgements",
        _ => key,
    }
}

/// Returns the label of the invariant `name`. A name that needs no label, or belongs to a
/// user-defined protocol, is returned unchanged.
pub fn invariant(name: &str) -> &str {
    Signature::invariant_label(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_without_a_label_are_unchanged() {
        assert_eq!(counter("elections thought of"), "pre-vote rounds");
        assert_eq!(counter("elections won"), "elections won");
        assert_eq!(invariant("sense"), "valid messages");
        assert_eq!(invariant("log matching"), "log matching");
    }
}
