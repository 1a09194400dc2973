use std::fs;

use super::*;
use crate::store_file::containers::services::ServiceSelection;

/// Reads the first of `files` in a directory named `demo`. In the result's `Debug` text and in
/// errors, [`relative`] removes that directory's path.
fn read_files(files: &[(&str, &str)], profiles: &[&str]) -> (Result<Project, String>, String) {
    let scratch = tempfile::tempdir().unwrap();
    let directory = scratch.path().join("demo");
    for (name, text) in files {
        let path = directory.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    let variables = [("SET", "x"), ("EMPTY", ""), ("HOME", "/home/me"), ("PWD", "/elsewhere")];
    let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let profiles = Vec::from_iter(profiles.iter().map(|it| it.to_string()));
    let result = project::read(&directory.join(files[0].0), &profiles, &variables);
    (result, format!("{}/", directory.display()))
}

/// Returns the project's `Debug` text or the error, with paths relative to the project.
fn relative(files: &[(&str, &str)], profiles: &[&str]) -> String {
    let (result, directory) = read_files(files, profiles);
    result.map_or_else(|error| error, |project| format!("{project:?}")).replace(&directory, "")
}

fn project(services: &str) -> Project {
    read_files(&[("c.yaml", &format!("services: {{{services}}}"))], &[]).0.unwrap()
}

/// Returns a file in which `keys` are on line 4, in the service `a`.
fn with_keys(keys: &str) -> String {
    format!(
        "services:\n  a:\n    image: db\n    {keys}\n  b: {{image: db, volumes: [/shared]}}\n\
         networks: {{n: }}\n\
         volumes: {{v: , named: {{name: other}}, host: {{driver_opts: {{o: bind, device: /d}}}}}}\n\
         configs: {{file: {{file: f}}, text: {{content: $SET}}}}\n\
         secrets: {{key: {{environment: SET}}}}\n"
    )
}

#[track_caller]
fn assert_has(text: &str, expected: &str) {
    assert!(text.contains(expected), "expected {expected}\nin {text}");
}

#[test]
fn each_key_has_its_meaning() {
    for (keys, expected) in [
        (r#"command: a "b c" ''"#, r#"command: Some(["a", "b c", ""])"#),
        (r#"command: 'a #d \" $$(e f) "\q\n"'"#, r##"["a", "#d", "\"", "$(e f)", "q\n"]"##),
        ("command: a 2> b", r#"command: Some(["a"])"#),
        ("command: a && b", "line 4: `command`: as in Compose, the command ends"),
        ("command: [\n    a,\n    1.10\n    ]", r#"command: Some(["a", "1.10"])"#),
        ("entrypoint: ''", "entrypoint: Some([]), command: None"),
        ("environment: [B=1=2, SET, UNSET, A=]", r#"[("A", ""), ("B", "1=2"), ("SET", "x")]"#),
        ("environment: {A: 1.10, B: 010, C: True}", r#"[("A", "1.1"), ("B", "8"), ("C", "true")]"#),
        ("environment: {A: '1.10', B: no, C: 1e9}", r#""1.10"), ("B", "no"), ("C", "1e+09")]"#),
        ("env_file: [{path: none, required: false}]", "environment: []"),
        ("working_dir: /a/../b", r#"working_directory: Some("/b")"#),
        ("user: 999", r#"user: Some("999")"#),
        ("container_name: c", r#"aliases: ["c", "demo-a-1"]"#),
        ("hostname: h\n    domainname: d", r#"aliases: ["h", "h.d", "demo-a-1"]"#),
        (
            "networks: {n: {aliases: [x], ipv4_address: 10.0.0.2}}",
            r#"["x", "demo-a-1"], addresses: [10.0.0.2]"#,
        ),
        ("networks: [n]", "networks (all services share one)"),
        ("links: ['b:x']", r#"aliases: ["x", "demo-b-1"]"#),
        ("links: [b]", r#"depends_on: [("b", Started)]"#),
        (
            "depends_on: {b: {condition: service_healthy}, z: {required: false}}",
            r#"[("b", Healthy)]"#,
        ),
        ("extra_hosts: ['h:10.0.0.1', 'i=[::1]']", r#"[("h", 10.0.0.1), ("i", ::1)]"#),
        ("extra_hosts: {h: 10.0.0.1}", r#"[("h", 10.0.0.1)]"#),
        (
            "healthcheck: {test: ok}",
            r#"Some(["/bin/sh", "-c", "ok"]), health_patience: Some(180s)"#,
        ),
        (
            "healthcheck: {test: [CMD, ok], interval: 1m30s, timeout: 0.5s, retries: 2, start_period: 1s}",
            r#"Some(["ok"]), health_patience: Some(182s)"#,
        ),
        ("healthcheck: {disable: true}", "healthcheck: Some([]), health_patience: None"),
        ("healthcheck: {test: [NONE]}", "healthcheck: Some([])"),
        ("volumes: ['v:/a/']", r#"Volume("v"), target: "/a", is_read_only: false"#),
        ("volumes: ['named:/a']", r#"Volume("other")"#),
        ("volumes: ['host:/a']", r#"Bind("/d")"#),
        ("volumes: ['./x/../y:/../a:ro,z']", r#"Bind("y"), target: "/a", is_read_only: true"#),
        ("volumes: ['~/y:/a']", r#"Bind("/home/me/y")"#),
        ("volumes: ['$PWD/y:/a']", r#"Bind("y")"#),
        (
            "volumes: ['v:/a', /a]",
            r#"mounts: [Mount { source: Anonymous, target: "/a", is_read_only: false, starts_empty: false,"#,
        ),
        (
            "volumes: [{type: bind, source: y, target: /a, read_only: true}]",
            r#"Bind("y"), target: "/a", is_read_only: true"#,
        ),
        (
            "volumes_from: ['b:ro']",
            r#"Volume("b.anonymous.0"), target: "/shared", is_read_only: true"#,
        ),
        ("tmpfs: /a:size=1m", r#"Tmpfs, target: "/a""#),
        (
            "tmpfs: /a:mode=10,uid=2,gid=3,size=1k",
            "Some(8), user: Some(2), group: Some(3), size: Some(1024)",
        ),
        ("tmpfs: /a:size=5%,sync", "no effect here: tmpfs option size=5%, tmpfs option sync"),
        ("tmpfs: /a:mode=9", "c.yaml, line 4: `tmpfs`: `mode=9` is invalid"),
        ("volumes: [{type: tmpfs, target: /a, tmpfs: {size: 1.5KiB}}]", "size: Some(1536)"),
        ("volumes: [{type: tmpfs, target: /a, tmpfs: {size: big}}]", "`size`: expected a size"),
        ("secrets: [{source: key, mode: 010}]", "mode: Some(8)"),
        ("secrets: [{source: key, mode: '10'}]", "mode: Some(8)"),
        ("secrets: [{source: key, mode: 0o10000}]", "line 4: `mode`: expected a mode"),
        ("secrets: [{source: key, uid: app}]", "line 4: `uid`: expected a whole number"),
        ("stop_grace_period: 1h", "stop_grace_period: Some(30s)"),
        ("stop_grace_period: 1h", "no effect here: stop_grace_period beyond 30 s"),
        ("volumes: ['v:/a:nocopy']", "starts_empty: true"),
        ("volumes: [{type: volume, target: /a, volume: {nocopy: true}}]", "starts_empty: true"),
        ("stop_signal: SIGINT", r#"stop_signal: Some("SIGINT")"#),
        ("healthcheck: {timeout: 45s}", "health_timeout: Some(45s)"),
        ("configs: [file]", r#"Bind("f"), target: "/file", is_read_only: true"#),
        ("configs: [{source: text, target: /t}]", r#"Content("x"), target: "/t""#),
        ("secrets: [key]", r#"Content("x"), target: "/run/secrets/key""#),
        (
            "ulimits: {core: -1, nofile: {soft: 1, hard: 2}}",
            r#"18446744073709551615), ("nofile", 1, 2)]"#,
        ),
        (
            "ports: [1, '[::1]:9:2', '8-9:3-4', 5/udp, {target: 6}]\n    expose: [1, 7]",
            "ports: [1, 2, 3, 4, 6, 7]",
        ),
        ("ports: ['8-9:3-4/udp']", "choices: 9..=9, target: 4, is_udp: true"),
        ("ports: ['[::1]:8-9:3']", "address: Some(::1), choices: 8..=9, target: 3, is_udp: false"),
        ("ports: [{target: 3, published: 8, host_ip: 127.0.0.2}]", "Some(127.0.0.2), choices: 8"),
        ("ports: [1, '127.0.0.1::2', '0:3', {target: 4}]", "publications: []"),
        ("ports: ['1-3:4-5']", "`ports`: the two ranges of ports differ in length"),
        ("ports: ['x:80']", "`ports`: `x` is not a port"),
        ("ports: ['host:80:80']", "`ports`: `host` is not an IP address"),
        ("scale: 2", r#"name: "a-2", group: "a", place: "c.yaml, line 2""#),
        ("deploy: {replicas: 2}", r#"aliases: ["a", "demo-a-2"]"#),
        ("deploy: {replicas: 0}", r#"services: [Service { name: "b""#),
        ("build: {context: x, args: [A=b c]}", "docker build -t db --build-arg 'A=b c' x"),
        (
            "restart: always\n    privileged: false\n    init: true\n    x-y: 1",
            r#"["these Compose keys have no effect here: privileged"]"#,
        ),
        ("restart: no", "restart: Never"),
        ("restart: unless-stopped", "restart: Always"),
        ("restart: on-failure", "restart: OnFailure { limit: None }"),
        ("restart: on-failure:3", "restart: OnFailure { limit: Some(3) }"),
        ("restart: on-failure:x", "c.yaml, line 4: `restart`: expected no, always,"),
        ("restart: always:3", "c.yaml, line 4: `restart`: expected no, always,"),
        ("restart: no\n    deploy: {restart_policy: {delay: 5s}}", "restart: Always"),
        ("deploy: {restart_policy: {delay: 5s}}", "no effect here: deploy.restart_policy.delay"),
        (
            "deploy: {restart_policy: {condition: on-failure, max_attempts: 2}}",
            "restart: OnFailure { limit: Some(2) }",
        ),
        ("deploy: {restart_policy: {condition: x}}", "line 4: `condition`: expected none,"),
        ("user: $UNSET", "not set, so they are empty: UNSET"),
    ] {
        assert_has(&relative(&[("c.yaml", &with_keys(keys))], &[]), expected);
    }
    let built = relative(
        &[("c.yaml", "name: My.App\nservices: {a: {build: .}, b: {image: ./b.tar}}")],
        &[],
    );
    assert_has(&built, r#"image: "myapp-a""#);
    assert!(Path::new(&project("a: {image: ./b.tar}").services[0].image).is_absolute());
}

#[test]
fn errors_name_the_file_line_and_key() {
    for (keys, expected) in [
        ("imag: x", "`imag`: unknown key"),
        ("image: x", "`image`: the key appears twice"),
        ("user: [x]", "`user`: expected a string"),
        ("user: *x", "`user`: `*x` is unknown"),
        ("user: !x y", "`user`: unknown tag"),
        ("user: a: b", "invalid YAML"),
        ("user: [!a, b]", "invalid YAML"),
        ("user: \"\\0\"", "`user`: remove the NUL"),
        ("user: ${UNSET:?why}", "`user`: UNSET is required (why)"),
        ("user: ${EMPTY:?}", "`user`: EMPTY is required;"),
        ("user: ${A", "`user`: `${` is not closed"),
        ("user: ${Aé}", "`user`: `${Aé}` is invalid"),
        ("command: a 'b", "`command`: a quote is not closed"),
        ("hostname: a b", "`hostname`: \"a b\" is not a valid name"),
        ("env_file: none", "`env_file`: cannot read none"),
        ("env_file: .", "`env_file`: cannot read"),
        ("depends_on: [z]", "`depends_on`: `z` is not defined"),
        ("depends_on: {b: {condition: up}}", "`condition`: expected service_started"),
        ("networks: [z]", "`z`: `z` is not defined"),
        ("links: ['b:a']", "`links`: `a` already names `a`"),
        ("volumes: ['z:/a']", "`volumes`: `z` is not defined"),
        ("volumes: ['v:/..']", "`volumes`: cannot mount at"),
        ("volumes: ['v:/a:r']", "`volumes`: unknown option"),
        ("volumes: ['/var/run/docker.sock:/s']", "`volumes`: mounting /var/run/docker.sock is not"),
        ("ports: [65536]", "`ports`: `65536` is not a port"),
        ("healthcheck: {interval: 5}", "`interval`: expected a duration"),
        ("healthcheck: {test: [ok]}", "`test`: expected CMD"),
        ("ulimits: {files: 1}", "`files`: unknown limit"),
        ("scale: -1", "`scale`: expected a whole number"),
        ("container_name: c\n    scale: 2", "`container_name`: replicas cannot"),
        ("extends: a", "`extends`: forms a cycle"),
        ("extends: z", "`extends`: c.yaml has no service `z`"),
    ] {
        let error = relative(&[("c.yaml", &with_keys(keys))], &[]);
        assert_has(&error, &format!("c.yaml, line 4: {expected}"));
    }
}

#[test]
fn every_service_key_is_in_one_table_and_is_treated_accordingly() {
    let keys::Keys { supported, ignored, refused, .. } = keys::SERVICE;
    let refused = Vec::from_iter(refused.iter().flat_map(|(names, _)| names.split(' ')));
    let mut seen = std::collections::HashSet::new();
    for key in supported.split(' ').chain(ignored.split(' ')).chain(refused.iter().copied()) {
        assert!(seen.insert(key), "{key} is listed twice");
    }
    let outcome = |key| relative(&[("c.yaml", &with_keys(&format!("{key}: 1")))], &[]);
    for key in ignored.split(' ') {
        assert_has(&outcome(key), &format!("no effect here: {key}\""));
    }
    for key in refused {
        assert_has(&outcome(key), &format!("c.yaml, line 4: `{key}`: not supported"));
    }
}

#[test]
fn every_table_of_keys_is_listed() {
    let defined = include_str!("keys.rs").matches(": Keys =").count();
    assert_eq!(keys::TABLES.len(), defined);
}

#[test]
fn variables_and_env_files_follow_compose() {
    let value = |line: &str| {
        let files = [("c.yaml", &*with_keys("env_file: e")), ("e", &format!("# c\nP=p\n{line}"))];
        let environment = read_files(&files, &[]).0?.services.remove(0).environment;
        Ok::<_, String>(environment.into_iter().find(|it| it.0 == "V").unwrap().1)
    };
    for (line, expected) in [
        ("V=$SET ${SET}y $$SET $ $1 $P", "x xy $SET $ $1 p"),
        ("V=${SET:-d} ${EMPTY:-d} ${UNSET:-d}", "x d d"),
        ("V=${SET-d} ${EMPTY-d} ${UNSET-d}", "x  d"),
        ("V=${SET:+d} ${EMPTY:+d} ${UNSET:+d}.", "d  ."),
        ("V=${SET+d} ${EMPTY+d} ${UNSET+d}.", "d d ."),
        ("V=${SET:?e} ${EMPTY?e}.", "x ."),
        ("V=${UNSET:-${EMPTY:-{a}}}b ${SET:-${UNSET?}}", "{a}b x"),
        ("export V = a#b c # d", "a#b c"),
        ("V: a\r\n", "a"),
        ("V=\nW=1", ""),
        ("V=1\nV=2", "2"),
        (r#"V="\0123 \09""#, r"S \09"),
        ("SET=y\nV=$SET", "x"),
        (r"V='$SET\n\'' # c", r"$SET\n'"),
        (r#"V="$SET\n\"\$SET\q\\""#, "x\n\"$SET\\q\\"),
        ("V=\"a\r\nb\"", "a\nb"),
    ] {
        assert_eq!(value(line).as_deref(), Ok(expected), "{line}");
    }
    for line in ["V='secret", "a secret", "=secret", "V=${UNSET?}secret"] {
        let error = value(line).unwrap_err();
        assert!(error.contains("e, line 3: ") && !error.contains("secret"), "{error}");
    }
}

#[test]
fn encodings_and_line_endings_do_not_matter() {
    let text = "services:\n  a:\n    image: $IMAGE\n    user: |\n      x\n      y";
    for change in
        [|it: &str| it.to_owned(), |it: &str| format!("\u{feff}{}", it.replace('\n', "\r\n"))]
    {
        let project = relative(&[("c.yaml", &change(text)), (".env", &change("IMAGE=db\n"))], &[]);
        assert_has(&project, r#"image: "db""#);
        assert_has(&project, r#"user: Some("x\ny")"#);
    }
}

#[test]
fn anchors_extends_and_includes_merge() {
    let main = "
include: [{path: [sub/i.yaml, over.yaml]}]
x-1: &one {user: one, hostname: one}
x-2: &two {user: two, hostname: two, working_dir: /two}
services:
  a:
    hostname: own
    <<: [*one, *two]
    extends: {file: sub/base.yaml, service: base}
    command: [new]
    environment: {B: 3}
    volumes: ['./new:/b']
    expose: !override [2]
    entrypoint: !reset null
";
    let base = "services: {base: {image: db, command: [old], entrypoint: e, expose: [1],
        environment: [A=1, B=2], volumes: ['./a:/a', './b:/b']}}";
    let files = [
        ("c.yaml", main),
        ("sub/base.yaml", base),
        ("sub/i.yaml", "services: {i: {image: $IMAGE$SET, volumes: ['./i:/i']}}"),
        ("sub/.env", "IMAGE=inner\nSET=y"),
        ("over.yaml", "services: {i: {user: over}}"),
        ("c.override.yaml", ""),
    ];
    let project = relative(&files, &[]);
    for expected in [
        r#"place: "c.yaml, line 6""#,
        r#"entrypoint: None, command: Some(["new"]), environment: [("A", "1"), ("B", "3")]"#,
        r#"Some("/two"), user: Some("one"), hostname: Some("own")"#,
        r#"mounts: [Mount { source: Bind("sub/a"), target: "/a""#,
        r#"Bind("new"), target: "/b""#,
        "ports: [2]",
        r#"image: "innerx""#,
        r#"user: Some("over")"#,
        r#"Bind("sub/i")"#,
        r#"files: ["c.yaml", "sub/.env", "sub/i.yaml", "over.yaml", "sub/base.yaml"]"#,
    ] {
        assert_has(&project, expected);
    }
}

#[test]
fn an_override_file_applies_only_where_docker_applies_it() {
    for (name, user) in [("compose", "over"), ("docker-compose", "over"), ("other", "own")] {
        let files = [
            (&*format!("{name}.yaml"), "services: {a: {image: db, user: own}}"),
            (&*format!("{name}.override.yml"), "services: {a: {user: over}}"),
        ];
        assert_has(&relative(&files, &[]), &format!("user: Some({user:?})"));
    }
}

#[test]
fn a_list_of_dependencies_overrides_inherited_conditions() {
    let project = project(
        "a: {extends: base, depends_on: [x]}, x: {image: i}, y: {image: i},
        base: {image: i, depends_on: {x: &up {condition: service_healthy}, y: *up}}",
    );
    let expected = [("x".to_owned(), Condition::Started), ("y".to_owned(), Condition::Healthy)];
    assert_eq!(project.services[0].depends_on, expected);
}

#[test]
fn a_setting_must_be_a_variable_that_the_project_uses() {
    let text = "# $COMMENT
x-list: &list [LISTED, GIVEN=1]
services:
  a: {image: '${SET:-${NESTED}}', user: $PLAIN$$ESCAPED, env_file: e, environment: {MAPPED: , FIXED: 1}}
  b: {profiles: [p], build: {args: [ARGUMENT]}, environment: *list}
secrets: {s: {environment: SOURCE}}";
    let files = [("c.yaml", text), ("e", "BARE\nDEFINED=$INNER\n# $REMARK"), (".env", "UNUSED=1")];
    let project = read_files(&files, &[]).0.unwrap();
    let check = |name: &str| project.check_settings([name.to_owned()].iter());
    for name in
        "SET NESTED PLAIN MAPPED ARGUMENT LISTED SOURCE BARE INNER COMPOSE_PROFILES".split(' ')
    {
        assert_eq!(check(name), Ok(()));
    }
    for name in "COMMENT ESCAPED FIXED GIVEN DEFINED REMARK UNUSED plain".split(' ') {
        let error = check(name).unwrap_err();
        assert_has(&error, &format!("unknown setting {name:?}"));
        assert!(error.ends_with("ARGUMENT, LISTED, MAPPED, NESTED, PLAIN, SET, SOURCE"), "{error}");
    }
}

#[test]
fn overlapping_mounts_get_the_same_source() {
    for (first, second, expected) in [
        ("'./s:/s'", "'./s/x/y:/t'", "s:/s s/x/y:/s/x/y"),
        ("'./s:/s:ro'", "'./s/file:/t'", "s:/s s/file:/s/file"),
        ("'./s:/s'", "'./s/x:/t:ro'", "s:/s s/x:/s/x"),
        ("'./s:/s:ro'", "'./s/x:/t:ro'", "s:/s"),
        ("'./s:/s', /s/x", "'./s/x/y:/t'", "s:/s Anonymous:/s/x"),
        ("'.:/app'", "'./s:/t:ro'", ":/app s:/app/s"),
        ("'.:/app'", "'./s/file:/t'", ":/app"),
        ("'.:/app'", "'./data:/t'", ":/app noted"),
        ("'.:/app', './data:/t'", "", ":/app data:/t data:/app/data"),
        ("'memory:/m'", "'memory:/t'", "Volume(\"memory\"):/m"),
        ("'memory:/m'", "", "Tmpfs:/m"),
    ] {
        let text = format!(
            "services: {{a: {{image: i, volumes: [{first}]}}, b: {{image: i, volumes: [{second}]}}}}\n\
             volumes: {{memory: {{driver_opts: {{type: tmpfs}}}}}}"
        );
        let (project, directory) = read_files(&[("c.yaml", &text), ("s/file", "")], &[]);
        let project = project.unwrap();
        let describe = |mount: &Mount| {
            let source = match &mount.source {
                MountSource::Bind(path) => {
                    path.strip_prefix(&directory).unwrap().display().to_string()
                }
                other => format!("{other:?}"),
            };
            format!("{source}:{}", mount.target.display())
        };
        let mut found = Vec::from_iter(project.services[0].mounts.iter().map(describe));
        found.extend(project.notes.iter().map(|_| "noted".to_owned()));
        assert_eq!(found.join(" "), expected, "{first} and {second}");
    }
}

/// A reader that compares all pairs of items needs minutes for these files.
#[test]
#[ignore = "slow tier"]
fn the_longest_lists_are_read() {
    let list = |count: usize, prefix: &str| {
        Vec::from_iter((0..count).map(|number| format!("{prefix}{number:x}"))).join(",")
    };
    let (old, new) = (list(32_500, "OLD_"), list(32_500, "NEW_"));
    let variables = project(&format!(
        "a: {{extends: b, environment: [{new}, C=1]}}, b: {{image: i, environment: [{old}, C=0]}}"
    ));
    assert_eq!(variables.services[0].environment, [("C".to_owned(), "1".to_owned())]);
    let mounts = list(60_000, "/");
    let mounts = project(&format!(
        "a: {{image: i, volumes_from: [b]}}, b: {{image: i, volumes: [{mounts}, /0]}}"
    ));
    assert_eq!(mounts.services[0].mounts.len(), 60_000);
    let links = [list(30_000, "'a:x"), list(30_000, "'b:y")].join(",").replace(',', "',");
    let linked =
        project(&format!("a: {{image: i}}, b: {{image: i}}, c: {{image: i, links: [{links}']}}"));
    assert_eq!(linked.services[0].aliases.len(), 30_001);
}

#[test]
fn profiles_select_services() {
    let text = "services: {a: {image: i}, b: {image: i, profiles: [p]},
        c: {image: i, profiles: [q], depends_on: [b]}}";
    for (profiles, env, expected) in [
        (&[][..], "", Ok("a")),
        (&["p"], "COMPOSE_PROFILES=q", Ok("ab")),
        (&[], "COMPOSE_PROFILES=p,q", Ok("abc")),
        (&["*"], "", Ok("abc")),
        (&["q"], "", Err("`b` is in an inactive profile")),
        (&["z"], "", Err("no profile `z`; use one of: p, q")),
    ] {
        let project = read_files(&[("c.yaml", text), (".env", env)], profiles).0;
        let names = project.map(|it| String::from_iter(it.services.into_iter().map(|it| it.name)));
        match expected {
            Ok(expected) => assert_eq!(names.unwrap(), expected),
            Err(expected) => assert_has(&names.unwrap_err(), expected),
        }
    }
}

#[test]
fn cycles_conflicts_and_limits_are_errors() {
    let aliases = (0..25).map(|it| format!("x-{it}: &a{} [*a{it}, *a{it}]\n", it + 1));
    let doubling = "A=$A$A$SET\n".repeat(30);
    for (text, env, expected) in [
        (String::new(), "", "c.yaml is empty"),
        ("db: {image: i}".into(), "", "belongs directly under `services`"),
        (
            "services: {a: {image: i, links: [b]}, b: {image: i, links: [a]}}".into(),
            "",
            "a → b → a",
        ),
        ("services: {a: {image: i, scale: 2}, a-1: {image: i}}".into(), "", "named `a-1`"),
        ("services: {a: {image: i, scale: 33}}".into(), "", "more than 32 services"),
        ("services:\n\ta:".into(), "", "not tabs"),
        ("name:\u{a0}a\nservices:".into(), "", "no-break spaces"),
        ("```yaml\nservices:".into(), "", "Markdown fence"),
        ("include: [c.yaml]".into(), "", "`include`: forms a cycle"),
        ("x-a: &a [*a]".into(), "", "`*a` is unknown"),
        (format!("x-a: {}{}", "[".repeat(40), "]".repeat(40)), "", "nested more than 32"),
        (format!("x-a: {}{}", "${A:-".repeat(40), "}".repeat(40)), "", "nested more than 32"),
        (
            format!("x-a: &a0 {}\n{}", "x".repeat(9_999), String::from_iter(aliases)),
            "",
            "more than 32 MiB",
        ),
        ("#".repeat(2 << 20), "", "limit of 1 MiB"),
        ("services:".into(), &doubling, "more than 1 MiB"),
    ] {
        assert_has(&relative(&[("c.yaml", &text), (".env", env)], &[]), expected);
    }
}

#[test]
fn setup_services_are_recognised_and_are_not_clients() {
    let servers = "a: {image: db, command: start}, b: {image: db, command: start, scale: 2}";
    for (other, setup, clients) in [
        ("db-init: {image: db, command: init}", "db-init", "a b"),
        ("createbuckets: {image: tool}", "createbuckets", "a b"),
        ("setup: {image: db, command: start, depends_on: [a]}", "setup", "a b"),
        ("j: {image: db, command: join, restart: 'no', depends_on: [a]}", "j", "a b"),
        (
            "j: {image: db}, k: {image: k, depends_on: {j: {condition: service_completed_successfully}}}",
            "j",
            "a b",
        ),
        ("bootstrap: {image: db, command: start --first}", "", "a b bootstrap"),
        ("c: {image: db, command: start, restart: on-failure, depends_on: [a]}", "", "a b c"),
        ("init: {image: web, expose: [80]}", "", "a b"),
        ("infinite: {image: web, scale: 3}", "", "a b"),
        ("web: {image: web, scale: 4}", "", "web"),
    ] {
        let project = project(&format!("{servers}, {other}"));
        let found = project.services.iter().filter(|it| it.is_setup).map(|it| it.name.as_str());
        assert_eq!(String::from_iter(found), setup, "{other}");
        let targets = ServiceSelection::default().targets(&project, None);
        assert_eq!(targets.clients.join(" "), clients, "{other}");
    }
}

#[test]
fn the_first_store_file_guesses_the_port_and_the_protocol() {
    for (keys, port, expected) in [
        ("image: x", 8080, "names none"),
        ("image: x, expose: [2380, 81]", 81, "[read]"),
        ("image: x, expose: [81], healthcheck: {test: 'curl http://h:82/up'}", 82, "[read]"),
        ("image: 'quay.io/coreos/etcd:v3', expose: [2380]", 2379, "[write]"),
        ("image: clickhouse, expose: [9000, 8123]", 8123, "[read]"),
        ("image: redis, expose: [7001]", 7001, "client = "),
        ("image: percona-server-mongodb", 27017, "client = "),
        ("image: cockroach, ports: ['80:8080']", 26257, "postgres://root@{address}/defaultdb"),
        ("image: postgres, expose: [6000], command: -p 6000", 6000, "postgres://postgres@"),
        (
            "image: x, expose: [3306], environment: [MYSQL_ROOT_PASSWORD=p]",
            3306,
            "mysql://root:{env:MYSQL_ROOT_PASSWORD}@{address}\"",
        ),
        ("image: postgres, environment: [POSTGRES_USER=u]", 5432, "postgres://u@{address}/u"),
    ] {
        let text = starter::render(&project(&format!("a: {{{keys}}}")), "a \"b\".yaml");
        assert_has(&text, expected);
        // The commented defaults are valid too.
        let file: toml::Table = text.replace("# clients =", "clients =").parse().unwrap();
        assert_eq!(file["port"].as_integer(), Some(port), "{keys}");
        assert_eq!(file["compose"].as_str(), Some("a \"b\".yaml"));
        assert_eq!(file["services"]["clients"][0].as_str(), Some("a"));
    }
}
