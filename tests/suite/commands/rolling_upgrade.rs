//! `--nemesis upgrade` finds the bugs that only a change of version shows.

use crate::support::{Need, TestDir};

/// A map on disk, which the first node keeps for all. Each version but `1` and `2` has one mistake, and
/// works correctly in a cluster of its own.
const NODE: &str = "import http.client, http.server, os, sys
address, first, data, version = sys.argv[1], sys.argv[2].split(',')[0], *sys.argv[3:]
suffix = '.v2' if version == 'disk' else ''
prefix = '/v2' if version == 'message' else ''
namespace = 'main' if version == 'default' else 'default'
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.rfile.read(int(self.headers['Content-Length'] or 0))
        status, answer = self.serve(body) if address == first else self.forward(body)
        self.send_response(status)
        self.send_header('Content-Length', len(answer))
        self.end_headers()
        self.wfile.write(answer)
    def forward(self, body):
        peer = http.client.HTTPConnection(first, timeout=1)
        try:
            peer.request(self.command, prefix + self.path, body, {'Namespace': namespace})
            response = peer.getresponse()
            return response.status, response.read()
        except OSError:
            return 503, b''
    def serve(self, body):
        key = self.path.removeprefix(prefix).replace('/', '_')
        path = f'{data}/{self.headers.get(\"Namespace\", namespace)}{key}{suffix}'
        if body:
            with open(data + '/new', 'wb') as file:
                file.write(body)
            os.rename(data + '/new', path)
        return (200, open(path, 'rb').read()) if os.path.exists(path) else (404, b'')
    do_PUT = do_GET
host, port = address.split(':')
http.server.HTTPServer.request_queue_size = 64
http.server.HTTPServer((host, int(port)), Handler).serve_forever()
";

const STORE: &str = "start = 'PYTHON node.py {address} {nodes} {data} {release}'
settings = { release = '1', next = '2' }
upgrade = { settings.release = '{next}', rollback = true }
read = { request = 'GET /{key}', nil = ['404'] }
write = { request = 'PUT /{key}', body = '{value}' }
";

fn project() -> Option<TestDir> {
    let dir = TestDir::with(&[Need::Sandbox, Need::Python])?;
    dir.write("node.py", NODE);
    dir.write("store.toml", STORE.replace("PYTHON", &dir.python()));
    Some(dir)
}

/// Tests `store` on two nodes with `faults`, and returns the output.
#[track_caller]
fn assert_exit_code(dir: &TestDir, store: &str, faults: &str, code: i32) -> String {
    let options = "--nodes 2 --rate 50 --concurrency 2 --time-limit 8s --seed 1 --until-violation";
    let line = format!("test {store} --nemesis {faults} {options}");
    let run = dir.rashomon(&line.split(' ').collect::<Vec<_>>());
    assert_eq!(run.code(), Some(code), "{line}\n{}", run.full_output());
    run.full_output()
}

#[test]
fn a_compatible_version_passes_and_a_changed_disk_format_does_not() {
    let Some(dir) = project() else { return };
    assert_exit_code(&dir, "store.toml", "upgrade", 0);
    let results = std::fs::read_to_string(dir.latest_run().join("results.json")).unwrap();
    for words in ["versions: n1 upgraded at ", "; n2 upgraded at ", ", rolled back at "] {
        assert!(results.contains(words), "{words}\n{results}");
    }
    assert_exit_code(&dir, "store.toml:next=disk", "upgrade", 1);
}

#[test]
fn a_node_that_is_down_at_its_turn_is_upgraded_too() {
    let Some(dir) = project() else { return };
    let schedule = "at 0.2s kill n2 for 1s; at 0.7s admin upgrade on n2";
    let options = ["--nodes", "2", "--rate", "50", "--time-limit", "3s", "--schedule", schedule];
    let run = dir.rashomon(&[&["test", "store.toml"][..], &options].concat());
    assert!(run.stdout.contains("n1 not upgraded; n2 upgraded at "), "{}", run.full_output());
}

#[test]
fn an_upgrade_that_does_not_reach_every_node_is_unknown() {
    let Some(dir) = project() else { return };
    let slow_stop = "import signal, time\n\
                     signal.signal(signal.SIGTERM, lambda *_: (time.sleep(4), os._exit(0)))\n";
    dir.write("node.py", format!("{slow_stop}{NODE}"));
    let line = "test store.toml --nemesis upgrade --nodes 2 --rate 50 --time-limit 4s";
    let run = dir.rashomon(&line.split(' ').collect::<Vec<_>>());
    assert_eq!(run.code(), Some(3), "{}", run.full_output());
    assert!(
        run.stdout.contains("before the upgrade reached its last node"),
        "{}",
        run.full_output()
    );
}

#[test]
#[ignore = "slow tier"]
fn default_options_find_each_incompatible_version_and_minimising_keeps_only_its_upgrade() {
    let Some(dir) = project() else { return };
    for version in ["disk", "message", "default"] {
        let run =
            dir.rashomon(&["test", &format!("store.toml:next={version}"), "--nemesis=upgrade"]);
        assert_eq!(run.code(), Some(1), "{}", run.full_output());
        assert!(!run.stdout.contains("only in memory"), "{}", run.full_output());
        let shrunk = dir.rashomon(&["shrink", &dir.latest_run().to_string_lossy()]);
        assert!(shrunk.stdout.contains(" after an upgrade and "), "{}", shrunk.full_output());
        let schedule = shrunk.stdout.lines().take_while(|line| !line.starts_with("again"));
        assert_eq!(
            schedule.filter(|line| line.contains(" admin ")).count(),
            1,
            "{}",
            shrunk.stdout
        );
    }
}

#[test]
fn a_missing_new_program_is_a_setup_error() {
    let Some(dir) = project() else { return };
    let store = STORE.replace("PYTHON", "{python}").replace("settings.release", "settings.python");
    let python = format!("settings = {{ python = '{}',", dir.python());
    dir.write("store.toml", store.replace("settings = {", &python));
    let output = assert_exit_code(&dir, "store.toml:next=v2/python", "upgrade", 4);
    assert!(output.contains("program v2/python does not exist"), "{output}");
}

#[test]
#[ignore = "slow tier"]
fn each_incompatible_version_fails_only_in_an_upgrade() {
    let Some(dir) = project() else { return };
    for version in ["disk", "message", "default"] {
        assert_exit_code(&dir, &format!("store.toml:release={version}"), "restart", 0);
        assert_exit_code(&dir, &format!("store.toml:next={version}"), "upgrade", 1);
    }
}

#[test]
fn a_new_version_that_cannot_replace_the_old_one_is_refused() {
    let dir = TestDir::new();
    for release in ["1", "2"] {
        dir.write(release, "");
    }
    let file = "start = 'node {release}'\nport = '{listen}'\nsettings = { release = 1, listen = 80 }\n\
                read.request = 'GET /{key}'\nwrite.request = 'PUT /{key}'\n";
    for (table, words) in [
        ("", "names no new version"),
        ("upgrade.settings = {}", "changes no setting"),
        ("upgrade.settings.other = 2", "give its old value"),
        ("upgrade.settings.release = 1", "it would test nothing"),
        ("upgrade.settings.release = 2\nmounts = ['{release}:/app']", "must not change a mount"),
        ("upgrade.settings.listen = 81", "must not change the nodes or their port"),
        ("upgrade.settings.release = 2\nadmin.upgrade = [{ run = 'true' }]", "rename the one"),
    ] {
        dir.write("store.toml", format!("{file}{table}"));
        assert!(assert_exit_code(&dir, "store.toml", "upgrade", 2).contains(words), "{table}");
    }
}
