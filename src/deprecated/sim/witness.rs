//! `rashomon::sim::witness`: the witness trait that does not require `Clone` and sees records in order.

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

type Checked = Result<(), Breach>;
type Message<R> = <R as Replica>::Message;
type Note<R> = <R as Replica>::Note;

/// See [`current::Witness`] for the methods.
pub trait Witness<R: Replica> {
    fn noted(&mut self, node: NodeId, note: &R::Note, core: &R) -> Checked;
    fn stepped(&mut self, node: NodeId, core: &R) -> Checked;
    fn crashed(&mut self, node: NodeId);
    fn glanced(&mut self, cores: &[(NodeId, &R)], whole: bool) -> Checked;
    fn sightings(&self) -> Vec<(&'static str, u64)>;

    fn is_promise(_message: &R::Message) -> bool {
        false
    }

    fn promised(&mut self, _: &Promise<R::Message>, _core: &R, _disk: &Records<R>) -> Checked {
        Ok(())
    }

    fn recovered(&mut self, _node: NodeId, _core: &R) -> Checked {
        Ok(())
    }

    fn cut(&mut self, _cut: &Cut<R, R::Message>) -> Checked {
        Ok(())
    }

    // The built-in witnesses also need the remaining methods.

    fn said(&mut self, _promise: &Promise<R::Message>) {}

    fn watches_reads(&self) -> bool {
        false
    }

    fn asked(&mut self, _node: NodeId, _read: RequestId, _key: &Key) {}

    fn answered(&mut self, _node: NodeId, _read: RequestId, _core: &R) -> Checked {
        Ok(())
    }
}

/// Implements [`Witness`] for a built-in witness. A blanket implementation would conflict with users' own.
macro_rules! built_in {
    ($witness:ty, $core:ty $(, $generic:ident)?) => {
        impl<$($generic: Replica)?> Witness<$core> for $witness {
            fn noted(&mut self, node: NodeId, note: &Note<$core>, core: &$core) -> Checked {
                current::Witness::<$core>::noted(self, node, note, core)
            }

            fn stepped(&mut self, node: NodeId, core: &$core) -> Checked {
                current::Witness::<$core>::stepped(self, node, core)
            }

            fn crashed(&mut self, node: NodeId) {
                current::Witness::<$core>::crashed(self, node);
            }

            fn glanced(&mut self, cores: &[(NodeId, &$core)], whole: bool) -> Checked {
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
            ) -> Checked {
                let disk = disk.iter().map(|(slot, record)| (slot.clone(), record.clone()));
                current::Witness::<$core>::promised(self, promise, core, &disk.collect())
            }

            fn recovered(&mut self, node: NodeId, core: &$core) -> Checked {
                current::Witness::<$core>::recovered(self, node, core)
            }

            fn cut(&mut self, cut: &Cut<$core, Message<$core>>) -> Checked {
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

            fn answered(&mut self, node: NodeId, read: RequestId, core: &$core) -> Checked {
                current::Witness::<$core>::answered(self, node, read, core)
            }
        }
    };
}

built_in!(NoWitness, R, R);
built_in!(RaftWitness, Raft);
built_in!(PaxosWitness, Paxos);
built_in!(EventualWitness, Eventual);

/// Presents a [`Witness`] to the simulator. Clones share their state, so it must not be used with checkpoints.
pub(super) struct Shared<W>(Rc<RefCell<W>>);

impl<W> Shared<W> {
    pub(super) fn new(witness: W) -> Self {
        Shared(Rc::new(RefCell::new(witness)))
    }
}

impl<W> Clone for Shared<W> {
    fn clone(&self) -> Self {
        Shared(self.0.clone())
    }
}

impl<R: Replica, W: Witness<R> + 'static> current::Witness<R> for Shared<W> {
    fn noted(&mut self, node: NodeId, note: &R::Note, core: &R) -> Checked {
        self.0.borrow_mut().noted(node, note, core)
    }

    fn stepped(&mut self, node: NodeId, core: &R) -> Checked {
        self.0.borrow_mut().stepped(node, core)
    }

    fn crashed(&mut self, node: NodeId) {
        self.0.borrow_mut().crashed(node);
    }

    fn glanced(&mut self, cores: &[(NodeId, &R)], whole: bool) -> Checked {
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
    ) -> Checked {
        let disk = disk.iter().map(|(slot, record)| (slot.clone(), record.clone()));
        self.0.borrow_mut().promised(promise, core, &disk.collect())
    }

    fn recovered(&mut self, node: NodeId, core: &R) -> Checked {
        self.0.borrow_mut().recovered(node, core)
    }

    fn cut(&mut self, cut: &Cut<R, R::Message>) -> Checked {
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

    fn answered(&mut self, node: NodeId, read: RequestId, core: &R) -> Checked {
        self.0.borrow_mut().answered(node, read, core)
    }
}
