//! Runs the commands of the clients' side on a host of their own, and observes their contact with
//! the nodes.

use std::collections::BTreeMap;
use std::sync::Arc;

use rashomon_harness::internal::system::command_environment::{
    CommandEnvironment, ContactCounter, Peer,
};
use rashomon_harness::internal::workload::commands::Commands;
use rashomon_harness::plan::Plan;
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::inject::hosts::command_host::CommandHost;
use rashomon_nemesis::internal::inject::hosts::command_host::data_counters::DataCounters;
use rashomon_nemesis::internal::inject::hosts::loopback::sandbox::has_namespaces;

/// Returns whether `plan` has commands that run on the clients' side, and these can have a host.
pub(super) fn is_needed(plan: &Plan, environment: &CommandEnvironment) -> bool {
    let has_outer_commands = match plan.workload.commands() {
        None => false,
        Some(Commands::Listed(commands)) => commands.iter().any(|command| command.node.is_none()),
        Some(_) => true,
    };
    has_outer_commands && environment.embedded.is_none() && has_namespaces()
}

/// Makes the commands of `environment` run on `host`.
pub(super) fn apply(host: &CommandHost, environment: &mut CommandEnvironment) {
    environment.wrapper = [host.wrapper(), &environment.wrapper].concat();
    environment.contact = Some(Arc::new(NetworkContact(host.counters())));
}

struct NetworkContact(Arc<DataCounters>);

impl ContactCounter for NetworkContact {
    fn count(&self) -> Option<u64> {
        let answers = self.links()?.into_iter().filter(|((_, to), _)| *to == Peer::Commands);
        Some(answers.map(|(_, packets)| packets).sum())
    }

    fn links(&self) -> Option<BTreeMap<(Peer, Peer), u64>> {
        let peer = |node: Node| match node {
            CommandHost::NODE => Peer::Commands,
            node => Peer::Node(node),
        };
        let links = self.0.read().ok()?.into_iter();
        Some(links.map(|((from, to), packets)| ((peer(from), peer(to)), packets)).collect())
    }
}
