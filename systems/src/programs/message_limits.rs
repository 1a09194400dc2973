//! Limits the memory that messages from a process under test can consume.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader, ReadBuf};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Maximum size of a line or HTTP body, in bytes.
pub(crate) const MAX_MESSAGE_BYTES: usize = 64 << 20;

/// Maximum total size of undelivered messages, in bytes.
pub(crate) const MAX_UNDELIVERED_BYTES: usize = 128 << 20;
/// Memory overhead of a queued message, in bytes.
const MESSAGE_OVERHEAD: usize = 512;

/// A memory budget of [`MAX_UNDELIVERED_BYTES`] bytes for undelivered messages. Clones share the budget.
#[derive(Clone, Debug)]
pub(crate) struct MessageBudget(Arc<Semaphore>);

impl Default for MessageBudget {
    fn default() -> Self {
        MessageBudget(Arc::new(Semaphore::new(MAX_UNDELIVERED_BYTES)))
    }
}

impl MessageBudget {
    /// Reserves space for a message of `bytes` until the permit is dropped. Returns `None` if the
    /// backlog is full.
    pub(crate) fn reserve(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        let cost = u32::try_from(bytes + MESSAGE_OVERHEAD).ok()?;
        self.0.clone().try_acquire_many_owned(cost).ok()
    }
}

/// The lines of a program's output, with a limit on the line length.
pub(crate) type Lines<R> = tokio::io::Lines<BufReader<LineLimit<R>>>;

/// Returns the lines of `output`. A line over [`MAX_MESSAGE_BYTES`] is an error of the kind `InvalidData`.
pub(crate) fn lines<R: AsyncRead + Unpin>(output: R) -> Lines<R> {
    BufReader::new(LineLimit { output, length: 0 }).lines()
}

/// A reader that fails once a line is too long.
pub(crate) struct LineLimit<R> {
    output: R,
    /// Number of bytes read since the last line break.
    length: usize,
}

impl<R: AsyncRead + Unpin> AsyncRead for LineLimit<R> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.length > MAX_MESSAGE_BYTES {
            let why = format!("a line is longer than {} MiB", MAX_MESSAGE_BYTES >> 20);
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::InvalidData, why)));
        }
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.output).poll_read(context, buffer))?;
        let new = &buffer.filled()[before..];
        self.length = match new.iter().rposition(|byte| *byte == b'\n') {
            Some(position) => new.len() - position - 1,
            None => self.length + new.len(),
        };
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;

    use super::*;

    #[tokio::test]
    async fn an_overlong_line_is_an_error_but_earlier_lines_are_returned() {
        let mut lines = lines(b"one\n".chain(tokio::io::repeat(b'x')));
        assert_eq!(lines.next_line().await.unwrap().as_deref(), Some("one"));
        let error = lines.next_line().await.unwrap_err();
        assert_eq!(error.to_string(), "a line is longer than 64 MiB");
    }
}
