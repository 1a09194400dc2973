//! Maelstrom's options for its transaction and Kafka-style log workloads.

use clap::{Args, value_parser};
use rashomon_checker::verdict::Guarantees;
use rashomon_harness::internal::plan::models::ConsistencyModel;
use rashomon_harness::internal::workload::key_pool::KeyOptions;
use rashomon_systems::internal::maelstrom::options::WorkloadOptions;
use rashomon_systems::internal::maelstrom::protocol::Protocol;

#[derive(Debug, Args)]
pub(super) struct WorkloadArguments {
    /// Comma-separated consistency models that transactions must satisfy. Default:
    /// strict-serializable
    #[arg(long, value_name = "MODELS", value_parser = RequiredModels::parse)]
    consistency_models: Option<RequiredModels>,
    /// Number of keys in use at any time, in the transaction and kafka workloads. Their popularity
    /// is exponential: each key is chosen twice as often as the previous one
    #[arg(long, value_name = "N", default_value_t = KeyOptions::default().key_count, value_parser = value_parser!(u32).range(1..))]
    key_count: u32,
    /// Maximum number of reads and writes in a transaction
    #[arg(long, value_name = "N", default_value_t = KeyOptions::default().max_txn_length, value_parser = value_parser!(u32).range(1..))]
    max_txn_length: u32,
    /// Number of writes after which a key is replaced by a new one, in transaction and log
    /// workloads
    #[arg(long, value_name = "N", default_value_t = KeyOptions::default().max_writes_per_key.into(), value_parser = value_parser!(u64).range(1..))]
    max_writes_per_key: u64,
}

/// The value of `--consistency-models`.
#[derive(Clone, Debug)]
struct RequiredModels {
    models: Vec<ConsistencyModel>,
    /// Guarantees that are not transactional models, such as `convergence`, as for `rashomon test
    /// --expect`.
    guarantees: Option<Guarantees>,
}

impl RequiredModels {
    fn parse(text: &str) -> Result<Self, String> {
        let (mut models, mut others) = (Vec::new(), Vec::new());
        for name in text.split(',').map(str::trim) {
            match name.parse() {
                Ok(model) => models.push(model),
                Err(_) if name.parse::<Guarantees>().is_ok() => others.push(name),
                Err(error) => return Err(error),
            }
        }
        let guarantees = (!others.is_empty()).then(|| others.join(",").parse::<Guarantees>());
        Ok(RequiredModels {
            models,
            guarantees: guarantees.transpose().map_err(|it| it.to_string())?,
        })
    }
}

impl WorkloadArguments {
    /// Returns `--consistency-models`, if the workload has transactions. Maelstrom ignores it
    /// otherwise.
    fn required_consistency_models(&self, workload: Protocol) -> Option<&RequiredModels> {
        let has_transactions = matches!(workload, Protocol::ListAppend | Protocol::RwRegister);
        self.consistency_models.as_ref().filter(|_| has_transactions)
    }

    pub(super) fn options(&self, workload: Protocol) -> WorkloadOptions {
        let mut options = WorkloadOptions::default();
        options.keys.key_count = self.key_count;
        options.keys.max_txn_length = self.max_txn_length;
        // Saturating is safe, because no run has more than `u32::MAX` writes.
        options.keys.max_writes_per_key = self.max_writes_per_key.try_into().unwrap_or(u32::MAX);
        options.models.extend(
            self.required_consistency_models(workload).into_iter().flat_map(|it| &it.models),
        );
        options
    }

    pub(super) fn guarantees(&self, workload: Protocol) -> Option<Guarantees> {
        self.required_consistency_models(workload)?.guarantees.clone()
    }

    /// Returns a note for each requested consistency model that is not checked exactly: either
    /// another model is checked in its place, or none.
    pub(super) fn notes(&self, workload: Protocol) -> Vec<String> {
        if self.consistency_models.is_some() && self.required_consistency_models(workload).is_none()
        {
            return vec![format!(
                "this option has no effect on the {workload} workload, which has no transactions"
            )];
        }
        let note = |model: ConsistencyModel| match model {
            // Read committed is checked exactly as in Elle, so it needs no note.
            _ if model.to_string().ends_with("read-committed") => None,
            ConsistencyModel::Elle(level) => Some(level.note()),
            _ => None,
        };
        self.options(workload).models.into_iter().filter_map(note).collect()
    }
}
