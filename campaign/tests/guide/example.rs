//! Runs the example with which `docs/embedded.md` and the front page of the crate begin.

use std::time::Duration;

use crate::failure;

const GUIDE: &str = include_str!("../../../docs/embedded.md");
const FORGETFUL: &str = include_str!("../../../examples/quorum/forgetful.rs");
const DURABLE: &str = include_str!("../../../examples/quorum/durable.rs");
const TEST: &str = include_str!("../../../examples/quorum/test.rs");

mod forgetful {
    include!("../../../examples/quorum/forgetful.rs");

    pub(super) fn test() -> Test<impl Embedded> {
        Test::<Replica>::new()
    }
}

mod durable {
    include!("../../../examples/quorum/durable.rs");
    include!("../../../examples/quorum/test.rs");
}

#[test]
fn the_guide_quotes_the_store_its_test_and_the_fix() {
    assert!(GUIDE.contains(FORGETFUL) && GUIDE.contains(TEST));
    let changes: Vec<_> = FORGETFUL.lines().zip(DURABLE.lines()).filter(|(a, b)| a != b).collect();
    let [(old, new)] = changes[..] else { panic!("{changes:?}") };
    assert_eq!(FORGETFUL.replace(old, new), DURABLE);
    let fix = format!("-{}\n+{}\n", old.trim(), new.trim());
    assert!(GUIDE.contains(&fix), "{fix}");
}

#[test]
fn the_forgetful_store_fails_as_the_guide_shows() {
    assert!(TEST.contains("from_secs(5)") && TEST.contains(".simulated().seeds(1..=20)"));
    let test = forgetful::test().simulated().seeds(1..=20);
    let test = test.time_limit(Duration::from_secs(5)).options("--jobs 1");
    let message = failure(test);
    assert!(message.starts_with("VIOLATION in quorum"), "{message}");
    // The times depend on how far a busy machine gets with minimising.
    let is_restart = |line: &&str| !line.trim().starts_with("start");
    let mut restarts = message.lines().filter(is_restart);
    assert!(restarts.any(|line| line.ends_with("started with 0 keys")), "{message}");
    assert!(message.contains("kill"), "{message}");
}
