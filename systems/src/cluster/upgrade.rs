//! Rolling upgrades of a cluster to a new version of its store.
//!
//! The admin actions `upgrade` and `downgrade` choose a node's version. The node runs that after its next
//! restart, whichever fault causes the restart.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Instant;

use rashomon_harness::internal::planning::upgrade::{DOWNGRADE, UPGRADE};
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::inject::hosts::confinement::Confinement;
use rashomon_nemesis::internal::inject::processes::process::Launch;
use rashomon_nemesis::internal::inject::processes::version::{Version, VersionSwitch};

use crate::settings::binary::CommonSettings;

/// The way in which one version of a node is started.
pub(crate) type NodeStart = (Launch, Option<Confinement>);

/// Returns the names of the admin `actions`, plus `upgrade` if the user has set `upgrade=PATH`.
pub(crate) fn admin_actions(actions: &[&str], common: &CommonSettings) -> Vec<String> {
    let upgrade = common.upgrade.as_ref().map(|_| UPGRADE);
    actions.iter().copied().chain(upgrade).map(String::from).collect()
}

/// The old and the new binary of a database.
#[derive(Clone, Debug)]
pub(crate) struct Binaries {
    old: PathBuf,
    new: PathBuf,
}

impl Binaries {
    /// Returns `program` and the binary of the setting `upgrade=PATH`, if that is set.
    pub(crate) fn of(program: &Path, common: &CommonSettings) -> Option<Self> {
        Some(Binaries { old: program.to_owned(), new: common.upgrade.clone()? })
    }

    /// Returns the `old` start with the new binary.
    pub(crate) fn upgrade(&self, old: &NodeStart) -> NodeStart {
        let (mut launch, mut confinement) = old.clone();
        if launch.program == self.old {
            launch.program.clone_from(&self.new);
        }
        for argument in launch.args.iter_mut().filter(|it| **it == self.old.as_os_str()) {
            *argument = self.new.clone().into();
        }
        if let Some(confinement) = &mut confinement {
            confinement.keep_visible(&self.new);
        }
        (launch, confinement)
    }
}

/// The versions of the nodes that have two.
#[derive(Debug, Default)]
pub(crate) struct Versions {
    switches: BTreeMap<Node, VersionSwitch>,
    /// The instant that the history's times count from.
    origin: OnceLock<Instant>,
}

impl Versions {
    /// Returns the switch of a `node` that is about to start. One that joins after the upgrade has begun
    /// gets the new version, because an upgraded cluster may reject the old one.
    pub(crate) fn add(&mut self, node: Node) -> VersionSwitch {
        let switch = VersionSwitch::default();
        if self.switches.values().any(|other| other.chosen() == Version::New) {
            switch.choose(Version::New);
        }
        self.switches.insert(node, switch.clone());
        switch
    }

    pub(crate) fn begin(&self, origin: Instant) {
        self.origin.get_or_init(|| origin);
    }

    /// Performs the admin `action` at `node`, if it is one that chooses a version.
    pub(crate) fn perform(&self, action: &str, node: Node) -> Option<Result<String, String>> {
        let (version, name) = match action {
            UPGRADE => (Version::New, "new"),
            DOWNGRADE => (Version::Old, "old"),
            _ => return None,
        };
        Some(match self.switches.get(&node)?.choose(version) == version {
            true => Err(format!("{node} has the {name} version already")),
            false => Ok(format!("after its next restart, the node will run the {name} version")),
        })
    }

    /// Says when each node ran which version, if the nodes have two. `names` are their own names.
    pub(crate) fn describe(&self, names: &[String]) -> Option<String> {
        let origin = *self.origin.get().filter(|_| !self.switches.is_empty())?;
        let describe_change = |(instant, version): (Instant, Version)| {
            let verb = if version == Version::New { "upgraded" } else { "rolled back" };
            format!("{verb} at {:.1} s", instant.saturating_duration_since(origin).as_secs_f64())
        };
        let describe_node = |(node, switch): (&Node, &VersionSwitch)| {
            let name = names.get(usize::from(node.0) - 1).cloned().unwrap_or(node.to_string());
            let changes: Vec<String> = switch.changes().into_iter().map(describe_change).collect();
            match changes.is_empty() {
                true => format!("{name} not upgraded"),
                false => format!("{name} {}", changes.join(", ")),
            }
        };
        let nodes: Vec<String> = self.switches.iter().map(describe_node).collect();
        Some(format!("versions: {}", nodes.join("; ")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_new_binary_replaces_the_old_one_in_the_program_and_its_arguments() {
        let (old, new) = (Path::new("/old/db"), Path::new("/new/db"));
        let common = CommonSettings { upgrade: Some(new.into()), ..CommonSettings::default() };
        assert_eq!(admin_actions(&["compact"], &common), ["compact", "upgrade"]);
        assert_eq!(admin_actions(&["compact"], &CommonSettings::default()), ["compact"]);
        let launch = |binary: &Path| Launch {
            program: binary.into(),
            args: vec![binary.into(), "--flag".into()],
            data: "data".into(),
            log: "log".into(),
        };
        let (upgraded, _) = Binaries::of(old, &common).unwrap().upgrade(&(launch(old), None));
        assert_eq!(upgraded, launch(new));
    }

    #[test]
    fn only_upgraded_nodes_and_later_members_get_the_new_version() {
        let mut versions = Versions::default();
        assert_eq!(versions.perform(UPGRADE, Node(1)), None, "the store may have its own action");
        let [first, second] = [1, 2].map(|number| versions.add(Node(number)));
        assert!(versions.perform(DOWNGRADE, Node(2)).unwrap().is_err());
        assert!(versions.perform(UPGRADE, Node(2)).unwrap().is_ok());
        assert!(versions.perform(UPGRADE, Node(2)).unwrap().is_err());
        let chosen = [first, second, versions.add(Node(3))].map(|switch| switch.chosen());
        assert_eq!(chosen, [Version::Old, Version::New, Version::New]);
    }
}
