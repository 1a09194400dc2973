//! Compares the staleness measurement with its definition, and checks it on examples with known
//! results.

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::internal::consistency::options::Options;
use rashomon_checker::internal::consistency::staleness::staleness;
use rashomon_checker::internal::history::event::EventType;

use crate::consistency::figures::parse;
use crate::consistency::{CASES, random_history};
use crate::scribe::{Op, history};

/// Returns the staleness of `read` by definition, in versions and in nanoseconds.
fn expected_staleness(ops: &[Op], read: &Op) -> Option<(u32, u64)> {
    let written_value = |op: &Op| match op.input.as_list() {
        Some([_, new]) if op.f == "cas" => new.clone(),
        _ => op.input.clone(),
    };
    let writes = || ops.iter().filter(|op| op.f != "read" && op.kind != EventType::Fail);
    let writers: Vec<&Op> = writes().filter(|op| written_value(op) == read.output).collect();
    let end = |op: &Op| if op.kind == EventType::Ok { op.ret } else { u64::MAX };
    let sources = writers.iter().filter(|op| op.call < read.ret).map(|op| end(op));
    let since = match (read.output.is_nil(), writers.len()) {
        (true, _) => sources.max().unwrap_or(0),
        (false, 1) => sources.max()?,
        (false, _) => return None,
    };
    let newer = writes().filter(|op| op.call > since && end(op) < read.call);
    let ends: Vec<u64> = newer.map(end).collect();
    Some((ends.len() as u32, ends.iter().min().map_or(0, |first| read.call - first)))
}

#[test]
fn staleness_matches_the_definition() {
    let (mut fresh, mut stale, mut unjudged) = (0, 0, 0);
    for seed in 0..CASES {
        let (ops, end) = random_history(&mut ChaCha8Rng::seed_from_u64(4 * CASES + seed), false);
        let history = history(&ops, Some(end));
        let found = staleness(&history, &Options::default());
        let mut reads: Vec<&Op> =
            ops.iter().filter(|op| op.f == "read" && op.kind == EventType::Ok).collect();
        reads.sort_by_key(|read| read.call);
        let measured: Vec<_> =
            reads.iter().filter_map(|read| expected_staleness(&ops, read)).collect();
        let expected: Vec<_> =
            measured.iter().copied().filter(|(versions, _)| *versions > 0).collect();
        let actual: Vec<_> = found.stale.iter().map(|it| (it.versions, it.behind_ns)).collect();
        assert_eq!(actual, expected, "seed {seed}: {ops:#?}");
        let counts = (measured.len() as u64, (reads.len() - measured.len()) as u64);
        assert_eq!((found.reads, found.unjudged), counts, "seed {seed}");
        fresh += found.reads - found.stale.len() as u64;
        stale += found.stale.len() as u64;
        unjudged += found.unjudged;
    }
    assert!(fresh.min(stale).min(unjudged) > CASES / 10, "{fresh} {stale} {unjudged}");
}

#[test]
fn a_read_two_versions_behind_is_reported() {
    // An operation is invoked every 100 ns and takes 50 ns.
    let (ops, end) =
        parse("1 n1 write 1\n 1 n1 write 2\n 1 n1 write 3\n 2 n2 read 1\n 2 n2 read 3");
    let found = staleness(&history(&ops, end), &Options::default());
    assert_eq!((found.reads, found.unjudged), (2, 0));
    let [stale] = found.stale[..] else { panic!("{found:?}") };
    assert_eq!((stale.op.0, stale.versions, stale.behind_ns), (3, 2, 150));
}

#[test]
fn only_unambiguous_register_reads_are_measured() {
    let (ops, end) = parse("1 n1 increment 1\n 2 n2 read 0");
    let found = staleness(&history(&ops, end), &Options::default());
    assert_eq!((found.reads, found.unjudged, found.stale.len()), (0, 1, 0));
    // A read of a value that was written twice is not measured either.
    let (ops, end) = parse("1 n1 write 1\n 2 n2 write 1\n 2 n2 read 1");
    let found = staleness(&history(&ops, end), &Options::default());
    assert_eq!((found.reads, found.unjudged), (0, 1));
}
