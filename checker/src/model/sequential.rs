//! Models of one's own: any Rust type is the state of an object, and says what follows it.

use std::fmt::Debug;
use std::hash::Hash;

/// What an object promises when one operation happens at a time, in Rust types of one's own. A value
/// of the type is a state of the object.
///
/// Only [`step`](Self::step) is needed. The other functions state facts that make a check faster;
/// their defaults claim nothing.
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
    /// What clients ask for. Equal operations must mean the same.
    type Op: Clone + PartialEq + Debug + Send;
    /// What they are answered. Equal results must mean the same.
    type Ret: Clone + PartialEq + Debug + Send;

    /// All states in which the object can be after `op` returned `ret`; none if it cannot return that
    /// in this state.
    ///
    /// `ret` is `None` where the outcome is unknown: the states after the operation, whatever it
    /// returned. That it may never have happened is taken care of.
    ///
    /// Any operation may be asked about in any state that others lead to, in whatever order.
    fn step(&self, op: &Self::Op, ret: Option<&Self::Ret>) -> Vec<Self>;

    /// The object that an operation is on, where there are several that have nothing to do with each
    /// other, such as the keys of a store. Each begins in the same state and is judged by itself, which
    /// is much faster than all together.
    fn key(_op: &Self::Op) -> Option<String> {
        None
    }

    /// Whether `op` can never return `ret` again from this state on, whatever is done to the object. In a
    /// log, which only grows, that is so of all results that show fewer entries than there are.
    ///
    /// Operations of unknown outcome may take effect at any time, and in any order. This is what keeps
    /// a check from trying them all.
    fn is_past(&self, _op: &Self::Op, _ret: &Self::Ret) -> bool {
        false
    }

    /// Whether the operation leaves every state as it is.
    fn is_read(_op: &Self::Op) -> bool {
        false
    }

    /// Whether the operation replaces the whole state, as a put does: [`step`](Self::step) gives the same answer
    /// for it in every state. A check panics if it meets a state in which that is not so.
    ///
    /// A violation can then be proved from the operations since a recent overwrite, however long the history is.
    fn overwrites(_op: &Self::Op) -> bool {
        false
    }
}
