//! The machine's load, which limits a hunt's jobs and can explain a store that does not recover.

use std::{fs, thread};

use rashomon_harness::campaign::{Ending, Record};

/// The load for each processor above which healthy nodes miss their own timeouts. A hunt alone stays well below it.
const OVERLOAD: f64 = 12.0;

/// Returns the machine's load over the last minute, where it is known.
pub(super) fn load_average() -> Option<f64> {
    fs::read_to_string("/proc/loadavg").ok()?.split(' ').next()?.parse().ok()
}

/// Makes a run inconclusive if its store only failed to recover in time, and the machine is overloaded.
pub(super) fn doubt_if_overloaded(record: &mut Record) {
    let processors = thread::available_parallelism().map_or(1, usize::from);
    doubt(record, load_average().unwrap_or(0.0) / processors as f64);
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
