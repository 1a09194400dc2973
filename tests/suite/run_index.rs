//! End-to-end tests of `rashomon runs`, `prune` and `serve`.

use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::support::TestDir;

fn run(dir: &TestDir, seed: &str, more: &[&str]) {
    let run = ["sim", "--time-limit=6s", "--rate=40", "--out=runs", "--seed", seed];
    let run = dir.rashomon(&[&run[..], more].concat());
    assert!(matches!(run.code(), Some(0 | 1)), "{}", run.full_output());
}

/// Requests `path` and reads the response until it contains `end`. If `end` is empty, reads until
/// the connection closes.
fn get(port: u16, host: &str, path: &str, end: &str) -> String {
    let timeout = Duration::from_secs(60);
    let started = Instant::now();
    let mut stream = loop {
        match TcpStream::connect(("127.0.0.1", port)) {
            Ok(stream) => break stream,
            Err(error) if started.elapsed() > timeout => panic!("no server: {error}"),
            Err(_) => thread::sleep(Duration::from_millis(20)),
        }
    };
    stream.set_read_timeout(Some(timeout)).expect("the timeout can be set");
    write!(stream, "GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n")
        .expect("the request is sent");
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

    // Ask the kernel for a free port.
    let port = TcpListener::bind(("127.0.0.1", 0))
        .and_then(|it| it.local_addr())
        .expect("a free port")
        .port();
    let server = dir.start(&["serve", "--port", &port.to_string()]);
    let page = get(port, "127.0.0.1", "/", "");
    assert!(page.contains("200 OK") && page.contains(&name), "{page}");
    let report = get(port, "localhost", &format!("/{name}/report.html"), "");
    assert!(report.contains("text/html") && report.contains("VALID"), "{report}");
    assert!(report.contains("content-security-policy: sandbox allow-scripts; default-src 'none'"));
    let redirect = get(port, "127.0.0.1", &format!("//{name}"), "");
    assert!(redirect.contains(&format!("location: /{name}/")), "{redirect}");
    assert!(get(port, "evil.example", "/", "").contains("403 Forbidden"));
    assert!(get(port, "127.0.0.1", "/../Cargo.toml", "").contains("404 Not Found"));
    let updates = thread::spawn(move || get(port, "127.0.0.1", "/-/news", "\"seed\":5,"));
    // Give the request time to subscribe before the new run appears.
    thread::sleep(Duration::from_millis(300));
    run(&dir, "5", &["--store=single", "--nemesis=kill"]);
    assert!(updates.join().expect("the update stream").contains("\"seed\":5,"));
    server.signal("KILL");
    server.finish();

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
