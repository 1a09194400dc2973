//! Recognises one error message in the forms in which different programs print it.
//!
//! A server logs `FATAL cannot open database: bad magic`, and a command that uses the same library
//! prints `Error: bad magic`. Both have the *core* `bad magic`. A generic message, such as `index
//! out of range`, has no core, because only its place in the code says which bug it is.

use super::fatal::is_generic;
use super::fatal::shapes::is_assertion;
use super::{severity, templates};

/// The words with which runtimes, loggers and callers introduce an error.
const INTRODUCTORY_WORDS: &str = "an called can cannot could couldn crit critical data database db \
    engine err error exception failed failure fatal ftl level msg not on open opening panic \
    panicked result start starting storage store t terminate the to unable uncaught unwrap value \
    what while";
/// The further words of messages that any code can print: those of the operating system, of
/// standard libraries and of test frameworks.
const COMMON_WORDS: &str = "a aborted active actual address allocation already argument assert \
    assertion at bad_alloc broken buffer but by bytes called canceled channel closed code \
    connection context custom deadline denied descriptor device directory end eof exceeded exists \
    exit exited expected explicit false file fill for found got implemented in input instance \
    internal invalid io is kind left lock many memory message nil no none notfound null of only or \
    os other out output peer permission permitted pipe poisoned poisonerror recverror refused \
    reset resource right runtime senderror signal space status std storagefull such system \
    temporarily throwing timed timeout too true unavailable uncategorized unexpected unexpectedeof \
    unknown unreachable use want was whole with without yet";
/// Number of other words that a message needs in order to identify a bug.
const DISTINCTIVE_WORDS_MIN: usize = 2;
/// Number of lines at the end of a log that may give the reason for an exit.
const LAST_LINES: usize = 3;
const FAILURE_PHRASES: [&str; 5] = ["unable to ", "cannot ", "can't ", "could not ", "failed to "];

fn is_listed(list: &str, word: &str) -> bool {
    list.split(' ').any(|listed| listed == word)
}

/// Splits `word` at its punctuation, unless it is a source location.
fn parts(word: &str) -> Vec<&str> {
    if templates::is_source_location(word) {
        return vec![word];
    }
    let is_separator = |character: char| !character.is_alphanumeric() && character != '_';
    word.split(is_separator).filter(|part| !part.is_empty()).collect()
}

/// Returns whether `word`, in lower case, introduces an error or names its class.
fn is_introduction(word: &str) -> bool {
    ["error:", "exception:"].iter().any(|ending| word.ends_with(ending))
        || parts(word).iter().all(|part| is_listed(INTRODUCTORY_WORDS, part))
}

/// Returns whether `word`, in lower case, is an exception's class with its package.
fn is_qualified_class(word: &str) -> bool {
    let name = word.trim_end_matches(':');
    name.contains('.') && ["error", "exception"].iter().any(|ending| name.ends_with(ending))
}

/// Returns the words that identify the error in `line`, in lower case, or `None` if the message is
/// generic.
pub fn core(line: &str) -> Option<String> {
    let template = templates::template(line).to_lowercase();
    // Neither an exception's class nor its thread says which bug it is.
    let start = template.split(' ').position(is_qualified_class).map_or(0, |class| class + 1);
    let after_class = template.split(' ').skip(start);
    let message = after_class.skip_while(|word| is_introduction(word)).flat_map(parts);
    let mut words = Vec::from_iter(message.skip_while(|word| is_listed(INTRODUCTORY_WORDS, word)));
    // The C library prints the program's name before the location of a failed assertion.
    if words.get(1).is_some_and(|word| templates::is_source_location(word)) {
        words.remove(0);
    }
    let has_own_location =
        words.iter().any(|word| templates::is_source_location(word)) && !line.contains("/include/");
    let is_distinctive =
        |word: &&&str| !is_listed(INTRODUCTORY_WORDS, word) && !is_listed(COMMON_WORDS, word);
    let has_own_words =
        words.iter().filter(is_distinctive).count() >= DISTINCTIVE_WORDS_MIN && !is_assertion(line);
    ((has_own_location || has_own_words) && !is_generic(line)).then(|| words.join(" "))
}

/// Returns a regular expression that matches the lines with these `words`, such as a [`core()`].
pub fn pattern(words: &str) -> String {
    // Line numbers change with every build.
    let stable = |word: &str| regex::escape(word.trim_end_matches(|c: char| c.is_ascii_digit()));
    format!("(?i){}", Vec::from_iter(words.split(' ').map(stable)).join(".*"))
}

/// Returns the error with which `log` ends, if it has a [`core()`].
pub(crate) fn last_error(log: &[String]) -> Option<&str> {
    let mut last_lines = log.iter().rev().take(LAST_LINES).map(|line| line.trim());
    let is_error = |line: &&str| {
        let first_word = line.split([' ', ':']).next().unwrap_or_default();
        severity::has_error_level(line) || first_word.eq_ignore_ascii_case("error")
    };
    // Some programs have no level for errors.
    let reports_failure = |line: &&str| {
        let lowercase = line.to_ascii_lowercase();
        let start = FAILURE_PHRASES.iter().filter_map(|phrase| lowercase.find(phrase)).min();
        start.is_some_and(|start| {
            // A structured log may give its level after the message.
            severity::Level::of(&line[..start])
                .or_else(|| severity::Level::of_named_field(line))
                .is_none_or(|level| level == severity::Level::Error)
        })
    };
    let very_last = last_lines.clone().next().filter(reports_failure);
    last_lines.find(is_error).or(very_last).filter(|line| core(line).is_some())
}

#[cfg(test)]
mod tests {
    use super::last_error;

    #[test]
    fn a_last_line_below_the_level_of_an_error_names_no_exit() {
        let is_named = |prefix: &str| {
            last_error(&[format!("{prefix}failed to renew the gossip lease in debug.log")])
                .is_some()
        };
        assert!(is_named("") && is_named("ERROR ") && is_named("leveldb: "));
        for prefix in ["WARNING: ", "INFO:root:", "[warn] ", "2020-01-01 10:00:00 W | "] {
            assert!(!is_named(prefix), "{prefix}");
        }
        for line in [
            r#"{"message":"failed to renew the gossip lease","level":"warn"}"#,
            r#"msg="failed to renew the gossip lease" level=info"#,
            r#"{"message":"failed to renew the gossip lease","severity":"WARNING"}"#,
            r#"msg="failed to renew the gossip lease" level=warn db=leveldb"#,
            r#"{"message":"failed to renew the gossip lease","levelname":"WARNING"}"#,
            r#"{"message":"failed to renew the gossip lease","level":300,"level_name":"WARNING"}"#,
            r#"{"message" : "failed to renew the gossip lease", "logLevel" : "warn"}"#,
            "{'event': 'failed to renew the gossip lease', 'level': 'warning'}",
            "failed to renew the gossip lease, level: warn",
        ] {
            assert_eq!(last_error(&[line.to_owned()]), None);
        }
    }
}
