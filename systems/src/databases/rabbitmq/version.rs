//! Differences between releases of RabbitMQ.

use std::path::Path;

/// A major and a minor version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Version(pub(super) u32, pub(super) u32);

impl Version {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let mut numbers = text.split('.').map(|number| number.parse().ok());
        Some(Version(numbers.next()??, numbers.next()??))
    }

    /// Returns the version of the RabbitMQ release that contains the script `server`, from the file
    /// names of its plugins. Returns `None` if `server` is a wrapper script outside a release.
    pub(super) fn installed(server: &Path) -> Option<Self> {
        let plugins = server.canonicalize().ok()?.ancestors().nth(2)?.join("plugins");
        let mut names = plugins.read_dir().ok()?.flatten().map(|entry| entry.file_name());
        names.find_map(|name| Self::parse(name.to_str()?.strip_prefix("rabbit_common-")?))
    }

    /// Returns why this release cannot be tested with the chosen kind of queue, if it cannot.
    pub(super) fn unsupported_reason(self, is_mirrored: bool) -> Option<String> {
        let reason = if self < Version(3, 8) {
            "is too old to be tested; use 3.8 or newer"
        } else if is_mirrored && self >= Version(4, 0) {
            "has no mirrored queues; use queue=quorum, or 3.13 or older"
        } else {
            return None;
        };
        Some(format!("RabbitMQ {}.{} {reason}", self.0, self.1))
    }

    /// Whether quorum queues drop a message after 20 deliveries, unless `x-delivery-limit` is -1
    /// (<https://www.rabbitmq.com/docs/quorum-queues>). Older releases have no limit by default.
    pub(super) fn limits_deliveries(self) -> bool {
        self >= Version(4, 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn features_depend_on_the_release() {
        for (text, quorum, mirrored, limit) in [
            ("3.6.15.ez", false, false, false),
            ("3.8.12.ez", true, true, false),
            ("3.13.7", true, true, false),
            ("4.0.5", true, false, true),
        ] {
            let release = tempfile::tempdir().unwrap();
            for dir in ["sbin/rabbitmq-server", &format!("plugins/rabbit_common-{text}")] {
                std::fs::create_dir_all(release.path().join(dir)).unwrap();
            }
            let version = Version::installed(&release.path().join("sbin/rabbitmq-server")).unwrap();
            let works =
                [false, true].map(|is_mirrored| version.unsupported_reason(is_mirrored).is_none());
            assert_eq!((works, version.limits_deliveries()), ([quorum, mirrored], limit), "{text}");
        }
    }
}
