//! What the words mean that verdicts use, one text for each: for `rashomon explain`, and for pointers that
//! rest on a word in the page.

use rashomon_harness::cause::suspects;

/// A word and what it means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Topic {
    /// The word, as verdicts and lists write it; others that mean the same stand behind it, with commas.
    pub name: &'static str,
    /// What it means, in a few sentences.
    pub text: &'static str,
}

/// All words, those that belong together side by side.
pub const ALL: &[Topic] = &topics();

/// The text for a word, however it is written: `stale read` is `stale-read`.
pub fn find(word: &str) -> Option<Topic> {
    let plain = |text: &str| text.trim().to_lowercase().replace([' ', '_'], "-");
    let word = plain(word);
    let known = ALL.iter().find(|topic| topic.name.split(", ").any(|name| plain(name) == word));
    let suspect = || {
        let suspect = suspects::ALL.iter().find(|suspect| suspect.name == word)?;
        let (std::borrow::Cow::Borrowed(name), std::borrow::Cow::Borrowed(text)) =
            (&suspect.name, &suspect.what)
        else {
            return None;
        };
        Some(Topic { name, text })
    };
    known.copied().or_else(suspect)
}

macro_rules! table {
    ($($name:literal: $text:literal)*) => {
        const fn topics() -> [Topic; [$($name),*].len()] {
            [$(Topic { name: $name, text: $text }),*]
        }
    };
}

table! {
    "valid":
        "Every guarantee of the store held, and the run tested them: there is no finding. Exit code 0."
    "violation":
        "There is proof that the store is incorrect: a guarantee was broken, a node crashed, or the store did not \
         recover after all faults were healed. Exit code 1."
    "unknown":
        "Of a run: it tested too little, ended early, or the checker reached a limit. Exit code 3. Of an operation: \
         the client got no answer, so it may have happened, may not have happened, or may happen later. Histories \
         call it `info`."
    "finding, findings":
        "A reason why a result is not valid: proof of a violation, or a gap in the evidence. The verdict is computed \
         from the findings. A waived finding is reported, but does not affect the verdict."
    "protocol":
        "A node broke the protocol that it must speak, such as Maelstrom's. A violation."
    "crash":
        "A node exited when no fault caused it. A violation, unless the store file declares the exit as expected."
    "log-pattern":
        "A node logged a line that the store declares to be a bug, such as a failed assertion. A violation."
    "not-recovered":
        "After every fault was healed, some node did not serve or the nodes did not agree in time. A violation; \
         --recovery-timeout sets the time."
    "run-failed":
        "The test itself failed midway, for example a fault command or a write to the history. What was recorded is \
         still checked; without a violation the verdict is unknown."
    "over-budget":
        "The run was ended because it exceeded a limit, such as --memory-limit. Unknown."
    "interrupted":
        "The run was ended before the store had recovered and the final reads were complete. Guarantees about the \
         final state are then unknown."
    "missing-shards":
        "Some shards have no result. Unknown, unless another shard found a violation."
    "undecided":
        "A guarantee could not be decided, usually because the search reached its time or memory limit. Unknown."
    "no-reads, no-writes":
        "No read, or no write, succeeded while clients were working. Final reads do not count. Unknown."
    "always-failed":
        "One kind of operation was tried at least 20 times and never succeeded. Unknown."
    "not-exercised":
        "No operation could have violated the main guarantee, so that it held says nothing. Unknown."
    "no-effective-fault":
        "Faults were requested, and none was observed to take effect. Unknown."
    "done, ok":
        "The operation happened, and its client was told so."
    "refused, fail":
        "The operation certainly did not happen, such as a compare-and-set that found another value. It is no error."
    "info":
        "Nobody knows whether the operation happened: its client got no answer."
    "history":
        "Everything that clients did and saw, in the order in which it happened: an invocation and a completion for \
         each operation. The verdict is made from it alone."
    "operation":
        "Something that a client asked for: a read, a write, a transaction. It takes effect at some moment between its \
         invocation and its completion."
    "process":
        "A client. After an operation of unknown outcome it goes on under a new number, because the old operation may \
         still take effect."
    "final reads, final reader":
        "When all faults are undone and all clients are done, every key is read at every node. They show what was lost, \
         and whether nodes agree."
    "cannot be placed, no order":
        "An order of all operations is looked for in which each returns what it should. Everything before this operation \
         has such an order, and with it there is none."
    "witness, certified":
        "An order of all operations that explains every result. A verifier of its own has accepted it."
    "guarantee":
        "What a store promises its clients. To break one that it gives is a violation; to break another is information."
    "took effect":
        "A fault that met something to break: a cut that lost messages, a kill that found a process."
    "leader":
        "The node that decides the order of writes, where there is one. It is elected by a quorum for a term."
    "term":
        "The time of one leader, counted from 1. Of two nodes that both believe to lead, the one with the later term does."
    "election":
        "Nodes choose a leader for a new term, when they have not heard of the old one."
    "quorum":
        "So many nodes that any two quorums have one in common; mostly a majority. What a quorum has is not lost with a \
         minority."
    "seed":
        "The number from which operations and faults are drawn. A simulated run repeats exactly with it."
    "linearizable":
        "All operations happen as if one after the other on a single copy, each at a moment between its invocation and its \
         completion. A read returns the latest write. Herlihy and Wing, 1990."
    "sequential":
        "One order of all operations explains all results, and keeps the order of each process. It may lag behind real time."
    "causal-memory":
        "Each process has an order of all writes and its own reads that respects causality."
    "causal-convergence":
        "Causality, and one order of the writes of each key that is the same for all, explain every read."
    "causal":
        "No read misses a write on which something depends that its process has seen."
    "pram":
        "Each process sees the writes of each other process in the order in which they were made."
    "coherence":
        "Each key by itself is sequential. Nothing is said of several keys."
    "regular":
        "A read returns a write that was not overwritten when it began, or one that was under way."
    "safe":
        "A read without a write at the same time returns the latest write."
    "convergence":
        "In the end, when nothing is written any more, all nodes return the same."
    "no-lost-writes":
        "No write that was confirmed is gone in the end, unless another one may have replaced it."
    "no-resurrection":
        "What was deleted, and confirmed to be, does not come back."
    "no-values-from-nowhere":
        "No read returns what nobody wrote, what was written only later, or what only failed writes would have written."
    "read-your-writes":
        "A client sees its own writes, or what replaced them."
    "monotonic-reads":
        "A client that has seen a value does not see an older one afterwards."
    "monotonic-writes":
        "The writes of a client replace each other in the order in which it made them."
    "writes-follow-reads":
        "A write comes after what its client had seen before."
    "no-false-concurrency":
        "A value is not returned beside another one whose writer had seen it."
    "no-lost-messages":
        "Every confirmed message comes out of the queue at some time. In a log, every consumer that reads on gets it."
    "no-messages-from-nowhere":
        "Nobody gets a message that nobody sent, that was sent only later, or whose sender was told that it was not sent."
    "one-message-per-offset":
        "At one place of a log everybody sees the same message."
    "no-duplicates":
        "What was sent or added once is there once."
    "in-order":
        "A consumer reads forwards, and what one client sends keeps its order."
    "nothing-skipped":
        "A consumer misses nothing between two messages that it gets, and does not begin behind what nobody has read."
    "no-forgotten-commits":
        "A consumer does not begin before what others have committed. Otherwise it processes messages again, but misses none."
    "revisions-whole":
        "A watch gets all changes of one revision in one message."
    "nothing-late":
        "A watch gets no change of a revision after it was told that all up to there was sent."
    "only-requested":
        "A watch gets no change of a key that it did not ask for, and none from before the revision at which it began."
    "same-events":
        "All watches and the writer agree on what changed at a revision."
    "no-events-from-nowhere":
        "A watch gets no change that nobody made, or whose writer was told that it did not happen."
    "no-early-expiry":
        "A lease lives for its time, counted from the request that granted or renewed it, unless it is revoked."
    "no-revived-leases":
        "A lease that was revoked, or found gone, is not found alive afterwards."
    "read-uncommitted":
        "Writes of different transactions to the same keys do not interleave. Reads may see anything."
    "read-committed":
        "Transactions see only what was committed."
    "read-atomic":
        "Of another transaction's writes one sees all or none."
    "prefix, prefix-consistency":
        "Every transaction reads from a state that existed. Updates may be lost."
    "snapshot-isolation":
        "Every transaction reads from a state that existed, and of two at a time that write the same key only one commits. \
         Write skew is possible."
    "repeatable-read":
        "Serializable, as far as no transaction reads by a condition such as `age > 30`."
    "serializable":
        "Transactions happen as if one after the other. With `session-` before it, each client's in their order; with \
         `strict-`, in the order of real time."
    "strict-serializable":
        "Transactions happen as if one after the other, each between its beginning and its end. For single operations this \
         is `linearizable`."
    "stale-read":
        "Something old was read, though it had been replaced before the read began. Often a node answered that was cut off \
         or no leader any more."
    "lost-update":
        "An update that was confirmed is gone, or two updates started from the same value and one of them is missing."
    "duplicate-effect, duplicate-element":
        "Something took effect more often than it was asked for. Often a request was sent again and executed again."
    "out-of-order":
        "Two updates took effect in another order than they were made in."
    "order-cycle":
        "Each of two values would have had to come before the other."
    "read-of-failed-write, aborted-read":
        "A value was read whose write had failed: it happened although its client was told that it had not."
    "value-from-nowhere, thin-air-read":
        "A value was read that nobody had written."
    "value-from-the-future, future-read":
        "A value was read before anybody began to write it."
    "two-owners":
        "A lock was granted twice with no release between."
    "not-held":
        "A lock was released that nobody can have held."
    "dirty-write":
        "Writes of two transactions interleave (G0)."
    "dirty-update":
        "A committed value is based on one of a transaction that failed."
    "internal-inconsistency":
        "A transaction did not see its own changes."
    "intermediate-read":
        "A value was read that its own transaction had replaced before it ended (G1b)."
    "lost-append":
        "A transaction had confirmed an append, but a read that began later lacks the element, and so does every read after that."
    "incompatible-order":
        "Two reads of one list show its elements in different orders, or one lacks an element that came before others."
    "circular-information-flow":
        "Transactions read or overwrote each other's writes in a circle (G1c)."
    "non-monotonic-read":
        "A transaction saw an older value after it had seen the writer of a newer one."
    "non-repeatable-read":
        "A transaction read two different values of one key."
    "fractured-read":
        "A transaction saw a part of another one's changes."
    "causality-violation":
        "A transaction missed something on which depends what it saw."
    "read-skew":
        "A transaction read keys at different moments, so that it saw a state that never was (G-single)."
    "long-fork":
        "Two readers saw two writes in opposite orders."
    "g-nonadjacent":
        "A circle of transactions of which several missed a write, but never two in a row."
    "write-skew":
        "Two transactions each changed what the other had read. Each was right by itself, and together they are not \
         (G2-item)."
    "anti-dependency-cycle":
        "A circle of transactions that each missed a write of the next (G2-item)."
    "partition":
        "A fault: the network between nodes is cut, and later healed. A node on the smaller side must not answer as if it \
         were alone."
    "kill":
        "A fault: processes end without warning, and are started again. What was confirmed must still be there."
    "pause":
        "A fault: processes stand still for a while. One that led may not notice that it does not any more."
    "clock":
        "A fault: clocks jump, or run too fast or too slow."
    "disk":
        "A fault: disks are slow, full or failing, or nodes lose power with what was not synced."
    "link":
        "A fault: links between nodes are slow, narrow, lossy or broken."
    "restart":
        "A fault: nodes are stopped in order and started again."
    "membership":
        "A fault: members come and go, and leadership is handed over."
    "cpu":
        "A fault: processes get less processor time than they need."
}

#[cfg(test)]
mod tests {
    use rashomon_checker::consistency::Guarantee;
    use rashomon_checker::explain::Cause;
    use rashomon_checker::transactions::{Anomaly, Isolation};
    use rashomon_nemesis::FaultKind;

    use super::*;

    /// Without what stands in brackets, as in `write skew (G2-item)`.
    fn is_explained(name: &str) {
        let name = name.split(" (").next().unwrap_or(name);
        assert!(find(name).is_some(), "`rashomon explain {name}` has nothing to say");
    }

    #[test]
    fn every_word_of_a_verdict_is_explained() {
        Guarantee::ALL.iter().for_each(|it| is_explained(it.as_str()));
        Isolation::ALL.iter().for_each(|it| is_explained(it.as_str()));
        FaultKind::ALL.iter().for_each(|it| is_explained(it.name()));
        suspects::ALL.iter().for_each(|it| is_explained(&it.name));
        ["VALID", "VIOLATION", "UNKNOWN", "linearizable"].into_iter().for_each(is_explained);
        let causes = [
            Cause::ValueFromNowhere,
            Cause::ValueFromTheFuture,
            Cause::ReadOfFailedWrite,
            Cause::StaleRead,
            Cause::LostUpdate,
            Cause::DuplicateEffect,
            Cause::OutOfOrder,
            Cause::OrderCycle,
            Cause::TwoOwners,
            Cause::NotHeld,
            Cause::NoOrder,
        ];
        causes.iter().for_each(|it| is_explained(it.as_str()));
        Anomaly::ALL.iter().for_each(|it| is_explained(it.as_str()));
    }

    #[test]
    fn no_word_is_explained_twice() {
        let names: Vec<&str> = ALL.iter().flat_map(|topic| topic.name.split(", ")).collect();
        for name in &names {
            assert_eq!(names.iter().filter(|other| *other == name).count(), 1, "{name}");
        }
    }
}
