//! [`LazyCheckpoint`]: a checkpoint that is passed on more often than it is used.
//!
//! A purge copies a checkpoint from one file to another, and keeps it as the snapshot for lagging followers. Decoding
//! and encoding it for that would cost several times as much as writing a whole segment.

use super::sections::{self, SectionTag};
use super::{Checkpoint, HeadSection, PREFIX_BYTES};
use crate::topics::Topics;
use crate::{FeatureLevel, State};
use bytes::Bytes;
use std::sync::Arc;

/// A checkpoint of which only the topics need to be decoded. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct LazyCheckpoint {
    /// The whole checkpoint, unless `encoded` is set.
    outline: Arc<Checkpoint>,
    encoded: Option<Bytes>,
}

impl From<Checkpoint> for LazyCheckpoint {
    fn from(checkpoint: Checkpoint) -> LazyCheckpoint {
        LazyCheckpoint { outline: checkpoint.into(), encoded: None }
    }
}

impl PartialEq for LazyCheckpoint {
    fn eq(&self, other: &LazyCheckpoint) -> bool {
        self.encode() == other.encode()
    }
}

impl Eq for LazyCheckpoint {}

impl LazyCheckpoint {
    /// Keeps bytes that this node has encoded, and whose checksum the caller has verified. `None` if their level is not
    /// supported, or their first sections do not decode.
    pub fn from_verified(encoded: Bytes) -> Option<LazyCheckpoint> {
        let level = Checkpoint::level(&encoded).filter(|level| *level <= FeatureLevel::SUPPORTED)?;
        let mut rest = &encoded[PREFIX_BYTES..];
        let HeadSection { last, membership, membership_id, .. } = sections::take(&mut rest, SectionTag::Head)?;
        let ages = sections::take(&mut rest, SectionTag::Ages)?;
        let topics = sections::take::<Topics>(&mut rest, SectionTag::Topics)?.with_derived().into();

        let state = State { level, ages, topics, ..State::default() };
        let outline = Checkpoint { last, membership: membership.into(), membership_id, state };
        Some(LazyCheckpoint { outline: outline.into(), encoded: Some(encoded) })
    }

    /// The checkpoint's last entry, membership, feature level, ages and topics. Evictions and the rest of its state
    /// may be missing.
    pub fn outline(&self) -> &Checkpoint {
        &self.outline
    }

    /// Index of the next entry to apply.
    pub fn next_index(&self) -> u64 {
        self.outline.next_index()
    }

    /// As [`Checkpoint::encode`].
    pub fn encode(&self) -> Bytes {
        self.encoded.clone().unwrap_or_else(|| self.outline.encode())
    }

    /// The whole checkpoint. This is slow for a large state, so the writer must not wait for it.
    ///
    /// # Panics
    /// If the bytes given to [`LazyCheckpoint::from_verified`] did not come from [`Checkpoint::encode`].
    pub fn decode(&self) -> Checkpoint {
        match &self.encoded {
            Some(encoded) => Checkpoint::decode(encoded).expect("this node has encoded these bytes"),
            None => Checkpoint::clone(&self.outline),
        }
    }
}
