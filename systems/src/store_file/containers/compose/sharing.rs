//! Rewrites the mounts that overlap in Docker. Mounts share their files only if their sources are
//! equal, because each source is copied separately.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::path::{Path, PathBuf};

use super::attributes::Attributes;
use super::reading::{Reading, display_name};
use super::{Mount, MountSource, Service};

/// Turns each of the `volumes` with `type: tmpfs` into a plain `tmpfs`, unless several nodes mount
/// it. Docker keeps its files for as long as any of them runs.
pub(super) fn resolve_tmpfs_volumes(
    services: &mut [Service],
    volumes: &BTreeMap<String, Attributes>,
) {
    let tmpfs_name = |mount: &Mount| match &mount.source {
        MountSource::Volume(name) => volumes.get_key_value(name).map(|(name, _)| name),
        _ => None,
    };
    let mut users: BTreeMap<&String, usize> = BTreeMap::new();
    for service in services.iter().filter(|service| !service.is_setup) {
        for name in BTreeSet::from_iter(service.mounts.iter().filter_map(tmpfs_name)) {
            *users.entry(name).or_default() += 1;
        }
    }
    for mount in services.iter_mut().flat_map(|service| &mut service.mounts) {
        let Some(name) = tmpfs_name(mount) else { continue };
        mount.attributes = volumes[name];
        if users.get(name).is_none_or(|count| *count == 1) {
            mount.source = MountSource::Tmpfs;
        }
    }
}

/// One bind mount of the service at the index `service`.
struct Bind<'a> {
    service: usize,
    is_setup: bool,
    mount: &'a Mount,
}

/// Makes a node that mounts a directory also mount each path below it that is mounted elsewhere, if
/// either can be written. `file` is the Compose file.
pub(super) fn share_nested_binds(
    services: &mut [Service],
    file: &Path,
    reading: &mut Reading,
) -> Result<(), String> {
    let mut binds: BTreeMap<&Path, Vec<Bind>> = BTreeMap::new();
    for (service, Service { mounts, is_setup, .. }) in services.iter().enumerate() {
        for mount in mounts {
            if let MountSource::Bind(path) = &mount.source {
                binds.entry(path).or_default().push(Bind { service, is_setup: *is_setup, mount });
            }
        }
    }
    let written: HashSet<&Path> = (binds.iter())
        .filter(|(_, uses)| uses.iter().any(|bind| !bind.mount.is_read_only))
        .map(|(path, _)| *path)
        .collect();
    let targets = Vec::from_iter(services.iter().map(|service| {
        service.mounts.iter().map(|mount| mount.target.as_path()).collect::<HashSet<_>>()
    }));
    let (mut added, mut separate) = (Vec::new(), BTreeSet::new());
    for (&inner, inner_uses) in &binds {
        let outers = inner.ancestors().skip(1).filter_map(|outer| binds.get_key_value(outer));
        let outers = Vec::from_iter(outers.map(|(outer, uses)| (*outer, uses)));
        let is_written =
            written.contains(inner) || outers.iter().any(|(outer, _)| written.contains(outer));
        if outers.is_empty() || !is_written {
            continue;
        }
        let all_outer_uses = || outers.iter().flat_map(|(_, uses)| uses.iter());
        reading.charge(all_outer_uses().count() * size_of::<Mount>())?;
        // A setup service may create the path, as a file or a directory, before it is copied.
        if !inner.exists() && all_outer_uses().any(|bind| bind.is_setup && !bind.mount.is_read_only)
        {
            continue;
        }
        let (owner, is_file) = (disk_owner(inner_uses), inner.is_file());
        for (outer, outer_uses) in outers {
            let Ok(below) = inner.strip_prefix(outer) else { continue };
            // The project's directory is mounted for its code. Sharing a node's data with it would
            // rule out disk faults, and a file that is a mount point cannot be replaced.
            let is_project = file.starts_with(outer);
            let has_link =
                inner.ancestors().take_while(|path| *path != outer).any(Path::is_symlink);
            if has_link || is_project && is_file {
                continue;
            }
            for Bind { service, mount, .. } in outer_uses.iter().filter(|bind| !bind.is_setup) {
                let target = mount.target.join(below);
                let mut between = target.ancestors().take_while(|path| *path != mount.target);
                if between.any(|path| targets[*service].contains(path)) {
                    // Another mount of the service hides the path.
                } else if is_project && owner.is_some_and(|owner| owner != *service) {
                    separate.insert(display_name(inner));
                } else {
                    let source = MountSource::Bind(PathBuf::from(inner));
                    added.push((*service, Mount { source, target, ..(*mount).clone() }));
                }
            }
        }
    }
    for (service, mount) in added {
        services[service].mounts.push(mount);
    }
    if !separate.is_empty() {
        reading.notes.push(format!(
            "these directories are each one service's disk, so the services that mount the \
             project's directory do not see their changes: {}",
            Vec::from_iter(separate).join(", ")
        ));
    }
    Ok(())
}

/// Returns the node whose disk has the directory with these `uses`: the only one that mounts it, if
/// that can write to it.
fn disk_owner(uses: &[Bind]) -> Option<usize> {
    let of_nodes = || uses.iter().filter(|bind| !bind.is_setup);
    let writer = of_nodes().find(|bind| !bind.mount.is_read_only)?.service;
    of_nodes().all(|bind| bind.service == writer).then_some(writer)
}
