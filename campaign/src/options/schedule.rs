//! The option `--schedule`.

use anyhow::anyhow;
use rashomon_harness::internal::migrate::verbs;
use rashomon_harness::internal::planning::roles::{expand_roles, names_roles};
use rashomon_harness::internal::text::text_file;
use rashomon_harness::system::{System, Unsuitable};
use rashomon_nemesis::Schedule;
use rashomon_nemesis::internal::language::syntax::ParseError;

/// The value of `--schedule`. Its roles and node names have a meaning only once the store is known.
#[derive(Clone, Debug)]
pub struct ScheduleArgument {
    steps: String,
    /// The text of the option: `steps`, or the name of their file.
    argument: String,
}

impl ScheduleArgument {
    /// Returns the schedule for `store`.
    pub(crate) fn for_store(&self, store: &dyn System) -> Result<Schedule, Unsuitable> {
        let steps = expand_roles(&self.steps, store)?;
        self.check(Schedule::parse_with_names(&steps, &store.properties().node_names))
            .map_err(|error| Unsuitable(format!("--schedule: {error}")))
    }

    /// Returns the schedule for any store, so roles and node names are not allowed.
    pub fn for_all_stores(&self) -> anyhow::Result<Schedule> {
        self.check(self.steps.parse()).map_err(|error| anyhow!("--schedule: {error}"))
    }

    /// Refuses random faults, and adds the name of the file to an error.
    fn check(&self, parsed: Result<Schedule, ParseError>) -> Result<Schedule, String> {
        let ScheduleArgument { steps, argument } = self;
        let file = if steps == argument { String::new() } else { format!("{argument}: ") };
        let schedule = parsed.map_err(|error| format!("{file}{}", describe(&error)))?;
        match schedule.random_arguments() {
            Some(arguments) => Err(format!("{file}for random faults, use {arguments} instead")),
            None => Ok(schedule),
        }
    }
}

/// Returns the message of `error`. For a verb that was renamed, it has only the new name, because the
/// most similar verb is another fault.
fn describe(error: &ParseError) -> String {
    let hint = match error {
        ParseError::Unknown { name, .. } => verbs::hint(name),
        ParseError::Unexpected { .. } => None,
    };
    hint.unwrap_or_else(|| error.to_string())
}

/// Parses a schedule, given inline or as a file name.
pub(super) fn parse_schedule(text: &str) -> Result<ScheduleArgument, String> {
    let argument = ScheduleArgument { steps: read_schedule_text(text)?, argument: text.to_owned() };
    match argument.steps.parse::<Schedule>() {
        Err(error) if error.expects_nodes() || names_roles(&argument.steps) => Ok(argument),
        parsed => argument.check(parsed).map(|_| argument),
    }
}

/// Returns whether the value of `--schedule` starts like a schedule. Any other names a file.
pub fn is_inline_schedule(text: &str) -> bool {
    let words = ["allow ", "at ", "every ", "list ", "seed ", "space ", "then ", "track ", "when "];
    words.iter().any(|word| text.trim_start().starts_with(word))
}

/// Returns `text` if it is a schedule, or else the contents of the file that it names.
fn read_schedule_text(text: &str) -> Result<String, String> {
    if is_inline_schedule(text) {
        return Ok(text.to_owned());
    }
    let steps = text_file::read(text.as_ref()).map_err(|error| {
        format!("cannot read the file {text}: {error}; an inline schedule begins with `at` or `then`, as in `at 2s heal`")
    })?;
    Ok(verbs::upgrade_schedule(&steps))
}
