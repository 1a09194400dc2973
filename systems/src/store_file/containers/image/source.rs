//! Finds an image in a file, a local Docker or Podman store, or a registry, and copies it.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::fs::{MetadataExt, symlink};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use flate2::read::MultiGzDecoder;
use serde_json::Value as Json;

use super::{TOOL_TIMEOUT, cannot, read_json, run_tool, sha256, strings, variable};

/// Time that the Docker daemon has to say whether it has an image.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(30);
const GZIP_MAGIC: &[u8] = b"\x1f\x8b";

/// The meaning of an `image` value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reference {
    /// An archive or an OCI layout directory, and the tag that selects one of its images.
    File(PathBuf, Option<String>),
    /// An image in a local store or a registry. With the prefix `docker://`, only in a registry.
    Name(String),
}

/// The place from which an image is copied.
#[derive(Debug)]
pub(super) enum Source<'a> {
    File(&'a Path, Option<&'a str>),
    Docker { socket: &'a Path, id: String },
    Podman(String),
    Registry(String),
}

/// The container engines' stores that exist on this machine.
#[derive(Debug, Default)]
pub(super) struct LocalStores {
    pub(super) docker_socket: Option<PathBuf>,
    pub(super) has_podman: bool,
}

impl LocalStores {
    pub(super) fn of_this_user() -> Self {
        let sockets = match variable("DOCKER_HOST") {
            Some(host) => vec![host.to_string_lossy().strip_prefix("unix://").map(PathBuf::from)],
            None => vec![
                variable("XDG_RUNTIME_DIR").map(|it| it.join("docker.sock")),
                Some("/var/run/docker.sock".into()),
            ],
        };
        let data = if rustix::process::geteuid().is_root() {
            Some("/var/lib".into())
        } else {
            variable("XDG_DATA_HOME").or_else(|| Some(variable("HOME")?.join(".local/share")))
        };
        LocalStores {
            docker_socket: sockets.into_iter().flatten().find(|it| it.exists()),
            has_podman: data.is_some_and(|it| it.join("containers/storage").is_dir()),
        }
    }
}

impl Reference {
    /// Parses `name`. It is a path if it looks like one, or if `directory` has an image of that
    /// name. A directory of configuration files called `redis` does not hide the image `redis:7`.
    pub(super) fn parse(name: &str, directory: &Path) -> Self {
        let directory = std::path::absolute(directory).unwrap_or_else(|_| directory.to_owned());
        let tagged = name.match_indices(':').map(|(at, _)| (&name[..at], Some(&name[at + 1..])));
        let splits = || tagged.clone().chain([(name, None)]);
        let is_image = |path: &Path| {
            let start = first_bytes(path);
            let is_tar = start.get(257..262) == Some(b"ustar");
            is_tar || start.starts_with(GZIP_MAGIC) || path.join("index.json").is_file()
        };
        let looks_local = |path: &str| {
            let file = path.rsplit('/').next().unwrap_or(path);
            let extensions = [".tar", ".tgz", ".tar.gz", ".tar.zst", ".tar.xz", ".tar.bz2"];
            path.starts_with(['.', '/']) || extensions.iter().any(|it| file.ends_with(it))
        };
        splits()
            .find(|(path, _)| is_image(&directory.join(path)))
            .or_else(|| splits().find(|(path, _)| looks_local(path)))
            .map_or_else(
                || Reference::Name(name.to_owned()),
                |(path, tag)| Reference::File(directory.join(path), tag.map(str::to_owned)),
            )
    }

    /// Returns a string that changes when the file does. It is empty for a name.
    pub(super) fn file_version(&self) -> Result<String, String> {
        let Reference::File(path, _) = self else { return Ok(String::new()) };
        if path.is_dir() {
            let index = path.join("index.json");
            return Ok(sha256(&fs::read(&index).map_err(cannot("read", &index))?));
        }
        // A build can fix the modification time, but not the status change time.
        let it = fs::metadata(path).map_err(cannot("read", path))?;
        Ok(format!("{} {} {}.{}", it.ino(), it.len(), it.ctime(), it.ctime_nsec()))
    }

    /// Returns the image's source, and a string that changes when the image does. A registry is
    /// not asked, so it has no such string.
    pub(super) fn locate<'a>(
        &'a self,
        stores: &'a LocalStores,
    ) -> Result<(Source<'a>, Option<String>), String> {
        let name = match self {
            Reference::File(path, tag) => {
                return Ok((Source::File(path, tag.as_deref()), Some(self.file_version()?)));
            }
            Reference::Name(name) => name,
        };
        let bare = name.trim_start_matches("docker://");
        let is_valid = |it: char| it.is_ascii_alphanumeric() || "._-/:@[]".contains(it);
        if bare.is_empty() || !bare.chars().all(is_valid) {
            return Err("expected a name such as redis:7, or a path such as ./db.tar".into());
        }
        let full = qualified(bare);
        let in_docker = || {
            let socket = stores.docker_socket.as_deref()?;
            let answer = ask_docker(socket, &format!("{name}/json"), LOOKUP_TIMEOUT).ok()?;
            let id = serde_json::from_reader::<_, Json>(answer).ok()?["Id"].as_str()?.to_owned();
            Some((Source::Docker { socket, id: id.clone() }, Some(id)))
        };
        // Podman gives the images that it builds the prefix `localhost/`.
        let in_podman = || {
            let names = [format!("localhost/{name}"), full.clone()];
            names.into_iter().filter(|_| stores.has_podman).find_map(|name| {
                let source = format!("containers-storage:{name}");
                let manifest = run_tool("skopeo", &["inspect", "--raw", &source], Path::new("/"));
                Some((Source::Podman(source), Some(sha256(&manifest.ok()?))))
            })
        };
        let local = if bare == name { in_docker().or_else(in_podman) } else { None };
        Ok(local.unwrap_or((Source::Registry(full), None)))
    }
}

/// Returns `name` with its registry, which is Docker Hub by default. A digest replaces the tag,
/// because `skopeo` does not accept both.
pub(super) fn qualified(name: &str) -> String {
    let (path, last) = name.split_at(name.rfind('/').map_or(0, |at| at + 1));
    let last = match last.split_once('@') {
        Some((tagged, digest)) => {
            format!("{}@{digest}", tagged.split(':').next().unwrap_or(tagged))
        }
        None => last.to_owned(),
    };
    match path.split_once('/') {
        None => format!("docker.io/library/{last}"),
        Some((host, _)) if host.contains(['.', ':']) || host == "localhost" => {
            [path, &last].concat()
        }
        Some(_) => format!("docker.io/{path}{last}"),
    }
}

impl Source<'_> {
    /// Copies the image to a directory in `scratch`, and returns that directory. It has the file
    /// `manifest.json`, and the original configuration and uncompressed layers under their digests.
    pub(super) fn fetch(&self, scratch: &Path) -> Result<PathBuf, String> {
        let mut arguments = vec!["copy", "--quiet", "--remove-signatures", "--dest-decompress"];
        let source = match self {
            Source::File(path, tag) => open(path, *tag, scratch)?,
            Source::Docker { socket, id } => {
                let archive = scratch.join("saved");
                ask_docker(socket, &format!("{id}/get"), TOOL_TIMEOUT)
                    .and_then(|mut answer| io::copy(&mut answer, &mut File::create(&archive)?))
                    .map_err(cannot("export the image from Docker at", socket))?;
                open(&archive, None, scratch)?
            }
            Source::Podman(source) => source.clone(),
            Source::Registry(name) => {
                // Like Docker, do not require a TLS certificate from a registry on localhost.
                if name.starts_with("localhost:") || name.starts_with("127.0.0.1:") {
                    arguments.push("--src-tls-verify=false");
                }
                format!("docker://{name}")
            }
        };
        arguments.extend([&source, "dir:copy"]);
        run_tool("skopeo", &arguments, scratch)?;
        let copy = scratch.join("copy");
        // The first version of Docker's manifest has no configuration.
        if read_json(&copy.join("manifest.json"))?["schemaVersion"] == 1 {
            arguments.push("--format=v2s2");
            run_tool("skopeo", &arguments, scratch)?;
        }
        Ok(copy)
    }
}

/// Returns the `skopeo` source, relative to `scratch`, for the image `tag` of an archive or layout.
fn open(path: &Path, tag: Option<&str>, scratch: &Path) -> Result<String, String> {
    // The fixed names also keep a colon in `path` away from `skopeo`.
    let (archive, content) = (scratch.join("archive"), scratch.join("content"));
    if path.is_dir() {
        symlink(path, &content).map_err(cannot("create", &content))?;
    } else {
        let mut file = File::open(path).map_err(cannot("read", path))?;
        if first_bytes(path).starts_with(GZIP_MAGIC) {
            File::create(&archive)
                .and_then(|mut plain| io::copy(&mut MultiGzDecoder::new(&mut file), &mut plain))
                .map_err(cannot("decompress", path))?;
        } else {
            symlink(path, &archive).map_err(cannot("create", &archive))?;
        }
        fs::create_dir(&content).map_err(cannot("create", &content))?;
        run_tool("tar", &["-xf", "archive", "--no-same-owner", "-C", "content"], scratch)
            .map_err(cannot("read the archive", path))?;
        // Since version 25, `docker save` writes both formats. Only this one has the full names.
        if let Ok(Json::Array(images)) = read_json(&content.join("manifest.json")) {
            let tags: Vec<_> = images.iter().map(|it| strings(&it["RepoTags"])).collect();
            return Ok(format!("docker-archive:archive:@{}", choose(&tags, tag, path)?));
        }
    }
    let index = read_json(&content.join("index.json")).map_err(|_| {
        format!(
            "{} has no valid index.json or manifest.json; create it with `docker save`, \
             `podman save` or `skopeo copy`",
            path.display()
        )
    })?;
    let tag_of = |image: &Json| {
        let tag = image["annotations"]["org.opencontainers.image.ref.name"].as_str();
        Vec::from_iter(tag.map(str::to_owned))
    };
    let tags: Vec<_> = index["manifests"].as_array().into_iter().flatten().map(tag_of).collect();
    let chosen = tags[choose(&tags, tag, path)?].first().filter(|_| tags.len() > 1);
    Ok(chosen.map_or("oci:content".into(), |tag| format!("oci:content:{tag}")))
}

/// Returns the position of the image that `wanted` selects, given each image's `tags`. The tag
/// `example.com/db:1` can be shortened to `db:1` or `1`.
fn choose(tags: &[Vec<String>], wanted: Option<&str>, path: &Path) -> Result<usize, String> {
    let only = |matches: &dyn Fn(&str) -> bool| {
        let is_match = |at: &usize| {
            let mut prefixes = tags[*at].iter().filter_map(|tag| tag.strip_suffix(wanted?));
            wanted.is_none() || prefixes.any(matches)
        };
        let mut found = (0..tags.len()).filter(is_match);
        found.next().filter(|_| found.next().is_none())
    };
    only(&str::is_empty).or_else(|| only(&|prefix| prefix.ends_with([':', '/']))).ok_or_else(|| {
        let (all, file) = (tags.concat(), path.file_name().unwrap_or_default().display());
        let problem = match wanted {
            Some(wanted) => format!("{file} has no single image with the tag `{wanted}`"),
            None => format!("{file} has {} images", tags.len()),
        };
        match all.first() {
            Some(first) => {
                format!("{problem}; choose from {}, as in {file}:{first}", all.join(", "))
            }
            None => format!("{problem}, and no tags; it must have one image, named without a tag"),
        }
    })
}

/// Returns the start of a regular file, or nothing if it cannot be read.
fn first_bytes(path: &Path) -> Vec<u8> {
    let mut bytes = Vec::new();
    if path.is_file() {
        let _ = File::open(path).and_then(|file| file.take(512).read_to_end(&mut bytes));
    }
    bytes
}

/// Requests `/images/{resource}` from the Docker daemon, and returns the body of its response.
///
/// `skopeo`'s `docker-daemon:` is not used, because it exports the whole image to learn its ID.
fn ask_docker(socket: &Path, resource: &str, timeout: Duration) -> io::Result<impl Read + use<>> {
    let mut stream = UnixStream::connect(socket)?;
    stream.set_read_timeout(Some(timeout))?;
    // In HTTP/1.0, the body is not chunked and ends with the connection.
    stream
        .write_all(format!("GET /images/{resource} HTTP/1.0\r\nHost: docker\r\n\r\n").as_bytes())?;
    let (mut response, mut line) = (BufReader::new(stream), String::new());
    response.read_line(&mut line)?;
    if line.split(' ').nth(1) != Some("200") {
        return Err(io::Error::other(format!("the response is `{}`", line.trim())));
    }
    while !line.trim().is_empty() {
        line.clear();
        response.read_line(&mut line)?;
    }
    Ok(response)
}
