//! Merges definitions by Compose's rules: mappings merge, lists are joined, and scalars and
//! commands are replaced.

use std::collections::HashMap;

use super::yaml::{Node, Value};

/// Rewrites the keys of a service that have several forms, so that any two services can be merged.
pub(super) fn canonicalize(service: &mut Node) -> Result<(), String> {
    let Value::Map(entries) = &mut service.value else { return service.entries().map(drop) };
    for entry in entries.iter_mut().filter(|entry| !entry.is_null()) {
        match (&*entry.key, &entry.value) {
            // The short form spells out the defaults, so it overrides an inherited condition.
            ("depends_on", Value::List(items)) => {
                let dependencies = items.iter().map(|item| {
                    let defaults = [("condition", "service_started"), ("required", "true")];
                    let keys =
                        defaults.map(|(key, text)| item.derive(key, Value::Text(text.into())));
                    Ok(item.derive(item.text()?, Value::Map(keys.into())))
                });
                entry.value = Value::Map(dependencies.collect::<Result<_, String>>()?);
            }
            ("environment" | "args" | "networks", Value::List(items)) => {
                let pairs = items.iter().map(|item| {
                    Ok(match item.text()?.split_once('=') {
                        Some((name, value)) => item.derive(name, Value::Text(value.into())),
                        None => item.derive(item.text()?, Value::Null),
                    })
                });
                entry.value = Value::Map(pairs.collect::<Result<_, String>>()?);
            }
            ("extra_hosts", Value::Map(hosts)) => {
                let pairs = hosts.iter().flat_map(Node::items).map(|host| {
                    let pair = format!("{}={}", host.key, host.text()?);
                    Ok(host.derive("extra_hosts", Value::Text(pair)))
                });
                entry.value = Value::List(pairs.collect::<Result<_, String>>()?);
            }
            ("env_file" | "tmpfs", _) => entry.value = Value::List(entry.items().to_vec()),
            ("build", Value::Map(_)) => canonicalize(entry)?,
            ("build", path) => {
                entry.value = Value::Map(vec![entry.derive("context", path.clone())]);
            }
            _ => {}
        }
    }
    Ok(())
}

/// Merges `over` into `base`.
pub(super) fn merge(base: &mut Node, over: Node) {
    merge_under("", base, over);
}

fn merge_under(parent: &str, base: &mut Node, mut over: Node) {
    let is_command = matches!(&*over.key, "command" | "entrypoint" | "test");
    let is_variable = matches!(parent, "environment" | "args");
    match (&mut base.value, &mut over.value) {
        _ if over.replaces => *base = over,
        (Value::Map(entries), Value::Map(overrides)) => {
            let mut positions: HashMap<_, usize> =
                entries.iter().map(|entry| entry.key.clone()).zip(0..).collect();
            for entry in overrides.drain(..) {
                let position = *positions.entry(entry.key.clone()).or_insert(entries.len());
                match entries.get_mut(position) {
                    Some(old) => merge_under(&over.key, old, entry),
                    None => entries.push(entry),
                }
            }
            *base = over.derive(&over.key, std::mem::replace(&mut base.value, Value::Null));
        }
        (Value::List(items), Value::List(more)) if !is_command => items.append(more),
        (_, Value::Null) if !is_command && !is_variable => {}
        _ => *base = over,
    }
}
