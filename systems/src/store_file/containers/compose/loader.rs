//! Loads a Compose file with the files that it includes or extends.

use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::merge::{canonicalize, merge};
use super::reading::{MAX_CHAIN, Reading, display_name};
use super::variables::{Variables, interpolate_tree};
use super::yaml::{self, Node, Origin, Value};
use super::{env_file, keys, references};

const PROJECT_NAME: &str = "COMPOSE_PROJECT_NAME";

/// The definitions of all files, after interpolation and `extends`.
#[derive(Debug, Default)]
pub(super) struct Model {
    pub(super) name: String,
    /// The variables of the main file.
    pub(super) variables: Rc<Variables>,
    definitions: Vec<Definition>,
}

/// A service, volume, network, config or secret.
#[derive(Debug)]
pub(super) struct Definition {
    section: &'static str,
    pub(super) node: Node,
    /// The variables of its file. An included file has its own `.env`.
    pub(super) variables: Rc<Variables>,
}

impl Model {
    /// Loads the file at the absolute `path`.
    pub(super) fn load(
        path: &Path,
        environment: &Variables,
        reading: &mut Reading,
    ) -> Result<Self, String> {
        let directory = parent(path);
        // Files that use `${PWD}` assume that Compose runs in their directory.
        let mut environment = environment.clone();
        environment.insert("PWD".into(), directory.display().to_string());
        let mut variables = with_env_files(&environment, &[], directory, reading)?;
        let mut documents = parse(path, directory, &variables, reading)?;
        if let Some(file) = override_of(path) {
            documents.extend(parse(&file, directory, &variables, reading)?);
        }
        let mut name = variables.get(PROJECT_NAME).filter(|name| !name.is_empty()).cloned();
        if let (None, Some(node)) = (&name, documents.iter().rev().find_map(|it| it.get("name"))) {
            let mut node = node.clone();
            interpolate_tree(&mut node, &variables, reading)?;
            name = Some(node.text()?.to_owned());
        }
        let fallback = || directory.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let mut name = name.filter(|it| !it.is_empty()).unwrap_or_else(fallback).to_lowercase();
        name.retain(|it| it.is_ascii_alphanumeric() || "_-".contains(it));
        let name = name.trim_start_matches(['_', '-']).to_owned();
        variables.insert(PROJECT_NAME.into(), name.clone());
        let variables = Rc::new(variables);
        let mut model = Self { name, variables: variables.clone(), definitions: Vec::new() };
        model.add(&mut documents, &variables, 0, reading)?;
        Ok(model)
    }

    pub(super) fn section(&self, section: &str) -> impl Iterator<Item = &Definition> {
        self.definitions.iter().filter(move |definition| definition.section == section)
    }

    /// Returns the definition `name` in `section`, to which the node `user` refers.
    pub(super) fn find(
        &self,
        section: &str,
        name: &str,
        user: &Node,
    ) -> Result<&Definition, String> {
        self.section(section).find(|definition| &*definition.node.key == name).ok_or_else(|| {
            user.error(format!("`{name}` is not defined; add it to the top-level `{section}`"))
        })
    }

    /// Adds the definitions of `documents`, of which later ones override earlier ones.
    fn add(
        &mut self,
        documents: &mut [Node],
        variables: &Rc<Variables>,
        depth: usize,
        reading: &mut Reading,
    ) -> Result<(), String> {
        let first = self.definitions.len();
        for document in documents {
            let interpolated = interpolate_tree(document, variables, reading);
            reading.secrets.add_sources(document, variables);
            interpolated?;
            keys::TOP_LEVEL.check(document, reading)?;
            for include in document.items_of("include") {
                self.include(include, variables, depth, reading)?;
            }
            for section in ["services", "volumes", "networks", "configs", "secrets"] {
                for node in document.entries_of(section)? {
                    let node = match section {
                        "services" => extend(node, document, variables, 0, reading)?,
                        _ => node.clone(),
                    };
                    let definition = Definition { section, node, variables: variables.clone() };
                    self.define(definition, first)?;
                }
            }
        }
        Ok(())
    }

    /// Adds `new`. It may override the definitions from index `first` on, which come from the same
    /// file or from the files that this includes.
    fn define(&mut self, new: Definition, first: usize) -> Result<(), String> {
        const MAX_DEFINITIONS: usize = 1_000;
        let is_same = |old: &Definition| old.section == new.section && old.node.key == new.node.key;
        match self.definitions.iter().position(is_same) {
            None if self.definitions.len() == MAX_DEFINITIONS => {
                let message = format!("there are over {MAX_DEFINITIONS} definitions; remove some");
                return Err(new.node.error(message));
            }
            None => self.definitions.push(new),
            Some(index) => {
                let old = &mut self.definitions[index].node;
                if index >= first || new.section != "services" {
                    merge(old, new.node);
                } else if old.place() != new.node.place() {
                    let message = format!("already defined in {}; rename one", old.place());
                    return Err(new.node.error(message));
                }
            }
        }
        Ok(())
    }

    fn include(
        &mut self,
        include: &Node,
        variables: &Variables,
        depth: usize,
        reading: &mut Reading,
    ) -> Result<(), String> {
        check_chain(include, depth)?;
        let mut files = include;
        if include.is_map() {
            keys::INCLUDE.check(include, reading)?;
            files = include.require("path")?;
        }
        let paths = |nodes: &[Node]| nodes.iter().map(Node::path).collect::<Result<Vec<_>, _>>();
        let files = paths(files.items())?;
        let directory = match (include.get("project_directory"), files.first()) {
            (Some(directory), _) => directory.path()?,
            (None, Some(file)) => parent(file).to_owned(),
            (None, None) => return Err(include.error("expected the path of a Compose file")),
        };
        let env_files = paths(include.items_of("env_file"))?;
        let variables = with_env_files(variables, &env_files, &directory, reading);
        let variables = variables.map_err(|error| include.error(error))?;
        let mut documents = Vec::new();
        for file in &files {
            let parsed = parse(file, &directory, &variables, reading);
            documents.extend(parsed.map_err(|error| include.error(error))?);
        }
        self.add(&mut documents, &Rc::new(variables), depth + 1, reading)
    }
}

fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}

fn check_chain(node: &Node, depth: usize) -> Result<(), String> {
    if depth >= MAX_CHAIN {
        return Err(node.error(format!("forms a cycle or a chain of over {MAX_CHAIN}; break it")));
    }
    Ok(())
}

/// Returns `outer` plus the variables of `files`, or of `directory`'s `.env` if `files` is empty.
fn with_env_files(
    outer: &Variables,
    files: &[PathBuf],
    directory: &Path,
    reading: &mut Reading,
) -> Result<Variables, String> {
    let default = Some(directory.join(".env")).filter(|file| files.is_empty() && file.is_file());
    let mut variables = Variables::new();
    for file in files.iter().chain(&default) {
        env_file::read(file, false, outer, &mut variables, reading)?;
    }
    reading.charge(outer.iter().map(|(name, value)| name.len() + value.len()).sum())?;
    variables.extend(outer.clone());
    Ok(variables)
}

fn parse(
    path: &Path,
    directory: &Path,
    variables: &Variables,
    reading: &mut Reading,
) -> Result<Vec<Node>, String> {
    let home = variables.get("HOME").map(PathBuf::from);
    let origin = Origin { file: path.to_owned(), directory: directory.to_owned(), home };
    let documents = yaml::parse(&reading.text(path)?, origin, reading)?;
    if documents.is_empty() {
        return Err(format!("{} is empty; add `services`", display_name(path)));
    }
    for document in &documents {
        references::find_in_yaml(document, &mut reading.references.in_yaml);
    }
    Ok(documents)
}

/// Returns the file that `docker compose up` would apply on top of `path`, if there is one.
fn override_of(path: &Path) -> Option<PathBuf> {
    let has_default_name = matches!(path.file_stem()?.to_str()?, "compose" | "docker-compose");
    let files = ["override.yaml", "override.yml"].map(|extension| path.with_extension(extension));
    files.into_iter().find(|file| has_default_name && file.is_file())
}

/// Returns `service`, which is part of `document`, merged with the services that it extends.
fn extend(
    service: &Node,
    document: &Node,
    variables: &Variables,
    depth: usize,
    reading: &mut Reading,
) -> Result<Node, String> {
    reading.charge(service.measure().0).map_err(|error| service.error(error))?;
    let mut own = service.clone();
    canonicalize(&mut own)?;
    let Some(extends) = service.get("extends") else { return Ok(own) };
    check_chain(extends, depth)?;
    let mut name = extends;
    if extends.is_map() {
        keys::EXTENDS.check(extends, reading)?;
        name = extends.require("service")?;
    }
    let mut other = None;
    if let Some(file) = extends.get("file") {
        let path = file.path()?;
        let parsed = parse(&path, parent(&path), variables, reading);
        let mut documents = parsed.map_err(|error| file.error(error))?.into_iter();
        other = documents.next();
        if let Some(other) = &mut other {
            documents.for_each(|document| merge(other, document));
            interpolate_tree(other, variables, reading)?;
        }
    }
    let (document, name) = (other.as_ref().unwrap_or(document), name.text()?);
    let Some(base) = document.entries_of("services")?.iter().find(|it| &*it.key == name) else {
        let file = display_name(&document.origin.file);
        return Err(extends.error(format!("{file} has no service `{name}`; check the name")));
    };
    let mut base = extend(base, document, variables, depth + 1, reading)?;
    if base.is_null() {
        base.value = Value::Map(Vec::new());
    }
    merge(&mut base, own);
    Ok(base)
}
