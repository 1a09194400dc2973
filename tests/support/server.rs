//! Runs `rashomon serve` beside a test.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use super::TestDir;

/// A running `rashomon serve`, which is killed when it is dropped.
pub(crate) struct Server(Child);

impl Server {
    /// Starts the server on a free port, and returns that port and its token once it listens.
    pub(crate) fn start(dir: &TestDir) -> (Server, u16, String) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_rashomon"));
        command.args(["serve", "--port=0"]).current_dir(dir.path()).stderr(Stdio::piped());
        let (mut server, mut line) =
            (Server(command.spawn().expect("the binary starts")), String::new());
        let stderr = server.0.stderr.as_mut().expect("the stream is piped");
        BufReader::new(stderr).read_line(&mut line).expect("a line");
        let mut parts = line.split_once("127.0.0.1:").expect(&line).1.split('/');
        let port = parts.next().and_then(|port| port.parse().ok()).expect(&line);
        (server, port, parts.next().expect(&line).to_owned())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
