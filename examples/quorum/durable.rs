use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use rashomon::prelude::*;

/// A version and its value. The greater pair is the newer one.
type Versioned = (u64, Option<i64>);

/// A replica of registers that are read and written at a majority of the nodes.
struct Replica {
    values: Arc<Mutex<BTreeMap<String, Versioned>>>,
    nodes: Vec<Node>,
    network: Network<Replica>,
}

impl Replica {
    /// Offers a value to all nodes. Returns the newest one that a majority has afterwards.
    async fn exchange(&self, key: &str, offered: Versioned) -> Option<Versioned> {
        let mut calls = tokio::task::JoinSet::new();
        for &node in &self.nodes {
            let (network, key) = (self.network.clone(), key.to_owned());
            let merge = async move |peer: Arc<Replica>| {
                let mut values = peer.values.lock().unwrap();
                let stored = values.entry(key).or_default();
                *stored = offered.max(*stored);
                *stored
            };
            calls.spawn(async move { network.call(node, merge).await });
        }
        let mut responses = Vec::new();
        while 2 * responses.len() <= self.nodes.len() {
            responses.extend(calls.join_next().await?.ok()?);
        }
        responses.into_iter().max()
    }
}

impl Embedded for Replica {
    const NAME: &str = "quorum";
    const FUNCTIONS: &[&str] = &["read", "write"];
    const HAS_LEADER: bool = false;
    const SURVIVES_MINORITY: bool = true;

    async fn start(setup: Setup) -> Result<Self, StartError> {
        let values: Arc<Mutex<BTreeMap<_, _>>> = setup.disk("values");
        tracing::info!("started with {} keys", values.lock().unwrap().len());
        Ok(Replica { values, nodes: setup.nodes().collect(), network: setup.network() })
    }

    async fn perform(&self, operation: &Operation) -> Attempt {
        let key = operation.key_name();
        let Some(mut newest) = self.exchange(&key, (0, None)).await else {
            return Attempt::Refused("no majority".into());
        };
        if !operation.is_read() {
            newest = (newest.0 + 1, operation.value.as_int());
        }
        match self.exchange(&key, newest).await {
            Some(_) => Attempt::Done(newest.1.map_or(Value::Nil, Value::Int)),
            None => Attempt::Unsure("no majority".into()),
        }
    }
}
