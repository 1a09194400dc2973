//! What a system can do, and whether a workload and faults fit that.

use rashomon_checker::verdict::Guarantees;
use rashomon_nemesis::{FaultKind, FaultKinds, FaultPlan};

use crate::workload::name::WorkloadName;
use crate::workload::{self, Workload};

/// An error that explains why a system cannot be tested as requested.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Unsuitable(pub String);

/// The capabilities and guarantees of a system.
#[derive(Clone, Debug, PartialEq)]
pub struct Profile {
    /// The system's name with its settings.
    pub name: String,
    /// The operations that its clients support: `read`, `write`, `cas`, …
    pub functions: &'static [&'static str],
    /// The fault kinds supported in a live run.
    pub faults: FaultKinds,
    /// The guarantees that the system claims.
    pub guarantees: Guarantees,
    /// Whether the system has a leader.
    pub has_leader: bool,
    /// Whether members can be added and removed at run time.
    pub changes_members: bool,
    /// Whether leadership can be transferred on request.
    pub hands_over: bool,
    /// Whether a retried operation takes effect at most once.
    pub retries_safe: bool,
    /// Whether acknowledged writes survive the permanent loss of a minority's disks.
    pub survives_disk_loss: bool,
    /// Whether the guarantees depend on clocks running at the same rate.
    pub trusts_clocks: bool,
}

impl Profile {
    /// Checks that the system's clients support `workload`.
    ///
    /// # Errors
    /// Names the missing operation and lists the supported workloads.
    pub fn check_workload(&self, workload: WorkloadName) -> Result<(), Unsuitable> {
        let is_supported =
            |f: &str| self.functions.contains(&f) || f == "cas" && self.writes_instead_of_cas();
        let missing =
            |workload: &Workload| workload.functions.iter().copied().find(|f| !is_supported(f));
        missing(&workload).map_or(Ok(()), |f| {
            let supported_names =
                workload::ALL.iter().filter(|it| missing(it).is_none()).map(|it| it.name);
            let (name, supported_names) =
                (&self.name, supported_names.collect::<Vec<_>>().join(", "));
            let why = format!("workload {workload} needs `{f}`, which {name} does not support");
            if self.functions.is_empty() {
                return Err(Unsuitable(format!(
                    "{name} has no operations; give your own tests with `-- COMMAND` or --commands, \
                     or define the read request in `[read]`, or name a client program"
                )));
            }
            Err(Unsuitable(format!("{why}; supported workloads: {supported_names}")))
        })
    }

    /// Returns whether clients replace each compare-and-set by a write, because the system lacks it.
    pub(crate) fn writes_instead_of_cas(&self) -> bool {
        self.functions.contains(&"write") && !self.functions.contains(&"cas")
    }

    /// Returns the `requested` workload, or else the first one that the system supports.
    ///
    /// # Errors
    /// Fails if the system does not support the workload.
    pub fn workload(&self, requested: Option<WorkloadName>) -> Result<WorkloadName, Unsuitable> {
        let workload = requested.unwrap_or_else(|| {
            let fits = |it: &WorkloadName| self.check_workload(*it).is_ok();
            WorkloadName::all().find(fits).unwrap_or_default()
        });
        self.check_workload(workload).map(|()| workload)
    }

    /// Returns the fault kinds that may be mixed at random in one run. Clock faults are excluded if
    /// the guarantees depend on clocks.
    pub fn mixed_faults(&self) -> FaultKinds {
        let fits = |kind: &FaultKind| *kind != FaultKind::Clock || !self.trusts_clocks;
        FaultKinds(self.faults.0.iter().copied().filter(fits).collect())
    }

    /// Splits the `requested` fault kinds into supported and unsupported ones.
    pub(crate) fn split_faults(&self, requested: &FaultKinds) -> (FaultKinds, FaultKinds) {
        let (supported, unsupported) =
            requested.0.iter().copied().partition(|kind| self.faults.0.contains(kind));
        (FaultKinds(supported), FaultKinds(unsupported))
    }

    /// Checks that the system supports every fault kind in `faults`.
    ///
    /// # Errors
    /// Names the unsupported kinds.
    pub(crate) fn check_faults(&self, faults: &FaultPlan) -> Result<(), Unsuitable> {
        let (_, unsupported) = self.split_faults(&faults.kinds());
        if unsupported.0.is_empty() {
            return Ok(());
        }
        let (name, supported) = (&self.name, &self.faults);
        Err(Unsuitable(format!(
            "{name} does not support {unsupported} faults; it supports {supported}"
        )))
    }
}
