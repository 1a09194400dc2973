//! The settings of a Maelstrom system, as in `maelstrom:workload=broadcast,bin=./node,latency=100`.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::network::topology::Topology;
use super::protocol::Protocol;
use crate::store_file::format::settings;

/// The default time to wait for recovery before the final reads, in seconds. Maelstrom has the same
/// default.
pub const RECOVERY_S: u16 = 10;

/// Parses a fraction of operations: `total`, or a number from 0 to 1.
///
/// # Errors
/// When `text` is neither.
pub fn parse_availability(text: &str) -> Result<f64, String> {
    let share = if text == "total" { Some(1.0) } else { text.parse().ok() };
    let share = share.filter(|share| (0.0..=1.0).contains(share));
    share.ok_or_else(|| "availability must be `total` or a number from 0 to 1".to_owned())
}

/// The binary, workload and network of a Maelstrom run.
#[derive(Clone, Debug, PartialEq)]
pub struct Setup {
    /// The workload.
    pub workload: Protocol,
    /// Path of the binary that each node runs.
    pub bin: String,
    /// The binary's arguments, separated by spaces. See [`set_arguments`](Self::set_arguments).
    pub args: String,
    /// The latency of messages.
    pub latency: Latency,
    /// The topology that is sent to the nodes of the `broadcast` workload.
    pub topology: Topology,
    /// The fraction of operations that must succeed, if any.
    pub availability: Option<f64>,
    /// The time to wait for recovery between the end of the workload and the final reads, in
    /// seconds.
    pub recovery_s: u16,
}

/// The latency of messages between nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Latency {
    /// The mean latency, in milliseconds.
    pub mean_ms: u32,
    /// The distribution around the mean.
    pub spread: LatencyDistribution,
}

/// A distribution of latencies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LatencyDistribution {
    /// The latency is always the mean.
    #[default]
    Constant,
    /// Uniform between zero and twice the mean.
    Uniform,
    /// Exponential: usually short, occasionally very long.
    Exponential,
}

impl LatencyDistribution {
    /// The distribution names that `--latency-dist` accepts.
    pub const NAMES: [(&'static str, LatencyDistribution); 3] = [
        ("constant", LatencyDistribution::Constant),
        ("uniform", LatencyDistribution::Uniform),
        ("exponential", LatencyDistribution::Exponential),
    ];
}

impl Latency {
    /// Returns a random latency for the next message.
    pub(super) fn sample(self, rng: &mut ChaCha8Rng) -> Duration {
        if self.mean_ms == 0 {
            return Duration::ZERO;
        }
        let factor = match self.spread {
            LatencyDistribution::Constant => 1.0,
            LatencyDistribution::Uniform => rng.random_range(0.0..2.0),
            LatencyDistribution::Exponential => -rng.random_range(f64::MIN_POSITIVE..1.0).ln(),
        };
        Duration::from_millis(self.mean_ms.into()).mul_f64(factor)
    }
}

impl Setup {
    /// Returns the clients' timeout, which is the same as Maelstrom's.
    pub(super) fn timeout(&self) -> Duration {
        Duration::from_millis(match self.workload {
            Protocol::LinKv => (10 * u64::from(self.latency.mean_ms)).max(1_000),
            _ => 5_000,
        })
    }
}

/// Returns the name of `value` in the table `names`.
pub(super) fn name_of<T: PartialEq>(names: &[(&'static str, T)], value: &T) -> &'static str {
    names.iter().find(|(_, known)| known == value).map_or("", |(name, _)| name)
}

/// Looks up `name` in the table `names`. `what` names the kind of value in the error message.
///
/// # Errors
/// When `name` is unknown. The message lists the known names.
pub fn parse_name<T: Copy>(what: &str, names: &[(&str, T)], name: &str) -> Result<T, String> {
    let found = names.iter().find(|(known, _)| *known == name).map(|(_, value)| *value);
    found.ok_or_else(|| {
        let known: Vec<&str> = names.iter().map(|(name, _)| *name).collect();
        format!("unknown {what} {name:?}; known: {}", known.join(", "))
    })
}

impl fmt::Display for Setup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut list = vec![("workload", self.workload.to_string()), ("bin", self.bin.clone())];
        if !self.args.is_empty() {
            list.push(("args", self.args.clone()));
        }
        if self.latency.mean_ms > 0 {
            list.push(("latency", self.latency.mean_ms.to_string()));
        }
        if self.latency.spread != LatencyDistribution::default() {
            list.push((
                "latency-dist",
                name_of(&LatencyDistribution::NAMES, &self.latency.spread).to_owned(),
            ));
        }
        if self.topology != Topology::default() {
            list.push(("topology", name_of(&Topology::NAMES, &self.topology).to_owned()));
        }
        if let Some(share) = self.availability {
            list.push(("availability", share.to_string()));
        }
        if self.recovery_s != RECOVERY_S {
            list.push(("recovery", self.recovery_s.to_string()));
        }
        let list: Vec<(String, String)> =
            list.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
        write!(f, "maelstrom{}", settings::format(&list))
    }
}

impl FromStr for Setup {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (_, given) = text.split_once(':').unwrap_or_default();
        Setup::from_settings(settings::read(given)?)
    }
}

impl Setup {
    pub(super) fn from_settings(given: Vec<(String, String)>) -> Result<Self, String> {
        let mut setup = Setup {
            workload: Protocol::LinKv,
            bin: String::new(),
            args: String::new(),
            latency: Latency::default(),
            topology: Topology::default(),
            availability: None,
            recovery_s: RECOVERY_S,
        };
        for (name, value) in given {
            match &*name {
                "workload" => setup.workload = parse_name("workload", &Protocol::NAMES, &value)?,
                "bin" => setup.bin = value,
                "args" => setup.args = value,
                "latency" => {
                    setup.latency.mean_ms = value.parse().map_err(|_| {
                        format!("latency={value}: expected a whole number of milliseconds")
                    })?;
                }
                "latency-dist" => {
                    setup.latency.spread = parse_name(&name, &LatencyDistribution::NAMES, &value)?;
                }
                "topology" => setup.topology = parse_name(&name, &Topology::NAMES, &value)?,
                "availability" => setup.availability = Some(parse_availability(&value)?),
                "recovery" => {
                    setup.recovery_s = value.parse().map_err(|_| {
                        format!("recovery={value}: expected a whole number of seconds")
                    })?;
                }
                _ => return Err(format!("unknown maelstrom setting {name:?}")),
            }
        }
        if setup.bin.is_empty() {
            return Err("specify the node binary, as in maelstrom:bin=./node; or use \
                        `rashomon maelstrom test --bin ./node`"
                .into());
        }
        Ok(setup)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_round_trip_and_invalid_ones_are_rejected() {
        for text in [
            "maelstrom:workload=lin-kv,bin=./node",
            "maelstrom:workload=broadcast,bin='/a b/node',args='--gossip 3',latency=100,\
             latency-dist=exponential,topology=tree4,availability=0.5,recovery=3",
        ] {
            let setup: Setup = text.parse().expect(text);
            assert_eq!(setup.to_string(), text);
            // The settings must also parse after a shell has removed the quotes.
            assert_eq!(text.replace('\'', "").parse(), Ok(setup));
        }
        for (text, expected) in [
            ("maelstrom", "specify the node binary"),
            ("maelstrom:bin=x,workload=kv", "known: echo, unique-ids"),
            ("maelstrom:bin=x,speed=3", "unknown maelstrom setting \"speed\""),
        ] {
            let error = text.parse::<Setup>().unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
