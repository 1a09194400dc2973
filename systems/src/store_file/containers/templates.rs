//! Finds the test templates of a Compose service, as its container will see them.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use rashomon_harness::internal::workload::commands::template::{EntryKind, TemplateEntries};
use rashomon_harness::run::run_dir::RunDir;
use rashomon_nemesis::internal::inject::hosts::confinement::container::{
    self, MountAttributes, MountContents,
};

use super::compose::{Mount, MountSource, Service};
use super::image::unpack_cached;
use super::view::{ContainerView, Place};
use crate::store_file::clients::test_commands::TEMPLATES_DIRECTORY;

type Templates = BTreeMap<String, TemplateEntries>;

/// Returns the test templates of `service` by name, and adds to `notes` whatever may be a command
/// but does not run. An image that is missing has no templates, and is reported when the nodes start.
///
/// # Errors
/// When a command is missing or is not executable.
pub(super) fn templates_of(
    service: &Service,
    directory: &Path,
    notes: &mut Vec<String>,
) -> Result<Templates, String> {
    let image = unpack_cached(&service.image, directory).ok();
    let mounts = Vec::from_iter(service.mounts.iter().map(unstored_mount));
    let view = ContainerView::new(image.as_ref().map(|image| &*image.root), &mounts);
    let mut remarks = BTreeSet::new();
    let templates =
        read_templates(&view, &mut remarks).map_err(|why| format!("{}: {why}", service.place))?;
    for note in remarks.iter().map(|remark| format!("{}: {remark}", service.group)) {
        // Replicas have the same remarks.
        if !notes.contains(&note) {
            notes.push(note);
        }
    }
    Ok(templates)
}

/// Returns `mount` as it is before any run has stored it.
fn unstored_mount(mount: &Mount) -> container::Mount {
    let contents = match &mount.source {
        MountSource::Bind(path) => MountContents::CopyOf(path.clone()),
        MountSource::Content(text) => MountContents::Text(text.clone()),
        MountSource::Volume(_) | MountSource::Anonymous if !mount.starts_empty => {
            MountContents::FromImage
        }
        _ => MountContents::Temporary,
    };
    container::Mount {
        target: mount.target.clone(),
        storage: PathBuf::new(),
        contents,
        is_read_only: mount.is_read_only,
        attributes: MountAttributes { mode: mount.attributes.mode, ..MountAttributes::default() },
    }
}

fn read_templates(
    view: &ContainerView<'_>,
    remarks: &mut BTreeSet<String>,
) -> Result<Templates, String> {
    let (root, mut templates) = (Path::new(TEMPLATES_DIRECTORY), Templates::new());
    for name in list(view, &view.locate(root), remarks)? {
        let (path, name) = (root.join(&name), name.to_string_lossy());
        if TemplateEntries::is_helper(&name) {
            continue;
        }
        let place = view.locate(&path);
        let source = place.source.clone().unwrap_or_default();
        let mut entries = TemplateEntries::default();
        for file in list(view, &place, remarks)? {
            let program = path.join(file);
            let (target, known) = (view.locate(&program), entries.commands.len());
            entries.add(program, kind_of(&target), &source)?;
            if let Some((command, missing)) =
                entries.commands.get(known).zip(missing_source(&target))
            {
                let (missing, name) = (missing.display(), &command.name);
                return Err(format!(
                    "{missing} does not exist; give the path of the command {name}"
                ));
            }
        }
        remarks.extend(
            entries.describe_skipped().map(|text| format!("in the template {name}, {text}")),
        );
        if entries.commands.is_empty() && !matches!(kind_of(&place), EntryKind::Plain { .. }) {
            remarks.insert(format!(
                "{} is not a test template, because it is not a directory with commands",
                path.display()
            ));
        }
        templates.entry(RunDir::file_name(&name)).or_default().merge(entries);
    }
    Ok(templates)
}

/// Returns the names in `directory`, with a remark if there may be more once the services run.
fn list(
    view: &ContainerView<'_>,
    directory: &Place<'_>,
    remarks: &mut BTreeSet<String>,
) -> Result<BTreeSet<OsString>, String> {
    let is_volume = |mount: &&container::Mount| {
        matches!(mount.contents, MountContents::FromImage | MountContents::Temporary)
    };
    if let Some(volume) = directory.mount.filter(is_volume) {
        remarks.insert(format!(
            "the volume at {} cannot be read before the start, so test commands that a service puts \
             there do not run; put them in the image, or mount their directory",
            volume.target.display()
        ));
    } else if let Some(missing) = missing_source(directory) {
        remarks.insert(format!("{} does not exist, so it has no test commands", missing.display()));
    }
    let unreadable = |error| format!("cannot read {}: {error}", directory.resolved.display());
    view.names_in(directory).map_err(unreadable)
}

/// Returns the path of this machine that is mounted at or above `place`, if it does not exist.
fn missing_source<'a>(place: &Place<'a>) -> Option<&'a Path> {
    match &place.mount?.contents {
        MountContents::CopyOf(original) if place.source.is_none() => Some(original.as_path()),
        _ => None,
    }
}

fn kind_of(place: &Place<'_>) -> EntryKind {
    let plain = |remedy: &str| EntryKind::Plain { remedy: remedy.to_owned() };
    let on_machine = place.source.as_deref().map_or(EntryKind::Dangling, EntryKind::of);
    match (place.mount.map(|mount| (&mount.contents, mount.attributes.mode)), on_machine) {
        (Some((MountContents::Text(_), Some(mode))), _) if mode & 0o111 != 0 => {
            EntryKind::Executable
        }
        (Some((MountContents::Text(_), _)), _) => plain("give it `mode: 0555`"),
        (None | Some((MountContents::FromImage, _)), EntryKind::Plain { .. }) => {
            plain("run `chmod +x` on it when you build the image")
        }
        (_, kind) => kind,
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;
    use crate::store_file::containers::compose::attributes::Attributes;

    const COMMAND: &str = "/opt/antithesis/test/v1/main/finally_check";

    /// An image, and mounts on top of it.
    struct Layout {
        directory: tempfile::TempDir,
        mounts: Vec<Mount>,
    }

    impl Layout {
        fn new() -> Self {
            Layout { directory: tempfile::tempdir().unwrap(), mounts: Vec::new() }
        }

        /// Returns the place for the container's `path` in `layer`, whose parent then exists.
        fn path(&self, layer: &str, path: impl AsRef<Path>) -> PathBuf {
            let path = path.as_ref().strip_prefix("/").unwrap();
            let path = self.directory.path().join(layer).join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            path
        }

        fn write(&self, layer: &str, path: impl AsRef<Path>, mode: u32) {
            let path = self.path(layer, path);
            fs::write(&path, "").unwrap();
            fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
        }

        fn mount(&mut self, source: MountSource, target: impl AsRef<Path>, mode: Option<u32>) {
            self.mounts.push(Mount {
                source,
                target: target.as_ref().to_owned(),
                is_read_only: false,
                starts_empty: false,
                attributes: Attributes { mode, ..Attributes::default() },
            });
        }

        fn bind(&mut self, layer: &str, target: impl AsRef<Path>) {
            self.mount(MountSource::Bind(self.path(layer, &target)), target, None);
        }

        /// Returns the commands' programs and the remarks, on one line, or else the error.
        fn read(&self) -> String {
            let image = self.directory.path().join("image");
            let mounts = Vec::from_iter(self.mounts.iter().map(unstored_mount));
            let mut remarks = BTreeSet::new();
            match read_templates(&ContainerView::new(Some(&image), &mounts), &mut remarks) {
                Ok(templates) => {
                    let commands = templates.values().flat_map(|entries| &entries.commands);
                    let programs = commands.map(|command| command.program.display().to_string());
                    Vec::from_iter(programs.chain(remarks)).join(" | ")
                }
                Err(error) => format!("error: {error}"),
            }
        }
    }

    /// Returns `path` and the directories above it, without the root.
    fn positions(path: &Path) -> impl Iterator<Item = &Path> {
        path.ancestors().filter(|position| position.parent().is_some())
    }

    #[test]
    fn a_command_is_found_through_every_link_and_mount() {
        let command = Path::new(COMMAND);
        for link in positions(command) {
            let real = Path::new("/app/real").iter().chain(command.strip_prefix(link).unwrap());
            let real = PathBuf::from_iter(real);
            let relative = "../".repeat(link.iter().count() - 2) + "app/real";
            // `None` stands for the image.
            let link_mounts = positions(link).skip(1).take(2).map(Some).chain([None]);
            for link_mount in link_mounts {
                for file_mount in positions(&real).map(Some).chain([None]) {
                    for destination in ["/app/real", &relative] {
                        let mut layout = Layout::new();
                        let layer = link_mount.map_or("image", |_| "links");
                        symlink(destination, layout.path(layer, link)).unwrap();
                        layout.write(file_mount.map_or("image", |_| "files"), &real, 0o755);
                        file_mount.into_iter().for_each(|target| layout.bind("files", target));
                        link_mount.into_iter().for_each(|target| layout.bind("links", target));
                        let case = format!(
                            "{link:?} in {link_mount:?} to {destination} in {file_mount:?}"
                        );
                        assert_eq!(layout.read(), COMMAND, "{case}");
                    }
                }
            }
        }
    }

    #[test]
    fn the_innermost_mount_hides_the_others_in_any_order() {
        let command = Path::new(COMMAND);
        for inner in positions(command) {
            for outer in positions(inner).skip(1).map(Some).chain([None]) {
                let mut layout = Layout::new();
                layout.write("image", command, 0o644);
                layout.write("outer", command, 0o644);
                layout.write("inner", command, 0o755);
                layout.bind("inner", inner);
                outer.into_iter().for_each(|target| layout.bind("outer", target));
                assert_eq!(layout.read(), COMMAND, "{inner:?} in {outer:?}");
                layout.mounts.reverse();
                assert_eq!(layout.read(), COMMAND, "{inner:?} in {outer:?}");
            }
        }
    }

    #[test]
    fn a_volume_at_any_position_is_named() {
        for target in positions(Path::new(COMMAND)).skip(1) {
            for (source, has_image) in
                [(MountSource::Volume("v".into()), true), (MountSource::Tmpfs, false)]
            {
                let mut layout = Layout::new();
                layout.write("image", COMMAND, 0o755);
                layout.mount(source, target, None);
                let found = layout.read();
                assert!(found.contains(&format!("the volume at {} ", target.display())), "{found}");
                assert_eq!(found.starts_with(COMMAND), has_image, "{found}");
            }
        }
    }

    #[test]
    fn a_single_file_runs_or_is_named() {
        let content = || MountSource::Content("#!/bin/sh".into());
        let missing = || MountSource::Bind("/missing/check".into());
        for (source, target, mode, expected) in [
            (content(), "main/finally_check", 0o555, "/main/finally_check | /opt"),
            (content(), "main/finally_check", 0o444, "not executable; give it `mode: 0555`"),
            (content(), "main/finaly_check", 0o555, "did you mean `finally_`?"),
            (content(), "main/check", 0o555, "in the template main, not run: check;"),
            (content(), "finally_check", 0o555, "v1/finally_check is not a test template"),
            (content(), "a/b/finally_check", 0o555, "v1/a is not a test template"),
            (missing(), "main/finally_check", 0, "error: /missing/check does not exist"),
            (missing(), "other", 0, "| /missing/check does not exist"),
        ] {
            let (mut layout, root) = (Layout::new(), Path::new(TEMPLATES_DIRECTORY));
            layout.write("image", root.join("main/first_setup"), 0o755);
            layout.mount(source, root.join(target), Some(mode));
            assert!(layout.read().contains(expected), "{target}: {}", layout.read());
        }
    }
}
