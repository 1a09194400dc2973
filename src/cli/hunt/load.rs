//! The machine's load, which limits a hunt's jobs and can explain a store that does not recover.

use std::time::{Duration, Instant};
use std::{fs, thread};

use rashomon_harness::campaign::{Ending, Record};

/// The load for each processor above which healthy nodes miss their own timeouts. A hunt alone stays well below it.
const OVERLOAD: f64 = 12.0;

/// The idle processor time for which another job is admitted, in processors.
const SPARE: f64 = 0.5;
/// The shortest time over which idleness is measured.
const WINDOW: Duration = Duration::from_secs(2);

/// Measures whether processors are idle. The load average would lag by a minute, and also counts threads that wait for disks.
#[derive(Debug)]
pub(super) struct IdleMeter {
    since: Instant,
    idle_then: Option<f64>,
}

impl IdleMeter {
    pub(super) fn start() -> Self {
        IdleMeter { since: Instant::now(), idle_then: idle_seconds() }
    }

    /// Whether there was room for another job in a window that has just ended. Begins the next window then.
    pub(super) fn has_room(&mut self) -> bool {
        let elapsed = self.since.elapsed();
        if elapsed < WINDOW {
            return false;
        }
        let then = std::mem::replace(self, IdleMeter::start()).idle_then;
        let idle = self.idle_then.zip(then).map_or(0.0, |(now, then)| now - then);
        idle / elapsed.as_secs_f64() >= SPARE + unusable_processors()
    }
}

/// Returns the idle time of all processors since the machine started, where it is known.
fn idle_seconds() -> Option<f64> {
    fs::read_to_string("/proc/uptime").ok()?.split_whitespace().nth(1)?.parse().ok()
}

/// Returns the number of processors that an affinity mask or a quota keeps from this process. They may be idle too.
fn unusable_processors() -> f64 {
    let times = fs::read_to_string("/proc/stat").unwrap_or_default();
    // The first such line is the sum.
    let all = times.lines().filter(|line| line.starts_with("cpu")).count().saturating_sub(1);
    all.saturating_sub(processors()) as f64
}

fn processors() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// Returns the machine's load over the last minute, where it is known.
fn load_average() -> Option<f64> {
    fs::read_to_string("/proc/loadavg").ok()?.split(' ').next()?.parse().ok()
}

/// Makes a run inconclusive if its store only failed to recover in time, and the machine is overloaded.
pub(super) fn doubt_if_overloaded(record: &mut Record) {
    doubt(record, load_average().unwrap_or(0.0) / processors() as f64);
}

fn doubt(record: &mut Record, load: f64) {
    if load > OVERLOAD && record.kind.take_if(|kind| kind.guarantee == "recovery").is_some() {
        record.ending = Ending::Unknown;
        record.why = format!("with a load of {load:.0} per processor, {}", record.why);
    }
}

#[cfg(test)]
mod tests {
    use rashomon_harness::campaign::{Shard, Signature};

    use super::*;

    #[test]
    fn overload_explains_only_a_late_recovery() {
        let cell = &rashomon_harness::hunt::plan("etcd", None, 1, Shard::WHOLE).parts[0].cell;
        for (guarantee, load, expected) in [
            ("recovery", 20.0, Ending::Unknown),
            ("recovery", 3.0, Ending::Violation),
            ("linearizable", 20.0, Ending::Violation),
            ("crash", 20.0, Ending::Violation),
        ] {
            let mut record = Record::new(cell, 1, Ending::Violation, String::new(), String::new());
            record.kind = Some(Signature { guarantee: guarantee.into(), cause: String::new() });
            doubt(&mut record, load);
            assert_eq!(
                (record.ending, record.kind.is_some()),
                (expected, expected == Ending::Violation)
            );
        }
    }
}
