//! Unpacks a fetched image into an entry of the cache.

use std::ffi::OsStr;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::{Value as Json, json};

use super::owners::{self, Owners};
use super::{cannot, read_json, run_tool, sha256};

/// The file of an entry that has the image's original configuration.
pub(super) const CONFIG_FILE: &str = "image.json";
/// The file of an entry that lists owners, as `user group path` followed by a zero byte.
const OWNERS_FILE: &str = "owners";

/// Unpacks the fetched image `copy` into `cache`, unless it is there, and returns the name of its
/// entry. The entry appears only when it is complete.
pub(super) fn into_cache(copy: &Path, scratch: &Path, cache: &Path) -> Result<String, String> {
    let manifest = read_json(&copy.join("manifest.json"))?;
    let id = manifest["config"]["digest"].as_str().and_then(|it| it.strip_prefix("sha256:"));
    let id = id.filter(|it| it.len() == 64 && it.bytes().all(|byte| byte.is_ascii_hexdigit()));
    let id = id.ok_or("the manifest has no SHA-256 digest of a configuration")?.to_owned();
    check_platform(&read_json(&copy.join(&id))?)?;
    let (entry, bundle) = (cache.join(&id), scratch.join("bundle"));
    if entry.is_dir() {
        return Ok(id);
    }
    let mut owners = Owners::new();
    for layer in manifest["layers"].as_array().into_iter().flatten() {
        let layer = copy.join(layer["digest"].as_str().unwrap_or("").trim_start_matches("sha256:"));
        owners::read_layer(&layer, &mut owners).map_err(cannot("read", &layer))?;
    }
    let layout = scratch.join("layout");
    write_layout(copy, &manifest, &layout).map_err(cannot("create", &layout))?;
    let unpacked =
        run_tool("umoci", &["unpack", "--rootless", "--image", "layout:image", "bundle"], scratch);
    // This also runs after a failure, so that `scratch` can be removed.
    let owners = unlock_and_list_owners(&bundle.join("rootfs"), &owners);
    unpacked?;
    let finished = owners
        .and_then(|owners| fs::write(bundle.join(OWNERS_FILE), owners))
        .and_then(|()| fs::rename(copy.join(&id), bundle.join(CONFIG_FILE)))
        .and_then(|()| fs::rename(&bundle, &entry));
    match finished {
        // A concurrent run may have unpacked the same image first.
        Err(error) if !entry.is_dir() => Err(cannot("create", &entry)(error)),
        _ => Ok(id),
    }
}

/// Returns this machine's CPU architecture, as images name it.
pub(super) fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "x86" => "386",
        "aarch64" => "arm64",
        "powerpc64" => "ppc64le",
        "loongarch64" => "loong64",
        other => other,
    }
}

fn check_platform(config: &Json) -> Result<(), String> {
    let field =
        |key: &str, default| config[key].as_str().filter(|it| !it.is_empty()).unwrap_or(default);
    let here = architecture();
    let (system, cpu) = (field("os", "linux"), field("architecture", here));
    if system == "linux"
        && ([here, std::env::consts::ARCH].contains(&cpu) || (here, cpu) == ("amd64", "386"))
    {
        return Ok(());
    }
    Err(format!(
        "it is built for {system}/{cpu}, but this machine is linux/{here}; build or pull it with \
         `--platform linux/{here}`"
    ))
}

/// Creates an OCI layout for `umoci` with the blobs of `copy`. A conversion by `skopeo` would
/// compress the layers again, which takes longer than everything else.
fn write_layout(copy: &Path, manifest: &Json, layout: &Path) -> io::Result<()> {
    let descriptor = |blob: &Json, kind: &str| {
        let kind = format!("application/vnd.oci.image.{kind}");
        json!({ "mediaType": kind, "digest": blob["digest"], "size": blob["size"] })
    };
    let layers = manifest["layers"].as_array().into_iter().flatten();
    let layers: Vec<_> = layers.map(|it| descriptor(it, "layer.v1.tar")).collect();
    let config = descriptor(&manifest["config"], "config.v1+json");
    let manifest = json!({ "schemaVersion": 2, "config": config, "layers": layers }).to_string();
    let digest = sha256(manifest.as_bytes());
    let blob = json!({ "digest": format!("sha256:{digest}"), "size": manifest.len() });
    let mut image = descriptor(&blob, "manifest.v1+json");
    image["annotations"] = json!({ "org.opencontainers.image.ref.name": "image" });
    fs::write(copy.join(digest), manifest)?;
    fs::create_dir_all(layout.join("blobs"))?;
    symlink(copy, layout.join("blobs/sha256"))?;
    fs::write(layout.join("oci-layout"), r#"{"imageLayoutVersion":"1.0.0"}"#)?;
    let index = json!({ "schemaVersion": 2, "manifests": [image] });
    fs::write(layout.join("index.json"), index.to_string())
}

/// Gives the owner full access to each directory below `root`, so that `rm -rf` can remove the
/// cache. Returns the content of [`OWNERS_FILE`], for the `known` paths that still exist.
fn unlock_and_list_owners(root: &Path, known: &Owners) -> io::Result<Vec<u8>> {
    let (mut owners, mut pending) = (Vec::new(), vec![PathBuf::new()]);
    while let Some(relative) = pending.pop() {
        let path = root.join(&relative);
        let status = fs::symlink_metadata(&path)?;
        if !status.is_dir() && !status.is_file() {
            continue;
        }
        let (user, group) = known.get(&relative).copied().unwrap_or_default();
        if (user, group) != (0, 0) {
            owners.extend(format!("{user} {group} /").bytes());
            owners.extend(relative.as_os_str().as_bytes().iter().chain(&[0]));
        }
        if status.is_dir() {
            fs::set_permissions(
                &path,
                Permissions::from_mode(status.permissions().mode() | 0o700),
            )?;
            let names = fs::read_dir(&path)?.map(|entry| Ok(relative.join(entry?.file_name())));
            let mut children = names.collect::<io::Result<Vec<_>>>()?;
            children.sort_unstable();
            pending.extend(children.into_iter().rev());
        }
    }
    Ok(owners)
}

/// Returns the owners that the cache's `entry` lists, or `None` if the list is damaged.
pub(super) fn read_owners(entry: &Path) -> Option<Arc<[(PathBuf, u32, u32)]>> {
    let parse = |record: &[u8]| {
        let mut fields = record.splitn(3, |byte| *byte == b' ');
        let mut id = || str::from_utf8(fields.next()?).ok()?.parse().ok();
        let (user, group) = (id()?, id()?);
        Some((OsStr::from_bytes(fields.next()?).into(), user, group))
    };
    let list = fs::read(entry.join(OWNERS_FILE)).ok()?;
    list.split(|byte| *byte == 0).filter(|it| !it.is_empty()).map(parse).collect()
}
