//! Reads several files as one history.

use std::collections::BTreeMap;
use std::path::Path;

use super::{CheckError, Spec};
use crate::history::{Format, History, LoadError, Loaded, Process, ReadOptions, read_file_with};

/// Files whose last times differ by more than this factor do not count in the same unit.
const UNIT_RATIO: u64 = 100_000;

/// Returns a name for the files, and their events as one history. Each event keeps its line in its own file.
pub(super) fn load(
    paths: &[impl AsRef<Path>],
    spec: &Spec,
) -> Result<(String, Loaded), CheckError> {
    let names: Vec<String> = paths.iter().map(|path| path.as_ref().display().to_string()).collect();
    let unfit =
        |file: &String, why: &str| CheckError::NotMergeable { file: file.clone(), why: why.into() };
    let (mut events, mut warnings, mut format) = (Vec::new(), Vec::new(), Format::Jsonl);
    let mut ends = Vec::new();
    for (number, (path, file)) in paths.iter().zip(&names).enumerate() {
        if spec.map.is_some() {
            return Err(unfit(
                file,
                "--map does not apply; concatenate the files, and check standard input",
            ));
        }
        let options = ReadOptions { share: None, ..spec.read };
        let recording = read_file_with(path.as_ref(), options).map_err(LoadError::from)?;
        if let Some(event) = recording.events.iter().find(|event| event.time.is_none()) {
            return Err(unfit(
                file,
                &format!("line {} has no time; every event needs one, from one clock", event.line),
            ));
        }
        ends.extend(
            recording.events.iter().filter_map(|event| event.time).max().map(|end| (end, file)),
        );
        // Errors in pairing are reported here, where the file is known.
        History::from_events(&recording.events)
            .map_err(|error| LoadError::History { file: file.clone(), error })?;
        events.extend(recording.events.into_iter().map(|event| (number, event)));
        warnings.extend(recording.warnings);
        format = recording.format;
    }
    // Each file has its own unit: whole seconds are taken for nanoseconds if none of its times has a fraction.
    if let Some(((early, file), (late, other))) = ends.iter().min().zip(ends.iter().max())
        && late / UNIT_RATIO > *early
    {
        let why = format!(
            "its times seem to have another unit than those of {other}; concatenate the files, and check standard input"
        );
        return Err(unfit(file, &why));
    }
    let mut clients = BTreeMap::new();
    for (file, event) in &events {
        if let Process::Client(process) = event.process {
            let next = clients.len() as u64;
            clients.entry((process, *file)).or_insert(next);
        }
    }
    let clashes = clients.keys().zip(clients.keys().skip(1)).any(|(one, next)| one.0 == next.0);
    // The sort is stable, so the events of one process stay in their order.
    events.sort_by_key(|(_, event)| event.time);
    let events = (0..).zip(events).map(|(index, (file, mut event))| {
        if let (Process::Client(process), true) = (&mut event.process, clashes) {
            *process = clients[&(*process, file)];
        }
        event.index = index;
        event
    });
    let name = match &*names {
        [first, _, _, _, ..] => format!("{first} + {} more", names.len() - 1),
        all => all.join(" + "),
    };
    let history = History::from_events(&events.collect::<Vec<_>>());
    let history = history.map_err(|error| LoadError::History { file: name.clone(), error })?;
    Ok((name, Loaded { history, format, warnings }))
}
