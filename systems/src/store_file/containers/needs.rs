//! Finds the services whose outage explains an exit of a service with a restart policy.

use std::collections::BTreeSet;

use rashomon_nemesis::Node;

use super::compose::Service;
use crate::cluster::monitor::restarts::Needs;

/// Returns the nodes that the service `node` needs, where `services` lists those from n1 on.
///
/// It needs its dependencies and the other members of its cluster, and whatever those need in the
/// same way. If it declares no dependency that keeps running, it may also use any service that does
/// not depend on it. For a service that `is_under_test`, the needs that it does not declare are only
/// contacts.
pub(super) fn needed_by(node: Node, services: &[&Service], is_under_test: bool) -> Needs {
    let own = usize::from(node.0) - 1;
    let is_running = |index: &usize| !services[*index].is_setup;
    let is_member = |service: &&Service| !service.is_setup && !service.is_worker(services);
    let members = Vec::from_iter(services.iter().map(is_member));
    let depends_on = |one: usize, other: usize| {
        services[one].depends_on.iter().any(|(group, _)| *group == services[other].group)
    };
    let are_peers = |one: usize, other: usize| {
        members[one] && members[other] && services[one].is_peer_of(services[other])
    };
    let reachable = |has_edge: &dyn Fn(usize, usize) -> bool| {
        let (mut found, mut unvisited) = (BTreeSet::from([own]), vec![own]);
        while let Some(from) = unvisited.pop() {
            unvisited
                .extend((0..services.len()).filter(|to| has_edge(from, *to) && found.insert(*to)));
        }
        found.remove(&own);
        found
    };
    let mut needed = reachable(&|from, to| depends_on(from, to) || are_peers(from, to));
    if !reachable(&depends_on).iter().any(is_running) {
        let dependants = reachable(&|from, to| depends_on(to, from));
        needed.extend(
            (0..services.len()).filter(|index| *index != own && !dependants.contains(index)),
        );
    }
    let declared =
        reachable(&|from, to| depends_on(from, to) || are_peers(from, to) && !are_peers(own, to));
    let mut needs = Needs::default();
    for (other, index) in (1..).map(Node).zip(0..services.len()) {
        if needed.contains(&index) && is_running(&index) {
            match is_under_test && !declared.contains(&index) {
                true => needs.contacts.insert(other),
                false => needs.dependencies.insert(other),
            };
        }
    }
    needs
}

#[cfg(test)]
mod tests {
    use rashomon_nemesis::Node;

    use super::*;

    #[test]
    fn a_worker_with_the_image_of_a_dependency_is_not_needed_even_if_neither_declares_a_port() {
        for (command, expected) in [
            ("sh /app/worker.sh", vec![Node(2)]),
            ("sh /app/loop.sh", vec![Node(2)]),
            ("db-cli monitor", vec![Node(2)]),
            ("db-server --join db", vec![Node(2), Node(3)]),
        ] {
            let file = tempfile::NamedTempFile::new().unwrap();
            let text = format!(
                "
services:
  api: {{image: api, ports: [80], depends_on: [db]}}
  db: {{image: db, command: db-server}}
  other: {{image: db, command: {command}, depends_on: [db]}}
"
            );
            std::fs::write(&file, text).unwrap();
            let project = super::super::compose::read(file.path(), &[], &[]).unwrap();
            let needs = needed_by(Node(1), &Vec::from_iter(&project.services), true);
            assert_eq!(Vec::from_iter(needs.dependencies), expected, "{command}");
            assert!(needs.contacts.is_empty(), "{command}");
        }
    }

    #[test]
    fn a_service_needs_its_dependencies_and_peers_or_else_all_that_do_not_depend_on_it() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "
services:
  seed: {image: db, expose: [1], command: serve}
  member: {image: db, expose: [1], command: serve, depends_on: [seed]}
  worker: {image: db, command: worker, links: [seed]}
  init: {image: tool, depends_on: [seed]}
  api: {image: api, depends_on: [init]}
  proxy: {image: proxy, depends_on: [api]}
  cache: {image: cache}
";
        std::fs::write(&file, text).unwrap();
        let project = super::super::compose::read(file.path(), &[], &[]).unwrap();
        let services = Vec::from_iter(&project.services);
        for (name, is_under_test, dependencies, contacts) in [
            ("seed", true, "", "member cache"),
            ("member", true, "seed", ""),
            ("worker", false, "seed member", ""),
            ("api", true, "seed member", ""),
            ("proxy", true, "seed member api", ""),
            ("cache", false, "seed member worker api proxy", ""),
            ("cache", true, "", "seed member worker api proxy"),
        ] {
            let (node, _) =
                (1..).map(Node).zip(&services).find(|(_, own)| own.name == name).unwrap();
            let needs = needed_by(node, &services, is_under_test);
            let name_of = |node: &Node| &*services[usize::from(node.0) - 1].name;
            let names = [needs.dependencies, needs.contacts]
                .map(|nodes| Vec::from_iter(nodes.iter().map(name_of)).join(" "));
            assert_eq!(names, [dependencies, contacts], "{name}");
        }
    }
}
