//! The faults that a store file defines itself, each as a pair of commands: `[custom_faults.NAME]`.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rashomon_nemesis::Node;
use serde::Deserialize;

use super::store::Store;
use super::template::{OfNode, Template};
use crate::api::Target;

/// How long each command may take.
const LIMIT: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct CustomFault {
    pub(super) inject: Template<OfNode>,
    pub(super) heal: Template<OfNode>,
}

/// The faults that may be active, by name and node. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct Active(Arc<Mutex<BTreeMap<(String, Node), Target>>>);

impl Active {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<(String, Node), Target>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Store {
    /// Runs the command that injects the fault `name`, or the one that heals it.
    pub(super) async fn set_fault(
        &self,
        name: &str,
        target: Target,
        is_active: bool,
    ) -> Result<(), String> {
        let fault = self.file.custom_faults.get(name).ok_or("there is no such fault")?;
        let key = (name.to_owned(), target.place.node);
        if is_active {
            self.active.lock().insert(key.clone(), target.clone());
        }
        let command = if is_active { &fault.inject } else { &fault.heal };
        self.run(&self.fill(command, target.place, &target.places), target.pid, LIMIT).await?;
        if !is_active {
            self.active.lock().remove(&key);
        }
        Ok(())
    }

    /// Heals the faults that a run which ended early has left.
    pub(super) async fn heal_faults(&self) {
        let active = std::mem::take(&mut *self.active.lock());
        for ((name, _), target) in active {
            // The run is over, and has reported any heal that failed.
            let _ = self.set_fault(&name, target, false).await;
        }
    }
}
