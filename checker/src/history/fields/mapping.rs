//! Field mappings for histories recorded by other tools.
//!
//! A [`Mapping`] describes where each event field is found in a record. For example,
//! `process=client,value=Input.value` takes the process from `client` and the value from `value`
//! inside `Input`. Fields that are not mapped are looked up under their standard name.
//!
//! A field that the mapping makes part of the result is not an outcome. A model program gets all of
//! an `Output` that has no `Value`. `fail=false` leaves a record in doubt if its error is a
//! timeout, unless that error is translated too.
//!
//! Translations also apply to a result, and to the strings in a result that is a map, but a value
//! that some operation wrote stays a value. If types or outcome fields hold numbers, an entry such
//! as `fail=2` or `nil=5` applies only to those; `nil=0` and negative numbers still apply to
//! results.

use std::fmt;
use std::str::FromStr;

use crate::history::event::EventType;
use crate::history::fields::datum::Datum;
use crate::history::fields::outcome_words::{Status, parse_phase};
use crate::history::fields::time::TimeUnit;
use crate::history::value::Value;
use crate::history::value::number::with_canonical_numbers;

/// A field of an event or operation record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecordField {
    Index,
    Time,
    Process,
    Type,
    F,
    Key,
    Value,
    Node,
    Error,
    /// Invocation time, in records that hold a whole operation.
    Call,
    /// Completion time, in records that hold a whole operation.
    Return,
    /// The operation's result, in records whose `value` field holds only the argument.
    Output,
    /// The ID that pairs a return with its call.
    CallId,
    /// A word or code for the outcome.
    Outcome,
    /// Flags for an unknown outcome, a success, and a read that found a value.
    IsUnknown,
    IsOk,
    IsFound,
}

impl RecordField {
    pub(crate) const COUNT: usize = 17;
    const ALL: [(RecordField, &'static str); Self::COUNT] = [
        (RecordField::Index, "index"),
        (RecordField::Time, "time"),
        (RecordField::Process, "process"),
        (RecordField::Type, "type"),
        (RecordField::F, "f"),
        (RecordField::Key, "key"),
        (RecordField::Value, "value"),
        (RecordField::Node, "node"),
        (RecordField::Error, "error"),
        (RecordField::Call, "call"),
        (RecordField::Return, "return"),
        (RecordField::Output, "output"),
        (RecordField::CallId, "call-id"),
        (RecordField::Outcome, "outcome"),
        (RecordField::IsUnknown, "is-unknown"),
        (RecordField::IsOk, "is-ok"),
        (RecordField::IsFound, "is-found"),
    ];

    pub(crate) fn all() -> [RecordField; Self::COUNT] {
        Self::ALL.map(|(field, _)| field)
    }

    /// Returns this field's bit in a set of fields.
    pub(crate) fn bit(self) -> u32 {
        1 << self as u32
    }

    pub(crate) fn name(self) -> &'static str {
        Self::ALL[self as usize].1
    }

    /// Returns the event field called `name`, ignoring case.
    pub(crate) fn from_event_field_name(name: &str) -> Option<Self> {
        let mut fields = Self::ALL[..RecordField::Call as usize].iter();
        fields.find(|(_, known)| known.eq_ignore_ascii_case(name)).map(|(field, _)| *field)
    }
}

/// Maps the field names, functions and types of third-party records to Rashomon's.
///
/// Parts are separated by commas, and `\,` stands for a comma within one:
///
/// | part | meaning |
/// |---|---|
/// | `process=client` | the field `process` is called `client` |
/// | `value=Input.value` | a nested field |
/// | `key=id\|name` | the first of these fields that is present |
/// | `value=old+new` | a list of both fields, as needed for `cas` |
/// | `get=0`, `invoke=start` | an alias for a function or type |
/// | `fail=ErrWrongLeader`, `nil=NotFound` | the meaning of a word in an outcome field or a result |
/// | `outcome=reply`, `is-unknown=lost`, `is-ok=good`, `is-found=hit` | the fields that give the outcome |
/// | `call-id=request` | the field that pairs a return with its call |
/// | `ignore=retried` | a field that is neither an outcome nor a part of the key |
/// | `time-unit=ms` | numeric times are in `s`, `ms`, `us` or `ns` |
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mapping {
    text: String,
    fields: Vec<(RecordField, Vec<FieldSource>)>,
    /// The [bits](RecordField::bit) of those `fields` that come from a built-in mapping. Their
    /// paths are guesses, and need not exist.
    detected: u32,
    /// Aliases of functions, as pairs of standard name and recorded name.
    functions: Vec<(String, String)>,
    /// Aliases of event types and outcomes, with their recorded names.
    types: Vec<(Alias, String)>,
    /// Whether a model program gets Porcupine's `Input` and `Output`, which must then stay as they were
    /// recorded.
    pub(crate) is_for_own_model: bool,
    /// Whether a `delete` keeps its recorded result, instead of returning whether it found a value.
    pub(crate) keeps_delete_results: bool,
    /// The unit of numeric times, if it is given.
    pub(crate) unit: Option<TimeUnit>,
    /// The unread fields that the user has declared irrelevant.
    pub(crate) ignored: Vec<String>,
}

/// What the user says that a recorded word means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Alias {
    Type(EventType),
    /// The key has no value.
    Absent,
}

/// Location of a field's value in a record: one field path, or several paths whose values form a
/// list.
type FieldSource = Vec<FieldPath>;
type FieldPath = Vec<String>;

/// Error from parsing an invalid [`Mapping`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{0}` is not a valid mapping; for example, write process=client,value=Input.value,time-unit=ms"
)]
pub struct ParseMappingError(String);

impl FromStr for Mapping {
    type Err = ParseMappingError;

    fn from_str(text: &str) -> Result<Self, ParseMappingError> {
        let mut mapping = Mapping { text: text.to_owned(), ..Mapping::default() };
        // No command line contains the null character.
        let escaped = text.replace("\\,", "\0");
        for part in escaped.split(',').map(str::trim).filter(|part| !part.is_empty()) {
            let part = &*part.replace('\0', ",");
            let invalid = || ParseMappingError(part.to_owned());
            let (standard, recorded) = part.split_once('=').ok_or_else(invalid)?;
            let (standard, recorded) = (standard.trim(), recorded.trim());
            if standard.is_empty() || recorded.is_empty() {
                return Err(invalid());
            }
            match RecordField::ALL.iter().find(|(_, name)| *name == standard) {
                Some((field, _)) => {
                    // The last entry applies, so that advice can be appended to a mapping.
                    mapping.fields.retain(|(earlier, _)| earlier != field);
                    mapping.fields.push((*field, parse_sources(recorded)));
                }
                None if standard == "time-unit" => {
                    mapping.unit = Some(TimeUnit::from_name(recorded).ok_or_else(invalid)?);
                }
                None if standard == "ignore" => mapping.ignored.push(recorded.to_owned()),
                None if standard == "nil" => {
                    mapping.types.push((Alias::Absent, recorded.to_owned()));
                }
                None => match EventType::from_any_case(standard) {
                    Some(kind) => mapping.types.push((Alias::Type(kind), recorded.to_owned())),
                    None => mapping.functions.push((standard.to_owned(), recorded.to_owned())),
                },
            }
        }
        Ok(mapping)
    }
}

fn parse_sources(text: &str) -> Vec<FieldSource> {
    let path = |path: &str| path.split('.').map(|step| step.trim().to_owned()).collect();
    text.split('|').map(|source| source.split('+').map(path).collect()).collect()
}

impl fmt::Display for Mapping {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl Mapping {
    /// Parses a built-in mapping.
    pub(crate) fn built_in(text: &str) -> Self {
        let mapping: Mapping = text.parse().expect("the built-in mapping is valid");
        let detected = mapping.fields.iter().fold(0, |bits, (field, _)| bits | field.bit());
        Mapping { detected, ..mapping }
    }

    /// Returns the mapping for Porcupine's `Operation` serialised to JSON by Go. `Input` and
    /// `Output` are user-defined, so the most common field names are tried.
    pub(crate) fn of_porcupine() -> Self {
        Mapping::built_in(
            "process=ClientId,call=Call,return=Return,f=Input.Op|Input.F|Input.Type|Input.Kind,\
             key=Input.Key,value=Input.Value|Input.Val,output=Output.Value|Output.Val|Output",
        )
    }

    /// Returns the mapping for Porcupine's `Event`, whose `Value` is the input or the output.
    pub(crate) fn of_porcupine_events() -> Self {
        Mapping::built_in(
            "process=ClientId,type=Kind,call-id=Id,f=Value.Op|Value.F|Value.Type|Value.Kind,\
             key=Value.Key,value=Value.Value|Value.Val,output=Value.Value|Value.Val|Value",
        )
    }

    /// Returns this mapping, with the entries of `built_in` for the fields that it leaves out.
    pub(crate) fn adding_to(&self, built_in: Mapping) -> Self {
        let mut mapping = self.clone();
        for (field, sources) in built_in.fields {
            if !self.has_entry_for(field) {
                mapping.detected |= field.bit();
                mapping.fields.push((field, sources));
            }
        }
        mapping
    }

    /// Returns the mapping for etcd's robustness tests. The `etcd` model interprets the requests
    /// and responses.
    pub(crate) fn of_etcd() -> Self {
        let text = "process=ClientId,call=Call,return=Return,f=Input.Type,key=none,output=Output,error=Output.Error,\
                    value=Input.Range|Input.Txn|Input.LeaseGrant|Input.LeaseRevoke|Input.Defragment|Input.Compact";
        Mapping::built_in(text)
    }

    fn field_sources(&self, field: RecordField) -> Option<&[FieldSource]> {
        self.fields.iter().find(|(mapped, _)| *mapped == field).map(|(_, sources)| &sources[..])
    }

    /// Returns whether the mapping mentions `field`, either with a path or as `none`.
    pub(crate) fn has_entry_for(&self, field: RecordField) -> bool {
        self.field_sources(field).is_some()
    }

    /// Returns whether the entry for `field` comes from a built-in mapping.
    pub(crate) fn is_detected(&self, field: RecordField) -> bool {
        self.detected & field.bit() != 0
    }

    /// Returns whether the user has given an entry for `field`.
    pub(crate) fn is_given(&self, field: RecordField) -> bool {
        self.has_entry_for(field) && !self.is_detected(field)
    }

    /// Returns whether `field` is mapped to `none`.
    pub(crate) fn is_disabled(&self, field: RecordField) -> bool {
        self.field_sources(field).is_some_and(|sources| sources == [[["none"]]])
    }

    /// Returns whether `field` is looked up under its standard name if it has no entry.
    fn has_standard_path(&self, field: RecordField) -> bool {
        field as usize <= RecordField::Output as usize && !self.holds_operation_name(field)
    }

    /// Returns the alternative sources of `field`. Each is one or more paths with dots.
    pub(crate) fn paths(&self, field: RecordField) -> Vec<Vec<String>> {
        let joined = |source: &FieldSource| source.iter().map(|path| path.join(".")).collect();
        match self.field_sources(field) {
            Some(sources) => sources.iter().map(joined).collect(),
            None if self.has_standard_path(field) => vec![vec![field.name().to_owned()]],
            None => Vec::new(),
        }
    }

    /// Returns whether the mapping gives the unit of times.
    pub(crate) fn has_unit(&self) -> bool {
        self.unit.is_some()
    }

    /// Returns whether the mapping takes the operation name from the field called `field`, as
    /// `--map f=type` does for `type`.
    fn holds_operation_name(&self, field: RecordField) -> bool {
        let mut paths = self.field_sources(RecordField::F).into_iter().flatten().flatten();
        paths.any(|path| matches!(&path[..], [name] if name.eq_ignore_ascii_case(field.name())))
    }

    /// Returns whether the mapping has no fields and no aliases.
    pub(crate) fn is_empty(&self) -> bool {
        self.fields.is_empty() && self.functions.is_empty() && self.types.is_empty()
    }

    /// Returns the name under which `field` is recorded: the last component of its first mapped
    /// path, or else its standard name.
    pub(crate) fn field_name(&self, field: RecordField) -> &str {
        let step = self.field_sources(field).and_then(|sources| sources.first()?.first()?.last());
        step.map_or(field.name(), String::as_str)
    }

    /// Returns the event type that the `type` field of `record` denotes. Words other than the
    /// standard ones count only beside an operation name, because log messages have them too.
    pub(crate) fn event_type(&self, record: &Value) -> Option<EventType> {
        let word = self.get(record, RecordField::Type)?;
        let other = |word| {
            self.get(record, RecordField::F)?;
            parse_phase(word).or_else(|| Status::of_word(word)?.event_type())
        };
        let standard = |word| EventType::from_any_case(word).or_else(|| other(word));
        match find_alias(&self.types, &word) {
            Some((Alias::Type(kind), _)) => Some(*kind),
            _ => standard(word.as_text()?),
        }
    }

    /// Returns the value of `field` in `record`, or `None` if it is missing or nil.
    pub(crate) fn get(&self, record: &Value, field: RecordField) -> Option<Value> {
        match self.field_sources(field) {
            Some(sources) => sources.iter().find_map(|source| value_at(record, source)),
            None if self.has_standard_path(field) => find_member(record, field.name()).cloned(),
            None => None,
        }
        .filter(|value| !value.is_nil())
    }

    /// Returns the event type or outcome for which `recorded` is an alias, with its spelling here.
    #[inline]
    pub(crate) fn type_alias(&self, recorded: &Datum<'_>) -> Option<&(Alias, String)> {
        match recorded {
            _ if self.types.is_empty() => None,
            Datum::Text(name) => find_alias_by_name(&self.types, name.trim()),
            other => find_alias(&self.types, &other.to_value()),
        }
    }

    /// Returns the function for which `recorded` is an alias, with its spelling here.
    pub(crate) fn function_alias(&self, recorded: &Value) -> Option<&(String, String)> {
        find_alias(&self.functions, recorded)
    }

    pub(crate) fn has_type_aliases(&self) -> bool {
        !self.types.is_empty()
    }

    /// Returns the standard name and the recorded name of each alias.
    pub(crate) fn aliases(&self) -> impl Iterator<Item = (&str, &str)> {
        let types = self.types.iter().map(|(alias, recorded)| match alias {
            Alias::Type(kind) => (kind.as_str(), &**recorded),
            Alias::Absent => ("nil", &**recorded),
        });
        self.functions.iter().map(|(standard, recorded)| (&**standard, &**recorded)).chain(types)
    }
}

fn find_alias<'a, T>(aliases: &'a [(T, String)], recorded: &Value) -> Option<&'a (T, String)> {
    find_alias_by_name(aliases, &recorded.name())
        .or_else(|| find_alias_by_name(aliases, &with_canonical_numbers(recorded).name()))
}

/// Looks up an alias, preferring an exact match to a case-insensitive one.
fn find_alias_by_name<'a, T>(aliases: &'a [(T, String)], name: &str) -> Option<&'a (T, String)> {
    let exact = aliases.iter().find(|(_, alias)| alias == name);
    exact.or_else(|| aliases.iter().find(|(_, alias)| alias.eq_ignore_ascii_case(name)))
}

fn value_at(record: &Value, source: &FieldSource) -> Option<Value> {
    let at = |path: &FieldPath| {
        let found = path.iter().try_fold(record, |value, step| find_member(value, step));
        found.filter(|value| !value.is_nil()).cloned()
    };
    match source.as_slice() {
        [path] => at(path),
        paths => paths.iter().map(at).collect::<Option<Vec<Value>>>().map(Value::list),
    }
}

/// Looks up a map field by name, preferring an exact match to a case-insensitive one, or a list
/// item by index.
pub(crate) fn find_member<'v>(value: &'v Value, name: &str) -> Option<&'v Value> {
    match value {
        Value::Map(pairs) => {
            let is_variant =
                |key: &Value| key.as_text().is_some_and(|it| it.eq_ignore_ascii_case(name));
            let exact = pairs.iter().find(|(key, _)| key.as_text() == Some(name));
            exact.or_else(|| pairs.iter().find(|(key, _)| is_variant(key))).map(|(_, value)| value)
        }
        Value::List(items) => items.get(name.parse::<usize>().ok()?),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample_record() -> Value {
        let pair = |name: &str, value: Value| (Value::text(name), value);
        let input =
            Value::map([pair("old", 1.into()), pair("new", 2.into()), pair("op", 3.into())]);
        Value::map([pair("client", 7.into()), pair("Input", input), pair("f", "read".into())])
    }

    #[test]
    fn mapping_resolves_paths_and_aliases() {
        let mapping: Mapping =
            "process=client, value=Input.old+Input.new, key=name|Input.op,cas=3".parse().unwrap();
        let get = |field| mapping.get(&sample_record(), field);
        assert_eq!(get(RecordField::Process), Some(7.into()));
        assert_eq!(get(RecordField::Value), Some(Value::list([1.into(), 2.into()])));
        assert_eq!(get(RecordField::Key), Some(3.into()));
        assert_eq!(get(RecordField::F), Some("read".into()));
        assert_eq!(get(RecordField::Node), None);
        assert_eq!(mapping.function_alias(&Value::Int(3)).map(|(name, _)| &**name), Some("cas"));
        assert_eq!(mapping.function_alias(&Value::text("put")), None);
    }

    #[test]
    fn invalid_mappings_are_rejected() {
        for text in ["process", "process=", "=client"] {
            let error = text.parse::<Mapping>().unwrap_err().to_string();
            assert!(error.contains(&format!("`{text}`")), "{error}");
        }
    }
}
