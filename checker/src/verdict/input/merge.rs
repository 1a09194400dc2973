//! Reads several files as one history.

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::history::error::ReadError;
use crate::history::event::{Event, EventType, Process};
use crate::history::fields::mapping::Mapping;
use crate::history::fields::recorded_outcome::OutcomeCounts;
use crate::history::format::Format;
use crate::history::formats::whole_text::Interpretation;
use crate::history::operation::{FINAL_READS, History};
use crate::history::read::{LoadError, Loaded, Part, ReadOptions, read_part};
use crate::history::records::outcomes::Conventions;
use crate::history::rows::reading::Reading;
use crate::history::rows::unused_fields::UnusedFields;
use crate::verdict::check::etcd_report::{WatchFile, watch_history};
use crate::verdict::error::CheckError;
use crate::verdict::spec::Spec;

/// If the last timestamps of two files differ by more than this factor, the files are assumed to
/// use different units.
const TIME_UNIT_MISMATCH_RATIO: i128 = 100_000;

/// Merges the events of several files into one history, and returns it with a combined name for
/// messages. Each event keeps its line number from its own file. etcd's watches have no times, so
/// they are returned separately, unless there is nothing else.
pub(crate) fn load(
    paths: &[PathBuf],
    spec: &Spec,
) -> Result<(String, Loaded, Vec<WatchFile>), CheckError> {
    let all_names: Vec<String> = paths.iter().map(|path| path.display().to_string()).collect();
    let name = match &*all_names {
        [first, _, _, _, ..] => format!("{first} + {} more", all_names.len() - 1),
        all => all.join(" + "),
    };
    let not_mergeable =
        |file: &String, why: &str| CheckError::NotMergeable { file: file.clone(), why: why.into() };
    let (mut parts, mut names, mut watches) = (Vec::new(), Vec::new(), Vec::new());
    let (all_parts, reading) = read_parts(paths, spec).map_err(LoadError::from)?;
    if let Some(why) = reading.path_errors.iter().flatten().next() {
        return Err(not_mergeable(&name, why));
    }
    if reading.zones.are_mixed() {
        let why = "the dates of some files have a time zone, and those of others have none; give \
                   every date its zone, such as Z or +01:00";
        return Err(not_mergeable(&name, why));
    }
    for (part, file) in all_parts.into_iter().zip(&all_names) {
        if part.format == Format::EtcdWatch {
            watches.push((file.clone(), part.events));
            continue;
        }
        if let Some(event) = part.events.iter().find(|event| event.time.is_none()) {
            return Err(not_mergeable(
                file,
                &format!(
                    "line {} has no time; to merge files, every event needs a timestamp from the \
                     same clock",
                    event.line
                ),
            ));
        }
        // Pair invocations with completions here, so that errors can name the file.
        History::from_events(&part.events)
            .map_err(|error| LoadError::History { file: file.clone(), error })?;
        parts.push(part);
        names.push(file.clone());
    }
    if parts.is_empty() && !watches.is_empty() {
        let history = watch_history(&History::default(), Vec::new(), watches)?;
        return Ok((
            name,
            Loaded { history, format: Format::EtcdWatch, warnings: Vec::new() },
            Vec::new(),
        ));
    }
    // Check that the files use the same time unit. The unit is detected per file, and whole seconds
    // are mistaken for nanoseconds if no timestamp has a fraction.
    let end = |part: &Part| {
        part.origin + i128::from(part.events.iter().filter_map(|it| it.time).max().unwrap_or(0))
    };
    let ends: Vec<_> = parts.iter().map(|part| end(part).abs()).zip(&names).collect();
    if let Some(((early, file), (late, other))) = ends.iter().min().zip(ends.iter().max())
        && late / TIME_UNIT_MISMATCH_RATIO > *early
        && !spec.map.as_ref().is_some_and(Mapping::has_unit)
    {
        let why = format!(
            "its times seem to use a different unit from those of {other}; \
             set the unit for all files, as in --map time-unit=s"
        );
        return Err(not_mergeable(file, &why));
    }
    // Whether values are `[key value]` pairs is detected from a file's reads. A file without reads
    // may be misdetected, so ask the user if the files disagree.
    let has_keys = |part: &Part| part.events.iter().any(|event| event.key.is_some());
    if spec.read.keyed.is_none()
        && parts.iter().any(has_keys)
        && let Some(part) =
            parts.iter().position(|part| !has_keys(part) && all_arguments_are_pairs(part))
    {
        let why = "cannot detect whether its values are [key value] pairs; \
                   use --keyed true or --keyed false";
        return Err(not_mergeable(&names[part], why));
    }
    // Shift all times to a common origin. In formats with one record per operation, each file's
    // times are relative to its own first invocation.
    let origin = parts.iter().map(|part| part.origin).min().unwrap_or(0);
    let format = parts.last().map_or(Format::Jsonl, |part| part.format);
    let (mut events, mut warnings, mut client_names) = (Vec::new(), Vec::new(), Vec::new());
    let mut unused = UnusedFields::default();
    for (number, (part, file)) in parts.into_iter().zip(&names).enumerate() {
        unused.add_file(part.unused);
        for (position, mut event) in part.events.into_iter().enumerate() {
            let time = u64::try_from(part.origin - origin + i128::from(event.time.unwrap_or(0)));
            let out_of_range = |_| {
                let why = "its times are centuries after those of the other files; \
                           record all files with the same clock";
                not_mergeable(file, why)
            };
            event.time = Some(time.map_err(out_of_range)?);
            events.push((number, event, part.flagged.binary_search(&position).is_ok()));
        }
        warnings.extend(part.warnings.iter().map(|warning| format!("in {file}, {warning}")));
        client_names.extend(part.clients.into_iter().map(|(it, name)| ((it, number), name)));
    }
    let mut clients = BTreeMap::new();
    for (file, event, _) in &events {
        if let Process::Client(process) = event.process {
            let next = clients.len() as u64;
            clients.entry((process, *file)).or_insert(next);
        }
    }
    let clashes = clients.keys().zip(clients.keys().skip(1)).any(|(one, next)| one.0 == next.0);
    let renumbered = |client: (u64, usize)| match clients.get(&client) {
        Some(number) if clashes => *number,
        _ => client.0,
    };
    // The sort is stable, so the events of one process stay in their order.
    events.sort_by_key(|(_, event, _)| event.time);
    let flagged = Vec::from_iter((0..events.len()).filter(|position| events[*position].2));
    let events = (0..).zip(events).map(|(index, (file, mut event, _))| {
        if let Process::Client(process) = &mut event.process {
            *process = renumbered((*process, file));
        }
        // Lines of different files cannot be compared, so only its index places the marker.
        if &*event.f == FINAL_READS {
            event.line = 0;
        }
        event.index = index;
        event
    });
    let history = History::from_events(&events.collect::<Vec<_>>());
    let mut history = history.map_err(|error| LoadError::History { file: name.clone(), error })?;
    history
        .name_clients(client_names.into_iter().map(|(it, name)| (renumbered(it), name)).collect());
    history.file_warnings.splice(..0, warnings);
    (history.flagged, history.reading) = (flagged, reading);
    history.unused = unused;
    Ok((name, Loaded { history, format, warnings: Vec::new() }, watches))
}

/// Reads the files. The meaning of an outcome depends on the other outcomes in the history, so a file
/// that lacks some of those is read again with all of them.
fn read_parts(paths: &[PathBuf], spec: &Spec) -> Result<(Vec<Part>, Reading), ReadError> {
    let options = ReadOptions { share: None, ..spec.read };
    let unknown = OutcomeCounts::default();
    let read =
        |path, merged| read_part(path, options, Interpretation { merged, ..spec.interpretation() });
    let mut parts =
        paths.iter().map(|path| read(path, Some(&unknown))).collect::<Result<Vec<_>, _>>()?;
    let (mut first, mut second) = (Reading::default(), Reading::default());
    parts.iter().for_each(|part| first.merge(&part.reading));
    for (part, path) in parts.iter_mut().zip(paths) {
        if path.is_file()
            && Conventions::of(&part.reading.outcomes) != Conventions::of(&first.outcomes)
        {
            *part = read(path, Some(&first.outcomes))?;
        }
        second.merge(&part.reading);
    }
    Ok((parts, second))
}

/// Returns `true` if `part` has client invocations, and every argument may be a `[key value]` pair.
fn all_arguments_are_pairs(part: &Part) -> bool {
    let is_call =
        |it: &&Event| it.kind == EventType::Invoke && matches!(it.process, Process::Client(_));
    let mut calls = part.events.iter().filter(is_call).peekable();
    calls.peek().is_some()
        && calls
            .all(|call| matches!(call.value.as_list(), Some([key, _]) if key.as_list().is_none()))
}
