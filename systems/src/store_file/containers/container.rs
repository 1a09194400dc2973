//! Combines a node's settings or Compose service with its image into a command and a container, by
//! Docker's rules.

use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};

use rashomon_harness::internal::client::{Endpoint, Endpoints};
use rashomon_harness::internal::directory::run_dir::is_output_directory;
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::inject::hosts::confinement::Confinement;
use rashomon_nemesis::internal::inject::hosts::confinement::container::{
    self, Container, MountAttributes, MountContents, resolve_in_root,
};
use rashomon_nemesis::internal::inject::hosts::confinement::process_settings::{
    ProcessSettings, User, has_user_ids,
};
use rustix::process::Signal;

use super::compose::attributes::Attributes;
use super::compose::{Mount, MountSource, Service};
use super::image::Image;
use super::image_user::{self, Accounts};
use super::view::ContainerView;
use crate::cluster::managed_cluster::{data_directory, scratch_directory, shared_directory};
use crate::store_file::format::roles::parse_mount;
use crate::store_file::nodes::cluster::StoreFileCluster;

const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// Size in bytes above which a file is not searched as an entry point's script.
const MAX_SCRIPT_BYTES: u64 = 256 << 10;

/// Returns the note on the differences from Docker that all services have.
pub(crate) fn differences_note() -> String {
    let owners = match has_user_ids(1) {
        true => "owners of mounts",
        false => "groups and owners (no subordinate IDs)",
    };
    format!(
        "these differ from Docker: host names, privileges, time to stop, {owners}; see docs/compose.md"
    )
}

/// Returns the command that Docker would run: a given entry point also discards the image's command.
pub(crate) fn command_line(service: &Service, image: &Image) -> Vec<String> {
    let default = service.entrypoint.is_none().then_some(&image.command);
    let entrypoint = service.entrypoint.as_ref().unwrap_or(&image.entrypoint);
    let entrypoint = entrypoint.iter().filter(|it| entrypoint.len() > 1 || !it.is_empty());
    entrypoint.chain(service.command.as_ref().or(default).into_iter().flatten()).cloned().collect()
}

/// Parses a stop signal: a number, or a name with or without `SIG`. Returns `None` for a real-time
/// signal, and for one that no program stops on.
pub(crate) fn parse_stop_signal(text: &str) -> Option<Signal> {
    const SIGNALS: [(&str, Signal); 11] = [
        ("ABRT", Signal::ABORT),
        ("ALRM", Signal::ALARM),
        ("HUP", Signal::HUP),
        ("INT", Signal::INT),
        ("KILL", Signal::KILL),
        ("PWR", Signal::POWER),
        ("QUIT", Signal::QUIT),
        ("TERM", Signal::TERM),
        ("USR1", Signal::USR1),
        ("USR2", Signal::USR2),
        ("WINCH", Signal::WINCH),
    ];
    let text = text.to_ascii_uppercase();
    let wanted = text.strip_prefix("SIG").unwrap_or(&text);
    let is_wanted =
        |(name, signal): &(&str, Signal)| *name == wanted || text.parse() == Ok(signal.as_raw());
    SIGNALS.into_iter().find(is_wanted).map(|(_, signal)| signal)
}

/// Returns the place on this machine of the file that a process in `container` would run as `name`.
fn find_program(name: &str, container: &Container, image: &Image) -> Option<PathBuf> {
    let path = container
        .process
        .variables
        .iter()
        .rfind(|it| it.0 == "PATH")
        .map_or(DEFAULT_PATH, |it| &it.1);
    let directories = if name.contains('/') { "." } else { path };
    let start = container.working_directory.as_deref().unwrap_or("/".as_ref());
    let view = ContainerView::new(Some(&image.root), &container.mounts);
    let places = directories.split(':').map(|directory| start.join(directory).join(name));
    places.filter_map(|place| view.locate(&place).source).find(|source| source.is_file())
}

/// Checks that the node can run the program of `command`, which is clearer than a failed `exec`.
pub(crate) fn check_program(
    command: &[String],
    container: &Container,
    image: &Image,
) -> Result<(), String> {
    match command.first() {
        None => Err("the image has no entry point or command: give a `command`".into()),
        Some(program) if find_program(program, container, image).is_some() => Ok(()),
        Some(program) if container.working_directory.is_none() => {
            Err(format!("the image has no {program}, which `start` needs: use `command` instead"))
        }
        Some(program) => Err(format!("the image has no program {program}")),
    }
}

/// Checks that no missing path, which would become a directory, is mounted over a file of the image.
pub(crate) fn check_mounts(
    service: &Service,
    container: &Container,
    image: &Image,
) -> Result<(), String> {
    for container::Mount { target, contents, .. } in &container.mounts {
        let inside = resolve_in_root(&image.root, target);
        if let MountContents::CopyOf(source) = contents
            && !source.exists()
            && image.root.join(inside.strip_prefix("/").unwrap_or(&inside)).is_file()
        {
            let place = if service.place.is_empty() { "`mounts`" } else { &service.place };
            return Err(format!(
                "{place}: {} does not exist; give the path of the file to mount at {}",
                source.display(),
                target.display()
            ));
        }
    }
    Ok(())
}

/// Sets the user of `container`, which runs `command`.
pub(crate) fn set_user(
    container: &mut Container,
    service: &Service,
    image: &Image,
    command: &[String],
) -> Result<(), String> {
    let accounts = Accounts::of(&image.root);
    let name = service
        .user
        .as_ref()
        .or(image.user.as_ref())
        .filter(|it| !it.is_empty())
        .map_or("0", |it| it);
    let mut given = accounts
        .find(name)
        .ok_or_else(|| format!("the image has no user {name}: give a number as `user`"))?;
    for name in &service.added_groups {
        let unknown = || format!("the image has no group {name}: give a number in `group_add`");
        given.groups.push(accounts.find_group(name).ok_or_else(unknown)?);
    }
    let script_at = |word: &str| {
        let found = find_program(word, container, image)
            .filter(|it| it.metadata().is_ok_and(|it| it.len() <= MAX_SCRIPT_BYTES));
        found.and_then(|it| fs::read_to_string(it).ok()).unwrap_or_default()
    };
    let later = accounts.switched_to_by_command(command, script_at).filter(|_| given.ids.0 == 0);
    let user = image_user::identity(&given, later.as_ref(), has_user_ids);
    let is_mapped = matches!(user, User::Mapped(..));
    let starts_as = later.as_ref().filter(|_| is_mapped).unwrap_or(&given);
    let own_home = service.environment.iter().rfind(|(name, _)| name == "HOME");
    let declared_home = own_home.map(|(_, home)| home).or(image.home.as_ref());
    // The entry point would have replaced root's home when it switched to the other user.
    let skips_switch = is_mapped && later.is_some();
    let home = declared_home.filter(|home| !skips_switch || *home != "/root");
    container.process.variables.push(("HOME".into(), home.unwrap_or(&starts_as.home).clone()));
    // A mapped user owns only the files of root.
    if is_mapped {
        container.mounts.iter_mut().for_each(|mount| mount.attributes.owner = None);
    } else {
        (container.owner, container.owners) = (later.unwrap_or(given).ids, image.owners.clone());
    }
    (container.process.ignores_id_changes, container.process.user) =
        (is_mapped || !has_user_ids(1), user);
    Ok(())
}

impl StoreFileCluster {
    /// Returns the settings of the node's container, with all placeholders filled in.
    pub(crate) fn container_settings(
        &self,
        endpoint: Endpoint,
        endpoints: &Endpoints,
    ) -> Result<Service, String> {
        let description = self.file.topology.node(endpoint.node);
        let fill = |template| self.fill(template, endpoint, endpoints);
        let mut settings = description.container.clone();
        settings.name = self.file.topology.name_of(endpoint.node);
        if let Some(words) = &description.command {
            settings.command = Some(words.iter().map(fill).collect());
        }
        let variables = description.variables.iter();
        settings.environment.extend(variables.map(|(name, value)| (name.clone(), fill(value))));
        for mount in &description.mounts {
            settings.mounts.push(parse_mount(&fill(mount), &self.directory)?);
        }
        Ok(settings)
    }

    /// Returns the container of `node`, whose user is still root. Unless `runs_entry_point` is set,
    /// the image gives only its files and variables.
    pub(crate) fn container(
        &self,
        node: Node,
        service: &Service,
        image: Option<&Image>,
        runs_entry_point: bool,
    ) -> Container {
        let inherited =
            image.iter().flat_map(|it| &it.environment).filter_map(|it| it.split_once('='));
        let unset = HashSet::<&str>::from_iter(service.unset_variables.iter().map(String::as_str));
        let inherited = inherited.filter(|(name, _)| !unset.contains(name));
        let inherited = inherited.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let variables = inherited.chain(service.environment.iter().cloned()).collect();
        let image = image.filter(|_| runs_entry_point);
        let is_unmounted = |path: &&PathBuf| service.mounts.iter().all(|it| it.target != **path);
        let declared = image.iter().flat_map(|it| &it.volumes).filter(is_unmounted);
        let declared = declared.map(|it| Mount {
            source: MountSource::Anonymous,
            target: it.clone(),
            is_read_only: false,
            starts_empty: false,
            attributes: Attributes::default(),
        });
        let mounts = service
            .mounts
            .iter()
            .cloned()
            .chain(declared)
            .map(|it| self.stored_mount(node, it))
            .collect();
        let working_directory = image.map(|it| {
            service
                .working_directory
                .clone()
                .or(it.working_directory.clone())
                .unwrap_or_else(|| "/".into())
        });
        let process = ProcessSettings {
            variables,
            limits: service.ulimits.clone(),
            has_init: service.has_init,
            has_open_input: service.has_open_input,
            stop_grace_period: service.stop_grace_period,
            ..ProcessSettings::default()
        };
        Container {
            working_directory,
            mounts,
            process,
            is_left_out: Some(is_output_directory),
            is_read_only: service.is_read_only,
            domain_name: service.domain_name.clone(),
            ..Container::default()
        }
    }

    /// Returns the copy of this machine's `path` in a directory that a setup service has mounted,
    /// because that service may have created it, as with certificates.
    fn prepared_by_setup(&self, path: &Path) -> Option<PathBuf> {
        let setup = self.file.topology.containers().filter(|it| it.1.is_setup);
        let mut mounts = setup.flat_map(|(node, it)| it.mounts.iter().map(move |it| (node, it)));
        mounts.find_map(|(node, mount)| {
            let MountSource::Bind(parent) = &mount.source else { return None };
            let below =
                path.strip_prefix(parent).ok().filter(|_| parent != path && !mount.is_read_only)?;
            let storage = self.stored_mount(node, mount.clone()).storage;
            // A symbolic link that the service made refers to its own files.
            Some(storage.join(resolve_in_root(&storage, below).strip_prefix("/").ok()?))
                .filter(|it| it.exists())
        })
    }

    /// Chooses where `mount` of `node` is stored. A directory that one node writes to is part of that
    /// node's disk, also for the setup services that mount it. If several nodes use it, it is shared
    /// and has no disk faults. So is a file that is mounted several times, and can be written.
    fn stored_mount(&self, node: Node, mount: Mount) -> container::Mount {
        let Mount { source, target, is_read_only, starts_empty, attributes } = mount;
        let scratch = scratch_directory(&data_directory(&self.run, node));
        let (contents, is_directory) = match &source {
            // The copy of a missing path is an empty directory.
            MountSource::Volume(_) | MountSource::Anonymous if starts_empty => {
                (MountContents::CopyOf(scratch.join("missing")), true)
            }
            MountSource::Volume(_) | MountSource::Anonymous => (MountContents::FromImage, true),
            MountSource::Bind(path) => {
                let path = self.prepared_by_setup(path).unwrap_or_else(|| path.clone());
                (MountContents::CopyOf(path.clone()), !path.is_file())
            }
            MountSource::Content(text) => (MountContents::Text(text.clone()), false),
            MountSource::Tmpfs => (MountContents::Temporary, false),
        };
        let is_shareable = matches!(source, MountSource::Volume(_) | MountSource::Bind(_));
        let uses = self.file.topology.containers().flat_map(|(node, service)| {
            let same = service.mounts.iter().filter(|it| is_shareable && it.source == source);
            same.map(move |it| (node, service.is_setup, it.is_read_only))
        });
        let mut uses = Vec::from_iter(uses);
        if uses.is_empty() {
            uses.push((node, false, is_read_only));
        }
        let is_written = uses.iter().any(|(.., is_read_only)| !is_read_only);
        let is_shared_file = !is_directory && uses.len() > 1 && is_written;
        let name = match &source {
            MountSource::Volume(name) => Path::new(name),
            MountSource::Bind(path) if is_directory || is_shared_file => path,
            _ => &target,
        };
        let nodes = Vec::from_iter(uses.iter().filter(|(_, is_setup, _)| !is_setup));
        let directory = match nodes.first() {
            _ if is_shared_file => shared_directory(&self.run),
            _ if !is_directory => scratch,
            Some((first, ..))
                if nodes.iter().all(|it| it.0 == *first) && nodes.iter().any(|it| !it.2) =>
            {
                data_directory(&self.run, *first)
            }
            // Without Compose, nodes share nothing.
            _ if !self.file.topology.node(node).is_service => scratch,
            _ => shared_directory(&self.run),
        };
        let Attributes { mode, user, group, size, forbids_programs } = attributes;
        let owner = user.or(group).map(|_| (user.unwrap_or(0), group.unwrap_or(0)));
        container::Mount {
            attributes: MountAttributes { mode, owner, size, forbids_programs },
            storage: Confinement::storage_in_data(&directory, name),
            target,
            contents,
            is_read_only,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stop_signals_are_names_or_numbers() {
        for text in ["SIGINT", "INT", "sigint", "2"] {
            assert_eq!(parse_stop_signal(text), Some(Signal::INT), "{text}");
        }
        for text in ["", "0", "SIG2", "SIGRTMIN+3"] {
            assert_eq!(parse_stop_signal(text), None, "{text}");
        }
    }
}
