//! Tests of schedule mutation.

#![allow(deprecated, reason = "the deprecated `Breeder` must keep working")]

use std::time::Duration;

use proptest::collection::vec;
use proptest::prelude::*;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::{Breeder, FaultKind, Schedule, Step};

use crate::language::check_round_trip;
use crate::language::strategies::{SIZE, schedule};

fn breeder() -> impl Strategy<Value = Breeder> {
    let kinds = vec(prop::sample::select(&FaultKind::ALL[..]), 0..4);
    let times = (0u64..20_000, 0u64..20_000);
    (kinds, any::<bool>(), any::<bool>(), times).prop_map(|(kinds, orders, leads, times)| {
        let (from, length) = times;
        let (from, end) = (Duration::from_millis(from), Duration::from_millis(from + length));
        Breeder { kinds, orders, nodes: SIZE, leads, from, end }
    })
}

/// Checks that a mutated schedule is valid, round-trips, ends in time and keeps its parent's
/// prefix.
fn check_mutation(child: &Schedule, parent: &Schedule, by: &Breeder) -> Result<(), TestCaseError> {
    check_round_trip(child)?;
    prop_assert_eq!(child.check(SIZE), Ok(()));
    prop_assert_eq!(child.seed(), parent.seed());
    prop_assert!(child.steps().iter().all(|step| step.at <= by.end), "{}", child);
    let before = |schedule: &Schedule| -> Vec<Step> {
        schedule.steps().iter().filter(|step| step.at < by.from).cloned().collect()
    };
    prop_assert_eq!(before(child), before(parent));
    Ok(())
}

proptest! {
    #[test]
    fn mutated_schedules_are_valid_and_deterministic(
        parent in schedule(),
        other in schedule(),
        breeder in breeder(),
        moment in 0u64..20_000,
        seed: u64,
    ) {
        let (parent, other) = (parent.without_unknown_nodes(SIZE), other.without_unknown_nodes(SIZE));
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        check_mutation(&breeder.cut(&parent), &parent, &breeder)?;
        check_mutation(&breeder.mutate(&parent, &mut rng), &parent, &breeder)?;
        let again = &mut ChaCha8Rng::seed_from_u64(seed);
        prop_assert_eq!(
            breeder.mutate(&parent, again),
            breeder.mutate(&parent, &mut ChaCha8Rng::seed_from_u64(seed))
        );
        let spliced = breeder.splice(&parent, &other, Duration::from_millis(moment));
        check_mutation(&spliced, &parent, &breeder)?;
    }
}
