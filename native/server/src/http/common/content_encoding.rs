//! Decompresses request bodies according to `Content-Encoding`. Values are stored decompressed.

use std::io::Read;

use bytes::Bytes;
use flate2::read::{MultiGzDecoder, ZlibDecoder};
use hyper::HeaderMap;
use hyper::header::CONTENT_ENCODING;

use super::error::ApiError;

/// A supported compression format.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Encoding {
    Gzip,
    Deflate,
}

impl Encoding {
    /// Returns the encoding of a request, or `None` if its body is not compressed.
    pub(crate) fn of(headers: &HeaderMap) -> Result<Option<Self>, ApiError> {
        let named = headers.get_all(CONTENT_ENCODING).iter().map(|value| value.to_str().unwrap_or("?"));
        let names = named.flat_map(|list| list.split(',')).map(str::trim);
        let is_plain = |name: &&str| name.is_empty() || name.eq_ignore_ascii_case("identity");
        match names.filter(|name| !is_plain(name)).collect::<Vec<_>>()[..] {
            [] => Ok(None),
            [name] if ["gzip", "x-gzip"].iter().any(|known| name.eq_ignore_ascii_case(known)) => Ok(Some(Self::Gzip)),
            [name] if name.eq_ignore_ascii_case("deflate") => Ok(Some(Self::Deflate)),
            ref names => Err(ApiError::unsupported(format!(
                "Content-Encoding: {} is not supported: use gzip, deflate or no encoding",
                names.join(", ")
            ))),
        }
    }

    /// Decompresses a body, or returns `None` if its content exceeds `bytes_max`.
    pub(crate) fn unpack(self, bytes: &[u8], bytes_max: usize) -> Result<Option<Bytes>, ApiError> {
        match self {
            Self::Gzip => read(MultiGzDecoder::new(bytes), "gzip", bytes_max),
            Self::Deflate => read(ZlibDecoder::new(bytes), "deflate", bytes_max),
        }
    }
}

fn read(packed: impl Read, name: &str, bytes_max: usize) -> Result<Option<Bytes>, ApiError> {
    let (mut content, limit) = (Vec::new(), u64::try_from(bytes_max).unwrap_or(u64::MAX));
    packed.take(limit.saturating_add(1)).read_to_end(&mut content).map_err(|error| {
        ApiError::invalid(format!("the body is not valid {name}, despite its Content-Encoding: {error}"))
    })?;
    Ok((content.len() <= bytes_max).then(|| content.into()))
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use axum::response::IntoResponse as _;
    use flate2::Compression;
    use flate2::write::{GzEncoder, ZlibEncoder};

    use super::*;

    fn gzipped(content: &[u8]) -> Vec<u8> {
        let mut packer = GzEncoder::new(Vec::new(), Compression::fast());
        packer.write_all(content).and_then(|()| packer.finish()).expect("writing to memory")
    }

    fn unpacked(headers: &HeaderMap, bytes: &[u8], bytes_max: usize) -> Result<Option<Option<Bytes>>, ApiError> {
        Encoding::of(headers)?.map(|encoding| encoding.unpack(bytes, bytes_max)).transpose()
    }

    fn named(encoding: &str) -> HeaderMap {
        [(CONTENT_ENCODING, encoding.parse().expect("a header"))].into_iter().collect()
    }

    #[test]
    fn a_compressed_body_is_decompressed() {
        let mut deflated = ZlibEncoder::new(Vec::new(), Compression::fast());
        deflated.write_all(b"hello").expect("writing to memory");
        let deflated = deflated.finish().expect("writing to memory");
        let two_parts = [gzipped(b"hel"), gzipped(b"lo")].concat();
        for (encoding, body) in [("gzip", gzipped(b"hello")), ("X-GZIP, identity", two_parts), ("deflate", deflated)] {
            let content = unpacked(&named(encoding), &body, 5).expect("understood");
            assert_eq!(content, Some(Some("hello".into())), "{encoding}");
        }
        for headers in [HeaderMap::new(), named("identity"), named("")] {
            assert_eq!(unpacked(&headers, b"hello", 5).expect("understood"), None);
        }
    }

    #[test]
    fn a_decompression_bomb_stops_at_the_limit() {
        let bomb = gzipped(&vec![0; 1_000_000]);
        assert!(bomb.len() < 10_000);
        assert_eq!(unpacked(&named("gzip"), &bomb, 999_999).expect("understood"), Some(None));
    }

    #[test]
    fn unsupported_encodings_and_invalid_bodies_are_rejected() {
        for (encoding, body, status) in [("br", &b"x"[..], 415), ("gzip, gzip", b"x", 415), ("gzip", b"hello", 400)] {
            let refused = unpacked(&named(encoding), body, 5).expect_err("refused").into_response();
            assert_eq!(refused.status(), status, "{encoding}");
        }
    }
}
