//! Field mappings for histories recorded by other tools.
//!
//! A [`Mapping`] describes where each event field is found in a record. For example,
//! `process=client,value=Input.value` takes the process from `client` and the value from `value`
//! inside `Input`. Fields that are not mapped are looked up under their standard name.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use crate::history::event::EventType;
use crate::history::parsing::time::TimeUnit;
use crate::history::value::Value;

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
}

impl RecordField {
    const ALL: [(RecordField, &'static str); 12] = [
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
    ];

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
/// Parts are separated by commas:
///
/// | part | meaning |
/// |---|---|
/// | `process=client` | the field `process` is called `client` |
/// | `value=Input.value` | a nested field |
/// | `key=id\|name` | the first of these fields that is present |
/// | `value=old+new` | a list of both fields, as needed for `cas` |
/// | `get=0`, `invoke=start` | an alias for a function or type |
/// | `time-unit=ms` | numeric times are in `s`, `ms`, `us` or `ns` |
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[doc(hidden)]
pub struct Mapping {
    text: String,
    fields: Vec<(RecordField, Vec<FieldSource>)>,
    /// Aliases of functions and types, as pairs of standard name and recorded name.
    aliases: Vec<(Arc<str>, String)>,
    /// The unit of numeric times, if it is given.
    pub(crate) unit: Option<TimeUnit>,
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
#[doc(hidden)]
pub struct ParseMappingError(String);

impl FromStr for Mapping {
    type Err = ParseMappingError;

    fn from_str(text: &str) -> Result<Self, ParseMappingError> {
        let mut mapping = Mapping { text: text.to_owned(), ..Mapping::default() };
        for part in text.split(',').map(str::trim).filter(|part| !part.is_empty()) {
            let invalid = || ParseMappingError(part.to_owned());
            let (standard, recorded) = part.split_once('=').ok_or_else(invalid)?;
            let (standard, recorded) = (standard.trim(), recorded.trim());
            if standard.is_empty() || recorded.is_empty() {
                return Err(invalid());
            }
            match RecordField::ALL.iter().find(|(_, name)| *name == standard) {
                Some((field, _)) => mapping.fields.push((*field, parse_sources(recorded))),
                None if standard == "time-unit" => {
                    mapping.unit = Some(TimeUnit::from_name(recorded).ok_or_else(invalid)?);
                }
                None => mapping.aliases.push((Arc::from(standard), recorded.to_owned())),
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
    /// Returns the mapping for Porcupine's `Operation` serialised to JSON by Go. `Input` and
    /// `Output` are user-defined, so the most common field names are tried.
    pub(crate) fn of_porcupine() -> Self {
        let text = "process=ClientId,call=Call,return=Return,\
                    f=Input.Op|Input.op|Input.F|Input.f|Input.Type|Input.type|Input.Kind|Input.kind,\
                    key=Input.Key|Input.key,value=Input.Value|Input.value|Input.Val|Input.val,\
                    output=Output.Value|Output.value|Output.Val|Output.val|Output,\
                    error=Output.Err|Output.err|Output.Error|Output.error";
        text.parse().expect("the built-in mapping is valid")
    }

    /// Returns the mapping for etcd's robustness tests. The `etcd` model interprets the requests
    /// and responses.
    pub(crate) fn of_etcd() -> Self {
        let text = "process=ClientId,call=Call,return=Return,f=Input.Type,key=none,output=Output,error=Output.Error,\
                    value=Input.Range|Input.Txn|Input.LeaseGrant|Input.LeaseRevoke|Input.Defragment|Input.Compact";
        text.parse().expect("the built-in mapping is valid")
    }

    fn field_sources(&self, field: RecordField) -> Option<&[FieldSource]> {
        self.fields.iter().find(|(mapped, _)| *mapped == field).map(|(_, sources)| &sources[..])
    }

    /// Returns whether the mapping mentions `field`, either with a path or as `none`.
    pub(crate) fn has_entry_for(&self, field: RecordField) -> bool {
        self.field_sources(field).is_some()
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
        self.fields.is_empty() && self.aliases.is_empty()
    }

    /// Returns the name under which `field` is recorded: the last component of its first mapped
    /// path, or else its standard name.
    pub(crate) fn field_name(&self, field: RecordField) -> &str {
        let step = self.field_sources(field).and_then(|sources| sources.first()?.first()?.last());
        step.map_or(field.name(), String::as_str)
    }

    /// Fails if a field is mapped to a path that none of `records` has. The path `none` is always
    /// accepted.
    pub(crate) fn check_paths<'v>(
        &self,
        records: &(impl Iterator<Item = &'v Value> + Clone),
    ) -> Result<(), String> {
        let exists = |path: &FieldPath| {
            let has =
                |record| path.iter().try_fold(record, |it, step| find_member(it, step)).is_some();
            path == &["none"] || records.clone().any(has)
        };
        for (field, sources) in &self.fields {
            if !sources.iter().any(|source| source.iter().all(exists)) {
                let missing = sources.iter().flatten().filter(|path| !exists(path));
                let missing: Vec<_> = missing.map(|path| path.join(".")).collect();
                let (field, missing) = (field.name(), missing.join("` or `"));
                return Err(format!(
                    "--map takes the {field} from `{missing}`, but no record has `{missing}`; \
                     correct the path, or leave it out"
                ));
            }
        }
        Ok(())
    }

    /// Calls `visit` with the path of each non-nil field of `value` that the mapping does not use.
    /// `outer` is the path of `value` in its record.
    pub(crate) fn visit_unused_fields(
        &self,
        value: &Value,
        outer: &[&str],
        visit: &mut dyn FnMut(&str),
    ) {
        let Value::Map(pairs) = value else { return };
        for (name, value) in pairs.iter().filter(|(_, value)| !value.is_nil()) {
            let Some(name) = name.as_text() else { continue };
            let is_standard =
                |(_, standard): &(RecordField, &str)| standard.eq_ignore_ascii_case(name);
            if outer.is_empty() && RecordField::ALL.iter().any(is_standard) {
                continue;
            }
            let here = [outer, &[name]].concat();
            let paths = self.fields.iter().flat_map(|(_, sources)| sources.iter().flatten());
            let leads_here =
                |path: &&FieldPath| path.iter().zip(&here).all(|(a, b)| a.eq_ignore_ascii_case(b));
            match paths.filter(leads_here).map(Vec::len).min() {
                None => visit(&here.join(".")),
                Some(length) if length > here.len() => {
                    self.visit_unused_fields(value, &here, visit);
                }
                Some(_) => {}
            }
        }
    }

    /// Returns the event type that the value `recorded` denotes, after resolving aliases.
    pub(crate) fn event_type(&self, recorded: Value) -> Option<EventType> {
        self.resolve_alias(recorded).as_text().and_then(EventType::from_any_case)
    }

    /// Returns the value of `field` in `record`, or `None` if it is missing or nil.
    pub(crate) fn get(&self, record: &Value, field: RecordField) -> Option<Value> {
        match self.field_sources(field) {
            Some(sources) => sources.iter().find_map(|source| value_at(record, source)),
            None if self.holds_operation_name(field) => None,
            // Ignoring the error in one of Porcupine's operations would count it as successful.
            None if field == RecordField::Error => {
                find_member(record, field.name()).or_else(|| self.unmapped_error(record)).cloned()
            }
            None => find_member(record, field.name()).cloned(),
        }
        .filter(|value| !value.is_nil())
    }

    /// Returns the `Output.Err` of `record`, unless the model gets it as the result or a part of that.
    fn unmapped_error<'r>(&self, record: &'r Value) -> Option<&'r Value> {
        let output = find_member(record, "Output")?;
        let error = find_member(output, "Err")?;
        let result = self.get(record, RecordField::Output);
        result.is_none_or(|it| it != *output && it != *error).then_some(error)
    }

    /// Translates a recorded function or type to its standard name. Values without an alias are
    /// unchanged.
    pub(crate) fn resolve_alias(&self, recorded: Value) -> Value {
        if self.aliases.is_empty() {
            return recorded;
        }
        let name = recorded.name();
        let known = self.aliases.iter().find(|(_, alias)| *alias == name);
        let known =
            known.or_else(|| self.aliases.iter().find(|(_, it)| it.eq_ignore_ascii_case(&name)));
        known.map_or(recorded, |(standard, _)| Value::Text(Arc::clone(standard)))
    }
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
        assert_eq!(mapping.resolve_alias(3.into()), Value::text("cas"));
        assert_eq!(mapping.resolve_alias("put".into()), Value::text("put"));
    }

    #[test]
    fn invalid_mappings_are_rejected() {
        for text in ["process", "process=", "=client"] {
            let error = text.parse::<Mapping>().unwrap_err().to_string();
            assert!(error.contains(&format!("`{text}`")), "{error}");
        }
    }
}
