//! Writes a schedule's periodic steps as `every` and `repeat` lines again, to keep printed
//! commands short.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Schedule;
use crate::language::duration::parse_duration;
use crate::language::syntax::display_time;

/// Minimum number of steps that are written as one `every` line.
const MIN_REPEATS: usize = 4;
/// Minimum number of cycles of a sequence that are written with `repeat`.
const MIN_CYCLES: usize = 3;
/// Number of periods that are tried for a series, because two series of one step may interleave.
const PERIODS_TRIED: usize = 4;

/// A line of the form `at TIME [until TIME] STEP`.
struct Timed<'a> {
    at: Duration,
    /// The time for which a crash point is watched.
    window: Option<Duration>,
    step: &'a str,
}

impl<'a> Timed<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let time = |text: &'a str, keyword| {
            let (time, rest) = text.strip_prefix(keyword)?.split_once(' ')?;
            Some((parse_duration(time).ok()?, rest))
        };
        let (at, step) = time(line, "at ")?;
        Some(match time(step, "until ") {
            Some((until, step)) => Timed { at, window: until.checked_sub(at), step },
            None => Timed { at, window: None, step },
        })
    }
}

impl Schedule {
    /// Like [`Schedule::lines`], but a sequence that consists of whole cycles is written once, with
    /// `repeat`.
    pub fn folded_lines(&self) -> Vec<String> {
        fold_sequence(self.lines())
    }

    /// Returns lines that parse to exactly this schedule, with `every` and `repeat` for periodic
    /// steps.
    pub(crate) fn compact_lines(&self) -> Vec<String> {
        let lines = self.lines();
        let is_same = |compact: &Vec<String>| {
            let text = format!("seed {}\n{}", self.seed, compact.join("\n"));
            text.parse::<Schedule>()
                .is_ok_and(|parsed| Schedule { names: self.names.clone(), ..parsed } == *self)
        };
        fold_sequence(compact(&lines).filter(is_same).unwrap_or(lines))
    }
}

/// Writes the sequence among `lines` as one cycle and `repeat`, if it consists of whole cycles.
fn fold_sequence(mut lines: Vec<String>) -> Vec<String> {
    let is_in_sequence = |line: &String| line.starts_with("then ");
    let Some(start) = lines.iter().position(is_in_sequence) else { return lines };
    let length = lines.iter().filter(|line| is_in_sequence(line)).count();
    let sequence = &lines[start..start + length];
    // A timed step in between would get another index, and so other random targets.
    if !sequence.iter().all(is_in_sequence) {
        return lines;
    }
    let is_period = |period: &usize| {
        length.is_multiple_of(*period) && sequence[*period..] == sequence[..length - period]
    };
    if let Some(period) = (1..=length / MIN_CYCLES).find(is_period) {
        lines[start + period] = format!("then repeat {} times", length / period);
        lines.drain(start + period + 1..start + length);
    }
    lines
}

/// Returns `None` if nothing repeats, or if simultaneous steps cannot keep their order.
fn compact(lines: &[String]) -> Option<Vec<String>> {
    let timed: Vec<Option<Timed<'_>>> = lines.iter().map(|line| Timed::parse(line)).collect();
    let mut unused: BTreeMap<_, BTreeSet<(Duration, usize)>> = BTreeMap::new();
    for (index, line) in timed.iter().enumerate() {
        let Some(line) = line else { continue };
        unused.entry((line.step, line.window)).or_default().insert((line.at, index));
    }
    // The index of the first line of each line's series, and the text of each series.
    let (mut first_of, mut texts) = (Vec::from_iter(0..lines.len()), BTreeMap::new());
    for (index, line) in timed.iter().enumerate() {
        if first_of[index] != index {
            continue;
        }
        let series = line.as_ref().and_then(|line| {
            let (period, members) =
                take_series(unused.get_mut(&(line.step, line.window))?, line, index)?;
            members.iter().for_each(|(_, member)| first_of[*member] = index);
            let [period, from, until] = [period, line.at, members.last()?.0].map(display_time);
            Some(format!("every {period} from {from} until {until} {}", line.step))
        });
        texts.insert(index, series.unwrap_or_else(|| lines[index].clone()));
    }
    if texts.len() == lines.len() {
        return None;
    }
    let time = |index: usize| timed[index].as_ref().map_or(Duration::ZERO, |line| line.at);
    let ties = (1..lines.len()).filter(|index| time(index - 1) == time(*index));
    let ties = ties.map(|index| (first_of[index - 1], first_of[index])).collect();
    in_order(texts, &ties)
}

/// Removes `line`, which has this `index`, from `unused`. If it starts a series, also removes the
/// other members, and returns the period and all members.
fn take_series(
    unused: &mut BTreeSet<(Duration, usize)>,
    line: &Timed<'_>,
    index: usize,
) -> Option<(Duration, Vec<(Duration, usize)>)> {
    unused.remove(&(line.at, index));
    let series = |period: Duration| {
        let next = |(at, _): &(Duration, usize)| {
            let at = at.checked_add(period)?;
            unused.range((at, 0)..=(at, usize::MAX)).next().copied()
        };
        (period, std::iter::successors(Some((line.at, index)), next).collect::<Vec<_>>())
    };
    let periods = unused.iter().take(PERIODS_TRIED).map(|(at, _)| at.saturating_sub(line.at));
    // `every` rounds its period to milliseconds, and watches a crash point for one period.
    let is_possible = |it: &Duration| {
        !it.is_zero()
            && it.subsec_nanos().is_multiple_of(1_000_000)
            && line.window.is_none_or(|window| window == *it)
    };
    let longest = periods.filter(is_possible).map(series).max_by_key(|(_, members)| members.len());
    let (period, members) = longest.filter(|(_, members)| members.len() >= MIN_REPEATS)?;
    members.iter().for_each(|member| _ = unused.remove(member));
    Some((period, members))
}

/// Returns `texts` in the order of their keys, except that the first key of each pair in `before`
/// precedes the second. Returns `None` if the pairs form a cycle.
fn in_order(
    mut texts: BTreeMap<usize, String>,
    before: &BTreeSet<(usize, usize)>,
) -> Option<Vec<String>> {
    let mut blockers: BTreeMap<usize, usize> = BTreeMap::new();
    before.iter().for_each(|(_, later)| *blockers.entry(*later).or_default() += 1);
    let mut ready: BTreeSet<usize> =
        texts.keys().copied().filter(|it| !blockers.contains_key(it)).collect();
    let mut ordered = Vec::new();
    while let Some(key) = ready.pop_first() {
        ordered.extend(texts.remove(&key));
        for (_, later) in before.range((key, 0)..=(key, usize::MAX)) {
            let left = blockers.get_mut(later)?;
            *left -= 1;
            ready.extend((*left == 0).then_some(*later));
        }
    }
    texts.is_empty().then_some(ordered)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_pair_of_periodic_steps_stays_short_and_parses_to_the_same_schedule() {
        let steps = [
            "every 200ms from 1s until 9s admin compact on n1",
            "every 1s until 9s kill n2 for 300ms",
            "every 2s from 0s until 9s cut leader | rest for 500ms",
            "every 1500ms from 1s until 9s when n1 calls fsync on wal then kill n1 for 100ms",
            "every 500ms from 3s until 6s pause random 1 for 500ms",
            "at 3s stop n3 for 1s",
            "list crash-points",
        ];
        for first in steps {
            for second in steps.into_iter().filter(|it| *it != first) {
                let schedule: Schedule = format!("seed 3; {first}; {second}").parse().unwrap();
                let lines = schedule.compact_lines();
                assert!(lines.len() <= 3, "{first}; {second}: {lines:?}");
                assert_eq!(format!("seed 3; {}", lines.join("; ")).parse(), Ok(schedule));
            }
        }
    }

    #[test]
    fn only_a_sequence_of_whole_cycles_is_written_with_repeat() {
        let cycle = "then kill n1; then wait 5ms±2ms; then restart";
        for (text, is_folded) in [
            (format!("at 0s heal; {cycle}; then repeat 3 times; at 1s heal"), true),
            ("then kill n1 for 1s; then repeat 100 times".to_owned(), true),
            (format!("{cycle}; {cycle}"), false),
            (format!("{cycle}; {cycle}; {cycle}; then kill n1"), false),
            (format!("{cycle}; at 0s heal; {cycle}; {cycle}"), false),
        ] {
            let schedule: Schedule = text.parse().unwrap();
            assert_eq!(schedule.compact_lines().join("; "), text);
            assert_eq!(schedule.to_string().contains("repeat"), is_folded, "{text}");
            assert_eq!(schedule.to_string().parse(), Ok(schedule));
        }
    }

    #[test]
    fn steps_whose_order_every_cannot_express_stay_as_they_are() {
        let pair = |at| match at {
            3 => "at 3s pause n1; at 3s kill n2; ".to_owned(),
            _ => format!("at {at}s kill n2; at {at}s pause n1; "),
        };
        let schedule: Schedule = (1..=5).map(pair).collect::<String>().parse().unwrap();
        assert_eq!(schedule.compact_lines(), schedule.lines());
    }
}
