//! The fault verbs of formats 1 to 8. Their histories have these, and so may schedules that users
//! wrote.

use rashomon_nemesis::internal::language::fault::fault_keywords;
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
const KEYWORDS_BEFORE_NAMES: [&str; 8] = ["when", "calls", "enters", "runs", "on", "in", ",", "|"];

/// Keywords after which a step has no verb.
const KEYWORDS_OF_OTHER_STEPS: [&str; 4] = ["admin", "inject", "nodes", "wait"];

/// Returns the current spelling of `verb`. Any other word is returned unchanged.
pub fn upgrade_verb(verb: &str) -> &str {
    RENAMED_VERBS.iter().find(|(old, _)| *old == verb).map_or(verb, |(_, current)| current)
}

/// Converts the verbs of a fault, a step or a schedule to their current spelling.
pub fn upgrade_schedule(text: &str) -> String {
    replace_verbs(text, |_, word| upgrade_verb(word))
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

/// Replaces the verb of each step with `replace(previous token, verb)`. The words around it are
/// keywords or the user's names for nodes, files and functions.
fn replace_verbs<'a>(text: &'a str, replace: impl Fn(&str, &'a str) -> &'a str) -> String {
    let keywords = fault_keywords();
    let mut replaced = String::new();
    for line in text.split_inclusive('\n') {
        let mut rest = line;
        let mut before_previous = "";
        let mut previous = "";
        let mut expects_verb = true;
        let mut expects_name = false;
        while !rest.trim_start().is_empty() && !rest.trim_start().starts_with('#') {
            let (space, after) = rest.split_at(rest.len() - rest.trim_start().len());
            let (token, after) = after.split_at(token_length(after));
            let is_keyword = expects_verb && !expects_name;
            // A crash point's `hold 1s` comes before the verb.
            let starts_time = |c: char| matches!(c, '0'..='9' | '.' | '+');
            let is_delay = token == "hold" && after.trim_start().starts_with(starts_time);
            let is_verb = is_keyword && !is_delay && keywords.contains(&upgrade_verb(token));
            replaced += space;
            replaced += if is_verb { replace(previous, token) } else { token };
            if is_verb || is_keyword && KEYWORDS_OF_OTHER_STEPS.contains(&token) {
                expects_verb = false;
            }
            expects_verb |= token == ";";
            // No name follows the offset of a crash point, as in `+ 2 calls`.
            let is_offset = token == "calls" && before_previous == "+";
            expects_name = !expects_name && !is_offset && KEYWORDS_BEFORE_NAMES.contains(&token);
            before_previous = previous;
            previous = token;
            rest = after;
        }
        replaced += rest;
    }
    replaced
}
