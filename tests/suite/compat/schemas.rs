//! Today's JSON Schemas accept every document that a release's schemas accepted.
//!
//! The schemas are compared keyword by keyword. One kind of narrowing is allowed: an object that
//! accepts unknown fields may describe a new optional field.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use super::{RELEASES, assert_no_failures, data, read};

/// Keywords that do not restrict documents.
const ANNOTATIONS: [&str; 6] =
    ["$schema", "default", "definitions", "description", "format", "title"];

/// Compares the subschemas of two schemas.
struct Comparison<'a> {
    old: &'a Value,
    new: &'a Value,
    /// The pairs being compared. They are assumed to match, so that recursive schemas terminate.
    open: BTreeSet<(*const Value, *const Value)>,
}

/// Follows `$ref`, and the `allOf` that attaches a description to a reference.
fn resolve<'a>(root: &'a Value, schema: &'a Value) -> &'a Value {
    match (schema["$ref"].as_str(), schema["allOf"].as_array().map(Vec::as_slice)) {
        (Some(path), _) => resolve(root, root.pointer(&path[1..]).expect("a local reference")),
        (_, Some([only])) => resolve(root, only),
        _ => schema,
    }
}

/// Returns the alternatives of `anyOf` or `oneOf`.
fn alternatives(schema: &Value) -> Option<&Vec<Value>> {
    schema["anyOf"].as_array().or(schema["oneOf"].as_array())
}

/// Returns the members of a keyword that has either one value or a list of values.
fn members(value: &Value) -> Vec<&Value> {
    value.as_array().map_or(vec![value], |all| all.iter().collect())
}

impl<'a> Comparison<'a> {
    /// Fails, with the path of the restriction, if `new` may reject a document that `old` accepts.
    fn compare(&mut self, old: &'a Value, new: &'a Value) -> Result<(), String> {
        let (old, new) = (resolve(self.old, old), resolve(self.new, new));
        let pair = (std::ptr::from_ref(old), std::ptr::from_ref(new));
        if old == false || !self.open.insert(pair) {
            return Ok(());
        }
        let mut result = self.compare_keywords(old, new);
        if let (Err(_), Some(cases)) = (&result, alternatives(old)) {
            result = cases.iter().try_for_each(|case| self.compare(case, new)).or(result);
        }
        self.open.remove(&pair);
        result
    }

    fn compare_keywords(&mut self, old: &'a Value, new: &'a Value) -> Result<(), String> {
        if new == false {
            return Err(" is no longer allowed".to_owned());
        }
        for (keyword, value) in new.as_object().into_iter().flatten() {
            let before = &old[keyword];
            let holds = match keyword.as_str() {
                "anyOf" | "oneOf" => {
                    let before = alternatives(old).map_or(vec![old], |all| all.iter().collect());
                    before.into_iter().try_for_each(|case| self.find_match(case, value))?;
                    true
                }
                "properties" => {
                    self.compare_properties(old, new)?;
                    true
                }
                "additionalProperties" => {
                    self.compare(before, value).map_err(|error| format!(".*{error}"))?;
                    self.compare_properties(old, new)?;
                    true
                }
                // This restricts only arrays.
                "items"
                    if old.get("type").is_some_and(|kinds| {
                        members(kinds).iter().all(|kind| *kind != "array")
                    }) =>
                {
                    true
                }
                "items" => {
                    let pairs = members(before).into_iter().zip(members(value));
                    for (before, item) in pairs {
                        self.compare(before, item).map_err(|error| format!("[]{error}"))?;
                    }
                    true
                }
                "type" => members(before).iter().all(|kind| {
                    members(value)
                        .iter()
                        .any(|it| it == kind || *it == "number" && *kind == "integer")
                }),
                "enum" | "const" => {
                    let before = old.get("const").or(old.get("enum"));
                    before
                        .is_some_and(|it| members(it).iter().all(|it| members(value).contains(it)))
                }
                "required" => members(value).iter().all(|name| members(before).contains(name)),
                "minimum" | "minItems" => before.as_f64() >= value.as_f64(),
                "maximum" | "maxItems" => before.is_number() && before.as_f64() <= value.as_f64(),
                other => ANNOTATIONS.contains(&other) || before == value,
            };
            if !holds {
                return Err(format!(": `{keyword}` was {before}, and is {value}"));
            }
        }
        Ok(())
    }

    /// Fails unless one of the schemas in the array `cases` accepts all that `old` accepts.
    fn find_match(&mut self, old: &'a Value, cases: &'a Value) -> Result<(), String> {
        if let Some(nested) = alternatives(resolve(self.old, old))
            && nested.iter().all(|case| self.find_match(case, cases).is_ok())
        {
            return Ok(());
        }
        let results = members(cases).into_iter().map(|case| self.compare(old, case).err());
        let errors: Option<Vec<String>> = results.collect();
        errors.map_or(Ok(()), |errors| {
            Err(format!(" matches no alternative ({})", errors.join("; ")))
        })
    }

    fn compare_properties(&mut self, old: &'a Value, new: &'a Value) -> Result<(), String> {
        for (name, before) in old["properties"].as_object().into_iter().flatten() {
            let field = new["properties"].get(name).unwrap_or(&new["additionalProperties"]);
            self.compare(before, field).map_err(|error| format!(".{name}{error}"))?;
        }
        Ok(())
    }
}

fn compare(old: &Value, new: &Value) -> Result<(), String> {
    Comparison { old, new, open: BTreeSet::new() }.compare(old, new)
}

#[test]
fn accept_everything_that_released_schemas_accepted() {
    // Another test checks that these files are current.
    let current = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/schemas");
    let (mut compared, mut failures) = (0, Vec::new());
    // The first two releases had no schemas.
    for release in &RELEASES[2..] {
        for file in fs::read_dir(data(&format!("schemas/{release}"))).expect("pinned schemas") {
            let path = file.expect("a readable directory").path();
            let name = path.file_stem().and_then(|it| it.to_str()).expect("a file name");
            let old = serde_json::from_str(&read(&path)).expect("valid JSON");
            let result = match fs::read(current.join(format!("{name}.json"))) {
                Ok(new) => compare(&old, &serde_json::from_slice(&new).expect("valid JSON")),
                Err(_) => Err(" was removed".to_owned()),
            };
            failures.extend(result.err().map(|error| format!("{release}: {name}{error}")));
            compared += 1;
        }
    }
    assert!(compared >= 8, "only {compared} schemas are pinned");
    assert_no_failures(&failures);
}

#[test]
fn narrowing_a_schema_fails_and_widening_it_passes() {
    let closed = |properties| json!({"properties": properties, "additionalProperties": false});
    let string = || json!({"type": "string"});
    let list = |item| {
        let node = json!({"properties": {"item": item, "next": {"$ref": "#/definitions/node"}}});
        json!({"allOf": [{"$ref": "#/definitions/node"}], "definitions": {"node": node}})
    };
    for (narrow, wide) in [
        (string(), json!({"type": ["string", "null"]})),
        (json!({"type": "integer"}), json!({"type": "number"})),
        (string(), json!({"anyOf": [string(), {"type": "array"}]})),
        (json!({"oneOf": [{"const": "a"}]}), json!({"oneOf": [{"const": "a"}, {"const": "b"}]})),
        (json!({"const": "a"}), json!({"enum": ["a", "b"]})),
        (json!({"required": ["a", "b"]}), json!({"required": ["a"]})),
        (json!({"minimum": 1}), json!({"minimum": 0})),
        (json!({"maximum": 1}), json!({})),
        (json!({"pattern": "a"}), json!({})),
        (json!({"items": string()}), json!({"items": true})),
        (closed(json!({"a": true})), closed(json!({"a": true, "b": true}))),
        (closed(json!({"a": true})), json!({"properties": {"a": true}})),
        (list(string()), list(json!(true))),
    ] {
        assert_eq!(compare(&narrow, &wide), Ok(()), "{narrow} to {wide}");
        assert!(compare(&wide, &narrow).is_err(), "{wide} to {narrow}");
    }
}
