//! Deprecated workloads that produce typed requests, implemented on top of [`Generator`].
#![deprecated(note = "use `rashomon_harness::workload::WorkloadName::new_generator`")]

use std::collections::BTreeSet;

use rand_chacha::ChaCha8Rng;

use super::request::{Action, Request};
use crate::operation::Outcome;
use crate::workload::{ALL, Generator, WorkloadName};

pub trait Workload: Send {
    fn model(&self) -> &'static str;
    fn next(&mut self, rng: &mut ChaCha8Rng) -> Request;
    fn observe(&mut self, request: &Request, outcome: &Outcome);
    fn final_reads(&self) -> Vec<Request>;
}

#[allow(non_upper_case_globals, reason = "these constants stand in for variants")]
#[doc(hidden)]
impl WorkloadName {
    #[deprecated(note = "use `WorkloadName::default()`")]
    pub const Register: Self = Self::of(&ALL[0]);
    #[deprecated(note = "use `\"delete\".parse()`")]
    pub const Delete: Self = Self::of(&ALL[1]);
    #[deprecated(note = "use `\"append\".parse()`")]
    pub const Append: Self = Self::of(&ALL[2]);
    #[deprecated(note = "use `\"set\".parse()`")]
    pub const Set: Self = Self::of(&ALL[3]);
    #[deprecated(note = "use `\"counter\".parse()`")]
    pub const Counter: Self = Self::of(&ALL[4]);

    /// # Panics
    /// If the workload is not one of the five above.
    #[deprecated(note = "use `WorkloadName::new_generator`")]
    pub fn build(self) -> Box<dyn Workload> {
        Box::new(RequestGenerator::new(self))
    }
}

/// Converts a generator's operations to requests.
#[derive(Debug)]
struct RequestGenerator {
    model: &'static str,
    generator: Box<dyn Generator>,
    read: Action,
    /// The keys used so far, paired with their lengths so that `x9` sorts before `x10`.
    keys: BTreeSet<(usize, String)>,
}

impl RequestGenerator {
    fn new(name: WorkloadName) -> Self {
        let read = match name.name {
            "register" | "delete" => Action::Read,
            "append" => Action::Get,
            "set" => Action::Elements,
            "counter" => Action::Count,
            _ => panic!("the workload {name} has no typed requests; use `new_generator`"),
        };
        RequestGenerator {
            model: name.model,
            generator: name.new_generator(),
            read,
            keys: BTreeSet::new(),
        }
    }
}

impl Workload for RequestGenerator {
    fn model(&self) -> &'static str {
        self.model
    }

    fn next(&mut self, rng: &mut ChaCha8Rng) -> Request {
        let request = Request::of(&self.generator.next(rng), &self.read);
        let request = request.expect("these workloads use one key and integer values");
        self.keys.insert((request.key.len(), request.key.clone()));
        request
    }

    fn observe(&mut self, request: &Request, outcome: &Outcome) {
        self.generator.observe(&request.into(), outcome);
    }

    fn final_reads(&self) -> Vec<Request> {
        let read = |(_, key): &(_, String)| Request { key: key.clone(), action: self.read.clone() };
        self.keys.iter().map(read).collect()
    }
}

macro_rules! workload_types {
    ($($name:ident),*) => {$(
        #[derive(Debug)]
        pub struct $name(RequestGenerator);

        impl $name {
            pub fn new() -> Self {
                $name(RequestGenerator::new(WorkloadName::$name))
            }
        }

        impl Default for $name {
            fn default() -> Self {
                Self::new()
            }
        }

        impl Workload for $name {
            fn model(&self) -> &'static str {
                self.0.model()
            }

            fn next(&mut self, rng: &mut ChaCha8Rng) -> Request {
                self.0.next(rng)
            }

            fn observe(&mut self, request: &Request, outcome: &Outcome) {
                self.0.observe(request, outcome);
            }

            fn final_reads(&self) -> Vec<Request> {
                self.0.final_reads()
            }
        }
    )*};
}

workload_types!(Register, Delete, Append, Set, Counter);
