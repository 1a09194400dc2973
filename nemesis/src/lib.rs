//! Fault injection: faults as data, schedules of them, and the code that carries them out.
//!
//! A [`Schedule`] says which [`Fault`] happens when. It names roles (`leader`, `minority`) rather
//! than nodes. When a fault is due, it is resolved against the [`Cluster`] as it is then. The
//! result, a [`Resolved`], holds an [`Action`] on concrete links and nodes. Real processes and the
//! simulator carry out the same actions.
//!
//! For real processes, [`Links`] carries the messages between nodes over proxies that can lose or
//! delay them. `hosts` (Linux) gives each node a network of its own, for programs whose peers
//! cannot be pointed at proxies. [`NodeProcess`] starts and kills a process. [`Injector`] applies an
//! action to all of these and undoes everything again.

mod action;
mod child;
#[cfg(target_os = "linux")]
mod clock;
mod crash_point;
mod deprecated;
mod directive;
#[cfg(target_os = "linux")]
mod disk;
#[cfg(target_os = "linux")]
mod durable;
mod fault;
mod file_fault;
mod foreign;
mod generate;
mod grudge;
#[cfg(target_os = "linux")]
pub mod hosts;
mod injector;
mod journal;
mod link;
mod link_fault;
mod memory;
mod mutate;
mod namespace;
mod network;
mod node_fault;
mod nodes;
mod plan;
mod process;
mod rounds;
mod schedule;
mod shutdown;
mod steps;
#[cfg(target_os = "linux")]
mod supervisor;
mod swarm;
mod text;

pub use action::{Action, Resolved};
#[cfg(target_os = "linux")]
pub use clock::{ClockError, ForeignClock};
pub use crash_point::{CallError, CrashPoint, Hit, SeenPoint};
#[doc(hidden)]
pub use deprecated::*;
pub use directive::{Directive, Then, When};
#[cfg(target_os = "linux")]
pub use disk::{DiskError, FsyncFault, Fsyncs, Volume};
pub use fault::{Fault, Partition, Split, UnknownNode};
pub use file_fault::FileFault;
pub use generate::{FaultKind, FaultKinds};
pub use grudge::{Block, Grudge, Ways};
pub use injector::{InjectError, Injector, Outcome};
pub use journal::{
    CleanupJournal, HealError, Holding, Identity, JournalEntry, JournalError, MARK, heal,
};
pub use link::{Bite, Counters, LinkError, Links};
pub use link_fault::{LinkFault, Rate};
pub use memory::{memory_of, own_memory};
pub use mutate::Breeder;
pub use network::Network;
pub use node_fault::{KeptFaults, NodeFault, Part, Percent};
pub use nodes::{Cluster, Node, NodeSet, Pick};
pub use plan::{FaultPlan, Steps};
pub use process::{Launch, NodeProcess, ProcessError};
pub use schedule::{Schedule, Scope, Step, Trigger};
pub use shutdown::Shutdown;
#[cfg(target_os = "linux")]
pub use supervisor::{PowerLoss, Supervisor};
pub use swarm::Mixture;
pub use text::{Moment, ParseError};
