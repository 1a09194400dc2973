//! `rashomon convert`: converts a history to another format, and reports any information lost.

use std::borrow::Cow;
use std::ffi::OsString;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use clap::Args;
use rashomon_campaign::internal::output::overwrite_error;
use rashomon_checker::history::{Format, Value};
use rashomon_checker::internal::common::text::one_line;
use rashomon_checker::internal::history::error::{Problem, ReadError};
use rashomon_checker::internal::history::event::{Event, EventType, Process};
use rashomon_checker::internal::history::read::{
    ReadOptions, Visited, describe_reading, visit_file,
};
use rashomon_checker::internal::history::write::Writer;
use rashomon_harness::run::run_dir::RunDir;

use crate::cli::{fail, print, print_error};
use crate::exit::Exit;

/// Convert a history to another format, and warn if information is lost
#[derive(Debug, Args)]
pub(crate) struct ConvertArguments {
    /// Input history, in any format that `rashomon check` reads
    #[arg(value_name = "IN")]
    input: PathBuf,
    /// Output file. Its extension selects the format: .jsonl, .json, .edn or .rash
    #[arg(value_name = "OUT")]
    output: PathBuf,
    /// Output format: jsonl, json, edn or rash. Default: taken from the extension of OUT
    #[arg(long)]
    format: Option<Format>,
    /// Input format. Default: detected from the content
    #[arg(long, value_name = "FORMAT")]
    from: Option<Format>,
    /// Whether input values are `[key value]` pairs, as written by jepsen.independent. Default:
    /// detected from the history
    #[arg(long, value_name = "BOOL")]
    keyed: Option<bool>,
}

/// An error that prevents a conversion.
#[derive(Debug, thiserror::Error)]
enum ConvertError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("cannot infer the format from the name {0}; specify it with --format")]
    Format(PathBuf),
    #[error("{0} is both the input and the output; choose another output name")]
    SameFile(PathBuf),
    #[error("{0}")]
    WouldOverwrite(String),
    #[error("cannot write {0}")]
    Write(PathBuf, #[source] io::Error),
}

pub(crate) fn run(arguments: &ConvertArguments) -> Exit {
    match convert_history(arguments) {
        Ok(text) => {
            print(&text);
            Exit::Valid
        }
        Err(ConvertError::Read(error)) if matches!(error.problem, Problem::Event(_)) => {
            let hint = "`convert` has no --map; to change the records, see \
                        docs/history.md#convert-your-log-with-jq";
            print_error(&error, Some(hint));
            Exit::Usage
        }
        Err(ref error @ ConvertError::Write(_, ref cause)) if is_out_of_space(cause) => {
            fail(Exit::Infrastructure, error)
        }
        Err(error) => fail(Exit::Usage, &error),
    }
}

fn is_out_of_space(error: &io::Error) -> bool {
    use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
    matches!(error.kind(), FileTooLarge | QuotaExceeded | StorageFull)
}

fn convert_history(arguments: &ConvertArguments) -> Result<String, ConvertError> {
    let ConvertArguments { input, output, .. } = arguments;
    let format = arguments.format.or_else(|| Format::of_path(output));
    let format = format.ok_or_else(|| ConvertError::Format(output.clone()))?;
    if fs::canonicalize(output)
        .ok()
        .is_some_and(|output| fs::canonicalize(input).ok() == Some(output))
    {
        return Err(ConvertError::SameFile(output.clone()));
    }
    let kind = "a history that `convert` wrote";
    if let Some(refusal) =
        overwrite_error(output, kind, || is_earlier_convert_output(output, format))
    {
        return Err(ConvertError::WouldOverwrite(refusal));
    }
    // Write to a temporary file and rename it, so that the output appears atomically.
    let partial = TempOutput::create_next_to(output)
        .map_err(|error| ConvertError::Write(output.clone(), error))?;
    let options =
        ReadOptions { format: arguments.from, keyed: arguments.keyed, ..ReadOptions::default() };
    let form = OutputForm::of(input, options, format)?;
    let (hashes, visited) = write_converted(input, options, &partial.path, form)?;
    for warning in &visited.warnings {
        print_stderr!("warning: {}: {warning}", one_line(input.display()));
    }
    // The output has only the outcomes, and no longer the fields that they were read from.
    for line in describe_reading(input, options)? {
        print_stderr!("warning: {}: {line}", one_line(input.display()));
    }
    if let Some(loss) = describe_conversion_loss(input, options, &partial.path, form, &hashes)? {
        print_stderr!("warning: {}: {loss}", one_line(output.display()));
    }
    let size = |path: &Path| fs::metadata(path).map_or(0, |file| file.len());
    let text = format!(
        "{} ({}, {} bytes) -> {} ({format}, {} bytes): {} events\n",
        one_line(input.display()),
        visited.format,
        size(input),
        one_line(output.display()),
        size(&partial.path),
        hashes.len(),
    );
    fs::rename(&partial.path, output)
        .map_err(|error| ConvertError::Write(output.clone(), error))?;
    Ok(text)
}

/// Returns `true` if `file` looks like an earlier output of `rashomon convert`: converting it again
/// changes no byte, and it is not the history of a run.
fn is_earlier_convert_output(file: &Path, format: Format) -> bool {
    let run = RunDir::open(file.parent().unwrap_or(Path::new("")));
    let is_recorded = run.plan().exists() && run.history().file_name() == file.file_name();
    !is_recorded
        && TempOutput::create_next_to(file).is_ok_and(|copy| {
            let options = ReadOptions::default();
            OutputForm::of(file, options, format)
                .and_then(|form| write_converted(file, options, &copy.path, form))
                .is_ok()
                && fs::read(file).ok() == fs::read(&copy.path).ok()
        })
}

/// A temporary output file, deleted on drop unless it has been renamed.
struct TempOutput {
    path: PathBuf,
}

impl TempOutput {
    /// Creates a temporary file next to `output`. Fails if a file or symlink of that name exists.
    fn create_next_to(output: &Path) -> io::Result<Self> {
        let mut name = OsString::from(output);
        name.push(format!(".partial.{}", std::process::id()));
        File::create_new(&name).map(|_| TempOutput { path: name.into() })
    }
}

impl Drop for TempOutput {
    fn drop(&mut self) {
        // After a successful rename there is nothing to remove.
        let _ = fs::remove_file(&self.path);
    }
}

/// How the output is written.
#[derive(Clone, Copy)]
struct OutputForm {
    format: Format,
    /// Whether values are `[key value]` pairs, as in Jepsen, whose checkers ignore `:key`.
    has_pairs: bool,
}

impl OutputForm {
    /// Chooses pairs for EDN if every operation of `input` has a key, and a `read` lets readers
    /// recognise them. Porcupine's `get` keeps its `:key`.
    fn of(input: &Path, options: ReadOptions, format: Format) -> Result<Self, ConvertError> {
        let (mut are_all_keyed, mut has_read) = (true, false);
        if format == Format::Edn {
            visit_file(input, options, |events| {
                for event in events.iter().filter(|it| matches!(it.process, Process::Client(_))) {
                    are_all_keyed &= event.key.is_some();
                    has_read |= event.kind == EventType::Invoke
                        && &*event.f == "read"
                        && event.value.is_nil();
                }
                Ok::<_, ConvertError>(())
            })?;
        }
        Ok(OutputForm { format, has_pairs: are_all_keyed && has_read })
    }

    /// Returns `event` as it is written.
    fn written(self, event: &Event) -> Cow<'_, Event> {
        match (&event.key, &event.process) {
            (Some(key), Process::Client(_)) if self.has_pairs => {
                let value = Value::list([key.clone(), event.value.clone()]);
                Cow::Owned(Event { key: None, value, ..event.clone() })
            }
            _ => Cow::Borrowed(event),
        }
    }
}

/// Converts `input` to `output`. Returns a hash of each event, and the reader's summary.
fn write_converted(
    input: &Path,
    options: ReadOptions,
    output: &Path,
    form: OutputForm,
) -> Result<(Vec<u64>, Visited), ConvertError> {
    let failed = |error: io::Error| ConvertError::Write(output.to_owned(), error);
    let mut writer: Option<Writer<BufWriter<File>>> = None;
    let mut hashes = Vec::new();
    let visited = visit_file(input, options, |events| {
        if writer.is_none() {
            let out = BufWriter::new(File::create(output).map_err(failed)?);
            writer = Some(Writer::new(out, form.format).map_err(failed)?);
        }
        for event in events {
            let written = form.written(event);
            writer
                .as_mut()
                .map_or(Ok(()), |writer| writer.write_event(&written))
                .map_err(failed)?;
            hashes.push(hash_event(event));
        }
        Ok::<_, ConvertError>(())
    })?;
    if let Some(writer) = writer {
        writer.finish().and_then(|mut out| out.flush()).map_err(failed)?;
    }
    Ok((hashes, visited))
}

/// Hashes the fields of `event`.
fn hash_event(event: &Event) -> u64 {
    let mut hasher = DefaultHasher::new();
    (event.index, event.time, &event.process, event.kind).hash(&mut hasher);
    (&event.f, &event.key, &event.value, &event.node, &event.error).hash(&mut hasher);
    hasher.finish()
}

/// Reads `output` back and compares its events with `hashes`. Returns a description of the
/// differences, if any.
fn describe_conversion_loss(
    input: &Path,
    options: ReadOptions,
    output: &Path,
    form: OutputForm,
    hashes: &[u64],
) -> Result<Option<String>, ConvertError> {
    let read_back = ReadOptions {
        format: Some(form.format),
        keyed: Some(form.has_pairs),
        ..ReadOptions::default()
    };
    let (mut position, mut changed, mut first) = (0, 0u64, None);
    visit_file(output, read_back, |events| {
        for event in events {
            if hashes.get(position) != Some(&hash_event(event)) {
                changed += 1;
                first.get_or_insert_with(|| (position, event.clone()));
            }
            position += 1;
        }
        Ok::<_, ConvertError>(())
    })?;
    let Some((position, now)) = first else { return Ok(None) };
    let mut before = None;
    let mut passed = 0;
    visit_file(input, options, |events| {
        before = before.take().or_else(|| events.get(position - passed).cloned());
        passed += events.len().min(position - passed);
        Ok::<_, ConvertError>(())
    })?;
    let json = |event| serde_json::to_string(event).expect("events have string keys only");
    let all = hashes.len();
    Ok(Some(format!(
        "{changed} of {all} events changed in the conversion; the first was\n  {}\nand is now\n  {}",
        before.as_ref().map(json).unwrap_or_default(),
        json(&now),
    )))
}
