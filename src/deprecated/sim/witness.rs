//! Deprecated `rashomon::sim::witness` module of release 0.1.0: the old trait for invariant
//! checkers ("witnesses"). Unlike the current trait, it does not require `Clone`, and it receives a
//! node's disk records as a `BTreeMap`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use rashomon_stores::eventual::Eventual;
use rashomon_stores::invariants::{EventualWitness, PaxosWitness, RaftWitness};
use rashomon_stores::kv::Key;
use rashomon_stores::observe::cut::Cut;
use rashomon_stores::paxos::Paxos;
use rashomon_stores::raft::Raft;
use rashomon_stores::replica::{NodeId, Replica, RequestId, Slot};
use rashomon_stores::witness as current;
pub use rashomon_stores::witness::{Breach, NoWitness, Promise};

pub type Records<R> = BTreeMap<Slot, <R as Replica>::Record>;

type InvariantResult = Result<(), Breach>;
type Message<R> = <R as Replica>::Message;
type Note<R> = <R as Replica>::Note;

/// The deprecated form of the invariant checker trait. See [`current::Witness`] for the methods.
pub trait Witness<R: Replica> {
    fn noted(&mut self, node: NodeId, note: &R::Note, core: &R) -> InvariantResult;
    fn stepped(&mut self, node: NodeId, core: &R) -> InvariantResult;
    fn crashed(&mut self, node: NodeId);
    fn glanced(&mut self, cores: &[(NodeId, &R)], whole: bool) -> InvariantResult;
    fn sightings(&self) -> Vec<(&'static str, u64)>;

    fn is_promise(_message: &R::Message) -> bool {
        false
    }

    fn promised(
        &mut self,
        _: &Promise<R::Message>,
        _core: &R,
        _disk: &Records<R>,
    ) -> InvariantResult {
        Ok(())
    }

    fn recovered(&mut self, _node: NodeId, _core: &R) -> InvariantResult {
        Ok(())
    }

    fn cut(&mut self, _cut: &Cut<R, R::Message>) -> InvariantResult {
        Ok(())
    }

    // The methods below exist because the built-in invariant checkers need them.

    fn said(&mut self, _promise: &Promise<R::Message>) {}

    fn watches_reads(&self) -> bool {
        false
    }

    fn asked(&mut self, _node: NodeId, _read: RequestId, _key: &Key) {}

    fn answered(&mut self, _node: NodeId, _read: RequestId, _core: &R) -> InvariantResult {
        Ok(())
    }
}

/// Implements the deprecated [`Witness`] trait for a built-in invariant checker. A blanket
/// implementation would conflict with users' own implementations.
macro_rules! impl_deprecated_witness {
    ($witness:ty, $core:ty $(, $generic:ident)?) => {
        impl<$($generic: Replica)?> Witness<$core> for $witness {
            fn noted(&mut self, node: NodeId, note: &Note<$core>, core: &$core) -> InvariantResult {
                current::Witness::<$core>::noted(self, node, note, core)
            }

            fn stepped(&mut self, node: NodeId, core: &$core) -> InvariantResult {
                current::Witness::<$core>::stepped(self, node, core)
            }

            fn crashed(&mut self, node: NodeId) {
                current::Witness::<$core>::crashed(self, node);
            }

            fn glanced(&mut self, cores: &[(NodeId, &$core)], whole: bool) -> InvariantResult {
                current::Witness::<$core>::glanced(self, cores, whole)
            }

            fn sightings(&self) -> Vec<(&'static str, u64)> {
                current::Witness::<$core>::sightings(self)
            }

            fn is_promise(message: &Message<$core>) -> bool {
                <Self as current::Witness<$core>>::is_promise(message)
            }

            fn promised(
                &mut self,
                promise: &Promise<Message<$core>>,
                core: &$core,
                disk: &Records<$core>,
            ) -> InvariantResult {
                let disk = disk.iter().map(|(slot, record)| (slot.clone(), record.clone()));
                current::Witness::<$core>::promised(self, promise, core, &disk.collect())
            }

            fn recovered(&mut self, node: NodeId, core: &$core) -> InvariantResult {
                current::Witness::<$core>::recovered(self, node, core)
            }

            fn cut(&mut self, cut: &Cut<$core, Message<$core>>) -> InvariantResult {
                current::Witness::<$core>::cut(self, cut)
            }

            fn said(&mut self, promise: &Promise<Message<$core>>) {
                current::Witness::<$core>::said(self, promise);
            }

            fn watches_reads(&self) -> bool {
                current::Witness::<$core>::watches_reads(self)
            }

            fn asked(&mut self, node: NodeId, read: RequestId, key: &Key) {
                current::Witness::<$core>::asked(self, node, read, key);
            }

            fn answered(&mut self, node: NodeId, read: RequestId, core: &$core) -> InvariantResult {
                current::Witness::<$core>::answered(self, node, read, core)
            }
        }
    };
}

impl_deprecated_witness!(NoWitness, R, R);
impl_deprecated_witness!(RaftWitness, Raft);
impl_deprecated_witness!(PaxosWitness, Paxos);
impl_deprecated_witness!(EventualWitness, Eventual);

/// Adapts an invariant checker with the deprecated [`Witness`] trait to the current simulator.
/// Clones share their state, so this must not be used with simulator checkpoints.
pub(super) struct SharedWitness<W>(Rc<RefCell<W>>);

impl<W> SharedWitness<W> {
    pub(super) fn new(witness: W) -> Self {
        SharedWitness(Rc::new(RefCell::new(witness)))
    }
}

impl<W> Clone for SharedWitness<W> {
    fn clone(&self) -> Self {
        SharedWitness(self.0.clone())
    }
}

impl<R: Replica, W: Witness<R> + 'static> current::Witness<R> for SharedWitness<W> {
    fn noted(&mut self, node: NodeId, note: &R::Note, core: &R) -> InvariantResult {
        self.0.borrow_mut().noted(node, note, core)
    }

    fn stepped(&mut self, node: NodeId, core: &R) -> InvariantResult {
        self.0.borrow_mut().stepped(node, core)
    }

    fn crashed(&mut self, node: NodeId) {
        self.0.borrow_mut().crashed(node);
    }

    fn glanced(&mut self, cores: &[(NodeId, &R)], whole: bool) -> InvariantResult {
        self.0.borrow_mut().glanced(cores, whole)
    }

    fn sightings(&self) -> Vec<(&'static str, u64)> {
        self.0.borrow().sightings()
    }

    fn is_promise(message: &R::Message) -> bool {
        W::is_promise(message)
    }

    fn promised(
        &mut self,
        promise: &Promise<R::Message>,
        core: &R,
        disk: &current::Records<R>,
    ) -> InvariantResult {
        let disk = disk.iter().map(|(slot, record)| (slot.clone(), record.clone()));
        self.0.borrow_mut().promised(promise, core, &disk.collect())
    }

    fn recovered(&mut self, node: NodeId, core: &R) -> InvariantResult {
        self.0.borrow_mut().recovered(node, core)
    }

    fn cut(&mut self, cut: &Cut<R, R::Message>) -> InvariantResult {
        self.0.borrow_mut().cut(cut)
    }

    fn said(&mut self, promise: &Promise<R::Message>) {
        self.0.borrow_mut().said(promise);
    }

    fn watches_reads(&self) -> bool {
        self.0.borrow().watches_reads()
    }

    fn asked(&mut self, node: NodeId, read: RequestId, key: &Key) {
        self.0.borrow_mut().asked(node, read, key);
    }

    fn answered(&mut self, node: NodeId, read: RequestId, core: &R) -> InvariantResult {
        self.0.borrow_mut().answered(node, read, core)
    }
}
