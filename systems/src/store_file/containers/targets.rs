//! Chooses the services of a Compose file that clients use and that random faults hit, unless
//! `[services]` names them.

use std::collections::HashMap;

use rashomon_checker::internal::common::sort;

use super::compose::starter::guess_client_port;
use super::compose::{Mount, MountSource, Project, Service};
use super::services::ServiceSelection;
use super::tiers::Uses;

/// Programs that only run another one, which is named later in the command.
const LAUNCHERS: [&str; 10] =
    ["ash", "bash", "bundle", "env", "exec", "java", "node", "python", "ruby", "sh"];

/// What follows a store's name in the names of its clients.
const CLIENT_ENDINGS: [&str; 4] = ["-benchmark", "-cli", "ctl", "sh"];

/// The uses of the services, as lists of their names in the file.
#[derive(Debug)]
pub(crate) struct Targets {
    pub(crate) clients: Vec<String>,
    /// The services that random faults hit.
    pub(crate) faults: Vec<String>,
    /// Those of `faults` that the store file describes: they must open their port, and may be the
    /// leader. Of the others, only the process is watched.
    pub(crate) servers: Vec<String>,
}

impl ServiceSelection {
    /// Returns the uses of the services of `project`, whose clients connect to `port` if that is known.
    pub(crate) fn targets(&self, project: &Project, port: Option<u16>) -> Targets {
        let running = project.running_services();
        let has_given_port = |service: &Service| self.ports.contains_key(&service.group);
        let mut candidates = running.clone();
        candidates.retain(|service| has_given_port(service) || !service.is_worker(&running));
        let clusters = Vec::from_iter(candidates.iter().map(|first| {
            Vec::from_iter(candidates.iter().copied().filter(|other| other.is_peer_of(first)))
        }));
        let main = largest(clusters.clone(), is_published_store);
        let declares_port = |cluster: &Vec<&Service>| {
            port.is_some_and(|port| cluster.iter().any(|service| service.ports.contains(&port)))
        };
        let serves_another_port = !declares_port(&main)
            && !main.iter().copied().any(has_given_port)
            && guess_client_port(&main).is_some_and(|guess| Some(guess) != port);
        let with_port = Vec::from_iter(clusters.into_iter().filter(declares_port));
        let mut servers =
            match self.clients.is_none() && serves_another_port && !with_port.is_empty() {
                true => largest(with_port, is_published_store),
                false => main.clone(),
            };
        let clients = self.clients.clone().unwrap_or_else(|| group_names(&servers));
        if let Some(faults) = &self.faults {
            return Targets { clients, faults: faults.clone(), servers: faults.clone() };
        }
        let is_in = |list: &[&Service], service: &Service| {
            list.iter().any(|other| other.group == service.group)
        };
        let may_hold_data = |service: &Service| {
            !service.has_commands && (service.publishes_port || service.has_volume())
        };
        let holders = running.iter().copied().filter(|service| may_hold_data(service));
        let most_common = with_most_common_image(&candidates);
        let chosen = [Vec::from_iter(holders), most_common, main, servers.clone()].concat();
        let is_target = |service: &&Service| {
            let is_like_chosen = !service.has_commands
                && is_in(&candidates, service)
                && chosen.iter().any(|other| other.is_alike(service));
            is_like_chosen || is_in(&chosen, service)
        };
        let faults = Vec::from_iter(running.iter().copied().filter(is_target));
        if self.clients.is_some() {
            let uses = Uses::among(&running);
            let mut listed = running.clone();
            listed.retain(|service| clients.contains(&service.group));
            servers.retain(|service| {
                is_in(&listed, service)
                    || has_given_port(service)
                    || !uses.is_behind(service, &listed)
            });
        }
        Targets { clients, faults: group_names(&faults), servers: group_names(&servers) }
    }

    /// Puts the services into the order of their node numbers: `clients`, then `faults`, the other
    /// nodes and the setup services. Stored plans name nodes by number, so this order must not change
    /// with the default targets. A missing list stands for the services of the most common image.
    pub(crate) fn number_services(&self, project: &mut Project) {
        let most_common = group_names(&with_most_common_image(&project.running_services()));
        let [clients, faults] =
            [&self.clients, &self.faults].map(|list| list.as_ref().unwrap_or(&most_common));
        sort::by(&mut project.services, |service| {
            (service.is_setup, !clients.contains(&service.group), !faults.contains(&service.group))
        });
    }
}

fn with_most_common_image<'a>(services: &[&'a Service]) -> Vec<&'a Service> {
    let same_image = services.iter().map(|first| {
        Vec::from_iter(services.iter().copied().filter(|other| other.image == first.image))
    });
    largest(same_image.collect(), |_| false)
}

/// Returns the largest of `clusters`. Of equal ones, the first that `is_preferred` wins, or else the
/// first. Services with test commands are taken to be the workload, unless they form a cluster of
/// over two, or there is no other.
fn largest(clusters: Vec<Vec<&Service>>, is_preferred: fn(&[&Service]) -> bool) -> Vec<&Service> {
    let has_server = |cluster: &[&Service]| cluster.iter().any(|service| !service.has_commands);
    let rank = |cluster: &Vec<&Service>| {
        (cluster.len() > 2 || has_server(cluster), cluster.len(), is_preferred(cluster))
    };
    let mut largest = clusters.into_iter().rev().max_by_key(rank).unwrap_or_default();
    if has_server(&largest) {
        largest.retain(|service| !service.has_commands);
    }
    largest
}

/// Whether `cluster` looks like a replicated store that is used from outside, unlike its coordinators.
fn is_published_store(cluster: &[&Service]) -> bool {
    cluster.len() > 1
        && cluster.iter().any(|service| service.publishes_port && service.has_volume())
}

pub(super) fn group_names(services: &[&Service]) -> Vec<String> {
    let mut names = Vec::from_iter(services.iter().map(|service| service.group.clone()));
    names.dedup();
    names
}

impl Project {
    pub(super) fn running_services(&self) -> Vec<&Service> {
        self.services.iter().filter(|service| !service.is_setup).collect()
    }
}

impl Mount {
    /// Whether the mount is a volume or a directory that keeps what the service writes.
    fn is_storage(&self) -> bool {
        !self.is_read_only
            && match &self.source {
                MountSource::Volume(_) | MountSource::Anonymous => true,
                MountSource::Bind(path) => !path.is_file(),
                _ => false,
            }
    }
}

impl Service {
    /// Whether the two services have the same image or the same `build`.
    pub(crate) fn is_alike(&self, other: &Service) -> bool {
        self.image == other.image
            || self.build_recipe.is_some() && self.build_recipe == other.build_recipe
    }

    /// Whether the service can serve the same clients as `other`. One `build` often holds several
    /// programs, so it takes a common port, or the same command with as many ports or a like volume.
    pub(super) fn is_peer_of(&self, other: &Service) -> bool {
        let shares_port = || self.ports.first().is_some_and(|port| other.ports.contains(port));
        let runs_alike = || {
            self.leading_words() == other.leading_words()
                && (self.ports.len() == other.ports.len() || self.has_volume_like(other))
        };
        self.image == other.image || self.is_alike(other) && (shares_port() || runs_alike())
    }

    /// Whether the service declares no port, and runs another program than the like servers among
    /// `all`. Often only one replica of a store publishes its port, or none does.
    pub(super) fn is_worker(&self, all: &[&Service]) -> bool {
        if !self.ports.is_empty() || self.program().is_none() {
            return false;
        }
        let mut servers = Vec::from_iter(all.iter().filter(|other| other.is_alike(self)));
        if servers.iter().any(|other| !other.ports.is_empty()) {
            servers.retain(|other| !other.ports.is_empty());
        } else {
            servers.retain(|other| other.looks_like_server_beside(self));
        }
        let is_replica_of = |server: &Service| {
            let runs_program =
                server.program().is_some_and(|program| self.words().any(|word| word == program));
            let is_similar = self.runs_image() || runs_program || self.has_volume_like(server);
            is_similar && self.says_worker() == server.says_worker()
        };
        !servers.is_empty() && !servers.iter().any(|server| is_replica_of(server))
    }

    /// Whether the service runs the server of its image. The image's own command may be the same as
    /// that of `other`, so it counts only with another sign that the two differ.
    fn looks_like_server_beside(&self, other: &Service) -> bool {
        let is_only_here =
            |mount: &Mount| other.mounts.iter().all(|theirs| theirs.target != mount.target);
        let has_own_data =
            self.mounts.iter().any(|mount| mount.is_storage() && is_only_here(mount));
        match self.program() {
            Some(_) => self.runs_image() && !self.says_worker(),
            None => has_own_data || other.says_worker(),
        }
    }

    fn says_worker(&self) -> bool {
        self.words().any(|word| !word.starts_with('-') && word.contains("worker"))
    }

    /// Whether the command has a program that is named after the image, such as `redis-server`, and
    /// is not a client, such as `redis-cli`.
    fn runs_image(&self) -> bool {
        let image =
            self.image.rsplit('/').next().and_then(|name| name.split([':', '@', '.']).next());
        let is_server = |word: String| {
            let ending = image.and_then(|image| word.strip_prefix(image));
            ending.is_some_and(|ending| !CLIENT_ENDINGS.contains(&ending))
        };
        self.words().any(is_server)
    }

    pub(super) fn has_volume(&self) -> bool {
        self.mounts.iter().any(Mount::is_storage)
    }

    /// Whether both services have a volume of their own at the same path.
    pub(super) fn has_volume_like(&self, other: &Service) -> bool {
        let sources: HashMap<_, _> =
            other.mounts.iter().map(|mount| (&mount.target, &mount.source)).collect();
        self.mounts.iter().any(|mount| {
            let is_separate = sources.get(&mount.target).is_some_and(|source| {
                **source != mount.source || mount.source == MountSource::Anonymous
            });
            is_separate && mount.is_storage()
        })
    }

    /// Returns the words of the service's own command, without directories and digits.
    fn words(&self) -> impl Iterator<Item = String> {
        let arguments = self.entrypoint.iter().chain(&self.command).flatten();
        let simplify = |word: &str| {
            let name = word.rsplit('/').next().filter(|_| !word.starts_with('-')).unwrap_or(word);
            name.replace(|character: char| character.is_ascii_digit(), "")
        };
        arguments.flat_map(|argument| argument.split_whitespace()).map(simplify)
    }

    /// Returns the program, if the service names one, and its words up to the first option.
    pub(super) fn leading_words(&self) -> Vec<String> {
        let mut is_launched = false;
        let from_program = self.words().skip_while(|word| {
            let is_launcher = LAUNCHERS.contains(&word.as_str());
            is_launched |= is_launcher;
            is_launcher || is_launched && word.starts_with('-')
        });
        from_program.take_while(|word| !word.starts_with('-')).collect()
    }

    pub(super) fn program(&self) -> Option<String> {
        self.leading_words().into_iter().next()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store_file::containers::compose;

    fn project(services: &str) -> Project {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("c.yaml");
        std::fs::write(&path, format!("services: {{{services}}}")).unwrap();
        compose::read(&path, &[], &[]).unwrap()
    }

    /// Returns the default clients and faults, as in `a | a b`.
    fn defaults(services: &str, port: Option<u16>) -> String {
        let targets = ServiceSelection::default().targets(&project(services), port);
        format!("{} | {}", targets.clients.join(" "), targets.faults.join(" "))
    }

    #[test]
    fn faults_reach_every_service_that_may_hold_data() {
        for (other, expected) in [
            ("b: {image: b}", "a | a"),
            ("b: {image: b, expose: [1], tmpfs: /t, volumes: ['./d:/d:ro']}", "a | a"),
            ("b: {image: b, volumes: [/d]}", "a | a b"),
            ("b: {image: b, volumes: ['./d:/d']}", "a | a b"),
            ("b: {image: b, ports: [1]}, c: {image: b}", "a | a b c"),
            ("b: {build: ., volumes: [/d]}, c: {build: .}, d: {build: other}", "a | a b c"),
            ("init: {image: b, volumes: [/d]}", "a | a"),
        ] {
            assert_eq!(defaults(&format!("a: {{image: a, scale: 3}}, {other}"), None), expected);
        }
    }

    #[test]
    fn clients_use_the_tier_that_serves_the_port() {
        let tiers =
            |keys| format!("k: {{image: k, scale: 3, {keys}}}, b: {{image: b, ports: [9]}}");
        for (services, port, expected) in [
            (tiers("expose: [2]"), Some(9), "b | k b"),
            (tiers("expose: [2]"), Some(2), "k | k b"),
            (tiers("expose: [2]"), None, "k | k b"),
            (tiers("expose: [2, 9]"), Some(9), "k | k b"),
            (tiers("expose: []"), Some(9), "k | k b"),
            (
                "k: {image: k, scale: 2}, b: {image: b, scale: 2, ports: [9], volumes: [/d]}"
                    .into(),
                None,
                "b | k b",
            ),
        ] {
            assert_eq!(defaults(&services, port), expected, "{services}, {port:?}");
        }
    }

    #[test]
    fn replicas_serve_clients_but_workers_do_not() {
        let (image, build) = ("image: db", "build: .");
        for (common, first, second, expected) in [
            (image, "expose: [1]", "command: sleep 9", "a | a"),
            (image, "expose: [1]", "command: sleep 9, volumes: [/d]", "a | a b"),
            (image, "expose: [1], command: python3 a.py", "command: python3 b.py", "a | a"),
            (image, "expose: [1], command: db serve", "command: db worker", "a | a"),
            (image, "expose: [1]", "", "a b | a b"),
            (image, "expose: [1]", "command: --join a", "a b | a b"),
            (image, "expose: [1]", "command: db-server --join a", "a b | a b"),
            (image, "expose: [1], command: run", "command: sh -c 'sleep 1; /run a'", "a b | a b"),
            (image, "expose: [1], volumes: [/d]", "command: join, volumes: [/d]", "a b | a b"),
            (image, "command: x", "command: y", "a b | a b"),
            (image, "command: db-server", "command: sh /loop.sh", "a | a"),
            (image, "command: db-server", "command: db-cli monitor", "a | a"),
            (image, "command: db serve", "command: db worker", "a | a"),
            (image, "volumes: [/d]", "command: sh /loop.sh", "a | a"),
            (image, "", "command: sh /worker.sh", "a | a"),
            (image, "", "command: run --join a", "a b | a b"),
            (image, "command: db-server", "command: db-server --join a", "a b | a b"),
            (image, "volumes: [/d]", "command: join, volumes: [/d]", "a b | a b"),
            (build, "", "", "a b | a b"),
            (build, "expose: [1], command: x 1 -a", "expose: [2], command: x 2 -b", "a b | a b"),
            (build, "expose: [1], command: x", "expose: [1], command: y", "a b | a b"),
            (build, "expose: [1], command: x", "expose: [2], command: y", "a | a b"),
            (build, "expose: [1]", "", "a | a b"),
        ] {
            let services = format!("a: {{{common}, {first}}}, b: {{{common}, {second}}}");
            assert_eq!(defaults(&services, Some(1)), expected, "{services}");
        }
    }

    #[test]
    fn node_numbers_do_not_depend_on_the_default_targets() {
        let mut project = project(
            "v: {image: v, volumes: [/d]}, x: {build: .}, y: {build: .}, z: {build: .},
            w: {image: db, command: sleep 9}, a: {image: db, expose: [1]}",
        );
        ServiceSelection::default().number_services(&mut project);
        assert_eq!(group_names(&project.running_services()).concat(), "wavxyz");
    }
}
