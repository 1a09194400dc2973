//! Latency distributions and probabilities, with human-readable text forms.

use std::fmt;
use std::str::FromStr;

use rand::Rng;
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::internal::language::syntax::TextDuration;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{MICROSECOND, MILLISECOND};

/// A latency distribution, written `150us..450us`. A sample is `least` plus a random extra delay.
/// The extra delay is usually at most `spread`, and occasionally many times that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
pub struct Latency {
    /// Minimum latency, in nanoseconds.
    pub least: u64,
    /// Typical range above the minimum, in nanoseconds.
    pub spread: u64,
}

impl Latency {
    /// Maximum number of times that the random part of a latency sample is doubled.
    const MAX_DOUBLINGS: u32 = 5;
    /// Largest upper bound that the parser accepts, in nanoseconds.
    const MAX: u64 = 3_600 * 1_000 * MILLISECOND;

    /// Caps this distribution at the latency of a local network.
    pub(crate) fn capped_to_local_network(self) -> Self {
        let least = self.least.min(150 * MICROSECOND);
        Latency { least, spread: self.spread.min(4 * MILLISECOND) }
    }

    /// Returns a random latency, in nanoseconds. The random part is doubled `k` times, and each
    /// further doubling is half as likely. This gives a heavy tail using only integers;
    /// floating-point logarithms would differ between machines.
    pub(crate) fn sample(self, rng: &mut ChaCha8Rng) -> u64 {
        let bits = rng.next_u64();
        let doublings = (bits >> 32).trailing_zeros().min(Self::MAX_DOUBLINGS);
        let offset = ((u128::from(bits as u32) * u128::from(self.spread)) >> 32) as u64;
        self.least + (offset << doublings)
    }
}

impl fmt::Display for Latency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}..{}",
            format_microseconds(self.least),
            format_microseconds(self.least + self.spread)
        )
    }
}

/// Formats a latency in microseconds. Generated and parsed bounds are always whole microseconds.
fn format_microseconds(nanoseconds: u64) -> String {
    format!("{}us", nanoseconds / MICROSECOND)
}

impl FromStr for Latency {
    type Err = EnvironmentError;

    fn from_str(text: &str) -> Result<Self, EnvironmentError> {
        let error = || EnvironmentError::Latency(text.to_owned());
        let (least, most) = text.split_once("..").ok_or_else(error)?;
        // A unit on one side only is ambiguous: `1..2000ms` would start at one second.
        if least.ends_with(char::is_alphabetic) != most.ends_with(char::is_alphabetic) {
            return Err(error());
        }
        let parse_value = |text: &str| -> Option<u64> {
            let time: TextDuration = text.parse().ok()?;
            u64::try_from(time.0.as_nanos()).ok().filter(|time| time % MICROSECOND == 0)
        };
        let (least, most) =
            (parse_value(least).ok_or_else(error)?, parse_value(most).ok_or_else(error)?);
        // This limit ensures that even the longest sample fits in a `u64` of nanoseconds.
        if most > Self::MAX {
            return Err(error());
        }
        let spread = most.checked_sub(least).ok_or_else(error)?;
        Ok(Latency { least, spread })
    }
}

/// A probability in units of 1/10,000, written as a percentage such as `2.5%`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
pub struct Chance(u16);

impl Chance {
    /// Probability zero.
    pub(crate) const NEVER: Chance = Chance(0);

    /// Returns the probability `times` / 10,000, capped at 100 %.
    pub(crate) fn in_10_000(times: u16) -> Self {
        Chance(times.min(10_000))
    }

    /// Returns `true` with this probability, given uniformly random `bits`.
    pub(crate) fn happens(self, bits: u16) -> bool {
        // `bits` is less than 65,536, so a probability of 100 % always returns `true`.
        u32::from(bits) * 10_000 < u32::from(self.0) << 16
    }
}

impl fmt::Display for Chance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = format!("{}.{:02}", self.0 / 100, self.0 % 100);
        write!(f, "{}%", text.trim_end_matches('0').trim_end_matches('.'))
    }
}

impl FromStr for Chance {
    type Err = EnvironmentError;

    fn from_str(text: &str) -> Result<Self, EnvironmentError> {
        let parse_value = || {
            let (whole, fraction) = {
                let number = text.strip_suffix('%')?;
                number.split_once('.').unwrap_or((number, "0"))
            };
            let digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
            if !digits(whole) || !digits(fraction) || fraction.len() > 2 {
                return None;
            }
            let hundredths: u16 = format!("{fraction:0<2}").parse().ok()?;
            let times = whole.parse::<u16>().ok()?.checked_mul(100)?.checked_add(hundredths)?;
            (times <= 10_000).then_some(Chance(times))
        };
        parse_value().ok_or_else(|| EnvironmentError::Chance(text.to_owned()))
    }
}

/// An error from parsing a value of an [`Environment`](super::Environment).
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EnvironmentError {
    /// The text is not a valid [`Latency`].
    #[error(
        "invalid latency {0:?}; write a range like `150us..2ms`, in whole microseconds, \
         up to an hour"
    )]
    Latency(String),
    /// The text is not a valid [`Chance`].
    #[error("invalid probability {0:?}; write a percentage like `2.5%`, with at most two decimals")]
    Chance(String),
}

/// Implements `Serialize` and `Deserialize` through `Display` and `FromStr`.
macro_rules! serde_as_string {
    ($type:ty) => {
        impl Serialize for $type {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> Deserialize<'de> for $type {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
            }
        }
    };
}

serde_as_string!(Latency);
serde_as_string!(Chance);

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn chance_matches_its_probability() {
        assert!(Chance(10_000).happens(u16::MAX) && !Chance::NEVER.happens(0));
        let happened = (0..=u16::MAX).filter(|bits| Chance(250).happens(*bits)).count();
        assert_eq!(happened, 1_639, "2.5 % of 65,536");
    }

    #[test]
    fn latency_samples_cover_the_whole_spread_at_every_scale() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        for spread in (0..32).map(|halvings| Latency::MAX >> halvings) {
            let latency = Latency { least: 0, spread };
            let long = (0..1_000).filter(|_| latency.sample(&mut rng) > spread / 2).count();
            assert!((600..750).contains(&long), "{long} in the upper half of {latency}, or beyond");
        }
    }

    #[test]
    fn latencies_have_a_floor_and_a_tail() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let latency = Latency { least: 1_000, spread: 1_000 };
        let mut samples: Vec<u64> = (0..10_000).map(|_| latency.sample(&mut rng)).collect();
        samples.sort_unstable();
        assert!(samples[0] >= 1_000 && samples[9_999] < 1_000 + (1_000 << Latency::MAX_DOUBLINGS));
        assert!((1_500..2_200).contains(&samples[5_000]), "the median is {}", samples[5_000]);
        assert!(samples[9_900] > 5_000, "the 99th percentile is {}", samples[9_900]);
    }
}
