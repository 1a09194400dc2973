//! Custom operations and workloads, which a store file defines in `[operations.NAME]` and
//! `[workloads.NAME]`.

use std::collections::BTreeMap;
use std::path::Path;

use rashomon_checker::history::Value;
use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::verdict::ModelProgram;
use rashomon_checker::verdict::subject::Subject;
use rashomon_harness::internal::workload::custom::{Custom, LIST, is_listing};
use serde::Deserialize;

use super::generator::PLACEHOLDERS;
use super::response::{Condition, Pointer};
use crate::store_file::format::file::File;
use crate::store_file::format::file::request::{Headers, Request, RequestLine};
use crate::store_file::format::template::{OperationScope, Template};

/// An operation that the store file defines. If it has no HTTP request, the user's client program
/// performs it.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "CustomOperationFields")]
pub(crate) struct CustomOperation {
    /// Whether the operation is read-only.
    pub(crate) read: Option<bool>,
    pub(crate) request: Option<Request>,
}

/// The keys of `[operations.NAME]`: `read`, and those of a [`Request`] except `version` and `mismatch`.
#[derive(Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "CustomOperation"))]
#[serde(deny_unknown_fields)]
pub(crate) struct CustomOperationFields {
    /// Whether the operation is read-only. Default: true if its name is `read` or `get`, and for the
    /// `list` of the model `kv`.
    read: Option<bool>,
    /// The method and target, as in `POST /locks/{key}`. Without it, the client program performs
    /// the operation, and only `read` applies.
    request: Option<RequestLine<OperationScope>>,
    /// The request body. `{value}` is the operation's argument, as JSON.
    body: Option<Template<OperationScope>>,
    /// Headers of this request.
    headers: Option<Headers>,
    /// The location of the result in the response. Default: the whole body. The result of a write
    /// with an empty response is its argument.
    value: Option<Pointer>,
    /// Responses which mean that the operation succeeded with the result `null`.
    nil: Option<Vec<Condition>>,
    /// Responses which mean success. If empty, any 2xx status but 202 does.
    ok: Option<Vec<Condition>>,
    /// Responses which mean that the operation definitely failed, in addition to the top-level
    /// `fail`.
    fail: Option<Vec<Condition>>,
    /// Responses which mean that the operation failed at this node and should be retried at
    /// another, in addition to the top-level `elsewhere`.
    elsewhere: Option<Vec<Condition>>,
    /// Responses which are indeterminate even if another condition matches, in addition to the
    /// top-level `info`.
    info: Option<Vec<Condition>>,
}

impl TryFrom<CustomOperationFields> for CustomOperation {
    type Error = &'static str;

    fn try_from(fields: CustomOperationFields) -> Result<Self, Self::Error> {
        let Some(request) = fields.request else {
            let has_conditions =
                [fields.nil, fields.ok, fields.fail, fields.elsewhere, fields.info]
                    .iter()
                    .any(Option::is_some);
            if has_conditions
                || fields.body.is_some()
                || fields.headers.is_some()
                || fields.value.is_some()
            {
                return Err("an operation without `request` is performed by the client program, \
                     so its table may contain only the key `read`");
            }
            return Ok(CustomOperation { read: fields.read, request: None });
        };
        let request = Request {
            request,
            body: fields.body,
            headers: fields.headers.unwrap_or_default(),
            value: fields.value.unwrap_or_default(),
            version: None,
            nil: fields.nil,
            ok: fields.ok.unwrap_or_default(),
            mismatch: Vec::new(),
            fail: fields.fail.unwrap_or_default(),
            elsewhere: fields.elsewhere.unwrap_or_default(),
            info: fields.info.unwrap_or_default(),
        };
        Ok(CustomOperation { read: fields.read, request: Some(request) })
    }
}

/// A custom workload.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct Workload {
    /// The built-in model to check the history against. See `rashomon list models`. Exactly one of
    /// `model` and `model_program` is required.
    model: Option<String>,
    /// The command that starts a program which implements the model.
    model_program: Option<String>,
    /// The command that starts a program which generates the operations. Exactly one of `program`
    /// and `operations` is required.
    pub(crate) program: Option<String>,
    /// The operations to choose from at random, if there is no `program`.
    #[serde(default)]
    pub(crate) operations: Vec<WeightedOperation>,
    /// The number of keys in use at a time; 0 for operations without keys. Default: 4. Unsupported
    /// with `program`.
    pub(crate) keys: Option<u16>,
    /// The number of operations after which a key is replaced by a fresh one. Default: 200. Short
    /// histories are faster to check. Unsupported with `program`.
    pub(crate) operations_per_key: Option<u32>,
    /// A read, or `drain`, that is sent for every key after all faults are healed. Default: no
    /// final reads.
    final_read: Option<String>,
}

/// An operation of a custom workload, with its relative frequency.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct WeightedOperation {
    /// The operation's name, which `[operations]` or a table such as `[read]` must declare.
    pub(crate) f: String,
    /// The operation's relative frequency. Default: 1.
    #[serde(default = "default_weight")]
    pub(crate) weight: u16,
    /// The operation's argument. The strings `{unique}`, `{random}` and `{client}` in it are
    /// replaced by a unique number, a random number from 0 to 4, and the client's number. Default:
    /// `null`.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(with = "serde_json::Value"))]
    pub(crate) value: Value,
}

fn default_weight() -> u16 {
    1
}

impl Workload {
    /// Returns the names of the operations that the file lists for this workload.
    pub(crate) fn listed_functions(&self) -> impl Iterator<Item = &str> {
        self.operations
            .iter()
            .map(|operation| operation.f.as_str())
            .chain(self.final_read.as_deref())
    }

    /// Returns whether `f` lists the store's keys in this workload's model.
    pub(crate) fn is_listing(&self, f: &str) -> bool {
        self.model.as_ref().is_some_and(|model| is_listing(model, f))
    }

    /// Returns the shell commands that start the workload's operation generator and its model, if
    /// these are external programs.
    pub(crate) fn commands(&self) -> impl Iterator<Item = &String> {
        self.program.iter().chain(&self.model_program)
    }

    /// Returns the names of the operations that the workload can generate.
    pub(crate) fn functions<'a>(&'a self, file: &'a File) -> Vec<&'a str> {
        let mut functions: Vec<&str> = match self.program {
            Some(_) => file.declared_operations().collect(),
            None => self.operations.iter().map(|it| &*it.f).collect(),
        };
        functions.extend(self.final_read.as_deref());
        functions.sort_unstable();
        functions.dedup();
        functions
    }

    /// Converts the workload to the test harness's definition of a custom workload. If the model is
    /// an external program, it runs in `directory`.
    pub(crate) fn definition(&self, name: &str, file: &File, directory: &Path) -> Custom {
        let mut custom = match &self.model_program {
            Some(command) => Custom::with_program(name, ModelProgram::new(command, directory)),
            None => Custom::new(name, self.model.clone().unwrap_or_default()),
        };
        let functions = self.functions(file).into_iter().map(str::to_owned);
        (custom.reads, custom.writes) = functions.partition(|f| file.is_read(f));
        custom.final_read.clone_from(&self.final_read);
        custom
    }

    /// Validates the workload against the operations that `file` declares.
    pub(crate) fn check(&self, file: &File) -> Result<(), String> {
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
                "with `program`, that program chooses the keys: remove `keys` and `operations_per_key`".into()
            );
        }
        if self.operations.iter().any(|it| it.weight == 0) || self.operations_per_key == Some(0) {
            return Err("`weight` and `operations_per_key` must be at least 1".into());
        }
        self.operations.iter().try_for_each(|it| check_placeholders(&it.value))?;
        let functions = self.functions(file);
        if functions.is_empty() {
            return Err(
                "declare the operations that `program` generates, as in `[operations.acquire]`"
                    .into(),
            );
        }
        if let Some(f) =
            functions.iter().find(|f| file.declared_operations().all(|known| known != **f))
        {
            let known = file.declared_operations().collect::<Vec<_>>().join(", ");
            return Err(format!(
                "unknown operation `{f}`: use one of {known}, or declare it in `[operations.{f}]`"
            ));
        }
        if let Some(f) = self.final_read.as_ref().filter(|f| !file.is_read(f) && *f != "drain") {
            return Err(format!(
                "`final_read` must be a read: add `read = true` to `[operations.{f}]`"
            ));
        }
        if functions.iter().any(|f| self.is_listing(f)) {
            self.check_listings(file)?;
        }
        let subject = self.model.as_deref().map(str::parse::<Subject>).transpose();
        if let Some(Subject::Object(model)) = subject.map_err(|error| error.to_string())? {
            let known = Model::operations(model.name());
            // The operations of a generator program are not checked here, because it may use only
            // some of the declared operations.
            let mut used = self.operations.iter().map(|it| &it.f).chain(&self.final_read);
            if let Some(f) = used.find(|f| !known.contains(&f.as_str())) {
                let (model, known) = (model.name(), known.join(", "));
                return Err(format!("the model {model} has no operation `{f}`, only {known}"));
            }
        }
        Ok(())
    }

    fn check_listings(&self, file: &File) -> Result<(), String> {
        let is_number =
            |text: &str| text.parse().is_ok_and(|number: u64| number.to_string() == text);
        let is_prefix = |value: &Value| match value.as_text() {
            Some(text) => "x".starts_with(text) || text.strip_prefix('x').is_some_and(is_number),
            None => value.is_nil(),
        };
        let mut listings = self.operations.iter().filter(|operation| operation.f == LIST);
        if !listings.all(|listing| is_prefix(&listing.value)) {
            return Err(
                "the `value` of `list` is a prefix of the keys x0, x1 and so on, such as \"x1\"; \
                        leave it out to list all keys"
                    .into(),
            );
        }
        if self.keys == Some(0) {
            return Err("`list` shows the keys of the other operations: remove `keys = 0`".into());
        }
        if !file.is_read(LIST) {
            return Err("`list` changes nothing in the model kv: remove `read = false`, or set \
                        `read = true` if another model's workload uses it too"
                .into());
        }
        Ok(())
    }
}

/// Rejects strings that look like placeholders but are unknown.
fn check_placeholders(value: &Value) -> Result<(), String> {
    match value {
        Value::Text(text) if text.starts_with('{') && text.ends_with('}') => {
            let is_word = text[1..text.len() - 1].chars().all(|it| it.is_ascii_lowercase());
            match is_word && !PLACEHOLDERS.contains(&&**text) {
                true => {
                    Err(format!("unknown placeholder {text}; known: {}", PLACEHOLDERS.join(", ")))
                }
                false => Ok(()),
            }
        }
        Value::List(items) => items.iter().try_for_each(check_placeholders),
        Value::Map(fields) => fields.iter().try_for_each(|(_, it)| check_placeholders(it)),
        _ => Ok(()),
    }
}

/// Returns the named TOML `tables` in the order in which they appear in the file.
pub(crate) fn in_file_order<T>(
    tables: &BTreeMap<String, toml::Spanned<T>>,
) -> Vec<(&str, &toml::Spanned<T>)> {
    let mut entries: Vec<_> = tables.iter().map(|(name, table)| (&**name, table)).collect();
    sort::by(&mut entries, |(_, table)| table.span().start);
    entries
}
