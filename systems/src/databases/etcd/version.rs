//! Differences between releases of etcd.

use std::path::Path;

use rashomon_nemesis::internal::os::runner;

use super::config::TUNING;
use crate::settings::binary::VERSION_TIMEOUT;

/// Returns whether the etcd binary `program` accepts `flag`. This runs the binary with the flag,
/// because the help text does not list all flags.
pub(super) async fn accepts_flag(program: &Path, flag: &str) -> bool {
    let mut command = tokio::process::Command::new(program);
    runner::run(command.args([flag, "--version"]), VERSION_TIMEOUT).await.is_ok()
}

/// A major and a minor version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Version(pub(super) u32, pub(super) u32);

impl Version {
    /// The first release with the `/v3/` paths. Assumed for a binary that prints no version.
    pub(super) const FIRST_WITH_V3_PATHS: Version = Version(3, 4);
    /// The first release in which a watch can request a progress report.
    pub(super) const FIRST_WITH_PROGRESS_REQUESTS: Version = Version(3, 4);
    /// The first release with a lock service.
    pub(super) const FIRST_WITH_LOCKS: Version = Version(3, 2);
    /// The first release in which a client can transfer the leadership.
    pub(super) const FIRST_WITH_LEADER_TRANSFER: Version = Version(3, 3);

    pub(super) fn of(program: &Path) -> Self {
        let release = TUNING.release_of(program);
        release.map_or(Self::FIRST_WITH_V3_PATHS, |(major, minor)| Version(major, minor))
    }

    /// Returns the URL path that this release uses for the API endpoint `/v3/{path}`.
    pub(super) fn path(self, path: &str) -> String {
        match path {
            _ if self >= Self::FIRST_WITH_V3_PATHS => format!("/v3/{path}"),
            "lease/revoke" => "/v3alpha/kv/lease/revoke".into(),
            _ if self == Version(3, 3) => format!("/v3beta/{path}"),
            _ => format!("/v3alpha/{path}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn api_paths_depend_on_the_etcd_release() {
        for (version, path, expected) in [
            (Version(3, 1), "kv/put", "/v3alpha/kv/put"),
            (Version(3, 3), "kv/put", "/v3beta/kv/put"),
            (Version(3, 3), "lease/revoke", "/v3alpha/kv/lease/revoke"),
            (Version(3, 10), "lease/revoke", "/v3/lease/revoke"),
        ] {
            assert_eq!(version.path(path), expected);
        }
    }
}
