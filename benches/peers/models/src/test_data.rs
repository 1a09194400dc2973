//! Compares the checkers on Porcupine's own test data, with a model that gives no hints.

use std::error::Error;
use std::fs::{self, File};
use std::io::{BufRead, Write};
use std::path::{Path, PathBuf};

use rashomon_checker::history::Value;
use rashomon_checker::internal::history::operation::{NEVER, Outcome};
use rashomon_checker::internal::history::read::{ReadOptions, load_file};
use rashomon_checker::verdict::ModelProgram;
use rashomon_checker::{Options, SequentialModel, Spec, VerdictKind};
use serde::{Deserialize, Serialize};

use crate::workload::Record;
use crate::{Arguments, Cost, format_seconds, format_thousands, measure_in_child_process};

/// The name of this workload for `--measure`.
pub(crate) const NAME: &str = "text";

/// An operation on a string. A register's numbers become strings, and `nil` the empty one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct TextOp {
    f: String,
    key: String,
    value: String,
    /// The value that a compare-and-set expects.
    expected: String,
}

impl TextOp {
    fn new(f: &str, key: Option<Value>, argument: &Value) -> Self {
        let (expected, value) = match argument.as_list() {
            Some([expected, value]) => (text(expected), text(value)),
            _ => (String::new(), text(argument)),
        };
        TextOp { f: f.to_owned(), key: text(&key.unwrap_or_default()), value, expected }
    }
}

fn text(value: &Value) -> String {
    match value.as_text() {
        Some(text) => text.to_owned(),
        None if value.is_nil() => String::new(),
        None => value.to_string(),
    }
}

/// The value of one key: both of the models in Porcupine's tests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Text(String);

impl SequentialModel for Text {
    type Op = TextOp;
    type Ret = String;

    fn step(&self, op: &TextOp, ret: Option<&String>) -> Vec<Self> {
        match &*op.f {
            "read" | "get" if ret.is_some_and(|ret| *ret != self.0) => vec![],
            "cas" if op.expected != self.0 && ret.is_some() => vec![],
            "cas" if op.expected != self.0 => vec![self.clone()],
            "read" | "get" => vec![self.clone()],
            "append" => vec![Text([&*self.0, &op.value].concat())],
            _ => vec![Text(op.value.clone())],
        }
    }

    fn key(op: &TextOp) -> Option<String> {
        Some(op.key.clone())
    }
}

/// Runs [`Text`] as a model program, and writes a byte to the file `counter` for each step.
pub(crate) fn serve(counter: &Path) -> Result<(), Box<dyn Error>> {
    #[derive(Deserialize)]
    struct Request {
        f: Option<String>,
        #[serde(default)]
        state: String,
        #[serde(default)]
        value: Value,
        #[serde(default)]
        outcome: String,
        #[serde(default)]
        result: Value,
    }
    let mut counter = File::create(counter)?;
    for line in std::io::stdin().lock().lines() {
        let Request { f, state, value, outcome, result } = serde_json::from_str(&line?)?;
        let Some(f) = f else {
            println!(r#"{{"state":""}}"#);
            continue;
        };
        counter.write_all(b".")?;
        let result = (outcome == "ok").then(|| text(&result));
        let states = Text(state).step(&TextOp::new(&f, None, &value), result.as_ref());
        let states = Vec::from_iter(states.into_iter().map(|it| it.0));
        println!("{}", serde_json::json!({ "states": states }));
    }
    Ok(())
}

/// Converts the history in `file` to records in `converted`. Returns `false` if it has no operations.
fn convert(file: &Path, converted: &Path) -> Result<bool, Box<dyn Error>> {
    if fs::metadata(file)?.len() == 0 {
        return Ok(false);
    }
    let (history, mut lines) = (load_file(file, ReadOptions::default())?.history, String::new());
    for it in history.operations().filter(|it| it.outcome() != Outcome::Fail) {
        let record = Record {
            client: it.process() as u32,
            call: it.call().into(),
            ret: if it.ret() == NEVER { i64::MAX } else { it.ret().into() },
            op: TextOp::new(it.f(), it.key(), &it.input()),
            out: (it.outcome() == Outcome::Ok).then(|| text(&it.output())),
        };
        lines += &(serde_json::to_string(&record)? + "\n");
    }
    fs::write(converted, lines)?;
    Ok(true)
}

/// Checks `file` through a model program. Returns whether it is valid, and the number of steps.
fn check_by_program(file: &Path, counter: &Path) -> Result<(bool, u64), Box<dyn Error>> {
    let program = std::env::current_exe()?;
    let command = format!("'{}' --serve '{}'", program.display(), counter.display());
    let limits = Options::within(std::time::Duration::from_secs(30));
    let spec = Spec::new().model_program(ModelProgram::new(command, ".")).limits(limits);
    let report = spec.check_file(file)?;
    if report.witness.is_none() && report.verdict() != VerdictKind::Violation {
        return Err(format!("{} is undecided", file.display()).into());
    }
    Ok((report.witness.is_some(), fs::metadata(counter)?.len()))
}

/// Renders a table with one row for each file in `data/kv`, and one for all of `data/jepsen`.
pub(crate) fn table(data: &Path, arguments: &Arguments) -> Result<String, Box<dyn Error>> {
    let list = |name: &str| -> std::io::Result<Vec<PathBuf>> {
        let files = fs::read_dir(data.join(name))?.map(|entry| Ok(entry?.path()));
        let mut files = files.collect::<std::io::Result<Vec<_>>>()?;
        files.sort();
        Ok(files)
    };
    let directory = tempfile::tempdir()?;
    let (converted, counter) = (directory.path().join("records"), directory.path().join("steps"));
    let mut table = "| history | rashomon | porcupine | steps of a model program | porcupine's steps |\n|---|---:|---:|---:|---:|\n".to_owned();
    for files in list("kv")?.into_iter().map(|it| vec![it]).chain([list("jepsen")?]) {
        let (mut seconds, mut steps) = ([0.0; 2], [0; 2]);
        for file in &files {
            if !convert(file, &converted)? {
                continue;
            }
            let measure = |tool| -> Result<Cost, Box<dyn Error>> {
                let cost = measure_in_child_process(tool, NAME, &converted, arguments)?;
                Ok(cost.ok_or_else(|| format!("{tool} did not decide {}", file.display()))?)
            };
            let (ours, theirs) = (measure("rashomon")?, measure("porcupine")?);
            let (is_valid, requests) = check_by_program(file, &counter)?;
            if [ours.is_valid, theirs.is_valid] != [Some(is_valid); 2] {
                return Err(format!("the verdicts on {} differ", file.display()).into());
            }
            eprintln!("{}: {ours:?}, {requests} requests; {theirs:?}", file.display());
            seconds = [seconds[0] + ours.process_seconds, seconds[1] + theirs.process_seconds];
            steps = [steps[0] + requests, steps[1] + theirs.steps];
        }
        let name = match &*files {
            [file] => format!("`{}`", file.file_stem().unwrap_or_default().display()),
            _ => "all etcd logs".to_owned(),
        };
        let ([ours, theirs], [requests, steps]) =
            (seconds.map(format_seconds), steps.map(format_thousands));
        let ratio = seconds[1] / seconds[0];
        table += &format!("| {name} | {ours} | {theirs} ({ratio:.1} ×) | {requests} | {steps} |\n");
    }
    Ok(table)
}
