//! Four models written as a user would write them, shared by the Rust checkers. `porcupine/main.go`
//! has the Go versions.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::hash::Hash;

use rashomon_checker::SequentialModel;
use serde::{Deserialize, Serialize};

/// An operation on any of the four objects.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Op {
    pub(crate) f: F,
    #[serde(default)]
    pub(crate) key: u32,
    #[serde(default)]
    pub(crate) value: u64,
    /// For a conditional append, the expected tail position of the stream.
    #[serde(default)]
    pub(crate) tail: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum F {
    Get,
    Put,
    Append,
    Take,
}

/// An operation's result: a value, the elements of a list, or a stream's tail and hash. Empty for a
/// put, a list append, a take from an empty queue, and an append whose expected tail did not match.
pub(crate) type Ret = Vec<u64>;

/// Sequential specification of an object: `apply` returns the next state and the result.
pub(crate) trait Object:
    Clone + Debug + Default + Eq + Hash + Send + Sync + 'static
{
    /// Whether a put replaces the whole state.
    const PUT_OVERWRITES: bool = false;

    fn apply(&self, op: &Op) -> (Self, Ret);

    fn is_past(&self, _ret: &Ret) -> bool {
        false
    }
}

/// A register.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Register(u64);

impl Object for Register {
    const PUT_OVERWRITES: bool = true;

    fn apply(&self, op: &Op) -> (Self, Ret) {
        match op.f {
            F::Get => (self.clone(), vec![self.0]),
            _ => (Register(op.value), vec![]),
        }
    }
}

/// The value of one key in a key-value store of lists.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Kv(Vec<u64>);

impl Object for Kv {
    const PUT_OVERWRITES: bool = true;

    fn apply(&self, op: &Op) -> (Self, Ret) {
        match op.f {
            F::Put => (Kv(vec![op.value]), vec![]),
            F::Append => (Kv([&self.0[..], &[op.value]].concat()), vec![]),
            _ => (self.clone(), self.0.clone()),
        }
    }
}

/// A FIFO queue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Queue(VecDeque<u64>);

impl Object for Queue {
    fn apply(&self, op: &Op) -> (Self, Ret) {
        let mut next = self.clone();
        if op.f == F::Take {
            let taken = next.0.pop_front();
            return (next, taken.into_iter().collect());
        }
        next.0.push_back(op.value);
        (next, vec![])
    }
}

/// An append-only stream, modelled as in the checker of the S2 stream store: its length and a hash
/// of all records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Stream {
    tail: u64,
    hash: u64,
}

impl Object for Stream {
    fn apply(&self, op: &Op) -> (Self, Ret) {
        let next = match op {
            Op { f: F::Get, .. } => self.clone(),
            Op { tail: Some(tail), .. } if *tail != self.tail => return (self.clone(), vec![]),
            _ => {
                Stream { tail: self.tail + 1, hash: (self.hash ^ op.value).wrapping_mul(FNV_PRIME) }
            }
        };
        let result = vec![next.tail, next.hash];
        (next, result)
    }

    fn is_past(&self, ret: &Ret) -> bool {
        ret.first().is_some_and(|tail| *tail < self.tail)
    }
}

/// The 64-bit FNV prime.
const FNV_PRIME: u64 = 0x0100_0000_01b3;

/// Adapts an [`Object`] to Rashomon's `SequentialModel`. If `OVERWRITES` is set, the model tells
/// the checker which operations replace the whole state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct RashomonModel<O, const OVERWRITES: bool>(O);

impl<O: Object, const OVERWRITES: bool> SequentialModel for RashomonModel<O, OVERWRITES> {
    type Op = Op;
    type Ret = Ret;

    fn step(&self, op: &Op, ret: Option<&Ret>) -> Vec<Self> {
        let (next, returned) = self.0.apply(op);
        if ret.is_none_or(|ret| *ret == returned) { vec![RashomonModel(next)] } else { vec![] }
    }

    fn key(op: &Op) -> Option<String> {
        Some(op.key.to_string())
    }

    fn is_read(op: &Op) -> bool {
        op.f == F::Get
    }

    fn overwrites(op: &Op) -> bool {
        OVERWRITES && O::PUT_OVERWRITES && op.f == F::Put
    }

    fn is_past(&self, _: &Op, ret: &Ret) -> bool {
        self.0.is_past(ret)
    }
}

/// Adapts an [`Object`] to `porcupine-rs`.
#[derive(Clone, Debug)]
pub(crate) struct PorcupineModel<O>(std::marker::PhantomData<O>);

impl<O: Object> porcupine_rs::Model for PorcupineModel<O> {
    type State = O;
    type Op = (Op, Option<Ret>);
    type Metadata = ();

    fn init() -> O {
        O::default()
    }

    fn step(state: &O, (op, ret): &Self::Op) -> (bool, O) {
        let (next, returned) = state.apply(op);
        (ret.as_ref().is_none_or(|ret| *ret == returned), next)
    }
}
