//! Decodes the body of an HTTP response, and decides whether it can be trusted to be what the store
//! sent.

use std::io::{self, Read};

use flate2::read::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};
use rashomon_checker::internal::history::read::decode::to_text_lossy;
use reqwest::header::{CONTENT_ENCODING, CONTENT_LENGTH, HeaderMap, HeaderName, TRANSFER_ENCODING};
use serde_json::Value as Json;

use super::super::response::{BodyDoubt, Response};
use crate::programs::message_limits::MAX_MESSAGE_BYTES;

/// Builds the response to a request other than `HEAD` from its undecoded `body`.
pub(super) fn decode(status: u16, headers: &HeaderMap, body: Vec<u8>) -> Response {
    let mut codings = list(headers, &CONTENT_ENCODING);
    codings.extend(list(headers, &TRANSFER_ENCODING));
    let has_length = matches!(status, 204 | 304)
        || headers.contains_key(CONTENT_LENGTH)
        || codings.last().is_some_and(|it| it == "chunked");
    codings.retain(|it| !body.is_empty() && it != "chunked" && it != "identity");
    let decoded = codings.iter().rev().try_fold(body, |body, coding| decompress(coding, &body));
    let text = decoded.map(|bytes| to_text_lossy(&bytes));
    let mut response = Response::new(status, text.as_deref().unwrap_or_default());
    response.has_length = has_length;
    response.doubt = match text {
        Err(encoding) => Some(BodyDoubt::Undecodable(encoding)),
        // A compressed stream marks its own end.
        Ok(text) if has_length || !codings.is_empty() || !may_continue(&text) => None,
        Ok(_) => Some(BodyDoubt::MayBeCut),
    };
    response
}

/// Returns the comma-separated items of all headers called `name`, in lower case.
fn list(headers: &HeaderMap, name: &HeaderName) -> Vec<String> {
    let values = headers.get_all(name).iter().map(|it| String::from_utf8_lossy(it.as_bytes()));
    let text = values.collect::<Vec<_>>().join(",").to_ascii_lowercase();
    text.split(',').map(str::trim).filter(|it| !it.is_empty()).map(str::to_owned).collect()
}

/// Reverses a content or transfer `coding`. The error describes the encoding.
fn decompress(coding: &str, body: &[u8]) -> Result<Vec<u8>, String> {
    let decoded = match coding {
        "gzip" | "x-gzip" => read_all(MultiGzDecoder::new(body)),
        // Some servers omit the zlib wrapper (RFC 9110, section 8.4.1.2).
        "deflate" => {
            read_all(ZlibDecoder::new(body)).or_else(|_| read_all(DeflateDecoder::new(body)))
        }
        _ => return Err(format!("the coding {coding:?}")),
    };
    decoded.map_err(|error| format!("{coding}: {error}"))
}

fn read_all(decoder: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    match decoder.take(MAX_MESSAGE_BYTES as u64 + 1).read_to_end(&mut bytes)? {
        0..=MAX_MESSAGE_BYTES => Ok(bytes),
        _ => Err(io::Error::other(format!("longer than {} MiB", MAX_MESSAGE_BYTES >> 20))),
    }
}

/// Whether `text` is the start of a longer JSON value. `12` may be the start of `123`.
fn may_continue(text: &str) -> bool {
    match serde_json::from_str::<Json>(text) {
        Ok(_) => text.ends_with(|it: char| it.is_ascii_digit()),
        Err(error) => error.is_eof(),
    }
}

/// Whether the body of `response` may have been cut, but may also be all that the store meant to
/// send, such as a bare number. An unclosed list, object or string never is.
pub(super) fn is_ambiguous(response: &Response) -> bool {
    let is_unclosed = |text: &str| text.trim_start().starts_with(['[', '{', '"']);
    response.doubt == Some(BodyDoubt::MayBeCut) && !response.body.as_str().is_some_and(is_unclosed)
}

#[cfg(test)]
mod tests {
    use flate2::Compression;
    use flate2::read::{DeflateEncoder, GzEncoder, ZlibEncoder};
    use serde_json::json;

    use super::*;

    fn response(headers: &[(&'static str, &str)], body: &[u8]) -> Response {
        let header = |(name, value): &(&'static str, &str)| {
            (HeaderName::from_static(name), value.parse().unwrap())
        };
        decode(200, &headers.iter().map(header).collect(), body.to_vec())
    }

    fn gzip(bytes: &[u8]) -> Vec<u8> {
        read_all(GzEncoder::new(bytes, Compression::fast())).unwrap()
    }

    type HeaderList = Vec<(&'static str, &'static str)>;

    /// Returns `text` in each supported encoding, with the headers that announce it.
    fn encodings(text: &str) -> Vec<(HeaderList, Vec<u8>)> {
        let (bytes, level) = (text.as_bytes(), Compression::fast());
        let coded = |coding| vec![("content-encoding", coding)];
        vec![
            (vec![], bytes.to_vec()),
            (coded("identity"), bytes.to_vec()),
            (vec![("content-type", "text/plain; charset=ISO-8859-1")], bytes.to_vec()),
            (vec![], format!("\u{feff}{text}").into_bytes()),
            (coded("gzip"), gzip(bytes)),
            (coded("X-Gzip"), gzip(bytes)),
            (coded("gzip, gzip"), gzip(&gzip(bytes))),
            (vec![("transfer-encoding", "gzip")], gzip(bytes)),
            (coded("deflate"), read_all(ZlibEncoder::new(bytes, level)).unwrap()),
            (coded("deflate"), read_all(DeflateEncoder::new(bytes, level)).unwrap()),
        ]
    }

    #[test]
    fn supported_encodings_are_decoded() {
        for length in [("content-length", "1"), ("transfer-encoding", "chunked")] {
            for (mut headers, body) in encodings("12") {
                headers.push(length);
                let Response { body, doubt, has_length, .. } = response(&headers, &body);
                assert_eq!((body, doubt, has_length), (json!(12), None, true), "{headers:?}");
            }
        }
    }

    #[test]
    fn other_encodings_are_not_guessed() {
        let too_long = gzip(&[0; 1 << 20]).repeat(65);
        for (header, body) in [
            (("content-encoding", "br"), &b"12"[..]),
            (("content-encoding", "zstd"), b"12"),
            (("content-encoding", "gzip"), b"12"),
            (("content-encoding", "gzip"), &too_long),
            (("transfer-encoding", "compress, chunked"), b"12"),
        ] {
            let doubt = response(&[header, ("content-length", "2")], body).doubt;
            assert!(matches!(doubt, Some(BodyDoubt::Undecodable(_))), "{header:?}");
        }
    }

    #[test]
    fn a_response_without_a_length_that_is_cut_at_any_byte_is_not_another_value() {
        for text in ["123\n", "-1.5e10 ", "[1,23]", r#"{"v":12}"#, r#""ab""#, "null", "true"] {
            for (headers, body) in encodings(text) {
                let whole = response(&headers, &body);
                assert_eq!((&whole.doubt, whole.has_length), (&None, false), "{text} {headers:?}");
                for end in 0..body.len() {
                    let cut = response(&headers, &body[..end]);
                    let is_inside_mark = cut.text == "\u{fffd}";
                    assert!(
                        cut.doubt.is_some() || cut.body == whole.body || is_inside_mark,
                        "{headers:?} {cut:?}"
                    );
                }
            }
        }
        for text in ["123", "[1, 2", ""] {
            assert_eq!(response(&[], text.as_bytes()).doubt, Some(BodyDoubt::MayBeCut));
        }
        for text in ["[r, 3, 5, 6]", "[1, 2]]", "not JSON", "error 5"] {
            assert_eq!(response(&[], text.as_bytes()).doubt, None, "{text}");
        }
    }
}
