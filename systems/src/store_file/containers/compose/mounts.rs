//! Reads a service's `volumes`, `tmpfs`, `configs` and `secrets`.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use super::attributes::Attributes;
use super::loader::Model;
use super::reading::{Reading, normalize};
use super::service::valid_name;
use super::yaml::Node;
use super::{Mount, MountSource, keys};

/// Returns the mounts of `service`. Of several with the same target, the last one wins.
pub(super) fn read(
    service: &Node,
    model: &Model,
    reading: &mut Reading,
) -> Result<Vec<Mount>, String> {
    let (mut mounts, mut positions) = (Vec::<Mount>::new(), HashMap::new());
    for key in ["volumes", "tmpfs", "configs", "secrets"] {
        for item in service.items_of(key) {
            let mount = match key {
                "volumes" if item.is_map() => long_volume(item, model, reading)?,
                "volumes" => short_volume(item, model, reading)?,
                "tmpfs" => {
                    let (path, options) =
                        item.text()?.split_once(':').unwrap_or((item.text()?, ""));
                    let is_read_only = options.split(',').any(|option| option == "ro");
                    let attributes = Attributes::tmpfs().with_options(item, options, reading)?;
                    Mount { attributes, ..mount(item, MountSource::Tmpfs, path, is_read_only)? }
                }
                _ => file(item, key, model, reading)?,
            };
            let position = *positions.entry(mount.target.clone()).or_insert(mounts.len());
            match mounts.get_mut(position) {
                Some(old) => *old = mount,
                None => mounts.push(mount),
            }
        }
    }
    Ok(mounts)
}

fn mount(
    item: &Node,
    source: MountSource,
    target: &str,
    is_read_only: bool,
) -> Result<Mount, String> {
    let path = normalize(&Path::new("/").join(target));
    if path.parent().is_none() {
        return Err(item.error(format!("cannot mount at `{target}`; give a path such as /data")));
    }
    let attributes = Attributes::default();
    Ok(Mount { source, target: path, is_read_only, starts_empty: false, attributes })
}

fn short_volume(item: &Node, model: &Model, reading: &mut Reading) -> Result<Mount, String> {
    const OPTIONS: &str = "ro rw z Z nocopy cached delegated consistent shared rshared slave \
        rslave private rprivate";
    let (source, target, options) = match item.text()?.split(':').collect::<Vec<_>>()[..] {
        [target] => return mount(item, MountSource::Anonymous, target, false),
        [source, target] if !source.is_empty() => (source, target, "rw"),
        [source, target, options] if !source.is_empty() => (source, target, options),
        _ => return Err(item.error("expected `source:target` or `source:target:ro`")),
    };
    if let Some(unknown) = options.split(',').find(|it| !OPTIONS.split(' ').any(|ok| ok == *it)) {
        return Err(item.error(format!("unknown option `{unknown}`; use `ro` or `rw`")));
    }
    let source = match source.starts_with(['.', '/', '~']) {
        true => bind(item, item.resolve(source)?)?,
        false => volume(item, source, model, reading)?,
    };
    let has = |wanted: &str| options.split(',').any(|option| option == wanted);
    Ok(Mount { starts_empty: has("nocopy"), ..mount(item, source, target, has("ro"))? })
}

fn long_volume(item: &Node, model: &Model, reading: &mut Reading) -> Result<Mount, String> {
    keys::MOUNT.check(item, reading)?;
    let mut starts_empty = false;
    if let Some(options) = item.get("volume") {
        keys::MOUNT_VOLUME.check(options, reading)?;
        starts_empty = options.flag_of("nocopy")? == Some(true);
    }
    let kind = item.require("type")?;
    let source = match (kind.text()?, item.text_of("source")?) {
        ("bind", _) => bind(item, item.require("source")?.path()?)?,
        ("volume", Some(name)) => volume(item, name, model, reading)?,
        ("volume", None) => MountSource::Anonymous,
        ("tmpfs", _) => MountSource::Tmpfs,
        (other, _) => {
            return Err(
                kind.error(format!("`{other}` is not supported; use volume, bind or tmpfs"))
            );
        }
    };
    let is_read_only = item.flag_of("read_only")?.unwrap_or(false);
    let target = item.require("target")?.text()?;
    let mut attributes = Attributes::default();
    if source == MountSource::Tmpfs {
        attributes = Attributes::of_tmpfs_volume(item, reading)?;
    } else if item.get("tmpfs").is_some() {
        reading.ignore("volumes.tmpfs for other types");
    }
    Ok(Mount { starts_empty, attributes, ..mount(item, source, target, is_read_only)? })
}

/// Refuses the paths for which a private copy cannot stand in.
fn bind(item: &Node, path: PathBuf) -> Result<MountSource, String> {
    let is_socket = path.extension().is_some_and(|extension| extension == "sock");
    let is_system =
        ["/dev", "/proc", "/sys", "/var/lib/docker"].iter().any(|it| path.starts_with(it))
            || ["/", "/run", "/var/run"].iter().any(|it| path == Path::new(it));
    if is_socket || is_system {
        return Err(item.error(format!(
            "mounting {} is not supported: services get copies of files, and cannot reach this \
             machine's daemons or devices; remove the mount, or give the service a profile",
            path.display()
        )));
    }
    Ok(MountSource::Bind(path))
}

fn volume(
    item: &Node,
    name: &str,
    model: &Model,
    reading: &mut Reading,
) -> Result<MountSource, String> {
    let volume = &model.find("volumes", name, item)?.node;
    keys::VOLUME.check(volume, reading)?;
    let own_name = || valid_name(volume, volume.text_of("name")?.unwrap_or(name));
    let Some(options) = volume.get("driver_opts") else {
        return Ok(MountSource::Volume(own_name()?));
    };
    if options.text_of("type")? == Some("tmpfs") {
        let name = own_name()?;
        let flags = options.text_of("o")?.unwrap_or_default();
        let attributes = Attributes::default().with_options(options, flags, reading)?;
        reading.tmpfs_volumes.insert(name.clone(), attributes);
        Ok(MountSource::Volume(name))
    } else if options.text_of("o")?.is_some_and(|flags| flags.contains("bind")) {
        bind(options, options.require("device")?.path()?)
    } else {
        Err(options.error("only `o: bind` and `type: tmpfs` are supported; remove the key"))
    }
}

/// Reads an item of `section`, which is `configs` or `secrets`.
fn file(item: &Node, section: &str, model: &Model, reading: &mut Reading) -> Result<Mount, String> {
    let mut name = item;
    if item.is_map() {
        keys::FILE_USE.check(item, reading)?;
        name = item.require("source")?;
    }
    let definition = model.find(section, name.text()?, item)?;
    let node = &definition.node;
    keys::FILE.check(node, reading)?;
    let source = match (node.get("file"), node.get("content"), node.get("environment")) {
        (Some(file), None, None) => bind(file, file.path()?)?,
        (None, Some(content), None) => MountSource::Content(content.text()?.to_owned()),
        (None, None, Some(variable)) => {
            let name = variable.text()?;
            reading.note_variable(name, definition.variables.get(name));
            let unset = || variable.error(format!("{name} is not set; set it, or add it to .env"));
            MountSource::Content(definition.variables.get(name).ok_or_else(unset)?.clone())
        }
        _ => return Err(node.error("give exactly one of `file`, `content` and `environment`")),
    };
    if let MountSource::Content(text) = &source {
        reading.charge(text.len()).map_err(|error| item.error(error))?;
    }
    let target = item.text_of("target")?.unwrap_or(name.text()?);
    let is_relative_secret = section == "secrets" && !target.starts_with('/');
    let directory = if is_relative_secret { "/run/secrets/" } else { "" };
    let target = format!("{directory}{target}");
    // Compose mounts a file, but copies other contents into the container.
    if let MountSource::Content(_) = source {
        let attributes = Attributes::of_content(item)?;
        return Ok(Mount { attributes, ..mount(item, source, &target, false)? });
    }
    if ["uid", "gid", "mode"].iter().any(|key| item.get(key).is_some()) {
        reading.ignore("uid/gid/mode of a `file` (as in Compose)");
    }
    mount(item, source, &target, true)
}
