//! Combines the operations that commands write to `$RASHOMON_HISTORY` into one history.
//!
//! A history that lacks an operation, or orders two wrongly, can show a violation that did not
//! happen. So if any file is doubtful, no operation is checked, and the verdict is UNKNOWN.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use rashomon_checker::History;
use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::history::event::{Event, EventType, Process};
use rashomon_checker::internal::history::read::read_timed_events;
use rashomon_nemesis::internal::os::exchange::Outbox;

/// Maximum total size of the files of one run, in bytes.
const MAX_TOTAL_BYTES: u64 = 256 << 20;
/// The smallest usual size of a write buffer, in bytes.
const BUFFER_BYTES: u64 = 4_096;
/// Time by which a timestamp may lie outside its command's lifetime, in nanoseconds.
const CLOCK_TOLERANCE: i128 = 2_000_000_000;
/// The factors that convert integer nanoseconds, microseconds, milliseconds and seconds.
const UNITS: [i128; 4] = [1, 1_000, 1_000_000, 1_000_000_000];

/// Returns the Unix time of `instant`, in nanoseconds.
pub(crate) fn unix_time(instant: Instant) -> i128 {
    let time = (SystemTime::now() - instant.elapsed()).duration_since(UNIX_EPOCH);
    time.map_or(0, |it| it.as_nanos() as i128)
}

/// The operations of the commands that have ended.
#[derive(Debug, Default)]
pub(crate) struct CommandOperations {
    /// The events with their Unix times, and with processes that are unique in the run.
    events: Vec<(i128, Event)>,
    process_count: u64,
    total_bytes: u64,
    /// The lifetime of each execution that wrote operations, with the command's name if they have no
    /// usable times.
    lifetimes: Vec<(Range<i128>, Option<String>)>,
    commands: BTreeMap<String, WritingHabits>,
    problem: Option<String>,
}

/// What is known about the way in which a command writes its operations.
#[derive(Debug, Default)]
struct WritingHabits {
    /// Whether its file was seen to end in an invocation, which shows that it flushes them first.
    flushes_invocations: bool,
    has_written: bool,
    has_finished: bool,
    was_killed: bool,
}

impl WritingHabits {
    /// Whether an operation may have taken effect without being recorded.
    fn may_have_lost_operations(&self) -> bool {
        self.was_killed && !self.flushes_invocations && (self.has_written || !self.has_finished)
    }
}

impl CommandOperations {
    /// Returns whether no command has written anything.
    pub(crate) fn is_empty(&self) -> bool {
        self.total_bytes == 0 && self.problem.is_none()
    }

    /// Notes that the file of the command `name` has grown to `size` bytes. `is_in_operation` says
    /// whether it ends in an invocation, and is updated.
    pub(crate) fn on_growth(
        &mut self,
        name: &str,
        outbox: &Outbox,
        size: u64,
        is_in_operation: &mut bool,
    ) {
        let habits = self.commands.entry(name.to_owned()).or_default();
        // Without the later growth, the invocation may have come from the flush at the exit.
        habits.flushes_invocations |= *is_in_operation;
        *is_in_operation = !habits.flushes_invocations
            && size < BUFFER_BYTES
            && ends_in_flushed_invocation(&outbox.read_history(BUFFER_BYTES).unwrap_or_default());
    }

    /// Adds the file of the command `name`, which ran during the Unix times `lifetime`.
    pub(crate) fn add(
        &mut self,
        name: &str,
        outbox: &Outbox,
        lifetime: Range<i128>,
        is_killed: bool,
    ) {
        if self.problem.is_some() {
            return;
        }
        let room = MAX_TOTAL_BYTES - self.total_bytes;
        let added = match outbox.read_history(room + 1) {
            Ok(bytes) if bytes.len() as u64 > room => {
                Err("the commands wrote over 256 MiB of operations; use a shorter run".into())
            }
            Ok(bytes) => self.add_bytes(name, &bytes, lifetime, is_killed),
            Err(error) => Err(format!("cannot read $RASHOMON_HISTORY of `{name}`: {error}")),
        };
        self.problem = added.err();
    }

    fn add_bytes(
        &mut self,
        name: &str,
        bytes: &[u8],
        lifetime: Range<i128>,
        is_killed: bool,
    ) -> Result<(), String> {
        self.total_bytes += bytes.len() as u64;
        let habits = self.commands.entry(name.to_owned()).or_default();
        habits.flushes_invocations |= is_killed && ends_in_flushed_invocation(bytes);
        habits.has_written |= !bytes.is_empty();
        habits.was_killed |= is_killed;
        habits.has_finished |= !is_killed;
        if bytes.trim_ascii().is_empty() {
            return Ok(());
        }
        if is_killed && !bytes.ends_with(b"\n") {
            return Err(lost_operations(name));
        }
        let file = format!("$RASHOMON_HISTORY of `{name}`");
        let (mut events, origin) = read_timed_events(bytes, &file)?;
        events.retain(|it| matches!(it.process, Process::Client(_)));
        History::from_events(&events).map_err(|error| format!("{file}: {error}"))?;
        let times = unix_times(&events, origin, &lifetime);
        self.lifetimes.push((lifetime.clone(), times.is_none().then(|| name.to_owned())));
        let (times, resolution) = times.unwrap_or_else(|| (spread(events.len(), &lifetime), 1));
        // Each of the file's processes, with its number in the run and the time from which it is idle.
        let mut processes: BTreeMap<Process, (u64, i128)> = BTreeMap::new();
        for (mut time, mut event) in times.into_iter().zip(events) {
            let (number, idle_from) = processes.entry(event.process).or_insert((0, i128::MAX));
            if event.kind != EventType::Invoke {
                // The completion may have been at any time until the clock's next tick.
                time = (time + resolution - 1).max(*idle_from);
            } else if time < *idle_from || time == *idle_from && resolution == 1 {
                (*number, self.process_count) = (self.process_count, self.process_count + 1);
            }
            *idle_from = if event.kind == EventType::Info { i128::MAX } else { time };
            event.process = Process::Client(*number);
            self.events.push((time, event));
        }
        Ok(())
    }

    /// Returns the events in order, with times since the Unix time `origin`. Earlier events get the
    /// time 0. The error says why the operations cannot be checked.
    pub(crate) fn finish(mut self, origin: i128) -> Result<Vec<Event>, String> {
        let unflushed = self.commands.iter().find(|(_, habits)| habits.may_have_lost_operations());
        if let Some(problem) = self.problem.or(unflushed.map(|(name, _)| lost_operations(name))) {
            return Err(problem);
        }
        sort::by(&mut self.lifetimes, |lifetime| lifetime.0.start);
        let mut latest: Option<&(Range<i128>, Option<String>)> = None;
        for next in &self.lifetimes {
            let overlapped = latest.filter(|it| it.0.end > next.0.start);
            if let Some(name) = overlapped.and_then(|it| it.1.as_ref().or(next.1.as_ref())) {
                return Err(format!(
                    "`{name}` ran beside another command, so each line of its $RASHOMON_HISTORY \
                     needs a `time`: the Unix time, as from `date +%s%N`"
                ));
            }
            latest = overlapped.filter(|it| it.0.end > next.0.end).or(Some(next));
        }
        // At equal times, operations overlap.
        sort::by(&mut self.events, |(time, event)| (*time, event.kind != EventType::Invoke));
        let relative = |time: i128| u64::try_from(time - origin).unwrap_or(0);
        let events = self.events.into_iter();
        Ok(events.map(|(time, event)| Event { time: Some(relative(time)), ..event }).collect())
    }
}

/// Returns whether the last line of a file is an invocation. A full buffer may end in one by chance,
/// so the file must be smaller.
fn ends_in_flushed_invocation(bytes: &[u8]) -> bool {
    let last_line =
        bytes.strip_suffix(b"\n").and_then(|it| it.rsplit(|byte| *byte == b'\n').next());
    (bytes.len() as u64) < BUFFER_BYTES / 2
        && last_line
            .is_some_and(|line| line.windows(6).any(|it| it.eq_ignore_ascii_case(b"invoke")))
}

fn lost_operations(name: &str) -> String {
    format!(
        "`{name}` was killed, and its last operations may be missing from $RASHOMON_HISTORY; write \
         and flush an `invoke` line before each operation"
    )
}

/// Returns the Unix times of `events` and the clock's resolution, in nanoseconds. Returns `None`
/// unless all times lie in `lifetime` in one unit.
fn unix_times(events: &[Event], origin: i128, lifetime: &Range<i128>) -> Option<(Vec<i128>, i128)> {
    let times: Option<Vec<i128>> =
        events.iter().map(|it| Some(origin + i128::from(it.time?))).collect();
    let (times, possible) =
        (times?, lifetime.start - CLOCK_TOLERANCE..lifetime.end + CLOCK_TOLERANCE);
    let fits = |unit: &i128| times.iter().all(|it| possible.contains(&it.saturating_mul(*unit)));
    let unit = UNITS.into_iter().find(fits)?;
    let times = Vec::from_iter(times.iter().map(|time| time * unit));
    let divides_all = |tick: &i128| times.iter().all(|time| time % tick == 0);
    let resolution = (0..=9).rev().map(|power| 10_i128.pow(power)).find(divides_all)?;
    Some((times, resolution))
}

/// Returns `count` increasing times inside `lifetime`.
fn spread(count: usize, lifetime: &Range<i128>) -> Vec<i128> {
    let step = ((lifetime.end - lifetime.start) / (count as i128 + 1)).max(1);
    (1..=count as i128).map(|number| lifetime.start + number * step).collect()
}

#[cfg(test)]
mod tests {
    use rashomon_checker::internal::history::event::Event;
    use rashomon_checker::internal::verdict::input::detect::ModelChoice;
    use rashomon_checker::{History, Spec, VerdictKind};

    use super::*;

    const START: i128 = 1_800_000_000_000_000_000;
    const SECOND: i128 = 1_000_000_000;

    /// Returns the lines of one operation, which runs between two times after `START`.
    fn lines(f: &str, value: i64, times: [i128; 2], format: fn(i128) -> String) -> String {
        let line = |(kind, time)| {
            let time = format(START + time);
            format!("{{\"process\":0,\"type\":\"{kind}\",\"f\":\"{f}\",\"value\":{value}{time}}}\n")
        };
        ["invoke", "ok"].into_iter().zip(times).map(line).collect()
    }

    fn verdict(files: &[(String, Range<i128>)], is_killed: bool) -> Result<VerdictKind, String> {
        let mut operations = CommandOperations::default();
        for (text, Range { start, end }) in files {
            operations.add_bytes("x", text.as_bytes(), START + start..START + end, is_killed)?;
        }
        let events = (0..).zip(operations.finish(START)?).map(|(index, it)| Event { index, ..it });
        let history = History::from_events(&Vec::from_iter(events)).unwrap();
        let spec = Spec::new().model("register(0)".parse::<ModelChoice>().unwrap());
        Ok(spec.check(history).unwrap().verdict())
    }

    #[test]
    fn a_clock_orders_operations_only_beyond_its_resolution() {
        type TimeField = fn(i128) -> String;
        let clocks: [(TimeField, i128); 5] = [
            (|it| format!(",\"time\":{it}"), 1),
            (|it| format!(",\"time\":{}", it / 1_000), 1_000),
            (|it| format!(",\"time\":{}", it / 1_000_000), 1_000_000),
            (|it| format!(",\"time\":{}.{:03}", it / SECOND, it % SECOND / 1_000_000), 1_000_000),
            (|it| format!(",\"time\":{}", it / SECOND), SECOND),
        ];
        for (clock, tick) in clocks {
            for (read_at, expected) in [(3, VerdictKind::Valid), (4, VerdictKind::Violation)] {
                // The writer's two operations share a tick.
                let writes = lines("write", 2, [tick, 3 * tick], clock)
                    + &lines("write", 1, [3 * tick; 2], clock);
                let stale_read = lines("read", 0, [read_at * tick, 7 * tick], clock);
                let files = [(writes, 0..9 * SECOND), (stale_read, 0..9 * SECOND)];
                assert_eq!(verdict(&files, false), Ok(expected), "{files:?}");
            }
        }
    }

    #[test]
    fn operations_without_unix_times_are_ordered_only_if_their_commands_are() {
        let clocks: [fn(i128) -> String; 2] =
            [|_| String::new(), |it| format!(",\"time\":{}", it - START)];
        for clock in clocks {
            let (write, read) = (lines("write", 1, [1, 2], clock), lines("read", 0, [1, 2], clock));
            let files = |start| [(write.clone(), 0..SECOND), (read.clone(), start..2 * SECOND)];
            assert_eq!(verdict(&files(SECOND), false), Ok(VerdictKind::Violation));
            assert!(verdict(&files(SECOND - 1), false).unwrap_err().contains("needs a `time`"));
        }
    }

    #[test]
    fn a_killed_command_that_may_have_lost_operations_is_not_checked() {
        let read = lines("read", 1, [1, 2], |_| String::new());
        let completed_only = read.lines().nth(1).unwrap().to_owned() + "\n";
        let open = read.clone() + read.lines().next().unwrap() + "\n";
        let buffered = read.repeat(100) + &open;
        for text in [String::new(), read[..70].to_owned(), read, buffered] {
            assert!(verdict(&[(text, 0..SECOND)], true).unwrap_err().contains("flush"));
        }
        let mut buffering = CommandOperations::default();
        buffering.add_bytes("x", open.as_bytes(), 0..SECOND, false).unwrap();
        buffering.add_bytes("x", b"", SECOND..2 * SECOND, true).unwrap();
        assert!(buffering.finish(0).unwrap_err().contains("flush"));
        assert!(verdict(&[(completed_only, 0..SECOND)], true).is_err());
        assert_eq!(verdict(&[(open, 0..SECOND)], true), Ok(VerdictKind::Violation));
    }
}
