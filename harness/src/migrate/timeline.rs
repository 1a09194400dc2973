//! The schedules in the logs of hunts, whose steps were objects with times in milliseconds.

use rashomon_nemesis::internal::language::fault::crash_point::CrashPoint;
use serde::Deserialize;
use serde_json::Value;

use super::{JsonObject, elements, rename};

#[derive(Deserialize)]
struct OldStep {
    at: u64,
    /// Whether the step belongs to the sequence.
    #[serde(default)]
    follows: bool,
    /// The period, if the step repeats.
    every: Option<u64>,
    /// Time at which the step stops repeating or stops waiting for its crash point.
    until: Option<u64>,
    aim: Option<OldCrashPoint>,
    /// The fault without its times: `kill n2`.
    action: String,
    lasts: Option<u64>,
    #[serde(default)]
    is_first_start: bool,
}

#[derive(Deserialize)]
struct OldCrashPoint {
    node: String,
    point: CrashPoint,
    hold: u64,
}

impl OldStep {
    /// Returns the step as a line of a schedule.
    fn line(&self) -> String {
        let at = self.at;
        let mut line = match (self.every, self.until) {
            (Some(period), until) => {
                format!("every {}ms from {at}ms until {}ms", period.max(1), until.unwrap_or(at))
            }
            _ if self.follows => "then".to_owned(),
            _ if self.is_first_start => "at start".to_owned(),
            (None, Some(until)) => format!("at {at}ms until {until}ms"),
            (None, None) => format!("at {at}ms"),
        };
        if let Some(OldCrashPoint { node, point, hold }) = &self.aim {
            line += &format!(" when {node} {point} hold {hold}ms then");
        }
        line += &format!(" {}", self.action);
        if let Some(lasts) = self.lasts {
            line += &format!(" for {lasts}ms");
        }
        line
    }
}

/// Converts `timeline`, whose actions already have their current verbs.
pub(super) fn upgrade(timeline: &mut JsonObject) {
    for step in elements(timeline.get_mut("steps")) {
        if let Ok(old) = OldStep::deserialize(&*step) {
            *step = old.line().into();
        }
    }
    rename(timeline, "lists_points", "lists_crash_points");
    if let Some(spacing) = timeline.get("spacing").and_then(Value::as_u64) {
        timeline["spacing"] = format!("{spacing}ms").into();
    }
}

#[cfg(test)]
mod tests {
    use rashomon_nemesis::internal::language::schedule::step::Step;

    use super::*;

    #[test]
    fn every_old_form_of_a_step_becomes_its_line() {
        for (json, text) in [
            (r#"{"at":1000,"action":"cut n1 | rest","lasts":500}"#, "at 1s cut n1 | rest for 0.5s"),
            (r#"{"at":0,"follows":true,"action":"resume random 1"}"#, "then resume random 1"),
            (
                r#"{"at":9000,"action":"inject slow on n1","lasts":7}"#,
                "at 9s inject slow on n1 for 7ms",
            ),
            (
                r#"{"at":200,"every":200,"until":900,"action":"admin compact on leader"}"#,
                "every 200ms from 200ms until 900ms admin compact on leader",
            ),
            (
                r#"{"at":1000,"until":2000,"aim":{"node":"n1","point":{"function":"f"},"hold":3},"action":"kill n1"}"#,
                "at 1s until 2s when n1 enters f hold 3ms then kill n1",
            ),
            (
                r#"{"at":0,"aim":{"node":"n1","point":{"function":"f"},"hold":0},"action":"kill n1","is_first_start":true}"#,
                "at start when n1 enters f then kill n1",
            ),
        ] {
            let step: Step = serde_json::from_str::<OldStep>(json).unwrap().line().parse().unwrap();
            assert_eq!(step.to_string(), text);
            assert_eq!(text.parse(), Ok(step));
        }
    }
}
