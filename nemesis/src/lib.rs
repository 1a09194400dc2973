//! Fault injection: fault definitions, schedules, and the code that executes them.
//!
//! ```
//! use std::time::Duration;
//!
//! use rashomon_nemesis::Schedule;
//!
//! let schedule: Schedule = "at 1s cut leader | rest for 2s; at 5s kill n2".parse()?;
//! let times = Vec::from_iter(schedule.steps().iter().map(|step| step.at.as_secs()));
//! assert_eq!(times, [1, 3, 5]);
//!
//! let random = Schedule::generate(&"partition,kill".parse()?, 7, Duration::from_secs(20), 5);
//! println!("{random}");
//! # Ok::<(), rashomon_nemesis::ParseError>(())
//! ```
//!
//! A [`Schedule`] specifies which [`Fault`] happens when. It can target roles (`leader`,
//! `minority`) rather than specific nodes. When a fault is due, it is resolved against the current
//! cluster, which gives an [`Action`] on concrete links and nodes. Real processes and the simulator
//! execute the same actions.
//!
//! The source has these private modules.
//!
//! | module | purpose |
//! |---|---|
//! | `language` | faults, node selectors, schedules and their syntax |
//! | `random` | generates schedules |
//! | `inject` | executes actions on real networks, clocks, disks and processes |
//! | `os` | child processes, and the journal from which [`heal`] cleans up |

mod inject;
mod language;
mod os;
mod random;

#[cfg(target_os = "linux")]
#[doc(hidden)]
pub use inject::hosts;

#[cfg(target_os = "linux")]
pub use inject::clock::{ClockError, ProcessClock};
#[cfg(target_os = "linux")]
pub use inject::disk::{DiskError, FsyncFault, FsyncInjector, Volume};
pub use inject::injector::{InjectError, Injector, Outcome};
pub use inject::link::{Counters, LinkError, LinkImpact, Links, MessageLink};
pub use inject::network::Network;
#[cfg(target_os = "linux")]
pub use inject::supervisor::{PowerLoss, RefusedCall, Supervisor};
pub use language::action::{Action, Resolved};
pub use language::directive::{Directive, Then, When};
pub use language::duration::{DurationError, parse_duration};
pub use language::fault::crash_point::{CallError, CrashPoint, Hit, SeenPoint};
pub use language::fault::file_fault::FileFault;
pub use language::fault::link_fault::{LinkFault, Rate};
pub use language::fault::node_fault::{KeptFaults, NodeFault, Part, Percent};
pub use language::fault::shutdown::Shutdown;
pub use language::fault::{Fault, Partition, Split, UnknownNode};
pub use language::grudge::{Block, Direction, Grudge};
pub use language::nodes::{Cluster, Node, NodeSet, Pick};
pub use language::role::Role;
pub use language::schedule::{Schedule, Scope, Step, Trigger};
pub use language::syntax::{ParseError, TextDuration};
pub use language::wait::{Event, Wait};
pub use os::journal::{
    CleanupJournal, HealError, HealingCommand, Identity, JournalEntry, JournalError, MARK,
    Resource, heal, heal_with,
};
pub use os::memory::{memory_of, own_memory};
pub use os::process::{Launch, NodeProcess, ProcessError};
pub use os::runtime_sockets::RuntimeSockets;
pub use random::generate::{FaultKind, FaultKinds};
pub use random::plan::{FaultPlan, Steps};
pub use random::swarm::Mixture;

// For the other crates of this workspace.
#[doc(hidden)]
pub use self::{
    inject::injector::StopInterrupter,
    language::role::Roles,
    language::schedule::ScheduleLine,
    language::verbs,
    os::exchange::{ChangeNotifier, Exchange, Outbox, QuietRequest, Tail},
    os::guest::{Guest, GuestCommand},
    os::memory::cpu_time_of,
    os::process_group::ProcessGroup,
    os::tool::{Tool, can_mount_volumes, is_real_root, lacks_link_tools, lacks_namespaces},
    os::{proxy_variables, runner, shortage},
    random::disk_faults::DiskFaults,
};
#[doc(hidden)]
pub use os::virtual_std;
