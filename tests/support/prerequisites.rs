//! Ties a test's prerequisites to its directory.
//!
//! A test cannot forget the common ones, even on a machine that has them: unless it declares them,
//! its commands find a stand-in from `undeclared/`, which fails the test.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{env, fs, thread};

use super::{Need, TestDir};

/// The needs that have a stand-in, each with the program that gives it away.
const STAND_INS: [(Need, &str); 3] =
    [(Need::Sandbox, "unshare"), (Need::Python, "python3"), (Need::Images, "skopeo")];
/// The variable that names the file in which a stand-in complains, and the name of that file.
pub(super) const COMPLAINT: &str = "UNDECLARED_NEED";
const DATABASES: [&str; 8] =
    ["etcd", "galera", "nats", "patroni", "postgres", "rabbitmq", "redis", "zookeeper"];

/// Returns the server that a store such as `redis-cluster:wait=1` needs, if any.
pub(super) fn database_of(store: &str) -> Option<Need> {
    let adapter = store.split([':', '-']).next()?;
    DATABASES.into_iter().find(|name| *name == adapter).map(Need::Database)
}

impl TestDir {
    /// Creates a directory for a test with these `needs`. If the machine lacks one, reports the test
    /// as `NOT TESTED` and returns `None`.
    #[track_caller]
    pub(crate) fn with(needs: &[Need]) -> Option<Self> {
        let directory = tempfile::tempdir().expect("a temporary directory");
        rashomon_prerequisite::has(needs).then(|| TestDir { directory, needs: needs.to_vec() })
    }

    /// Like [`Self::with`], for a test of the built-in adapter that `store` names.
    #[track_caller]
    pub(crate) fn for_database(store: &str) -> Option<Self> {
        Self::with(&[Need::Sandbox, database_of(store).expect("a built-in adapter")])
    }

    /// Creates another directory with the same needs.
    pub(crate) fn sibling(&self) -> Self {
        Self::with(&self.needs).expect("the needs are met")
    }

    /// Returns the path of the Python interpreter.
    #[track_caller]
    pub(crate) fn python(&self) -> String {
        self.assert_declared(Need::Python);
        Need::Python.probe().expect("the need is met")
    }

    #[track_caller]
    pub(super) fn assert_declared(&self, need: Need) {
        assert!(self.needs.contains(&need), "the test must declare Need::{need:?}");
    }

    /// Returns the `PATH` of this test's commands.
    pub(crate) fn search_path(&self) -> OsString {
        let inherited = env::var_os("PATH").unwrap_or_default();
        let mut directories: Vec<PathBuf> = env::split_paths(&inherited).collect();
        if self.needs.contains(&Need::Python)
            && let Some(directory) = Path::new(&self.python()).parent()
            && !directories.iter().any(|listed| listed == directory)
        {
            directories.insert(0, directory.to_owned());
        }
        let stand_ins = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/support/undeclared");
        for (_, program) in STAND_INS.iter().filter(|(need, _)| !self.needs.contains(need)) {
            directories.insert(0, stand_ins.join(program));
        }
        env::join_paths(directories).expect("no directory name contains a colon")
    }
}

impl Drop for TestDir {
    fn drop(&mut self) {
        if let Ok(complaint) = fs::read_to_string(self.path().join(COMPLAINT)) {
            eprint!("{complaint}");
            assert!(thread::panicking(), "{complaint}");
        }
    }
}
