//! Any store, without code: a file says how its nodes are started, and how clients speak to them, by HTTP
//! requests or by a program in any language. `docs/your-store.md` is the guide.
//!
//! | module | what it is for |
//! |---|---|
//! | `file`, `check`, `settings`, `template`, `answer` | what the file says |
//! | `own`, `generator` | its own operations and workloads |
//! | `roles`, `launch`, `image` | how nodes are started |
//! | `store`, `command`, `leader`, `custom_faults` | how a run reaches the nodes, and runs the file's commands |
//! | `requests`, `program`, `sql`, `outcome` | the clients |
//! | `steps`, `rehearsal`, `leftovers` | what happens between the start and the work |
//! | `running`, `faults` | nodes that others started, and what is done to them |
//! | `traffic`, `ports` | what is observed of those nodes |

mod answer;
mod check;
mod command;
mod custom_faults;
mod faults;
mod file;
mod generator;
#[cfg(target_os = "linux")]
mod image;
#[cfg(target_os = "linux")]
mod launch;
mod leader;
mod leftovers;
mod outcome;
mod own;
mod ports;
mod program;
mod rehearsal;
mod requests;
mod roles;
mod running;
pub(crate) mod settings;
#[cfg(target_os = "linux")]
mod sql;
mod steps;
mod store;
mod template;
mod traffic;

use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rashomon_harness::plan::Plan;
use rashomon_harness::run::inputs::{self, Inputs};
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, Cluster, Profile, System, SystemError, Unsuitable};
use rashomon_harness::workload::WorkloadName;
use rashomon_nemesis::{FaultKind, FaultKinds, Node};

use crate::api::{Api, Contact, Place, Places};
use crate::command_line;
use faults::Faults;
use file::File;
use running::Running;
use steps::ANSWER_LIMIT;
use store::Store;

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
    workloads: Vec<WorkloadName>,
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
        // The name is the file's to give. It may follow a client's command whose quotes a shell has removed.
        let named =
            settings.rsplit_once(Plan::NAME_SETTING).filter(|(_, name)| !name.contains(','));
        let mut settings =
            settings::read(named.map_or(settings, |(rest, _)| rest.trim_end_matches(',')))?;
        let name_setting = Plan::NAME_SETTING.trim_end_matches('=');
        settings.retain(|(name, _)| name != name_setting);
        let file = File::read(Path::new(path), &settings)?;
        let place = std::path::absolute(path).map_err(|error| format!("{path}: {error}"))?;
        // The copy in a run directory runs its commands where the original did.
        let original = inputs::original_directory(&place);
        let directory = original.as_deref().or(place.parent()).unwrap_or(&place);
        // There are few systems, and each lives as long as the program.
        let functions = file.functions().into_iter().map(|f| &*f.to_owned().leak());
        let functions = functions.collect::<Vec<_>>().leak();
        let workloads = own::in_order(&file.workloads).into_iter();
        let workloads = workloads
            .map(|(name, it)| it.get_ref().definition(name, &file, directory).into())
            .collect();
        settings.extend(file.name.clone().map(|name| (name_setting.to_owned(), name)));
        let name = path.to_owned() + &settings::written(&settings);
        Ok(Described { name, file: file.into(), directory: directory.into(), functions, workloads })
    }
}

impl System for Described {
    fn name(&self) -> String {
        self.name.clone()
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        let of_roles = self.file.numbered_roles().last().map(|(_, nodes)| *nodes.end());
        match of_roles.or(u16::try_from(self.file.nodes.len()).ok()) {
            Some(0) | None => (1..=7, 3),
            Some(fixed) => (fixed..=fixed, fixed),
        }
    }

    fn profile(&self, nodes: u16) -> Result<Profile, Unsuitable> {
        // Checked here and not when the file is read, because `--client` is applied in between.
        let mut undescribed =
            self.file.operations.iter().filter(|(_, it)| it.get_ref().request.is_none());
        if let Some((f, _)) = undescribed.next().filter(|_| self.file.client.is_none()) {
            return Err(Unsuitable(format!(
                "{}: give `[operations.{f}]` a `request`, or name a client program, as in `client = \"./client.py {{address}}\"`",
                self.name
            )));
        }
        let has_clients = self.file.client.is_some()
            || self.file.sql.is_some()
            || !self.file.operations.is_empty();
        if !has_clients && self.file.reads().is_none() {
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

    #[cfg(target_os = "linux")]
    fn prepare(&self) -> Result<(), SystemError> {
        let unpack = |name| image::unpacked(name, &self.directory).map(drop);
        self.file.images().try_for_each(unpack).map_err(SystemError::Missing)
    }

    fn own_workloads(&self) -> Vec<WorkloadName> {
        self.workloads.clone()
    }

    fn pads_values(&self) -> bool {
        self.file.sql.is_none() || self.file.client.is_some()
    }

    fn operation_timeout(&self) -> Duration {
        Duration::from_millis(self.file.operation_timeout_ms.unwrap_or(Plan::OPERATION_TIMEOUT_MS))
    }

    fn roles(&self) -> Vec<(String, Vec<Node>)> {
        self.file
            .numbered_roles()
            .map(|(role, nodes)| (role.name.clone(), nodes.map(Node).collect()))
            .collect()
    }

    fn custom_faults(&self) -> Vec<String> {
        self.file.custom_faults.keys().cloned().collect()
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
        self.file.starts_nodes()
    }

    fn has_client_processes(&self) -> bool {
        self.file.client.is_some()
    }

    fn inputs(&self) -> Inputs {
        let programs = |command: String| command_line::programs(&command, &self.directory);
        let mut inputs = Inputs::default();
        inputs.files.push(split(&self.name).0.into());
        inputs.programs.extend(self.file.command_texts().into_iter().flat_map(programs));
        inputs.commands.extend(self.file.command_texts());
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
            self.prepare()?;
            let store = Store::new(&self.file, &self.directory, plan, directory)?;
            // Mistakes in the programs of a workload are reported before any node starts.
            if let Some(model) = plan.workload.custom().and_then(|it| it.program.as_ref()) {
                model.try_out().map_err(|error| SystemError::Missing(error.to_string()))?;
            }
            let sample =
                store.generator(plan).map(|it| rehearsal::custom::sample(plan, it)).transpose()?;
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
            let deadline =
                Instant::now() + patience + 2 * Duration::from_millis(plan.operation_timeout_ms);
            match sample {
                Some(sample) => {
                    rehearsal::custom::rehearse(&mut *client, &sample, deadline).await?;
                }
                None => rehearsal::rehearse(&mut *client, plan, deadline).await?,
            }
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
        let mut faults = match self.file.starts_nodes() {
            #[cfg(target_os = "linux")]
            true => crate::hosted::faults(),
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
        store.set_up_and_warm_up(&places).await?;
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
