//! Rolling upgrades of a cluster to a new database binary.
//!
//! Each node is started through a symbolic link in its directory. The admin action `upgrade` points
//! that link at the new binary. The node runs the new binary after its next restart, whichever
//! fault causes the restart.

use std::collections::BTreeMap;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use parking_lot::Mutex;
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::inject::hosts::confinement::Confinement;
use rashomon_nemesis::internal::inject::processes::process::Launch;

use crate::settings::binary::CommonSettings;

/// The name of the admin action that upgrades a node.
pub(crate) const UPGRADE_ACTION: &str = "upgrade";

/// Returns the names of the admin `actions`, plus `upgrade` if the user has set `upgrade=PATH`.
pub(crate) fn admin_actions(actions: &[&str], common: &CommonSettings) -> Vec<String> {
    let upgrade = common.upgrade.as_ref().map(|_| UPGRADE_ACTION);
    actions.iter().copied().chain(upgrade).map(String::from).collect()
}

/// The old and new binaries of a rolling upgrade, and each node's symbolic link to one of them.
/// Clones share their state.
#[derive(Clone, Debug)]
pub(crate) struct Upgrade {
    old: PathBuf,
    new: PathBuf,
    links: Arc<Mutex<BTreeMap<Node, PathBuf>>>,
}

impl Upgrade {
    /// Returns the upgrade from `program` to the binary of the `upgrade=PATH` setting, if that is
    /// set.
    pub(crate) fn of(program: &Path, common: &CommonSettings) -> Option<Self> {
        let new = common.upgrade.clone()?;
        Some(Upgrade { old: program.to_owned(), new, links: Arc::default() })
    }

    /// Makes `launch` start the binary through a symbolic link. A node that joins after the upgrade
    /// has begun gets the new binary, because an upgraded cluster may reject a node that runs the
    /// old one.
    pub(crate) fn launch_through_symlink(
        &self,
        node: Node,
        launch: &mut Launch,
        confinement: Option<&mut Confinement>,
    ) -> io::Result<()> {
        let mut links = self.links.lock();
        let has_begun = links.values().any(|link| self.points_to_new_binary(link));
        let name = self.old.file_name().unwrap_or_default();
        let link = std::path::absolute(launch.log.with_file_name(name))?;
        replace_symlink(&link, if has_begun { &self.new } else { &self.old })?;
        if launch.program == self.old {
            launch.program.clone_from(&link);
        }
        for argument in launch.args.iter_mut().filter(|it| **it == self.old.as_os_str()) {
            *argument = link.clone().into();
        }
        if let Some(confinement) = confinement {
            confinement.keep_visible(&self.new);
        }
        links.insert(node, link);
        Ok(())
    }

    /// Points the symbolic link of `node` at the new binary, which the node runs after its next
    /// restart.
    pub(crate) fn switch_to_new_binary(&self, node: Node) -> Result<String, String> {
        let links = self.links.lock();
        let link = links.get(&node).ok_or_else(|| format!("{node} is not a member"))?;
        if self.points_to_new_binary(link) {
            return Err(format!("{node} was upgraded already"));
        }
        replace_symlink(link, &self.new).map_err(|error| format!("{}: {error}", link.display()))?;
        Ok(format!("after its next restart, the node will run {}", self.new.display()))
    }

    fn points_to_new_binary(&self, link: &Path) -> bool {
        fs::read_link(link).is_ok_and(|target| target == self.new)
    }
}

/// Creates or replaces `link` atomically, because the node may be starting.
fn replace_symlink(link: &Path, target: &Path) -> io::Result<()> {
    let temporary = link.with_file_name("next-binary");
    symlink(std::path::absolute(target)?, &temporary)?;
    fs::rename(temporary, link)
}

#[cfg(test)]
mod tests {
    use rashomon_nemesis::Node;
    use rashomon_nemesis::internal::inject::processes::process::Launch;

    use super::*;

    #[test]
    fn only_upgraded_nodes_and_later_members_start_the_new_binary() {
        let directory = tempfile::tempdir().unwrap();
        let (old, new) = (Path::new("/old/db"), Path::new("/new/db"));
        let common = CommonSettings { upgrade: Some(new.into()), ..CommonSettings::default() };
        assert_eq!(admin_actions(&["compact"], &common), ["compact", "upgrade"]);
        assert_eq!(admin_actions(&["compact"], &CommonSettings::default()), ["compact"]);
        let upgrade = Upgrade::of(old, &common).unwrap();
        let start = |node: u16| {
            let data = directory.path().join(node.to_string());
            fs::create_dir(&data).unwrap();
            let log = data.join("log");
            let mut launch = Launch { program: old.into(), args: vec![old.into()], data, log };
            upgrade.launch_through_symlink(Node(node), &mut launch, None).unwrap();
            assert_eq!(launch.program, launch.args[0]);
            launch.program
        };
        let (first, second) = (start(1), start(2));
        assert_eq!(
            upgrade.switch_to_new_binary(Node(2)).unwrap(),
            "after its next restart, the node will run /new/db"
        );
        assert_eq!(upgrade.switch_to_new_binary(Node(2)).unwrap_err(), "n2 was upgraded already");
        let targets = [first, second, start(3)].map(|link| fs::read_link(link).unwrap());
        assert_eq!(targets, [old, new, new]);
    }
}
