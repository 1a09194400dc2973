//! Tests of `rashomon cluster up`, which starts a cluster for manual use.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::support::TestDir;

/// Sends one HTTP request, as `curl` would, and returns the raw response.
fn http_request(url: &str, method: &str, body: &str) -> String {
    let (address, path) = url.trim_start_matches("http://").split_once('/').expect("a path");
    let mut stream = TcpStream::connect(address).expect("the node is listening");
    stream.set_read_timeout(Some(Duration::from_secs(60))).expect("the timeout can be set");
    let head = format!("{method} /{path} HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\n");
    let length = format!("content-type: application/json\r\ncontent-length: {}\r\n", body.len());
    stream.write_all(format!("{head}{length}\r\n{body}").as_bytes()).expect("the request is sent");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("a response");
    response
}

/// Waits until one of `urls` belongs to the leader, and returns the body of its response.
fn request_at_leader(urls: &[String], method: &str, body: &str) -> serde_json::Value {
    let deadline = Instant::now() + Duration::from_secs(60);
    for url in urls.iter().cycle().take_while(|_| Instant::now() < deadline) {
        let response = http_request(url, method, body);
        let (head, body) = response.split_once("\r\n\r\n").expect("an HTTP response");
        match head.split(' ').nth(1) {
            Some("200") => return serde_json::from_str(body).expect("JSON"),
            Some("421" | "503" | "504") => std::thread::sleep(Duration::from_millis(20)),
            _ => panic!("{response}"),
        }
    }
    panic!("no leader was elected");
}

/// Stops the cluster if a test fails before it has.
struct ClusterProcess(Child);

impl Drop for ClusterProcess {
    fn drop(&mut self) {
        if let Ok(None) = self.0.try_wait() {
            let _ = rashomon_prerequisite::kill().args(["-INT", &self.0.id().to_string()]).status();
            let _ = self.0.wait();
        }
    }
}

#[test]
fn a_cluster_serves_requests_until_it_is_interrupted() {
    let dir = TestDir::new();
    let ClusterProcess(up) = &mut Command::new(env!("CARGO_BIN_EXE_rashomon"))
        .args(["cluster", "up", "--store", "raft", "--nodes", "3"])
        .env("TMPDIR", dir.path())
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .map(ClusterProcess)
        .expect("the binary starts");
    let lines = BufReader::new(up.stdout.take().expect("the stream is piped")).lines();
    let output: Vec<String> = lines.map_while(Result::ok).take(8).collect();
    assert!(output[0].starts_with("raft on 3 nodes"), "{output:#?}");
    assert_eq!(output.iter().filter(|line| line.ends_with("  leads")).count(), 1, "{output:#?}");
    let url = output[7].strip_prefix("curl ").expect("a sample curl command");
    let nodes = output.iter().filter_map(|line| line.strip_prefix('n')?.split_whitespace().nth(1));
    let urls: Vec<String> = nodes.map(|node| format!("{node}/kv/x")).collect();
    assert!(urls.iter().any(|known| known == url), "{output:#?}");
    request_at_leader(&urls, "PUT", r#"{"value": 5}"#);
    assert_eq!(request_at_leader(&urls, "GET", "")["value"], 5);
    let id = up.id().to_string();
    assert!(rashomon_prerequisite::kill().args(["-INT", &id]).status().expect("a shell").success());
    assert_eq!(up.wait().expect("the process exits").code(), Some(0));
    assert_eq!(dir.processes_after(Duration::from_secs(60)), [""; 0]);
}

/// Finds the node's process in `/proc`.
#[test]
#[cfg(target_os = "linux")]
fn a_dead_node_is_reported_and_restarts_with_its_data() {
    let dir = TestDir::new();
    let (reader, writer) = std::io::pipe().unwrap();
    let ClusterProcess(up) = &mut Command::new(env!("CARGO_BIN_EXE_rashomon"))
        .args(["cluster", "up", "--store", "single"])
        .env("TMPDIR", dir.path())
        .stdin(Stdio::null())
        .stdout(writer.try_clone().unwrap())
        .stderr(writer)
        .spawn()
        .map(ClusterProcess)
        .unwrap();
    let (sender, lines) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        BufReader::new(reader).lines().try_for_each(|line| sender.send(line.unwrap()))
    });
    let next = |start: &str| loop {
        let line = lines.recv_timeout(Duration::from_secs(60)).expect(start);
        if let Some(rest) = line.strip_prefix(start) {
            return rest.to_owned();
        }
    };
    let url = || format!("{}/kv/x", next("n1  ").trim_end_matches("  leads"));
    let signal = |name: &str, id: &str| {
        assert!(rashomon_prerequisite::kill().args([name, id]).status().unwrap().success());
    };
    assert!(http_request(&url(), "PUT", r#"{"value": 987654}"#).starts_with("HTTP/1.1 200"));
    let config = format!("--config\0{}", dir.path().display());
    let is_node = |process: &std::fs::DirEntry| {
        std::fs::read_to_string(process.path().join("cmdline"))
            .is_ok_and(|line| line.contains(&config))
    };
    let node = std::fs::read_dir("/proc").unwrap().flatten().find(is_node).unwrap();
    signal("-KILL", node.file_name().to_str().unwrap());
    let id = up.id().to_string();
    assert!(next("warning: n1 crashed").contains(&format!("`kill -USR1 {id}`")));
    signal("-USR1", &id);
    assert!(http_request(&url(), "GET", "").contains("987654"));
    signal("-INT", &id);
    assert_eq!(up.wait().unwrap().code(), Some(0));
}

#[test]
fn cluster_up_rejects_running_nodes_and_invalid_options() {
    let dir = TestDir::new();
    dir.write(
        "store.toml",
        "nodes = ['127.0.0.1:1']\nread.request = 'GET /{key}'\nwrite.request = 'PUT /{key}'",
    );
    for (arguments, word) in [
        (["--store", "store.toml"], "already running"),
        (["--nodes", "101"], "101"),
        (["--bug", "none"], "none"),
    ] {
        let run = dir.rashomon(&[&["cluster", "up"], &arguments[..]].concat());
        assert_eq!(run.code(), Some(2), "{}", run.full_output());
        assert!(run.stderr.contains(word), "{}", run.full_output());
    }
}
