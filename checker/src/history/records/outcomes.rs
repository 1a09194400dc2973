//! The table that decides what a recorded outcome means, for every syntax.
//!
//! An indeterminate operation may have succeeded or failed, so that outcome never causes a false
//! violation. It is chosen whenever the fields are ambiguous. Some fields have a meaning only in the
//! context of the whole history, because Go writes `false` and 0 for fields that were never set, or
//! leaves them out. The outcomes are therefore decided after the last record.
//!
//! A new style of recording is a job for `--map`, not for another rule here.
//!
//! Files that are merged into one history are interpreted together.

use rustc_hash::FxHashSet;

use crate::history::event::EventType;
use crate::history::fields::outcome_words::Status;
use crate::history::fields::recorded_outcome::{
    OutcomeCounts, RecordedOutcome, ResultKind, Signals, Source,
};
use crate::history::fields::vocabulary::FunctionKind;
use crate::history::rows::batch::InternTables;
use crate::history::value::Value;
use crate::history::value::intern::ValueId;

/// Number of reads and updates without a true `Ok` which shows that they do not use that flag.
const MIN_UNFLAGGED_OPERATIONS: usize = 3;

/// Returns whether `value` is nil, or what Go writes for a field that was never set.
pub(super) fn is_zero_value(value: ValueId, tables: &InternTables) -> bool {
    matches!(tables.values.atom(value), Some(Value::Nil | Value::Bool(false)))
        || tables.values.text_length(value) == Some(0)
        || Some(value) == ValueId::from_inline_int(0)
}

/// The meaning of a recorded outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    Succeeded,
    /// The operation succeeded, and found no value.
    Absent,
    /// The operation succeeded, and this is its result.
    Returned(bool),
    Failed,
    Indeterminate,
}

/// How the whole history uses its outcome fields.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Conventions<'a> {
    /// Whether a status field says anywhere that an operation succeeded.
    pub(super) states_success: bool,
    has_status_one: bool,
    /// Whether a field such as `result` has known words, and never anything else for a read.
    has_only_words: bool,
    /// The functions for which `Ok` is ever true.
    pub(super) flagged_functions: FxHashSet<&'a str>,
    /// Whether `Ok` is ever true for a function that is not conditional.
    flags_plain_functions: bool,
    /// Whether the other functions leave `Ok` unset, so that it is the result of conditional ones.
    ok_is_result: bool,
    /// Whether too few operations show whether `Ok` is the result of conditional operations.
    pub(super) is_ok_ambiguous: bool,
    can_state_unknown: bool,
    /// Whether `Ok` is written when it is false.
    writes_false_ok: bool,
    /// Whether `Found` is written only when it is true.
    omits_false_found: bool,
    /// Whether `Found` is ever true for a delete.
    has_found_delete: bool,
    /// Whether `Found` is false for another update, such as a put, which shows that it may be unset.
    has_unset_found: bool,
}

impl<'a> Conventions<'a> {
    pub(crate) fn of(counts: &'a OutcomeCounts) -> Self {
        type Test<'t> = &'t dyn Fn(&RecordedOutcome) -> bool;
        let all = || counts.keys().filter(|it| it.kind == EventType::Ok);
        let any = |test: Test<'_>| all().any(test);
        let functions =
            |test: Test<'_>| FxHashSet::from_iter(all().filter(|it| test(it)).map(|it| &*it.f));
        let is_plain = |it: &RecordedOutcome| !FunctionKind::of(&it.f).is_conditional();
        let is_success = |it: &RecordedOutcome| it.signals.status == Some(Status::Success);
        let has_value = |it: &RecordedOutcome| {
            it.signals.status == Some(Status::WordOrValue)
                && FunctionKind::of(&it.f) == FunctionKind::Read
        };

        let flags_plain_functions = any(&|it| is_plain(it) && it.signals.ok == Some(true));
        let without_flag = functions(&|it| it.signals.ok.is_none() && it.signals.status.is_none());
        let with_false_flag = functions(&|it| is_plain(it) && it.signals.ok == Some(false));
        let marks_failures = !without_flag.is_disjoint(&with_false_flag);
        let may_be_result = any(&|it| !is_plain(it)) && !flags_plain_functions && !marks_failures;
        let can_state_unknown = any(&|it| it.can_state_unknown || it.signals.is_stated);
        let unflagged: usize = all().filter(|it| is_plain(it)).map(|it| counts[it]).sum();
        let is_evident = can_state_unknown
            || any(&|it| it.signals.ok == Some(false) && it.result == ResultKind::Written)
            || unflagged >= if with_false_flag.is_empty() { 1 } else { MIN_UNFLAGGED_OPERATIONS };
        Conventions {
            states_success: any(&|it| it.signals.has_status_field && is_success(it)),
            has_status_one: any(&|it| it.is_status_one),
            has_only_words: any(&is_success) && !any(&has_value),
            flagged_functions: functions(&|it| it.signals.ok == Some(true)),
            flags_plain_functions,
            ok_is_result: may_be_result && is_evident,
            is_ok_ambiguous: may_be_result && !is_evident && !with_false_flag.is_empty(),
            can_state_unknown,
            writes_false_ok: any(&|it| it.signals.ok == Some(false)),
            omits_false_found: any(&|it| it.signals.found == Some(true))
                && !any(&|it| it.signals.found == Some(false)),
            has_found_delete: any(&|outcome| {
                &*outcome.f == "delete" && outcome.signals.found == Some(true)
            }),
            has_unset_found: any(&|outcome| {
                matches!(
                    FunctionKind::of(&outcome.f),
                    FunctionKind::Update | FunctionKind::CompareAndSet
                ) && &*outcome.f != "delete"
                    && outcome.signals.found == Some(false)
            }),
        }
    }

    /// Returns whether a delete with these `signals` found a value, if the history says so.
    fn result_of_delete(&self, signals: &Signals) -> Option<bool> {
        match self.has_found_delete {
            true => signals.found.or(self.omits_false_found.then_some(false)),
            false => signals.found.filter(|_| !self.has_unset_found),
        }
    }

    pub(super) fn decide(&self, recorded: &RecordedOutcome) -> Decision {
        use Decision::{Absent, Failed, Indeterminate, Returned, Succeeded};
        use FunctionKind::{CompareAndSet, Contains, Lock, Read, Transaction};
        let RecordedOutcome { f, signals, .. } = recorded;
        let (kind, is_zero) = (FunctionKind::of(f), recorded.result == ResultKind::Zero);
        let is_mapped = signals.source == Source::Mapping;
        // A read that has a value was answered, whichever fields it lacks.
        let may_be_unset = !signals.is_stated && (kind != Read || is_zero);
        let is_flagged_function = self.flagged_functions.contains(&**f);
        let omits_ok = may_be_unset
            && !self.writes_false_ok
            && (is_flagged_function || self.flags_plain_functions);
        let ok = signals.ok.or(omits_ok.then_some(false));
        let found = signals.found.or((self.omits_false_found && is_zero).then_some(false));
        // An `Ok` that is never true for a lock's function may be unset, and is no refusal.
        let is_refusal = match kind {
            CompareAndSet if self.ok_is_result => true,
            _ => is_flagged_function && (self.ok_is_result || self.can_state_unknown),
        };
        match (signals.status, kind) {
            _ if recorded.kind == EventType::Fail && !is_mapped => Failed,
            _ if recorded.kind == EventType::Info && !is_mapped => Indeterminate,
            (Some(Status::Failed), _) | (Some(Status::Aborted), Transaction) => Failed,
            (
                Some(
                    Status::Indeterminate
                    | Status::Unsuccessful
                    | Status::Aborted
                    | Status::Unclear,
                ),
                _,
            ) => Indeterminate,
            (Some(Status::Absent), Contains) => Returned(false),
            (Some(Status::Absent), Read) if is_mapped || is_zero || found == Some(false) => Absent,
            (Some(Status::Absent), Read) => Succeeded,
            (Some(Status::Absent), _) if &**f == "delete" => Returned(false),
            (Some(Status::Error | Status::Absent), _)
                if is_mapped || !signals.is_stated || ok == Some(false) =>
            {
                Indeterminate
            }
            (Some(Status::Zero), _)
                if !signals.is_stated && (self.states_success || self.has_status_one) =>
            {
                Indeterminate
            }
            (Some(Status::WordOrValue), _) if self.has_only_words => Indeterminate,
            (None, _) if may_be_unset && self.states_success => Indeterminate,
            _ => match (kind, ok, found) {
                // Checking only the operations with a true `Ok` could hide a violation.
                _ if self.is_ok_ambiguous => Indeterminate,
                (Contains, None | Some(true), Some(found)) => Returned(found),
                (Contains, Some(ok), None) if self.ok_is_result => Returned(ok),
                (CompareAndSet | Lock, Some(false), _) if is_refusal => Returned(false),
                (_, Some(false), _)
                    if kind.is_conditional() || !self.ok_is_result && !is_mapped =>
                {
                    Indeterminate
                }
                (Read, _, Some(false)) => Absent,
                _ if &**f == "delete" => self.result_of_delete(signals).map_or(Succeeded, Returned),
                _ => Succeeded,
            },
        }
    }
}
