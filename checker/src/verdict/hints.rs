//! What newcomers get wrong, where a violation shows it.

use crate::explain::{Cause, Explanation};
use crate::history::{History, Value};
use crate::model::{Model, NilRead};

/// What the cause of a violation may be, if not the store.
pub(super) fn hint(history: &History, model: &Model, explanation: &Explanation) -> Option<String> {
    if let Model::MultiRegister { initial, .. } = model {
        let is_initial = explanation.cause == Cause::ValueFromNowhere && initial.is_empty();
        return is_initial.then(|| initial_values(history, explanation));
    }
    let (Model::Register { initial, nil } | Model::CasRegister { initial, nil }) = model else {
        return None;
    };
    let operation = history.operation(explanation.operation);
    let saw = match (operation.f(), operation.input().as_list()) {
        ("cas", Some([expected, _])) => expected.clone(),
        _ => operation.output(),
    };
    let name = model.name();
    let is_initial = explanation.cause == Cause::ValueFromNowhere && initial.is_nil();
    if is_initial && !was_replaced(history, explanation) {
        return Some(format!(
            "nothing had been written before; if {saw} is the initial value, say --model '{name}({saw})'"
        ));
    }
    let is_nil = saw.is_nil() && *nil == NilRead::Absent && initial.is_nil();
    is_nil.then(|| {
        format!("if nil stands for an answer that is not known, say --model '{name}(nil=unknown)'")
    })
}

/// How to say that a transaction read initial values.
fn initial_values(history: &History, explanation: &Explanation) -> String {
    let saw = history.operation(explanation.operation).output();
    let read = |step: &Value| match step.as_list() {
        Some([f, register, value]) if matches!(f.as_text(), Some("read" | "r")) => {
            Some(format!("{register}={value}"))
        }
        _ => None,
    };
    let read: Vec<String> = saw.as_list().unwrap_or_default().iter().filter_map(read).collect();
    let read = read.join(", ");
    format!("if these are the initial values, say --model 'multi-register({read})'")
}

/// Whether something was certainly written before the operation that cannot be placed began.
fn was_replaced(history: &History, explanation: &Explanation) -> bool {
    let stuck = history.operation(explanation.operation);
    let key = stuck.key();
    history.operations().any(|operation| {
        matches!(operation.f(), "write" | "w")
            && operation.ret() < stuck.call()
            && operation.key() == key
    })
}
