//! Selects the fault kinds of a simulated run.
//!
//! The kinds are the same as in live runs. Partitions, kills and membership changes are steps of a
//! schedule. The others are part of the [`Environment`](super::Environment), which applies
//! throughout the run.

use std::collections::BTreeSet;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_harness::system::Profile;
use rashomon_nemesis::{FaultKind, FaultKinds};

/// The fault kinds that a seed chooses from. Their order determines which random number each one
/// gets. Graceful restarts are omitted, because a kill loses at least as much state.
const SIMULATED_KINDS: [FaultKind; 8] = [
    FaultKind::Partition,
    FaultKind::Kill,
    FaultKind::Pause,
    FaultKind::Link,
    FaultKind::Disk,
    FaultKind::Clock,
    FaultKind::Cpu,
    FaultKind::Membership,
];

/// Returns the members of `kinds` that are simulated, in the order of [`SIMULATED_KINDS`].
fn simulated_kinds(kinds: &FaultKinds) -> Vec<FaultKind> {
    SIMULATED_KINDS.into_iter().filter(|kind| kinds.0.contains(kind)).collect()
}

/// Returns a random subset of the simulated `kinds`: all of them with probability 1/4, otherwise a
/// uniformly random non-empty subset.
pub(crate) fn random_kinds(kinds: &FaultKinds, rng: &mut ChaCha8Rng) -> FaultKinds {
    let kinds = simulated_kinds(kinds);
    if kinds.is_empty() || rng.random_range(0..4) == 0 {
        return FaultKinds(kinds.into_iter().collect());
    }
    loop {
        let chosen: BTreeSet<FaultKind> =
            kinds.iter().copied().filter(|_| rng.random_bool(0.5)).collect();
        if !chosen.is_empty() {
            return FaultKinds(chosen);
        }
    }
}

/// Validates the requested fault kinds for a simulated run of `profile`. A request for all kinds is
/// reduced to the supported ones.
///
/// # Errors
/// If an unsupported kind was requested by name.
pub fn supported_kinds(requested: FaultKinds, profile: &Profile) -> Result<FaultKinds, String> {
    let name = &profile.name;
    let is_unsupported = |kind: &FaultKind| {
        let is_missing = match kind {
            FaultKind::Partition => !profile.faults.0.contains(kind),
            FaultKind::Membership => !profile.changes_members,
            kind => !SIMULATED_KINDS.contains(kind),
        };
        is_missing && (*kind != FaultKind::Restart || requested.0.len() < FaultKind::ALL.len())
    };
    match requested.0.iter().find(|kind| is_unsupported(kind)) {
        None => Ok(requested),
        Some(kind) if requested.0.len() < FaultKind::ALL.len() => {
            Err(format!("{name} does not support {kind} faults in the simulator"))
        }
        Some(_) => {
            let is_supported =
                |kind: &FaultKind| !is_unsupported(kind) && SIMULATED_KINDS.contains(kind);
            Ok(FaultKinds(requested.0.iter().copied().filter(is_supported).collect()))
        }
    }
}

/// Returns every kind of fault that a seed can choose for `profile`.
pub fn simulated_kinds_of(profile: &Profile) -> FaultKinds {
    let supported = supported_kinds(FaultKinds(FaultKind::ALL.into()), profile).unwrap_or_default();
    FaultKinds(simulated_kinds(&supported).into_iter().collect())
}

/// Returns the members of `kinds` that the generated schedule injects: partitions and kills.
pub(crate) fn scheduled_kinds(kinds: &FaultKinds) -> FaultKinds {
    let is_scheduled = |kind: &FaultKind| matches!(kind, FaultKind::Partition | FaultKind::Kill);
    FaultKinds(kinds.0.iter().copied().filter(is_scheduled).collect())
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rashomon_builtin::profile::profile;
    use rashomon_nemesis::FaultKinds;

    use super::*;

    fn kinds(text: &str) -> FaultKinds {
        text.parse().expect("valid fault kinds")
    }

    #[test]
    fn unsupported_kinds_are_dropped_from_all_and_rejected_by_name() {
        let supported_kinds = |text, store: &str| {
            let store = store.parse().expect(store);
            let profile = profile(store, 1).expect("the store supports one node");
            supported_kinds(kinds(text), &profile).map(|kinds| kinds.to_string())
        };
        assert_eq!(supported_kinds("all", "raft"), Ok("all".into()));
        assert_eq!(supported_kinds("all", "single"), Ok("kill,pause,clock,disk,link,cpu".into()));
        assert_eq!(supported_kinds("kill", "single"), Ok("kill".into()));
        let error = supported_kinds("kill,partition", "single").unwrap_err();
        assert!(error.contains("single") && error.contains("partition"), "{error}");
        assert!(
            supported_kinds("membership", "single").is_err()
                && supported_kinds("restart", "raft").is_err()
        );
    }

    #[test]
    fn every_non_empty_subset_is_generated() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let three = kinds("partition,kill,disk");
        let chosen: BTreeSet<String> =
            (0..200).map(|_| random_kinds(&three, &mut rng).to_string()).collect();
        assert_eq!(chosen.len(), 7, "{chosen:?}");
        assert!(!chosen.contains("none"));
        assert_eq!(random_kinds(&FaultKinds::default(), &mut rng), FaultKinds::default());
    }
}
