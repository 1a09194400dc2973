//! Provides container images as the root file system of nodes. Each image is fetched with `skopeo`,
//! unpacked with `umoci` and cached, without a daemon or root privileges.
//!
//! The cache has one directory for each image, named after the image's digest. A file in `names`
//! records the digest that a name last had, and the version of the source that it was read from.

mod owners;
mod source;
#[cfg(test)]
mod tests;
mod unpack;

use std::collections::BTreeMap;
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, fs};

use parking_lot::Mutex;
use rashomon_nemesis::internal::os::runner::{self, CommandError};
use serde_json::Value as Json;
use sha2::{Digest, Sha256};
use tokio::process::Command;

use source::{LocalStores, Reference};

/// Timeout for fetching an image, and for unpacking it.
const TOOL_TIMEOUT: Duration = Duration::from_secs(3_600);

/// An unpacked image.
#[derive(Clone, Debug)]
pub(crate) struct Image {
    pub(crate) root: PathBuf,
    /// The digest of the image's configuration, which Docker calls the image ID. It covers the
    /// content of the layers, but not their compression.
    pub(crate) digest: String,
    /// The image's environment variables, as `NAME=value`.
    pub(crate) environment: Vec<String>,
    /// The value of `HOME`, if the image sets it. Otherwise `environment` has that of `user`.
    pub(crate) home: Option<String>,
    pub(crate) entrypoint: Vec<String>,
    pub(crate) command: Vec<String>,
    pub(crate) working_directory: Option<PathBuf>,
    /// `user` or `user:group`, by name or by number.
    pub(crate) user: Option<String>,
    pub(crate) volumes: Vec<PathBuf>,
    /// The program and arguments of the health check. Empty if there is none.
    pub(crate) healthcheck: Vec<String>,
    pub(crate) health_timeout: Option<Duration>,
    /// The name or number of the signal that stops the container.
    pub(crate) stop_signal: Option<String>,
    /// The absolute path, user and group of each file or directory that `root:root` does not own
    /// in the image, parents first. Below `root`, the current user owns everything.
    pub(crate) owners: Arc<[(PathBuf, u32, u32)]>,
}

/// Returns the unpacked image `name`, from the cache if possible. A relative path is resolved
/// against `directory`. Repeated calls are cheap, and need no registry or daemon.
///
/// # Errors
/// When the image or a tool is missing. The message includes the remedy.
pub(crate) fn unpack_cached(name: &str, directory: &Path) -> Result<Image, String> {
    static LOADED: Mutex<BTreeMap<Reference, (Option<String>, Image)>> =
        Mutex::new(BTreeMap::new());
    let with_context = |message: String| format!("image {name}: {message}");
    let in_sandbox = std::env::var_os("RASHOMON_SANDBOX").is_some();
    let reference = Reference::parse(name, directory);
    #[cfg(test)]
    if let Reference::Name(_) = reference {
        return Err(with_context("unit tests use no registry, daemon or cached download".into()));
    }
    let version = reference.file_version().ok();
    let mut loaded = LOADED.lock();
    // A node that restarts keeps its image, even if the archive is rebuilt during the run.
    if let Some((known, image)) = loaded.get(&reference)
        && (in_sandbox || *known == version)
        && image.root.is_dir()
    {
        return Ok(image.clone());
    }
    let stores = if in_sandbox { LocalStores::default() } else { LocalStores::of_this_user() };
    let cache = cache_directory().map_err(with_context)?;
    let image = resolve(&reference, &stores, &cache).map_err(with_context)?;
    loaded.insert(reference, (version, image.clone()));
    Ok(image)
}

/// Returns the file whose checksum identifies the image `name`, if that is an archive or a layout.
pub(crate) fn identifying_file(name: &str, directory: &Path) -> Option<PathBuf> {
    let Reference::File(path, _) = Reference::parse(name, directory) else { return None };
    Some(if path.is_dir() { path.join("index.json") } else { path })
}

/// Returns the image that `reference` names, and adds it to `cache` unless it is there.
fn resolve(reference: &Reference, stores: &LocalStores, cache: &Path) -> Result<Image, String> {
    let (source, version) = reference.locate(stores)?;
    let names = cache.join("names");
    let record = names.join(sha256(format!("{reference:?}").as_bytes()));
    if let Some((id, known)) = fs::read_to_string(&record).unwrap_or_default().split_once(' ')
        && version.as_ref().is_none_or(|version| version == known)
        && cache.join(id).is_dir()
    {
        return load(cache, id);
    }
    fs::create_dir_all(&names).map_err(|error| {
        format!("cannot create {}: {error}; set XDG_CACHE_HOME", cache.display())
    })?;
    let scratch = tempfile::tempdir_in(cache).map_err(cannot("write to", cache))?;
    let id = unpack::into_cache(&source.fetch(scratch.path())?, scratch.path(), cache)?;
    // The rename keeps concurrent runs from reading half a record.
    let draft = scratch.path().join("record");
    fs::File::create(&draft)
        .and_then(|mut file| write!(file, "{id} {}", version.unwrap_or_default()))
        .and_then(|()| fs::rename(&draft, &record))
        .map_err(cannot("write", &record))?;
    load(cache, &id)
}

/// Reads the entry `id` of `cache`.
fn load(cache: &Path, id: &str) -> Result<Image, String> {
    let entry = cache.join(id);
    let damaged = || format!("the cached copy is damaged; remove {}", entry.display());
    let runtime = read_json(&entry.join("config.json")).map_err(|_| damaged())?;
    let original = read_json(&entry.join(unpack::CONFIG_FILE)).map_err(|_| damaged())?;
    let config = &original["config"];
    let text = |key: &str| config[key].as_str().filter(|it| !it.is_empty());
    let keys = |key: &str| config[key].as_object().into_iter().flat_map(|it| it.keys());
    let healthcheck = match strings(&config["Healthcheck"]["Test"]).split_first() {
        Some((kind, arguments)) if kind == "CMD" => arguments.to_vec(),
        // The image's `Shell` applies only while it is built.
        Some((kind, script)) if kind == "CMD-SHELL" => {
            [&["/bin/sh".to_owned(), "-c".to_owned()], script].concat()
        }
        _ => Vec::new(),
    };
    // Docker treats zero as unset.
    let timeout_ns = config["Healthcheck"]["Timeout"].as_u64().filter(|timeout| *timeout > 0);
    let variables = strings(&config["Env"]);
    let home = variables.iter().rev().find_map(|variable| variable.strip_prefix("HOME="));
    let mut environment = strings(&runtime["process"]["env"]);
    // umoci adds TERM, which Docker sets only with a terminal.
    environment.retain(|variable| !variable.starts_with("TERM=") || variables.contains(variable));
    Ok(Image {
        root: Some(entry.join("rootfs")).filter(|it| it.is_dir()).ok_or_else(damaged)?,
        digest: format!("sha256:{id}"),
        environment,
        home: home.map(str::to_owned),
        entrypoint: strings(&config["Entrypoint"]),
        command: strings(&config["Cmd"]),
        working_directory: text("WorkingDir").map(|it| Path::new("/").join(it)),
        user: text("User").map(str::to_owned),
        volumes: keys("Volumes").map(|it| Path::new("/").join(it).components().collect()).collect(),
        healthcheck,
        health_timeout: timeout_ns.map(Duration::from_nanos),
        stop_signal: text("StopSignal").map(str::to_owned),
        owners: unpack::read_owners(&entry).ok_or_else(damaged)?,
    })
}

fn cache_directory() -> Result<PathBuf, String> {
    let cache = variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")));
    let cache =
        cache.ok_or("cannot find a directory for the image cache; set HOME or XDG_CACHE_HOME")?;
    std::path::absolute(cache.join("rashomon/images")).map_err(cannot("find", &cache))
}

/// Returns the environment variable `name`, unless it is empty.
fn variable(name: &str) -> Option<PathBuf> {
    std::env::var_os(name).filter(|it| !it.is_empty()).map(PathBuf::from)
}

fn sha256(bytes: &[u8]) -> String {
    Sha256::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect()
}

fn strings(array: &Json) -> Vec<String> {
    array.as_array().into_iter().flatten().filter_map(Json::as_str).map(str::to_owned).collect()
}

fn read_json(file: &Path) -> Result<Json, String> {
    let bytes = fs::read(file).map_err(cannot("read", file))?;
    serde_json::from_slice(&bytes).map_err(cannot("parse", file))
}

/// Returns a function that describes an error of `action` on `path`.
fn cannot<E: fmt::Display>(action: &str, path: &Path) -> impl Fn(E) -> String {
    move |error| format!("cannot {action} {}: {error}", path.display())
}

/// Runs `tool` in `directory`, and returns its standard output.
fn run_tool(tool: &str, arguments: &[&str], directory: &Path) -> Result<Vec<u8>, String> {
    let mut command = Command::new(tool);
    command.args(arguments).current_dir(directory);
    runner::run_blocking(&mut command, TOOL_TIMEOUT).map_err(|error| match error {
        CommandError::Io(error) if error.kind() == ErrorKind::NotFound => {
            format!("{tool} is not installed (on Debian and Ubuntu: apt-get install skopeo umoci)")
        }
        CommandError::Failed { stderr, .. } => format!("{tool} failed: {stderr}"),
        error => format!("cannot run {tool}: {error}"),
    })
}
