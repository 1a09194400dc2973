//! HTTP stores whose responses have unusual forms.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use flate2::Compression;
use flate2::read::GzEncoder;

use super::{assert_outcome, test_and_check};
use crate::support::{CommandOutput, Need, TestDir};

const REQUESTS: &str = r#"
info = ["^= Error:"]
[append]
request = "POST /{key}/{value}"
[read]
request = "GET /{key}"
nil = ["404"]
"#;

/// A store of lists. The smoke test always gets plain responses.
struct Store {
    form: &'static str,
    lists: BTreeMap<String, Vec<i64>>,
    /// Numbers of writes and of reads since the smoke test.
    requests: [usize; 2],
}

impl Store {
    fn serve(&mut self, mut stream: &TcpStream) -> io::Result<()> {
        let lines = BufReader::new(stream).lines().map_while(Result::ok);
        let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        let Some(target) = head.first().and_then(|line| line.split(' ').nth(1)) else {
            return Ok(());
        };
        let (key, element) = target[1..].split_once('/').unwrap_or((&target[1..], ""));
        let list = self.lists.entry(key.to_owned()).or_default();
        list.extend(element.parse::<i64>());
        let is_smoke_test = key.ends_with("rehearsal");
        let count = &mut self.requests[usize::from(element.is_empty())];
        *count += usize::from(!is_smoke_test && !list.is_empty());
        let (mut status, mut header, mut body) = (200, "", format!("{list:?}").into_bytes());
        // The first request is affected, so that even a run on a busy machine sees the form.
        let is_rare = *count % 5 == 1;
        match if is_smoke_test { "plain" } else { self.form } {
            _ if !head.iter().any(|line| line == "accept-encoding: identity") => status = 406,
            _ if list.is_empty() => status = 404,
            "gzip" => {
                let plain = std::mem::take(&mut body);
                GzEncoder::new(&plain[..], Compression::fast()).read_to_end(&mut body)?;
                header = "content-encoding: gzip\r\n";
            }
            "br" if element.is_empty() => (header, body) = ("content-encoding: br\r\n", vec![7]),
            "flipped" if is_rare => body[1] ^= 0x80,
            "flipped without length" => {
                body[1] ^= 0x40;
                return stream.write_all(&[b"HTTP/1.0 200 OK\r\n\r\n", &body[..]].concat());
            }
            "302" if is_rare && !element.is_empty() => (status, header) = (302, "location: /\r\n"),
            "error" if is_rare => body = b"Error: the database is closed".to_vec(),
            "cut" => {
                body.truncate(if is_rare { *count % 4 } else { body.len() });
                return stream.write_all(&[b"HTTP/1.0 200 OK\r\n\r\n", &body[..]].concat());
            }
            _ => {}
        }
        let length = format!("content-length: {}\r\nconnection: close\r\n", body.len());
        let head = format!("HTTP/1.1 {status} Status\r\n{header}{length}\r\n");
        stream.write_all(&[head.as_bytes(), &body].concat())
    }
}

/// Runs the `append` workload against a store whose responses have the given `form`.
fn test_form(form: &'static str) -> CommandOutput {
    let (dir, is_over) = (TestDir::new(), AtomicBool::new(false));
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("an address");
    dir.write("store.toml", format!("nodes = ['{address}']{REQUESTS}"));
    let mut store = Store { form, lists: BTreeMap::new(), requests: [0; 2] };
    thread::scope(|scope| {
        let options = "--time-limit 1s --rate 100 --concurrency 2";
        let run = scope.spawn(move || test_and_check(&dir, "append", options));
        scope.spawn(|| {
            for stream in listener.incoming().flatten() {
                if is_over.load(Ordering::SeqCst) {
                    break;
                }
                // The client may have given up on the request.
                let _ = store.serve(&stream);
            }
        });
        let run = run.join();
        is_over.store(true, Ordering::SeqCst);
        TcpStream::connect(address).expect("the store listens");
        run.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

#[test]
fn compressed_and_truncated_responses_accuse_no_store() {
    assert_outcome(&test_form("gzip"), &[0], "VALID", "gzip");
    assert_outcome(&test_form("cut"), &[0], "neither Content-Length nor chunked", "cut");
}

#[test]
#[ignore = "slow tier"]
fn responses_that_decide_nothing_are_indeterminate() {
    for (form, code, words) in [
        ("br", 3, r#"the coding "br""#),
        ("302", 0, "add it to `elsewhere`"),
        ("error", 0, "VALID"),
    ] {
        assert_outcome(&test_form(form), &[code], words, form);
    }
}

#[test]
fn a_damaged_body_is_a_violation() {
    for form in ["flipped", "flipped without length"] {
        assert_outcome(&test_form(form), &[1], "VIOLATION", form);
    }
}

/// Runs `workload` against `server.py`, whose nodes have the given `quirk`.
#[track_caller]
fn test_server(workload: &str, quirk: &str) -> Option<(CommandOutput, String)> {
    let dir = TestDir::with(&[Need::Python])?;
    let python = dir.python();
    let mut nodes = String::new();
    let arguments = ["-c", include_str!("server.py"), quirk];
    let mut server = Command::new(python).args(arguments).stdout(Stdio::piped()).spawn().unwrap();
    BufReader::new(server.stdout.take().unwrap()).read_line(&mut nodes).unwrap();
    let put = |f, path| format!("[{f}]\nrequest = 'PUT {path}'\nbody = '{{value}}'\n");
    let read = "[read]\nrequest = 'GET /{key}'\nnil = ['404']\n";
    let (write, txn) = (put("write", "/{key}"), put("txn", "/txn"));
    dir.write("store.toml", format!("nodes = {nodes}{read}{write}{txn}"));
    let run = test_and_check(&dir, workload, "--time-limit 4s --rate 50 --concurrency 2");
    server.kill().and_then(|()| server.wait()).unwrap();
    let history = std::fs::read_to_string(dir.path().join("runs/latest/history.jsonl"));
    Some((run, history.unwrap_or_default()))
}

#[test]
#[ignore = "slow tier"]
fn bare_numbers_and_error_messages_accuse_no_store() {
    for (workload, quirk, words) in [
        ("register", "no-length", "neither Content-Length nor chunked"),
        ("list-append", "locked", "list it in `info`"),
    ] {
        let Some((run, _)) = test_server(workload, quirk) else { return };
        assert_outcome(&run, &[0], words, quirk);
    }
}

#[test]
#[ignore = "slow tier"]
fn a_client_continues_at_the_node_that_a_302_names() {
    let Some((run, history)) = test_server("register", "302") else { return };
    assert_outcome(&run, &[0], "a redirect left a write indeterminate", "302");
    let events = history.lines().map(|it| serde_json::from_str::<serde_json::Value>(it).unwrap());
    let writes = events.filter(|it| it["f"] == "write" && it["type"] == "ok");
    let clients: BTreeSet<_> = writes.map(|it| it["process"].as_u64().unwrap() % 2).collect();
    assert_eq!(clients.len(), 2, "{history}");
}
