//! Lists the histories that Porcupine and Knossos have recorded, which are not in this repository.
//!
//! `RASHOMON_HISTORIES` names a directory with plain checkouts of both, as `porcupine` and `knossos`.
//! `recorded.tsv` has a row for each history: path, format, model, expected verdict, number of
//! operations and, for some, the 0-based index of the first event that cannot be linearized.
//!
//! The verdicts are those that the projects' own tests expect: `porcupine_test.go` of
//! <https://github.com/anishathalye/porcupine> at commit 55508eb, and the directories `good` and
//! `bad` of <https://github.com/jepsen-io/knossos> at commit 9b2c79e. Neither project tests
//! `etcd_095.log` or `hazelcast.edn`, so those are left out.

use std::fs;
use std::path::Path;

/// Returns the index of `directory`: its own `index.tsv` in the same format, or else `recorded.tsv`.
pub(crate) fn index(directory: &Path) -> String {
    match fs::read_to_string(directory.join("index.tsv")) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            include_str!("recorded.tsv").to_owned()
        }
        own => own.expect("index.tsv is readable"),
    }
}
