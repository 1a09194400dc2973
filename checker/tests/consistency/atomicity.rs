//! Compares the k-atomicity and Δ-atomicity measurements with their definitions.

use rashomon_checker::internal::consistency::hierarchy::atomicity::atomicity;
use rashomon_checker::internal::consistency::options::Options;

use crate::consistency::figures::parse;
use crate::consistency::hierarchy::atomicity::compare_all;
use crate::scribe::history;
use crate::thorough::cases;

/// Number of random histories, each with at most seven reads and writes.
const HISTORIES: u64 = cases(60_000);

#[test]
#[ignore = "gate"]
fn k_and_delta_are_as_defined() {
    let counts = compare_all(0..HISTORIES);
    let [known, stale, none, bounded] = counts;
    assert!(known.min(stale).min(none) > HISTORIES / 40, "{counts:?}");
    assert!(bounded < known / 50, "{counts:?}");
}

#[test]
fn k_and_delta_measure_stale_reads() {
    // An operation is invoked every 100 ns and takes 50 ns.
    let measure = |text: &str| {
        let (ops, end) = parse(text);
        let found = atomicity(&history(&ops, end), &Options::default());
        (found.k.at_least, found.k.at_most, found.delta_ns)
    };
    assert_eq!(measure("1 n1 write 1\n 2 n2 read 1"), (1, Some(1), Some(0)));
    // The second write completes at 250 ns. The read is invoked at 300 ns, or at 400 ns after a
    // third write.
    assert_eq!(measure("1 n1 write 1\n 1 n1 write 2\n 2 n2 read 1"), (2, Some(2), Some(50)));
    let worse = "1 n1 write 1\n 1 n1 write 2\n 1 n1 write 3\n 2 n2 read 1";
    assert_eq!(measure(worse), (3, Some(3), Some(150)));
    // Each key is measured separately, and the worst result is reported.
    let keys = "1 n1 write x 1\n 1 n1 write x 2\n 1 n1 write y 1\n 1 n1 write y 2\n 2 n2 read x 1\n 2 n2 read y 2";
    assert_eq!(measure(keys), (2, Some(2), Some(250)));
    assert_eq!(measure("1 n1 write 1\n 2 n2 read 7"), (1, None, None), "from nowhere");
    assert_eq!(measure("2 n2 read 1\n 1 n1 write 1"), (2, None, None), "from the future");
    assert_eq!(
        measure("1 n1 write 1\n 2 n2 write 1\n 2 n2 read 1"),
        (1, None, None),
        "written twice"
    );
    assert_eq!(
        measure("1 n1 write 1\n 1 n1 write 2\n 1 n1 cas [1,3]"),
        (2, None, None),
        "replaced"
    );
    let replaced = "1 n1 write 1\n 1 n1 write 2\n 1 n1 cas [2,3]\n 2 n2 read 1";
    assert_eq!(measure(replaced), (3, None, Some(150)), "two writes behind");
}
