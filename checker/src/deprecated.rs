//! Earlier names of renamed items. Each module here is re-exported where its items used to be. See
//! `docs/upgrading.md`.
#![doc(hidden)]

pub(crate) mod root {
    #[deprecated(note = "use `VerdictKind`")]
    pub use crate::VerdictKind as VerdictWord;
}

mod collections {
    use crate::History;
    use crate::collections::{Collection, CollectionError, Property};

    #[doc(hidden)]
    impl Collection {
        #[deprecated(note = "use `check`")]
        pub fn judge(&self, history: &History) -> Result<Vec<Property>, CollectionError> {
            self.check(history)
        }
    }
}

pub(crate) mod consistency {
    use crate::History;
    use crate::consistency::{Guarantee, Options, Row};

    // A plain re-export: a deprecated type alias would give callers a warning, but would break `use
    // Promise::*`.
    pub use crate::consistency::Guarantee as Promise;

    pub use crate::consistency::GuaranteeResult as Finding;

    #[deprecated(note = "use `UnknownGuarantee`")]
    pub use crate::consistency::UnknownGuarantee as UnknownPromise;

    #[deprecated(note = "use `check`")]
    pub fn judge(history: &History, guarantees: &[Guarantee], options: &Options) -> Vec<Row> {
        crate::consistency::check(history, guarantees, options)
    }

    #[doc(hidden)]
    impl Guarantee {
        #[deprecated(note = "use `hierarchy`")]
        pub fn rungs() -> &'static [Guarantee] {
            Self::hierarchy()
        }

        #[deprecated(note = "use `outside_hierarchy`")]
        pub fn beside() -> &'static [Guarantee] {
            Self::outside_hierarchy()
        }
    }
}

pub(crate) mod explain {
    #[deprecated(note = "use `Alternative`")]
    pub type Other = crate::explain::Alternative;

    pub use crate::explain::ProvenCause as Finding;
}

pub(crate) mod model {
    #[deprecated(note = "use `ReturnedSum`")]
    pub use crate::model::ReturnedSum as Tells;

    /// An operation on a key of a store without compare-and-set.
    #[deprecated(note = "use `KeyOperation`")]
    #[derive(Clone, Debug, PartialEq, Eq, Hash)]
    pub enum KvOperation {
        /// A get that returned this content.
        Get(crate::model::Content),
        /// A put that replaced the content.
        Put(crate::model::Content),
        /// An append of this suffix.
        Append(crate::model::Content),
    }

    #[cfg(feature = "program")]
    #[doc(hidden)]
    impl crate::model::ModelProgram {
        #[deprecated(note = "use `validate`")]
        pub fn try_out(&self) -> Result<(), crate::program::ProgramError> {
            self.validate()
        }
    }
}

mod online {
    use crate::model::Model;
    use crate::online::{Online, OnlineError, Violation};

    impl Online {
        #[deprecated(note = "use `supports`")]
        pub fn can_judge(model: &Model) -> bool {
            Self::supports(model)
        }

        #[deprecated(note = "use `check`")]
        pub fn look(&mut self) -> Result<Option<Violation>, OnlineError> {
            self.check()
        }

        #[deprecated(note = "use `retained_events`")]
        pub fn kept(&self) -> usize {
            self.retained_events()
        }
    }
}

#[cfg(feature = "program")]
mod program {
    use crate::program::{Program, ProgramError};

    impl Program {
        #[deprecated(note = "use `expect_no_output`")]
        pub fn expect_silence(&mut self) -> Result<(), ProgramError> {
            self.expect_no_output()
        }

        #[deprecated(note = "use `invalid_response`")]
        pub fn wrong_answer(&self, line: &str, expected: &str) -> ProgramError {
            self.invalid_response(line, expected)
        }
    }
}

pub(crate) mod recorder {
    use crate::recorder::{Failure, Tested, TypedHistory, UntypedOp};
    use crate::{History, Options, SequentialModel};

    #[deprecated(note = "use `UntypedOp`")]
    pub type Words = UntypedOp;

    #[doc(hidden)]
    impl<Op, Ret> TypedHistory<Op, Ret> {
        #[deprecated(note = "use `check_and_verify`")]
        pub fn judge<M>(&self, start: &M, options: &Options) -> Result<Tested, Failure>
        where
            M: SequentialModel<Op = Op, Ret = Ret>,
        {
            self.check_and_verify(start, options)
        }

        #[deprecated(note = "use `to_untyped`")]
        pub fn in_words(
            &self,
            convert: impl Fn(&Op, Option<&Ret>) -> Option<UntypedOp>,
        ) -> History {
            self.to_untyped(convert)
        }
    }
}

pub(crate) mod transactions {
    #[deprecated(note = "use `InvalidHistory`")]
    pub use crate::transactions::InvalidHistory as Refusal;
}

pub(crate) mod isolation {
    use crate::transactions::{History, InvalidHistory, Level};
    use crate::verdict::isolation::IsolationResult;

    #[deprecated(note = "use `IsolationResult`")]
    pub type Judged = IsolationResult;

    #[deprecated(note = "use `check`")]
    pub fn judge(
        history: &crate::History,
        levels: (&[Level], &[Level]),
        certify: bool,
    ) -> Result<IsolationResult, InvalidHistory> {
        crate::verdict::isolation::check(history, levels, certify)
    }

    #[deprecated(note = "use `check_transactions`")]
    pub fn judge_transactions(
        history: &History,
        levels: (&[Level], &[Level]),
        certify: bool,
    ) -> IsolationResult {
        crate::verdict::isolation::check_transactions(history, levels, certify)
    }

    #[deprecated(note = "use `weakest_level_forbidding`")]
    pub fn forbidding(anomaly: &str) -> Result<Level, String> {
        crate::verdict::isolation::weakest_level_forbidding(anomaly)
    }
}

pub(crate) mod verdict {
    use crate::verdict::{OperationLine, Outcomes};

    #[deprecated(note = "use `EvaluationError`")]
    pub use crate::verdict::EvaluationError as JudgeError;

    #[deprecated(note = "use `VerdictKind`")]
    pub use crate::verdict::VerdictKind as VerdictWord;

    #[doc(hidden)]
    impl OperationLine {
        #[deprecated(note = "use `display_line`")]
        pub fn told_line(&self) -> u32 {
            self.display_line()
        }
    }

    impl Outcomes {
        #[deprecated(note = "use `MIN_ATTEMPTS`")]
        pub const OFTEN: u64 = Self::MIN_ATTEMPTS;

        #[deprecated(note = "use `error_clause`")]
        pub fn remark(&self) -> String {
            self.error_clause()
        }
    }
}

pub(crate) mod guarantees {
    use crate::consistency::{Clocks, Guarantee};
    use crate::verdict::guarantees::{Guarantees, Row};

    #[deprecated(note = "use `Status`")]
    pub use crate::verdict::guarantees::Status as Kept;

    #[deprecated(note = "use `GuaranteeCheck`")]
    pub type Judgement<'a> = crate::verdict::guarantees::GuaranteeCheck<'a>;

    #[deprecated(note = "use `OrderConstraint`")]
    pub type Before = crate::verdict::guarantees::OrderConstraint;

    #[doc(hidden)]
    impl Guarantees {
        #[deprecated(note = "use `only`")]
        pub fn these(others: impl IntoIterator<Item = Guarantee>, clocks: Clocks) -> Self {
            Self::only(others, clocks)
        }

        #[deprecated(note = "use `eventual`")]
        pub fn lasting() -> Self {
            Self::eventual()
        }

        #[deprecated(note = "use `is_empty`")]
        pub fn is_nothing(&self) -> bool {
            self.is_empty()
        }
    }

    #[doc(hidden)]
    impl Row {
        #[deprecated(note = "use `summary`")]
        pub fn remark(&self) -> String {
            self.summary()
        }
    }

    #[deprecated(note = "use `first_violated`")]
    pub fn broken(rows: &[Row]) -> Option<&Row> {
        crate::verdict::guarantees::first_violated(rows)
    }

    #[deprecated(note = "use `first_certain_violation`")]
    pub fn broken_for_good(rows: &[Row]) -> Option<&Row> {
        crate::verdict::guarantees::first_certain_violation(rows)
    }
}

#[cfg(feature = "stream")]
pub(crate) mod stream {
    use std::path::Path;

    use crate::history::Event;
    use crate::model::Model;
    use crate::verdict::guarantees::Guarantees;
    use crate::verdict::stream::{ByKey, Growing, GrowingError, Repeated, Tail};

    #[deprecated(note = "use `StreamResult`")]
    pub use crate::verdict::stream::StreamResult as Found;

    impl ByKey {
        #[deprecated(note = "use `supports`")]
        pub fn can_judge(model: &Model, guarantees: &Guarantees) -> bool {
            Self::supports(model, guarantees)
        }

        #[deprecated(note = "use `has_violation`")]
        pub fn is_broken(&self) -> bool {
            self.has_violation()
        }
    }

    impl Growing {
        #[deprecated(note = "use `has_violation`")]
        pub fn is_broken(&self) -> bool {
            self.has_violation()
        }

        #[deprecated(note = "use `discards_events`")]
        pub fn forgets(&self) -> bool {
            self.discards_events()
        }

        #[deprecated(note = "use `poll`")]
        pub fn more(&mut self) -> Result<Option<Vec<Event>>, GrowingError> {
            self.poll()
        }
    }

    impl Tail {
        #[deprecated(note = "use `poll`")]
        pub fn more(&mut self) -> Result<Option<Vec<Event>>, GrowingError> {
            self.poll()
        }
    }

    impl Repeated {
        #[deprecated(note = "use `check_if_grown`")]
        pub fn judge<T: Send>(&mut self, check: impl FnOnce(&Path) -> T + Send) -> Option<T> {
            self.check_if_grown(check)
        }
    }
}
