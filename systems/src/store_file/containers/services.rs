//! Turns the services of a Compose file into the nodes of a store file.

use std::collections::BTreeMap;
use std::path::Path;

use rashomon_harness::internal::workload::commands::template::TemplateEntries;
use rashomon_nemesis::Node;
use serde::Deserialize;

use super::compose::{self, Condition, Project, Service};
use crate::store_file::format::file::File;
use crate::store_file::format::ports::Ports;
use crate::store_file::format::validation::Mistake;
use crate::store_file::nodes::topology::NodeDescription;

/// The `[services]` table, which says how the services of the Compose file are used.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct ServiceSelection {
    /// The services that clients talk to. Default: the largest set of like services that serve the port.
    pub(super) clients: Option<Vec<String>>,
    /// The services that random faults hit. Default: the largest set of like services, and all with a
    /// volume or a published port.
    pub(super) faults: Option<Vec<String>>,
    /// The services that run once and exit. They are not nodes. Default: those that another service
    /// waits for to complete, or that look like setup.
    setup: Option<Vec<String>>,
    /// The Compose profiles to enable.
    #[serde(default)]
    profiles: Vec<String>,
    /// The port of each service that does not use the top-level `port`.
    #[serde(default)]
    pub(super) ports: BTreeMap<String, u16>,
}

impl ServiceSelection {
    /// Marks the setup services and servers of `project`, and returns those for clients and for faults.
    fn select(
        &self,
        project: &mut Project,
        port: Option<u16>,
    ) -> Result<[Vec<String>; 2], Mistake> {
        let lists = [("clients", &self.clients), ("faults", &self.faults), ("setup", &self.setup)];
        let listed =
            lists.iter().flat_map(|(key, names)| names.iter().flatten().map(move |it| (*key, it)));
        let mut known = Vec::from_iter(project.services.iter().map(|it| it.group.clone()));
        known.dedup();
        for (key, name) in listed.chain(self.ports.keys().map(|it| ("ports", it))) {
            if !known.contains(name) {
                let predicate =
                    format!("names the unknown service {name}; known: {}", known.join(", "));
                return Err(Mistake::that(key, &predicate));
            }
        }
        let has =
            |list: &Option<Vec<String>>, name: &str| list.iter().flatten().any(|it| it == name);
        let conditions = project.services.iter().flat_map(|it| &it.depends_on);
        let awaited = Vec::from_iter(conditions.filter(|it| it.1 == Condition::Completed).cloned());
        for Service { group, is_setup, .. } in &mut project.services {
            let is_node = has(&self.clients, group) || has(&self.faults, group);
            let must_exit = has(&self.setup, group) || awaited.iter().any(|it| it.0 == *group);
            if is_node && must_exit {
                let predicate = format!(
                    "makes {group} a node, but it runs only once: remove it from `clients` and `faults`"
                );
                return Err(Mistake::that("[services]", &predicate));
            }
            *is_setup = must_exit || *is_setup && self.setup.is_none() && !is_node;
        }
        let super::targets::Targets { clients, faults, servers } = self.targets(project, port);
        for service in &mut project.services {
            service.is_server = servers.contains(&service.group);
        }
        let selected = [clients, faults];
        match selected.iter().any(Vec::is_empty) {
            true => {
                Err(Mistake::that("[services]", "needs a service in both `clients` and `faults`"))
            }
            false => Ok(selected),
        }
    }

    /// Returns the port of `service`. If it declares ports but not `port`, that is the one whose
    /// position `port` has in another service of the same image, or else its first. If no service
    /// declares `port`, it applies to all that serve clients.
    fn port_of(&self, service: &Service, all: &[Service], port: u16, is_client: bool) -> u16 {
        let peers = all.iter().filter(|other| other.is_alike(service));
        let position = peers.filter_map(|it| it.ports.iter().position(|it| *it == port)).next();
        let is_of_others = !is_client || all.iter().any(|it| it.ports.contains(&port));
        let declared = position.or(is_of_others.then_some(0)).and_then(|it| service.ports.get(it));
        let declared = declared.filter(|_| !service.ports.contains(&port));
        *self.ports.get(&service.group).or(declared).unwrap_or(&port)
    }
}

impl File {
    /// Reads the Compose file, if there is one, and describes a node for each service.
    /// The setup services are numbered after all nodes.
    pub(crate) fn add_services(
        &mut self,
        directory: &Path,
        variables: &[(String, String)],
    ) -> Result<(), Mistake> {
        let Some(path) = &self.compose else { return Ok(()) };
        let mut project = compose::read(&directory.join(path), &self.services.profiles, variables)?;
        let mut templates = BTreeMap::new();
        for service in project.services.iter_mut().filter(|_| !self.has_operations()) {
            #[cfg(target_os = "linux")]
            let found = super::templates::templates_of(service, directory, &mut project.notes)?;
            // Containers run only on Linux.
            #[cfg(not(target_os = "linux"))]
            let found = BTreeMap::<String, TemplateEntries>::new();
            service.has_commands = found.values().any(|entries| !entries.commands.is_empty());
            service.is_setup &= !service.has_commands;
            templates.insert(service.name.clone(), found);
        }
        let known_port = (!self.command_setup.lacks_port).then_some(self.port.first());
        let [clients, faults] = self.services.select(&mut project, known_port)?;
        let servers =
            Vec::from_iter(project.services.iter().filter(|it| clients.contains(&it.group)));
        if self.command_setup.lacks_port
            && let Some(port) = compose::starter::guess_client_port(&servers)
        {
            (self.port, self.command_setup.lacks_port) = (Ports::Same(port), false);
        }
        self.services.number_services(&mut project);
        let services = std::mem::take(&mut project.services);
        let describe = |service: &Service| {
            let uses = [&clients, &faults].map(|groups| groups.contains(&service.group));
            self.describe_service(service, &services, uses)
        };
        self.topology.listed = services.iter().map(describe).collect();
        self.topology.stages = start_order(&services).into_iter().map(|node| vec![node]).collect();
        self.topology.check_names(&self.topology.names())?;
        let setup = services.iter().filter(|it| it.is_setup).map(|it| it.name.clone());
        let uses = [
            ("clients use", clients),
            ("random faults hit", faults),
            ("setup by", setup.collect()),
        ];
        let uses = uses
            .iter()
            .filter(|it| !it.1.is_empty())
            .map(|(what, names)| format!("{what} {}", names.join(", ")));
        project.roles = Vec::from_iter(uses).join("; ");
        let mut merged = BTreeMap::<String, TemplateEntries>::new();
        for (node, service) in (1..).map(Node).zip(&services) {
            for (name, mut entries) in templates.remove(&service.name).unwrap_or_default() {
                if service.is_setup {
                    entries.commands.clear();
                }
                entries.commands.iter_mut().for_each(|command| command.node = Some(node));
                merged.entry(name).or_default().merge(entries);
            }
        }
        merged.retain(|_, entries| !entries.commands.is_empty());
        self.command_setup.templates =
            merged.into_iter().map(|(name, entries)| (name, entries.into_commands())).collect();
        self.project = Some(project);
        Ok(())
    }

    /// Describes `service`, which is one of `all`.
    fn describe_service(
        &self,
        service: &Service,
        all: &[Service],
        [serves_clients, takes_faults]: [bool; 2],
    ) -> NodeDescription {
        let is_running = !service.is_setup;
        let has_known_port = service.is_server || serves_clients;
        // A proxy would pass the leader's answer on as its own.
        let is_like_server = all.iter().any(|other| other.is_server && other.is_alike(service));
        let names = [&service.name].into_iter().chain(&service.aliases).cloned();
        NodeDescription {
            name: Some(service.name.clone()),
            group: service.group.clone(),
            is_service: true,
            host_names: names.chain(service.addresses.iter().map(ToString::to_string)).collect(),
            port: Ports::Same(self.services.port_of(
                service,
                all,
                self.port.first(),
                serves_clients,
            )),
            has_unknown_port: is_running && !has_known_port,
            serves_clients,
            takes_faults,
            may_lead: is_running && has_known_port && is_like_server,
            image: Some(service.image.clone()),
            container: service.clone(),
            ..self.topology.unlisted.clone()
        }
    }
}

/// Returns the numbers of `services` in start order. A service that waits for another to be healthy
/// or complete comes as late as possible, because that may need the others to be running.
fn start_order(services: &[Service]) -> Vec<Node> {
    let (mut order, mut waiting) = (Vec::new(), Vec::from_iter((1..).map(Node).zip(services)));
    loop {
        let is_waiting = |group: &String| waiting.iter().any(|it| it.1.group == *group);
        let startable = waiting
            .iter()
            .enumerate()
            .filter(|(_, it)| !it.1.depends_on.iter().any(|it| is_waiting(&it.0)));
        let awaits =
            |service: &Service, condition| service.depends_on.iter().any(|it| it.1 == condition);
        let next = startable.min_by_key(|(_, it)| {
            [Condition::Healthy, Condition::Completed].map(|kind| awaits(it.1, kind))
        });
        // The reader has rejected cycles, so this is the end.
        let Some((index, _)) = next else { return order };
        order.push(waiting.remove(index).0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const COMPOSE: &str = "
services:
  proxy: {image: proxy, ports: ['80:80'], depends_on: {a: {condition: service_healthy}}}
  init: {image: db, command: init, depends_on: [a, b]}
  a: {image: db, ports: ['1:9001', '2:7001'], healthcheck: {test: ok}}
  b: {image: db, ports: ['3:9002', '4:7002'], deploy: {replicas: 2}, depends_on: [c]}
  c: {image: db}
";

    fn file(selection: &str) -> Result<File, String> {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("c.yaml"), COMPOSE).unwrap();
        let mut file = crate::store_file::format::file::tests::file(&format!(
            "compose = 'c.yaml'\nport = 7001\n[services]\n{selection}"
        ));
        file.add_services(directory.path(), &[])
            .map(|()| file)
            .map_err(|mistake| mistake.locate("").message)
    }

    #[test]
    fn services_get_their_uses_and_ports_by_default_or_from_the_table() {
        for (selection, expected) in [
            ("", "a:7001cf b-1:7002cf b-2:7002cf c:7001cf proxy:80f init"),
            ("clients = ['proxy']", "proxy:80cf a:7001f b-1:7002f b-2:7002f c:7001f init"),
            ("faults = ['c']\nports.c = 1", "c:1cf a:7001c b-1:7002c b-2:7002c proxy:80 init"),
            ("setup = ['proxy']", "init:7001 a:7001cf b-1:7002cf b-2:7002cf c:7001cf proxy"),
        ] {
            let file = file(selection).unwrap();
            let describe = |node: &NodeDescription| {
                let uses =
                    "c".repeat(node.serves_clients.into()) + &"f".repeat(node.takes_faults.into());
                match node.container.is_setup {
                    true => node.container.name.clone(),
                    false => format!("{}:{}{uses}", node.container.name, node.port.first()),
                }
            };
            assert_eq!(
                Vec::from_iter(file.topology.descriptions().map(describe)).join(" "),
                expected
            );
        }
        for (selection, words) in [
            (
                "clients = ['x']",
                "`clients` names the unknown service x; known: proxy, init, a, b, c",
            ),
            ("ports.x = 1", "`ports` names the unknown"),
            ("faults = []", "needs a service"),
            ("clients = ['a']\nsetup = ['a']", "runs only once"),
        ] {
            assert!(file(selection).unwrap_err().contains(words), "{selection}");
        }
    }

    #[test]
    fn the_leader_is_sought_among_the_databases_but_not_at_a_proxy() {
        for (selection, expected) in [
            ("clients = ['proxy', 'a']\nfaults = ['c']", "a c"),
            ("clients = ['proxy']", "a b-1 b-2 c"),
            ("", "a b-1 b-2 c"),
        ] {
            let file = file(selection).unwrap();
            let replicas = file.topology.select(|node| node.may_lead);
            let names = replicas.into_iter().map(|node| file.topology.name_of(node));
            assert_eq!(Vec::from_iter(names).join(" "), expected);
        }
    }

    #[test]
    fn node_lists_leave_out_a_worker_that_is_numbered_first() {
        assert_eq!(file("setup = ['proxy']").unwrap().list_format().roles[0].1, [2, 3, 4, 5]);
    }

    #[test]
    fn a_health_check_is_awaited_only_when_all_other_services_run() {
        let file = file("").unwrap();
        let order = file.topology.stages.iter().flatten().map(|node| file.topology.name_of(*node));
        assert_eq!(Vec::from_iter(order), ["a", "c", "b-1", "b-2", "init", "proxy"]);
    }
}
