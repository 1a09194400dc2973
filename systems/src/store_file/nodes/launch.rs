//! Starts the nodes that a store file describes, each on its own host.

use std::ffi::OsString;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use rashomon_checker::internal::common::sort;
use rashomon_harness::internal::client::{Endpoint, Endpoints};
use rashomon_harness::internal::notes::note::{Note, NoteKind};
use rashomon_harness::internal::results::remarks::Remarks;
use rashomon_harness::internal::run_files::transcript;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, SystemError};
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::inject::hosts::command_host::published_ports::PublishedPort;
use rashomon_nemesis::internal::inject::hosts::confinement::Confinement;
use rashomon_nemesis::internal::inject::hosts::confinement::container::{
    Container, Mount, MountAttributes, MountContents,
};
use rashomon_nemesis::internal::inject::hosts::confinement::process_namespace::process_namespace_error;
use rashomon_nemesis::internal::inject::hosts::confinement::process_settings::User;
use rashomon_nemesis::internal::inject::hosts::loopback::sandbox::has_namespaces;
use rashomon_nemesis::internal::inject::processes::process::Launch;
use rashomon_nemesis::internal::os::seccomp::seccomp_listener_error;

use super::cluster::StoreFileCluster;
use super::command::SHELL;
use super::server_command::exec_server;
use super::topology::NodeDescription;
use super::{caches, host_names, private_view, shared_files, steps};
use crate::cluster::after_restart::AfterRestartStatus;
use crate::cluster::managed_cluster::database::{
    Database, MembershipRequest, MembershipResult, ProcessState,
};
use crate::cluster::managed_cluster::health::HealthCheck;
use crate::cluster::managed_cluster::{self, scratch_directory};
use crate::cluster::monitor::restarts::{Needs, RestartPolicy};
use crate::cluster::monitor::rules::Rules;
use crate::cluster::upgrade::NodeStart;
use crate::store_file::containers::compose::Service;
use crate::store_file::containers::compose::published::Publication;
use crate::store_file::containers::dependencies::LaunchedNode;
use crate::store_file::containers::{container, image};
use crate::store_file::format::template::{NodeScope, Template, host_name};

/// The ID of the user and group `nobody`, which exist in nearly every system and container image.
const NOBODY: u32 = 65_534;
const HOSTS_FILE: &str = "/etc/hosts";
const HOST_NAME_FILE: &str = "/etc/hostname";
const LOCALHOST: &str = "127.0.0.1 localhost\n::1 ip6-localhost ip6-loopback\n";

/// Returns the address of `node`, which may be a setup service that `endpoints` lacks.
fn address_of(node: Node, endpoints: &Endpoints) -> IpAddr {
    let IpAddr::V4(first) = endpoints[0].address.ip() else { return endpoints[0].address.ip() };
    Ipv4Addr::from_bits(first.to_bits() & !0xff | u32::from(node.0)).into()
}

/// Lets a node that runs its image's entry point read the certificates that were issued into
/// `storage`, if any. It also finds them at a fixed path, because a Compose file has no placeholders.
fn share_certificates(container: &mut Container, storage: PathBuf) -> io::Result<()> {
    let Ok(files) = std::fs::read_dir(&storage) else { return Ok(()) };
    // Root can read them already. Without namespaces, an ordinary user cannot change their owner.
    for file in files.filter(|_| container.owner != (0, 0)) {
        std::os::unix::fs::chown(file?.path(), Some(container.owner.0), Some(container.owner.1))?;
    }
    if container.working_directory.is_some() {
        let (target, contents) = ("/run/tls".into(), MountContents::FromImage);
        let attributes = MountAttributes::default();
        container.mounts.push(Mount { target, storage, contents, is_read_only: true, attributes });
    }
    Ok(())
}

/// Gives `container` the host name `name`, also in `/etc/hostname` unless it mounts that file itself.
fn set_host_name(container: &mut Container, name: String, scratch: &Path) {
    if container.mounts.iter().all(|mount| mount.target != Path::new(HOST_NAME_FILE)) {
        container.mounts.push(Mount {
            target: HOST_NAME_FILE.into(),
            storage: scratch.join("hostname"),
            contents: MountContents::Text(format!("{name}\n")),
            is_read_only: container.is_read_only,
            attributes: MountAttributes::default(),
        });
    }
    container.process.variables.insert(0, ("HOSTNAME".into(), name));
}

impl StoreFileCluster {
    /// Makes the nodes' host names resolve for clients and commands.
    fn publish_names(&self, endpoints: &Endpoints) -> io::Result<()> {
        let own = self.file.topology.host_names();
        for Endpoint { node, address } in endpoints.iter() {
            host_names::register(address.ip(), own.get(node).cloned().unwrap_or_default());
        }
        if let Some(path) = self.hosts_file() {
            let named = endpoints.iter().filter(|it| !own.contains_key(&it.node));
            let named = named.map(|it| (it.address.ip(), vec![host_name(it)]));
            let own = own.iter().map(|(node, names)| (address_of(*node, endpoints), names.clone()));
            let mut machine = std::fs::read_to_string(HOSTS_FILE)?;
            if !self.published_ports().is_empty() {
                machine = host_names::with_ipv4_localhost(&machine);
            }
            path.parent().into_iter().try_for_each(std::fs::create_dir_all)?;
            return std::fs::write(path, host_names::format_hosts(own.chain(named)) + &machine);
        }
        match self.file.host_names {
            true => rashomon_nemesis::internal::inject::hosts::sandbox::host_names::publish_names(
                endpoints.iter().map(|it| (it.address.ip(), host_name(it))),
            ),
            false => Ok(()),
        }
    }

    /// Returns the `/etc/hosts` of a node with the scratch directory `scratch`, if it needs its own.
    fn hosts_mount(
        &self,
        description: &NodeDescription,
        scratch: &Path,
        endpoints: &Endpoints,
    ) -> Option<Mount> {
        let mut contents = MountContents::CopyOf(self.hosts_file()?);
        if description.is_service {
            let service = &description.container;
            let fixed = |node| {
                Some(IpAddr::from(*self.file.topology.node(node).container.addresses.first()?))
            };
            let own = self.file.topology.host_names().into_iter();
            let own = own
                .map(|(node, names)| (fixed(node).unwrap_or(address_of(node, endpoints)), names));
            // The first name of a line is the canonical one, which `hostname -f` prints.
            let own = own.map(|(address, mut names)| {
                sort::by(&mut names, |it| {
                    !service
                        .hostname
                        .as_ref()
                        .is_some_and(|own| it == own || it.starts_with(&format!("{own}.")))
                });
                (address, names)
            });
            let extra =
                service.extra_hosts.iter().map(|(name, address)| (*address, vec![name.clone()]));
            contents = MountContents::Text(
                LOCALHOST.to_owned() + &host_names::format_hosts(extra.chain(own)),
            );
        }
        Some(Mount {
            target: HOSTS_FILE.into(),
            storage: scratch.join("hosts"),
            contents,
            is_read_only: description.container.is_read_only,
            attributes: MountAttributes::default(),
        })
    }

    /// Returns the shell command that runs the node's `init`, if that is due, and then `start`.
    fn shell_command(
        &self,
        start: &Template<NodeScope>,
        (endpoint, endpoints): (Endpoint, &Endpoints),
        scratch: &Path,
    ) -> io::Result<Vec<OsString>> {
        let mut script = String::from("cd \"$0\" && ");
        if let Some(init) = &self.file.topology.node(endpoint.node).init {
            std::fs::create_dir_all(scratch)?;
            let marker = scratch.join("initialized").display().to_string();
            let init = self.fill(init, endpoint, endpoints);
            script += &format!("{{ [ -e {marker} ] || {{ ( {init}\n) && : > {marker}; }}; }} && ");
        }
        let start = self.fill(start, endpoint, endpoints);
        script += &exec_server(&start).unwrap_or(start);
        let mut directory = self.directory.to_path_buf();
        let project = directory.canonicalize()?;
        let is_project =
            |path: &PathBuf| project.join(path).canonicalize().is_ok_and(|real| real == project);
        if self.file.private_directories.iter().any(is_project) {
            return Err(io::Error::other(
                "`private_directories` cannot include the store file's directory, which it would \
                 hide; keep the data in `{data}`, or in a subdirectory",
            ));
        }
        if self.file.confines() && !has_namespaces() {
            directory = private_view::create(&directory, &scratch.join("view"))?;
            let own = &self.file.topology.node(endpoint.node).variables;
            for (name, path) in caches::variables(scratch)? {
                if own.iter().all(|(variable, _)| variable != name) {
                    let path = shlex::try_quote(path.to_str().unwrap_or_default())
                        .map_err(io::Error::other)?;
                    script.insert_str(0, &format!("export {name}={path}; "));
                }
            }
        } else if self.file.confines() && self.file.topology.node(endpoint.node).image.is_none() {
            // The error for a denied write recommends this variable.
            script.insert_str(0, "export TMPDIR=\"${TMPDIR:-/tmp}\"; ");
        }
        Ok(vec![SHELL.into(), "-c".into(), script.into(), directory.into()])
    }

    /// Applies the stop signal of `service` or its `image`, or notes that it cannot be sent.
    fn set_stop_signal(
        &self,
        confinement: &mut Confinement,
        service: &Service,
        image: &image::Image,
    ) -> io::Result<()> {
        let Some(name) = service.stop_signal.as_ref().or(image.stop_signal.as_ref()) else {
            return Ok(());
        };
        if let Some(signal) = container::parse_stop_signal(name) {
            confinement.stop_signal(signal);
            return Ok(());
        }
        let note = format!("{} is stopped with SIGTERM, not its stop signal {name}", service.name);
        Remarks::of_notes([Note::measurement(note)]).add_to(&self.run)
    }

    fn confine(
        &self,
        endpoint: Endpoint,
        launch: &Launch,
        image: Option<&image::Image>,
        container: Container,
    ) -> Confinement {
        let mut confinement = managed_cluster::confinement(launch, &self.directory);
        if image.is_none() {
            let directories = caches::copied_directories(&self.directory);
            directories.iter().for_each(|directory| confinement.private_copy(directory));
        }
        for directory in &self.file.private_directories {
            confinement.private_directory(&self.directory.join(directory));
        }
        image.into_iter().for_each(|image| confinement.root_file_system(&image.root));
        if let Some((_, name)) = container
            .process
            .variables
            .iter()
            .find(|it| it.0 == "HOSTNAME" && container.working_directory.is_some())
        {
            confinement.host_name(name);
        } else if self.file.host_names {
            confinement.host_name(&host_name(&endpoint));
        }
        confinement.container(container);
        confinement
    }
}

impl Database for StoreFileCluster {
    fn port(&self) -> u16 {
        self.file.port.first()
    }

    fn port_of(&self, node: Node) -> u16 {
        self.file.topology.node(node).port.of(node)
    }

    fn shares_localhost(&self) -> bool {
        self.file.port.of_each().is_some()
    }

    fn has_readiness_check(&self, node: Node) -> bool {
        self.file.topology.node(node).ready.is_some()
    }

    fn address_advice(&self, endpoint: Endpoint, addresses: &[SocketAddr]) -> Option<String> {
        let description = self.file.topology.node(endpoint.node);
        // An entry point may run a temporary server.
        if description.has_unknown_port || description.start.is_none() {
            return None;
        }
        let place = &self.file.port_place;
        let is_private = |address: &SocketAddr| {
            address.ip() != endpoint.address.ip() && address.ip().is_loopback()
        };
        Some(match !self.shares_localhost() && addresses.iter().all(is_private) {
            true => format!(
                "which is its private localhost. Make it listen on {{address}}, or let the nodes share \
                 localhost: give each its own port in {place}, as in `port = \"900{{number}}\"`"
            ),
            false => format!(
                "not on port {}: correct `port` in {place}, or set `ready` if the node is only slow",
                endpoint.address.port()
            ),
        })
    }

    fn monitoring_rules(&self) -> Rules {
        self.file.monitoring_rules()
    }

    fn start_groups(&self, nodes: u16) -> Vec<Vec<Node>> {
        match self.file.topology.stages.is_empty() {
            true => vec![Node::first(nodes).collect()],
            false => self.file.topology.stages.clone(),
        }
    }

    fn wait_for_start_group(
        &self,
        nodes: &[Node],
        endpoints: &Endpoints,
    ) -> BoxFuture<'static, Result<(), SystemError>> {
        let (store, nodes, endpoints) = (self.clone(), nodes.to_vec(), endpoints.clone());
        Box::pin(async move {
            match store.file.topology.node(nodes[0]).is_service {
                true => store.wait_for_services(nodes[0]).await,
                false => steps::wait_for_start_group(&store, &nodes, &endpoints).await,
            }
        })
    }

    fn fixed_addresses(&self) -> Vec<(Node, Ipv4Addr)> {
        let services = self.file.topology.containers();
        services
            .flat_map(|(node, it)| it.addresses.iter().map(move |address| (node, *address)))
            .collect()
    }

    fn published_ports(&self) -> Vec<PublishedPort> {
        let mut taken = std::collections::BTreeSet::new();
        let mut ports = Vec::new();
        for (node, description) in self.file.topology.running() {
            for publication in &description.container.publications {
                let Publication { address, target, is_udp, .. } = *publication;
                let mut choices = publication.choices.clone();
                if let Some(port) = choices.find(|port| taken.insert((address, *port, is_udp))) {
                    ports.push(PublishedPort { address, port, is_udp, node, target });
                }
            }
        }
        ports
    }

    fn may_complete(&self, node: Node) -> bool {
        self.file.topology.node(node).has_unknown_port
    }

    fn restart_policy(&self, node: Node) -> RestartPolicy {
        self.file.topology.node(node).container.restart
    }

    fn needed_by(&self, node: Node) -> Needs {
        self.services_needed_by(node)
    }

    fn health_check(&self, node: Node) -> Option<HealthCheck> {
        self.service_health_check(node)
    }

    fn is_ready(&self, endpoint: Endpoint) -> BoxFuture<'_, bool> {
        Box::pin(self.accepts_requests(endpoint))
    }

    fn startup_advice(&self, node: Node, status: ExitStatus) -> Option<String> {
        let description = Some(self.file.topology.node(node)).filter(|node| node.is_service)?;
        let Service { name, place, is_setup, .. } = &description.container;
        Some(match is_setup {
            true => {
                format!("the setup service {name} ({place}) failed repeatedly")
            }
            false if !status.success() => format!("the service is defined in {place}"),
            false => format!(
                "the service is defined in {place}; if it is meant to exit, list it in `setup` of `[services]`"
            ),
        })
    }

    fn on_process(&self, node: Node, state: ProcessState) {
        self.launched.lock().entry(node).or_default().state = Some(state);
    }

    fn launch(&self, node: Node, endpoints: &Endpoints, directory: &RunDir) -> io::Result<Launch> {
        let found = endpoints.iter().find(|endpoint| endpoint.node == node).copied();
        let endpoint = found.unwrap_or(Endpoint {
            node,
            address: (address_of(node, endpoints), self.port()).into(),
        });
        if self.shares_localhost() && endpoint.address.port() == 0 {
            return Err(io::Error::other(format!(
                "{}: `port` gives no port to {node}; add one to its list",
                self.file.port_place
            )));
        }
        let (settings, data) =
            (self.file.topology.node(node), managed_cluster::data_directory(directory, node));
        let scratch = scratch_directory(&data);
        if let (Ok(()), Some(project)) = (self.endpoints.set(endpoints.clone()), &self.file.project)
        {
            let mut notes = vec![Note::new(NoteKind::Services, &project.roles)];
            notes.extend(project.notes.iter().map(Note::measurement));
            notes.push(Note::new(NoteKind::Scope, container::differences_note()));
            Remarks::of_notes(notes).add_to(directory)?;
        }
        std::fs::create_dir_all(&data)?;
        self.publish_names(endpoints)?;
        let service = self.container_settings(endpoint, endpoints).map_err(io::Error::other)?;
        let image = settings.image.as_ref().map(|name| image::unpack_cached(name, &self.directory));
        let image = image.transpose().map_err(io::Error::other)?;
        let mut container =
            self.container(node, &service, image.as_ref(), settings.start.is_none());
        let lowered = container.process.lowered_limits();
        let lowered = lowered
            .map(|it| format!("the `{it}` limit of {} is lowered to this user's", service.name));
        for note in lowered {
            Remarks::of_notes([Note::new(NoteKind::Scope, note)]).add_to(directory)?;
        }
        container.mounts.extend(self.hosts_mount(settings, &scratch, endpoints));
        let mut words = match &settings.start {
            Some(start) => self.shell_command(start, (endpoint, endpoints), &scratch)?,
            None => Vec::new(),
        };
        if let Some(image) = &image {
            transcript::note_start(format_args!(
                "# {} runs the image {}",
                service.name, image.digest
            ));
            let mut command = vec![SHELL.to_owned()];
            if settings.start.is_none() {
                command = container::command_line(&service, image);
                words = command.iter().map(OsString::from).collect();
                let name = service.hostname.clone().unwrap_or_else(|| host_name(&endpoint));
                set_host_name(&mut container, name, &scratch);
            }
            container::check_mounts(&service, &container, image).map_err(io::Error::other)?;
            let mut checked = container::check_program(&command, &container, image);
            if !settings.run_as_root {
                container.process.user = User::Mapped(NOBODY, NOBODY);
            } else if settings.start.is_none() || service.user.is_some() {
                checked = checked
                    .and_then(|()| container::set_user(&mut container, &service, image, &command));
            }
            checked.map_err(|why| {
                io::Error::other(format!(
                    "{}: {why}",
                    settings.image.as_deref().unwrap_or_default()
                ))
            })?;
        } else {
            let variables =
                service.environment.iter().map(|(name, value)| format!("{name}={value}"));
            let env = (!service.environment.is_empty()).then(|| "env".to_owned());
            let user = managed_cluster::as_ordinary_user(NOBODY);
            let user = user.into_iter().filter(|_| !settings.run_as_root);
            words.splice(..0, user.chain(env.into_iter().chain(variables).map(OsString::from)));
        }
        self.issue_certificate(endpoint, &data, &host_names::of(endpoint.address.ip()))?;
        share_certificates(&mut container, scratch.join("tls"))?;
        // A node that is given `{data}` keeps its data there, and may need it to be empty.
        let values = service.environment.iter().map(|(_, value)| value.into());
        let mut texts = words.iter().map(|word| word.to_string_lossy()).chain(values);
        let is_given_data = texts.any(|text| text.contains(&*data.to_string_lossy()));
        container.are_files_on_disk = container.working_directory.is_some() && !is_given_data;
        let (program, log) =
            (words.remove(0).into(), directory.node(&node.to_string()).join("log"));
        let launch = Launch { program, args: words, data, log };
        let has_project = self.file.command_setup.is_embedded && image.is_none();
        let mut confinement = (self.file.confines() || image.is_some() || has_project)
            .then(|| self.confine(endpoint, &launch, image.as_ref(), container));
        if let Some(confinement) = confinement.as_mut().filter(|_| has_project) {
            confinement.private_project(self.project(&scratch)?);
        }
        if let (Some(confinement), Some(image), None) = (&mut confinement, &image, &settings.start)
        {
            self.set_stop_signal(confinement, &service, image)?;
            for limitation in machine_limitations() {
                Remarks::of_notes([Note::new(NoteKind::Scope, limitation)]).add_to(directory)?;
            }
        }
        // The initial contents must exist before a supervisor takes them as durable.
        confinement.iter().try_for_each(Confinement::create_storage)?;
        let health_timeout =
            service.health_timeout.or(image.as_ref().and_then(|image| image.health_timeout));
        let healthcheck =
            service.healthcheck.or(image.map(|it| it.healthcheck)).unwrap_or_default();
        let launched =
            LaunchedNode { confinement, healthcheck, health_timeout, ..LaunchedNode::default() };
        self.launched.lock().insert(node, launched);
        Ok(launch)
    }

    fn confinement(&self, endpoint: Endpoint, _: &Launch) -> Option<Confinement> {
        self.launched.lock().get(&endpoint.node)?.confinement.clone()
    }

    fn new_version(
        &self,
        endpoint: Endpoint,
        endpoints: &Endpoints,
        (_, old_confinement): &NodeStart,
    ) -> io::Result<Option<NodeStart>> {
        let Some(upgraded) = self.upgraded() else { return Ok(None) };
        let launch = upgraded.launch(endpoint.node, endpoints, &self.run)?;
        let confinement = upgraded.confinement(endpoint, &launch);
        let mut both = confinement.iter().zip(old_confinement);
        if both.any(|(new, old)| !new.keeps_files_of(old)) {
            return Err(io::Error::other(
                "it would not find the old version's data; give both the same volumes, and `{data}` to \
                 both or to neither",
            ));
        }
        Ok(Some((launch, confinement)))
    }

    fn note_on_shared_files(&self) -> Option<String> {
        // Whoever writes `confine = true` knows that the copies are private.
        let launched = self.file.confine.is_none().then(|| self.launched.lock())?;
        let copies = launched.iter().filter_map(|(node, launched)| {
            let confinement = launched.confinement.as_ref()?;
            let scratch = scratch_directory(&managed_cluster::data_directory(&self.run, *node));
            confinement
                .changes_to(&self.directory)
                .or_else(|| private_view::find(&self.directory, &scratch.join("view")))
        });
        shared_files::note(&self.directory, copies)
    }

    fn directory_of_confined(&self, node: Node) -> Option<PathBuf> {
        let is_confined = self.file.confines() && self.file.topology.node(node).image.is_none();
        let project = self.directories_of_commands(node).map(|directories| directories.data);
        is_confined.then(|| project.unwrap_or_else(|| self.directory.to_path_buf()))
    }

    fn change_members(
        &self,
        request: MembershipRequest,
        _: &RunDir,
    ) -> BoxFuture<'static, MembershipResult> {
        let store = self.clone();
        Box::pin(
            async move { MembershipResult::Reply(steps::change_members(&store, request).await) },
        )
    }

    fn set_up(&self, endpoints: &Endpoints) -> BoxFuture<'static, Result<(), SystemError>> {
        let (store, endpoints) = (self.clone(), endpoints.clone());
        Box::pin(async move {
            store.run_setup_and_start_clients(&endpoints).await?;
            store.check_leader_condition(&endpoints).await
        })
    }

    fn after_restart(
        &self,
        endpoint: Endpoint,
        endpoints: &Endpoints,
        progress: AfterRestartStatus,
    ) -> Option<BoxFuture<'static, ()>> {
        let (store, endpoints) = (self.clone(), endpoints.clone());
        let steps =
            async move { steps::after_restart(&store, endpoint, &endpoints, &progress).await };
        (!self.file.topology.node(endpoint.node).after_restart.is_empty())
            .then(|| Box::pin(steps) as _)
    }
}

/// Returns a note for each feature of containers that this machine refuses.
fn machine_limitations() -> Vec<String> {
    let shared_namespace = process_namespace_error().map(|error| {
        format!(
            "containers see each other's processes, and none has a process 1 of its own, \
             because this machine refuses a new PID namespace or /proc: {error}"
        )
    });
    let unwatched = seccomp_listener_error().map(|error| {
        format!(
            "an entry point that restarts itself for ever is not detected, and a process 1 may \
             ignore its own crash signals, because this machine refuses a seccomp listener: {error}"
        )
    });
    shared_namespace.into_iter().chain(unwatched).collect()
}
