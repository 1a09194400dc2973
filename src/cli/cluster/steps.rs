//! Applies the steps that the user of `rashomon cluster up` types.

use std::collections::BTreeSet;

use anyhow::{anyhow, bail};
use rashomon_harness::internal::planning::capabilities::Capabilities;
use rashomon_harness::internal::planning::roles::expand_roles;
use rashomon_harness::system::{Cluster, System};
use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::nodes;
use rashomon_nemesis::internal::language::schedule::step::StepKind;
use rashomon_nemesis::{Action, FaultPlan, Node, Schedule, Shutdown};

/// Injects and heals faults, one step at a time.
pub(super) struct Steps<'a> {
    store: &'a dyn System,
    /// The nodes, as the selectors of a step see them.
    state: nodes::Cluster,
    /// The number of steps so far, which numbers the faults and seeds the choice of their nodes.
    count: u64,
}

impl<'a> Steps<'a> {
    pub(super) fn new(store: &'a dyn System, nodes: u16) -> Self {
        Steps { store, state: nodes::Cluster::new(nodes), count: 0 }
    }

    /// Applies `line`, which is one step of a schedule without its time. Returns what was done.
    pub(super) async fn apply(
        &mut self,
        line: &str,
        cluster: &mut dyn Cluster,
    ) -> anyhow::Result<String> {
        self.count += 1;
        let schedule = self.parse(line)?.with_seed(self.count);
        let [step] = schedule.steps() else {
            bail!("type one step at a time, and end a fault with a step such as `heal`, not `for`");
        };
        let plan = FaultPlan::Given(schedule.clone());
        let is_prepared_at_start = plan.needs_supervisor() || plan.needs_disks();
        self.state.leader = cluster.leader().await.map(|leader| leader.node);
        let done = match &step.kind {
            StepKind::Fault(fault) | StepKind::Heal { fault, .. }
                if !fault.is_reconfiguration() && !is_prepared_at_start =>
            {
                let action = fault.resolve(&self.state, &mut schedule.rng(0))?.action;
                self.perform(&action, fault.is_injection(), cluster).await?
            }
            StepKind::Admin { action, nodes } => {
                // The nodes are chosen as for a kill. One that is down can still be upgraded.
                let all_up = nodes::Cluster { down: BTreeSet::new(), ..self.state.clone() };
                let kill = Fault::Shutdown(Shutdown::Kill, nodes.clone());
                let kill = kill.resolve(&all_up, &mut schedule.rng(0))?;
                let Action::Shutdown(_, nodes) = kill.action else { unreachable!("it is a kill") };
                administer(action, &nodes, cluster).await?
            }
            _ => bail!("`{line}` needs a run; put it into the --schedule of `rashomon test`"),
        };
        Ok(Schedule::name_nodes(&done, &self.store.properties().node_names))
    }

    /// Restarts the nodes that do not serve, whether or not a step has stopped them.
    pub(super) async fn restart_dead(&mut self, cluster: &mut dyn Cluster) -> anyhow::Result<()> {
        let all = &self.state.nodes;
        let dead = cluster.survivors(all).await.map_or(BTreeSet::new(), |up| all - &up.serving);
        // A node that does not respond may still have a process.
        cluster.apply(&Action::Shutdown(Shutdown::Kill, dead.clone()), None, &[]).await?;
        self.state.down.retain(|node| !dead.contains(node));
        cluster.apply(&Action::Restart(dead), None, &[]).await?;
        Ok(())
    }

    fn parse(&self, line: &str) -> anyhow::Result<Schedule> {
        let text = expand_roles(&format!("at 0s {line}"), self.store)?;
        let schedule = Schedule::parse_with_names(&text, &self.store.properties().node_names)
            .map_err(|error| anyhow!("{error}"))?;
        let capabilities = Capabilities::of(self.store, Some(self.state.nodes.len() as u16))?;
        capabilities.check_faults(&schedule)?;
        capabilities.check_directives(&schedule)?;
        Ok(schedule)
    }

    async fn perform(
        &mut self,
        action: &Action,
        is_injection: bool,
        cluster: &mut dyn Cluster,
    ) -> anyhow::Result<String> {
        if action.is_empty() {
            bail!("the step applies to no node now");
        }
        cluster.apply(action, is_injection.then_some(self.count), &[]).await?;
        match action {
            Action::Shutdown(_, nodes) => self.state.down.extend(nodes),
            Action::Restart(nodes) => self.state.down.retain(|node| !nodes.contains(node)),
            _ => {}
        }
        Ok(action.to_string())
    }
}

/// Performs the admin `action` at each of `nodes`, and returns their responses.
async fn administer(
    action: &str,
    nodes: &BTreeSet<Node>,
    cluster: &dyn Cluster,
) -> anyhow::Result<String> {
    let mut responses = Vec::new();
    for node in nodes {
        let step = format!("admin {action} on {node}");
        let response =
            cluster.admin(action, *node).await.map_err(|why| anyhow!("{step}: {why}"))?;
        responses.push(format!("{step}: {response}"));
    }
    Ok(responses.join("\n"))
}
