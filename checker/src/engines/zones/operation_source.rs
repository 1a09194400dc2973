//! Lets the register check read operations either from a decoded list or directly from a history's
//! columnar storage.

use std::borrow::Cow;

use super::UniqueValuesError;
use crate::history::operation::{History, OpId, Operation, Outcome};
use crate::model::Call;
use crate::model::objects::cas_register::{RegisterDecoder, RegisterOperation};

/// An indexed sequence of register operations. Reading them is most of the engine's work, so the
/// engine is compiled separately for each implementation.
pub(super) trait OperationSource {
    /// Returns the number of operations, including those that [`Self::for_each_operation`] skips.
    fn len(&self) -> usize;

    /// Visits the operations with their indices, skipping those that failed or that constrain
    /// nothing.
    fn for_each_operation(
        &self,
        visit: impl FnMut(u32, Call<RegisterOperation>) -> Result<(), UniqueValuesError>,
    ) -> Result<(), UniqueValuesError>;

    /// Returns the history position at which the operation with `index` is invoked.
    fn call(&self, index: u32) -> u32;
}

/// Operations that have already been decoded.
impl OperationSource for Cow<'_, [Call<RegisterOperation>]> {
    fn len(&self) -> usize {
        <[_]>::len(self)
    }

    #[inline(always)]
    fn for_each_operation(
        &self,
        mut visit: impl FnMut(u32, Call<RegisterOperation>) -> Result<(), UniqueValuesError>,
    ) -> Result<(), UniqueValuesError> {
        for (index, call) in (0..).zip(self.iter()) {
            visit(index, *call)?;
        }
        Ok(())
    }

    fn call(&self, index: u32) -> u32 {
        self[index as usize].call
    }
}

/// The operations of a single register, read directly from a history's columnar storage.
#[derive(Debug)]
pub(crate) struct ColumnarOperations<'a> {
    /// The history.
    pub(crate) history: &'a History,
    /// Decoder for the history's operations.
    pub(crate) decoder: &'a RegisterDecoder<'a>,
}

impl ColumnarOperations<'_> {
    /// Decodes any operation. This is the slow path, for operations that
    /// `RegisterDecoder::decode_plain` does not handle.
    #[inline(never)]
    fn decode(&self, row: Operation<'_>) -> Result<Option<RegisterOperation>, UniqueValuesError> {
        let decoded = self.decoder.decode(row).map_err(|_| UniqueValuesError::Unsupported)?;
        Ok(decoded.filter(|_| row.outcome() != Outcome::Fail))
    }
}

impl OperationSource for ColumnarOperations<'_> {
    fn len(&self) -> usize {
        self.history.len()
    }

    #[inline(always)]
    fn for_each_operation(
        &self,
        mut visit: impl FnMut(u32, Call<RegisterOperation>) -> Result<(), UniqueValuesError>,
    ) -> Result<(), UniqueValuesError> {
        for index in 0..self.len() as u32 {
            let row = self.history.operation(OpId(index));
            let operation = match self.decoder.decode_plain(row) {
                None => self.decode(row)?,
                plain => plain,
            };
            if let Some(operation) = operation {
                visit(index, Call { id: row.id(), operation, call: row.call(), ret: row.ret() })?;
            }
        }
        Ok(())
    }

    fn call(&self, index: u32) -> u32 {
        self.history.operation(OpId(index)).call()
    }
}
