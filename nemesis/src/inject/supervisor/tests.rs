//! Runs small programs under the supervisor.

use std::ffi::OsString;
use std::fs;

use rashomon_prerequisite::{Need, has};
use tokio::sync::mpsc::unbounded_channel;

use super::*;
use crate::inject::processes::child::SpawnEnvironment;
use crate::inject::processes::process::NodeProcess;
use crate::language::fault::crash_point::CallError;

/// Only a hang reaches this limit.
const TIMEOUT: Duration = Duration::from_secs(120);

struct TestNode {
    _directory: tempfile::TempDir,
    launch: Launch,
    supervisor: Supervisor,
}

impl TestNode {
    /// Returns a node with an empty data directory, or `None` if `tool` is not installed.
    fn needing(tool: &'static str) -> Option<Self> {
        let need = if tool == "python3" { Need::Python } else { Need::Program(tool) };
        if !has(&[need]) {
            return None;
        }
        // Use an in-memory file system, as a run does, so that syncs are fast.
        let directory = tempfile::tempdir_in("/dev/shm").unwrap();
        let (data, log) = (directory.path().join("data"), directory.path().join("log"));
        let launch = Launch { program: tool.into(), args: Vec::new(), data, log };
        let supervisor = Supervisor::new(Node(1), &launch).unwrap();
        Some(TestNode { _directory: directory, launch, supervisor })
    }

    fn start(&self) -> NodeProcess {
        let environment =
            SpawnEnvironment { supervisor: Some(self.supervisor.clone()), ..Default::default() };
        NodeProcess::start_in(Node(1), self.launch.clone(), environment).unwrap()
    }

    fn log(&self) -> String {
        fs::read_to_string(&self.launch.log).unwrap()
    }

    /// Runs a Python `script` on the data directory until it exits, and then cuts the power.
    async fn run_and_lose_power(&mut self, script: &str, argument: &str) {
        self.launch.args = ["-I", "-S", "-c", script].map(OsString::from).into();
        self.launch.args.extend([self.launch.data.clone().into(), argument.into()]);
        self.supervisor.enable_power_loss(1).unwrap();
        let status = tokio::time::timeout(TIMEOUT, self.start().wait()).await.unwrap().unwrap();
        assert!(status.success(), "{argument}: {}", self.log());
        self.supervisor.lose_power().unwrap();
        assert_eq!(self.supervisor.take_losses()[0].unmodelled, [""; 0], "{argument}");
    }
}

#[tokio::test]
#[ignore = "gate"]
async fn every_write_method_is_durable_exactly_with_a_successful_sync() {
    let writes = "write writev pwrite pwritev2 sendfile splice splice-at copy copy-at \
                  mmap mprotect mremap both";
    let durable = "fsync fdatasync fsync-of-another-descriptor syncfs O_SYNC O_DSYNC RWF_SYNC \
                   RWF_DSYNC MS_SYNC";
    let unsafe_syncs = "none fsync-of-the-directory fsync-that-fails MS_ASYNC \
                        msync-of-another-file msync-that-fails sync_file_range syncfs-that-fails";
    let written = [vec![b'o'; 4_096], vec![b'n'; 8_192]].concat();
    for (syncs, is_durable) in [(durable, true), (unsafe_syncs, false)] {
        for sync in syncs.split(' ') {
            let Some(mut node) = TestNode::needing("python3") else { return };
            for write in writes.split(' ') {
                for (case, size) in [("append", 4_096), ("overwrite", written.len())] {
                    let file = node.launch.data.join(format!("{write}.{case}"));
                    fs::write(file, vec![b'o'; size]).unwrap();
                }
            }
            node.run_and_lose_power(include_str!("../../../tests/write_methods.py"), sync).await;
            assert!(node.log().contains("pwritev2.append"), "{sync}: {}", node.log());
            for name in node.log().lines() {
                let left = fs::read(node.launch.data.join(name)).unwrap();
                assert_eq!(left == written, is_durable, "{name} with {sync}");
            }
        }
    }
}

#[tokio::test]
async fn retrying_a_failed_fsync_does_not_make_data_durable_but_rewriting_it_does() {
    let script = "import os, sys
file = os.open(sys.argv[1] + '/log', os.O_RDWR)
os.pwrite(file, b'new', 0)
try:
    os.fsync(file)
    sys.exit('the call did not fail')
except OSError:
    if sys.argv[2] == 'rewrite':
        os.pwrite(file, b'new', 0)
    os.fsync(file)";
    for (response, expected) in [("retry", "old"), ("rewrite", "new")] {
        let Some(mut node) = TestNode::needing("python3") else { return };
        let file = node.launch.data.join("log");
        fs::write(&file, "old").unwrap();
        let (sender, mut hits) = unbounded_channel();
        let point = CrashPoint::Call { call: "fsync".into(), files: "log".into(), within: None };
        node.supervisor.enable_crash_points(false);
        node.supervisor.arm(&point, sender).unwrap();
        let fail = async { hits.recv().await.unwrap().fail(CallError::Io) };
        tokio::join!(node.run_and_lose_power(script, response), fail);
        assert_eq!(fs::read_to_string(file).unwrap(), expected, "{response}");
    }
}

#[tokio::test]
async fn asynchronous_io_is_refused_and_recorded() {
    let script = "import ctypes, errno, sys
ctypes.CDLL(None, use_errno=True).syscall(int(sys.argv[2]), 0, 0)
assert ctypes.get_errno() == errno.ENOSYS";
    for (number, name) in [("206", "io_setup"), ("425", "io_uring_setup")] {
        let Some(mut node) = TestNode::needing("python3") else { return };
        node.run_and_lose_power(script, number).await;
        let expected = RefusedCall { name, explains_failure: true };
        assert_eq!(node.supervisor.refused_call(), Some(expected));
    }
}

#[tokio::test]
async fn a_function_is_reached_in_a_process_that_makes_no_traced_call() {
    let source = r#"#include <unistd.h>
        void handle(void) __asm__("_ZN12_GLOBAL__N_16handleEv");
        void handle(void) {}
        int main(void) { char it; write(1, "ready", 5); while (read(0, &it, 1) > 0) handle(); }"#;
    let Some(mut node) = TestNode::needing("cc") else { return };
    let build = tempfile::tempdir().unwrap();
    let file = build.path().join("quiet.c");
    fs::write(&file, source).unwrap();
    node.launch.program = build.path().join("quiet");
    let compiled = Command::new("cc").arg(file).arg("-o").arg(&node.launch.program).output();
    assert!(compiled.unwrap().status.success());
    node.supervisor.enable_crash_points(false);
    let (mut process, began) = (node.start(), Instant::now());
    while node.log() != "ready" {
        assert!(began.elapsed() < TIMEOUT);
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    node.supervisor.begin_work();
    for name in ["handle", "_GLOBAL__N_1.handle"] {
        let (sender, mut hits) = unbounded_channel();
        node.supervisor.arm(&CrashPoint::Function(name.into()), sender).unwrap();
        process.send_line("").await.unwrap();
        let hit = tokio::time::timeout(TIMEOUT, hits.recv()).await.unwrap().unwrap();
        assert_eq!(hit.stack[0], "handle");
    }
}

#[tokio::test]
#[ignore = "gate"]
async fn a_crash_signal_that_a_thread_sends_to_its_process_is_not_overtaken_by_its_exit() {
    use std::os::unix::process::ExitStatusExt;
    for signal in own_signals::CRASH_SIGNALS.into_iter().cycle().take(15) {
        let Some(mut node) = TestNode::needing("python3") else { return };
        let script = format!(
            "import os, threading, time\n\
             threading.Thread(target=lambda: (os.kill(os.getpid(), {signal}), os._exit(1))).start()\n\
             time.sleep(100)"
        );
        node.launch.args = ["-I", "-S", "-c", &script].map(OsString::from).into();
        let status = tokio::time::timeout(TIMEOUT, node.start().wait()).await.unwrap().unwrap();
        assert_eq!(status.signal(), Some(signal), "{status}: {}", node.log());
    }
}
