//! Workloads that send and receive messages: queues, logs and watches.

pub(crate) mod kafka;
pub(crate) mod log;
pub(crate) mod queue;
pub(crate) mod watch;
