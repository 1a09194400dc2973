//! Glossary entries for the names of particular problems, and for how summaries rank them.

use super::{Topic, topics};

pub(super) const TOPICS: &[Topic] = topics! {
    "data loss, lost data":
        "The most severe kind of violation: acknowledged data is gone."
    "wrong result":
        "A kind of violation: a client got a wrong result, or replicas differ, but no data is known \
         to be lost."
    "outage, no recovery":
        "The least severe kind of violation: the store did not recover after all faults were healed."
    "data-missing":
        "A violation: after all faults were healed, a node responds but no longer has the test's \
         table, queue or stream, and no other node is known to have it."
    "replicas-differ":
        "A violation: replicas hold different data although they have applied the same log."
    "damaged-value":
        "A violation: the store returned a value that the operation cannot have as its result."
    "first-start":
        "A violation: the cluster did not come up after a node was killed during its first start."
    "term-went-back":
        "A leader reported a lower term than an earlier leader. This is evidence of a bug but no \
         proof, because the reported term may lag or may not be stored."
    "two-leaders-in-a-term":
        "A violation: two nodes each reported being the leader of the same term."
    "revision-went-back":
        "A violation: an etcd node reported a lower revision than it had reported before."
    "membership-unknown, log-patterns, unrecognised-exit, stored-violation":
        "Reasons to doubt a run. In order: the cluster's members could not be determined; \
         a node's log could not be searched completely; a node exited after an injected error, and \
         that may or may not be deliberate; a repeated simulation no longer shows its violation."
    "no-contact, misspelt-prefix, all-tests-skipped, skipped-after-recovery, command-output, command-timeout":
        "Reasons why your own tests or commands gave no verdict. In order: they never reached the \
         store; a file's name only resembles that of a command; all tests were skipped, throughout or \
         after the recovery; a command printed too much; a command ran too long without a fault."
    "tests-not-run":
        "A reason why your own tests gave no verdict: some of them never ran."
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
    "superseded":
        "A run in a campaign's directory whose options, inputs or binaries have since changed. It is \
         run again, and its violation no longer counts."
};
