//! Glossary entries for verdicts, problems, histories and kinds of test run.

use super::{Topic, topics};

pub(super) const TOPICS: &[Topic] = topics! {
    "valid":
        "The verdict when the guarantees that were tested held. It names any claim that was not \
         tested. It covers only the recorded history, and is not a proof that the store is \
         correct. Exit code 0."
    "violation":
        "The verdict that the store is provably incorrect: the history violates a guarantee that \
         the store claims, or there is another conclusive problem, such as a crashed node or a \
         failure to recover after all faults were healed. Exit code 1."
    "unknown":
        "The verdict that the evidence shows neither correctness nor a violation, because the run \
         tested too little, ended early, or reached a limit of the checker. Exit code 3. An \
         operation whose outcome is unknown is called indeterminate."
    "problem, problems":
        "A reason why a result is not VALID: either proof of a violation or a gap in the evidence. \
         The verdict is computed from the problems."
    "finding, findings":
        "A group of violations that a hunt attributes to one bug."
    "known issue, known":
        "An entry in the file that --known names. A violation that matches it does not affect the \
         exit code."
    "embedded": "A store that is a Rust library, and runs inside the test's process."
    "waived":
        "A waived problem is reported but does not affect the verdict. For example, a comparison \
         waives no-effective-fault for a store that supports none of the requested faults."
    "guarantee, guarantees":
        "A property of the behaviour that clients observe, such as linearizability or \
         read-your-writes. A history either satisfies it (the guarantee holds) or contains a \
         counterexample. As a problem: the history violates a guarantee that the store claims."
    "claimed, claim, given":
        "A guarantee is claimed if the store, with its current settings, is supposed to provide \
         it, or if --expect names it. Only a counterexample to a claimed guarantee makes the \
         verdict VIOLATION."
    "held, holds":
        "The status of a guarantee when the checker found no counterexample in the history."
    "violated, broken":
        "The status of a guarantee when the store claims it and the history contains a \
         counterexample. The verdict is VIOLATION."
    "not met, not claimed, allowed, allowed anomaly, not guaranteed":
        "The status of a guarantee when the history contains a counterexample, but the store does \
         not claim the guarantee. An example is a stale read in an eventually consistent store. \
         This is permitted behaviour. It is reported for information and does not affect the \
         verdict."
    "undecided":
        "The result for a guarantee that the checker could neither confirm nor refute, usually \
         because the search reached its time or memory limit, or because the history lacks final \
         reads. If the guarantee is claimed, the verdict is UNKNOWN unless there is a violation."
    "documented":
        "Marks behaviour that the store's own documentation warns about, so it may be a \
         limitation and not a new bug."
    "protocol":
        "A problem: a node did not follow the protocol that it must implement, such as \
         Maelstrom's. The verdict is VIOLATION."
    "crash":
        "A problem: a node exited although no injected fault caused it to. The verdict is \
         VIOLATION, unless the store declares that exit as expected."
    "log-pattern":
        "A problem: a node logged a line that matches one of the store's patterns for bugs, such \
         as a failed assertion. The verdict is VIOLATION."
    "not-recovered":
        "A problem: after all faults were healed, a node did not serve requests, or the nodes did \
         not agree, within the recovery timeout (--recovery-timeout); or a healthy majority accepted \
         no write. The verdict is VIOLATION."
    "run-failed":
        "A problem: the test itself failed part-way, for example because a fault command failed or \
         the history could not be written. The recorded operations are still checked. Unless they \
         show a violation, the verdict is UNKNOWN."
    "over-budget":
        "A problem: the run was stopped because it exceeded a resource limit, such as \
         --memory-limit. Unless there is a violation, the verdict is UNKNOWN."
    "interrupted":
        "A problem: the run was stopped or killed before it had done all that was planned. If it had \
         no final reads, guarantees about the final state cannot be decided. Unless there is a violation, the verdict is \
         UNKNOWN."
    "missing-shards":
        "A problem: the work was split into shards (--shard), and the results of some shards are \
         missing. Unless another shard found a violation, the verdict is UNKNOWN."
    "majority-stalled":
        "A problem: a majority of the nodes was running and connected, but accepted no write before \
         its deadline, although the store claims to survive the loss of any minority. It accepted \
         writes again with all its nodes. The verdict is VIOLATION."
    "frozen":
        "A problem: no operation succeeded from just after the first random fault to the end of the \
         workload, even after a fault was healed. Unless there is a violation, the verdict is \
         UNKNOWN."
    "no-reads, no-writes":
        "A problem: no read (or no write) succeeded during the workload, so consistency was not \
         tested. Final reads do not count. Unless there is a violation, the verdict is UNKNOWN."
    "always-failed":
        "A problem: one type of operation was attempted at least 20 times and never succeeded. \
         Unless there is a violation, the verdict is UNKNOWN."
    "not-exercised":
        "A problem: no operation in the history could have violated the main guarantee, so the \
         guarantee holds only vacuously. Unless there is a violation, the verdict is UNKNOWN."
    "no-effective-fault":
        "A problem: faults were requested, but none was observed to take effect. Unless there is a \
         violation, the verdict is UNKNOWN."
    "unsent-kind":
        "A problem: the schedule of a Rust test names a kind of message that no node sent. Unless \
         there is a violation, the verdict is UNKNOWN."
    "infrastructure, infrastructure error":
        "The outcome of a run that has no verdict because the cluster or a fault could not be set \
         up. It says nothing about the store's correctness. Exit code 4."
    "history":
        "The record of a test: the invocation and completion of every client operation, in the \
         order in which they occurred, together with faults and leader changes. It is the input to \
         the checker."
    "operation":
        "One request by a client, such as a read, a write or a transaction. It spans the interval \
         from its invocation to its completion, and its outcome is ok, failed or indeterminate."
    "invocation, invoked, invoke":
        "The event at which a client starts an operation."
    "completion, completed":
        "The event at which a client learns an operation's outcome, or gives up waiting for it."
    "concurrent":
        "Two operations are concurrent if neither completed before the other was invoked. A \
         linearizable store may apply them in either order."
    "ok, succeeded, acknowledged, done":
        "The outcome of an operation that took effect and whose client received the result. \
         Histories record it as `ok`."
    "failed, fail, refused":
        "The outcome of an operation that definitely did not take effect, such as a \
         compare-and-set that found a different value. A failed operation is not a bug. Histories \
         record it as `fail`."
    "indeterminate, info":
        "The outcome of an operation whose client cannot know whether it took effect, typically \
         after a timeout or a lost connection. It may take effect at any time after its \
         invocation, or never, and the checker considers both possibilities. Histories record it \
         as `info`."
    "line":
        "A line number in the history file, which is history.jsonl for a run. An explanation \
         cites the line on which the operation completed."
    "store file":
        "A TOML file that describes your own store: how to start its nodes, and how clients send \
         requests to them. `rashomon init store.toml` writes an example."
    "process":
        "A logical client that performs one operation at a time. After an indeterminate operation, \
         the client continues under a new process number, because the old operation may still take \
         effect."
    "client":
        "A program or task that sends operations to the store and records their outcomes. In the \
         history, it appears as one process or a succession of them."
    "final reads, final read, final reader":
        "Reads of every key at every node, performed after the workload has ended and all faults \
         have been healed. They reveal lost writes and replicas that have not converged."
    "final writes": "Updates after the final reads, which test that the keys accept writes again."
    "recovery":
        "The phase after the workload: once all faults are healed, every node must serve requests \
         again and all nodes must agree. As an invariant of simulated runs: a node must be able to \
         restart from the contents of its disk."
    "checker":
        "The component that decides whether a history satisfies a guarantee, and produces a \
         counterexample if it does not."
    "model, sequential specification":
        "The definition of a data type's behaviour without concurrency: its initial state, and the \
         result and next state of each operation. Linearizability is checked against a model, such \
         as a register or a queue."
    "counterexample":
        "A subset of a history's operations that by itself proves that a guarantee does not hold."
    "minimal counterexample, minimal history, least example":
        "A counterexample that stops being one if any operation is removed. It omits most of the \
         history, so the results that the report lists as valid may come from operations that are \
         not shown."
    "cannot be linearized, marked operation, cannot be placed":
        "Marks the first operation, in order of completion, for which no valid order exists: the \
         history is linearizable until just before this operation completes, and is not \
         linearizable afterwards. The bug may lie in an earlier operation, such as a write that \
         was lost."
    "witness, certified, linearization":
        "A witness is a total order of the operations that explains every result, and so proves \
         that a history satisfies the guarantee. A result is certified if a verifier that is \
         independent of the search has replayed the witness. The verifier always runs."
    "store, system under test":
        "The database or other distributed system that is being tested."
    "node":
        "One member of the store's cluster, with its own processes and data. Nodes are usually \
         named n1, n2 and so on."
    "workload":
        "The operations that clients perform during a run, and the model that they are checked \
         against. Examples are `register`, `set` and `list-append`."
    "run":
        "One test of one store: start a cluster, apply a workload while injecting faults, heal the \
         faults, perform the final reads, and check the history."
    "seed":
        "The number that initialises the random choice of operations and faults. A simulated run \
         of a built-in store is reproduced exactly by its seed. On real processes, timing varies."
    "simulation, simulator, sim, virtual time":
        "Deterministic simulation testing: the store's protocol code runs in one process against a \
         simulated network, disks and clocks, in virtual time. The same seed always produces the \
         same run."
    "shrink, shrinking, minimised":
        "Reducing a failing simulated run to a smaller scenario, with fewer operations and faults, \
         that still shows the violation. A live run is reduced to a shorter fault schedule."
    "campaign":
        "A batch of runs over every combination of the given stores, workloads, faults and seeds. \
         It has one overall verdict, and groups violations by kind."
    "drill":
        "A run of a hunt that repeatedly provokes an activity, interrupts it and lets the store recover."
    "hunt":
        "A campaign that chooses its own runs. It varies the workload, settings, faults and crash \
         points, favouring those least tested so far, and reduces each finding to a short schedule \
         that reproduces it."
    "shard":
        "One of several disjoint parts of a campaign, hunt or check, which can run on separate \
         machines. --shard 3/16 selects the third of sixteen, and `rashomon merge` combines the \
         results."
    "planted bug, bug, mutant":
        "A defect that is deliberately added to a built-in store and enabled with --bug. Planted \
         bugs measure whether, and how quickly, the tests detect typical kinds of mistake."
    "control":
        "A harmless change to a built-in store, enabled with --bug like a planted bug. It tests \
         for false alarms: a run with such a change must not report a violation."
    "zoo":
        "The catalogue of planted bugs. `rashomon zoo` searches for each of them in simulation."
};
