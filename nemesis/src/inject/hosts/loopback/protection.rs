//! Protects the machine from a node with Landlock, which unlike a mount needs no privilege.

use std::io;

use landlock::{
    ABI, AccessFs, CompatLevel, Compatible, Ruleset, RulesetAttr, RulesetCreatedAttr, Scope,
    path_beneath_rules,
};

use crate::inject::hosts::confinement::Confinement;

/// The files outside its own directories to which a confined node may write.
const HARMLESS_FILES: [&str; 7] =
    ["/dev/full", "/dev/null", "/dev/ptmx", "/dev/pts", "/dev/tty", "/dev/zero", "/proc"];

/// How far this kernel can keep a node without namespaces from changing the machine's files. No
/// kernel protects their modes and times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protection {
    /// Landlock is disabled, or older than Linux 5.19, when it kept programs from moving their files.
    None,
    /// Files can still be truncated, as before Linux 6.2.
    ExceptTruncation,
    /// Files cannot be created, written, truncated or removed.
    Contents,
}

impl Protection {
    /// Asks the kernel.
    pub fn of_machine() -> Self {
        let required = || Ruleset::default().set_compatibility(CompatLevel::HardRequirement);
        let has = |access| required().handle_access(access).and_then(Ruleset::create).is_ok();
        match (has(AccessFs::Refer), has(AccessFs::Truncate)) {
            (false, _) => Protection::None,
            (true, false) => Protection::ExceptTruncation,
            (true, true) => Protection::Contents,
        }
    }
}

/// Applies `confinement` to the calling thread and its future children, as far as the kernel can. If
/// it `limits_signals`, they cannot signal other processes either, from Linux 6.12.
pub(super) fn restrict_thread(
    confinement: Option<&Confinement>,
    limits_signals: bool,
) -> io::Result<()> {
    let confinement = confinement.filter(|_| Protection::of_machine() != Protection::None);
    let restrict = || {
        // A second ruleset would forbid moving files between directories.
        let mut ruleset = Ruleset::default();
        if limits_signals {
            ruleset = ruleset.scope(Scope::Signal)?;
        }
        let Some(confinement) = confinement else {
            return if limits_signals {
                ruleset.create()?.restrict_self().map(drop)
            } else {
                Ok(())
            };
        };
        let writes = AccessFs::from_write(ABI::V3);
        let ruleset = ruleset.handle_access(writes)?.create()?;
        let ruleset = ruleset.add_rules(path_beneath_rules(HARMLESS_FILES, writes))?;
        let own = path_beneath_rules(confinement.writable_directories(), writes);
        ruleset.add_rules(own)?.restrict_self().map(drop)
    };
    restrict().map_err(|error: landlock::RulesetError| io::Error::other(error))
}
