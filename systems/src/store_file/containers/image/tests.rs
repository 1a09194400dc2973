use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixListener;

use rashomon_prerequisite::{Need, has};
use serde_json::json;
use tempfile::TempDir;

use super::*;

/// Builds small images in a temporary directory, which also has the cache.
struct Workshop(TempDir);

impl Workshop {
    /// Creates two layers. Returns `None` if a tool is missing.
    fn new() -> Option<Self> {
        if !has(&[Need::Images]) {
            return None;
        }
        let workshop = Workshop(tempfile::tempdir().unwrap());
        workshop.shell(
            "mkdir -p root/data/locked root/etc root/given && cd root
             echo secret > 'data/locked/a b' && echo hello > etc/motd && ln -s /etc data/link
             add() { layer=$1 owner=$2 group=$3 mode=$4; shift 4
               tar -rf ../$layer --no-recursion --owner=:$owner --group=:$group --mode=$mode \"$@\"; }
             add one 0 0 755 etc data/link && add one 0 5 644 etc/motd && add one 7 7 755 given
             add one 999 70000 555 data data/locked && add one 999 0 000 'data/locked/a b'
             add two 0 0 755 given",
        );
        Some(workshop)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn shell(&self, script: &str) {
        run_tool("sh", &["-ec", script], self.0.path()).unwrap();
    }

    /// Writes the directory `oci` as an OCI layout and `docker` as `docker save` does, with one
    /// image `db:N` for the Nth of `configs`. `compression` applies to the layers of `oci`.
    fn build(&self, configs: &[Json], compression: &str) {
        self.shell("rm -rf oci docker; mkdir -p oci/blobs/sha256 docker; cp one two docker");
        let write = |name: &str, bytes: &[u8]| fs::write(self.path(name), bytes).unwrap();
        let blob = |bytes: &[u8], kind: &str| {
            write(&format!("oci/blobs/sha256/{}", sha256(bytes)), bytes);
            let kind = format!("application/vnd.oci.image.{kind}");
            json!({ "mediaType": kind, "digest": format!("sha256:{}", sha256(bytes)), "size": bytes.len() })
        };
        let plain = ["one", "two"].map(|it| fs::read(self.path(it)).unwrap());
        let layers = plain.each_ref().map(|it| {
            let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
            gzip.write_all(it).unwrap();
            // A frame with one uncompressed block.
            let header = ((it.len() << 3) | 1).to_le_bytes();
            let bytes = match compression {
                "+zstd" => [b"\x28\xb5\x2f\xfd\x00\x50", &header[..3], it].concat(),
                "+gzip" => gzip.finish().unwrap(),
                _ => it.clone(),
            };
            blob(&bytes, &format!("layer.v1.tar{compression}"))
        });
        let (mut index, mut saved) = (Vec::new(), Vec::new());
        for (tag, config) in (1..).zip(configs) {
            let mut config = config.clone();
            let ids = plain.each_ref().map(|it| format!("sha256:{}", sha256(it)));
            config["rootfs"] = json!({ "type": "layers", "diff_ids": ids });
            let config = config.to_string().into_bytes();
            write(&format!("docker/{tag}.json"), &config);
            let (file, name) = (format!("{tag}.json"), format!("db:{tag}"));
            saved.push(json!({ "Config": file, "RepoTags": [name], "Layers": ["one", "two"] }));
            let config = blob(&config, "config.v1+json");
            let manifest = json!({ "schemaVersion": 2, "config": config, "layers": layers });
            let mut image = blob(manifest.to_string().as_bytes(), "manifest.v1+json");
            image["annotations"] = json!({ "org.opencontainers.image.ref.name": tag.to_string() });
            index.push(image);
        }
        let index = json!({ "schemaVersion": 2, "manifests": index });
        write("oci/index.json", index.to_string().as_bytes());
        write("oci/oci-layout", br#"{"imageLayoutVersion":"1.0.0"}"#);
        write("docker/manifest.json", json!(saved).to_string().as_bytes());
    }

    fn image_from(&self, name: &str, stores: &LocalStores) -> Result<Image, String> {
        resolve(&Reference::parse(name, self.0.path()), stores, &self.path("cache"))
    }

    fn image(&self, name: &str) -> Result<Image, String> {
        self.image_from(name, &LocalStores::default())
    }
}

fn config(command: &str) -> Json {
    json!({ "os": "linux", "architecture": unpack::architecture(), "config": {
        "Env": ["PATH=/bin", "a.b=c d"], "Entrypoint": ["entry", "-x"], "Cmd": [command],
        "WorkingDir": "/data", "User": "999:5", "Volumes": { "/data/": {} },
        "Healthcheck": { "Test": ["CMD-SHELL", "test -e up"], "Timeout": 40_000_000_000_u64 },
        "StopSignal": "SIGINT",
    }})
}

/// Each form's name, and the command that creates it.
const FORMS: [(&str, &str); 7] = [
    ("oci", ":"),
    ("oci.tar", "tar -C oci --owner=:4242 -cf oci.tar ."),
    ("oci.tgz", "tar -C oci -czf oci.tgz ."),
    ("docker.tar", "cd docker; tar -cf ../docker.tar *"),
    ("docker.tar.gz", "cd docker; tar -czf ../docker.tar.gz *"),
    ("both.tar", "cp docker.tar both.tar; cd oci; tar -rf ../both.tar *"),
    ("a:b/saved", "mkdir -p a:b; cp docker.tar a:b/saved"),
];

#[test]
fn every_form_and_compression_gives_the_same_image() {
    let Some(workshop) = Workshop::new() else { return };
    let mut digests = Vec::new();
    for (compression, forms) in [("", &FORMS[..]), ("+gzip", &FORMS[..2]), ("+zstd", &FORMS[..2])] {
        workshop.build(&[config("serve")], compression);
        for (name, script) in forms {
            workshop.shell(&format!("rm -rf cache; {script}"));
            let image =
                workshop.image(name).unwrap_or_else(|it| panic!("{name}{compression}: {it}"));
            assert_eq!(fs::read(image.root.join("etc/motd")).unwrap(), b"hello\n");
            assert!(image.environment.contains(&"a.b=c d".to_owned()));
            assert_eq!([image.entrypoint, image.command].concat(), ["entry", "-x", "serve"]);
            assert_eq!(image.working_directory, Some("/data".into()));
            assert_eq!(image.user.as_deref(), Some("999:5"));
            assert_eq!(image.volumes, [Path::new("/data")]);
            assert_eq!(image.healthcheck, ["/bin/sh", "-c", "test -e up"]);
            assert_eq!(image.health_timeout, Some(Duration::from_secs(40)));
            assert_eq!((image.stop_signal.as_deref(), image.home), (Some("SIGINT"), None));
            let owners = [
                ("/data", 999, 70_000),
                ("/data/locked", 999, 70_000),
                ("/data/locked/a b", 999, 0),
                ("/etc/motd", 0, 5),
            ];
            assert_eq!(*image.owners, owners.map(|(path, user, group)| (path.into(), user, group)));
            let mode = |it| fs::metadata(image.root.join(it)).unwrap().permissions().mode() & 0o777;
            assert_eq!(["data/locked", "data/locked/a b"].map(mode), [0o755, 0]);
            digests.push(image.digest);
        }
    }
    digests.dedup();
    assert_eq!(
        digests,
        [format!("sha256:{}", sha256(&fs::read(workshop.path("docker/1.json")).unwrap()))]
    );
}

#[test]
fn a_tag_selects_an_image_in_every_form() {
    let Some(workshop) = Workshop::new() else { return };
    workshop.build(&[config("first"), config("second")], "");
    for (name, script) in FORMS {
        workshop.shell(script);
        assert_eq!(workshop.image(&format!("{name}:2")).unwrap().command, ["second"], "{name}");
        for (tag, problem) in [("", "has 2 images"), (":3", "no single image with the tag `3`")] {
            let error = workshop.image(&format!("{name}{tag}")).unwrap_err();
            assert!(error.contains(problem) && error.contains("choose from"), "{error}");
        }
    }
    assert_eq!(workshop.image("docker.tar:db:1").unwrap().command, ["first"]);
}

#[test]
fn a_rebuild_with_the_same_size_and_time_is_noticed() {
    let Some(workshop) = Workshop::new() else { return };
    for command in ["old", "new"] {
        workshop.build(&[config(command)], "");
        workshop.shell("tar -C oci -cf db.tar .; touch -d @1 db.tar oci/index.json");
        for name in ["db.tar", "oci"] {
            assert_eq!(workshop.image(name).unwrap().command, [command], "{name}");
        }
    }
    let files = ["db.tar", "oci:1", "redis:7"].map(|it| identifying_file(it, workshop.0.path()));
    assert_eq!(files, [Some(workshop.path("db.tar")), Some(workshop.path("oci/index.json")), None]);
    // An unchanged image is not read again.
    workshop.shell("rm -r oci/blobs");
    assert_eq!(workshop.image("oci").unwrap().command, ["new"]);
}

#[test]
fn an_unusable_image_is_an_error_that_names_the_reason() {
    let Some(workshop) = Workshop::new() else { return };
    let mut configs = ["cpu", "system", "good"].map(config);
    (configs[0]["architecture"], configs[1]["os"]) = (json!("mips"), json!("windows"));
    workshop.build(&configs, "");
    workshop.shell("echo text > text.tar; tar -czf - oci | head -c 99 > cut.tgz");
    fs::remove_file(workshop.image("oci:3").unwrap().root.with_file_name("owners")).unwrap();
    for (name, words) in [
        ("oci:1", "built for linux/mips, but this machine is linux/"),
        ("oci:2", "built for windows/"),
        ("oci:3", "the cached copy is damaged; remove "),
        ("missing.tar:1", "missing.tar: No such file"),
        ("./root", "index.json: No such file"),
        ("text.tar", "cannot read the archive"),
        ("cut.tgz", "cannot decompress"),
        ("one", "has no valid index.json or manifest.json"),
        ("two words", "expected a name such as"),
        ("", "expected a name such as"),
    ] {
        let error = workshop.image(name).unwrap_err();
        assert!(error.contains(words), "{name}: {error}");
    }
}

#[test]
fn a_name_comes_from_docker_and_then_from_the_cache() {
    let Some(workshop) = Workshop::new() else { return };
    let socket = workshop.path("socket");
    let listener = UnixListener::bind(&socket).unwrap();
    let stores = LocalStores { docker_socket: Some(socket), has_podman: false };
    // If the lookup were broken, this registry would refuse the connection.
    let name = "127.0.0.1:0/db:1";
    let serve = |responses: Vec<(String, Vec<u8>)>| {
        let listener = listener.try_clone().unwrap();
        std::thread::spawn(move || {
            for (resource, body) in responses {
                let mut stream = listener.accept().unwrap().0;
                let lines = BufReader::new(&stream).lines().map(Result::unwrap);
                let request: Vec<_> = lines.take_while(|it| !it.is_empty()).collect();
                assert_eq!(request[0], format!("GET /images/{resource} HTTP/1.0"));
                stream
                    .write_all(&[b"HTTP/1.0 200 OK\r\nA: b\r\n\r\n", &body[..]].concat())
                    .unwrap();
            }
        })
    };
    for (id, is_exported) in [("old", true), ("old", false), ("new", true)] {
        workshop.build(&[config(id)], "");
        workshop.shell(FORMS[3].1);
        let lookup = (format!("{name}/json"), json!({ "Id": id }).to_string().into_bytes());
        let export = (format!("{id}/get"), fs::read(workshop.path("docker.tar")).unwrap());
        let daemon = serve([lookup].into_iter().chain(is_exported.then_some(export)).collect());
        assert_eq!(workshop.image_from(name, &stores).unwrap().command, [id]);
        daemon.join().unwrap();
    }
    drop(listener);
    assert_eq!(workshop.image_from(name, &stores).unwrap().command, ["new"]);
    assert_eq!(workshop.image(name).unwrap().command, ["new"]);
}

#[test]
fn a_name_is_qualified_as_docker_does_and_is_not_hidden_by_other_files() {
    let directory = tempfile::tempdir().unwrap();
    fs::create_dir(directory.path().join("redis")).unwrap();
    fs::write(directory.path().join("minio"), "#!/bin/sh").unwrap();
    for (name, full) in [
        ("redis", "docker.io/library/redis"),
        ("redis:7", "docker.io/library/redis:7"),
        ("minio", "docker.io/library/minio"),
        ("bitnami/etcd:3.5", "docker.io/bitnami/etcd:3.5"),
        ("redis:7@sha256:ab", "docker.io/library/redis@sha256:ab"),
        ("localhost/db", "localhost/db"),
        ("host:5000/a/db:1@sha256:ab", "host:5000/a/db@sha256:ab"),
        ("registry.target.example/db", "registry.target.example/db"),
    ] {
        assert_eq!(Reference::parse(name, directory.path()), Reference::Name(name.into()));
        assert_eq!(source::qualified(name), full);
    }
}
