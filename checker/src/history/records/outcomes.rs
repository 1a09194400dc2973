//! Decides each operation's outcome from fields such as `Err`, `status`, `Unknown`, `Ok` and `Found`.
//!
//! An indeterminate operation may have succeeded or failed, so that outcome never causes a false
//! violation. It is chosen whenever the fields are ambiguous, with a warning that says how to state
//! their meaning. Some fields have a meaning only in the context of the whole file, because Go
//! writes `false` and 0 for fields that were never set, or leaves them out. The outcomes are
//! therefore decided after the last record.

use rustc_hash::FxHashSet;

use super::flat_record::{Column, Datum};
use super::outcome_words::{Signal, Status, parse_flag};
use super::timeline::RecordedOperation;
use super::vocabulary::FunctionKind;
use crate::common::text::{one_line, quote};
use crate::history::event::EventType;
use crate::history::formats::mapping::{Mapping, RecordField};
use crate::history::loading::batch::{EventRow, InternTables};
use crate::history::value::Value;
use crate::history::value::intern::{NameId, ValueId};
use crate::history::value::number::with_canonical_numbers;

/// Number of reads and updates without a true `Ok` which shows that they do not use that flag.
const MIN_UNFLAGGED_OPERATIONS: usize = 3;

/// What the outcome fields of one completion say.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Signals {
    /// Whether the record's `type` states that the operation succeeded.
    is_stated: bool,
    status: Option<Status>,
    /// The value that gave `status`, unless that is a success.
    reason: ValueId,
    has_status_field: bool,
    ok: Option<bool>,
    found: Option<bool>,
}

impl Signals {
    pub(crate) const NONE: Signals = Signals {
        is_stated: false,
        status: None,
        reason: ValueId::NIL,
        has_status_field: false,
        ok: None,
        found: None,
    };

    pub(crate) fn new(is_stated: bool) -> Self {
        Signals { is_stated, ..Signals::NONE }
    }

    /// Adds the value of an outcome field. Returns `false` if it says nothing about the outcome.
    pub(crate) fn add(
        &mut self,
        (column, datum): (&Column, &Datum<'_>),
        function: FunctionKind,
        mapping: &Mapping,
        tables: &mut InternTables,
    ) -> bool {
        let Some(signal) = column.signal else { return false };
        let canonical = match datum {
            Datum::Other(number @ Value::Number(_)) => with_canonical_numbers(number).as_int(),
            _ => None,
        };
        let datum = canonical.map_or_else(|| datum.clone(), Datum::Int);
        let alias = match signal {
            Signal::Unknown | Signal::Found => None,
            Signal::Output if status_of_word(&datum).is_none() => None,
            Signal::Ok if flag_of(&datum) == Some(false) => {
                mapping.type_alias(&datum).or_else(|| mapping.type_alias(&Datum::Text("false")))
            }
            _ => mapping.type_alias(&datum),
        };
        let is_flag = matches!(datum, Datum::Other(Value::Bool(_)));
        let status = match (alias.filter(|kind| *kind != EventType::Invoke), signal) {
            (Some(EventType::Ok), _) => Status::Success,
            (Some(EventType::Fail), _) => Status::Failed,
            (Some(_), _) => Status::Indeterminate,
            (None, Signal::Found) => {
                self.found = flag_of(&datum);
                return self.found.is_some();
            }
            (None, Signal::Unknown) => match flag_of(&datum) {
                Some(true) => {
                    self.status = Some(Status::Indeterminate);
                    self.reason = tables.values.intern(&Value::text(&column.name));
                    return true;
                }
                flag => return flag.is_some(),
            },
            (None, Signal::Error) => match status_of_error(&datum) {
                Some(status) => status,
                None => return true,
            },
            (None, Signal::Output) => match status_of_word(&datum) {
                Some(Status::Indeterminate) => Status::Indeterminate,
                Some(Status::Unsuccessful | Status::Aborted | Status::Failed) => {
                    Status::Unsuccessful
                }
                _ => return true,
            },
            (None, Signal::StatusOrValue) if is_flag && function == FunctionKind::Read => {
                return false;
            }
            (None, _) if is_flag || signal == Signal::Ok && flag_of(&datum).is_some() => {
                self.ok = flag_of(&datum);
                return true;
            }
            (None, Signal::StatusOrValue) => match (status_of_word(&datum), &datum) {
                (Some(status), _) => status,
                (None, Datum::Text(text)) if !text.is_empty() => Status::WordOrValue,
                (None, _) => return false,
            },
            (None, Signal::Status | Signal::Ok) => match datum {
                Datum::Text("") => return true,
                Datum::Text(text) => Status::of_text(text).unwrap_or(Status::Unclear),
                Datum::Int(code) => Status::of_code(code).unwrap_or(Status::Unclear),
                Datum::Other(_) => Status::Unclear,
            },
        };
        if self.is_stated && matches!(status, Status::Unclear | Status::WordOrValue) {
            return false;
        }
        self.has_status_field |= signal == Signal::Status;
        if status == Status::Absent && signal != Signal::Error {
            self.found = Some(false);
        }
        if self.status < Some(status) {
            self.status = Some(status);
            if status != Status::Success {
                self.reason = tables.values.intern(&datum.to_value());
            }
        }
        status != Status::WordOrValue
    }
}

fn flag_of(datum: &Datum<'_>) -> Option<bool> {
    match datum {
        Datum::Other(Value::Bool(flag)) => Some(*flag),
        Datum::Int(bit @ (0 | 1)) => Some(*bit == 1),
        Datum::Text(text) => parse_flag(text),
        _ => None,
    }
}

fn status_of_word(datum: &Datum<'_>) -> Option<Status> {
    match datum {
        Datum::Text(text) => Status::of_word(text),
        _ => None,
    }
}

/// Returns the meaning of an error field, or `None` if there was no error.
fn status_of_error(datum: &Datum<'_>) -> Option<Status> {
    match datum {
        Datum::Text("" | "<nil>" | "nil" | "None" | "none" | "null")
        | Datum::Int(0)
        | Datum::Other(Value::Bool(false)) => None,
        _ => match status_of_word(datum) {
            Some(Status::Success) => None,
            Some(Status::Absent) => Some(Status::Absent),
            _ => Some(Status::Error),
        },
    }
}

/// Returns whether `value` is nil, or what Go writes for a field that was never set.
pub(super) fn is_zero_value(value: ValueId, tables: &InternTables) -> bool {
    match tables.values.atom(value) {
        Some(Value::Text(text)) => text.is_empty(),
        Some(atom) => matches!(atom, Value::Nil | Value::Bool(false)),
        None => Some(value) == ValueId::from_inline_int(0),
    }
}

/// How the whole file uses its outcome fields.
#[derive(Debug, Default)]
struct Conventions {
    /// Whether a status field says anywhere that an operation succeeded.
    states_success: bool,
    /// Whether some status is 1, so that 0 may be `false` or an enumeration's default.
    has_status_one: bool,
    /// Whether a field such as `result` has known words, and whether it has other text for a read.
    has_words: bool,
    has_values: bool,
    /// The functions for which `Ok` is ever true.
    flagged_functions: FxHashSet<NameId>,
    /// Whether `Ok` is ever true for a function that is not conditional.
    flags_plain_functions: bool,
    /// Whether the other functions leave `Ok` unset, so that it is the result of conditional ones.
    ok_is_result: bool,
    /// Whether too few operations show whether `Ok` is the result of conditional operations.
    is_ok_ambiguous: bool,
    /// Whether a field other than `Ok` can say that an outcome is unknown, or the user has stated
    /// that none is.
    can_state_unknown: bool,
    /// Whether `Ok` is written when it is false.
    writes_false_ok: bool,
    /// Whether `Found` is written only when it is true.
    omits_false_found: bool,
}

impl Conventions {
    fn of(
        rows: &[EventRow],
        operations: &[RecordedOperation],
        signals: &[Signals],
        kinds: &[FunctionKind],
        columns: &[Column],
        mapping: &Mapping,
        tables: &InternTables,
    ) -> Self {
        let mut conventions = Conventions::default();
        let (mut has_conditional, mut unflagged) = (false, 0);
        let mut false_read_results = FxHashSet::default();
        // The plain functions for which `Ok` is ever missing, and those for which it is ever false.
        let (mut without_flag, mut with_false_flag) = (FxHashSet::default(), FxHashSet::default());
        let mut found = [false; 2];
        for (row, signals) in rows.iter().zip(signals).filter(|(row, _)| is_client_success(row)) {
            let kind = kinds[row.f.0 as usize];
            let is_plain = !kind.is_conditional();
            let status = signals.status;
            conventions.states_success |=
                signals.has_status_field && status == Some(Status::Success);
            conventions.has_status_one |= Some(signals.reason) == ValueId::from_inline_int(1);
            conventions.has_words |= status == Some(Status::Success);
            conventions.has_values |=
                status == Some(Status::WordOrValue) && kind == FunctionKind::Read;
            conventions.can_state_unknown |= signals.is_stated;
            conventions.writes_false_ok |= signals.ok == Some(false);
            if signals.ok == Some(true) {
                conventions.flagged_functions.insert(row.f);
                conventions.flags_plain_functions |= is_plain;
            }
            has_conditional |= !is_plain;
            unflagged += usize::from(is_plain);
            match signals.ok {
                None if is_plain && status.is_none() => _ = without_flag.insert(row.f),
                Some(false) if is_plain => _ = with_false_flag.insert(row.f),
                _ => {}
            }
            if kind == FunctionKind::Read
                && signals.ok == Some(false)
                && !is_zero_value(row.value, tables)
            {
                false_read_results.insert(row.value);
            }
            if let Some(is_found) = signals.found {
                found[usize::from(is_found)] = true;
            }
        }
        conventions.can_state_unknown |= columns.iter().any(|column| {
            matches!(column.signal, Some(Signal::Error | Signal::Status | Signal::Unknown))
        });
        conventions.can_state_unknown |= mapping.is_disabled(RecordField::IsUnknown);
        let has_false_plain = !with_false_flag.is_empty();
        let marks_failures = !without_flag.is_disjoint(&with_false_flag);
        let may_be_result =
            has_conditional && !conventions.flags_plain_functions && !marks_failures;
        // A failed read may have a placeholder, such as -1 or an error's text, in place of a value.
        let has_answered_false_read = may_be_result
            && !false_read_results.is_empty()
            && written_values(rows, operations, kinds, tables)
                .any(|value| false_read_results.contains(&value));
        let is_evident = conventions.can_state_unknown
            || has_answered_false_read
            || unflagged >= if has_false_plain { MIN_UNFLAGGED_OPERATIONS } else { 1 };
        conventions.ok_is_result = may_be_result && is_evident;
        conventions.is_ok_ambiguous = may_be_result && !is_evident && has_false_plain;
        conventions.omits_false_found = found == [false, true];
        conventions
    }
}

/// Returns the arguments of updates, and the new values of compare-and-sets.
fn written_values<'a>(
    rows: &'a [EventRow],
    operations: &'a [RecordedOperation],
    kinds: &'a [FunctionKind],
    tables: &'a InternTables,
) -> impl Iterator<Item = ValueId> + 'a {
    let invocations = rows.iter().filter(|row| row.kind == EventType::Invoke);
    let of_events = invocations.map(|row| (row.f, row.value));
    let of_operations =
        operations.iter().map(|operation| (rows[operation.row].f, operation.argument));
    of_events.chain(of_operations).filter_map(|(f, argument)| match kinds[f.0 as usize] {
        FunctionKind::Update => Some(argument),
        FunctionKind::CompareAndSet => tables.values.items(argument)?.last().copied(),
        _ => None,
    })
}

fn is_client_success(row: &EventRow) -> bool {
    row.kind == EventType::Ok && row.client().is_some()
}

/// The reason why an operation counts as indeterminate although its record does not say so.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Doubt {
    UnclearStatus,
    UnprovenFailure,
    MissingStatus,
    NotOk,
    /// `Ok` is false for a conditional operation, which may be a refusal or an error.
    UnprovenRefusal,
    AmbiguousOk,
}

/// What an operation's outcome fields amount to.
#[derive(Clone, Copy, Debug)]
enum Decision {
    Succeeded,
    /// The operation succeeded, and this is its result.
    Returned(Option<bool>),
    Ended(EventType),
    Doubtful(Doubt),
}

impl Conventions {
    /// `is_zero` states whether the recorded result is a [zero value](is_zero_value).
    fn decide(
        &self,
        row: &EventRow,
        signals: Signals,
        kind: FunctionKind,
        is_zero: bool,
    ) -> Decision {
        // A read that has a value was answered, whichever fields it lacks.
        let may_be_unset = !signals.is_stated && (kind != FunctionKind::Read || is_zero);
        let is_flagged_function = self.flagged_functions.contains(&row.f);
        let omits_ok = may_be_unset
            && !self.writes_false_ok
            && (is_flagged_function || self.flags_plain_functions);
        let ok = signals.ok.or(omits_ok.then_some(false));
        match signals.status {
            Some(Status::Indeterminate) => return Decision::Ended(EventType::Info),
            Some(Status::Failed) => return Decision::Ended(EventType::Fail),
            Some(Status::Aborted) if kind == FunctionKind::Transaction => {
                return Decision::Ended(EventType::Fail);
            }
            Some(Status::Unsuccessful | Status::Aborted) => {
                return Decision::Doubtful(Doubt::UnprovenFailure);
            }
            Some(Status::Absent) if kind == FunctionKind::Contains => {
                return Decision::Returned(Some(false));
            }
            Some(Status::Absent) if kind == FunctionKind::Read => {
                let is_absent = is_zero || signals.found == Some(false);
                return if is_absent { Decision::Returned(None) } else { Decision::Succeeded };
            }
            Some(Status::Error | Status::Absent) if !signals.is_stated || ok == Some(false) => {
                return Decision::Ended(EventType::Info);
            }
            Some(Status::Unclear) => return Decision::Doubtful(Doubt::UnclearStatus),
            Some(Status::Zero)
                if !signals.is_stated && (self.states_success || self.has_status_one) =>
            {
                return Decision::Doubtful(Doubt::UnclearStatus);
            }
            Some(Status::WordOrValue) if self.has_words && !self.has_values => {
                return Decision::Doubtful(Doubt::UnclearStatus);
            }
            None if may_be_unset && self.states_success => {
                return Decision::Doubtful(Doubt::MissingStatus);
            }
            _ => {}
        }
        let found = signals.found.or((self.omits_false_found && is_zero).then_some(false));
        // An `Ok` that is never true for a lock's function may be unset, and is no refusal.
        let is_refusal = match kind {
            FunctionKind::CompareAndSet if self.ok_is_result => true,
            _ => is_flagged_function && (self.ok_is_result || self.can_state_unknown),
        };
        match (kind, ok, found) {
            // Checking only the operations with a true `Ok` could hide a violation.
            _ if self.is_ok_ambiguous => Decision::Doubtful(Doubt::AmbiguousOk),
            (FunctionKind::Contains, None | Some(true), Some(_)) => Decision::Returned(found),
            (FunctionKind::Contains, Some(_), None) if self.ok_is_result => Decision::Returned(ok),
            (FunctionKind::CompareAndSet | FunctionKind::Lock, Some(false), _) if is_refusal => {
                Decision::Returned(Some(false))
            }
            (FunctionKind::CompareAndSet | FunctionKind::Lock, Some(false), _)
                if is_flagged_function =>
            {
                Decision::Doubtful(Doubt::UnprovenRefusal)
            }
            (_, Some(false), _) if kind.is_conditional() || !self.ok_is_result => {
                Decision::Doubtful(Doubt::NotOk)
            }
            (FunctionKind::Read, _, Some(false)) => Decision::Returned(None),
            _ => Decision::Succeeded,
        }
    }
}

/// Corrects the outcomes and results of the `ok` completions among `rows`, each of which has an
/// element of `signals`. Returns a warning for each kind of doubt.
pub(crate) fn apply_signals(
    rows: &mut [EventRow],
    operations: &[RecordedOperation],
    signals: &[Signals],
    columns: &[Column],
    mapping: &Mapping,
    tables: &mut InternTables,
) -> Vec<String> {
    struct Doubted {
        doubt: Doubt,
        operations: usize,
        first: EventRow,
    }
    let kinds = Vec::from_iter(tables.names.iter().map(|name| FunctionKind::of(name)));
    let conventions = Conventions::of(rows, operations, signals, &kinds, columns, mapping, tables);
    let mut doubts: Vec<Doubted> = Vec::new();
    for (row, signals) in rows.iter_mut().zip(signals) {
        if is_client_success(row) {
            let is_zero = is_zero_value(row.value, tables);
            match conventions.decide(row, *signals, kinds[row.f.0 as usize], is_zero) {
                Decision::Succeeded => {}
                Decision::Returned(Some(_))
                    if tables.values.atom(row.value) == Some(&Value::Bool(true)) => {}
                Decision::Returned(result) => {
                    row.value = tables.values.intern(&result.map_or(Value::Nil, Value::Bool));
                }
                Decision::Ended(kind) => row.kind = kind,
                Decision::Doubtful(doubt) => {
                    row.kind = EventType::Info;
                    let first = EventRow { error: signals.reason, ..*row };
                    match doubts.iter_mut().find(|known| known.doubt == doubt) {
                        Some(known) => known.operations += 1,
                        None => doubts.push(Doubted { doubt, operations: 1, first }),
                    }
                }
            }
        }
        if row.kind != EventType::Ok && row.error == ValueId::NIL {
            row.error = signals.reason;
        }
    }
    let warning = |Doubted { doubt, operations, first }| {
        let counted = match operations {
            1 => format!("the operation on line {} counts", first.line),
            _ => format!(
                "{operations} operations, of which the first is on line {}, count",
                first.line
            ),
        };
        let cause = explain_doubt(doubt, &tables.values.get(first.error), columns);
        format!("{counted} as indeterminate, because {cause}")
    };
    doubts.into_iter().map(warning).collect()
}

/// Says why an operation with the status `status` is in doubt, and how to resolve that.
fn explain_doubt(doubt: Doubt, status: &Value, columns: &[Column]) -> String {
    let preferred = match doubt {
        Doubt::NotOk | Doubt::UnprovenRefusal | Doubt::AmbiguousOk => {
            [Signal::Ok, Signal::StatusOrValue, Signal::Status]
        }
        _ => [Signal::Status, Signal::StatusOrValue, Signal::Ok],
    };
    let with_signal = |signal| columns.iter().find(|column| column.signal == Some(signal));
    let column = preferred.into_iter().chain([Signal::Output]).find_map(with_signal);
    let field = column.map_or("", |column| &column.name);
    let name = one_line(field);
    let ignore = "to ignore all outcome fields, add --map outcome=none";
    let word = status.name();
    match doubt {
        Doubt::MissingStatus => format!("`{name}` is empty; {ignore}"),
        Doubt::UnclearStatus if word.contains(',') => {
            format!("`{name}` is {status}, which is not a known outcome; {ignore}")
        }
        Doubt::UnclearStatus => format!(
            "`{name}` is {status}, which is not a known outcome; if that means success, add --map \
             {}; if it means that the operation had no effect, add --map {}; {ignore}",
            quote(format!("ok={word}")),
            quote(format!("fail={word}")),
        ),
        Doubt::UnprovenFailure => format!(
            "`{name}` is {status}, which does not rule out an effect; if such operations never \
             have one, add --map {}",
            quote(format!("fail={word}"))
        ),
        Doubt::NotOk => format!(
            "`{name}` is not true; if false means that the operation had no effect, add --map \
             fail=false; if it means that a read found no value, add --map {}; {ignore}",
            quote(format!("is-found={field}"))
        ),
        Doubt::UnprovenRefusal => format!(
            "`{name}` is not true; if false means that the operation's condition did not hold, and \
             never an error, add --map is-unknown=none; if it only means that the operation had no \
             effect, add --map fail=false"
        ),
        Doubt::AmbiguousOk => format!(
            "`{name}` is never true for a read or write; if it is the result of conditional \
             operations, add --map is-unknown=none; if false means that the operation had no \
             effect, add --map fail=false"
        ),
    }
}
