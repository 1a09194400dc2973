//! The algorithms that serve each built-in model.

use super::{etcd, lazy, lock_narrowing, multi_register, snapshots, windows};
use crate::engines::elements::container::{self, priority_queue, queue, stack, unordered_queue};
use crate::engines::elements::two_state::{decide_mutex, decide_set};
use crate::engines::elements::{counter, fencing_token, grow_only_set, owner_lock};
use crate::engines::etcd::narrowing;
use crate::engines::lazy::count::find_shortage;
use crate::engines::zones::{kv, register};
use crate::history::value::intern::ValueId;
use crate::model::Specification;
use crate::model::etcd::EtcdSpecification;
use crate::model::objects::cas_register::CasRegister;
use crate::model::objects::container::{Container, Discipline};
use crate::model::objects::container_items::{Items, Ordered};
use crate::model::objects::counter::Counter;
use crate::model::objects::fencing_token::FencingToken;
use crate::model::objects::grow_only_set::GrowOnlySet;
use crate::model::objects::keyspace::Keyspace;
use crate::model::objects::kv::{Content, KeyOperation, Kv};
use crate::model::objects::multi_register::MultiRegister;
use crate::model::objects::mutex::Mutex;
use crate::model::objects::owner_lock::OwnerLock;
use crate::model::objects::priority_queue::Priority;
use crate::model::objects::queue::Fifo;
use crate::model::objects::reentrant_lock::ReentrantLock;
use crate::model::objects::set::Set;
use crate::model::objects::stack::Lifo;
use crate::model::objects::unordered_queue::AnyOrder;
use crate::model::problem::{Algorithms, Engine, Specialised};

impl Specialised for CasRegister {
    const SPECIALISED: Algorithms<Self> = Algorithms {
        engines: &[Engine::Zones, Engine::Lazy],
        decide_with: |engine, problem, budget| match engine {
            Engine::Zones => register::decide(problem, budget),
            Engine::Lazy => {
                lazy::decide(*problem.start, problem.calls, |&operation| Some(operation), budget)
            }
            Engine::Elements | Engine::General => None,
        },
        count: |register, calls| {
            find_shortage(register.init(), calls, |&operation| Some(operation))
        },
        ..Algorithms::NONE
    };
}

impl Specialised for Kv {
    const SPECIALISED: Algorithms<Self> = Algorithms {
        engines: &[Engine::Zones, Engine::Lazy],
        decide_with: |engine, problem, budget| match (engine, problem.start) {
            (Engine::Zones, _) => kv::decide(problem, budget),
            (Engine::Lazy, &Content::Whole(start)) => {
                let decided =
                    lazy::decide(start, problem.calls, KeyOperation::as_register, budget)?;
                Some(decided.map_states(Content::Whole))
            }
            (Engine::Lazy, _) => windows::decide(problem, budget),
            (Engine::Elements | Engine::General, _) => None,
        },
        count: |_, calls| find_shortage(ValueId::NIL, calls, KeyOperation::as_register),
        ..Algorithms::NONE
    };
}

impl Specialised for Keyspace {
    const SPECIALISED: Algorithms<Self> = Algorithms {
        engines: &[Engine::Elements],
        decide_with: |_, problem, budget| snapshots::decide(problem, budget),
        narrow: |keyspace, calls, _, budget| {
            Some(snapshots::narrowing::narrow(keyspace, calls, budget))
        },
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
        narrow: |_, calls, _, budget| narrowing::narrow(calls, budget),
        ..Algorithms::NONE
    };
}

impl Specialised for Counter {
    const SPECIALISED: Algorithms<Self> = Algorithms {
        engines: &[Engine::Elements],
        decide_with: |_, problem, budget| counter::decide(problem, budget),
        narrow: |_, calls, _, budget| counter::narrow(calls, budget),
        ..Algorithms::NONE
    };
}

impl Specialised for Set {
    const SPECIALISED: Algorithms<Self> = Algorithms {
        engines: &[Engine::Elements],
        decide_with: |_, problem, budget| decide_set(problem, budget),
        ..Algorithms::NONE
    };
}

impl Specialised for GrowOnlySet {
    const SPECIALISED: Algorithms<Self> = Algorithms {
        engines: &[Engine::Elements],
        decide_with: |_, problem, budget| grow_only_set::decide(problem, budget),
        narrow: |_, calls, proof, budget| Some(grow_only_set::narrow(calls, proof, budget)),
        ..Algorithms::NONE
    };
}

impl Specialised for Mutex {
    const SPECIALISED: Algorithms<Self> = Algorithms {
        engines: &[Engine::Elements],
        decide_with: |_, problem, budget| decide_mutex(problem, budget),
        narrow: |lock, calls, _, budget| lock_narrowing::narrow(lock, calls, budget),
        ..Algorithms::NONE
    };
}

impl Specialised for OwnerLock {
    const SPECIALISED: Algorithms<Self> = Algorithms {
        engines: &[Engine::Elements],
        decide_with: |_, problem, budget| owner_lock::decide(problem, budget),
        narrow: |lock, calls, _, budget| lock_narrowing::narrow(lock, calls, budget),
        ..Algorithms::NONE
    };
}

impl Specialised for ReentrantLock {
    const SPECIALISED: Algorithms<Self> = Algorithms {
        engines: &[Engine::Elements],
        decide_with: |_, problem, budget| owner_lock::decide_reentrant(problem, budget),
        narrow: |_, calls, _, budget| lock_narrowing::narrow_reentrant(calls, budget),
        ..Algorithms::NONE
    };
}

impl Specialised for FencingToken {
    const SPECIALISED: Algorithms<Self> = Algorithms {
        engines: &[Engine::Elements],
        decide_with: |_, problem, budget| fencing_token::decide(problem, budget),
        ..Algorithms::NONE
    };
}

impl<D: Discipline> Specialised for Container<D> {
    const SPECIALISED: Algorithms<Self> = Algorithms {
        engines: &[Engine::Elements],
        decide_with: |_, problem, budget| container::decide(problem, budget),
        narrow: |container, calls, _, budget| {
            Some(super::elements::container::narrowing::narrow(
                container.discipline(),
                calls,
                budget,
            ))
        },
        ..Algorithms::NONE
    };
}

impl Ordered for Fifo {
    fn find_order(&self, items: &Items<Self::Item>, emit: impl FnMut(u32)) -> bool {
        queue::order(items, emit)
    }
}

impl Ordered for AnyOrder {
    fn find_order(&self, items: &Items<Self::Item>, emit: impl FnMut(u32)) -> bool {
        unordered_queue::order(items, emit)
    }
}

impl Ordered for Lifo {
    fn find_order(&self, items: &Items<Self::Item>, emit: impl FnMut(u32)) -> bool {
        stack::order(items, emit)
    }
}

impl Ordered for Priority {
    fn find_order(&self, items: &Items<Self::Item>, emit: impl FnMut(u32)) -> bool {
        priority_queue::order(*self, items, emit)
    }
}
