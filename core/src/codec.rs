//! Encoding of messages and rows: postcard, into a preallocated buffer.

use alloc::string::String;
use alloc::vec::Vec;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use postcard::ser_flavors::Flavor;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Initial buffer capacity, enough for most messages and rows.
pub(crate) const USUAL_BYTES: usize = 256;
/// The longest encoding of a 64-bit number.
const VARINT_BYTES_MAX: usize = 10;

/// The output buffer, as a postcard flavour.
struct Buffer(Vec<u8>);

impl Flavor for Buffer {
    type Output = Vec<u8>;

    #[inline]
    fn try_push(&mut self, byte: u8) -> postcard::Result<()> {
        self.0.push(byte);
        Ok(())
    }

    #[inline]
    fn try_extend(&mut self, bytes: &[u8]) -> postcard::Result<()> {
        if bytes.len() <= VARINT_BYTES_MAX {
            // A number was just written byte by byte, and `memcpy` would stall on reading it as a word.
            for byte in bytes {
                self.0.push(*byte);
            }
            return Ok(());
        }
        if bytes.len() > USUAL_BYTES {
            // Reserve extra space, so that the fields after a large value do not cause it to be copied again.
            self.0.reserve(bytes.len() + USUAL_BYTES);
        }
        self.0.extend_from_slice(bytes);
        Ok(())
    }

    fn finalize(self) -> postcard::Result<Vec<u8>> {
        Ok(self.0)
    }
}

/// Encodes a message or a row.
///
/// # Panics
/// Panics if the value cannot be serialised, which is not the case for any type that this crate sends or stores.
pub fn encode(value: &impl Serialize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(USUAL_BYTES);
    append(value, &mut bytes);
    bytes
}

/// Appends an encoded message or row to `bytes`.
pub(crate) fn append(value: &impl Serialize, bytes: &mut Vec<u8>) {
    let buffer = Buffer(core::mem::take(bytes));
    *bytes = postcard::serialize_with_flavor(value, buffer).expect("messages and rows are serialisable");
}

/// Encodes a value as URL-safe text.
pub(crate) fn pack(value: &impl Serialize) -> String {
    URL_SAFE_NO_PAD.encode(encode(value))
}

/// Reverses [`pack`]. Returns `None` if the text is malformed.
pub(crate) fn unpack<T: DeserializeOwned>(text: &str) -> Option<T> {
    postcard::from_bytes(&URL_SAFE_NO_PAD.decode(text).ok()?).ok()
}
