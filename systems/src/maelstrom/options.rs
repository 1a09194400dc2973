//! Settings for generating and checking operations, in addition to those of
//! [`Setup`](super::setup::Setup).

use std::fmt;

use rashomon_harness::internal::plan::models::ConsistencyModel;
use rashomon_harness::internal::workload::key_pool::KeyOptions;

/// The largest `max-txn-length`, which bounds the size of one request.
const TXN_LENGTH_MAX: u32 = 100_000;

/// Maelstrom's options for transactions and logs. `Display` formats them as settings, each preceded
/// by a comma.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct WorkloadOptions {
    /// The number of keys, the length of transactions, and the number of writes per key.
    pub keys: KeyOptions,
    /// The consistency models that transactions must satisfy; strict serializability if empty.
    pub models: Vec<ConsistencyModel>,
}

impl WorkloadOptions {
    /// Applies a setting. Returns `false` if `name` is not a workload option.
    pub(super) fn set(&mut self, name: &str, value: &str) -> Result<bool, String> {
        let number = |max: u32| {
            let number = value.parse().ok().filter(|number| (1..=max).contains(number));
            number.ok_or_else(|| format!("{name} must be from 1 to {max}, not {value}"))
        };
        match name {
            "key-count" => self.keys.key_count = number(u32::MAX / 2)?,
            "max-txn-length" => self.keys.max_txn_length = number(TXN_LENGTH_MAX)?,
            "max-writes-per-key" => self.keys.max_writes_per_key = number(u32::MAX)?,
            ConsistencyModel::SETTING => {
                self.models = value.split('+').map(str::parse).collect::<Result<_, _>>()?;
            }
            _ => return Ok(false),
        }
        Ok(true)
    }
}

impl fmt::Display for WorkloadOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (keys, defaults) = (self.keys, KeyOptions::default());
        for (name, value, default) in [
            ("key-count", keys.key_count, defaults.key_count),
            ("max-txn-length", keys.max_txn_length, defaults.max_txn_length),
            ("max-writes-per-key", keys.max_writes_per_key, defaults.max_writes_per_key),
        ] {
            if value != default {
                write!(f, ",{name}={value}")?;
            }
        }
        if self.models.is_empty() {
            return Ok(());
        }
        let models: Vec<String> = self.models.iter().map(ToString::to_string).collect();
        write!(f, ",{}={}", ConsistencyModel::SETTING, models.join("+"))
    }
}
