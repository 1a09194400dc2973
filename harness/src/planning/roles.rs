//! Expands `role:NAME` in a schedule's text to the nodes that have that role.

use crate::directory::store_name::as_given;
use crate::system::{System, Unsuitable};

const ROLE_PREFIX: &str = "role:";

/// Returns the offset of the first `role:` outside quotes and comments.
fn find_role(text: &str) -> Option<usize> {
    let (mut is_quoted, mut is_comment, mut previous) = (false, false, ' ');
    for (at, character) in text.char_indices() {
        match character {
            '\n' => is_comment = false,
            _ if is_comment => {}
            '"' if previous != '\\' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            '#' => is_comment = true,
            _ if " \t\n,|>".contains(previous) && text[at..].starts_with(ROLE_PREFIX) => {
                return Some(at);
            }
            _ => {}
        }
        // An escaped backslash does not escape the next character.
        previous = if (previous, character) == ('\\', '\\') { ' ' } else { character };
    }
    None
}

/// Returns whether a schedule's text mentions a role, and so needs [`expand_roles`] before parsing.
pub fn names_roles(text: &str) -> bool {
    find_role(text).is_some()
}

/// Returns the schedule's text with each role replaced by its nodes in `system`.
///
/// # Errors
/// Fails if the system has no such role.
pub fn expand_roles(text: &str, system: &dyn System) -> Result<String, Unsuitable> {
    let (roles, mut text) = (system.properties().roles, text.to_owned());
    while let Some(start) = find_role(&text) {
        let rest = &text[start + ROLE_PREFIX.len()..];
        let is_name = |it: char| it.is_ascii_alphanumeric() || "-_".contains(it);
        let name = rest.split(|it| !is_name(it)).next().unwrap_or_default();
        let (_, nodes) = roles.iter().find(|(role, _)| role == name).ok_or_else(|| {
            let known: Vec<&str> = roles.iter().map(|(role, _)| &**role).collect();
            let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
            Unsuitable(format!(
                "--schedule: {} has no role `{name}`; available: {known}",
                as_given(&system.name())
            ))
        })?;
        let nodes: Vec<String> = nodes.iter().map(ToString::to_string).collect();
        text.replace_range(start..start + ROLE_PREFIX.len() + name.len(), &nodes.join(", "));
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn roles_are_not_found_in_quotes_comments_or_longer_words() {
        for (text, expected) in [
            ("at 1s kill role:a", true),
            ("at 1s cut n1|role:a", true),
            ("when n1 logs \"my role:a\" kill n1", false),
            ("when n1 logs \"\\\" role:a\" kill n1", false),
            ("when n1 logs \"\\\\\" kill role:a", true),
            ("at 1s heal # role:a", false),
            ("# \"\nat 1s kill role:a", true),
            ("when n1 enters my_role:a kill n1", false),
        ] {
            assert_eq!(names_roles(text), expected, "{text}");
        }
    }
}
