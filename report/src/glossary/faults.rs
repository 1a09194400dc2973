//! Glossary entries for faults and fault injection.

use super::{Topic, topics};

pub(super) const TOPICS: &[Topic] = topics! {
    "fault":
        "An adverse condition that is deliberately injected during a run, such as a network \
         partition, a killed process or a slow disk. A fault is active from its injection until it \
         is healed."
    "nemesis":
        "The component that injects and heals faults during a run; the name comes from Jepsen. \
         --nemesis selects the kinds of fault from which it generates a random schedule."
    "schedule":
        "A list of steps that specifies which fault to inject at what time and on which nodes, \
         such as `at 2s cut leader | rest; at 4s heal`. It is generated from the seed, or given \
         with --schedule."
    "swarm":
        "A way of generating faults in which each run enables a random subset of the fault kinds, \
         with random weights. It finds bugs that appear only when one kind of fault is frequent \
         and others are absent (Groce et al. 2012)."
    "heal, healed":
        "To end a fault and restore normal conditions. As a schedule step, `heal` restores all \
         network links. All faults that can be undone are healed before the final reads."
    "took effect":
        "A fault took effect if it was observed to affect the store, for example because a \
         partition dropped messages or a kill found a running process. If no requested fault took \
         effect, the run cannot be VALID."
    "partition, network partition, cut":
        "A fault that drops the messages between some nodes, in one or both directions, while the \
         nodes keep running. A node cannot distinguish it from a crash of the unreachable nodes."
    "link":
        "The kind of fault that degrades network links without partitioning them: added delay, \
         packet loss, limited bandwidth, connection resets and half-open connections."
    "hold":
        "A network fault that holds back messages and delivers them when the link is healed."
    "slow":
        "A network fault that delays every message on a link."
    "duplicate":
        "A network fault of the simulator that delivers a given fraction of messages twice."
    "lose":
        "A network fault that drops a given fraction of packets. TCP retransmits them, so messages \
         arrive late or the connection breaks."
    "limit":
        "A network fault that restricts a link's bandwidth."
    "reset":
        "A network fault that aborts a connection with a TCP reset, cutting off the next message."
    "half-open, half-open connection":
        "A network fault in which an established connection silently stops delivering data. The \
         sender gets no error, so it can detect the failure only by a timeout."
    "drop":
        "A network fault of a Rust library that loses all messages of one kind, such as votes, and \
         delivers the others."
    "delay":
        "A network fault of a Rust library that makes all messages of one kind, such as votes, \
         arrive late."
    "kill":
        "A fault that terminates a node's processes without warning (SIGKILL). Their memory is \
         lost, but data already written to files survives, even if it was not synced. The node is \
         restarted later."
    "restart, stop":
        "The kind of fault that shuts nodes down gracefully and starts them again, as in a rolling \
         restart. As schedule steps, `stop` shuts a node down, and `restart` starts the nodes that \
         are down."
    "pause":
        "A fault that suspends a node's processes (SIGSTOP) and later resumes them, like a long \
         garbage collection. A paused leader may resume without knowing that it has been replaced."
    "cpu":
        "The kind of fault that restricts the CPU time of a node. See slow-cpu."
    "slow-cpu":
        "A fault that gives a node only a fraction of its normal CPU time, so that it responds \
         late and its inputs queue up."
    "squeeze":
        "A fault that prevents a node's process from allocating more memory."
    "clock":
        "The kind of fault that makes a node's clock wrong: it jumps, runs at the wrong rate, or \
         alternates between fast and slow."
    "clock-jump":
        "A fault that moves a node's clock forward at once, as when a virtual machine resumes. \
         Timeouts and leases on that node expire early. It can also set the wall clock back."
    "clock-offset, clock offsets":
        "The simulator starts the nodes' clocks up to 1,000 s apart. This counts as a fault only for \
         a store that orders writes by its clocks."
    "clock-drift":
        "A fault that makes a node's clock run faster or slower than real time."
    "clock-strobe":
        "A fault that makes a node's clock alternate rapidly between running fast and running \
         slow."
    "disk":
        "The kind of fault that affects a node's storage: a slow disk, a full disk, an fsync \
         failure or a power loss."
    "stall, slow disk":
        "A disk fault that delays every write before it becomes durable. A stall of the machine is a \
         time in which Rashomon could not run, and does not count against a deadline."
    "full-disk":
        "A disk fault in which writes fail because no space is left (ENOSPC)."
    "fsync-failure":
        "A disk fault in which fsync returns an I/O error (EIO) and some of the data that was not \
         yet synced is lost. Retrying the fsync does not recover it (Rebello et al. 2020)."
    "power-loss":
        "A fault that stops a node abruptly and discards some or all of the data that it had \
         written but not synced to disk. Unlike a kill, it exposes writes that were acknowledged \
         before fsync."
    "bit-rot, flip":
        "A fault that silently corrupts a node's stored data. The schedule step `flip` inverts one \
         bit of a file while the node is down."
    "truncate":
        "A fault that removes the end of one of a node's files while the node is down."
    "rollback, save":
        "A fault that replaces a stopped node's data with an earlier copy, as when an old backup \
         is restored. The schedule step `save` makes the copy."
    "membership, add, remove, retire, transfer, leadership transfer":
        "The kind of fault that reconfigures the cluster while it is serving: nodes are added and \
         removed, and leadership is transferred."
    "crash point, crash points, suspend":
        "A place in a node's program at which a fault is injected: a disk call, the entry of a \
         function, or a log line. Rashomon holds the thread that reaches it and then injects the \
         fault, to hit time windows that are too short for randomly timed faults."
    "disk-error":
        "A fault at a crash point that makes one disk call fail with EIO or ENOSPC."
    "admin, admin action":
        "An administrative operation that a schedule performs on a node during a run, such as \
         compacting its log. The history records it as a fault."
    "walk":
        "The default faults of a simulated campaign. They are of every kind, but keep the cluster \
         near a bare majority that can still serve requests."
    "damage":
        "In a known issue, any fault that changes a node's files: flip, truncate, rollback or bit-rot."
    "failover, majority-down":
        "Events that a known issue can require besides faults: a new leader was elected, or most \
         nodes were down at the same time."
};
