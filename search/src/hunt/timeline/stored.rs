//! The form in which a hunt's log stores the steps of a schedule. Times are in milliseconds.

use std::num::NonZeroUsize;
use std::time::Duration;

use rashomon_nemesis::internal::language::fault::crash_point::CrashPoint;
use rashomon_nemesis::internal::language::syntax::ParseError;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::hunt::timeline::step::{Step, StepExt, millis};

#[derive(Serialize, Deserialize)]
struct StoredStep {
    at: u64,
    /// Whether the step belongs to the sequence.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    follows: bool,
    /// The period, if the step repeats.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    every: Option<u64>,
    /// Time at which the step stops repeating or stops waiting for its crash point.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    until: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    aim: Option<Aim>,
    /// The fault without its times: `kill n2`.
    action: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    lasts: Option<u64>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_first_start: bool,
}

/// The crash point that a node must reach before a step's fault is injected.
#[derive(Serialize, Deserialize)]
struct Aim {
    node: String,
    point: CrashPoint,
    hold: u64,
}

impl StoredStep {
    fn of(step: &Step) -> Self {
        let when = step.crash_point();
        let window_end = when.and_then(|it| Some(step.step.at + it.window?));
        StoredStep {
            at: step.at(),
            follows: step.follows,
            every: step.repeats.map(|(period, _)| millis(period)),
            until: step.repeats.map(|(_, until)| until).or(window_end).map(millis),
            aim: when.map(|it| Aim {
                node: it.nodes.to_string(),
                point: it.point.clone(),
                hold: millis(it.hold),
            }),
            action: step.action(),
            lasts: step.duration().map(millis),
            is_first_start: when.is_some_and(|it| it.is_first_start),
        }
    }

    fn to_step(&self) -> Result<Step, ParseError> {
        let start = match self.until.filter(|_| self.every.is_none()) {
            _ if self.follows => "then".to_owned(),
            _ if self.is_first_start => "at start".to_owned(),
            Some(until) => format!("at {}ms until {until}ms", self.at),
            None => format!("at {}ms", self.at),
        };
        let aim = self.aim.as_ref().map_or(String::new(), |Aim { node, point, hold }| {
            format!("when {node} {point} hold {hold}ms then")
        });
        let lasts = self.lasts.map_or(String::new(), |lasts| format!("for {lasts}ms"));
        let mut step: Step = format!("{start} {aim} {} {lasts}", self.action).parse()?;
        let times = self.every.map(|period| [period.max(1), self.until.unwrap_or(self.at)]);
        step.repeats = times.map(|times| times.map(Duration::from_millis).into());
        Ok(step)
    }
}

pub(super) fn serialize<S: Serializer>(steps: &[Step], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(steps.iter().map(StoredStep::of))
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<Step>, D::Error> {
    let invalid =
        |step: &StoredStep, error| D::Error::custom(format!("`{}`: {error}", step.action));
    let steps = Vec::<StoredStep>::deserialize(deserializer)?;
    steps.iter().map(|step| step.to_step().map_err(|error| invalid(step, error))).collect()
}

/// Reads the number of steps in a cycle, which cannot be 0.
pub(super) fn positive<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<usize>, D::Error> {
    Ok(Option::<NonZeroUsize>::deserialize(deserializer)?.map(NonZeroUsize::get))
}

#[cfg(test)]
mod tests {
    use rashomon_nemesis::internal::language::fault::crash_point::CrashPoint;

    use super::*;

    #[test]
    fn every_stored_form_of_a_step_is_read_and_written_back() {
        let point = serde_json::to_string(&CrashPoint::Function("f".into())).unwrap();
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
                r#"{"at":1000,"until":2000,"aim":{"node":"n1","point":POINT,"hold":3},"action":"kill n1"}"#,
                "at 1s until 2s when n1 enters f hold 3ms then kill n1",
            ),
        ] {
            let json = json.replace("POINT", &point);
            let step = serde_json::from_str::<StoredStep>(&json).unwrap().to_step().unwrap();
            assert_eq!(step.to_string(), text);
            assert_eq!(serde_json::to_string(&StoredStep::of(&step)).unwrap(), json);
        }
        let old: StoredStep =
            serde_json::from_str(r#"{"at":1000,"action":"clock-drift n1 at 25%"}"#).unwrap();
        assert_eq!(old.to_step().unwrap().to_string(), "at 1s clock-drift n1 at 25%");
    }
}
