//! Differences between releases of etcd.

use std::path::Path;

use crate::program::VERSION_TIMEOUT;
use crate::tool;

/// Runs `program` with `flags` and `--version`, and parses the output. Returns `None` if a flag is
/// rejected.
async fn printed_version(program: &Path, flags: &[&str]) -> Option<Version> {
    let mut command = tokio::process::Command::new(program);
    let output = tool::run(command.args(flags).arg("--version"), VERSION_TIMEOUT).await.ok()?;
    Version::parse(&String::from_utf8_lossy(&output))
}

/// Returns whether the etcd binary `program` accepts `flag`. This runs the binary with the flag,
/// because the help text does not list all flags.
pub(super) async fn accepts_flag(program: &Path, flag: &str) -> bool {
    printed_version(program, &[flag]).await.is_some()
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

    pub(super) async fn of(program: &Path) -> Self {
        printed_version(program, &[]).await.unwrap_or(Self::FIRST_WITH_V3_PATHS)
    }

    fn parse(output: &str) -> Option<Self> {
        let text = output.lines().find_map(|line| line.strip_prefix("etcd Version: "))?;
        let mut numbers = text.split('.').map(|number| number.parse().ok());
        Some(Version(numbers.next()??, numbers.next()??))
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
            ("3.1.12", "kv/put", "/v3alpha/kv/put"),
            ("3.3.6", "kv/put", "/v3beta/kv/put"),
            ("3.3.6", "lease/revoke", "/v3alpha/kv/lease/revoke"),
            ("3.10.0-rc.1", "lease/revoke", "/v3/lease/revoke"),
        ] {
            let version = Version::parse(&format!("etcd Version: {version}\nGit SHA: 1\n"));
            assert_eq!(version.unwrap().path(path), expected);
        }
        assert_eq!(Version::parse("usage: etcd"), None);
    }
}
