//! JSON Schemas of the files that Rashomon reads and writes. `docs/schemas/` holds the output.
//!
//! The descriptions are the doc comments of the types that parse or write each file.

use clap::{Arg, ArgAction};
use rashomon_checker::internal::history::event::Event;
use rashomon_harness::internal::migrate::FormatNumber;
use rashomon_harness::plan::Plan;
use rashomon_harness::results::Results;
use rashomon_search::campaign::summary::Summary;
use rashomon_search::comparison::Comparison;
use rashomon_simulator::Scenario;
use rashomon_systems::internal::store_file::format::schema::store_file_schema;
use schemars::generate::SchemaSettings;
use schemars::transform::{RecursiveTransform, Transform};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde_json::{Map, Value, json};

/// Returns the name and the schema of each file format.
pub fn all() -> Vec<(&'static str, Value)> {
    let store = store_file_schema(draft7_generator());
    let history = SchemaSettings::draft07().for_serialize().into_generator();
    let comparison = SchemaSettings::draft07().for_serialize().into_generator();
    let schemas = [
        ("store", "store file", remove_null_types(store)),
        ("campaign", "campaign file", campaign_schema()),
        (
            "scenario",
            "scenario file",
            remove_null_types(draft7_generator().into_root_schema_for::<Scenario>()),
        ),
        ("plan", "plan.toml", remove_null_types(plan_file_schema())),
        ("results", "results.json", output_file_schema::<Results>(draft7_generator())),
        ("history", "history.jsonl line", output_file_schema::<Event>(history)),
        ("comparison", "comparison.json", output_file_schema::<Comparison>(comparison)),
        ("summary", "campaign summary.json", output_file_schema::<Summary>(draft7_generator())),
    ];
    let finish = |(name, title, mut schema): (_, &str, Schema)| {
        schema.insert("title".into(), format!("Rashomon {title}").into());
        RecursiveTransform(remove_rust_details).transform(&mut schema);
        (name, json!(schema))
    };
    schemas.map(finish).into()
}

/// Returns a generator for JSON Schema draft 7, the version that editors support best.
fn draft7_generator() -> SchemaGenerator {
    SchemaSettings::draft07().into_generator()
}

/// Returns the schema of `plan.toml`, which is a plan with a format number.
fn plan_file_schema() -> Schema {
    let mut schema = output_file_schema::<Plan>(draft7_generator());
    let number = json!({ "description": "The number of the file's format.", "type": "integer", "minimum": 0 });
    if let Some(properties) = schema.get_mut("properties") {
        properties[FormatNumber::KEY] = number;
        properties["store_file"] = json!({
            "description": "The place of the store file in its Git repository, by which a copy of the plan finds it.",
            "type": "object",
            "properties": {
                "written_as": { "description": "The path in `store`. If that differs, this table is ignored.", "type": "string" },
                "in_repository": { "description": "The path from the root of the repository.", "type": "string" },
            },
        });
    }
    schema
}

/// Returns the schema of a file that Rashomon writes. It allows unknown fields, because a later
/// release may add some.
fn output_file_schema<T: JsonSchema>(generator: SchemaGenerator) -> Schema {
    let mut schema = generator.into_root_schema_for::<T>();
    let allow_unknown_fields = |schema: &mut Schema| {
        if schema.get("additionalProperties") == Some(&Value::Bool(false)) {
            schema.remove("additionalProperties");
        }
    };
    RecursiveTransform(allow_unknown_fields).transform(&mut schema);
    schema
}

/// Removes `null`, which TOML lacks, from the types and defaults of optional fields.
fn remove_null_types(mut schema: Schema) -> Schema {
    let remove_null = |schema: &mut Schema| {
        if schema.get("default") == Some(&Value::Null) {
            schema.remove("default");
        }
        if let Some(Value::Array(types)) = schema.get_mut("type") {
            types.retain(|name| name != "null");
            if let [name] = &types[..] {
                let name = name.clone();
                schema.insert("type".into(), name);
            }
        }
        if let Some(Value::Array(choices)) = schema.get_mut("anyOf") {
            choices.retain(|choice| choice["type"] != "null");
        }
    };
    RecursiveTransform(remove_null).transform(&mut schema);
    schema
}

/// Returns the schema of a campaign file, whose keys are the options of `rashomon campaign`.
fn campaign_schema() -> Schema {
    let command = crate::cli::campaign_command();
    let mut properties = Map::new();
    for option in command.get_arguments().filter(|option| !option.is_hide_set()) {
        let (Some(name), Some(schema)) = (option.get_long(), option_schema(option)) else {
            continue;
        };
        properties.insert(name.into(), schema);
        let aliases = option.get_all_aliases().unwrap_or_default();
        for spelling in aliases.into_iter().chain([name]) {
            for key in [spelling.to_owned(), spelling.replace('-', "_")] {
                let reference = json!({ "$ref": format!("#/properties/{name}") });
                properties.entry(key).or_insert(reference);
            }
        }
    }
    let after_dashes = json!({
        "description": "Command to run repeatedly as the workload: a shell command, or a list of words",
        "type": ["string", "array"],
        "items": { "type": "string" },
        "minItems": 1,
    });
    properties.insert("command".into(), after_dashes);
    json_schema!({
        "$schema": draft7_generator().settings().meta_schema,
        "description": "The options of `rashomon campaign`. The command line overrides them.",
        "type": "object",
        "properties": properties,
        "additionalProperties": false,
    })
}

/// Returns the schema of an option's value. Returns `None` for `--help` and `--version`.
fn option_schema(option: &Arg) -> Option<Value> {
    let description = option.get_long_help().or(option.get_help())?.to_string();
    // Every value is parsed as command-line text, so numbers and strings are interchangeable.
    let scalar = json!(["string", "number"]);
    Some(match option.get_action() {
        ArgAction::SetTrue => json!({ "description": description, "type": "boolean" }),
        ArgAction::Set => json!({ "description": description, "type": scalar }),
        ArgAction::Append => json!({
            "description": description,
            "type": ["string", "number", "array"],
            "items": { "type": scalar },
        }),
        _ => return None,
    })
}

/// Removes Rust-specific details from one subschema: integer formats and rustdoc markup.
fn remove_rust_details(schema: &mut Schema) {
    // Formats such as `uint16` are not standard, and strict validators reject them.
    schema.remove("format");
    if let Some(Value::String(description)) = schema.get_mut("description") {
        *description = doc_comment_to_text(description);
    }
}

/// Converts a doc comment to a description: drops its examples, unwraps its lines, and replaces
/// its links with their text.
fn doc_comment_to_text(comment: &str) -> String {
    let prose = comment.split("```").next().unwrap_or_default().trim();
    let paragraphs: Vec<String> = prose.split("\n\n").map(|text| text.replace('\n', " ")).collect();
    let prose = paragraphs.join("\n\n").replace("`None`", "`null` or absent");
    let (mut text, mut rest) = (String::new(), &*prose);
    while let Some((before, after)) = rest.split_once('[') {
        text += before;
        let is_in_code = text.matches('`').count() % 2 == 1;
        rest = match after.split_once(']').filter(|_| !is_in_code) {
            Some((label, after)) => {
                text += label;
                let target = after.strip_prefix('(').and_then(|target| target.split_once(')'));
                target.map_or(after, |(_, after)| after)
            }
            None => {
                text.push('[');
                after
            }
        };
    }
    text + rest
}
