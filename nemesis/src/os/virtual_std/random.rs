//! The seeded random bytes of a thread.

use std::cell::Cell;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

/// The number of streams. Longer requests share the last one.
const STREAMS: usize = 128;

thread_local! {
    static SEED: Cell<Option<u64>> = const { Cell::new(None) };
    /// The number of requests so far, by their length.
    static REQUESTS: [Cell<u32>; STREAMS] = const { [const { Cell::new(0) }; STREAMS] };
}

/// Makes the random bytes of this thread depend only on `seed`.
pub fn set_seed(seed: u64) {
    SEED.set(Some(seed));
    REQUESTS.with(|requests| requests.iter().for_each(|count| count.set(0)));
}

/// Returns the generator for the next request of `length` bytes, if this thread has a seed.
///
/// Some crates make a request only in the first run of a process, as `ahash` does for its keys and
/// `getrandom` for a probe. Each length has its own stream, so that such a request changes no other.
pub(super) fn generator(length: usize) -> Option<ChaCha8Rng> {
    let mut rng = ChaCha8Rng::seed_from_u64(SEED.get()?);
    let stream = length.min(STREAMS - 1);
    let earlier = REQUESTS.with(|all| all[stream].replace(all[stream].get().wrapping_add(1)));
    rng.set_stream((stream as u64) << 32 | u64::from(earlier));
    Some(rng)
}
