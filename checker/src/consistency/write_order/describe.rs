//! Turns the refutation of a claim into a message, with the operations that prove it.

use super::constraints::{Reason, Step};
use super::register::{Access, Register};
use super::search::Refutation;
use crate::consistency::guarantee::Guarantee;
use crate::consistency::lost_writes::describe_final_reads;
use crate::consistency::result::Violation;
use crate::consistency::thin_air_reads;
use crate::history::operation::OpId;
use crate::history::value::intern::ValueId;

/// Describes the contradiction in `refutation`. The message starts with the operations of a session,
/// and then gives the constraints that contradict them.
pub(super) fn violation(register: &Register<'_, '_>, refutation: &Refutation) -> Violation {
    let prefix = register.objects.key_prefix(register.object);
    let sentence = format!("{prefix}{}", describe_cycle(register, refutation));
    Violation::new(sentence, proof(register, refutation))
}

/// Describes a set of `guarantees` that no order satisfies together.
pub(super) fn conflict(
    register: &Register<'_, '_>,
    guarantees: &[Guarantee],
    refutation: &Refutation,
) -> Violation {
    let mut names: Vec<&str> = guarantees.iter().map(|guarantee| guarantee.as_str()).collect();
    if names.len() == 1 {
        names.push("the store's clocks");
    }
    let last = names.pop().unwrap_or_default();
    let sentence = format!(
        "{}no order of the writes satisfies {} and {last} together: {}",
        register.objects.key_prefix(register.object),
        names.join(", "),
        describe_cycle(register, refutation)
    );
    Violation::new(sentence, proof(register, refutation))
}

/// Describes the write that is lost if the final value comes from its latest write.
pub(super) fn loss(register: &Register<'_, '_>, refutation: &Refutation) -> Violation {
    let Register { objects, object, .. } = register;
    let missing = refutation.steps().filter(|step| step.reason == Reason::FinalRead);
    let mut lost = missing.map(|step| step.older);
    let Some((write, span)) = lost.next().and_then(|write| Some((write, register.span(write)?)))
    else {
        return violation(register, refutation);
    };
    let reads = object.final_reads();
    let why = match reads.iter().all(|read| read.seen.is_empty()) {
        true => "",
        false if register.value(write) == ValueId::NIL => ", a value from before the delete",
        false => ", which is older",
    };
    let otherwise = match lost.any(|other| other != write) {
        true => "; any other source of the final value loses a write too",
        false => "",
    };
    let sentence = format!(
        "{}{}, but in the final reads {}{why}{otherwise}",
        objects.key_prefix(object),
        objects.describe(span.id),
        describe_final_reads(objects, &reads),
    );
    let mut operations = proof(register, refutation);
    operations.extend(reads.iter().map(|read| read.span.id));
    Violation::new(sentence, operations)
}

/// Describes an `observation` without a possible source.
pub(super) fn impossible_cas(register: &Register<'_, '_>, observation: usize) -> Violation {
    let Register { objects, object, .. } = register;
    let observation = register.observations[observation];
    let writers = object.writers_before(observation.value, observation.span.ret).iter();
    let mut writers = writers.filter(|write| Some(**write) != observation.cas);
    let Some(cas) = writers.next().map(|write| object.writes[*write].span.id) else {
        return thin_air_reads::violation(objects, object, observation.span, observation.value);
    };
    let sentence = format!(
        "{}{}, but {} can only come from a `cas` ({}) whose expected value was never stored",
        objects.key_prefix(object),
        objects.describe(observation.span.id),
        objects.format_value(observation.value),
        objects.history.operation(cas).call_place(),
    );
    Violation::new(sentence, vec![observation.span.id, cas])
}

/// Explains why a key has no order of its writes, whatever the sessions did.
pub(super) fn contradictory_cas(register: &Register<'_, '_>) -> String {
    let prefix = register.objects.key_prefix(register.object);
    format!(
        "{prefix}a `cas` was undone or observed a later write, so the order of the writes is unknown"
    )
}

fn proof(register: &Register<'_, '_>, refutation: &Refutation) -> Vec<OpId> {
    let accesses = refutation.steps().flat_map(|step| [step.older, step.newer]);
    // A cycle can pass an observation without its source, which a reader needs to see.
    let with_source = |access| {
        let source = match access {
            Access::Observation(observation) => only_candidate(register, observation),
            _ => None,
        };
        [access].into_iter().chain(source)
    };
    accesses.flat_map(with_source).filter_map(|access| Some(register.span(access)?.id)).collect()
}

fn only_candidate(register: &Register<'_, '_>, observation: usize) -> Option<Access> {
    let mut candidates = register.candidates(observation);
    candidates.next().filter(|_| candidates.next().is_none())
}

fn describe_cycle(register: &Register<'_, '_>, refutation: &Refutation) -> String {
    let mut steps: Vec<&Step> =
        refutation.cycle.iter().filter(|step| step.reason != Reason::Source).collect();
    let first = (0..steps.len()).min_by_key(|index| {
        let Step { newer, reason, .. } = steps[*index];
        (*reason != Reason::Session, register.span(*newer).map(|span| span.call))
    });
    steps.rotate_left(first.unwrap_or(0));
    let mut clauses = steps.into_iter().map(|step| describe_step(register, step));
    let mut sentence = clauses.next().unwrap_or_default();
    for (index, clause) in clauses.enumerate() {
        sentence += &format!(", {} {clause}", if index == 0 { "but" } else { "and" });
    }
    let ambiguous = refutation.ambiguous.iter().map(|index| Access::Observation(*index));
    let places: Vec<String> = ambiguous.map(|access| place(register, access)).collect();
    if !places.is_empty() {
        let places = places.join(" and ");
        sentence += &format!(
            "; every other write that could explain {places} leads to a contradiction too"
        );
    }
    sentence
}

fn describe_step(register: &Register<'_, '_>, step: &Step) -> String {
    let objects = register.objects;
    let (older, newer) = (name(register, step.older), name(register, step.newer));
    let operations = register.span(step.older).zip(register.span(step.newer));
    let write_of = |access, name: String| match register.value(access) {
        ValueId::NIL => name,
        _ => format!("the write of {name}"),
    };
    match (step.reason, step.older, operations) {
        (Reason::Session, _, Some((first, second))) => {
            format!(
                "{} and then {}",
                objects.describe(first.id),
                objects.describe_action(second.id)
            )
        }
        (Reason::FinalRead, ..) => format!("the final value is {newer}, not {older}"),
        (Reason::Replaced, ..) => format!("{newer} replaced {older}"),
        (Reason::Overwritten, _, Some((_, write))) => {
            let client = objects.history.operation(write.id).client();
            format!("{client} had itself overwritten {older} with {newer}")
        }
        (Reason::Clock, Access::Observation(_), _) => {
            let place = place(register, step.older);
            let newer = write_of(step.newer, newer);
            format!("{older} was read ({place}) before {newer} was invoked")
        }
        (Reason::Clock, ..) => {
            let verb = if register.value(step.older) == ValueId::NIL {
                "completed"
            } else {
                "was written"
            };
            format!("{older} {verb} before {} was invoked", write_of(step.newer, newer))
        }
        _ => format!("{older} is older than {newer}"),
    }
}

/// Names the value of `access`, with its line if that value does not identify the write.
fn name(register: &Register<'_, '_>, access: Access) -> String {
    let value = register.value(access);
    let text = register.objects.format_value(value);
    match access {
        Access::Initial => "the initial state".to_owned(),
        Access::Write(_) if value == ValueId::NIL => {
            format!("the delete ({})", place(register, access))
        }
        Access::Write(_) if register.object.writers(value).len() > 1 => {
            format!("{text} ({})", place(register, access))
        }
        _ => text,
    }
}

fn place(register: &Register<'_, '_>, access: Access) -> String {
    let operation = register.span(access).map(|span| register.objects.history.operation(span.id));
    let place =
        operation.map(|operation| operation.return_place().unwrap_or(operation.call_place()));
    place.map_or_else(String::new, |place| place.to_string())
}
