//! Reads the Porcupine operations of the versioned key-value store in MIT 6.5840's labs.
//!
//! A put names a version, and succeeds only if the key has that version. Each operation therefore
//! becomes a transaction on two registers of its key, `version` and `value`. Both are nil until the
//! first put. A put that returned `ErrVersion` counts as failed; its reason is not checked.

use super::mapped_reader::RecordReader;
use crate::history::error::Warning;
use crate::history::event::EventType;
use crate::history::fields::datum::Datum;
use crate::history::fields::mapping::{Alias, Mapping, find_member};
use crate::history::formats::records::{ParsedRecord, for_each_json_record};
use crate::history::parsing::syntax::ParseError;
use crate::history::records::numbering::is_one_line;
use crate::history::records::row_builder::RowBuilder;
use crate::history::rows::batch::EventBatch;
use crate::history::rows::reading::Rule;
use crate::history::value::Value;

/// Reads `text`, whose first record is `first`, if all of its records have the labs' form.
pub(crate) fn read(
    text: &str,
    first: &Value,
    given: &Mapping,
) -> Result<Option<(EventBatch, Vec<Warning>)>, ParseError> {
    let mapping = given.adding_to(Mapping::built_in("process=ClientId"));
    let mut reader = RecordReader::new(&mapping);
    if transaction(first, &mut reader.collector.builder).is_none() {
        return Ok(None);
    }
    reader.numbers_records = is_one_line(text.as_bytes());
    let (mut records, mut are_all_versioned) = (0, true);
    let rest = for_each_json_record(text, &Mapping::of_porcupine(), &mut |record| {
        records += 1;
        match transaction(&record.value, &mut reader.collector.builder) {
            Some(value) => reader.read_parsed(&ParsedRecord { value, ..record }),
            None => are_all_versioned = false,
        }
    })?;
    let mut rule = Rule::new("operations", "Version and Err", "versioned, as in MIT 6.5840");
    rule.advise("puts are unconditional", "f=Input.Op,get=0,put=1");
    reader.collector.reading.add(rule, records);
    are_all_versioned.then(|| reader.finish(rest)).transpose()
}

/// Rewrites `record` as a transaction, if it has the labs' form.
fn transaction(record: &Value, builder: &mut RowBuilder<'_>) -> Option<Value> {
    let (input, output) = (find_member(record, "Input")?, find_member(record, "Output")?);
    let version = |owner| find_member(owner, "Version")?.as_int();
    let step = |f: &str, register: &str, value| Value::list([f.into(), register.into(), value]);
    let stored = |version: i64| if version == 0 { Value::Nil } else { version.into() };
    let read =
        |version, value| vec![step("read", "version", version), step("read", "value", value)];
    let (expected, error) = (version(input)?, find_member(output, "Err")?.as_text()?);
    let f = find_member(input, "Op")?;
    let f = builder.function_alias(f).map_or_else(|| f.name(), str::to_owned);
    let meaning = match builder.type_alias(&Datum::Text(error)) {
        Some(Alias::Absent) => "ErrNoKey",
        Some(Alias::Type(EventType::Ok)) => "OK",
        _ => error,
    };
    let (kind, steps) = match (&*f.to_lowercase(), meaning) {
        ("0" | "get" | "read", "OK" | "") => {
            let (version, value) = (stored(version(output)?), find_member(output, "Value")?);
            let is_absent = version.is_nil() && value.as_text() == Some("");
            ("ok", read(version, if is_absent { Value::Nil } else { value.clone() }))
        }
        ("0" | "get" | "read" | "1" | "put" | "write", "ErrNoKey") => {
            ("ok", read(Value::Nil, Value::Nil))
        }
        ("0" | "get" | "read", _) => ("info", read(Value::Nil, Value::Nil)),
        ("1" | "put" | "write", _) => {
            let (kind, condition) = match meaning {
                "OK" | "" => ("ok", "read"),
                "ErrVersion" => ("fail", "read"),
                _ => ("info", "expect"),
            };
            let steps = vec![
                step(condition, "version", stored(expected)),
                step("write", "version", expected.checked_add(1)?.into()),
                step("write", "value", find_member(input, "Value")?.clone()),
            ];
            (kind, steps)
        }
        _ => return None,
    };
    let copied = ["ClientId", "Call", "Return"]
        .map(|name| (name, find_member(record, name).cloned().unwrap_or_default()));
    let own = [
        ("f", "txn".into()),
        ("type", kind.into()),
        ("key", find_member(input, "Key")?.clone()),
        ("value", Value::list(steps)),
        ("error", if kind == "ok" { Value::Nil } else { error.into() }),
    ];
    Some(Value::map(copied.into_iter().chain(own).map(|(name, value)| (name.into(), value))))
}
