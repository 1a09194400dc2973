//! Converts the fault keywords ("verbs") of schedules between their current and original spellings.
//!
//! Schedules accept both spellings, and are printed with the current one. Histories and comparison
//! digests use the original one, so that their bytes are the same in every release.
//!
//! ```
//! use rashomon_nemesis::internal::language::verbs;
//! assert_eq!(verbs::current("leap"), "clock-jump");
//! assert_eq!(verbs::to_original("at 1s full-disk n1"), "at 1s fill n1");
//! ```

use crate::language::syntax::token_length;

/// The renamed fault keywords, as `(current, original)`.
const RENAMED_VERBS: [(&str, &str); 8] = [
    ("half-open", "strand"),
    ("power-loss", "unplug"),
    ("slow-cpu", "throttle"),
    ("clock-jump", "leap"),
    ("clock-drift", "drift"),
    ("clock-strobe", "strobe"),
    ("full-disk", "fill"),
    ("fsync-failure", "balk"),
];

/// Keywords that are followed by a user-chosen name. That name must not be converted, even if it
/// equals a fault keyword.
const KEYWORDS_BEFORE_NAMES: [&str; 4] = ["admin", "inject", "enters", "on"];

/// Returns the current spelling of `verb`. Any other word is returned unchanged.
pub fn current(verb: &str) -> &str {
    RENAMED_VERBS
        .iter()
        .find(|(_, original)| *original == verb)
        .map_or(verb, |(current, _)| current)
}

/// Returns the original spelling of `verb`. Any other word is returned unchanged.
pub fn original(verb: &str) -> &str {
    RENAMED_VERBS
        .iter()
        .find(|(current, _)| *current == verb)
        .map_or(verb, |(_, original)| original)
}

/// Converts the verbs of a printed fault, step or schedule to their current spelling.
pub fn to_current(text: &str) -> String {
    replace_verbs(text, |_, word| current(word))
}

/// Converts the verbs of a printed fault, step or schedule to their original spelling.
pub fn to_original(text: &str) -> String {
    replace_verbs(text, |previous, word| match (previous, word) {
        // Earlier releases also spelled this keyword `power-loss` after a crash point's `then`, so
        // do not convert it to the old spelling `unplug` there.
        ("then", "power-loss") => word,
        _ => original(word),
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::language::action::Action;
    use crate::language::fault::Fault;
    use crate::language::schedule::Schedule;

    /// Example arguments for each fault keyword in [`RENAMED_VERBS`].
    const EXAMPLE_ARGUMENTS: [&str; 8] =
        ["n1 | n2", "n1", "n1 at 10%", "n1 by 3s", "n1 at 150%", "n1 every 0.2s", "n1, n2", "n1"];

    #[test]
    fn both_spellings_are_parsed_and_the_current_one_is_printed() {
        for ((new, old), arguments) in RENAMED_VERBS.into_iter().zip(EXAMPLE_ARGUMENTS) {
            assert_eq!([current(old), current(new)], [new, new]);
            assert_eq!([original(old), original(new)], [old, old]);
            for verb in [new, old] {
                let text = format!("{verb} {arguments}");
                let fault: Fault = text.parse().expect(&text);
                assert_eq!([fault.verb(), fault.name()], [new, old]);
                let action: Action = text.parse().expect(&text);
                assert_eq!(action.to_string(), format!("{new} {arguments}"));
            }
        }
    }

    #[test]
    fn steps_are_converted_in_both_directions() {
        let starts = [
            "at 1s",
            "at 1s when leader changes",
            "at 1s after 5 operations",
            "at 1s when n1 enters f then",
        ];
        for ((new, old), arguments) in RENAMED_VERBS.into_iter().zip(EXAMPLE_ARGUMENTS) {
            for start in starts {
                let [new, old] =
                    [new, old].map(|verb| format!("seed 1\n{start} {verb} {arguments}\n"));
                assert_eq!(old.parse::<Schedule>().expect(&old).to_string(), new);
                assert_eq!(to_current(&old), new);
                let is_kept = new.contains("then power-loss");
                assert_eq!(to_original(&new), if is_kept { new } else { old });
            }
        }
    }

    #[test]
    fn names_that_look_like_verbs_are_kept() {
        for name in ["fill", "full-disk"] {
            let text = format!(
                "at 1s inject {name} on n1; at 1s admin {name} on n1; when n1 enters {name} continue; \
                 when n1 calls write on {name} continue; when n1 logs \"a {name} b\" continue"
            );
            assert!(text.parse::<Schedule>().is_ok(), "{text}");
            assert_eq!([to_current(&text), to_original(&text)], [text.clone(), text]);
        }
    }
}
