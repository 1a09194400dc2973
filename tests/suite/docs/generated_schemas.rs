//! The JSON Schemas in `docs/schemas/` are current, and describe real files.

use std::fs;
use std::path::{Path, PathBuf};

use boon::{Compiler, SchemaIndex, Schemas};
use serde_json::Value;

use crate::support::TestDir;

const FORMAT_2_SAMPLES: &str = "41b64f6";

fn repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

/// Returns the files in `directory` and its subdirectories, except build output and symbolic links.
fn files(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).expect("the directory exists") {
        let entry = entry.expect("the directory is readable");
        let kind = entry.file_type().expect("the entry exists");
        if kind.is_file() {
            found.push(entry.path());
        } else if kind.is_dir() && entry.file_name() != "target" {
            found.extend(files(&entry.path()));
        }
    }
    found
}

/// Reads the schema `name` from `docs/schemas/`.
fn schema(name: &str) -> Value {
    let text = fs::read_to_string(repository(&format!("docs/schemas/{name}.json")));
    serde_json::from_str(&text.expect("the schema exists")).expect("valid JSON")
}

/// A compiled schema.
struct Validator(Schemas, SchemaIndex);

impl Validator {
    fn new(name: &str) -> Self {
        let (mut compiler, mut schemas) = (Compiler::new(), Schemas::new());
        let url = format!("urn:rashomon:{name}");
        compiler.add_resource(&url, schema(name)).expect("a valid URL");
        let index = compiler.compile(&url, &mut schemas).expect("the schema is valid");
        Validator(schemas, index)
    }

    fn validate(&self, document: &Value) -> Result<(), String> {
        self.0.validate(document, self.1).map_err(|error| format!("{error:#}"))
    }

    fn validate_toml(&self, text: &str) -> Result<(), String> {
        self.validate(&toml::from_str(text).expect("valid TOML"))
    }

    /// Asserts that `paths` is not empty, and that each of its files is valid.
    fn assert_accepts(&self, paths: &[PathBuf]) {
        assert!(!paths.is_empty(), "no files to validate");
        for path in paths {
            let text = fs::read_to_string(path).expect("the file is readable");
            let result = if path.extension().is_some_and(|extension| extension == "toml") {
                self.validate_toml(&text)
            } else {
                let mut documents = serde_json::Deserializer::from_str(&text).into_iter();
                documents.try_for_each(|document| self.validate(&document.expect("valid JSON")))
            };
            result.unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        }
    }
}

/// Asserts that `directory` contains each kind of output file, and that all of them are valid.
fn assert_valid_output(directory: &Path) {
    for name in [
        "plan.toml",
        "scenario.toml",
        "results.json",
        "history.jsonl",
        "comparison.json",
        "summary.json",
    ] {
        let mut paths = files(directory);
        paths.retain(|path| path.ends_with(name));
        Validator::new(name.split('.').next().expect("a file stem")).assert_accepts(&paths);
    }
}

#[test]
#[cfg(not(feature = "schema"))]
fn are_current() {
    rashomon_prerequisite::missing("generating the schemas needs the feature `schema`");
}

#[test]
#[cfg(feature = "schema")]
fn are_current() {
    let directory = repository("docs/schemas");
    let schemas = rashomon::internal::schema::all();
    for (name, schema) in &schemas {
        let (path, expected) = (directory.join(format!("{name}.json")), format!("{schema:#}\n"));
        if std::env::var_os("RASHOMON_UPDATE_DOCS").is_some() {
            fs::write(path, expected).expect("the file is writable");
        } else {
            let remedy = "RASHOMON_UPDATE_DOCS=1 cargo test --test suite docs::generated";
            let is_current = fs::read_to_string(path).is_ok_and(|actual| actual == expected);
            assert!(is_current, "docs/schemas/{name}.json is out of date; run: {remedy}");
        }
    }
    assert_eq!(files(&directory).len(), schemas.len(), "docs/schemas/ has an obsolete file");
}

#[test]
fn describe_every_field_of_a_store_file() {
    let store = schema("store");
    let definitions = store["definitions"].as_object().expect("the schema has definitions");
    for table in definitions.values().chain([&store]) {
        for (name, field) in table["properties"].as_object().into_iter().flatten() {
            assert!(field["description"].is_string(), "`{name}` needs a doc comment");
        }
    }
}

#[test]
fn accept_the_input_files_in_the_repository() {
    let stored = TestDir::new();
    let samples = stored.unpack(FORMAT_2_SAMPLES);
    let mut stores = files(&repository("examples"));
    stores.retain(|path| {
        let is_cargo_file = path.ends_with("Cargo.toml") || path.ends_with(".cargo/config.toml");
        let is_run_file = path.ends_with("plan.toml") || path.ends_with("scenario.toml");
        path.extension().is_some_and(|it| it == "toml") && !is_cargo_file && !is_run_file
    });
    assert!(stores.len() >= 9, "{stores:?}");
    stores.push(samples.join("store.toml"));
    Validator::new("store").assert_accepts(&stores);

    Validator::new("scenario").assert_accepts(&files(&repository("simulator/tests/scenarios")));

    Validator::new("campaign").assert_accepts(&[samples.join("campaign.toml")]);
}

#[test]
fn accept_fresh_output() {
    let dir = TestDir::new();
    let scenario = repository("simulator/tests/scenarios/stale-read.toml");
    dir.write("stale-read.toml", fs::read(scenario).expect("the scenario exists"));
    for command in [
        "sim --scenario stale-read.toml --out runs",
        "compare raft eventual --sim --runs 1 --rate 30 --time-limit 3s --out comparison",
        "campaign --sim --bug follower-read --seeds 1..2 --rate 30 --time-limit 2s --out campaign",
    ] {
        let run = dir.rashomon(&command.split(' ').collect::<Vec<_>>());
        assert!(matches!(run.code(), Some(0 | 1)), "{command}: {}", run.full_output());
    }
    let results = fs::read(dir.latest_run().join("results.json")).expect("the run has results");
    let results: Value = serde_json::from_slice(&results).expect("valid JSON");
    assert_eq!(results["verdict"], "violation");
    assert_valid_output(dir.path());
}

#[test]
fn accept_other_spellings_and_reject_mistakes() {
    let scenario = "store = 'raft'\nworkload = 'register'\nnodes = 3\nseed = 1\n\
                    time_limit = '1s'\noperation_timeout = '1s'\noperations = ''\n";
    for (name, start, right, wrong) in [
        ("store", "", "start = './store'", "strat = './store'"),
        ("store", "[read]\nrequest = 'GET /'\n", "nil = ['404']", "nill = ['404']"),
        ("store", "", "isolation = '{level}'", "isolation = 'snapshot'"),
        ("store", "[[roles]]\nname = 'a'\nstart = 'a'\n", "count = '{shards}'", "count = true"),
        ("campaign", "", "time_limit = '2s'", "timelimit = '2s'"),
        ("campaign", "", "sim = true", "sim = 'yes'"),
        ("scenario", scenario, "guarantees = 'linearizable'", "guarantee = 'linearizable'"),
        ("scenario", scenario, "environment.loss = '1%'", "environment.los = '1%'"),
        ("scenario", scenario, "environment.every.pause = '1s'", "environment.every.paws = '1s'"),
    ] {
        let validator = Validator::new(name);
        assert_eq!(validator.validate_toml(&format!("{start}{right}")), Ok(()), "{right}");
        assert!(validator.validate_toml(&format!("{start}{wrong}")).is_err(), "{wrong}");
    }
}
