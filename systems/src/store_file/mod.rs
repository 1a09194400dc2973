//! Stores that are described by a TOML file instead of Rust code. The file specifies how nodes
//! start, and how clients talk to them: by HTTP requests, SQL, or a client program in any language.
//! `docs/your-store.md` is the guide.
//!
//! A file can instead list *external* nodes, which are already running and which the run does not
//! start.
//!
//! | module | purpose |
//! |---|---|
//! | `format` | parsing and validating the file |
//! | `nodes` | describing, starting and probing nodes, external nodes, and their faults |
//! | `containers` | container images and Compose files |
//! | `clients` | clients, custom workloads, the user's own commands and the smoke test |

mod clients;
pub mod containers;
pub mod format;
mod nodes;

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rashomon_checker::internal::verdict::finding::FindingKind;
use rashomon_harness::internal::client::status::NotServing;
use rashomon_harness::internal::client::{DatabaseApi, Endpoint, Endpoints};
use rashomon_harness::internal::directory::store_name::NAME_SETTING;
use rashomon_harness::internal::notes::note::Note;
use rashomon_harness::internal::planning::upgrade::DOWNGRADE;
use rashomon_harness::internal::results::remarks::Remarks;
use rashomon_harness::internal::run_files::inputs::saving::files_below;
use rashomon_harness::internal::run_files::inputs::{self, Inputs};
use rashomon_harness::internal::run_files::redaction::{credentials, redact};
use rashomon_harness::internal::run_files::start_watch;
use rashomon_harness::internal::system::missing_operation::MissingOperation;
use rashomon_harness::internal::system::properties::{ClaimSource, Hosting, Properties};
use rashomon_harness::internal::system::requirements::Requirements;
use rashomon_harness::internal::system::variation::HuntOptions;
use rashomon_harness::internal::text::text_file::{self, is_toml};
use rashomon_harness::internal::workload::commands::Commands;
use rashomon_harness::plan::{Plan, WorkloadName};
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, Cluster, Profile, System, SystemError, Unsuitable};
use rashomon_nemesis::internal::os::proxy_variables::add_external_hosts;
use rashomon_nemesis::internal::os::tool::Tool;
use rashomon_nemesis::{FaultKind, FaultKinds, Node};

use crate::programs::command_line;
use clients::smoke_test;
use clients::smoke_test::survey::Survey;
use format::file::File;
use format::settings::CONFINE_SETTING;
use nodes::cluster::StoreFileCluster;
use nodes::external::ExternalCluster;
use nodes::external::faults::CommandFaultInjector;
use nodes::external::healing_journal::HealingJournal;
use nodes::external::own_keys::OwnKeys;
use nodes::steps::PROBE_TIMEOUT;

/// The name of the store without nodes, whose commands contain the database.
pub const NO_NODES: &str = "none";
/// The file name extensions of a store file, and of the Compose files that can stand in for one.
const EXTENSIONS: [&str; 3] = [".toml", ".yaml", ".yml"];
/// The settings of a Compose file that are keys of its implied store file, not variables.
const KEY_SETTINGS: [&str; 3] = ["port", "guarantees", CONFINE_SETTING];

/// A store that is described by a store file.
pub(crate) struct StoreFileDefinition {
    /// The file's path and settings, as in `store.toml:stale=true`.
    name: String,
    /// Whether the name stands for a store file that does not exist.
    is_implied: bool,
    /// The warning about a setting that the Compose file does not use.
    unused_setting: Option<String>,
    file: Arc<File>,
    /// The same file with the settings of its `[upgrade]`.
    new_version: Option<Arc<File>>,
    /// The file's directory, which is the working directory of its commands.
    directory: Arc<Path>,
    functions: &'static [&'static str],
    workloads: Vec<WorkloadName>,
    /// The operation that the latest smoke test found missing, if any.
    found_missing: Mutex<Option<MissingOperation>>,
    /// The required operations that smoke tests found missing in the client program.
    unimplemented: Mutex<Vec<MissingOperation>>,
}

/// Whether `text` names a store file, or something that stands for one, rather than a registered
/// system.
pub fn is_file(text: &str) -> bool {
    let path = split_path_and_settings(text).0;
    path == NO_NODES || EXTENSIONS.iter().any(|it| path.to_ascii_lowercase().ends_with(it))
}

/// Returns the text of the store file that `path` stands for, unless it is a store file itself. The
/// `settings` of a Compose file are its variables, except for the [`KEY_SETTINGS`].
fn implied_store_file(path: &str, settings: &[(String, String)]) -> Option<String> {
    if is_toml(path) {
        return None;
    }
    let (mut keys, mut variables) = (toml::Table::new(), toml::Table::new());
    for (name, value) in settings {
        let typed = match name.as_str() {
            "port" => value.parse().ok().map(toml::Value::Integer),
            CONFINE_SETTING => value.parse().ok().map(toml::Value::Boolean),
            _ => None,
        };
        let table = if KEY_SETTINGS.contains(&&**name) { &mut keys } else { &mut variables };
        table.insert(name.clone(), typed.unwrap_or_else(|| value.as_str().into()));
    }
    if path == NO_NODES {
        keys.insert("env".into(), variables.into());
    } else {
        keys.insert("compose".into(), Path::new(path).file_name()?.to_str()?.into());
        keys.insert("settings".into(), variables.into());
    }
    Some(keys.to_string())
}

/// Splits a name such as `store.toml:stale=true` into the file path and the settings. The
/// directories of an absolute path may contain colons.
fn split_path_and_settings(text: &str) -> (&str, &str) {
    let colon = match text.starts_with('/') {
        true => {
            let end =
                |it: &&str| Some(text.to_ascii_lowercase().find(&format!("{it}:"))? + it.len());
            EXTENSIONS.iter().filter_map(end).min()
        }
        false => text.find(':'),
    };
    colon.map_or((text, ""), |at| (&text[..at], &text[at + 1..]))
}

impl StoreFileDefinition {
    /// Opens the store file that `text` names, and applies the settings that follow the path.
    ///
    /// # Errors
    /// When the file cannot be read or is invalid.
    pub(crate) fn open(text: &str) -> Result<Self, String> {
        let (path, settings) = split_path_and_settings(text);
        // Discard a `name=` setting, because the store file defines the name. Remove it before
        // parsing the other settings: an unquoted `client=` command extends to the end of the text,
        // and would swallow it.
        let named = settings.rsplit_once(NAME_SETTING).filter(|(_, name)| !name.contains(','));
        let mut settings =
            format::settings::read(named.map_or(settings, |(rest, _)| rest.trim_end_matches(',')))?;
        let name_setting = NAME_SETTING.trim_end_matches('=');
        settings.retain(|(name, _)| name != name_setting);
        let file_text = text_file::read(Path::new(path)).unwrap_or_default();
        for (name, value) in &mut settings {
            *value = credentials::withhold_from_setting(name, value, &file_text);
        }
        let absolute_path =
            std::path::absolute(path).map_err(|error| format!("{path}: {error}"))?;
        // If this is the copy of the store file that an earlier test run saved, run its commands in
        // the directory of the original file.
        let original = inputs::original_directory(&absolute_path);
        let directory = original.as_deref().or(absolute_path.parent()).unwrap_or(&absolute_path);
        let implied = implied_store_file(path, &settings);
        let (mut file, mut workloads) = match &implied {
            Some(text) => {
                File::of_text((Path::new(path), text), directory, &[]).map_err(|error| {
                    let has_name = error.message.contains(path);
                    if has_name { error.message } else { format!("{path}: {}", error.message) }
                })?
            }
            None => File::read(Path::new(path), directory, &settings)?,
        };
        if let Some(text) = &implied {
            file.take_clocks_from_variables(&settings, text);
        }
        let new_version = file.read_new_version(Path::new(path), directory, &settings)?;
        let mut unused_setting = None;
        if let (Some(_), Some(project)) = (&implied, &file.project)
            && let Err(why) = project.check_settings(file.settings.keys())
        {
            unused_setting = Some(format!("{path}: {why}"));
        }
        // Leaking is fine: there are few systems, and each lives until the process exits.
        let functions = file.functions().into_iter().map(|f| &*f.to_owned().leak());
        let functions = functions.collect::<Vec<_>>().leak();
        for (name, workload) in clients::custom_workloads::in_file_order(&file.workloads) {
            workloads.push(workload.get_ref().definition(name, &file, directory).into());
        }
        settings.extend(file.name.clone().map(|name| (name_setting.to_owned(), name)));
        let format = if file.vary.is_empty() {
            format::settings::format
        } else {
            format::settings::format_extensible
        };
        let name = path.to_owned() + &format(&settings);
        Ok(StoreFileDefinition {
            name,
            is_implied: implied.is_some(),
            unused_setting,
            file: file.into(),
            new_version: new_version.map(Arc::new),
            directory: directory.into(),
            functions,
            workloads,
            found_missing: Mutex::default(),
            unimplemented: Mutex::default(),
        })
    }

    /// Returns the file of each version.
    fn versions(&self) -> impl Iterator<Item = &Arc<File>> {
        [&self.file].into_iter().chain(&self.new_version)
    }

    /// Many stores reject a write of `null`. A random rollback would mostly find its node not upgraded.
    fn unsuited_to_hunts(&self) -> &'static [&'static str] {
        match (
            self.file.deletes_by_writing_null(),
            self.file.version_actions().contains(&DOWNGRADE),
        ) {
            (true, true) => &["delete", DOWNGRADE],
            (true, false) => &["delete"],
            (false, true) => &[DOWNGRADE],
            (false, false) => &[],
        }
    }

    fn needs_user_ids(&self) -> bool {
        let nodes = self.versions().flat_map(|file| file.topology.descriptions());
        let mut with_image = nodes.filter(|node| node.image.is_some());
        with_image.any(|node| node.start.is_none() || node.container.user.is_some())
    }

    fn roles(&self) -> Vec<(String, Vec<Node>)> {
        let groups = self.file.topology.groups().into_iter();
        groups.map(|(first, nodes)| (first.group.clone(), nodes)).collect()
    }

    fn setup_names(&self) -> Vec<String> {
        let setup = self.file.topology.containers().filter(|(_, container)| container.is_setup);
        setup.map(|(node, _)| self.file.topology.name_of(node)).collect()
    }

    fn setup_notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if let Some(project) = &self.file.project {
            notes.push(project.roles.clone());
            notes.extend(project.notes.clone());
        }
        if !self.file.starts_nodes() && self.file.has_operations() {
            notes.push(format!("the keys of these runs start with {}", OwnKeys::common_prefix()));
        }
        notes
    }

    fn missing_programs(&self) -> Vec<Tool> {
        // An image, a variable, `init` or a relative entry of the `PATH` may give a node programs
        // that this process cannot see.
        let path = std::env::var_os("PATH").unwrap_or_default();
        let is_same_path = std::env::split_paths(&path).all(|entry| entry.is_absolute());
        let nodes = self.file.topology.descriptions().filter(|node| {
            is_same_path && node.image.is_none() && node.variables.is_empty() && node.init.is_none()
        });
        let commands = nodes.filter_map(|node| node.start.as_ref());
        let mut needed: Vec<Tool> =
            commands.filter_map(|command| command_line::interpreter(&command.text())).collect();
        let for_images =
            Tool::missing(&["skopeo", "umoci"].map(|name| Tool { name, package: name }));
        // Only an image that is not in the cache needs them.
        if !for_images.is_empty() && self.prepare().is_err() {
            needed.extend(for_images);
        }
        Tool::missing(&needed)
    }
}

impl System for StoreFileDefinition {
    fn name(&self) -> String {
        self.name.clone()
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        self.file.sizes()
    }

    fn profile(&self, nodes: u16) -> Result<Profile, Unsuitable> {
        // This is checked here instead of when the file is read, because `--client` can add a
        // client program after the file is read.
        let mut without_request =
            self.file.operations.iter().filter(|(_, it)| it.get_ref().request.is_none());
        if let Some((f, _)) = without_request.next().filter(|_| self.file.client.is_none()) {
            return Err(Unsuitable(format!(
                "{}: give `[operations.{f}]` a `request`, or name a client program, as in `client = \"./client.py {{address}}\"`",
                self.name
            )));
        }
        let has_clients = self.file.client.is_some()
            || self.file.sql.is_some()
            || !self.file.operations.is_empty();
        if self.file.has_operations() && !has_clients && self.file.read_request().is_none() {
            return Err(Unsuitable(format!(
                "{}: define the read request in `[read]`, or name a client program, as in \
                 `client = \"./client.py {{address}}\"` or with --client",
                self.name
            )));
        }
        Ok(Profile {
            name: self.name(),
            functions: self.functions,
            faults: self.supported_faults(nodes),
            guarantees: self.file.guarantees.clone(),
            has_leader: self.file.leader.is_some(),
            changes_members: !self.file.members.add.is_empty(),
            hands_over: !self.file.members.lead.is_empty(),
            retries_safe: self.file.retries_safe,
            survives_disk_loss: true,
            trusts_clocks: false,
        })
    }

    fn properties(&self) -> Properties {
        Properties {
            is_selectable: true,
            hosting: if self.file.starts_nodes() { Hosting::Sandbox } else { Hosting::External },
            needs_user_ids: self.needs_user_ids(),
            has_client_processes: self.file.client.is_some(),
            may_keep_data_anywhere: true,
            roles: self.roles(),
            node_names: self.file.topology.names(),
            setup_names: self.setup_names(),
            spared_nodes: self.file.topology.select(|node| !node.takes_faults),
            unreplicated_nodes: self.file.topology.select(|node| !node.container.is_server),
            own_workloads: self.workloads.clone(),
            pads_values: self.file.sql.is_none() || self.file.client.is_some(),
            operation_timeout: Duration::from_millis(
                self.file.operation_timeout_ms.unwrap_or(Plan::OPERATION_TIMEOUT_MS),
            ),
            declared_outages: self.file.unavailable.clone(),
            custom_faults: self.file.custom_faults.keys().cloned().collect(),
            admin_actions: (self.file.admin.keys().cloned())
                .chain(self.file.version_actions().iter().map(ToString::to_string))
                .collect(),
            unsuited_to_hunts: self.unsuited_to_hunts(),
            rejects_repeated_orders: true,
            election_time: Duration::from_millis(
                self.file.election_time_ms.unwrap_or(3_000).into(),
            ),
            declares_election_time: self.file.election_time_ms.is_some(),
            may_hide_leader: true,
            claims_durability: self.file.command_setup.claims_durability,
            unused_setting: self.unused_setting.clone(),
            setup_notes: self.setup_notes(),
            survives_minority_of: if self.file.survives_minority == Some(true) {
                Properties::ANY_SIZE
            } else {
                0
            },
            needs_minority: self.file.survives_minority == Some(false),
            recovery_timeout: self
                .file
                .recovery_timeout_ms
                .map(|time| Duration::from_millis(time.get().into())),
            claims: ClaimSource::StoreFile,
            keeps_size: !self.file.follows_size(),
            assumes_contact: self.file.assume_contact,
            has_unstated_clocks: !self.file.states_clocks,
            shares_localhost: self.file.port.of_each().is_some(),
            ..Properties::default()
        }
    }

    fn requirements(&self) -> Requirements {
        Requirements {
            missing_programs: self.missing_programs(),
            #[cfg(target_os = "linux")]
            why_needs_namespaces: nodes::namespaces::why_needed(
                &self.file,
                split_path_and_settings(&self.name).0.as_ref(),
            ),
            ..Requirements::default()
        }
    }

    #[cfg(target_os = "linux")]
    fn prepare(&self) -> Result<(), SystemError> {
        if let Some(program) =
            self.new_version.as_ref().and_then(|new| new.missing_program(&self.directory))
        {
            return Err(SystemError::Missing(format!(
                "the new version's program {program} does not exist; build it, or correct `[upgrade]`"
            )));
        }
        for node in self.versions().flat_map(|file| file.topology.descriptions()) {
            let Some(image) = &node.image else { continue };
            let Err(error) = containers::image::unpack_cached(image, &self.directory) else {
                continue;
            };
            let (place, build) = (&node.container.place, &node.container.build_command);
            let place = if place.is_empty() { String::new() } else { format!("{place}: ") };
            let remedy = build.iter().map(|command| format!("\n  build it first: {command}"));
            return Err(SystemError::Missing(format!(
                "{place}{error}{}",
                String::from_iter(remedy)
            )));
        }
        Ok(())
    }

    fn permits(&self, workload: WorkloadName) -> Result<(), Unsuitable> {
        self.file.why_endangers_data(workload).map_or(Ok(()), |why| Err(Unsuitable(why)))
    }

    fn hunt_options(&self) -> HuntOptions {
        HuntOptions {
            variations: self.file.variations.clone(),
            resumes_first_start: nodes::first_start::is_like_a_restart(&self.file, &self.directory),
            ..HuntOptions::default()
        }
    }

    fn missing_operations(&self) -> Vec<MissingOperation> {
        let found = self.found_missing.lock().clone();
        let required = self.unimplemented.lock().clone();
        self.undeclared_operation().or(found).into_iter().chain(required).collect()
    }

    fn inputs(&self) -> Inputs {
        let programs = |command: String| command_line::referenced_files(&command, &self.directory);
        let mut inputs = Inputs::default();
        inputs
            .files
            .extend((!self.is_implied).then(|| split_path_and_settings(&self.name).0.into()));
        inputs.needs_working_directory = self.is_implied;
        // Placeholders have values only in a run.
        let version = self.file.version.as_ref().map(|command| command.text());
        inputs.version_command = version
            .filter(|command| !format::template::has_placeholder(command))
            .map(|command| (command, self.directory.to_path_buf()));
        // Runs record these texts and paths, so they must not hold the values of variables.
        inputs.commands.extend(self.file.command_texts().iter().map(|it| redact(it)));
        for command in self.new_version.iter().flat_map(|file| file.command_texts()) {
            let command = redact(&command);
            if !inputs.commands.contains(&command) {
                inputs.commands.push(command);
            }
        }
        if self.file.command_setup.is_embedded {
            inputs.commands.retain(|it| it != clients::test_commands::EMBEDDED_START);
        }
        inputs.programs.extend(inputs.commands.iter().cloned().flat_map(programs));
        for command in self.file.faults.command_texts().map(|it| redact(&it)) {
            // The program of a fault command may exist only on the node's machine.
            inputs
                .programs
                .extend(programs(command.clone()).into_iter().filter(|it| it.is_absolute()));
            inputs.commands.push(command);
        }
        let path = |it: &PathBuf| self.directory.join(redact(&it.to_string_lossy()));
        for file in self.versions() {
            inputs.listed_files.extend(file.files.iter().map(path));
            let of_containers = file.container_inputs(&self.directory);
            inputs.programs.extend(of_containers.named);
            inputs.supporting_files.extend(of_containers.definitions);
            let templates = file.commands.iter().map(path).chain(of_containers.templates);
            inputs.supporting_files.extend(templates.flat_map(|template| files_below(&template)));
            inputs.mounted_directories.extend(of_containers.mounted_directories);
            inputs.mounted_files.extend(of_containers.mounted_files);
        }
        #[cfg(target_os = "linux")]
        for name in BTreeSet::from_iter(
            self.versions()
                .flat_map(|file| file.topology.descriptions())
                .flat_map(|node| &node.image),
        ) {
            inputs
                .supporting_files
                .extend(containers::image::identifying_file(name, &self.directory));
        }
        inputs.supporting_files.extend(self.file.tls.iter().flat_map(|it| it.files()).map(path));
        let template = self.file.commands.iter().map(|it| Commands::Directory(path(it)));
        inputs.commands.extend(template.map(|it| it.to_string()));
        inputs.project = (!self.is_implied).then(|| self.directory.to_path_buf());
        inputs
    }

    fn start<'a>(
        &'a self,
        plan: &'a Plan,
        directory: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>> {
        Box::pin(async {
            match start_watch::watch(Box::pin(self.start_and_try(plan, directory))).await {
                (Err(SystemError::Missing(why)), Some(exchange)) => {
                    Err(SystemError::Missing(format!("{}\n{exchange}", why.trim_end())))
                }
                (started, _) => started,
            }
        })
    }
}

impl StoreFileDefinition {
    /// Starts the nodes of `plan` or connects to them, and runs the smoke test.
    async fn start_and_try(
        &self,
        plan: &Plan,
        directory: &RunDir,
    ) -> Result<Box<dyn Cluster>, SystemError> {
        self.prepare()?;
        self.permits(plan.workload)?;
        let journal = match self.file.starts_nodes() {
            true => HealingJournal::none(),
            false => HealingJournal::begin(directory, &self.file, &self.original_path())?,
        };
        let mut store =
            StoreFileCluster::new(&self.file, &self.directory, plan, directory, journal)?;
        store.new_version.clone_from(&self.new_version);
        // Try a custom workload's model and generator programs first, so that their errors are
        // reported before any node starts.
        if let Some(model) = plan.workload.custom().and_then(|it| it.program.as_ref()) {
            model.validate().map_err(|error| SystemError::Missing(error.to_string()))?;
        }
        let sample = store
            .generator(plan)
            .map(|it| smoke_test::custom::sample_operations(plan, it))
            .transpose()?;
        let cluster = if self.file.starts_nodes() {
            let started = start_nodes(store.clone(), plan, directory).await;
            started.map_err(|error| self.mention_large_entries(error))?
        } else {
            self.connect_external(store.clone(), plan, directory).await?
        };
        // Skip the smoke test if the schedule crashes a node during its first start. An
        // unresponsive store then indicates a bug in the store, not in the store file.
        #[cfg(target_os = "linux")]
        if crate::cluster::first_start_crash::FirstStartCrash::of(plan).is_some() {
            return Ok(cluster);
        }
        if plan.workload.commands().is_some() {
            return Ok(cluster);
        }
        let mut client = cluster.client(0, 0)?;
        // A newly started cluster may need time to elect a leader.
        let startup_allowance = Duration::from_secs(if self.file.starts_nodes() { 15 } else { 3 });
        let deadline = Instant::now()
            + startup_allowance
            + 2 * Duration::from_millis(plan.operation_timeout_ms);
        let explain = |error: SystemError| {
            self.mention_large_entries(explain_failure(error, &*cluster, plan, directory))
        };
        match sample {
            Some(sample) => {
                let result =
                    smoke_test::custom::run(&mut *client, plan.workload, &sample, deadline).await;
                result.map_err(explain)?;
            }
            None => {
                let has_cas = self.undeclared_operation().is_none();
                let mut survey = self.survey(plan)?;
                let result =
                    smoke_test::run(&mut *client, plan.workload, has_cas, deadline, &mut survey)
                        .await;
                let absent = survey.absent_read_error();
                if let Some(response) = absent.filter(|_| self.file.omits_nil()) {
                    return Err(smoke_test::missing_nil_error(response));
                }
                store.has_ambiguous_errors.store(absent.is_some(), Ordering::Relaxed);
                let passed = result.is_ok().then_some(plan.workload);
                survey.update(&mut self.unimplemented.lock(), passed);
                let missing = result.map_err(explain)?;
                let writes = smoke_test::write_at_every_node(&*cluster, &mut *client, plan).await;
                let mut warnings = writes.map_err(explain)?;
                warnings
                    .extend(smoke_test::read_at_every_node(&store, plan).await.map_err(explain)?);
                // The remarks do not affect the verdict, so a full disk may lose them.
                if !warnings.is_empty() {
                    let notes = warnings.into_iter().map(|text| Note::setup("smoke-test", text));
                    let _ = Remarks::of_notes(notes).add_to(directory);
                }
                if plan.workload.functions.contains(&"cas") && !self.declares_cas() {
                    *self.found_missing.lock() = missing;
                }
            }
        }
        store.measure_client_start().await?;
        Ok(cluster)
    }
}

/// Replaces the `error` of a smoke test by its cause, if `cluster` knows of one that is not the
/// store's, such as a system call that the supervisor refused. Otherwise adds the end of each node's log.
fn explain_failure(
    error: SystemError,
    cluster: &dyn Cluster,
    plan: &Plan,
    directory: &RunDir,
) -> SystemError {
    let mut findings = cluster.take_findings().into_iter();
    let cause = findings.find(|it| it.kind == FindingKind::RunFailed);
    let last_line = |node: Node| {
        let line = crate::client::api::last_line(&directory.node(&node.to_string()).join("log"))?;
        Some(format!("\nnodes/{node}/log ends with: {}", redact(&line)))
    };
    match (cause, error) {
        (Some(cause), _) => SystemError::Missing(cause.message),
        (None, SystemError::Missing(why)) => SystemError::Missing(
            why + &String::from_iter((1..=plan.nodes).map(Node).filter_map(last_line)),
        ),
        (None, error) => error,
    }
}

#[cfg(target_os = "linux")]
async fn start_nodes(
    store: StoreFileCluster,
    plan: &Plan,
    directory: &RunDir,
) -> Result<Box<dyn Cluster>, SystemError> {
    Ok(Box::new(
        crate::cluster::managed_cluster::ManagedCluster::start(Arc::new(store), plan, directory)
            .await?,
    ))
}

#[cfg(not(target_os = "linux"))]
async fn start_nodes(
    _: StoreFileCluster,
    _: &Plan,
    _: &RunDir,
) -> Result<Box<dyn Cluster>, SystemError> {
    let message =
        "Rashomon can start nodes only on Linux: start them yourself, and list them in `nodes`";
    Err(SystemError::Missing(message.into()))
}

impl StoreFileDefinition {
    /// Adds to the `error` of a failed start what the nodes could not be given a copy of.
    fn mention_large_entries(&self, error: SystemError) -> SystemError {
        #[cfg(target_os = "linux")]
        if self.file.confines()
            && !rashomon_nemesis::internal::inject::hosts::loopback::sandbox::has_namespaces()
            && std::error::Error::source(&error).is_none()
            && let Some(cause) = nodes::private_view::describe_large_entries(&self.directory)
        {
            return SystemError::Missing(format!("{}\n{cause}", error.to_string().trim_end()));
        }
        error
    }

    /// Returns the survey for the smoke test of `plan`. Only a client program can lack operations:
    /// a request that is always rejected is a mistake in the store file.
    fn survey(&self, plan: &Plan) -> Result<Survey, Unsuitable> {
        let profile = self.profile(plan.nodes)?;
        let workloads = WorkloadName::all().filter(|it| {
            self.file.client.is_some()
                && profile.check_workload(*it).is_ok()
                && self.permits(*it).is_ok()
        });
        Ok(Survey::new(workloads, Duration::from_millis(plan.operation_timeout_ms)))
    }

    /// Returns the path of the user's own store file, of which this one may be a saved copy.
    fn original_path(&self) -> PathBuf {
        let path = Path::new(split_path_and_settings(&self.name).0);
        self.directory.join(path.file_name().unwrap_or_default())
    }

    fn declares_cas(&self) -> bool {
        self.file.declared_operations().any(|f| f == "cas")
            || self.file.sql.is_some() && self.file.client.is_none()
    }

    /// Returns compare-and-set if clients send HTTP requests, and the file has none for it.
    fn undeclared_operation(&self) -> Option<MissingOperation> {
        let is_missing = self.file.client.is_none() && !self.declares_cas();
        is_missing.then(|| MissingOperation::Cas("the store file has no `[cas]`".into()))
    }

    fn supported_faults(&self, nodes: u16) -> FaultKinds {
        let mut faults = match self.file.starts_nodes() {
            #[cfg(target_os = "linux")]
            true => crate::cluster::managed_cluster::supported_faults(),
            _ => self.file.faults.kinds(),
        };
        if !self.file.members.add.is_empty() {
            faults.0.insert(FaultKind::Membership);
        }
        if self.file.command_setup.is_embedded {
            // Only the node's own process has a clock that faults can change.
            faults.0.remove(&FaultKind::Clock);
        }
        if nodes == 1 {
            faults.0.retain(|kind| !matches!(kind, FaultKind::Partition | FaultKind::Link));
        }
        faults
    }

    /// Connects to external nodes, which are already running.
    async fn connect_external(
        &self,
        store: StoreFileCluster,
        plan: &Plan,
        directory: &RunDir,
    ) -> Result<Box<dyn Cluster>, SystemError> {
        let hosts =
            self.file.nodes.iter().map(|at| [Some(at.socket.ip().to_string()), at.name.clone()]);
        add_external_hosts(hosts.flatten().flatten());
        let nodes = self.file.nodes.iter().zip(Node::first(plan.nodes));
        let endpoints: Endpoints =
            nodes.map(|(at, node)| Endpoint { node, address: at.socket }).collect();
        for endpoint in endpoints.iter() {
            let mut attempts_left = 5;
            while let Err(why) = store.check_ready(*endpoint).await {
                attempts_left -= 1;
                if attempts_left == 0 {
                    let message =
                        format!("{} does not answer at {}", endpoint.node, endpoint.address);
                    let rejection = store.check_tls(*endpoint).await.err();
                    let why = rejection.map_or(why, NotServing::Silent);
                    return Err(SystemError::Missing(
                        message + &nodes::steps::reason_for_silence(&why),
                    ));
                }
                tokio::time::sleep(PROBE_TIMEOUT).await;
            }
        }
        store.run_setup_and_start_clients(&endpoints).await?;
        if let Some(keys) = store.keys.as_ref().filter(|_| plan.workload.commands().is_none()) {
            let note = Note::measurement(format!("the run's keys start with {}", keys.prefix));
            let saved = Remarks::of_notes([note]).add_to(directory);
            saved.map_err(|source| SystemError::Io {
                what: "cannot record the keys' prefix".into(),
                source,
            })?;
        }
        let faults = CommandFaultInjector {
            commands: self.file.faults.clone(),
            endpoints: endpoints.clone(),
            list_format: self.file.list_format(),
            directory: self.directory.clone(),
            run: directory.clone(),
            journal: store.journal.clone(),
            state: Default::default(),
        };
        faults.check_ssh_access().await?;
        Ok(Box::new(ExternalCluster::new(store, faults, plan)))
    }
}
