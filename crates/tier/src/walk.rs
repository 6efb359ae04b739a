//! [`Walk`]: visits the objects of a partition in order, and reads only the heads of the links that its caller wants.

use crate::error::TierError;
use crate::objects::PartitionObjects;
use seedlog_state::tier::{Link, ObjectInfo};
use std::ops::Range;

pub struct Walk<'a> {
    objects: &'a PartitionObjects,
    /// The next link is the last one.
    pending: Vec<Link>,
    position: u64,
}

/// The offsets of a link that a walk does not divide further: it has a single object, or the finer links are lost.
pub struct Stretch {
    pub offsets: Range<u64>,
    pub link: Link,
}

impl Stretch {
    pub fn object(&self) -> Option<ObjectInfo> {
        self.link.is_single_object().then_some(self.link.last)
    }

    /// The offsets that lead to no object. Usually there are none.
    pub fn lost_offsets(&self) -> Range<u64> {
        self.offsets.start..self.object().map_or(self.offsets.end, |object| object.first_offset)
    }
}

impl<'a> Walk<'a> {
    pub(crate) fn new(objects: &'a PartitionObjects, links: &[Link], from_offset: u64) -> Walk<'a> {
        Walk { objects, pending: links.iter().rev().copied().collect(), position: from_offset }
    }

    /// The offset after all that the walk has returned or skipped.
    pub fn position(&self) -> u64 {
        self.position
    }

    /// The next stretch whose link `is_wanted`. A link must be wanted if one of its objects is.
    pub async fn next(&mut self, is_wanted: impl Fn(&Link) -> bool) -> Result<Option<Stretch>, TierError> {
        while let Some(link) = self.pending.pop() {
            let offsets = self.position..link.end_offset();
            if offsets.is_empty() || !is_wanted(&link) {
                self.position = self.position.max(offsets.end);
            } else if !link.is_single_object()
                && let Some(finer) = self.finer_links(link.last).await?
            {
                self.pending.extend(finer.into_iter().rev());
            } else {
                self.position = offsets.end;
                return Ok(Some(Stretch { offsets, link }));
            }
        }
        Ok(None)
    }

    /// The links in the head of `object`, or the equivalent ones of its successor. `None` if both are lost.
    async fn finer_links(&self, object: ObjectInfo) -> Result<Option<Vec<Link>>, TierError> {
        if let Some(head) = self.objects.head(object).await? {
            return Ok(Some(head.links.clone()));
        }

        let mut links = self.objects.links.clone();
        while let Some(next) = links.iter().copied().find(|link| link.end_offset() > object.end_offset)
            && let Some(head) = self.objects.head(next.last).await?
        {
            links.clone_from(&head.links);
            if next.is_single_object() {
                links.pop();
                let follows = links.last().is_some_and(|link| link.is_single_object() && link.last == object);
                return Ok(follows.then_some(links));
            }
        }
        Ok(None)
    }
}
