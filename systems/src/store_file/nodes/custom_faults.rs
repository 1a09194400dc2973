//! Custom faults, which a store file defines as pairs of commands in `[custom_faults.NAME]`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use rashomon_harness::internal::client::Target;
use rashomon_nemesis::Node;
use serde::Deserialize;

use super::cluster::StoreFileCluster;
use crate::store_file::format::template::{NodeScope, Template};

/// Timeout of each inject or heal command.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);

/// A custom fault, defined by a pair of shell commands.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct CustomFault {
    /// The command that injects the fault into a node. For a started node, `$NODE_PID` is its
    /// process id. The command times out after 10 s.
    pub(crate) inject: Template<NodeScope>,
    /// The command that heals the fault, under the same conditions as `inject`. It also runs if the
    /// run ends early.
    pub(crate) heal: Template<NodeScope>,
}

/// The custom faults that were injected and not yet healed, by fault name and node. Clones share
/// the same map.
#[derive(Clone, Debug, Default)]
pub(crate) struct ActiveFaults(Arc<Mutex<BTreeMap<(String, Node), Target>>>);

impl ActiveFaults {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<(String, Node), Target>> {
        self.0.lock()
    }
}

impl StoreFileCluster {
    /// Runs the command that injects the fault `name`, or the one that heals it.
    pub(crate) async fn inject_or_heal_fault(
        &self,
        name: &str,
        target: Target,
        is_active: bool,
    ) -> Result<(), String> {
        let fault = self.file.custom_faults.get(name).ok_or("unknown custom fault")?;
        let key = (name.to_owned(), target.endpoint.node);
        let fill = |command| self.fill(command, target.endpoint, &target.endpoints);
        let purpose = format!("heal {name} at {}", target.endpoint.node);
        if is_active {
            let recorded = self.journal.record(&purpose, &fill(&fault.heal));
            recorded.map_err(|error| error.to_string())?;
            self.active.lock().insert(key.clone(), target.clone());
        }
        let command = if is_active { &fault.inject } else { &fault.heal };
        self.run(&fill(command), target.pid, COMMAND_TIMEOUT).await?;
        if !is_active {
            self.active.lock().remove(&key);
            self.journal.release(&purpose);
        }
        Ok(())
    }

    /// Heals the custom faults that are still active because the test run ended early.
    pub(crate) async fn heal_faults(&self) {
        let active = std::mem::take(&mut *self.active.lock());
        for ((name, _), target) in active {
            // Ignore errors: the test run is over, and has already reported any earlier failure to
            // heal.
            let _ = self.inject_or_heal_fault(&name, target, false).await;
        }
    }
}
