//! Settings that make a database or its clients take code paths that the defaults rarely reach. None of them changes
//! what the database guarantees.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, RandomState};

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use rashomon_harness::plan::Plan;

use crate::settings::binary::CommonSettings;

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
    let present: Vec<&str> = crate::settings::binary::settings(name).collect();
    let missing: Vec<&str> = settings.iter().copied().filter(|it| !present.contains(it)).collect();
    let all = (missing.len() > 1).then(|| missing.join(","));
    let separator = if present.is_empty() { ':' } else { ',' };
    let additions = missing.iter().copied().chain(all.as_deref());
    additions.map(|addition| format!("{name}{separator}{addition}")).collect()
}

/// The size to which clients pad the values that they write.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Padding {
    bytes: usize,
    /// Whether `bytes` is only the largest size. Each order of magnitude is then equally likely.
    varies: bool,
}

impl Padding {
    /// Returns the padding of a run. The workload's `value-size` option takes precedence over
    /// `max-value-size`, and that over [`Stress::Values`].
    pub(crate) fn of(common: &CommonSettings, plan: &Plan) -> Self {
        let fixed = |bytes| Padding { bytes, varies: false };
        match (plan.workload.value_size(), common.chosen.number("max-value-size")) {
            (Some(bytes), _) => fixed(bytes),
            (None, Some(bytes)) => Padding { bytes: bytes as usize, varies: true },
            _ if common.has_stress(Stress::Values) => fixed(LARGE_VALUE_BYTES),
            _ => Padding::default(),
        }
    }

    /// Pads `json` with spaces, which parsers skip. Equal values get equal sizes, so that a server
    /// can compare them. Empty input represents a missing value, and stays empty.
    pub(crate) fn apply(self, json: &[u8]) -> Vec<u8> {
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(json);
        let size = match self.varies {
            true => (self.bytes as f64).powf(hash as f64 / u64::MAX as f64) as usize,
            false => self.bytes,
        };
        let mut padded = json.to_vec();
        if !json.is_empty() {
            padded.resize(json.len().max(size), b' ');
        }
        padded
    }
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
    #[cfg(feature = "databases")]
    fn stress_variants_keep_the_guarantees_unless_they_change_the_isolation_level() {
        let names = "etcd nats postgres patroni galera rabbitmq redis redis-cluster zookeeper";
        for name in names.split(' ') {
            let system = crate::registry::find(name).unwrap();
            let (nodes, variants) = (system.nodes().1, system.hunt_options().stress_variants);
            assert!(!variants.is_empty(), "{name}");
            for variant in variants {
                let profile = crate::registry::find(&variant).unwrap().profile(nodes).unwrap();
                let is_same = profile.guarantees == system.profile(nodes).unwrap().guarantees;
                assert_eq!(is_same, !variant.contains("isolation="), "{variant}");
                assert_eq!(profile.name, variant);
            }
        }
        assert!(crate::registry::find("etcd:statements=varied").is_err());
    }

    #[test]
    fn padding_keeps_the_value() {
        let fixed = Padding { bytes: 9, varies: false };
        assert_eq!((fixed.apply(b"57").len(), fixed.apply(b"").len()), (9, 0));
        let (varied, mut magnitudes) = (Padding { bytes: 9_999, varies: true }, [0; 4]);
        for value in 0..400 {
            let json = value.to_string().into_bytes();
            let padded = varied.apply(&json);
            assert_eq!(serde_json::from_slice::<u32>(&padded).unwrap(), value);
            assert_eq!(padded, varied.apply(&json));
            magnitudes[padded.len().ilog10() as usize] += 1;
        }
        assert!(magnitudes.iter().all(|count| *count > 50), "{magnitudes:?}");
    }
}
