//! The sections of an encoded checkpoint.
//!
//! ```text
//! | tag u16 | length of the body u32 | CRC-32C of the body u32 | body in postcard's encoding |   little endian
//! ```
//! postcard stores fields by position, so a section whose type changes gets a new tag. The other sections stay as they
//! are.

use crate::codec;
use crate::entry::checked_bytes::crc32c;
use bytes::{Buf as _, BufMut as _};
use serde::Serialize;
use serde::de::DeserializeOwned;

const HEADER_BYTES: usize = 10;

#[derive(Debug, Clone, Copy)]
pub(crate) enum SectionTag {
    Head = 1,
    Ages = 2,
    Topics = 3,
    Producers = 4,
    Groups = 5,
    History = 6,
    Transactions = 7,
    Access = 8,
    /// From level 6 on.
    Creators = 9,
    /// From level 6 on.
    Quotas = 10,
    /// From level 7 on.
    Erasures = 11,
    /// From level 7 on.
    Tier = 12,
    /// From level 7 on.
    QueueSettings = 13,
    /// From level 8 on.
    Denials = 14,
}

/// Encodes `value` as a section, and appends it to `out`.
pub(crate) fn put(out: &mut Vec<u8>, tag: SectionTag, value: &impl Serialize) {
    let start = out.len();
    out.put_bytes(0, HEADER_BYTES);
    codec::append(out, value);

    let (mut header, body) = out[start..].split_at_mut(HEADER_BYTES);
    header.put_u16_le(tag as u16);
    header.put_u32_le(body.len().try_into().expect("the limits keep a section below 4 GiB"));
    header.put_u32_le(crc32c(body));
}

/// Decodes the section at the start of `bytes`, and moves past it. `None` if it has another tag, or is damaged.
pub(crate) fn take<T: Serialize + DeserializeOwned>(bytes: &mut &[u8], tag: SectionTag) -> Option<T> {
    let found = bytes.try_get_u16_le().ok()?;
    let length = bytes.try_get_u32_le().ok()? as usize;
    let crc = bytes.try_get_u32_le().ok()?;
    let body = bytes.split_off(..length)?;
    (found == tag as u16 && crc == crc32c(body)).then(|| codec::decode(body))?
}

/// Recomputes the checksums of all sections, so that bytes mutated by a fuzzer reach the decoder.
pub(crate) fn correct_checksums(mut bytes: &mut [u8]) {
    while let Some(header) = bytes.split_off_mut(..HEADER_BYTES)
        && let Some(body) = bytes.split_off_mut(..(&header[2..]).get_u32_le() as usize)
    {
        header[6..].copy_from_slice(&crc32c(body).to_le_bytes());
    }
}
