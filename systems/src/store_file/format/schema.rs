//! The JSON Schema of a store file. Most of it is derived from the types that parse the file.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde_json::{Value as Json, json};

use super::file::File;
use super::file::request::RequestLine;
use super::ports::Ports;
use super::template::{PlaceholderScope, Template};

/// Returns the JSON Schema of a store file.
pub fn store_file_schema(mut generator: SchemaGenerator) -> Schema {
    generator.subschema_for::<File>();
    // Settings are substituted before the file is parsed, so one may stand for any enum value.
    for definition in generator.definitions_mut().values_mut() {
        if ["enum", "oneOf"].iter().any(|key| definition.get(key).is_some()) {
            let setting = json!({ "type": "string", "pattern": r"\{.+\}" });
            *definition = json!({ "anyOf": [Json::take(definition), setting] });
        }
    }
    generator.definitions_mut().remove(&*File::schema_name());
    generator.into_root_schema_for::<File>()
}

/// Returns the name of the scope `S`, such as `Node`.
fn scope_name<S>() -> &'static str {
    let path = std::any::type_name::<S>();
    path.rsplit("::").next().unwrap_or(path).trim_end_matches("Scope")
}

/// Returns the schema of a string that may use the placeholders of `S`.
fn with_placeholders<S: PlaceholderScope>(summary: &str) -> Schema {
    let roles = S::NAMES.contains(&"nodes").then_some(&"role:NAME");
    let names: Vec<String> =
        S::NAMES.iter().chain(roles).map(|name| format!("`{{{name}}}`")).collect();
    let description = format!(
        "{summary} It may use {}, `{{env:NAME}}` and the file's settings. The suffix `|base64`, as in \
         `{{node|base64}}`, encodes a value.",
        names.join(", ")
    );
    json_schema!({ "description": description, "type": "string" })
}

impl<S: PlaceholderScope> JsonSchema for Template<S> {
    fn schema_name() -> Cow<'static, str> {
        format!("{}Template", scope_name::<S>()).into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        with_placeholders::<S>("Text with placeholders.")
    }
}

impl<S: PlaceholderScope> JsonSchema for RequestLine<S> {
    fn schema_name() -> Cow<'static, str> {
        format!("{}RequestLine", scope_name::<S>()).into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        with_placeholders::<S>("An HTTP method, a space, and a path or a URL.")
    }
}

impl JsonSchema for Ports {
    fn schema_name() -> Cow<'static, str> {
        "Ports".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let pattern = json!({ "type": "string" });
        json_schema!({ "anyOf": [u16::json_schema(generator), pattern, Vec::<u16>::json_schema(generator)] })
    }
}
