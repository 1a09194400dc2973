//! Decompression of gzip and zstd files, which are detected by their magic numbers.
//!
//! The decoders require the `packed` feature, so that users who check in-memory histories need not
//! compile them.

use std::io::{self, Read};
use std::path::Path;
use std::sync::atomic::AtomicBool;

use super::decompression_limits;

const GZIP_MAGIC: [u8; 2] = [0x1F, 0x8B];
const ZSTD_MAGIC: [u8; 4] = [0x28, 0xB5, 0x2F, 0xFD];

/// Returns whether `magic` starts a skippable frame of zstd, which holds no content.
fn is_skippable_frame(magic: &[u8]) -> bool {
    matches!(magic, [0x50..=0x5F, 0x2A, 0x4D, 0x18])
}

/// Wraps `stream` in a decompressor, or returns it unchanged if it is not compressed.
/// `is_truncated` is set if a gzip stream ends inside a member.
pub(crate) fn decompress<'a>(
    mut stream: impl Read + Send + 'a,
    is_truncated: &'a AtomicBool,
) -> io::Result<Box<dyn Read + Send + 'a>> {
    let mut head = Vec::with_capacity(ZSTD_MAGIC.len());
    stream.by_ref().take(ZSTD_MAGIC.len() as u64).read_to_end(&mut head)?;
    let (is_gzip, is_zstd) =
        (head.starts_with(&GZIP_MAGIC), head == ZSTD_MAGIC || is_skippable_frame(&head));
    let whole = io::Cursor::new(head).chain(stream);
    match (is_gzip, is_zstd) {
        (true, _) => decompression_limits::decompress_with_limits(whole, |whole| {
            decoders::gzip(whole, is_truncated)
        }),
        (_, true) => decompression_limits::decompress_with_limits(whole, decoders::zstd),
        _ => Ok(Box::new(whole)),
    }
}

/// Returns the file name of `path` without a `.gz` or `.zst` extension. Other paths are unchanged.
pub(crate) fn decompressed_name(path: &Path) -> &Path {
    match path.extension().and_then(|extension| extension.to_str()) {
        Some("gz" | "zst") => path.file_stem().map_or(path, Path::new),
        _ => path,
    }
}

#[cfg(not(feature = "packed"))]
mod decoders {
    use std::io::{self, Read};

    type DecompressedStream<'a> = io::Result<Box<dyn Read + Send + 'a>>;

    pub(super) fn gzip<'a>(
        _: impl Read + Send + 'a,
        _: &super::AtomicBool,
    ) -> DecompressedStream<'a> {
        Err(io::Error::other(
            "the file is compressed with gzip; decompress it, or build with the feature `packed`",
        ))
    }

    pub(super) fn zstd<'a>(_: impl Read + Send + 'a) -> DecompressedStream<'a> {
        Err(io::Error::other(
            "the file is compressed with zstd; decompress it, or build with the feature `packed`",
        ))
    }
}

#[cfg(feature = "packed")]
mod decoders {
    use std::io::{self, BufRead, BufReader, Read};
    use std::sync::atomic::{AtomicBool, Ordering};

    use flate2::bufread::GzDecoder;
    use ruzstd::decoding::{FrameDecoder, StreamingDecoder};

    type DecompressedStream<'a> = io::Result<Box<dyn Read + Send + 'a>>;

    #[allow(clippy::unnecessary_wraps)]
    pub(super) fn gzip<'a>(
        stream: impl Read + Send + 'a,
        is_truncated: &'a AtomicBool,
    ) -> DecompressedStream<'a> {
        Ok(Box::new(GzipMemberReader {
            current: Some(GzDecoder::new(BufReader::new(stream))),
            is_truncated,
        }))
    }

    /// Reader for concatenated gzip members. If the last one is incomplete, as after a killed
    /// writer, it is read as far as possible.
    struct GzipMemberReader<'a, R: Read> {
        current: Option<GzDecoder<BufReader<R>>>,
        is_truncated: &'a AtomicBool,
    }

    impl<R: Read> Read for GzipMemberReader<'_, R> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            while let Some(member) = &mut self.current {
                match member.read(buffer) {
                    Ok(0) if !buffer.is_empty() => {}
                    Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                        self.is_truncated.store(true, Ordering::Relaxed);
                        self.current = None;
                        return Ok(0);
                    }
                    read => return read,
                }
                let Some(mut rest) = self.current.take().map(GzDecoder::into_inner) else { break };
                if skip_zeros(&mut rest)? {
                    self.current = Some(GzDecoder::new(rest));
                }
            }
            Ok(0)
        }
    }

    /// Skips zero padding and returns whether more data follows.
    fn skip_zeros(stream: &mut impl BufRead) -> io::Result<bool> {
        loop {
            let bytes = stream.fill_buf()?;
            match bytes.iter().take_while(|byte| **byte == 0).count() {
                0 => return Ok(!bytes.is_empty()),
                zeros => stream.consume(zeros),
            }
        }
    }

    pub(super) fn zstd<'a>(stream: impl Read + Send + 'a) -> DecompressedStream<'a> {
        Ok(Box::new(ZstdFrameReader(next_frame(BufReader::new(stream))?)))
    }

    /// Decoder for one zstd frame. Its input is the frame's magic number, which has already been
    /// read, followed by the rest of the stream.
    type ZstdFrameDecoder<R> =
        StreamingDecoder<io::Chain<io::Cursor<[u8; 4]>, BufReader<R>>, FrameDecoder>;

    /// Reader for concatenated zstd frames.
    struct ZstdFrameReader<R: Read>(Option<ZstdFrameDecoder<R>>);

    /// Starts the next frame that has content, if there is one.
    fn next_frame<R: Read>(mut stream: BufReader<R>) -> io::Result<Option<ZstdFrameDecoder<R>>> {
        while skip_zeros(&mut stream)? {
            let mut word = [0; 4];
            stream.read_exact(&mut word)?;
            if !super::is_skippable_frame(&word) {
                let frame = StreamingDecoder::new(io::Cursor::new(word).chain(stream));
                return frame.map(Some).map_err(io::Error::other);
            }
            stream.read_exact(&mut word)?;
            let length = u64::from(u32::from_le_bytes(word));
            if io::copy(&mut stream.by_ref().take(length), &mut io::sink())? < length {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(None)
    }

    impl<R: Read> Read for ZstdFrameReader<R> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            while let Some(frame) = &mut self.0 {
                let read = frame.read(buffer)?;
                if read > 0 || buffer.is_empty() {
                    return Ok(read);
                }
                let Some((rest, decoder)) = self.0.take().map(StreamingDecoder::into_parts) else {
                    break;
                };
                let stored = decoder.get_checksum_from_data();
                if stored.is_some() && stored != decoder.get_calculated_checksum() {
                    let message =
                        "a zstd checksum does not match, so the file is damaged; get another copy";
                    return Err(io::Error::new(io::ErrorKind::InvalidData, message));
                }
                self.0 = next_frame(rest.into_inner().1)?;
            }
            Ok(0)
        }
    }
}

#[cfg(all(test, feature = "packed"))]
mod tests {
    use std::io::Write;

    use flate2::Compression;
    use flate2::write::GzEncoder;
    use ruzstd::encoding::{CompressionLevel, compress_to_vec};

    use super::*;

    fn decompressed(bytes: &[u8]) -> io::Result<Vec<u8>> {
        let mut all = Vec::new();
        decompress(bytes, &AtomicBool::default())?.read_to_end(&mut all)?;
        Ok(all)
    }

    #[test]
    fn concatenated_members_and_frames_round_trip() {
        let parts: [Vec<u8>; 2] = [vec![b'a'; 200_000], (0..=255).cycle().take(70_000).collect()];
        let gzip = |part: &Vec<u8>| {
            let mut compressed = GzEncoder::new(Vec::new(), Compression::fast());
            compressed
                .write_all(part)
                .and_then(|()| compressed.finish())
                .expect("writing to a vector cannot fail")
        };
        let zstd = |part: &Vec<u8>| compress_to_vec(&part[..], CompressionLevel::Fastest);
        for compressed in [parts.each_ref().map(gzip), parts.each_ref().map(zstd)] {
            assert_eq!(decompressed(&compressed.concat()).expect("valid data"), parts.concat());
            let cut = &compressed[1][..compressed[1].len() / 2];
            if compressed[0].starts_with(&GZIP_MAGIC) {
                let read = decompressed(&[&compressed[0], cut].concat())
                    .expect("a truncated gzip member is accepted");
                assert!(read.len() >= parts[0].len() && parts.concat().starts_with(&read));
            } else {
                assert!(decompressed(cut).is_err(), "a truncated zstd frame is an error");
            }
        }
        for plain in [&b""[..], b"(", b"plain text"] {
            assert_eq!(decompressed(plain).expect("plain"), plain);
        }
    }
}
