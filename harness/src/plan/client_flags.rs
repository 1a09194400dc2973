//! The options that change how clients behave.

use std::time::Duration;

use rashomon_checker::verdict::Guarantees;

/// How the clients behave and what they expect, as in the fields of [`Request`](crate::planning::request::Request) with these names.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClientFlags {
    /// The value of `--operation-timeout`.
    pub operation_timeout: Option<Duration>,
    /// The value of `--expect`.
    pub expect: Option<Guarantees>,
    /// Whether `--client-links` is set.
    pub client_links: bool,
    /// Whether `--roam` is set.
    pub roam: bool,
}

impl ClientFlags {
    /// Returns the command-line options, each after a space.
    pub fn arguments(&self) -> String {
        let options = [
            self.operation_timeout
                .map(|time| format!(" --operation-timeout {}ms", time.as_millis())),
            self.expect.as_ref().map(|guarantees| format!(" --expect '{guarantees}'")),
            self.client_links.then(|| " --client-links".into()),
            self.roam.then(|| " --roam".into()),
        ];
        options.into_iter().flatten().collect()
    }
}
