//! Checks that the stages of a check, and those through which a violation passes, import only earlier stages.

use std::fs;
use std::path::{Path, PathBuf};

use regex::Regex;

/// The directory of each stage, from the lowest to the highest.
const STAGES: [&str; 4] = ["judge", "search/triage", "search/campaign", "search/hunt"];
const CHECKER_STAGES: [&str; 5] = ["history", "model", "engines", "explain", "linearizability"];

fn source_files(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(source_files(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs")
            && !path.ends_with("tests.rs")
        {
            files.push(path);
        }
    }
    files
}

/// Returns a pattern that matches the module in the directory `stage` as a segment of a path.
fn path_pattern(stage: &str) -> Regex {
    let module = stage.rsplit('/').next().unwrap();
    Regex::new(&format!(r"\b{module}::|::{module}\b|[{{,] *{module} as ")).unwrap()
}

/// Returns the numbers of the lines of `source` that match `pattern`. Comments may link to any
/// module, and tests may use any, so they are skipped.
fn matching_lines(source: &str, pattern: &Regex) -> Vec<usize> {
    let is_match = |line: &str| !line.trim_start().starts_with("//") && pattern.is_match(line);
    (1..)
        .zip(source.lines().take_while(|line| *line != "mod tests {"))
        .filter(|(_, line)| is_match(line))
        .map(|(number, _)| number)
        .collect()
}

#[test]
fn no_stage_imports_a_higher_one() {
    assert_layered("src", &STAGES);
}

#[test]
fn no_stage_of_the_checker_imports_a_higher_one() {
    assert_layered("../checker/src", &CHECKER_STAGES);
}

fn assert_layered(directory: &str, stages: &[&str]) {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join(directory);
    let mut upward = Vec::new();
    for (level, higher) in stages.iter().enumerate() {
        let pattern = path_pattern(higher);
        for file in stages[..level].iter().flat_map(|lower| source_files(&root.join(lower))) {
            for line in matching_lines(&fs::read_to_string(&file).unwrap(), &pattern) {
                upward.push(format!("{}:{line} uses {higher}", file.display()));
            }
        }
    }
    assert!(upward.is_empty(), "move the shared code to the lower stage:\n{}", upward.join("\n"));
}

#[test]
fn paths_are_found_but_comments_and_variables_are_not() {
    let source = "use crate::search::hunt::Trial;
        use super::super::hunt;
        use crate::search::{campaign, hunt as search};
        let plan = hunt::plan();
        /// See [`Hunt`](crate::hunt::Hunt).
        let hunt = is_hunt::<Plan>(cell::hunter);";
    assert_eq!(matching_lines(source, &path_pattern("search/hunt")), [1, 2, 3, 4]);
}
