//! Everything that a user can ask to check, each with a generator and an oracle.
//!
//! The lists come from the checker's own lists of names. A new name therefore joins every test,
//! and panics until it has a definition.

use rashomon_checker::Spec;
use rashomon_checker::consistency::Clocks;
use rashomon_checker::consistency::Guarantee;
use rashomon_checker::internal::collections::Collection;
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::internal::transactions::elle_models::ElleLevel;
use rashomon_checker::internal::verdict::input::subject::Transactions;
use rashomon_checker::verdict::Level;

use crate::mutation::{collections, guarantees, objects};
use crate::scribe::Op;

type Oracle = dyn Fn(&[Op]) -> Option<bool>;

pub(crate) struct Subject {
    pub(crate) name: String,
    pub(crate) spec: Spec,
    /// Returns the valid history of a seed, in invocation order.
    pub(crate) generate: Box<dyn Fn(u64) -> Vec<Op>>,
    /// Returns whether a history is valid, or `None` if the definition does not cover it.
    pub(crate) oracle: Box<Oracle>,
}

fn subject(
    (name, spec): (impl ToString, Spec),
    generate: impl Fn(u64) -> Vec<Op> + 'static,
    oracle: impl Fn(&[Op]) -> Option<bool> + 'static,
) -> Subject {
    Subject { name: name.to_string(), spec, generate: Box::new(generate), oracle: Box::new(oracle) }
}

/// Returns the specification for `model`, in which `nil` means the same in every format.
pub(crate) fn spec(model: &str) -> Spec {
    Spec::new().model(Some(model.parse().expect("a model"))).clocks(Clocks::PERFECT)
}

pub(crate) fn models() -> Vec<Subject> {
    let model = |name: &'static str| {
        let count = if name == "etcd" { 12 } else { 8 };
        let generate = move |seed| objects::generate(name, seed, count, 0);
        subject((name, spec(name)), generate, |ops| objects::is_linearizable(name, ops))
    };
    Model::NAMES.into_iter().chain(["priority-queue(max)"]).map(model).collect()
}

pub(crate) fn collections() -> Vec<Subject> {
    let with_options =
        ["bank(total=9)", "set-full(linearizable)", "total-queue(once)", "monotonic(session)"];
    let collection = |model: &'static str| {
        let name = model.split('(').next().unwrap_or(model);
        let generate = |seed| collections::generate(name, seed);
        subject((model, spec(model)), generate, |ops| collections::holds(model, ops))
    };
    let names = Collection::NAMES.into_iter().chain(with_options).chain(["comments", "sequential"]);
    names.map(collection).collect()
}

pub(crate) fn guarantees() -> Vec<Subject> {
    let guarantee = |guarantee: Guarantee| {
        let (workload, spec) = match guarantee {
            Guarantee::NoResurrection => ("deletes", Spec::new().clocks(Clocks::PERFECT)),
            Guarantee::NoFalseConcurrency => ("siblings", Spec::new()),
            _ => ("cas-register", spec("cas-register")),
        };
        let spec = spec.guarantees(Some(guarantee.as_str().parse().expect("a guarantee")));
        let final_reads = match guarantee {
            Guarantee::Convergence => 2,
            _ => Guarantee::outside_hierarchy().contains(&guarantee).into(),
        };
        let generate = move |seed| objects::generate(workload, seed, 6, final_reads);
        subject((guarantee, spec), generate, move |ops| guarantees::holds(guarantee, ops))
    };
    Guarantee::ALL.map(guarantee).into()
}

/// Returns a subject whose definition lies between the two levels of `bounds`.
fn transactions(
    named: (String, Spec),
    workload: Option<&'static str>,
    bounds: [Level; 2],
) -> Subject {
    let workload =
        move |seed| workload.unwrap_or(["list-append", "rw-register"][seed as usize % 2]);
    let generate = move |seed| objects::generate(workload(seed), seed, 5, 0);
    subject(named, generate, move |ops| guarantees::is_isolated(bounds, ops))
}

fn level(name: &str) -> Level {
    name.parse().expect("a level")
}

pub(crate) fn transactional_models() -> Vec<Subject> {
    let model = |name: &'static str| {
        let (workload, required) = match name {
            "long-fork" => ("rw-register", "prefix"),
            _ => (name, "strict-serializable"),
        };
        transactions((name.to_owned(), spec(name)), Some(workload), [level(required); 2])
    };
    Transactions::names().map(model).into()
}

pub(crate) fn levels() -> Vec<Subject> {
    let of = |it: Level| transactions((it.to_string(), Spec::new().levels([it])), None, [it; 2]);
    Level::all().map(of).collect()
}

/// Returns Elle's further models. The oracle only knows a weaker and a stronger level for most.
pub(crate) fn elle_levels() -> Vec<Subject> {
    let of = |name: &str| {
        let bounds = match name {
            "monotonic-atomic-view" | "monotonic-view" | "monotonic-snapshot-read" => ["rc", "rc"],
            "cursor-stability" => ["ru", "si"],
            "update-atomic" => ["ra", "si"],
            "consistent-view" | "forward-consistent-view" | "parallel-snapshot-isolation" => {
                ["cc", "si"]
            }
            "update-serializable" => ["cc", "ser"],
            "view-serializable" | "1sr" => ["ser", "ser"],
            "linearizable" => ["ru", "strict-ser"],
            "sequential" | "pram" => ["ru", "session-ser"],
            "writes-follow-reads" | "monotonic-reads" | "monotonic-writes" | "read-your-writes" => {
                ["ru", "session-cc"]
            }
            _ => panic!("give the bounds of {name} here"),
        };
        transactions(
            (name.to_owned(), Spec::new().elle_levels(ElleLevel::named(name))),
            None,
            bounds.map(level),
        )
    };
    ElleLevel::names().map(of).collect()
}

/// Returns every subject that `--model` selects.
pub(crate) fn all_models() -> Vec<Subject> {
    [models(), collections(), transactional_models()].into_iter().flatten().collect()
}
