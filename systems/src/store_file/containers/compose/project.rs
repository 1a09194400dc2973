//! Relates the services to each other: profiles, dependencies, setup services and replicas.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::path::Path;

use super::loader::{Definition, Model};
use super::reading::{MAX_SERVICES, Reading, display_name, normalize};
use super::service::{self, count, valid_name};
use super::variables::Variables;
use super::yaml::{Node, Value};
use super::{Condition, Mount, MountSource, Project, Service, keys, sharing};

/// Words in a service's name that suggest a one-shot job, as do words that start with `create`.
const SETUP_WORDS: &str = "bootstrap configure creator init initialize initializer \
    initiate initiator migrate migration migrations setup";

/// An active service, before it is expanded into replicas.
struct Group<'a> {
    node: &'a Node,
    service: Service,
    replicas: usize,
}

pub(super) fn read(
    path: &Path,
    profiles: &[String],
    environment: &Variables,
) -> Result<Project, String> {
    let absolute = std::path::absolute(path);
    let path = normalize(&absolute.map_err(|error| format!("cannot read {path:?}: {error}"))?);
    let mut reading = Reading::default();
    let project = read_absolute(&path, profiles, environment, &mut reading);
    project.map_err(|message| reading.secrets.hide_in_error(&message, &reading.files))
}

fn read_absolute(
    path: &Path,
    profiles: &[String],
    environment: &Variables,
    reading: &mut Reading,
) -> Result<Project, String> {
    let model = Model::load(path, environment, reading)?;
    let mut groups = active_groups(path, &model, profiles, reading)?;
    for index in 0..groups.len() {
        add_dependencies(&mut groups, index, &model, reading)?;
    }
    for index in start_order(&groups)? {
        inherit_volumes(&mut groups, index)?;
    }
    if groups.iter().any(|group| !group.node.items_of("volumes_from").is_empty()) {
        reading.ignore("volumes_from for volumes that only an image declares");
    }
    add_link_aliases(&mut groups)?;
    for index in 0..groups.len() {
        groups[index].service.is_setup = is_setup(&groups[index], &groups);
    }
    note_networks(&groups, &model, reading)?;
    let mut services = expand_replicas(&groups, &model.name)?;
    sharing::resolve_tmpfs_volumes(&mut services, &reading.tmpfs_volumes);
    sharing::share_nested_binds(&mut services, path, reading)?;
    let references = std::mem::take(&mut reading.references);
    reading.secrets.add_definitions(&model, &services);
    let (files, secrets) =
        (std::mem::take(&mut reading.files), std::mem::take(&mut reading.secrets));
    Ok(Project {
        services,
        references,
        roles: String::new(),
        notes: reading.all_notes(),
        files,
        secrets,
    })
}

fn active_groups<'a>(
    path: &Path,
    model: &'a Model,
    profiles: &[String],
    reading: &mut Reading,
) -> Result<Vec<Group<'a>>, String> {
    let mut known = BTreeSet::new();
    let active: Vec<&str> = match model.variables.get("COMPOSE_PROFILES") {
        Some(list) if profiles.is_empty() => list.split(',').map(str::trim).collect(),
        _ => profiles.iter().map(String::as_str).collect(),
    };
    let (mut groups, mut total) = (Vec::new(), 0_usize);
    for definition @ Definition { node, .. } in model.section("services") {
        let own =
            node.items_of("profiles").iter().map(Node::text).collect::<Result<Vec<_>, _>>()?;
        known.extend(own.iter().copied());
        let is_active = own.is_empty() || active.iter().any(|it| *it == "*" || own.contains(it));
        if !is_active || matches!(node.value, Value::Reset) {
            continue;
        }
        let replicas = replicas(node, reading)?;
        total = total.saturating_add(replicas);
        if total > MAX_SERVICES {
            return Err(node.error(format!(
                "there are more than {MAX_SERVICES} services, counting replicas; use fewer \
                 replicas, or give some services a profile"
            )));
        }
        if replicas > 0 {
            groups.push(Group {
                node,
                service: service::read(definition, model, reading)?,
                replicas,
            });
        }
    }
    let (file, names) = (display_name(path), Vec::from_iter(known.clone()).join(", "));
    match profiles.iter().find(|name| *name != "*" && !known.contains(name.as_str())) {
        Some(name) if known.is_empty() => Err(format!("{file} has no profiles; remove `{name}`")),
        Some(name) => Err(format!("{file} has no profile `{name}`; use one of: {names}")),
        None if !groups.is_empty() => Ok(groups),
        None if known.is_empty() => Err(format!("{file} starts no service; add one to `services`")),
        None => Err(format!("{file} starts no service; set COMPOSE_PROFILES to one of: {names}")),
    }
}

fn replicas(service: &Node, reading: &mut Reading) -> Result<usize, String> {
    let deploy = service.get("deploy");
    if let Some(deploy) = deploy {
        keys::DEPLOY.check(deploy, reading)?;
    }
    let replicas = deploy.and_then(|deploy| deploy.get("replicas")).map(count).transpose()?;
    match (service.get("scale").map(count).transpose()?, replicas) {
        (Some(scale), Some(replicas)) if scale != replicas => {
            Err(service.require("scale")?.error("differs from `deploy.replicas`; remove one"))
        }
        (scale, replicas) => Ok(scale.or(replicas).unwrap_or(1) as usize),
    }
}

fn position(groups: &[Group], name: &str) -> Option<usize> {
    groups.iter().position(|group| group.service.group == name)
}

/// Splits an item of `links` or `volumes_from` into the service and the text after the colon.
fn reference(item: &Node) -> Result<(&str, Option<&str>), String> {
    let text = item.text()?;
    Ok(text.split_once(':').map_or((text, None), |(name, rest)| (name, Some(rest))))
}

fn add_dependencies(
    groups: &mut [Group],
    index: usize,
    model: &Model,
    reading: &mut Reading,
) -> Result<(), String> {
    let (node, mut wanted) = (groups[index].node, Vec::new());
    for entry in
        node.entries_of("depends_on")?.iter().filter(|it| !matches!(it.value, Value::Reset))
    {
        keys::DEPENDENCY.check(entry, reading)?;
        let condition = match entry.text_of("condition")? {
            None | Some("service_started") => Condition::Started,
            Some("service_healthy") => Condition::Healthy,
            Some("service_completed_successfully") => Condition::Completed,
            Some(_) => {
                return Err(entry.require("condition")?.error(
                    "expected service_started, service_healthy or service_completed_successfully",
                ));
            }
        };
        let is_required = entry.flag_of("required")? != Some(false);
        wanted.push((entry.derive("depends_on", Value::Null), &*entry.key, condition, is_required));
    }
    for item in node.items_of("links").iter().chain(node.items_of("volumes_from")) {
        wanted.push((item.clone(), reference(item)?.0, Condition::Started, true));
    }
    for (item, name, condition, is_required) in wanted {
        if position(groups, name).is_some() {
            let list = &mut groups[index].service.depends_on;
            if list.iter().all(|(known, _)| known != name) {
                list.push((name.to_owned(), condition));
            }
        } else if is_required {
            let other = &model.find("services", name, &item)?.node;
            if replicas(other, reading)? > 0 {
                return Err(item.error(format!("`{name}` is in an inactive profile; activate it")));
            }
        }
    }
    Ok(())
}

/// Returns the indices of `groups`, each after those of its dependencies.
fn start_order(groups: &[Group]) -> Result<Vec<usize>, String> {
    let mut order = Vec::new();
    let blocker = |index: usize, order: &[usize]| {
        let names = groups[index].service.depends_on.iter();
        names.filter_map(|(name, _)| position(groups, name)).find(|it| !order.contains(it))
    };
    while let Some(first) = (0..groups.len()).find(|index| !order.contains(index)) {
        let (mut chain, mut last) = (vec![first], first);
        while let Some(next) = blocker(last, &order) {
            let is_cycle = chain.contains(&next);
            chain.push(next);
            last = next;
            if is_cycle {
                let cycle = chain.iter().skip_while(|index| **index != next);
                let names =
                    Vec::from_iter(cycle.map(|index| &*groups[*index].node.key)).join(" → ");
                let message = format!("`depends_on` has the cycle {names}; remove one dependency");
                return Err(groups[next].node.error(message));
            }
        }
        order.push(last);
    }
    Ok(order)
}

/// Applies `volumes_from`. An anonymous volume gets a name, so that the services share it.
fn inherit_volumes(groups: &mut [Group], index: usize) -> Result<(), String> {
    let mounts = &groups[index].service.mounts;
    let mut targets: HashSet<_> = mounts.iter().map(|mount| mount.target.clone()).collect();
    let mut inherited = HashSet::new();
    for item in groups[index].node.items_of("volumes_from") {
        let (name, mode) = reference(item)?;
        let from = position(groups, name).filter(|from| inherited.insert(*from));
        let Some(from) = from else { continue };
        for (number, mount) in groups[from].service.mounts.iter_mut().enumerate() {
            if mount.source == MountSource::Anonymous {
                mount.source = MountSource::Volume(format!("{name}.anonymous.{number}"));
            }
        }
        for mount in groups[from].service.mounts.clone() {
            let own = &mut groups[index].service.mounts;
            let is_shared = matches!(mount.source, MountSource::Volume(_) | MountSource::Bind(_));
            if is_shared && targets.insert(mount.target.clone()) {
                own.push(Mount { is_read_only: mount.is_read_only || mode == Some("ro"), ..mount });
            }
        }
    }
    Ok(())
}

/// Applies the aliases of `links`. All services see them, so each must name one service.
fn add_link_aliases(groups: &mut [Group]) -> Result<(), String> {
    let mut owners: HashMap<String, BTreeSet<usize>> = HashMap::new();
    for (index, Group { service, .. }) in groups.iter().enumerate() {
        for name in service.aliases.iter().chain([&service.group]) {
            owners.entry(name.clone()).or_default().insert(index);
        }
    }
    for item in groups.iter().flat_map(|it| it.node.items_of("links")).collect::<Vec<_>>() {
        let (name, Some(alias)) = reference(item)? else { continue };
        let Some(target) = position(groups, name) else { continue };
        let alias = valid_name(item, alias)?;
        let named = owners.entry(alias.clone()).or_default();
        named.insert(target);
        if let Some(other) = named.iter().find(|owner| **owner != target) {
            let other = &groups[*other].service.group;
            return Err(item.error(format!("`{alias}` already names `{other}`; use another alias")));
        }
        groups[target].service.aliases.push(alias);
    }
    Ok(())
}

impl Service {
    /// Whether the service's name suggests a one-shot job.
    pub(crate) fn has_setup_name(&self) -> bool {
        let name = self.group.to_ascii_lowercase();
        let mut words = name.split(|letter: char| !letter.is_ascii_alphabetic());
        words.any(|word| {
            word.starts_with("create") || SETUP_WORDS.split(' ').any(|known| known == word)
        })
    }
}

/// Recognises a one-shot service. That is one that another awaits with
/// `service_completed_successfully`, or one without ports that
/// - has one of [`SETUP_WORDS`] in its name, and is unique or last, or
/// - is unique and last, has its own command, and has `restart` set to `no` or `on-failure`.
///
/// A service is *unique* if no differently named one runs the same program from the same image,
/// and *last* if it has dependencies but no dependents.
fn is_setup(group: &Group, groups: &[Group]) -> bool {
    let service = &group.service;
    let program = |service: &Service| {
        let first = service.entrypoint.iter().chain(&service.command).flatten().next();
        first.filter(|word| !word.starts_with('-')).cloned()
    };
    let others = || groups.iter().map(|it| &it.service).filter(|it| it.group != service.group);
    let awaited = || others().flat_map(|it| &it.depends_on).filter(|it| it.0 == service.group);
    let is_last = !service.depends_on.is_empty() && awaited().next().is_none();
    let is_unique = !others().any(|it| {
        !it.has_setup_name() && it.image == service.image && program(it) == program(service)
    });
    let restart = group.node.text_of("restart").ok().flatten().unwrap_or_default();
    let is_job = (restart == "no" || restart.starts_with("on-failure"))
        && program(service).is_some()
        && group.replicas == 1;
    awaited().any(|(_, condition)| *condition == Condition::Completed)
        || service.ports.is_empty()
            && (service.has_setup_name() && (is_unique || is_last)
                || is_job && is_unique && is_last)
}

fn note_networks(groups: &[Group], model: &Model, reading: &mut Reading) -> Result<(), String> {
    let mut used = HashSet::new();
    for group in groups {
        let networks = group.node.entries_of("networks")?;
        used.extend(networks.iter().map(|network| &*network.key));
        used.extend(networks.is_empty().then_some("default"));
    }
    if used.len() > 1 {
        reading.ignore("networks (all services share one)");
    }
    model.section("networks").try_for_each(|network| keys::NETWORK.check(&network.node, reading))
}

fn expand_replicas(groups: &[Group], project: &str) -> Result<Vec<Service>, String> {
    let mut services: Vec<Service> = Vec::new();
    for Group { node, service, replicas } in groups {
        if let (Some(name), 2..) = (node.get("container_name"), replicas) {
            return Err(name.error("replicas cannot share a name; remove the key"));
        }
        for number in 1..=*replicas {
            let mut replica = service.clone();
            let numbered = format!("{}-{number}", service.group);
            replica.aliases.insert(0, service.group.clone());
            replica.aliases.extend((!project.is_empty()).then(|| format!("{project}-{numbered}")));
            if *replicas > 1 {
                replica.name = numbered;
            }
            let mut seen = HashSet::from([replica.name.clone()]);
            replica.aliases.retain(|alias| seen.insert(alias.clone()));
            for other in &services {
                if other.name == replica.name {
                    let message = format!("two services are named `{}`; rename one", other.name);
                    return Err(node.error(message));
                }
                if let Some(address) =
                    other.addresses.iter().find(|it| replica.addresses.contains(it))
                {
                    let name = &other.name;
                    let message =
                        format!("`{name}` has the `ipv4_address` {address} too; change one");
                    return Err(node.error(message));
                }
            }
            services.push(replica);
        }
    }
    Ok(services)
}
