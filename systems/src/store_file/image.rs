//! Provides container images as the root file system of nodes. Each image is fetched with `skopeo`,
//! unpacked with `umoci` and cached, without a daemon or root privileges.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::Value as Json;
use sha2::{Digest, Sha256};
use tokio::process::Command;

use crate::tool::{self, ToolError};

/// Timeout for fetching an image, and for unpacking it.
const TOOL_TIMEOUT: Duration = Duration::from_secs(3_600);

/// An unpacked image.
#[derive(Clone, Debug)]
pub(super) struct Image {
    pub(super) root: PathBuf,
    /// The image's environment variables, as `NAME=value`.
    pub(super) environment: Vec<String>,
}

/// Returns the unpacked image `name`, from the cache if possible. A relative path is resolved
/// against `directory`.
///
/// # Errors
/// When the image or a tool is missing. The message includes the remedy.
pub(super) fn unpack_cached(name: &str, directory: &Path) -> Result<Image, String> {
    let with_context = |message: String| format!("image {name}: {message}");
    let (sources, version) = image_sources(name, directory).map_err(with_context)?;
    let digest = Sha256::digest(format!("{} {version}", sources[0]));
    let key: String = digest[..12].iter().map(|byte| format!("{byte:02x}")).collect();
    let bundle = cache_directory().map_err(with_context)?.join(key);
    if !bundle.is_dir() {
        fetch_and_unpack(&sources, &bundle).map_err(with_context)?;
    }
    let file = bundle.join("config.json");
    let config = fs::read(&file).ok().and_then(|json| serde_json::from_slice::<Json>(&json).ok());
    let config = config.ok_or_else(|| {
        with_context(format!("the cached copy is damaged; remove {}", bundle.display()))
    })?;
    let variables = config["process"]["env"].as_array().into_iter().flatten();
    let environment = variables.filter_map(Json::as_str).map(str::to_owned).collect();
    Ok(Image { root: bundle.join("rootfs"), environment })
}

/// Returns the `skopeo` source references to try, and a version string that changes when a local
/// image does.
fn image_sources(name: &str, directory: &Path) -> Result<(Vec<String>, String), String> {
    let path = directory.join(name);
    let version = |file: &Path| {
        let status = fs::metadata(file)
            .map_err(|error| format!("cannot read {}: {error}", file.display()))?;
        Ok::<_, String>(format!("{} {} {}", status.len(), status.mtime(), status.mtime_nsec()))
    };
    let local =
        |kinds: &[&str]| kinds.iter().map(|kind| format!("{kind}:{}", path.display())).collect();
    let looks_local = name.starts_with(['.', '/']) || name.contains(".tar");
    if path.is_dir() {
        Ok((local(&["oci"]), version(&path.join("index.json"))?))
    } else if path.exists() || looks_local {
        Ok((local(&["oci-archive", "docker-archive"]), version(&path)?))
    } else {
        Ok((vec![format!("docker://{}", name.trim_start_matches("docker://"))], String::new()))
    }
}

fn cache_directory() -> Result<PathBuf, String> {
    let variable = |name| std::env::var_os(name).filter(|it| !it.is_empty()).map(PathBuf::from);
    let cache = variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")));
    let cache = cache
        .ok_or("cannot find a directory for the image cache; set HOME or XDG_CACHE_HOME")?
        .join("rashomon/images");
    fs::create_dir_all(&cache).map_err(|error| {
        format!("cannot create {}: {error}; set XDG_CACHE_HOME", cache.display())
    })?;
    Ok(cache)
}

/// Fetches the image from the first of `sources` that can be read, and unpacks it into the
/// directory `bundle`. The directory appears only when it is complete.
fn fetch_and_unpack(sources: &[String], bundle: &Path) -> Result<(), String> {
    let cache = bundle.parent().unwrap_or(bundle);
    let scratch = tempfile::tempdir_in(cache)
        .map_err(|error| format!("cannot write to {}: {error}", cache.display()))?;
    let copy = |source: &String| {
        let mut skopeo = Command::new("skopeo");
        skopeo.args(["copy", "--quiet"]);
        // Like Docker, do not require a TLS certificate from a registry on localhost.
        if ["docker://localhost:", "docker://127.0.0.1:"].iter().any(|it| source.starts_with(it)) {
            skopeo.arg("--src-tls-verify=false");
        }
        run_tool(skopeo.args([source, "oci:layout:image"]).current_dir(scratch.path()))
    };
    copy(&sources[0])
        .or_else(|error| sources.get(1).map_or(Err(error.clone()), copy).map_err(|_| error))?;
    let unpack = ["unpack", "--rootless", "--image", "layout:image", "bundle"];
    run_tool(Command::new("umoci").args(unpack).current_dir(scratch.path()))?;
    match fs::rename(scratch.path().join("bundle"), bundle) {
        // A concurrent run may have unpacked the same image first.
        Err(error) if !bundle.is_dir() => {
            Err(format!("cannot create {}: {error}", bundle.display()))
        }
        _ => Ok(()),
    }
}

fn run_tool(command: &mut Command) -> Result<(), String> {
    let tool = command.as_std().get_program().display().to_string();
    tool::run_blocking(command, TOOL_TIMEOUT).map(drop).map_err(|error| match error {
        ToolError::Io(error) if error.kind() == ErrorKind::NotFound => {
            format!("{tool} is not installed (on Debian and Ubuntu: apt-get install skopeo umoci)")
        }
        ToolError::Failed { stderr, .. } => format!("{tool} failed: {stderr}"),
        error => format!("cannot run {tool}: {error}"),
    })
}
