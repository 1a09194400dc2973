//! Runs the assertions of the fuzz targets on seeded input: random bytes, and mutated histories.

use arbitrary::Unstructured;
use rand::{Rng, RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Format;
use rashomon_checker::internal::history::event::Event;
use rashomon_checker::internal::history::read::read_bytes;

use crate::attack::{attack_engines, attack_readers, attack_writers, small_history, written};
use crate::thorough::cases;

fn random_bytes(rng: &mut impl Rng, max_len: usize) -> Vec<u8> {
    let mut bytes = vec![0; rng.random_range(0..max_len)];
    rng.fill(&mut bytes[..]);
    bytes
}

/// Returns a copy of `bytes` with a few bytes changed, removed, inserted or repeated.
fn mutated(bytes: &[u8], rng: &mut impl Rng) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    for _ in 0..rng.random_range(1..4) {
        let at = rng.random_range(0..=bytes.len());
        let end = rng.random_range(at..=bytes.len().min(at + 40));
        match rng.random_range(0..5) {
            0 => bytes.insert(at, rng.random()),
            1 => bytes.insert(at, *b"{}[]()\"\\:;#, \n\0-9e."[..].get(end % 19).unwrap_or(&b'x')),
            2 => drop(bytes.drain(at..end)),
            3 => bytes.extend_from_within(at..end),
            _ => bytes[at..end].iter_mut().take(2).for_each(|byte| *byte ^= 1 << (end % 8)),
        }
    }
    bytes
}

/// Returns the events of a small random history.
fn random_events(rng: &mut impl Rng) -> Vec<Event> {
    loop {
        let bytes = random_bytes(rng, 200);
        if let Ok((_, events)) = small_history(&mut Unstructured::new(&bytes)) {
            return events;
        }
    }
}

#[test]
#[ignore = "gate"]
fn readers_handle_random_and_mutated_input() {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let mut histories = 0;
    const CASES: u64 = cases(3_000);
    for _ in 0..CASES {
        attack_readers(&random_bytes(&mut rng, 200));
        let format = [Format::Jsonl, Format::Json, Format::Edn, Format::Rash];
        let format = format[rng.random_range(0..format.len())];
        let bytes = mutated(&written(&random_events(&mut rng), format), &mut rng);
        attack_readers(&bytes);
        histories += u64::from(read_bytes(&bytes, "h", None).is_ok());
    }
    assert!(
        (CASES / 20..CASES - CASES / 20).contains(&histories),
        "{histories} mutated inputs are still valid histories"
    );
}

#[test]
#[ignore = "slow tier"]
fn readers_handle_mutated_recorded_histories() {
    let Some(directory) = rashomon_prerequisite::recorded_data("RASHOMON_HISTORIES") else {
        return;
    };
    let index = crate::recorded::index(&directory);
    let mut rng = ChaCha8Rng::seed_from_u64(2);
    for line in index.lines().skip(1) {
        let file = line.split('\t').next().expect("a file");
        let bytes = std::fs::read(directory.join(file)).expect(file);
        // The first 4,000 bytes are enough to contain every kind of line.
        let bytes = &bytes[..bytes.len().min(4_000)];
        (0..3).for_each(|_| attack_readers(&mutated(bytes, &mut rng)));
    }
}

#[test]
#[ignore = "gate"]
fn random_events_round_trip() {
    let mut rng = ChaCha8Rng::seed_from_u64(3);
    (0..cases(20_000)).for_each(|_| attack_writers(&random_bytes(&mut rng, 400)));
}

#[test]
#[ignore = "gate"]
fn engines_agree_on_random_histories() {
    let mut rng = ChaCha8Rng::seed_from_u64(4);
    let mut verdicts = [0, 0];
    const CASES: u64 = cases(20_000);
    for _ in 0..CASES {
        if let Some(is_linearizable) = attack_engines(&random_bytes(&mut rng, 120)) {
            verdicts[usize::from(is_linearizable)] += 1;
        }
    }
    assert!(verdicts.iter().all(|&count| count > CASES / 10), "one-sided: {verdicts:?}");
}
