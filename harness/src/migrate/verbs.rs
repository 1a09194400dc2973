//! The fault verbs of formats 1 to 8. Their histories have these, and so may schedules that users
//! wrote.

use rashomon_nemesis::internal::language::syntax::token_length;

/// The renamed verbs, as `(old, current)`.
pub(super) const RENAMED_VERBS: [(&str, &str); 8] = [
    ("strand", "half-open"),
    ("unplug", "power-loss"),
    ("throttle", "slow-cpu"),
    ("leap", "clock-jump"),
    ("drift", "clock-drift"),
    ("strobe", "clock-strobe"),
    ("fill", "full-disk"),
    ("balk", "fsync-failure"),
];

/// Keywords that are followed by a user-chosen name. That name must not be converted, even if it
/// equals a verb.
const KEYWORDS_BEFORE_NAMES: [&str; 4] = ["admin", "inject", "enters", "on"];

/// Returns the current spelling of `verb`. Any other word is returned unchanged.
pub(crate) fn upgrade_verb(verb: &str) -> &str {
    RENAMED_VERBS.iter().find(|(old, _)| *old == verb).map_or(verb, |(_, current)| current)
}

/// Converts the verbs of a fault, a step or a schedule to their current spelling.
pub fn upgrade_schedule(text: &str) -> String {
    replace_verbs(text, |_, word| upgrade_verb(word))
}

/// Converts the verbs in the `--schedule` of a printed `command`.
pub(super) fn upgrade_command(command: &str) -> String {
    let Some(start) = command.find("--schedule '") else { return command.to_owned() };
    let end = command[start..].find("' --").map_or(command.len(), |length| start + length);
    format!("{}{}{}", &command[..start], upgrade_schedule(&command[start..end]), &command[end..])
}

/// Returns the new name of the first old verb in a schedule that the user typed.
pub fn hint(text: &str) -> Option<String> {
    let upgraded = upgrade_schedule(text);
    let mut words = text.split_whitespace().zip(upgraded.split_whitespace());
    let (old, current) = words.find(|(old, current)| old != current)?;
    Some(format!("`{old}` is now called `{current}`"))
}

/// Returns a printed schedule as formats 1 to 8 hashed it.
pub(super) fn with_old_verbs(text: &str) -> String {
    replace_verbs(text, |previous, word| match (previous, word) {
        // After a crash point's `then`, this verb never had another spelling.
        ("then", "power-loss") => word,
        _ => {
            RENAMED_VERBS.iter().find(|(_, current)| *current == word).map_or(word, |(old, _)| old)
        }
    })
}

/// Replaces each token that may be a verb with `replace(previous token, token)`.
fn replace_verbs<'a>(text: &'a str, replace: impl Fn(&str, &'a str) -> &'a str) -> String {
    let (mut replaced, mut previous, mut rest) = (String::new(), "", text);
    while let Some(start) = rest.find(|c: char| !c.is_whitespace()) {
        let (space, after) = rest.split_at(start);
        let (token, after) = after.split_at(token_length(after));
        replaced += space;
        replaced += if KEYWORDS_BEFORE_NAMES.contains(&previous) {
            token
        } else {
            replace(previous, token)
        };
        (previous, rest) = (token, after);
    }
    replaced + rest
}
