//! Tells from the dependencies between services which tier clients use, and which services run
//! only once. `rashomon init --from` writes the result into the store file. It is not a default of
//! runs, because those decide which nodes a stored plan hits.

use std::collections::{BTreeSet, HashMap};

use super::compose::Service;
use super::compose::starter::declares_usual_port;

/// Records which services use which: by `depends_on`, or by a name in their command or environment.
#[derive(Debug)]
pub(super) struct Uses<'a> {
    /// The groups that each group uses.
    by_group: HashMap<&'a str, BTreeSet<&'a str>>,
}

impl<'a> Uses<'a> {
    pub(super) fn among(services: &[&'a Service]) -> Self {
        let mut groups: HashMap<&str, &str> = HashMap::new();
        for service in services {
            let names = service.aliases.iter().chain(&service.hostname).chain([&service.name]);
            groups.extend(names.map(|name| (name.as_str(), service.group.as_str())));
        }
        let is_separator =
            |letter: char| !letter.is_ascii_alphanumeric() && !"-_.".contains(letter);
        let group_of =
            |word: &str| groups.get(word).or_else(|| groups.get(word.split_once('.')?.0)).copied();
        let mut by_group = HashMap::new();
        for service in services {
            let values = service.environment.iter().map(|(_, value)| value);
            let texts = service.entrypoint.iter().chain(&service.command).flatten().chain(values);
            let named = texts.flat_map(|text| text.split(is_separator)).filter_map(group_of);
            let awaited = service.depends_on.iter().map(|(group, _)| group.as_str());
            by_group.insert(service.group.as_str(), named.chain(awaited).collect());
        }
        Uses { by_group }
    }

    /// Whether `user` uses `used`, but not the reverse, as members of one cluster do.
    fn relies_on(&self, user: &Service, used: &Service) -> bool {
        let uses = |one: &Service, other: &Service| {
            self.by_group.get(&*one.group).is_some_and(|groups| groups.contains(&*other.group))
        };
        uses(user, used) && !uses(used, user)
    }

    /// Whether each service of `upper` relies on most of `lower`. A sidecar relies on only one.
    fn rests_on(&self, upper: &[&Service], lower: &[&Service]) -> bool {
        upper.iter().all(|user| {
            2 * lower.iter().filter(|used| self.relies_on(user, used)).count() > lower.len()
        })
    }

    /// Whether `service` is another program that works behind one of `clients`, and declares no port.
    pub(super) fn is_behind(&self, service: &Service, clients: &[&Service]) -> bool {
        let is_in_front = |client: &&Service| {
            let differs = client.leading_words() != service.leading_words();
            !client.ports.is_empty()
                && self.relies_on(client, service)
                && differs
                && !client.has_volume_like(service)
        };
        service.ports.is_empty() && service.program().is_some() && clients.iter().any(is_in_front)
    }
}

/// Returns the services among `running` that clients most likely use: the `largest` cluster, or else
/// the highest tier of a store that rests on it. Consoles, proxies and exporters are no such tiers.
pub(super) fn client_tier<'a>(
    running: &[&'a Service],
    largest: Vec<&'a Service>,
) -> Vec<&'a Service> {
    let uses = Uses::among(running);
    let tier_of = |first: &&Service| {
        let is_replica = |other: &&Service| {
            other.is_peer_of(first) && other.leading_words() == first.leading_words()
        };
        Vec::from_iter(running.iter().copied().filter(is_replica))
    };
    let tiers = Vec::from_iter(running.iter().map(tier_of));
    let has_port = |tier: &[&Service]| tier.iter().any(|service| !service.ports.is_empty());
    let mut chosen = largest;
    // The bound ends a cycle of tiers.
    for _ in running {
        let is_above = |tier: &&Vec<&Service>| {
            !tier.iter().any(|service| chosen.iter().any(|other| other.is_peer_of(service)))
                && uses.rests_on(tier, &chosen)
        };
        let above = Vec::from_iter(tiers.iter().filter(is_above));
        let stores_data =
            |tier: &[&Service]| tier.len() > 1 && tier.iter().all(|service| service.has_volume());
        let is_store = |tier: &[&Service]| {
            let is_gateway = above.iter().any(|storage| {
                stores_data(storage) && !has_port(storage) && uses.rests_on(tier, storage)
            });
            stores_data(tier) || is_gateway || declares_usual_port(tier)
        };
        let stores = above.iter().filter(|tier| has_port(tier) && is_store(tier));
        let best = stores.rev().max_by_key(|tier| (declares_usual_port(tier), tier.len()));
        let Some(best) = best else { break };
        chosen = best.to_vec();
    }
    chosen.iter().copied().filter(|service| !uses.is_behind(service, &chosen)).collect()
}

/// Whether `service`, which is one of `all`, looks like a job although it declares a port: it is
/// named like one, and runs another program from the image of the services that it waits for.
pub(super) fn is_job(service: &Service, all: &[Service]) -> bool {
    let is_awaited =
        |other: &&Service| service.depends_on.iter().any(|(group, _)| *group == other.group);
    let servers =
        Vec::from_iter(all.iter().filter(is_awaited).filter(|other| other.is_alike(service)));
    let is_replica = |server: &&Service| {
        server.program() == service.program() || server.has_volume_like(service)
    };
    service.has_setup_name()
        && service.program().is_some()
        && !servers.is_empty()
        && !servers.iter().any(is_replica)
}

#[cfg(test)]
mod tests {
    use crate::store_file::containers::compose::{self, starter};
    use crate::store_file::format::file::tests::file;

    /// Returns the port and the services for clients and for faults in a run of the first store file.
    /// A `?` marks a service whose port is not awaited.
    fn first_choice(services: &str) -> String {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("c.yaml");
        std::fs::write(&path, format!("services: {{{services}}}")).unwrap();
        let text = starter::render(&compose::read(&path, &[], &[]).unwrap(), "c.yaml");
        let is_relevant = |line: &&str| {
            ["compose", "port", "[services]", "clients", "setup"]
                .iter()
                .any(|key| line.starts_with(key))
        };
        let mut file = file(&Vec::from_iter(text.lines().filter(is_relevant)).join("\n"));
        file.add_services(directory.path(), &[]).unwrap();
        let (mut clients, mut faults) = (Vec::new(), Vec::new());
        for (node, _) in file.topology.groups() {
            let name = node.group.clone() + if node.has_unknown_port { "?" } else { "" };
            clients.extend(node.serves_clients.then(|| name.clone()));
            faults.extend(node.takes_faults.then_some(name));
        }
        faults.sort();
        format!("{} {} | {}", file.port.first(), clients.join(" "), faults.join(" "))
    }

    #[test]
    fn clients_use_the_highest_tier_of_a_store() {
        let lower = "k: {image: k, scale: 3, ports: [2], volumes: [/d]}";
        let storage = "s: {image: s, scale: 2, volumes: [/d], depends_on: [k]}";
        let upper = "b: {image: b, scale: 2, ports: [9], volumes: [/d]";
        let single = "b: {image: b, ports: [9]";
        for (others, expected) in [
            (format!("{upper}}}"), "2 k | b? k"),
            (format!("{upper}, depends_on: [k]}}"), "9 b | b k?"),
            (format!("{upper}, environment: ['A=k-1:2,k-2:2']}}"), "9 b | b k?"),
            (format!("{upper}, command: '--join=k.local:2'}}"), "9 b | b k?"),
            (format!("{upper}, command: '--join=kk:2'}}"), "2 k | b? k"),
            (format!("{single}, volumes: [/d], depends_on: [k]}}"), "2 k | b? k"),
            (format!("{single}, scale: 2, depends_on: [k]}}"), "2 k | b? k"),
            (format!("{storage}, {single}, depends_on: [k]}}"), "2 k | b? k s?"),
            (format!("{storage}, {single}, depends_on: [k, s]}}"), "9 b | b k? s?"),
            ("b: {image: kafka, ports: [9092], depends_on: [k]}".into(), "9092 b | b k?"),
            ("b: {image: kafka-ui, ports: [80], depends_on: [k]}".into(), "2 k | b? k"),
            (
                format!(
                    "{upper}, depends_on: [k]}}, \
                     g: {{image: g, scale: 2, ports: [7], volumes: [/d], depends_on: [b]}}"
                ),
                "7 g | b? g k?",
            ),
        ] {
            assert_eq!(first_choice(&format!("{lower}, {others}")), expected, "{others}");
        }
    }

    #[test]
    fn clients_do_not_use_the_tiers_and_jobs_that_share_their_image() {
        let server = "a: {image: x, ports: [9], command: run a, volumes: [/a]";
        for (rest, expected) in [
            (", depends_on: [b]}, b: {image: x, command: run b, volumes: [/b]}", "9 a | a b?"),
            (", depends_on: [b]}, b: {image: x, command: run b, volumes: [/a]}", "9 a b | a b"),
            ("}, creator: {image: x, ports: [8], command: cli, depends_on: [a]}", "9 a | a"),
            ("}, init: {image: x, ports: [9], command: run, depends_on: [a]}", "9 a init | a init"),
        ] {
            assert_eq!(first_choice(&format!("{server}{rest}")), expected, "{rest}");
        }
    }
}
