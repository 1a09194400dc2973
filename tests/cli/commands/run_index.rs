//! End-to-end tests of `rashomon runs`, `prune` and `serve`.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::Value;

use crate::support::TestDir;
use crate::support::server::Server;

fn run(dir: &TestDir, seed: &str, more: &[&str]) {
    let run = ["sim", "--time-limit=6s", "--rate=40", "--out=runs", "--seed", seed];
    let run = dir.rashomon(&[&run[..], more].concat());
    assert!(matches!(run.code(), Some(0 | 1)), "{}", run.full_output());
}

fn request(port: u16, host: &str, path: &str) -> TcpStream {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("the server listens");
    stream.set_read_timeout(Some(Duration::from_secs(60))).expect("the timeout can be set");
    write!(stream, "GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n")
        .expect("the request is sent");
    stream
}

fn get(port: u16, host: &str, path: &str) -> String {
    read_until(&mut request(port, host, path), "")
}

/// Reads a response until it contains `end`. If `end` is empty, reads until the connection closes.
fn read_until(stream: &mut TcpStream, end: &str) -> String {
    let (mut response, mut buffer) = (Vec::new(), [0; 4096]);
    while end.is_empty() || !String::from_utf8_lossy(&response).contains(end) {
        match stream.read(&mut buffer).expect("a timely response") {
            0 => break,
            length => response.extend(&buffer[..length]),
        }
    }
    String::from_utf8_lossy(&response).into_owned()
}

#[test]
fn runs_are_listed_served_and_pruned() {
    let dir = TestDir::new();
    assert_eq!(dir.rashomon(&["runs"]).code(), Some(2), "no runs exist yet");
    run(&dir, "1", &["--store=single", "--nemesis=kill"]);
    run(&dir, "3", &["--bug=stale-read", "--nemesis=partition"]);
    let all = dir.rashomon(&["runs"]);
    assert_eq!(all.stdout.lines().count(), 3, "{}", all.full_output());
    let json = |words: &[&str]| {
        let run = dir.rashomon(&[&["runs", "--json"], words].concat());
        let json: Value = serde_json::from_str(&run.stdout).expect("JSON");
        json.as_array().expect("a list").clone()
    };
    let single = json(&["single", "valid"]);
    assert_eq!(single.len(), 1, "{}", all.full_output());
    let name = single[0]["run"].as_str().expect("a name").to_owned();

    let (server, port, token) = Server::start(&dir);
    assert!(get(port, "127.0.0.1", "/").contains("403 Forbidden"));
    let get = |port, host, path: &str| get(port, host, &format!("/{token}{path}"));
    let page = get(port, "127.0.0.1", "/");
    assert!(page.contains("200 OK") && page.contains(&name), "{page}");
    let report = get(port, "localhost", &format!("/{name}/report.html"));
    assert!(report.contains("text/html") && report.contains("VALID"), "{report}");
    assert!(report.contains("content-security-policy: sandbox allow-scripts; default-src 'none'"));
    let redirect = get(port, "127.0.0.1", &format!("//{name}"));
    assert!(redirect.contains(&format!("location: ./{name}/")), "{redirect}");
    assert!(get(port, "evil.example", "/").contains("403 Forbidden"));
    assert!(get(port, "127.0.0.1", "/../Cargo.toml").contains("404 Not Found"));
    // The server subscribes the request to updates before it sends the headers.
    let mut updates = request(port, "127.0.0.1", &format!("/{token}/-/news"));
    assert!(read_until(&mut updates, "\r\n\r\n").contains("text/event-stream"));
    run(&dir, "5", &["--store=single", "--nemesis=kill"]);
    assert!(read_until(&mut updates, "\"seed\":5,").contains("\"seed\":5,"));
    drop(server);

    let site = dir.rashomon(&["serve", "--site=site"]);
    assert_eq!(site.code(), Some(0), "{}", site.full_output());
    assert!(dir.path().join("site/index.html").is_file());
    assert!(dir.path().join("site").join(&name).join("report.html").is_file());

    let prune = ["prune", "--older-than=0s", "single"];
    let dry_run = dir.rashomon(&[&prune[..], &["--dry-run"]].concat());
    assert_eq!(
        (dry_run.stdout.lines().count(), json(&[]).len()),
        (2, 3),
        "{}",
        dry_run.full_output()
    );
    assert_eq!(dir.rashomon(&["prune"]).stdout, "", "no run is a week old");
    assert_eq!(dir.rashomon(&prune).code(), Some(0));
    assert_eq!(json(&[]).len(), 1);
    assert!(!fs::exists(dir.path().join("runs").join(name)).expect("the directory is readable"));
}
