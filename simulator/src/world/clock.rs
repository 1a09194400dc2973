//! Simulated node clocks. Each is monotonic and has its own offset and rate, which may change.

use std::time::Duration;

use rashomon_stores::replica::Time;

/// A node's clock. At virtual time `since` it showed `reading`. From then on it runs `ppm` parts
/// per million faster than virtual time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    since: u64,
    reading: u64,
    ppm: i64,
}

const MILLION: i128 = 1_000_000;

impl Clock {
    /// Creates a clock that reads `offset` nanoseconds at time zero and runs `ppm` parts per
    /// million fast.
    pub(crate) fn new(offset: u64, ppm: i64) -> Self {
        Clock { since: 0, reading: offset, ppm }
    }

    /// Sets the reading of a clock that has not yet run.
    pub(crate) fn set_offset(&mut self, offset: u64) {
        self.reading = offset;
    }

    /// Returns the reading at virtual time `time`, which must not precede the clock's last change.
    pub(crate) fn read(self, time: u64) -> Time {
        Duration::from_nanos(self.reading_ns(time))
    }

    fn reading_ns(self, time: u64) -> u64 {
        let elapsed = time - self.since;
        // Even a slow clock never goes backwards, because `ppm` is above -1,000,000.
        let gained = match (elapsed as i64).checked_mul(self.ppm) {
            Some(product) => product / MILLION as i64,
            // Fall back to 128-bit arithmetic, which is needed only after hours of virtual time.
            None => (i128::from(elapsed) * i128::from(self.ppm) / MILLION) as i64,
        };
        (self.reading + elapsed).wrapping_add_signed(gained)
    }

    /// Returns the earliest virtual time, not before the clock's last change, at which the clock
    /// reads at least `reading`.
    pub(crate) fn time_of(self, reading: Time) -> u64 {
        let remaining = reading.as_nanos() as i128 - i128::from(self.reading);
        let guess = match u64::try_from(remaining * MILLION) {
            Ok(product) => product / (MILLION as i64 + self.ppm) as u64,
            // The reading is in the past or hours away, so use 128-bit signed arithmetic.
            Err(_) => (remaining * MILLION / (MILLION + i128::from(self.ppm))).max(0) as u64,
        };
        // `guess` is off by at most one nanosecond in either direction, so search upwards from just
        // below it.
        let mut time = self.since + guess.saturating_sub(1);
        while self.read(time) < reading {
            time += 1;
        }
        time
    }

    /// Makes the clock jump forward by `by` nanoseconds at time `now`.
    pub(crate) fn jump(&mut self, now: u64, by: u64) {
        self.change_rate(now, self.ppm);
        self.reading += by;
    }

    /// Makes the clock run `ppm` parts per million fast from time `now` on.
    pub(crate) fn change_rate(&mut self, now: u64, ppm: i64) {
        *self = Clock { since: now, reading: self.reading_ns(now), ppm };
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    #[test]
    fn time_of_returns_the_earliest_matching_time() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        for _ in 0..10_000 {
            let ppm = rng.random_range(-500_000..=500_000);
            let mut clock = Clock::new(rng.random_range(0..1 << 40), ppm);
            let changed = rng.random_range(0..2) * rng.random_range(0..1 << 40);
            clock.change_rate(changed, rng.random_range(-500_000..=500_000));
            let reading = clock.read(changed) + Duration::from_nanos(rng.random_range(0..1 << 42));
            let time = clock.time_of(reading);
            assert!(clock.read(time) >= reading);
            assert!(time == changed || clock.read(time - 1) < reading, "{clock:?} {reading:?}");
        }
    }

    #[test]
    fn past_reading_maps_to_the_last_change() {
        let clock = Clock::new(1_000, 0);
        assert_eq!(clock.time_of(Duration::from_nanos(400)), 0);
        assert_eq!(clock.time_of(Duration::from_nanos(1_400)), 400);
    }

    #[test]
    fn clock_is_monotonic_and_jumps_by_the_given_amount() {
        let mut rng = ChaCha8Rng::seed_from_u64(2);
        let (mut clock, mut now) = (Clock::new(5, 0), 0);
        for _ in 0..10_000 {
            let before = clock.read(now);
            match rng.random_range(0..3) {
                0 => {
                    let by = rng.random_range(0..1 << 32);
                    clock.jump(now, by);
                    assert_eq!(clock.read(now), before + Duration::from_nanos(by));
                }
                1 => {
                    clock.change_rate(now, rng.random_range(-999_999..=2_000_000));
                    assert_eq!(clock.read(now), before, "only the rate changes");
                }
                _ => now += rng.random_range(0..1 << 20),
            }
            assert!(clock.read(now) >= before);
        }
    }
}
