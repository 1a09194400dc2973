//! Settings that make a database or its clients take code paths that the defaults rarely reach. None of them changes
//! what the database guarantees.

use std::hash::{BuildHasher, RandomState};

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use rashomon_harness::plan::Plan;

use crate::program::CommonSettings;

/// The size of a value with [`Stress::Values`], in bytes.
const LARGE_VALUE_BYTES: usize = 8 * 1024;

/// A stress setting, which exercises rarely used code paths of a database. All are off by default.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stress {
    /// Servers take snapshots and rotate their logs often.
    Snapshots,
    /// Clients pad values to [`LARGE_VALUE_BYTES`] bytes.
    Values,
    /// SQL clients choose the form of each transaction's statements at random.
    Statements,
    /// SQL clients reconnect after a few transactions.
    Connections,
    /// Long-lived etcd watches request a progress notification as soon as they start.
    Progress,
}

impl Stress {
    /// Returns the setting as it is written on the command line, such as `snapshots=frequent`.
    pub(crate) fn setting(self) -> &'static str {
        match self {
            Stress::Snapshots => "snapshots=frequent",
            Stress::Values => "values=large",
            Stress::Statements => "statements=varied",
            Stress::Connections => "connections=short",
            Stress::Progress => "progress=requested",
        }
    }
}

/// Returns variants of the store specification `name`, such as `etcd:values=large`. There is one
/// variant for each of `settings` that `name` lacks, and one with all of them.
pub(crate) fn variants(name: &str, settings: &[&str]) -> Vec<String> {
    let present: Vec<&str> = crate::program::settings(name).collect();
    let missing: Vec<&str> = settings.iter().copied().filter(|it| !present.contains(it)).collect();
    let all = (missing.len() > 1).then(|| missing.join(","));
    let separator = if present.is_empty() { ':' } else { ',' };
    let additions = missing.iter().copied().chain(all.as_deref());
    additions.map(|addition| format!("{name}{separator}{addition}")).collect()
}

/// Returns the size to which written values are padded, in bytes. The workload's `value-size`
/// option takes precedence over [`Stress::Values`].
pub(crate) fn value_size(common: &CommonSettings, plan: &Plan) -> usize {
    plan.workload.value_size().unwrap_or(if common.has_stress(Stress::Values) {
        LARGE_VALUE_BYTES
    } else {
        0
    })
}

/// Pads `json` to `size` bytes with spaces, which parsers skip. Empty input represents a missing
/// value, and stays empty.
pub(crate) fn pad_with_spaces(json: &[u8], size: usize) -> Vec<u8> {
    let mut padded = json.to_vec();
    if !json.is_empty() {
        padded.resize(json.len().max(size), b' ');
    }
    padded
}

/// Returns a random number generator for a client. It is not derived from the run's seed, because
/// the client's choices depend on timing anyway.
pub(crate) fn rng() -> ChaCha8Rng {
    ChaCha8Rng::seed_from_u64(RandomState::new().hash_one(()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variants_add_the_missing_settings() {
        assert_eq!(variants("a", &["b=1", "c=2"]), ["a:b=1", "a:c=2", "a:b=1,c=2"]);
        assert_eq!(variants("a:c=2", &["b=1", "c=2"]), ["a:c=2,b=1"]);
    }

    #[test]
    fn stress_variants_keep_the_guarantees_unless_they_change_the_isolation_level() {
        let names = "etcd nats postgres patroni galera rabbitmq redis redis-cluster zookeeper";
        for name in names.split(' ') {
            let system = crate::find(name).unwrap();
            let (nodes, variants) = (system.nodes().1, system.stress_variants());
            assert!(!variants.is_empty(), "{name}");
            for variant in variants {
                let profile = crate::find(&variant).unwrap().profile(nodes).unwrap();
                let is_same = profile.guarantees == system.profile(nodes).unwrap().guarantees;
                assert_eq!(is_same, !variant.contains("isolation="), "{variant}");
                assert_eq!(profile.name, variant);
            }
        }
        assert!(crate::find("etcd:statements=varied").is_err());
    }

    #[test]
    fn padding_keeps_the_value() {
        assert_eq!((pad_with_spaces(b"57", 9).len(), pad_with_spaces(b"", 9).len()), (9, 0));
        assert_eq!(serde_json::from_slice::<u8>(&pad_with_spaces(b"57", 9)).unwrap(), 57);
    }
}
