//! Guards against decompression bombs: files that expand far more than real histories do.
//!
//! A long run can record any amount of data, so the limits scale with the compressed size.
//! Histories compress by a factor of 5 to 50, and each event needs several compressed bytes for its
//! time and process.

use std::io::{self, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Decompressed size, in bytes, that is allowed regardless of the compressed size.
const ALWAYS_ALLOWED_BYTES: u64 = 256 << 20;
/// Maximum ratio of decompressed to compressed size, for output beyond [`ALWAYS_ALLOWED_BYTES`].
const MAX_EXPANSION_RATIO: u64 = 200;
/// Number of decompressed lines and records that is allowed regardless of the compressed size.
const ALWAYS_ALLOWED_RECORDS: u64 = 2_000_000;
/// Maximum number of lines and records per compressed byte, for output beyond
/// [`ALWAYS_ALLOWED_RECORDS`].
const MAX_RECORDS_PER_BYTE: u64 = 4;

/// A compressed stream that counts the bytes read from it.
pub(crate) struct CountingReader<R> {
    stream: R,
    bytes: Arc<AtomicU64>,
}

impl<R: Read> Read for CountingReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.stream.read(buffer)?;
        self.bytes.fetch_add(read as u64, Ordering::Relaxed);
        Ok(read)
    }
}

/// Decompresses `stream` with `decoder`. Reading fails as soon as the output exceeds a limit.
pub(crate) fn decompress_with_limits<'a, R: Read>(
    stream: R,
    decoder: impl FnOnce(CountingReader<R>) -> io::Result<Box<dyn Read + Send + 'a>>,
) -> io::Result<Box<dyn Read + Send + 'a>> {
    let compressed = Arc::<AtomicU64>::default();
    let stream = decoder(CountingReader { stream, bytes: Arc::clone(&compressed) })?;
    Ok(Box::new(ExpansionLimitedReader { stream, compressed, bytes: 0, records: 0 }))
}

struct ExpansionLimitedReader<R> {
    stream: R,
    compressed: Arc<AtomicU64>,
    bytes: u64,
    /// Number of line endings and opening braces so far. This has its own limit, because short
    /// records take far more memory than their text.
    records: u64,
}

impl<R: Read> Read for ExpansionLimitedReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let max_read = buffer.len().min(1 << 20);
        let read = self.stream.read(&mut buffer[..max_read])?;
        let count = |byte| memchr::memchr_iter(byte, &buffer[..read]).count() as u64;
        self.bytes += read as u64;
        self.records += count(b'\n') + count(b'\r') + count(b'{');
        let compressed = self.compressed.load(Ordering::Relaxed);
        let excess = if self.bytes
            > ALWAYS_ALLOWED_BYTES.max(compressed.saturating_mul(MAX_EXPANSION_RATIO))
        {
            format!(
                "more than {} MiB and {MAX_EXPANSION_RATIO} times its size",
                ALWAYS_ALLOWED_BYTES >> 20
            )
        } else if self.records
            > ALWAYS_ALLOWED_RECORDS.max(compressed.saturating_mul(MAX_RECORDS_PER_BYTE))
        {
            format!(
                "more than {ALWAYS_ALLOWED_RECORDS} lines and records, and \
                 {MAX_RECORDS_PER_BYTE} for each compressed byte"
            )
        } else {
            return Ok(read);
        };
        let message = format!(
            "the compressed file expands to {excess}; if you trust the file, decompress it first"
        );
        Err(io::Error::new(io::ErrorKind::InvalidData, message))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates decompressing `compressed` bytes into `bytes` copies of `byte`, subject to the
    /// limits.
    fn simulate_decompression(compressed: u64, bytes: u64, byte: u8) -> io::Result<u64> {
        let mut stream = decompress_with_limits(io::repeat(0).take(compressed), |mut input| {
            io::copy(&mut input, &mut io::sink())?;
            Ok(Box::new(io::repeat(byte).take(bytes)))
        })?;
        io::copy(&mut stream, &mut io::sink())
    }

    #[test]
    #[ignore = "gate"]
    fn the_limits_grow_with_the_compressed_size() {
        let error_message = |result: io::Result<u64>| result.unwrap_err().to_string();
        assert_eq!(
            simulate_decompression(1, ALWAYS_ALLOWED_RECORDS, b'{').unwrap(),
            ALWAYS_ALLOWED_RECORDS
        );
        assert!(
            error_message(simulate_decompression(1, u64::MAX, b'{')).contains("lines and records")
        );
        assert_eq!(simulate_decompression(1_000_000, 4_000_000, b'\n').unwrap(), 4_000_000);
        assert!(
            error_message(simulate_decompression(1_000_000, 4_000_001, b'\n'))
                .contains("lines and records")
        );
        assert!(
            error_message(simulate_decompression(1, u64::MAX, b'a'))
                .contains("256 MiB and 200 times")
        );
    }
}
