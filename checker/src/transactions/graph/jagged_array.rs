//! A jagged array: rows of different lengths in one allocation.

/// Rows of items, stored contiguously (compressed sparse row layout).
#[derive(Clone, Debug, Default)]
pub(crate) struct JaggedArray<T> {
    starts: Vec<u32>,
    items: Vec<T>,
}

impl<T: Copy + Default> JaggedArray<T> {
    /// Builds a table with `rows` rows from (row, item) pairs, preserving the order within each
    /// row.
    pub(crate) fn new(rows: usize, pairs: impl Iterator<Item = (u32, T)> + Clone) -> Self {
        let mut starts = vec![0u32; rows + 2];
        for (row, _) in pairs.clone() {
            starts[row as usize + 2] += 1;
        }
        for row in 2..starts.len() {
            starts[row] += starts[row - 1];
        }
        let mut items = vec![T::default(); starts[rows + 1] as usize];
        for (row, item) in pairs {
            let next = &mut starts[row as usize + 1];
            items[*next as usize] = item;
            *next += 1;
        }
        starts.pop();
        JaggedArray { starts, items }
    }

    #[inline]
    pub(crate) fn row(&self, row: u32) -> &[T] {
        &self.items[self.starts[row as usize] as usize..self.starts[row as usize + 1] as usize]
    }

    pub(crate) fn row_mut(&mut self, row: u32) -> &mut [T] {
        &mut self.items[self.starts[row as usize] as usize..self.starts[row as usize + 1] as usize]
    }

    /// Returns the index of the first item of `row` among all items.
    pub(crate) fn start(&self, row: u32) -> u32 {
        self.starts[row as usize]
    }

    pub(crate) fn len(&self) -> usize {
        self.items.len()
    }
}
