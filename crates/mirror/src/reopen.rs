//! Abandons cutovers: removes the suffix that marks a copy as closing, so that mirrors continue to copy.
//!
//! This is safe at any time. It changes the claim number, so a cutover that is still alive can no longer release the
//! copy.

use crate::pair::{TopicPair, closing_suffix_of, origin_of};
use crate::{EventCallback, Mirror, MirrorError, MirrorEvent, Side};
use seedlog_api::v1::{Topic, TopicChange};
use std::collections::{BTreeMap, BTreeSet};

/// What a mirror has seen of the cutovers that hold its copies.
#[derive(Default)]
pub(crate) struct ObservedCutovers {
    /// The ends of each source topic when its copy was first seen with this `mirror_of`.
    source_ends: BTreeMap<String, Vec<u64>>,
    /// The suffixes of the cutovers during which the source has been written.
    overtaken: BTreeSet<String>,
}

impl Mirror {
    pub(crate) async fn reopen(&self, copy: &Topic) -> Result<(), MirrorError> {
        let change = TopicChange {
            mirror_of: Some(origin_of(&copy.mirror_of).to_owned()),
            mirror_conditions: Some(self.conditions(copy)),
            ..TopicChange::default()
        };
        let client = self.destination.cluster.topic(&copy.name).topic_id(copy.id);
        client.set_topic(change).await.map(drop).map_err(MirrorError::from_call(Side::Destination))
    }

    /// Takes all copies back from a cutover if the source of one of them has been written since. Such a cutover must
    /// not succeed, and may be dead.
    pub(crate) async fn abandon_overtaken_cutovers(
        &self,
        observed: &mut ObservedCutovers,
        pairs: &[TopicPair],
        report: EventCallback<'_>,
    ) -> Result<(), MirrorError> {
        let mut closing = Vec::new();
        let available = pairs.iter().filter(|pair| pair.source.check_available().is_ok());
        for pair in available.filter(|pair| pair.is_closing() && pair.check_fence(self.options.fencing_token).is_ok()) {
            let copy = pair.existing_copy();
            let ends = pair.source.ends();
            if *observed.source_ends.entry(copy.mirror_of.clone()).or_insert_with(|| ends.clone()) != ends {
                observed.overtaken.insert(closing_suffix_of(&copy.mirror_of).to_owned());
            }
            closing.push(copy);
        }
        if closing.is_empty() {
            *observed = ObservedCutovers::default();
        }

        closing.retain(|copy| observed.overtaken.contains(closing_suffix_of(&copy.mirror_of)));
        if !closing.is_empty() {
            self.for_each_concurrent(&closing, |copy| self.reopen(copy)).await?;
            report(MirrorEvent::CutoverAbandoned);
        }
        Ok(())
    }
}
