//! Tests that a run ends as soon as its history cannot be written, instead of losing operations.

use std::collections::BTreeSet;
use std::error::Error;
use std::future::pending;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::time::SystemTime;

use rashomon_nemesis::{Action, Node};

use super::*;
use crate::directory::run_dir::RunDir;
use crate::operation::{Answer, Operation};
use crate::plan::Plan;
use crate::plan::profile::Profile;
use crate::run::history_file::recorder::Recorder;
use crate::run::live;
use crate::run::live::{Tally, Watcher};
use crate::system::{Applied, BoxFuture, Client, Cluster, System, SystemError, Unsettled};

/// A system that never responds to an operation, so its runs never end on their own.
struct UnresponsiveSystem;

impl System for UnresponsiveSystem {
    fn name(&self) -> String {
        "silent".into()
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        (1..=3, 3)
    }

    fn profile(&self, _: u16) -> Result<Profile, crate::system::Unsuitable> {
        Ok(profile())
    }

    fn start<'a>(
        &'a self,
        _: &'a Plan,
        _: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>> {
        Box::pin(async { Ok(Box::new(UnresponsiveSystem) as Box<dyn Cluster>) })
    }
}

impl Cluster for UnresponsiveSystem {
    fn client(&self, _: u16, _: u64) -> Result<Box<dyn Client>, SystemError> {
        Ok(Box::new(UnresponsiveSystem))
    }

    fn apply<'a>(
        &'a mut self,
        _: &'a Action,
        _: Option<u64>,
        _: &'a [u64],
    ) -> BoxFuture<'a, Result<Applied, SystemError>> {
        Box::pin(async { Ok(Applied::default()) })
    }

    fn took_effect(&self, _: Vec<u64>) -> BoxFuture<'_, Vec<u64>> {
        Box::pin(async { Vec::new() })
    }

    fn settled<'a>(&'a self, _: &'a BTreeSet<Node>) -> BoxFuture<'a, Result<(), Unsettled>> {
        Box::pin(async { Ok(()) })
    }

    fn stop(self: Box<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async {})
    }
}

impl Client for UnresponsiveSystem {
    fn home(&self) -> Node {
        Node(1)
    }

    fn renew(&mut self, _: u64) {}

    fn perform<'a>(&'a mut self, _: &'a Operation) -> BoxFuture<'a, Answer> {
        Box::pin(pending())
    }
}

impl Watcher for UnresponsiveSystem {
    fn say(&self, _: Duration, _: &str) {}
}

/// Formats an error with its causes, as commands print it.
fn error_chain(error: &dyn Error) -> String {
    let cause = error.source().map(error_chain).unwrap_or_default();
    format!("{error}\n{cause}")
}

#[tokio::test]
async fn a_run_ends_when_the_disk_is_full() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let directory =
        RunDir::create(parent.path(), "full", SystemTime::UNIX_EPOCH).expect("a run directory");
    std::os::unix::fs::symlink("/dev/full", directory.history()).expect("a link");
    let (_stop, stopped) = tokio::sync::watch::channel(false);
    let (plan, tally) = (plan(""), Arc::new(Tally::default()));
    let run =
        live::run(&UnresponsiveSystem, &plan, &directory, &UnresponsiveSystem, tally, stopped);
    // The timeout expires only if the run hangs.
    let ended = tokio::time::timeout(Duration::from_secs(60), run).await.expect("the run ends");
    let message = error_chain(&ended.expect_err("nothing can be written"));
    let file = directory.history().display().to_string();
    assert!(message.starts_with(&format!("cannot write the history {file}\n")), "{message}");
    assert!(message.contains("No space left on device"), "{message}");
}

#[test]
fn every_call_to_finish_returns_the_write_error() {
    let recorder = Recorder::create(Path::new("/dev/full"), false).expect("/dev/full exists");
    recorder.record(fault_log::final_reads());
    for _ in 0..2 {
        let lost = recorder.finish().expect_err("nothing can be written");
        assert!(error_chain(&lost).contains("No space left on device"));
    }
}

#[test]
fn error_names_the_history_file_that_cannot_be_created() {
    let lost = Recorder::create(Path::new("/nowhere/history.jsonl"), false)
        .expect_err("the directory does not exist");
    assert_eq!(lost.to_string(), "cannot write the history /nowhere/history.jsonl");
}
