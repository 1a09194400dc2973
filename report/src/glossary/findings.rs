//! Glossary entries for the names of particular problems, and for how summaries rank them.

use super::{Topic, topics};

pub(super) const TOPICS: &[Topic] = topics! {
    "data loss, lost data":
        "The most severe kind of violation: acknowledged data is gone."
    "wrong result":
        "A kind of violation: a client got a wrong result, or replicas differ, but no data is shown \
         to be lost."
    "outage, no recovery":
        "The least severe kind of violation: the store did not recover after all faults were healed, \
         or a healthy majority accepted no write. \
         In a warning, an outage is a time without a successful operation."
    "node-unavailable":
        "A violation: after all faults were healed, a node did not serve requests again in time."
    "nodes-disagree":
        "A violation: after all faults were healed, the nodes serve, but did not reach the same \
         data in time."
    "no-leader":
        "A violation: after all faults were healed, the nodes serve, but none became the leader in \
         time."
    "membership-stuck":
        "A violation: after all faults were healed, the cluster's original members could not be \
         restored in time."
    "replica-lost":
        "A violation: after all faults were healed, a node no longer has the test's table, queue or \
         stream, although another node has it."
    "workload-stopped":
        "A problem: a signal ended the workload before its time limit. Unless there is a violation, \
         the verdict is UNKNOWN."
    "data-missing":
        "A violation: after all faults were healed, a node responds but no longer has the test's \
         table, queue or stream, and no other node is seen to have it."
    "replicas-differ":
        "A violation: replicas hold different data although they have applied the same log."
    "damaged-value":
        "A violation: the store returned a value that the operation cannot have as its result."
    "first-start":
        "A violation: the cluster did not come up after a node was killed during its first start."
    "applied-entries-differ":
        "A violation in a Rust test: two nodes, or two lives of one node, reported different digests \
         for the same position in their log."
    "position-went-back":
        "A violation in a Rust test: a node applied a lower position of its log than before, \
         without a restart."
    "term-went-back":
        "A leader reported a lower term than an earlier leader. This is evidence of a bug but no \
         proof, because the reported term may lag or may not be stored. With `raft = true` in a store \
         file, a node that leads in a lower term than before is a violation."
    "two-leaders-in-a-term":
        "A violation: two nodes each reported being the leader of the same term."
    "revision-went-back":
        "A violation: an etcd node reported a lower revision than it had reported before."
    "membership-unknown": "A reason to doubt a run: the cluster's members could not be determined."
    "unwritable":
        "A problem: after the final reads, no node accepted a write, even to a new key. The store may \
         be stuck or full. Unless there is a violation, the verdict is UNKNOWN."
    "unrecognised-exit":
        "A node exited after an injected error, and that may or may not be deliberate."
    "stored-violation": "A repeated simulation no longer shows the violation that was stored."
    "no-contact": "Your own tests gave no verdict, because they never reached the store."
    "misspelt-prefix": "A file among your commands has a name that only resembles that of a command."
    "all-tests-skipped, skipped-after-recovery":
        "Your own tests gave no verdict, because all were skipped, throughout or after the recovery."
    "command-output, command-timeout":
        "Your own tests gave no verdict, because a command printed too much, or \
         ran too long without a fault."
    "tests-not-run":
        "A reason why your own tests gave no verdict: some of them never ran."
    "retried-tests":
        "A reason why your own tests gave no verdict: the test runner retried some without showing \
         their errors, which may have been violations."
    "no-deadline, majority-unclaimed":
        "Reasons for the verdict UNKNOWN: replicas still differ, or a majority has stopped serving, \
         but the store has made no claim that this violates."
    "no-check":
        "A reason why your own tests gave no verdict: no command checked the store after its faults."
    "client-problem, discarded-outcomes":
        "Reasons for an UNKNOWN verdict: your client program misbehaved, so some or all of its \
         results were not checked."
    "unreadable-junit, unreadable-history, unreadable-assertions":
        "Reasons for an UNKNOWN verdict: a file that one of your commands wrote could not be read."
    "not tested, never tested, untested":
        "No operation of the run could have violated this guarantee or shown this anomaly, so the \
         run says nothing about it. For a fault: it never took effect."
    "association":
        "A fault or setting with which a violation was more frequent in a campaign than chance \
         explains. It need not be a cause."
    "contention run":
        "The second run of each store in a comparison. Its clients move between nodes and crowd on \
         a few keys, to provoke anomalies."
    "kind": "A group of violations that a campaign attributes to one bug."
    "superseded":
        "A run in a campaign's directory whose options, inputs or binaries have since changed. It is \
         run again, and its violation no longer counts."
};
