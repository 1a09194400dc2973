//! Ranks the nodes' log messages by how unusual they are for the run.
//!
//! A keyword alone is a poor guide: our own partitions fill the logs with errors, and a node that
//! cannot recover may repeat a harmless-looking line.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use super::{severity, templates};

/// Time after a fault during which nodes still report its effects, in nanoseconds.
const AFTER_FAULT_NS: u64 = 1_500_000_000;
/// A message with a lower score is not worth showing.
const MIN_SCORE: u32 = 3;
/// A message is rare if it occurs at most this often, and persistent if it does more often.
const FEW: usize = 2;

/// Words that suggest that a node aborted or discarded data.
const DAMAGE_WORDS: &str = "rollback|roll back|rolled back|rolling back|diverg|corrupt|panic|fatal|\
                            assertion|truncating|discard|rewind|data loss";
/// Words that suggest a lost leadership, lease or race.
const DISRUPTION_WORDS: &str = "stepping down|step down|stepped down|expire|conflict|mismatch";
/// Words with which a node reports a peer that a fault has cut off or stopped.
const NETWORK_WORDS: &str = "connect|timed out|timeout|deadline exceeded|broken pipe|unreachable|\
                             no route|cannot send|failed to send|dial ";

/// The times that matter in a run, in nanoseconds.
#[derive(Debug)]
pub struct RunTimes {
    /// The time during which each fault was active.
    pub faults: Vec<RangeInclusive<u64>>,
    /// The time around the violation.
    pub violation: RangeInclusive<u64>,
    /// Whether the store failed to recover.
    pub is_stuck: bool,
}

/// The occurrence that stands for an unusual message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rank {
    /// How unusual the message is. Higher is more unusual.
    pub score: u32,
    /// Number of occurrences of the message, on all nodes.
    pub count: usize,
}

/// One line with a certain message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Occurrence {
    time: u64,
    /// The index of the line.
    index: usize,
}

/// Ranks the `lines`, each with its time. Returns one line for each unusual message, by its index.
pub fn rank_lines(lines: &[(u64, &str)], run: &RunTimes) -> BTreeMap<usize, Rank> {
    let mut messages: BTreeMap<String, Vec<Occurrence>> = BTreeMap::new();
    for (index, (time, text)) in lines.iter().enumerate() {
        messages
            .entry(templates::plain_words(text))
            .or_default()
            .push(Occurrence { time: *time, index });
    }
    let settled = |fault: &RangeInclusive<u64>| fault.end().saturating_add(AFTER_FAULT_NS);
    let is_in_fault =
        |time| run.faults.iter().any(|fault| (*fault.start()..=settled(fault)).contains(&time));
    let calm_until =
        run.faults.iter().map(|fault| *fault.start()).min().unwrap_or(*run.violation.start());
    let healed_at = run.faults.iter().map(settled).max().unwrap_or(calm_until);
    let rank = |mut occurrences: Vec<Occurrence>| {
        occurrences.sort_unstable();
        let (count, is_new) = (occurrences.len(), occurrences[0].time >= calm_until.max(1));
        let late = &occurrences[occurrences.partition_point(|line| line.time <= healed_at)..];
        let is_persistent = run.is_stuck && is_new && late.len() > FEW;
        let near = || occurrences.iter().find(|line| run.violation.contains(&line.time));
        let &Occurrence { time, index } = late.first().filter(|_| is_persistent).or_else(near)?;
        let (_, text) = lines[index];
        let text = text.to_ascii_lowercase();
        let has = |words: &str| words.split('|').any(|word| text.contains(word));
        let is_ours = has(NETWORK_WORDS) && !has(DAMAGE_WORDS) && is_in_fault(time);
        let reasons = [
            (is_persistent, 5),
            (has(DAMAGE_WORDS), 4),
            (has(DISRUPTION_WORDS) || severity::hints_at_problem(&text), 1),
            (is_new, 2),
            (is_new && count <= FEW, 1),
        ];
        let score = reasons.iter().filter(|(applies, _)| *applies).map(|(_, points)| points).sum();
        (score >= MIN_SCORE && !is_ours).then_some((index, Rank { score, count }))
    };
    messages.into_values().filter_map(rank).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    #[test]
    fn a_message_ranks_by_when_and_how_often_it_occurs() {
        // A fault lasts from 5 s to 8 s. Each message has its times, and its place if the store
        // recovers and if it does not.
        type Places = [Option<usize>; 2];
        let messages: [(&str, &[u64], Places); 7] = [
            ("INFO waiting for the controller", &[11, 12, 13, 14], [None, Some(0)]),
            ("discarding 3 entries", &[1, 7], [Some(0), Some(1)]),
            ("INFO rebuilt the index", &[7], [Some(1), Some(2)]),
            ("ERROR connection reset by 10.0.0.2", &[6], [None; 2]),
            ("ERROR cannot open the optional file", &[1, 7, 11, 12, 13], [None; 2]),
            ("INFO heartbeat", &[1, 6, 11, 12, 13], [None; 2]),
            ("INFO asking for votes", &[6, 6, 7], [None; 2]),
        ];
        for (is_stuck, is_json) in [(false, false), (true, false), (false, true), (true, true)] {
            let line = |time: u64, text: &str| match is_json {
                true => format!(r#"{{"t":{time},"msg":"{}"}}"#, text.replace(' ', "_")),
                false => format!("t={time} {text}"),
            };
            let texts = Vec::from_iter(messages.iter().flat_map(|(text, times, _)| {
                times.iter().map(move |time| (time * SECOND, line(*time, text)))
            }));
            let lines = Vec::from_iter(texts.iter().map(|(time, text)| (*time, &**text)));
            let faults = vec![5 * SECOND..=8 * SECOND];
            let run = RunTimes { faults, violation: 6 * SECOND..=12 * SECOND, is_stuck };
            let mut ranked = Vec::from_iter(rank_lines(&lines, &run));
            ranked.sort_by_key(|(_, rank)| std::cmp::Reverse(rank.score));
            for (text, _, places) in messages {
                let place = ranked
                    .iter()
                    .position(|(index, _)| lines[*index].1.replace('_', " ").contains(text));
                assert_eq!(place, places[usize::from(is_stuck)], "{text}");
            }
        }
    }
}
