//! User-defined models, in which a Rust type represents the state of an object.

use std::fmt::Debug;
use std::hash::Hash;

/// A user-defined sequential specification. A value of the implementing type is one state of the
/// object.
///
/// Only [`step`](Self::step) is required. The other functions are hints that speed up a check, and
/// their defaults are always safe.
///
/// ```
/// use rashomon_checker::SequentialModel;
///
/// /// A log that is appended to; an append returns the new length.
/// #[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
/// struct Log(Vec<u32>);
///
/// #[derive(Clone, Debug, PartialEq)]
/// enum Op { Append(u32), Read }
///
/// #[derive(Clone, Debug, PartialEq)]
/// enum Ret { Length(usize), Entries(Vec<u32>) }
///
/// impl SequentialModel for Log {
///     type Op = Op;
///     type Ret = Ret;
///
///     fn step(&self, op: &Op, ret: Option<&Ret>) -> Vec<Log> {
///         let (next, returned) = match op {
///             Op::Append(entry) => {
///                 let entries = [&self.0[..], &[*entry]].concat();
///                 let length = Ret::Length(entries.len());
///                 (Log(entries), length)
///             }
///             Op::Read => (self.clone(), Ret::Entries(self.0.clone())),
///         };
///         if ret.is_none_or(|ret| *ret == returned) { vec![next] } else { vec![] }
///     }
/// }
/// ```
pub trait SequentialModel: Clone + Eq + Hash + Debug + Send {
    /// The operation type. Equal operations must be interchangeable.
    type Op: Clone + PartialEq + Debug + Send;
    /// The result type. Equal results must be interchangeable.
    type Ret: Clone + PartialEq + Debug + Send;

    /// Returns all possible states after `op` returned `ret`, or an empty vector if that result is
    /// illegal in this state.
    ///
    /// `ret` is `None` for an indeterminate operation. In that case, return the states after `op`
    /// with any result. The checker itself handles the case in which it never took effect.
    ///
    /// This may be called with any operation in any reachable state, in any order.
    fn step(&self, op: &Self::Op, ret: Option<&Self::Ret>) -> Vec<Self>;

    /// Returns the key of the object that `op` acts on, if there are several independent objects,
    /// such as the keys of a store. Each object starts in the same state and is checked separately,
    /// which is much faster.
    fn key(_op: &Self::Op) -> Option<String> {
        None
    }

    /// Returns whether `op` can never return `ret` in this state or any later one. In an
    /// append-only log, for example, that holds for every result with fewer entries than the
    /// current state.
    ///
    /// Indeterminate operations may take effect at any time and in any order. This hint lets the
    /// search prune most of those orders.
    fn is_past(&self, _op: &Self::Op, _ret: &Self::Ret) -> bool {
        false
    }

    /// Returns whether `op` never changes the state.
    fn is_read(_op: &Self::Op) -> bool {
        false
    }

    /// Returns whether `op` replaces the whole state, as a put does, so that [`step`](Self::step)
    /// gives the same result in every state. A check panics if it finds a state in which that is
    /// false.
    ///
    /// A violation can then be proved from the operations since a recent overwrite, however long
    /// the history is.
    fn overwrites(_op: &Self::Op) -> bool {
        false
    }
}
