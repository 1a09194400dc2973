//! Settings of a store or its clients that a hunt chooses at random for each run.

use std::ops::RangeInclusive;

use rand::seq::IndexedRandom;
use rand::{Rng, RngExt};

/// Share of the runs that change a setting, if it only speeds up the store's timers.
const FAST_TIMER_SHARE: f64 = 0.85;
/// A value is near the minimum of its range if it is at most this many times as large.
const NEAR_MINIMUM_FACTOR: u64 = 3;

/// What a hunt may do to a system, beyond its workloads and faults.
#[derive(Clone, Debug, Default)]
pub struct HuntOptions {
    /// Variants of the system's name whose settings exercise other code paths, such as frequent snapshots
    /// or different statements or read modes. Each variant keeps the user's binary and configuration,
    /// and can be checked against its own guarantees.
    pub stress_variants: Vec<String>,
    /// The settings of the server and its clients that a hunt may choose at random. Any combination of
    /// them, added to the system's name, must start and keep its guarantees. They exclude the settings
    /// that the user has made, and those that this version does not have.
    pub variations: Vec<Variation>,
    /// Whether a node that crashes while starting for the first time must be able to start again. This
    /// is not required if a separate tool, such as `initdb`, creates its files.
    pub resumes_first_start: bool,
}

/// A setting that can change without weakening the store's guarantees, and its possible values.
/// It is written `name=value` after the store's name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Variation {
    name: String,
    values: Values,
    speeds_up: bool,
    /// Whether small values make the store do something more often.
    is_threshold: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Values {
    Choice(Vec<String>),
    /// Whole numbers, each followed by the unit.
    Range(RangeInclusive<u64>, String),
}

impl Variation {
    /// Creates a setting that takes one of `values`.
    pub fn choice(name: impl Into<String>, values: impl IntoIterator<Item: Into<String>>) -> Self {
        let values = Values::Choice(values.into_iter().map(Into::into).collect());
        Variation { name: name.into(), values, speeds_up: false, is_threshold: true }
    }

    /// Creates a setting that takes a whole number in `range`, followed by `unit`, which may be
    /// empty. Each order of magnitude is equally likely.
    pub fn range(name: impl Into<String>, range: RangeInclusive<u64>, unit: &str) -> Self {
        let values = Values::Range(range, unit.into());
        Variation { name: name.into(), values, speeds_up: false, is_threshold: true }
    }

    /// Marks a timer whose values shorten failover or start-up. Most runs use it, because it lets
    /// them inject more faults.
    #[must_use]
    pub fn speeding_up(self) -> Self {
        Variation { speeds_up: true, ..self }
    }

    /// Returns whether the setting is [marked](Self::speeding_up) as speeding the store up.
    pub fn speeds_up(&self) -> bool {
        self.speeds_up
    }

    /// Marks a setting of the clients, which has no reason to be small when the store's thresholds are.
    #[must_use]
    pub fn for_clients(self) -> Self {
        Variation { is_threshold: false, ..self }
    }

    /// Returns the setting's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the probability that a run changes this setting, if it changes a `share` of the
    /// ordinary ones.
    pub fn probability(&self, share: f64) -> f64 {
        if self.speeds_up { FAST_TIMER_SHARE } else { share }
    }

    /// Returns every choice, or both ends of the range, each as `name=value`.
    pub fn extremes(&self) -> Vec<String> {
        let name = &self.name;
        match &self.values {
            Values::Choice(values) => values.iter().map(|it| format!("{name}={it}")).collect(),
            Values::Range(range, unit) => {
                [range.start(), range.end()].map(|it| format!("{name}={it}{unit}")).into()
            }
        }
    }

    /// Returns `name=value` for a random value, or `None` if there are no values.
    pub fn generate(&self, rng: &mut impl Rng) -> Option<String> {
        let value = match &self.values {
            Values::Choice(values) => values.choose(rng)?.clone(),
            Values::Range(range, _) if range.is_empty() => return None,
            Values::Range(range, unit) => format!("{}{unit}", log_uniform(range.clone(), rng)),
        };
        Some(format!("{}={value}", self.name))
    }

    /// Returns the setting with only its values near the minimum, if it is a threshold. Choices are
    /// thresholds if they are numbers with the same unit.
    pub fn near_minimum(&self) -> Option<Self> {
        let values = match &self.values {
            _ if !self.is_threshold || self.speeds_up => return None,
            Values::Range(range, unit) => {
                let highest = (*range.start()).max(1).saturating_mul(NEAR_MINIMUM_FACTOR);
                Values::Range(*range.start()..=highest.min(*range.end()), unit.clone())
            }
            Values::Choice(values) => {
                let unit = values.first()?.trim_start_matches(|first: char| first.is_ascii_digit());
                let number = |value: &String| value.strip_suffix(unit)?.parse::<u64>().ok();
                let numbers: Vec<u64> = values.iter().map(number).collect::<Option<_>>()?;
                let (smallest, _) = values.iter().zip(numbers).min_by_key(|(_, number)| *number)?;
                Values::Choice(vec![smallest.clone()])
            }
        };
        Some(Variation { values, ..self.clone() })
    }
}

/// Returns a number in `range`, which must not be empty. Each order of magnitude is equally likely.
pub fn log_uniform(range: RangeInclusive<u64>, rng: &mut impl Rng) -> u64 {
    let (low, high) = (*range.start() as f64 + 0.5, *range.end() as f64 + 1.5);
    let value = low * portable_power(high / low, rng.random()) - 0.5;
    (value as u64).clamp(*range.start(), *range.end())
}

/// Returns `base` to the power of `exponent`, which must be in `0.0..1.0`. Simulated seeds depend on
/// the result, so this uses only square roots and products: `powf` differs between machines.
fn portable_power(base: f64, mut exponent: f64) -> f64 {
    let (mut power, mut root) = (1.0, base);
    for _ in 0..f64::MANTISSA_DIGITS {
        (root, exponent) = (root.sqrt(), 2.0 * exponent);
        if exponent >= 1.0 {
            (power, exponent) = (power * root, exponent - 1.0);
        }
    }
    power
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;

    #[test]
    fn the_portable_power_agrees_with_the_standard_one() {
        for (base, exponent) in [(1.0, 0.3), (2.5, 0.0), (14.4, 0.5), (1e6, 0.999), (1e3, 1e-9)] {
            let error = portable_power(base, exponent) / f64::powf(base, exponent) - 1.0;
            assert!(error.abs() < 1e-13, "{base} to the power of {exponent}: {error}");
        }
    }

    /// The seeds of stored hunts depend on these numbers.
    #[test]
    fn the_numbers_are_those_of_the_standard_power() {
        let (mut rng, mut same_rng) = (ChaCha8Rng::seed_from_u64(1), ChaCha8Rng::seed_from_u64(1));
        for (start, end) in [(0, 0), (1, 30), (10, 150), (1_000, 1_000_000)] {
            let (low, high) = (start as f64 + 0.5, end as f64 + 1.5);
            for _ in 0..5_000 {
                let expected = low * (high / low).powf(same_rng.random()) - 0.5;
                assert_eq!(log_uniform(start..=end, &mut rng), (expected as u64).clamp(start, end));
            }
        }
    }

    #[test]
    fn every_value_of_a_small_range_is_generated() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let variation = Variation::range("wait", 0..=3, "ms");
        let seen: BTreeSet<_> = (0..200).filter_map(|_| variation.generate(&mut rng)).collect();
        assert_eq!(Vec::from_iter(seen), ["wait=0ms", "wait=1ms", "wait=2ms", "wait=3ms"]);
        assert_eq!(variation.extremes(), ["wait=0ms", "wait=3ms"]);
    }

    #[test]
    fn only_numbers_of_the_store_have_values_near_a_minimum() {
        for (variation, expected) in [
            (Variation::range("a", 10..=1_000, "kB"), "a=10kB a=30kB"),
            (Variation::range("a", 0..=2, ""), "a=0 a=2"),
            (Variation::choice("a", ["64k", "8k", "1024k"]), "a=8k"),
            (Variation::choice("a", ["1M", "8k"]), ""),
            (Variation::choice("a", ["lz4", "zstd"]), ""),
            (Variation::range("a", 10..=1_000, "").for_clients(), ""),
            (Variation::range("a", 10..=1_000, "ms").speeding_up(), ""),
        ] {
            let small = variation.near_minimum().map(|small| small.extremes().join(" "));
            assert_eq!(small.unwrap_or_default(), expected);
        }
    }

    #[test]
    fn orders_of_magnitude_are_equally_likely() {
        let (mut rng, mut counts) = (ChaCha8Rng::seed_from_u64(1), [0; 4]);
        for _ in 0..4_000 {
            counts[log_uniform(100..=999_999, &mut rng).ilog10() as usize - 2] += 1;
        }
        assert!(counts.iter().all(|count| (900..1_100).contains(count)), "{counts:?}");
    }
}
