//! Faults that modify the data files of a stopped node.
//!
//! They follow Jepsen's `bitflip`, `truncate-file` and `snapshot-file-chunks`, applied to a node's
//! whole data directory. Corruption persists until a saved copy is restored.

/// A fault that modifies the data files of a stopped node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum FileFault {
    /// Flips one bit in a file.
    Flip,
    /// Truncates a file.
    Truncate,
    /// Saves a copy of all files for a later rollback. The node is unaffected.
    Save,
    /// Replaces all files with the last saved copy, losing newer data.
    Rollback,
}

impl FileFault {
    /// All file faults.
    #[doc(hidden)]
    pub const ALL: [FileFault; 4] =
        [FileFault::Flip, FileFault::Truncate, FileFault::Save, FileFault::Rollback];

    /// Returns the fault's keyword in a schedule, such as `flip`.
    #[doc(hidden)]
    pub fn name(self) -> &'static str {
        match self {
            FileFault::Flip => "flip",
            FileFault::Truncate => "truncate",
            FileFault::Save => "save",
            FileFault::Rollback => "rollback",
        }
    }

    /// Describes the fault as applied to the nodes in `names`.
    pub(crate) fn sentence(self, names: &str) -> String {
        match self {
            FileFault::Flip => format!("a bit of {names} flipped"),
            FileFault::Truncate => format!("data of {names} cut short"),
            FileFault::Save => format!("data of {names} saved"),
            FileFault::Rollback => format!("{names} back to what was saved"),
        }
    }
}
