//! Store files with TLS, and with secrets in environment variables.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use crate::support::{CommandOutput, Need, TestDir, certificates};

const REQUESTS: &str = r#"
read = { request = "GET /{key}" }
write = { request = "PUT /{key}", body = "{value}" }
"#;
const OPTIONS: &str = "--store store.toml --nemesis none --time-limit 3s --rate 50 --concurrency 4 \
                       --operation-timeout 5s --seed 1";
const SERVER: &str = "certificate=db.pem key=db.key";
const CLIENT: &str = "ca = 'db-ca.pem', certificate = 'client.pem', key = 'client.key'";
/// A token with characters that TOML, JSON and the shell would have to escape.
const TOKEN: &str = r#"canary-0123\"{$'canary"#;

/// Returns a directory with the server and its certificates.
fn with_files(dir: TestDir) -> TestDir {
    dir.write("server.py", include_str!("server.py"));
    certificates::write(&dir, "db", &["localhost", "n1.test", "n2.test"], 4000);
    certificates::write(&dir, "old", &["localhost"], 2001);
    certificates::write(&dir, "client", &["client"], 4000);
    dir
}

/// Two external nodes, of which the second redirects to the first.
struct Nodes(Child, Vec<String>);

impl Nodes {
    fn start(dir: &TestDir, python: &str, options: &str) -> Self {
        let mut command = Command::new(python);
        command.args(["server.py", "127.0.0.1:0,127.0.0.1:0"]).args(options.split_whitespace());
        let command = command.current_dir(dir.path()).stdout(Stdio::piped()).stderr(Stdio::null());
        let (mut child, mut ports) = (command.spawn().unwrap(), String::new());
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut ports).unwrap();
        Nodes(child, ports.split_whitespace().map(str::to_owned).collect())
    }

    fn list(&self, prefix: &str) -> String {
        format!("nodes = {:?}", Vec::from_iter(self.1.iter().map(|it| format!("{prefix}:{it}"))))
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Runs `rashomon` with `variables`.
fn run(dir: &TestDir, arguments: &str, variables: &[(&str, &str)]) -> CommandOutput {
    let mut command = Command::new(env!("CARGO_BIN_EXE_rashomon"));
    command.args(arguments.split(' ')).envs(variables.iter().copied()).stdin(Stdio::null());
    dir.spawn(&mut command).finish()
}

fn test(dir: &TestDir, store: &str, variables: &[(&str, &str)]) -> CommandOutput {
    dir.write("store.toml", store);
    run(dir, &format!("test {OPTIONS}"), variables)
}

#[track_caller]
fn assert_outcome(run: &CommandOutput, code: i32, words: &str) {
    let output = run.full_output();
    assert!(run.code() == Some(code) && output.contains(words), "expected {words:?}: {output}");
}

/// Asserts that no file below `path` contains `text`.
fn assert_absent(path: &Path, text: &str) {
    if path.is_dir() {
        return fs::read_dir(path).unwrap().for_each(|it| assert_absent(&it.unwrap().path(), text));
    }
    let contents = fs::read(path).unwrap_or_default();
    assert!(!String::from_utf8_lossy(&contents).contains(text), "{} has {text}", path.display());
}

#[test]
#[ignore = "slow tier"]
fn external_nodes_are_verified_in_every_supported_way() {
    let Some(dir) = TestDir::with(&[Need::Python]).map(with_files) else { return };
    let python = dir.python();
    let mutual = format!("{SERVER} ca=client-ca.pem");
    for (server, prefix, tls) in [
        (SERVER, "https://localhost", ""),
        (SERVER, "localhost", "ca = 'db-ca.pem'"),
        (SERVER, "https://127.0.0.1", "ca = 'db-ca.pem', server_name = '{node}.test'"),
        ("certificate=old.pem key=old.key", "https://127.0.0.1", "insecure = true"),
        (&mutual, "https://localhost", CLIENT),
        (&format!("{mutual} version=1.2"), "https://localhost", CLIENT),
    ] {
        let nodes = Nodes::start(&dir, &python, server);
        let table = if tls.is_empty() { String::new() } else { format!("tls = {{ {tls} }}") };
        let store = format!("{}\nready = 'GET /ready'\n{table}{REQUESTS}", nodes.list(prefix));
        // The variable replaces the certificates that the machine trusts.
        let roots = if tls.is_empty() { "db-ca.pem" } else { "old-ca.pem" };
        assert_outcome(&test(&dir, &store, &[("SSL_CERT_FILE", roots)]), 0, "are linearizable");
    }
    assert_absent(&dir.path().join("runs"), "PRIVATE KEY");
}

#[test]
#[ignore = "slow tier"]
fn a_tls_failure_is_a_setup_error_that_names_the_reason() {
    let Some(dir) = TestDir::with(&[Need::Python]) else { return };
    let python = dir.python();
    let (mutual, ca) = (format!("{SERVER} ca=client-ca.pem"), "tls.ca = 'db-ca.pem'");
    let foreign = "tls = { ca = 'db-ca.pem', certificate = 'db.pem', key = 'db.key' }";
    let cases = [
        (SERVER, "localhost", "tls.ca = 'client-ca.pem'", "unknown issuer"),
        (SERVER, "127.0.0.1", ca, "for another name"),
        ("certificate=old.pem key=old.key", "localhost", "tls.ca = 'old-ca.pem'", "expired"),
        (&mutual, "localhost", ca, "requires a valid client certificate"),
        (&mutual, "localhost", foreign, "requires a valid client certificate"),
        ("", "localhost", ca, "TLS"),
        (SERVER, "localhost", "", "if the node expects TLS"),
    ];
    for first in ["", "ready = 'GET /ready'"] {
        std::thread::scope(|scope| {
            for (server, prefix, tls, words) in cases {
                let (dir, python) = (&dir, &python);
                scope.spawn(move || {
                    let dir = with_files(dir.sibling());
                    let nodes = Nodes::start(&dir, python, server);
                    let store = format!("{}\n{first}\n{tls}{REQUESTS}", nodes.list(prefix));
                    assert_outcome(&test(&dir, &store, &[]), 4, words);
                });
            }
        });
    }
}

#[test]
fn started_nodes_get_certificates_and_a_wrong_one_fails_before_the_step_timeout() {
    let Some(dir) = TestDir::with(&[Need::Sandbox, Need::Python]).map(with_files) else { return };
    let python = dir.python();
    let verify = "import ssl, socket, sys; c = ssl.create_default_context(cafile=sys.argv[1]); \
                  c.verify_flags |= ssl.VERIFY_X509_STRICT; c.load_cert_chain(*sys.argv[2:4]); \
                  [c.wrap_socket(socket.create_connection((sys.argv[4], 8080)), server_hostname=it) \
                  for it in sys.argv[4:]]";
    let names = "{host} {node} localhost 127.0.0.1";
    let store = |server: &str, first: &str| {
        format!(
            r#"confine = true
tls.issue = true
leader = {{ run = "test -r {{tls_client_key}} && echo 1", is = "= 1" }}
{first}
{REQUESTS}
[[roles]]
name = "db"
start = "{python} server.py {{address}} {server} ca={{tls_ca}}"
[[setup]]
run = "{python} -c '{verify}' {{tls_ca}} {{tls_certificate}} {{tls_key}} {names}"
"#
        )
    };
    let valid = test(&dir, &store("certificate={tls_certificate} key={tls_key}", ""), &[]);
    assert_outcome(&valid, 0, "are linearizable");
    assert_absent(&dir.latest_run(), "PRIVATE KEY");
    let wrong = test(&dir, &store(SERVER, "ready = 'GET /ready'"), &[]);
    assert_outcome(&wrong, 4, "n1 is not ready: ");
    assert_outcome(&wrong, 4, "unknown issuer");
}

#[test]
#[ignore = "slow tier"]
fn the_value_of_a_variable_reaches_the_store_but_no_file_or_message() {
    let Some(dir) = TestDir::with(&[Need::Sandbox, Need::Python]).map(with_files) else { return };
    let python = dir.python();
    let variables = [("TOKEN", TOKEN), ("WORD", "canary-word")];
    let store = |first: &str, rest: &str| {
        format!(
            r#"headers.Token = "{{env:TOKEN}}"
version = "echo {{env:WORD}}"
{rest}
{REQUESTS}
[[roles]]
name = "db"
start = '{first}echo {{env:WORD}} > {{data}}/word && {python} server.py {{address}} "token=$TOKEN" bug=stale'
"#
        )
    };
    let check = |run: CommandOutput, code, words| {
        assert_outcome(&run, code, words);
        assert!(!run.full_output().contains("canary"), "{}", run.full_output());
        assert_absent(&dir.path().join("runs"), "canary");
    };
    let setup = "setup = [{ request = 'PUT /ready?{env:WORD}', body = '1', ok = ['2xx', '500'] }]";
    let violation = test(&dir, &store("", setup), &variables);
    check(violation, 1, "VIOLATION");
    for (file, text) in [("server.json", "{env:WORD}"), ("nodes/n1/data/word", "***********")] {
        assert!(fs::read_to_string(dir.latest_run().join(file)).unwrap().contains(text), "{file}");
    }
    check(run(&dir, "check runs/latest", &[]), 1, "VIOLATION");
    check(run(&dir, "again runs/latest", &[]), 2, "line 1: the environment variable TOKEN");
    check(run(&dir, "again runs/latest", &variables), 1, "VIOLATION");
    for (first, rest, code, words) in [
        ("", "log_patterns = ['^options']", 1, "options: {env:TOKEN}"),
        ("echo $TOKEN; exit 1; ", "", 4, "{env:TOKEN}"),
        ("", "ready = '{env:TOKEN}'", 2, "line 3: invalid request \"{env:TOKEN}\""),
    ] {
        check(test(&dir, &store(first, rest), &variables), code, words);
    }
}

/// Tests an SQL server that accepts only TLS with a client certificate. In `lines`, `BIN` stands for
/// the directory of the last path that the command `programs` prints, and `FILES` for a command that
/// installs the server's certificate.
fn sql_uses_tls(programs: &'static str, lines: &str) {
    let server = Need::Script(programs);
    let Some(dir) = TestDir::with(&[Need::Sandbox, server]).map(with_files) else { return };
    let bin = server.probe().unwrap();
    let bin = Path::new(bin.lines().last().unwrap()).parent().unwrap().to_str().unwrap();
    let store = |certificate: &str| {
        let lines = lines.replace("BIN", bin).replace("FILES", certificate);
        format!("tls.issue = true\n{lines}")
    };
    let valid = test(&dir, &store("cp {tls_certificate} {data}/c && cp {tls_key} {data}/k"), &[]);
    assert_outcome(&valid, 0, "are linearizable");
    let foreign = "cp db.pem {data}/c && install -m 600 db.key {data}/k";
    assert_outcome(&test(&dir, &store(foreign), &[]), 4, "unknown issuer");
}

#[test]
#[ignore = "slow tier"]
fn postgres_is_reached_over_tls() {
    sql_uses_tls(
        "ls /usr/lib/postgresql/*/bin/initdb || command -v initdb",
        r#"sql = "postgres://postgres@{address}/postgres"
run_as_root = false
init = '''FILES && BIN/initdb -N -U postgres {data}/db &&
echo hostssl all all all trust clientcert=verify-ca > {data}/db/pg_hba.conf'''
[[roles]]
name = "db"
start = '''BIN/postgres -D {data}/db -h {host} -p {port} -k {data} -l \
--ssl_cert_file={data}/c --ssl_key_file={data}/k --ssl_ca_file={tls_ca}'''
"#,
    );
}

#[test]
#[ignore = "slow tier"]
fn mariadb_is_reached_over_tls() {
    sql_uses_tls(
        "PATH=$PATH:/usr/sbin; command -v mariadb-install-db && command -v mariadbd",
        r#"sql = "mysql://test@{address}"
init = '''FILES && printf '%s;\n' 'CREATE USER test REQUIRE X509' 'GRANT ALL ON *.* TO test' > {data}/init.sql &&
mariadb-install-db --no-defaults --datadir={data}/db --skip-test-db --innodb-log-file-size=8M'''
[[roles]]
name = "db"
start = '''BIN/mariadbd --no-defaults --user=root --datadir={data}/db --port={port} --socket={data}/s \
--skip-name-resolve --innodb-log-file-size=8M --init-file={data}/init.sql \
--ssl-cert={data}/c --ssl-key={data}/k --ssl-ca={tls_ca}'''
"#,
    );
}
