//! The algorithms that serve each built-in model.

use super::{Engine, elements, etcd, lazy, lock_narrowing, multi_register, windows, zones};
use crate::history::ValueId;
use crate::model::etcd::EtcdSpecification;
use crate::model::objects::container_items::{Items, Ordered};
use crate::model::problem::{Algorithms, Specialised};
use crate::model::{
    CasRegister, Container, Content, Counter, Discipline, FencingToken, Fifo, GrowOnlySet,
    KeyOperation, Kv, Lifo, MultiRegister, Mutex, OwnerLock, Priority, Set, Specification,
};

impl Specialised for CasRegister {
    const SPECIALISED: Algorithms<Self> = Algorithms {
        engines: &[Engine::Zones, Engine::Lazy],
        decide_with: |engine, problem, budget| match engine {
            Engine::Zones => zones::decide_register(problem, budget),
            Engine::Lazy => {
                lazy::decide(*problem.start, problem.calls, |&operation| Some(operation), budget)
            }
            Engine::Elements | Engine::General => None,
        },
        count: |register, calls| {
            lazy::find_shortage(register.init(), calls, |&operation| Some(operation))
        },
        ..Algorithms::NONE
    };
}

impl Specialised for Kv {
    const SPECIALISED: Algorithms<Self> = Algorithms {
        engines: &[Engine::Zones, Engine::Lazy],
        decide_with: |engine, problem, budget| match (engine, problem.start) {
            (Engine::Zones, _) => zones::decide_kv(problem, budget),
            (Engine::Lazy, &Content::Whole(start)) => {
                let decided =
                    lazy::decide(start, problem.calls, KeyOperation::as_register, budget)?;
                Some(decided.map_states(Content::Whole))
            }
            (Engine::Lazy, _) => windows::decide(problem, budget),
            (Engine::Elements | Engine::General, _) => None,
        },
        count: |_, calls| lazy::find_shortage(ValueId::NIL, calls, KeyOperation::as_register),
        ..Algorithms::NONE
    };
}

impl Specialised for MultiRegister {
    const SPECIALISED: Algorithms<Self> = Algorithms {
        decide_hard_history: multi_register::decide_hard_history,
        narrow: multi_register::narrowing::narrow,
        ..Algorithms::NONE
    };
}

impl Specialised for EtcdSpecification {
    const SPECIALISED: Algorithms<Self> = Algorithms {
        engines: &[Engine::Elements],
        decide_with: |_, problem, budget| etcd::decide(problem, budget),
        narrow: |_, calls, _, budget| etcd::narrow(calls, budget),
        ..Algorithms::NONE
    };
}

impl Specialised for Counter {
    const SPECIALISED: Algorithms<Self> = Algorithms {
        engines: &[Engine::Elements],
        decide_with: |_, problem, budget| elements::decide_counter(problem, budget),
        narrow: |_, calls, _, budget| elements::narrow_counter(calls, budget),
        ..Algorithms::NONE
    };
}

impl Specialised for Set {
    const SPECIALISED: Algorithms<Self> = Algorithms {
        engines: &[Engine::Elements],
        decide_with: |_, problem, budget| elements::decide_set(problem, budget),
        ..Algorithms::NONE
    };
}

impl Specialised for GrowOnlySet {
    const SPECIALISED: Algorithms<Self> = Algorithms {
        engines: &[Engine::Elements],
        decide_with: |_, problem, budget| elements::decide_grow_only_set(problem, budget),
        narrow: |_, calls, proof, budget| {
            Some(elements::narrow_grow_only_set(calls, proof, budget))
        },
        ..Algorithms::NONE
    };
}

impl Specialised for Mutex {
    const SPECIALISED: Algorithms<Self> = Algorithms {
        engines: &[Engine::Elements],
        decide_with: |_, problem, budget| elements::decide_mutex(problem, budget),
        narrow: |lock, calls, _, budget| lock_narrowing::narrow(lock, calls, budget),
        ..Algorithms::NONE
    };
}

impl Specialised for OwnerLock {
    const SPECIALISED: Algorithms<Self> = Algorithms {
        engines: &[Engine::Elements],
        decide_with: |_, problem, budget| elements::decide_owner_lock(problem, budget),
        narrow: |lock, calls, _, budget| lock_narrowing::narrow(lock, calls, budget),
        ..Algorithms::NONE
    };
}

impl Specialised for FencingToken {
    const SPECIALISED: Algorithms<Self> = Algorithms {
        engines: &[Engine::Elements],
        decide_with: |_, problem, budget| elements::decide_fencing_token(problem, budget),
        ..Algorithms::NONE
    };
}

impl<D: Discipline> Specialised for Container<D> {
    const SPECIALISED: Algorithms<Self> = Algorithms {
        engines: &[Engine::Elements],
        decide_with: |_, problem, budget| elements::decide_container(problem, budget),
        narrow: |container, calls, _, budget| {
            Some(elements::narrow_container(container.discipline(), calls, budget))
        },
        ..Algorithms::NONE
    };
}

impl Ordered for Fifo {
    fn find_order(&self, items: &Items<Self::Item>, emit: impl FnMut(u32)) -> bool {
        elements::order_queue(items, emit)
    }
}

impl Ordered for Lifo {
    fn find_order(&self, items: &Items<Self::Item>, emit: impl FnMut(u32)) -> bool {
        elements::order_stack(items, emit)
    }
}

impl Ordered for Priority {
    fn find_order(&self, items: &Items<Self::Item>, emit: impl FnMut(u32)) -> bool {
        elements::order_priority_queue(*self, items, emit)
    }
}
