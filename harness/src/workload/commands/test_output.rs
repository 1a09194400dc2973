//! Divides the output of a test runner among the tests that failed.
//!
//! Runners print a test's name, and then its failure. So a line belongs to the test that was named
//! last. A line that may belong to several tests belongs to none.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::Regex;

use super::test_results::FailedTest;

/// Matches a line with which a runner begins a test, reports one that did not fail, or sums up.
static OTHER_TEST: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = concat!(
        r"\b(PASS|PASSED|SKIP|SKIPPED)\b|^\s*(ok \d|=== RUN|# Subtest:|✔)|\.\.\. ok$",
        r"|^=+ .* =+$|^-* ?generated xml file|^\d+ (failed|passed)"
    );
    Regex::new(pattern).expect("the pattern is valid")
});

/// Returns the `lines` about each of the tests that `failed`, by its name.
pub(super) fn lines_by_test<'a>(
    lines: &[&'a str],
    failed: &'a [FailedTest],
) -> BTreeMap<&'a str, Vec<&'a str>> {
    let mut names = Vec::from_iter(failed.iter().map(|test| &*test.name));
    names.sort_unstable();
    names.dedup();
    let mut by_test: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let mut owner = if let [only] = names[..] { Some(only) } else { None };
    for line in lines {
        let mentions = names.iter().filter_map(|name| Some((mention(line, name)?, *name)));
        let mentions = Vec::from_iter(mentions);
        if let Some((closest, name)) = mentions.iter().max() {
            let is_unique = mentions.iter().filter(|(other, _)| other == closest).count() == 1;
            owner = is_unique.then_some(*name);
        } else if OTHER_TEST.is_match(line) {
            owner = None;
        }
        if let Some(name) = owner {
            by_test.entry(name).or_default().push(line);
        }
    }
    by_test
}

/// How much of a test's name a line has. A greater value is a closer match.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Mention {
    short_name_length: usize,
    /// Number of words of the whole name, which tell apart namesakes in two files.
    words: usize,
}

fn mention(line: &str, name: &str) -> Option<Mention> {
    let short_name = short_name(name);
    has_word(line, short_name).then(|| Mention {
        short_name_length: short_name.len(),
        words: name.split(|c| !is_word_character(c)).filter(|word| has_word(line, word)).count(),
    })
}

/// Returns `name` without its class or file.
fn short_name(name: &str) -> &str {
    let before_parameters = name.split(['[', '(']).next().unwrap_or(name);
    let after = |separator: &str| Some(before_parameters.rfind(separator)? + separator.len());
    let after_class = || after(".").filter(|_| !before_parameters.contains(' '));
    &name[after("::").max(after(" > ")).or_else(after_class).unwrap_or(0)..]
}

fn has_word(line: &str, word: &str) -> bool {
    let is_whole = |(start, _): (usize, &str)| {
        !line[..start].ends_with(is_word_character)
            && !line[start + word.len()..].starts_with(is_word_character)
    };
    !word.is_empty() && line.match_indices(word).any(is_whole)
}

fn is_word_character(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::commands::test_results::FailedTest;

    /// Each line of a case starts with the index of the test that it belongs to, or with `-`.
    #[test]
    fn each_line_belongs_to_one_test_at_most() {
        let cases: [(&[&str], &str); 5] = [
            (
                &["t.a::test_x", "t.a::test_xy"],
                "-collected 2\n0__ test_x __\n0E lost\n1__ test_xy __\n1E wrong\n\
                 0FAILED t/a.py::test_x - lost\n1FAILED t/a.py::test_xy - wrong",
            ),
            (
                &["t.a::test_x", "t.b::test_x"],
                "-__ test_x __\n-E lost\n0FAILED t/a.py::test_x\n1FAILED t/b.py::test_x",
            ),
            (&["a::t[1.5]", "a::t[2]"], "0FAILED a.py::t[1.5]\n1FAILED a.py::t[2]"),
            (
                &["pkg.TestA"],
                "0building\n-=== RUN TestB\n-b_test.go: fine\n---- PASS: TestB\n0=== RUN TestA\n0lost",
            ),
            (&["test::adds up", "test::keeps it"], "0not ok 1 - adds up\n0  it\n-ok 2 - other"),
        ];
        for (names, text) in cases {
            let test = |name: &&str| FailedTest { name: (*name).into(), ..FailedTest::default() };
            let failed = Vec::from_iter(names.iter().map(test));
            let lines = Vec::from_iter(text.lines().map(|line| &line[1..]));
            let by_test = lines_by_test(&lines, &failed);
            for (index, name) in names.iter().enumerate() {
                let own = text.lines().filter_map(|line| line.strip_prefix(&index.to_string()));
                let found = by_test.get(name).cloned().unwrap_or_default();
                assert_eq!(found, Vec::from_iter(own), "{name}");
            }
        }
    }
}
