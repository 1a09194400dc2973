//! The operations and workloads that a store file defines itself: `[operations.NAME]` and `[workloads.NAME]`.

use std::collections::BTreeMap;
use std::path::Path;

use rashomon_checker::history::Value;
use rashomon_checker::model::{Model, ModelProgram};
use rashomon_harness::subject::Subject;
use rashomon_harness::workload::Custom;
use serde::Deserialize;

use super::answer::{Condition, Pointer};
use super::file::{File, Headers, Request, RequestLine};
use super::generator::PLACEHOLDERS;
use super::template::{OfOperation, Template};

/// An operation of the store. The client program performs it if it has no request.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "Fields")]
pub(super) struct Declared {
    /// Whether it leaves the store unchanged.
    pub(super) read: Option<bool>,
    pub(super) request: Option<Request>,
}

/// The keys of `[operations.NAME]`: those of a [`Request`], and `read`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Fields {
    read: Option<bool>,
    request: Option<RequestLine<OfOperation>>,
    body: Option<Template<OfOperation>>,
    headers: Option<Headers>,
    value: Option<Pointer>,
    nil: Option<Vec<Condition>>,
    ok: Option<Vec<Condition>>,
    fail: Option<Vec<Condition>>,
    elsewhere: Option<Vec<Condition>>,
}

impl TryFrom<Fields> for Declared {
    type Error = &'static str;

    fn try_from(it: Fields) -> Result<Self, Self::Error> {
        let Some(request) = it.request else {
            let has_conditions = [it.nil, it.ok, it.fail, it.elsewhere].iter().any(Option::is_some);
            if has_conditions || it.body.is_some() || it.headers.is_some() || it.value.is_some() {
                return Err(
                    "without `request`, the client program performs the operation, and only `read` applies",
                );
            }
            return Ok(Declared { read: it.read, request: None });
        };
        let request = Request {
            request,
            body: it.body,
            headers: it.headers.unwrap_or_default(),
            value: it.value.unwrap_or_default(),
            version: None,
            nil: it.nil.unwrap_or_default(),
            ok: it.ok.unwrap_or_default(),
            fail: it.fail.unwrap_or_default(),
            elsewhere: it.elsewhere.unwrap_or_default(),
        };
        Ok(Declared { read: it.read, request: Some(request) })
    }
}

/// A workload of the store.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Workload {
    model: Option<String>,
    model_program: Option<String>,
    /// The program that generates the operations.
    pub(super) program: Option<String>,
    /// The operations to draw from, if there is no such program.
    #[serde(default)]
    pub(super) operations: Vec<Weighted>,
    /// The number of keys in use at a time; 0 for operations without keys.
    pub(super) keys: Option<u16>,
    /// The number of operations after which a key is replaced by a fresh one.
    pub(super) operations_per_key: Option<u32>,
    final_read: Option<String>,
}

/// An operation of a workload, and how often it is drawn.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Weighted {
    pub(super) f: String,
    #[serde(default = "one")]
    pub(super) weight: u16,
    /// Its argument, in which texts may be [`PLACEHOLDERS`].
    #[serde(default)]
    pub(super) value: Value,
}

fn one() -> u16 {
    1
}

impl Workload {
    /// Returns its commands.
    pub(super) fn commands(&self) -> impl Iterator<Item = &String> {
        self.program.iter().chain(&self.model_program)
    }

    /// Returns the functions that it can use.
    fn functions<'a>(&'a self, file: &'a File) -> Vec<&'a str> {
        let mut functions: Vec<&str> = match self.program {
            Some(_) => file.declared().collect(),
            None => self.operations.iter().map(|it| &*it.f).collect(),
        };
        functions.extend(self.final_read.as_deref());
        functions.sort_unstable();
        functions.dedup();
        functions
    }

    /// Returns its definition for the harness. Its programs run in `directory`.
    pub(super) fn definition(&self, name: &str, file: &File, directory: &Path) -> Custom {
        let mut custom = match &self.model_program {
            Some(command) => Custom::with_program(name, ModelProgram::new(command, directory)),
            None => Custom::new(name, self.model.clone().unwrap_or_default()),
        };
        let functions = self.functions(file).into_iter().map(str::to_owned);
        (custom.reads, custom.writes) = functions.partition(|f| file.is_read(f));
        custom.final_read.clone_from(&self.final_read);
        custom
    }

    /// Says what is wrong with it, if anything.
    pub(super) fn check(&self, file: &File) -> Result<(), String> {
        if self.model.is_some() == self.model_program.is_some() {
            return Err("give either `model`, as in `model = \"fencing-token\"` (see `rashomon list models`), or \
                        `model_program`, as in `model_program = \"python3 model.py\"`".into());
        }
        if self.program.is_some() != self.operations.is_empty() {
            return Err("give either `operations`, as in `operations = [{ f = \"acquire\", weight = 2 }]`, or \
                        `program`, as in `program = \"python3 workload.py\"`".into());
        }
        if self.program.is_some() && (self.keys.is_some() || self.operations_per_key.is_some()) {
            return Err(
                "the `program` chooses the keys: remove `keys` and `operations_per_key`".into()
            );
        }
        if self.operations.iter().any(|it| it.weight == 0) || self.operations_per_key == Some(0) {
            return Err("`weight` and `operations_per_key` must be at least 1".into());
        }
        self.operations.iter().try_for_each(|it| check_placeholders(&it.value))?;
        let functions = self.functions(file);
        if functions.is_empty() {
            return Err(
                "declare the operations that its program generates, as in `[operations.acquire]`"
                    .into(),
            );
        }
        if let Some(f) = functions.iter().find(|f| file.declared().all(|known| known != **f)) {
            let known = file.declared().collect::<Vec<_>>().join(", ");
            return Err(format!(
                "there is no operation `{f}`: use one of {known}, or declare it in `[operations.{f}]`"
            ));
        }
        if let Some(f) = self.final_read.as_ref().filter(|f| !file.is_read(f) && *f != "drain") {
            return Err(format!(
                "`final_read` must be a read: add `read = true` to `[operations.{f}]`"
            ));
        }
        let subject = self.model.as_deref().map(str::parse::<Subject>).transpose();
        if let Some(Subject::Object(model)) = subject.map_err(|error| error.to_string())? {
            let known = Model::operations(model.name());
            // A program may use only some of the declared operations.
            let mut used = self.operations.iter().map(|it| &it.f).chain(&self.final_read);
            if let Some(f) = used.find(|f| !known.contains(&f.as_str())) {
                let (model, known) = (model.name(), known.join(", "));
                return Err(format!("the model {model} has no operation `{f}`, only {known}"));
            }
        }
        Ok(())
    }
}

/// Rejects a text that looks like a placeholder and is none.
fn check_placeholders(value: &Value) -> Result<(), String> {
    match value {
        Value::Text(text) if text.starts_with('{') && text.ends_with('}') => {
            let is_word = text[1..text.len() - 1].chars().all(|it| it.is_ascii_lowercase());
            match is_word && !PLACEHOLDERS.contains(&&**text) {
                true => {
                    Err(format!("there is no {text} here; there are {}", PLACEHOLDERS.join(", ")))
                }
                false => Ok(()),
            }
        }
        Value::List(items) => items.iter().try_for_each(check_placeholders),
        Value::Map(fields) => fields.iter().try_for_each(|(_, it)| check_placeholders(it)),
        _ => Ok(()),
    }
}

/// Returns the entries of a table of tables in the order of the file.
pub(super) fn in_order<T>(
    tables: &BTreeMap<String, toml::Spanned<T>>,
) -> Vec<(&str, &toml::Spanned<T>)> {
    let mut entries: Vec<_> = tables.iter().map(|(name, table)| (&**name, table)).collect();
    entries.sort_by_key(|(_, table)| table.span().start);
    entries
}
