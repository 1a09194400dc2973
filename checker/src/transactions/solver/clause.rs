//! The literals and clauses that the solver reasons with.

/// A version for an ambiguous read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Choice {
    /// The index of the read in [`Replay::reads`](super::replay::Replay::reads).
    pub(super) read: u32,
    pub(super) version: u32,
}

/// A statement about the order of events, or about the version that a read saw.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Literal {
    Before(Precedence),
    Saw(Choice),
    DidNotSee(Choice),
}

/// Two graph nodes, in the order in which they happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Precedence {
    pub(super) earlier: u32,
    pub(super) later: u32,
}

impl Literal {
    /// Returns the opposite statement. The order of events is total, so it is a literal too.
    pub(super) fn negated(self) -> Self {
        match self {
            Literal::Before(Precedence { earlier, later }) => {
                Literal::Before(Precedence { earlier: later, later: earlier })
            }
            Literal::Saw(choice) => Literal::DidNotSee(choice),
            Literal::DidNotSee(choice) => Literal::Saw(choice),
        }
    }
}

/// Something that a conclusion rests on, besides the dependency graph and the level's definition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Basis {
    /// The result of the read with this index.
    Read(u32),
    /// The lemma with this index.
    Lemma(u32),
    /// The literal at this position of the solver's trail.
    Assumption(u32),
}

/// Literals of which at least one holds in every valid execution.
#[derive(Clone, Debug)]
pub(super) struct Clause {
    /// The literals, most promising first.
    pub(super) literals: Vec<Literal>,
    pub(super) basis: Option<Basis>,
}
