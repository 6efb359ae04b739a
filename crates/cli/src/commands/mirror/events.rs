//! Logs the events of a mirror.

use super::hints::with_hint;
use crate::output::counted;
use seedlog_mirror::{MirrorError, MirrorEvent, MirrorStatus, PartitionStatus};
use seedlog_runtime::clock::{self, Instant};
use std::collections::BTreeSet;
use std::time::Duration;

/// A recurring warning is not logged again within this time.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Default)]
pub struct EventLog {
    is_announced: bool,
    last_trouble: Option<(MirrorError, Instant)>,
    held_back_at: Option<Instant>,
    offsets_failed_at: Option<Instant>,
    /// The topics that a cutover has taken from this mirror.
    closing_topics: BTreeSet<String>,
    /// The groups whose offsets were not copied at some time.
    pub refused_groups: BTreeSet<String>,
}

impl EventLog {
    pub fn log(&mut self, event: MirrorEvent) {
        match event {
            MirrorEvent::Began(status) => self.announce(&status),
            MirrorEvent::HeldBack(PartitionStatus { topic, partition, source, .. }) => {
                if is_due(&mut self.held_back_at) {
                    tracing::warn!(
                        topic,
                        partition,
                        "waiting for an open transaction at offset {} of the source",
                        source.end
                    );
                }
            }
            MirrorEvent::Skipped { topic, partition, trimmed, is_routine } => {
                let message = format!("skipping offsets {trimmed:?}: the source deleted them before they were copied");
                if is_routine {
                    tracing::debug!(topic, partition, "{message}");
                } else {
                    tracing::warn!(topic, partition, "{message}");
                }
            }
            MirrorEvent::SourceDeleted { topic } => {
                tracing::warn!("the source no longer lists the topic {topic:?}; the destination keeps its copy");
            }
            MirrorEvent::Released { topic } => {
                tracing::info!(topic, "skipping this topic: its copy is writable, and has the source's last records")
            }
            MirrorEvent::Verifying => tracing::info!("verifying the copy, and that the source stays idle"),
            MirrorEvent::CutoverAbandoned => {
                tracing::warn!("abandoned a cutover, because the source is still being written")
            }
            MirrorEvent::OffsetsRefused { group, error } => {
                tracing::warn!(group, "cannot copy the committed offsets: {error}");
                self.refused_groups.insert(group);
            }
            MirrorEvent::OffsetsFailed { error } => {
                if is_due(&mut self.offsets_failed_at) {
                    tracing::warn!("cannot copy the group offsets: {error}");
                }
            }
            MirrorEvent::TopicFailed { topic, error: MirrorError::Closing { .. } } => {
                tracing::info!(topic, "pausing this topic during its cutover; --abandon-cutover ends the pause");
                self.closing_topics.insert(topic);
            }
            MirrorEvent::TopicFailed { topic, error } => {
                tracing::error!(topic, "cannot copy this topic, so group offsets are held back: {}", with_hint(&error));
                self.closing_topics.remove(&topic);
            }
            MirrorEvent::TopicRecovered { topic } => {
                if !self.closing_topics.remove(&topic) {
                    tracing::info!(topic, "this topic no longer fails");
                }
            }
            MirrorEvent::Trouble { error } => self.warn_of_trouble(error),
        }
    }

    fn announce(&mut self, status: &MirrorStatus) {
        if !self.is_announced {
            self.is_announced = true;
            let MirrorStatus { source_id, destination_id, partitions, .. } = status;
            let partitions = counted(partitions.len() as u64, "partition");
            tracing::info!("mirroring {partitions} of {source_id} into {destination_id}, lag {}", status.lag());
        }
    }

    fn warn_of_trouble(&mut self, error: MirrorError) {
        let is_known = |(known, at): &(MirrorError, Instant)| *known == error && at.elapsed() < WARNING_INTERVAL;
        if !self.last_trouble.as_ref().is_some_and(is_known) {
            tracing::warn!("{error}; trying again");
            self.last_trouble = Some((error, clock::now()));
            self.is_announced = false;
        }
    }
}

/// Whether a warning that was last logged at `logged_at` is to be logged now. If so, updates the time.
fn is_due(logged_at: &mut Option<Instant>) -> bool {
    let is_due = logged_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL);
    if is_due {
        *logged_at = Some(clock::now());
    }
    is_due
}
