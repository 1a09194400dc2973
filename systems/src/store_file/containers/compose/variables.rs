//! Replaces `$NAME`, `${NAME}` and the operators `-`, `+` and `?`, each with an optional colon.

use std::collections::BTreeMap;

use super::reading::{MAX_FILE_BYTES, MAX_NESTING, Reading};
use super::yaml::{Node, Value};

pub(super) type Variables = BTreeMap<String, String>;

/// Interpolates all values under `node`. Keys stay as they are.
pub(super) fn interpolate_tree(
    node: &mut Node,
    variables: &Variables,
    reading: &mut Reading,
) -> Result<(), String> {
    match &mut node.value {
        Value::Plain(text) | Value::Text(text) if text.contains('$') => {
            let text = interpolate(text, &[variables], reading);
            node.value = Value::Text(text.map_err(|error| node.error(error))?);
        }
        Value::List(nodes) | Value::Map(nodes) => {
            nodes.iter_mut().try_for_each(|node| interpolate_tree(node, variables, reading))?;
        }
        _ => {}
    }
    Ok(())
}

/// Interpolates `text`. A variable's value comes from the first of `scopes` that has it.
pub(super) fn interpolate(
    text: &str,
    scopes: &[&Variables],
    reading: &mut Reading,
) -> Result<String, String> {
    let result = expand(text, scopes, reading, 0)?;
    reading.charge(result.len())?;
    reading.secrets.add_passwords(&result);
    Ok(result)
}

fn expand(
    mut text: &str,
    scopes: &[&Variables],
    reading: &mut Reading,
    depth: usize,
) -> Result<String, String> {
    const REMEDY: &str = "write `${NAME}` or `${NAME:-default}`, or `$$` for a dollar sign";
    if depth > MAX_NESTING {
        return Err(format!("variables are nested more than {MAX_NESTING} deep; simplify them"));
    }
    let mut result = String::new();
    while let Some((before, after)) = text.split_once('$') {
        result += before;
        let (name, operation);
        if let Some(inside) = after.strip_prefix('{') {
            let end = closing_brace(inside).ok_or(format!("`${{` is not closed; {REMEDY}"))?;
            (name, operation) = split_name(&inside[..end]);
            text = &inside[end + 1..];
        } else {
            ((name, text), operation) = (split_name(after), "");
            if name.is_empty() {
                result.push('$');
                text = after.strip_prefix('$').unwrap_or(after);
                continue;
            }
        }
        let value = scopes.iter().find_map(|scope| scope.get(name));
        reading.note_variable(name, value);
        let (value, operator) = match operation.strip_prefix(':') {
            Some(operator) => (value.filter(|value| !value.is_empty()), operator),
            None => (value, operation),
        };
        let invalid = || format!("`${{{name}{operation}}}` is invalid; {REMEDY}");
        match (operator.split_at_checked(1), value) {
            _ if name.is_empty() => return Err(invalid()),
            (_, None) if operation.is_empty() => _ = reading.unset_variables.insert(name.into()),
            (_, Some(value)) if operation.is_empty() => result += value,
            (Some(("-" | "?", _)), Some(value)) => result += value,
            (Some(("-", word)), None) | (Some(("+", word)), Some(_)) => {
                result += &expand(word, scopes, reading, depth + 1)?;
            }
            (Some(("+", _)), None) => {}
            (Some(("?", reason)), None) => {
                let reason = expand(reason, scopes, reading, depth + 1)?;
                let reason = if reason.is_empty() { reason } else { format!(" ({reason})") };
                return Err(format!("{name} is required{reason}; set it, or add it to .env"));
            }
            _ => return Err(invalid()),
        }
        if result.len() > MAX_FILE_BYTES {
            return Err("the value expands to more than 1 MiB; shorten it".into());
        }
    }
    Ok(result + text)
}

/// Splits `text` after the variable name that it starts with, which may be empty.
pub(super) fn split_name(text: &str) -> (&str, &str) {
    let is_name = |(index, byte): (usize, u8)| {
        byte == b'_' || byte.is_ascii_alphabetic() || index > 0 && byte.is_ascii_digit()
    };
    text.split_at(text.bytes().enumerate().take_while(|it| is_name(*it)).count())
}

/// Returns the position of the brace that closes an open one, or else of the last closing brace.
fn closing_brace(text: &str) -> Option<usize> {
    let mut open = 1;
    let balanced = text.bytes().position(|byte| {
        open += i32::from(byte == b'{') - i32::from(byte == b'}');
        open == 0
    });
    balanced.or_else(|| text.rfind('}'))
}
