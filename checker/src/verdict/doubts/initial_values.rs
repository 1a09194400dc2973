//! The doubt that a register had a value before the history began.
//!
//! A value may be an initial one if an operation observed it before any write to its register
//! completed, and nothing tried to write it. A write that failed and began later does not count.

use indexmap::IndexMap;
use rustc_hash::{FxBuildHasher, FxHashMap, FxHashSet};

use super::{Checked, Doubt, OtherReading, is_recorded_by_run};
use crate::common::text::quote;
use crate::history::operation::{History, Meaning, NEVER, Operation, Outcome};
use crate::history::value::Value;
use crate::history::value::intern::ValueId;
use crate::model::built_in::{Model, NilRead};
use crate::model::objects::kv::results::{has_meaningful_results, is_update, meaning_of};
use crate::verdict::input::subject::Subject;

/// A key, and for `multi-register` one of its registers.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Register {
    key: Option<ValueId>,
    name: Option<ValueId>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum AccessKind {
    Observation,
    Write,
    Append,
}

/// What an operation observed in a register, or tried to do to it.
#[derive(Clone, Copy)]
struct Access<'h> {
    operation: Operation<'h>,
    kind: AccessKind,
    value: ValueId,
}

/// The value with which a register may have started.
struct Initial {
    value: Value,
    line: u32,
    has_appends: bool,
}

pub(super) fn doubts(Checked { spec, report, history, is_violation }: Checked<'_>) -> Vec<Doubt> {
    let is_open = is_violation && !spec.names_initial_value() && !is_recorded_by_run(history);
    let model = match &report.subject {
        Some(Subject::Object(
            model @ (Model::Register { .. }
            | Model::CasRegister { .. }
            | Model::MultiRegister { .. }
            | Model::Kv { .. }),
        )) if is_open => model,
        _ => return Vec::new(),
    };
    let initial = possible_initial_values(history);
    let refusals = early_refusals_of_absence(history);
    let (question, naming) = match (initial.values().min_by_key(|it| it.line), refusals.first()) {
        (Some(first), _) => (
            format!("{} (line {}), which nobody wrote, is", first.value, first.line),
            with_initial_values(model, history, &initial),
        ),
        (None, Some(refusal)) => (
            format!("the refused `cas` on line {} found", refusal.call_place().effective_line()),
            None,
        ),
        (None, None) => return Vec::new(),
    };
    // A register that starts with a value behaves like one that starts without, but shows that value.
    let (mut other, mut changed) = (history.clone(), Vec::new());
    for operation in history.operations() {
        let Some([argument, result]) = without_initial_values(history, operation, &initial) else {
            continue;
        };
        other.set_values(operation.id(), &argument, &result);
        changed.push(operation.id());
    }
    for refusal in refusals {
        other.mark_indeterminate(refusal.id());
        changed.push(refusal.id());
    }
    let naming = match naming {
        Some(named) => format!("use --model {}", quote(named.to_string())),
        None => "begin the history with a write of each initial value".to_owned(),
    };
    let confirming = match model.to_string().split_once('(') {
        Some((name, options)) => format!("{name}(nil, {options}"),
        None => format!("{model}(nil)"),
    };
    let subject = format!(
        "whether {question} an initial value; if so, {naming}, and otherwise --model {}",
        quote(confirming)
    );
    vec![Doubt { subject, other: OtherReading::Rewritten(other, changed) }]
}

fn accesses_by_register(history: &History) -> IndexMap<Register, Vec<Access<'_>>, FxBuildHasher> {
    let values = history.values();
    let mut registers: IndexMap<Register, Vec<Access<'_>>, FxBuildHasher> = IndexMap::default();
    for operation in history.operations() {
        let is_ok = operation.outcome() == Outcome::Ok;
        let mut add = |name, kind, value| {
            if is_ok || kind != AccessKind::Observation {
                let register = Register { key: operation.key_id(), name };
                registers.entry(register).or_default().push(Access { operation, kind, value });
            }
        };
        let (argument, result) = (operation.input_id(), operation.output_id());
        if meaning_of(history, operation) == Some(Meaning::Old) {
            add(None, AccessKind::Observation, result);
        }
        match (operation.f(), values.items(argument)) {
            ("read" | "r" | "get", _) => add(None, AccessKind::Observation, result),
            ("list", _) => {}
            ("cas", _) if operation.output() == Value::Bool(false) => {}
            ("cas", Some(&[expected, new])) => {
                add(None, AccessKind::Observation, expected);
                add(None, AccessKind::Write, new);
            }
            ("append", _) => add(None, AccessKind::Append, argument),
            ("txn", steps) => {
                for step in values.items(result).filter(|_| is_ok).or(steps).unwrap_or_default() {
                    let Some(&[f, name, value]) = values.items(*step) else { continue };
                    let is_write = matches!(values.text(f), Some("write" | "w"));
                    add(
                        Some(name),
                        if is_write { AccessKind::Write } else { AccessKind::Observation },
                        value,
                    );
                }
            }
            _ => add(None, AccessKind::Write, argument),
        }
    }
    registers
}

/// Returns each `cas` that expected no value and found one before any write to its register completed,
/// unless that register was ever seen without a value.
fn early_refusals_of_absence(history: &History) -> Vec<Operation<'_>> {
    let expects_absence = |operation: &Operation<'_>| {
        let pair = history.values().items(operation.input_id());
        operation.is_mismatch() && matches!(pair, Some([ValueId::NIL, _]))
    };
    let mut refusals: Vec<Operation<'_>> = history.operations().filter(expects_absence).collect();
    if refusals.is_empty() {
        return refusals;
    }
    let registers = accesses_by_register(history);
    refusals.retain(|refusal| {
        let rules_out_initial_value = |access: &Access<'_>| match access.kind {
            AccessKind::Observation => access.value == ValueId::NIL,
            AccessKind::Write | AccessKind::Append => {
                access.operation.outcome() == Outcome::Ok && access.operation.ret() < refusal.call()
            }
        };
        let accesses = registers.get(&Register { key: refusal.key_id(), name: None });
        !accesses.is_some_and(|accesses| accesses.iter().any(rules_out_initial_value))
    });
    refusals
}

fn possible_initial_values(history: &History) -> FxHashMap<Register, Initial> {
    let registers = accesses_by_register(history);
    let is_empty = |value: ValueId| match history.values().get(value) {
        Value::List(items) => items.is_empty(),
        other => other.is_nil(),
    };
    // For each value, the position from which an attempt to write it counts.
    let mut attempts: FxHashMap<ValueId, u32> = FxHashMap::default();
    for update in registers.values().flatten().filter(|it| it.kind != AccessKind::Observation) {
        let has_failed = update.operation.outcome() == Outcome::Fail;
        let from = if has_failed { update.operation.call() } else { 0 };
        attempts.entry(update.value).and_modify(|known| *known = from.min(*known)).or_insert(from);
    }
    let mut candidates = Vec::new();
    let mut early_values = FxHashSet::default();
    for (register, accesses) in &registers {
        let updates = || accesses.iter().filter(|access| access.kind != AccessKind::Observation);
        let observations =
            || accesses.iter().filter(|access| access.kind == AccessKind::Observation);
        let has_appends = updates().any(|update| update.kind == AccessKind::Append);
        let first_call = updates().map(|update| update.operation.call()).min().unwrap_or(NEVER);
        let is_unwritten = |access: &&Access<'_>| match has_appends {
            true => access.operation.ret() < first_call,
            false => {
                access.value == ValueId::NIL
                    || attempts.get(&access.value).is_none_or(|from| access.operation.ret() < *from)
            }
        };
        let unwritten = observations().filter(is_unwritten);
        // A register that was seen without a value has no initial one.
        let Some(first) =
            unwritten.min_by_key(|it| it.operation.ret()).filter(|it| !is_empty(it.value))
        else {
            continue;
        };
        let completed = updates().filter(|update| update.operation.outcome() == Outcome::Ok);
        if completed.map(|update| update.operation.ret()).all(|ret| first.operation.call() < ret) {
            early_values.insert(first.value);
        }
        candidates.push((*register, *first, has_appends));
    }
    let initial = |(register, first, has_appends): (Register, Access<'_>, bool)| {
        let line = first.operation.return_place()?.effective_line();
        let initial = Initial { value: history.values().get(first.value), line, has_appends };
        early_values.contains(&first.value).then_some((register, initial))
    };
    candidates.into_iter().filter_map(initial).collect()
}

/// Returns the argument and the result of `operation` with `nil` in place of each initial value that
/// it observed, or `None` if it observed none.
fn without_initial_values(
    history: &History,
    operation: Operation<'_>,
    initial: &FxHashMap<Register, Initial>,
) -> Option<[Value; 2]> {
    let without = |name: Option<ValueId>, observed: &Value| {
        let Initial { value, has_appends, .. } =
            initial.get(&Register { key: operation.key_id(), name })?;
        match (observed, value) {
            _ if observed == value => Some(Value::Nil),
            _ if !has_appends => None,
            (Value::Text(text), Value::Text(start)) => text.strip_prefix(&**start).map(Value::text),
            (Value::List(items), Value::List(start)) => {
                items.strip_prefix(&**start).map(|rest| Value::list(rest.iter().cloned()))
            }
            _ => None,
        }
    };
    let (argument, result) = (operation.input(), operation.output());
    match (operation.f(), argument.as_list()) {
        (f, _) if matches!(f, "read" | "r" | "get") || is_update(f) => {
            Some([argument, without(None, &result)?])
        }
        ("cas", Some([expected, new])) => {
            let pair = Value::list([without(None, expected)?, new.clone()]);
            let result = if result == argument { pair.clone() } else { result };
            Some([pair, result])
        }
        ("txn", _) => {
            let rewrite_step = |step: &Value| {
                let [f, name, value] = step.as_list()? else { return None };
                let value = without(history.values().find(name), value)?;
                Some(Value::list([f.clone(), name.clone(), value]))
            };
            let rewrite = |steps: &Value| match steps.as_list() {
                Some(steps) => Value::list(
                    steps.iter().map(|it| rewrite_step(it).unwrap_or_else(|| it.clone())),
                ),
                None => steps.clone(),
            };
            let rewritten = [rewrite(&argument), rewrite(&result)];
            (rewritten != [argument, result]).then_some(rewritten)
        }
        _ => None,
    }
}

/// Returns the model that starts with the `initial` values, if `--model` can name one.
fn with_initial_values(
    model: &Model,
    history: &History,
    initial: &FxHashMap<Register, Initial>,
) -> Option<Model> {
    let nil = if model.treats_nil_as_unknown() { NilRead::Unknown } else { NilRead::Absent };
    let name_of = |register: &Register| register.name.map(|name| history.values().get(name));
    let mut values: Vec<(Option<Value>, Value)> = initial
        .iter()
        .map(|(register, initial)| (name_of(register), initial.value.clone()))
        .collect();
    values.sort_by_key(|(name, value)| (name.as_ref().map(Value::name), value.name()));
    values.dedup();
    let has = |function: &str| history.functions().any(|f| f == function);
    let named = match (model, &values[..]) {
        _ if values.windows(2).any(|pair| pair[0].0 == pair[1].0) => return None,
        (Model::MultiRegister { .. }, _) => {
            let initial =
                values.into_iter().filter_map(|(name, value)| Some((name?, value))).collect();
            Model::MultiRegister { initial, nil }
        }
        // A register would leave the results of updates unchecked.
        _ if ["append", "delete", "list"].into_iter().any(has)
            || has_meaningful_results(history) =>
        {
            return None;
        }
        (_, [(_, value)]) if has("cas") => Model::CasRegister { initial: value.clone(), nil },
        (_, [(_, value)]) => Model::Register { initial: value.clone(), nil },
        _ => return None,
    };
    (named.to_string().parse().as_ref() == Ok(&named)).then_some(named)
}
