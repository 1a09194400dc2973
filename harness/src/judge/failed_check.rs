//! What is known of a violation that one of the user's tests, commands or assertions reported.

use rashomon_checker::internal::verdict::finding::Finding;
use serde::{Deserialize, Serialize};

use super::violation::{Violation, crash_key};
use crate::logs::fatal::Fatal;
use crate::logs::{errors, templates};
use crate::workload::commands::check_kind::CheckKind;
use crate::workload::commands::executions::Executions;
use crate::workload::commands::names_property;
use crate::workload::commands::test_results::message::message_template;

/// Number of lines at the end of the output that the log of a campaign or hunt keeps.
const KEPT_LINES: usize = 20;

/// A test, command or assertion that has failed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FailedCheck {
    /// The name of the command that failed, or that ran the test.
    #[serde(skip_serializing_if = "Option::is_none")]
    command: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    test: Option<String>,
    /// The details of the finding, and the end of the output about this failure.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lines: Vec<String>,
    /// The panic, exception or failed assertion that ended a command, and its top frame.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    fatal: Vec<String>,
}

impl FailedCheck {
    /// Returns every line that is kept of the failure's output.
    pub fn all_lines(&self) -> impl Iterator<Item = &String> {
        self.lines.iter().chain(&self.fatal)
    }

    /// Returns what `finding` itself says, if it is about a check.
    pub(super) fn of_finding(finding: &Finding) -> Option<Self> {
        let is_check = finding.name.as_deref().is_some_and(names_property);
        is_check.then(|| FailedCheck { lines: finding.details.clone(), ..FailedCheck::default() })
    }
}

impl Violation {
    /// Adds the command, the test and the output that the run's `executions` have of this violation.
    pub fn add_execution(&mut self, executions: &Executions) {
        let Some((execution, own)) = executions.violation(&self.signature.cause) else { return };
        self.add_output(&execution.command, own.test.as_deref(), &own.output);
    }

    /// Adds the `command` and the `test` that failed, and their `output` about this violation.
    pub fn add_output(&mut self, command: &str, test: Option<&str>, output: &[String]) {
        let cause = &self.signature.cause;
        let is_own = |fatal: &Fatal| {
            let has_message = cause.ends_with(&message_template(&fatal.line));
            !fatal.frames.is_empty() && (has_message || fatal.is_failed_assertion)
        };
        let check = self.check.get_or_insert_default();
        check.command = Some(command.to_owned());
        check.test = test.map(str::to_owned);
        if CheckKind::of(cause) == Some(CheckKind::Command)
            && let Some(fatal) = Fatal::find(&output.join("\n")).filter(is_own)
        {
            check.fatal = [fatal.line].into_iter().chain(fatal.frames).take(2).collect();
        }
        let output = &output[output.len().saturating_sub(KEPT_LINES)..];
        let is_new = |line: &&String| check.lines.iter().all(|known| known.trim() != line.trim());
        let further = Vec::from_iter(output.iter().filter(is_new).cloned());
        check.lines.extend(further);
    }

    /// Returns the [key](crash_key) of the error with which a command failed, if that error is
    /// distinctive or its place is known.
    pub(super) fn command_key(&self) -> Option<String> {
        let text = CheckKind::Command.subject(&self.signature.cause)?;
        let check = self.check.as_ref()?;
        let command = check.command.as_deref()?;
        let mut message = text;
        // The failure's name starts with the command's, and a program may print its own name too.
        while let Some((prefix, rest)) = message.split_once(": ")
            && (prefix == command || !command.contains(' ') && command.contains(prefix))
        {
            message = rest;
        }
        // Only the name of a test keeps its digits, and these tell tests apart.
        if templates::template(message) != message {
            return None;
        }
        errors::core(message).or_else(|| {
            let (line, frames) = check.fatal.split_first()?;
            // The name of a failure has no quoted values, so they must not tell failures apart.
            errors::core(line).is_none().then(|| crash_key(line, frames))
        })
    }

    /// Returns the name that stands for every failure of this violation's command. Stored
    /// campaigns and files of known issues may have only that name for a failure.
    pub(crate) fn suite_name(&self) -> Option<String> {
        let cause = &self.signature.cause;
        let command = self.check.as_ref().and_then(|check| check.command.as_ref());
        match (CheckKind::of(cause)?, command) {
            (CheckKind::Command | CheckKind::Test, Some(command)) => {
                Some(CheckKind::Command.name(command))
            }
            (CheckKind::Command, None) => Some(cause.clone()),
            _ => None,
        }
    }

    /// Returns the name that stands for every failure of this violation's test, whatever its message.
    pub(super) fn test_name(&self) -> Option<String> {
        Some(CheckKind::Test.name(self.check.as_ref()?.test.as_ref()?))
    }

    /// Returns whether this violation and `other`, from another campaign, are one failure of a check.
    pub fn is_same_check(&self, other: &Violation) -> bool {
        let covers = |whole: &Violation, part: &Violation| {
            part.suite_name().as_ref() == Some(&whole.signature.cause)
        };
        self.signature == other.signature || covers(self, other) || covers(other, self)
    }
}
