//! The settings that the first start of a comparison has fixed, and its stores so far.

use std::fs;
use std::path::Path;

use anyhow::{Context, bail};
use rashomon_checker::internal::common::text::quote;
use rashomon_checker::verdict::Guarantees;
use rashomon_harness::internal::run_files::version::Versioned;
use rashomon_harness::internal::text::text_file;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_search::campaign::plan::Part;
use rashomon_search::comparison::plan::{Mode, SharedPlan};
use rashomon_search::triage::record::Cell;
use serde::{Deserialize, Serialize};

const SETUP_FILE: &str = "comparison-plan.json";

/// The contents of [`SETUP_FILE`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Setup {
    pub(crate) manner: Mode,
    pub(crate) plan: SharedPlan,
    /// The options that give `plan`, apart from its seeds, as the words of a command.
    pub(crate) options: Vec<String>,
    /// The stores, in the order in which they were added.
    pub(crate) stores: Vec<ComparedStore>,
}

/// One store of a comparison.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ComparedStore {
    /// The store with its settings.
    pub(crate) name: String,
    /// The guarantees of `--expect`.
    pub(crate) expect: Option<Guarantees>,
    /// The beginning of the names of its runs.
    pub(crate) directory: String,
}

impl Setup {
    /// Returns whether `directory` holds a comparison with a log.
    pub(crate) fn is_in(directory: &Path) -> bool {
        directory.join(SETUP_FILE).is_file()
    }

    /// Returns whether `directory` holds a comparison of which it has run a shard.
    pub(crate) fn is_shard(directory: &Path) -> bool {
        let is_log = |entry: fs::DirEntry| entry.file_name().to_string_lossy().starts_with("runs-");
        Setup::is_in(directory)
            && fs::read_dir(directory).into_iter().flatten().flatten().any(is_log)
    }

    /// Returns whether a subdirectory of `directory` holds a shard.
    pub(crate) fn has_shards_below(directory: &Path) -> bool {
        let mut entries = fs::read_dir(directory).into_iter().flatten().flatten();
        entries.any(|entry| Setup::is_shard(&entry.path()))
    }

    pub(crate) fn read(directory: &Path) -> anyhow::Result<Self> {
        let path = directory.join(SETUP_FILE);
        let read = || {
            let setup: Setup = serde_json::from_slice(&fs::read(&path)?)?;
            let is_plain = |name: &str| Path::new(name).file_name().is_some_and(|own| own == name);
            let has_plain_names = setup.stores.iter().all(|store| is_plain(&store.directory));
            if !setup.plan.is_possible() || setup.stores.is_empty() || !has_plain_names {
                bail!("no `rashomon compare` command has this plan");
            }
            Ok(setup)
        };
        read().with_context(|| format!("cannot read {}", path.display()))
    }

    pub(crate) fn write(&self, directory: &Path) -> anyhow::Result<()> {
        let path = directory.join(SETUP_FILE);
        text_file::replace(&path, Versioned::new(self).to_pretty_json())
            .with_context(|| format!("cannot write {}", path.display()))
    }

    pub(crate) fn store(&self, name: &str) -> Option<&ComparedStore> {
        self.stores.iter().find(|store| store.name == name)
    }

    /// Adds the `stores` that are new, and gives each of them its expected guarantees.
    pub(crate) fn add_stores(&mut self, stores: Vec<(String, Option<Guarantees>)>) {
        let earlier = self.stores.len();
        for (name, expect) in stores {
            match self.stores.iter_mut().find(|store| store.name == name) {
                Some(store) => store.expect = expect,
                None => self.stores.push(ComparedStore { name, expect, directory: String::new() }),
            }
        }
        let names = RunDir::distinct_names(self.stores.iter().map(|store| &*store.name));
        for (store, name) in self.stores.iter_mut().zip(names).skip(earlier) {
            store.directory = name;
        }
    }

    /// Returns the part of the campaign that runs `store`.
    pub(crate) fn part_of(&self, store: &ComparedStore) -> Part {
        let cell = Cell {
            store: store.name.clone(),
            bug: None,
            workload: self.plan.workload.to_string(),
            faults: Cell::COMPARISON.into(),
        };
        Part { cell, command: self.command_for(std::slice::from_ref(store), "--seed 0") }
    }

    /// Returns the command that repeats the whole comparison.
    pub(crate) fn command(&self) -> String {
        let seeds = format!("--runs {} --seed {}", self.plan.runs, self.plan.seed);
        self.command_for(&self.stores, &seeds)
    }

    /// Returns the command that compares `stores`, with the options in `seeds`.
    pub(crate) fn command_for(&self, stores: &[ComparedStore], seeds: &str) -> String {
        let mut words = vec!["rashomon compare".to_owned()];
        words.extend(stores.iter().map(|store| quote(&store.name)));
        words.extend((self.manner == Mode::Sim).then(|| "--sim".to_owned()));
        words.extend(self.options.iter().map(quote));
        words.push(seeds.to_owned());
        for ComparedStore { name, expect, .. } in stores {
            let values = expect.iter().map(|guarantees| format!("{name}={guarantees}"));
            words.extend(values.map(|value| format!("--expect {}", quote(value))));
        }
        words.join(" ")
    }
}
