//! Any store, without code: a file says how its nodes are started, and how clients speak to them, by HTTP
//! requests or by a program in any language. `docs/your-store.md` is the guide.
//!
//! | module | what it is for |
//! |---|---|
//! | `file`, `settings`, `template`, `answer` | what the file says |
//! | `command` | commands of the file |
//! | `requests`, `program`, `outcome` | the clients |
//! | `steps`, `rehearsal`, `leftovers` | what happens between the start and the work |
//! | `running`, `faults` | nodes that others started, and what is done to them |
//! | `traffic`, `ports` | what is observed of those nodes |

mod answer;
mod command;
mod faults;
mod file;
mod leftovers;
mod outcome;
mod ports;
mod program;
mod rehearsal;
mod requests;
mod running;
pub(crate) mod settings;
mod steps;
mod template;
mod traffic;

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, Instant};

use rashomon_harness::plan::Plan;
use rashomon_harness::run::inputs::{self, Inputs};
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, Cluster, Profile, System, SystemError, Unsuitable};
use rashomon_nemesis::{FaultKind, FaultKinds, Node};

use crate::api::{Api, Connection, Contact, Place, Places, Said};
use crate::command_line;
#[cfg(target_os = "linux")]
use crate::hosted::{Order, Ordered};
use command::Shell;
use faults::Faults;
use file::File;
use leftovers::WithoutLeftovers;
use program::{Pool, Programs};
use requests::{Http, Requests};
use running::{Prefixed, Running};
use steps::ANSWER_LIMIT;
use template::{OfNode, Template, of_member};
use traffic::Traffic;

/// What the name of a file ends with that describes a store.
const ENDING: &str = ".toml";

/// A store that a file describes.
pub(crate) struct Described {
    /// The file with its settings, as in `store.toml:stale=true`.
    name: String,
    file: Arc<File>,
    /// Where the file is, and commands are run.
    directory: Arc<Path>,
    functions: &'static [&'static str],
}

/// Whether this text names a file, and not a store in the list.
pub(crate) fn is_file(text: &str) -> bool {
    rashomon_harness::text_file::is_toml(split(text).0)
}

/// Splits a name into the file and its settings. The directories of an absolute path may contain colons.
fn split(text: &str) -> (&str, &str) {
    let colon = match text.starts_with('/') {
        true => text.to_ascii_lowercase().find(".toml:").map(|at| at + ENDING.len()),
        false => text.find(':'),
    };
    colon.map_or((text, ""), |at| (&text[..at], &text[at + 1..]))
}

impl Described {
    /// Reads a file with its settings.
    ///
    /// # Errors
    /// When it cannot be read, or makes no sense.
    pub(crate) fn open(text: &str) -> Result<Self, String> {
        let (path, settings) = split(text);
        let settings = settings::read(settings)?;
        let file = File::read(Path::new(path), &settings)?;
        let place = std::path::absolute(path).map_err(|error| format!("{path}: {error}"))?;
        // The copy in a run directory runs its commands where the original did.
        let original = inputs::original_directory(&place);
        let directory = original.as_deref().or(place.parent()).unwrap_or(&place);
        // There are few systems, and each lives as long as the program.
        let functions = file.functions().leak();
        let name = path.to_owned() + &settings::written(&settings);
        Ok(Described { name, file: file.into(), directory: directory.into(), functions })
    }
}

impl System for Described {
    fn name(&self) -> String {
        self.name.clone()
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        match u16::try_from(self.file.nodes.len()) {
            Ok(0) | Err(_) => (1..=7, 3),
            Ok(running) => (running..=running, running),
        }
    }

    fn profile(&self, nodes: u16) -> Result<Profile, Unsuitable> {
        // Checked here and not when the file is read, because `--client` is applied in between.
        if self.file.client.is_none() && self.file.reads().is_none() {
            return Err(Unsuitable(format!(
                "{}: say how clients read, in `[read]`, or name a client program, as in \
                 `client = \"./client.py {{address}}\"` or with --client",
                self.name
            )));
        }
        Ok(Profile {
            name: self.name(),
            functions: self.functions,
            faults: self.faults(nodes),
            guarantees: self.file.guarantees.clone(),
            has_leader: self.file.leader.is_some(),
            changes_members: !self.file.members.add.is_empty(),
            hands_over: !self.file.members.lead.is_empty(),
            retries_safe: self.file.retries_safe,
            survives_disk_loss: true,
            trusts_clocks: false,
        })
    }

    fn admin_actions(&self) -> Vec<String> {
        self.file.admin.keys().cloned().collect()
    }

    /// Without a request for it, a deletion is a write of `null`, which many stores reject.
    fn is_unsuited_to(&self, workload: &str) -> bool {
        workload == "delete" && self.file.deletes_by_writing()
    }

    fn election_time(&self) -> Duration {
        Duration::from_millis(self.file.election_time_ms.into())
    }

    fn needs_hosts(&self) -> bool {
        self.file.start.is_some()
    }

    fn has_client_processes(&self) -> bool {
        self.file.client.is_some()
    }

    fn inputs(&self) -> Inputs {
        let programs = |command: String| command_line::programs(&command, &self.directory);
        let mut inputs = Inputs::default();
        inputs.files.push(split(&self.name).0.into());
        inputs.programs.extend(self.file.commands().map(Template::text).flat_map(programs));
        inputs.commands.extend(self.file.commands().map(Template::text));
        inputs.commands.extend(self.file.faults.texts());
        inputs.project = Some(self.directory.to_path_buf());
        inputs
    }

    fn start<'a>(
        &'a self,
        plan: &'a Plan,
        directory: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>> {
        Box::pin(async {
            let store = self.store(plan, directory)?;
            let cluster = if self.needs_hosts() {
                start(store, plan, directory).await?
            } else {
                self.reach(store, plan, directory).await?
            };
            // After a crash in the first start, a store that does not answer has a bug, and not a wrong store file.
            #[cfg(target_os = "linux")]
            if crate::first_start::FirstStart::of(plan).is_some() {
                return Ok(cluster);
            }
            let mut client = cluster.client(0, 0)?;
            // What has just been started may have to choose a leader first.
            let patience = Duration::from_secs(if self.needs_hosts() { 15 } else { 3 });
            rehearsal::rehearse(&mut *client, plan, Instant::now() + patience).await?;
            Ok(cluster)
        })
    }
}

#[cfg(target_os = "linux")]
async fn start(
    store: Store,
    plan: &Plan,
    directory: &RunDir,
) -> Result<Box<dyn Cluster>, SystemError> {
    Ok(Box::new(crate::hosted::Hosted::start(store, plan, directory).await?))
}

#[cfg(not(target_os = "linux"))]
async fn start(_: Store, _: &Plan, _: &RunDir) -> Result<Box<dyn Cluster>, SystemError> {
    let why = "nodes can be started on Linux only: start them yourself, and name them with `nodes`";
    Err(SystemError::Missing(why.into()))
}

impl Described {
    fn faults(&self, nodes: u16) -> FaultKinds {
        let mut faults = match &self.file.start {
            #[cfg(target_os = "linux")]
            Some(_) => crate::hosted::faults(),
            _ => self.file.faults.kinds(),
        };
        if !self.file.members.add.is_empty() {
            faults.0.insert(FaultKind::Membership);
        }
        if nodes == 1 {
            faults.0.retain(|kind| !matches!(kind, FaultKind::Partition | FaultKind::Link));
        }
        faults
    }

    fn store(&self, plan: &Plan, directory: &RunDir) -> Result<Store, SystemError> {
        let http = Http::new(self.file.clone()).map_err(|error| SystemError::Other {
            what: "cannot build an HTTP client".into(),
            source: Box::new(error),
        })?;
        let first_id = if self.needs_hosts() { 0 } else { running::first_request_id() };
        Ok(Store {
            file: self.file.clone(),
            http,
            directory: self.directory.clone(),
            errors: directory.path().join("clients.log"),
            numbers: Arc::new(AtomicU64::new(first_id)),
            clients: plan.concurrency,
            waiting: Pool::default(),
            prefix: (!self.needs_hosts()).then(running::prefix),
            traffic: Traffic::default(),
        })
    }

    /// The cluster of nodes that run already.
    async fn reach(
        &self,
        store: Store,
        plan: &Plan,
        directory: &RunDir,
    ) -> Result<Box<dyn Cluster>, SystemError> {
        let nodes = self.file.nodes.iter().zip(Node::first(plan.nodes));
        let places: Places = nodes.map(|(at, node)| Place { node, address: at.0 }).collect();
        for place in places.iter() {
            let mut chances = 5;
            while !store.is_ready(*place).await {
                chances -= 1;
                if chances == 0 {
                    let why = format!("{} does not answer at {}", place.node, place.address);
                    return Err(SystemError::Missing(why));
                }
                tokio::time::sleep(ANSWER_LIMIT).await;
            }
        }
        steps::set_up(&store, &places).await?;
        store.warm_up(&places).await?;
        let faults = Faults {
            commands: self.file.faults.clone(),
            places: places.clone(),
            lists: self.file.lists(),
            directory: self.directory.clone(),
            run: directory.clone(),
            state: Default::default(),
        };
        faults.try_ssh().await?;
        let traffic = store.traffic.clone();
        Ok(Box::new(Running::new(
            Contact::new(store, places, plan),
            faults,
            traffic,
            self.file.rules(),
        )))
    }
}

/// How to speak to the nodes of the store.
#[derive(Clone)]
struct Store {
    file: Arc<File>,
    http: Http,
    /// Where commands are run.
    directory: Arc<Path>,
    /// What client programs say is wrong.
    errors: PathBuf,
    /// Numbers for operations.
    numbers: Arc<AtomicU64>,
    /// How many clients will work.
    clients: u16,
    /// Client programs that have started already.
    waiting: Pool,
    /// What stands before every key, where nodes have those of earlier runs.
    prefix: Option<Arc<str>>,
    /// The requests to nodes that run already.
    traffic: Traffic,
}

impl Store {
    fn start_programs(
        &self,
        command: &Template<OfNode>,
        home: Place,
        places: &Places,
    ) -> Result<Programs, SystemError> {
        let (lists, directory) = (self.file.lists(), self.directory.clone());
        let shell = Shell { command: command.clone(), lists, directory };
        Programs::new(shell, home, places, self.errors.clone(), self.numbers.clone())
    }

    /// Starts the programs of all clients: those that work, one that reads at each node in the end, and the one
    /// that tries out the store before.
    async fn warm_up(&self, places: &Places) -> Result<(), SystemError> {
        let Some(command) = &self.file.client else { return Ok(()) };
        let workers = places.iter().cycle().take(usize::from(self.clients));
        let homes = workers.chain(places.iter()).chain(&places[..1]);
        let start = |home: &Place| Ok((*home, self.start_programs(command, *home, places)?));
        let started = homes.map(start).collect::<Result<_, SystemError>>()?;
        self.waiting.fill(started).await;
        Ok(())
    }

    async fn ask_for_leader(&self, place: Place, leader: &file::Leader) -> Option<Said> {
        let name = |name: &str| of_member(&place, name);
        let line = (&leader.request.method, leader.request.target.fill(name));
        let body = leader.body.as_ref().map(|body| body.fill(name));
        let (answer, _) = self.http.exchange(place, line, body, ANSWER_LIMIT).await.ok()?;
        let number = |pointer: &Option<answer::Pointer>| {
            pointer.as_ref().and_then(|it| it.text(&answer)?.parse().ok()).unwrap_or(0)
        };
        Some(Said {
            leads: leader.is.holds(&answer, &name),
            term: number(&leader.term),
            index: number(&leader.index),
        })
    }
}

impl Api for Store {
    fn ask(&self, place: Place) -> BoxFuture<'_, Option<Said>> {
        Box::pin(async move {
            match &self.file.leader {
                Some(leader) => self.ask_for_leader(place, leader).await,
                None => {
                    let said = Said { leads: false, term: 0, index: 0 };
                    self.is_ready(place).await.then_some(said)
                }
            }
        })
    }

    fn admin<'a>(
        &'a self,
        action: &'a str,
        at: Place,
        places: &'a Places,
    ) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(steps::administer(self, action, at, places))
    }

    fn connect(&self, home: Place, places: &Places) -> Result<Box<dyn Connection>, SystemError> {
        let connection: Box<dyn Connection> = match &self.file.client {
            Some(command) => Box::new(match self.waiting.take(home.node) {
                Some(programs) => programs,
                None => self.start_programs(command, home, places)?,
            }),
            None => {
                Box::new(Requests::new(self.http.clone(), places.clone(), self.numbers.clone()))
            }
        };
        let connection = match self.prefix.clone() {
            Some(prefix) => self.traffic.observe(Box::new(Prefixed { connection, prefix })),
            None => connection,
        };
        Ok(Box::new(WithoutLeftovers::new(connection)))
    }

    fn has_leader(&self) -> bool {
        self.file.leader.is_some()
    }

    fn pins_final_reads(&self) -> bool {
        true
    }

    fn retries_safe(&self) -> bool {
        self.file.retries_safe
    }
}

#[cfg(target_os = "linux")]
impl crate::hosted::Database for Store {
    fn port(&self) -> u16 {
        self.file.port
    }

    fn rules(&self) -> crate::monitor::Rules {
        self.file.rules()
    }

    fn launch(
        &self,
        node: Node,
        places: &Places,
        directory: &RunDir,
    ) -> std::io::Result<rashomon_nemesis::Launch> {
        let place = places.iter().find(|place| place.node == node).copied().unwrap_or(places[0]);
        let data = crate::hosted::data(directory, node);
        std::fs::create_dir_all(&data)?;
        let command = self.file.start.clone().expect("only started if the file says how");
        let shell = Shell { command, lists: self.file.lists(), directory: self.directory.clone() };
        let (program, args) = shell.words(place, places, &data);
        let log = directory.node(&node.to_string()).join("log");
        Ok(rashomon_nemesis::Launch { program, args, data, log })
    }

    fn confinement(
        &self,
        launch: &rashomon_nemesis::Launch,
    ) -> Option<rashomon_nemesis::hosts::Confinement> {
        self.file.confine.then(|| {
            let mut confinement = crate::hosted::confinement(launch, &self.directory);
            for directory in &self.file.private_directories {
                confinement.private_directory(&self.directory.join(directory));
            }
            confinement
        })
    }

    fn order(&self, order: Order, _: &RunDir) -> BoxFuture<'static, Ordered> {
        let store = self.clone();
        Box::pin(async move { Ordered::Reply(steps::carry_out(&store, order).await) })
    }

    fn set_up(&self, places: &Places) -> BoxFuture<'static, Result<(), SystemError>> {
        let (store, places) = (self.clone(), places.clone());
        Box::pin(async move {
            steps::set_up(&store, &places).await?;
            store.warm_up(&places).await
        })
    }
}
