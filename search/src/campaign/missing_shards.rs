//! The rule for incomplete results, which every command that runs in shards shares.

use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};

use super::plan::Shard;

impl Shard {
    /// Returns those of `count` shards that are not complete.
    pub fn missing(count: u32, is_complete: impl Fn(Shard) -> bool) -> Vec<Shard> {
        (1..=count).map(|index| Shard { index, count }).filter(|it| !is_complete(*it)).collect()
    }

    /// Returns the finding that keeps merged results from being valid, if any shard is `missing`.
    pub fn finding(missing: &[Shard]) -> Option<Finding> {
        let names: Vec<String> = missing.iter().map(Shard::to_string).collect();
        let message = match missing {
            [Shard::WHOLE] => "incomplete: the command did not finish".to_owned(),
            _ => format!("incomplete: shard {}", names.join(", ")),
        };
        (!missing.is_empty()).then(|| Finding::new(FindingKind::MissingShards, message))
    }
}
