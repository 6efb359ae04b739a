//! The index of a partition's objects. Each object begins with links to itself and to all earlier ones. Old links cover
//! many objects each, so a lookup reads few heads.
//!
//! ```text
//! object: | version u8 | length of the links u32 | links in postcard's encoding | CRC-32C of all that u32 | frames |
//! ```

use crate::codec;
use crate::entry::crc32c;
use bytes::{Buf as _, BufMut as _};
use serde::{Deserialize, Serialize};

const VERSION: u8 = 1;

/// A head fits into this many bytes, unless its partition has more than a billion objects.
pub const HEAD_BYTES_MAX: usize = 16 << 10;

/// The level of a link that covers an unknown number of objects.
const MERGED_LEVEL: u8 = u8::MAX;

/// Identifies and describes one object of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectInfo {
    pub first_offset: u64,
    pub end_offset: u64,
    /// Keeps apart the names of objects that different leaders or clusters upload for the same offsets.
    pub random: [u8; 8],
    pub frame_bytes: u32,
    /// The sum of `frame_bytes` of this object and all its predecessors.
    pub uploaded_bytes: u64,
    /// The index and the append time of the entry that appended the last batch.
    pub last_index: u64,
    pub last_time_ms: u64,
}

/// Stands for the objects from the end of the previous link up to `last`, whose head has finer links to them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    pub last: ObjectInfo,
    /// 0 for a single object.
    pub level: u8,
    /// No record of these objects has a larger timestamp.
    pub timestamp_ms_max: u64,
}

impl Link {
    pub fn end_offset(&self) -> u64 {
        self.last.end_offset
    }

    pub fn is_single_object(&self) -> bool {
        self.level == 0
    }

    /// One link for all of these consecutive ones. `None` if there are none.
    pub fn merged(links: &[Link]) -> Option<Link> {
        let timestamp_ms_max = links.iter().map(|link| link.timestamp_ms_max).max()?;
        let last = *links.last()?;
        Some(if links.len() == 1 { last } else { Link { level: MERGED_LEVEL, timestamp_ms_max, ..last } })
    }

    pub(crate) fn are_in_order(links: &[Link]) -> bool {
        links.is_sorted_by(|a, b| a.end_offset() < b.end_offset())
    }
}

/// The beginning of an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectHead {
    /// The last one stands for the object itself.
    pub links: Vec<Link>,
}

impl ObjectHead {
    /// The head of the object `own`, which follows the objects of `earlier`. It leaves out those that are trimmed, and
    /// folds `fanout` links of one level into one of the next.
    ///
    /// The link to the predecessor is never folded, so this head can stand in for that of the predecessor.
    pub fn following(earlier: &[Link], own: Link, trim_point: u64, fanout: usize) -> ObjectHead {
        let mut links: Vec<Link> = earlier.iter().copied().filter(|link| link.end_offset() > trim_point).collect();
        let predecessor = links.pop();
        while let Some(start) = links.len().checked_sub(fanout)
            && links[start..].iter().all(|link| link.level == links[start].level)
        {
            let level = links[start].level.saturating_add(1);
            let folded = Link::merged(&links.split_off(start));
            links.extend(folded.map(|link| Link { level, ..link }));
        }
        links.extend(predecessor);
        links.push(own);
        ObjectHead { links }
    }

    pub fn encode(&self) -> Vec<u8> {
        let links = codec::encode(&self.links);
        let mut out = vec![VERSION];
        out.put_u32_le(links.len() as u32);
        out.extend(links);
        out.put_u32_le(crc32c(&out));
        out
    }

    /// Decodes the head at the start of `bytes`, and returns it with its length. `None` if it is damaged, or belongs to
    /// another object than `expected`.
    pub fn decode(bytes: &[u8], expected: &ObjectInfo) -> Option<(ObjectHead, usize)> {
        let mut rest = bytes.strip_prefix(&[VERSION])?;
        let links_length = rest.try_get_u32_le().ok()? as usize;
        let encoded_links = rest.split_off(..links_length)?;
        let covered = &bytes[..bytes.len() - rest.len()];
        if rest.try_get_u32_le().ok()? != crc32c(covered) {
            return None;
        }

        let links: Vec<Link> = codec::decode(encoded_links)?;
        let is_expected = links.last().is_some_and(|own| own.is_single_object() && own.last == *expected);
        (is_expected && Link::are_in_order(&links)).then(|| (ObjectHead { links }, bytes.len() - rest.len()))
    }
}
