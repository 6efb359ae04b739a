//! Keeps the failure of one topic from stopping the whole mirror. Each round (`run.rs`) collects the topics that fail,
//! skips them from then on, and publishes them in the mirror's progress at its end.

use crate::pair::TopicPair;
use crate::source::SourceKind;
use crate::{Mirror, MirrorError, MirrorEvent};
use seedlog_api::ApiError;
use seedlog_client::Error;
use std::collections::BTreeMap;
use std::mem::discriminant;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The topics that a mirror cannot copy, with the first error of each.
pub type FailedTopics = BTreeMap<String, MirrorError>;

/// The topics that the rest of a round leaves out.
#[derive(Default)]
pub(crate) struct RoundFailures(Mutex<FailedTopics>);

impl RoundFailures {
    pub fn starting_with(failed: FailedTopics) -> RoundFailures {
        RoundFailures(Mutex::new(failed))
    }

    pub fn topics(&self) -> MutexGuard<'_, FailedTopics> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn contains(&self, topic: &str) -> bool {
        self.topics().contains_key(topic)
    }

    pub fn add(&self, topic: &str, error: MirrorError) {
        self.topics().entry(topic.to_owned()).or_insert(error);
    }
}

impl Mirror {
    /// Adds an error that concerns only the topic of `pair` to `failures`, and returns any other error.
    pub(crate) fn isolate_failure(
        &self,
        failures: &RoundFailures,
        pair: &TopicPair,
        error: MirrorError,
    ) -> Result<(), MirrorError> {
        let concerns_only_this_topic = match &error {
            // If a seedlog source has lost records that it once had, any other topic may have lost some unnoticed.
            MirrorError::SourceIsShorter { .. } | MirrorError::Diverged { .. } => {
                pair.foreign_copy().is_some() || self.source.kind() == SourceKind::Kafka
            }
            // The cause may be a damaged batch, which can stay unreadable for a long time.
            MirrorError::Call { error: Error::Server(ApiError::Internal { .. }), .. } => !self.options.ends_at_end,
            error => !error.is_transient() && !error.stops_the_mirror(),
        };
        if !concerns_only_this_topic {
            return Err(error);
        }
        failures.add(&pair.source.name, error);
        Ok(())
    }

    /// Stores the failed topics in the mirror's progress, and reports the changes as events. A topic counts as
    /// recovered only if the round `is_complete`, because an interrupted round may not have tried it.
    pub(crate) fn publish_failures(
        &self,
        failures: &RoundFailures,
        is_complete: bool,
        report: &mut dyn FnMut(MirrorEvent),
    ) {
        let mut failed = failures.topics().clone();
        let before = self.progress().failed_topics;
        for (topic, error) in &failed {
            if before.get(topic).map(discriminant) != Some(discriminant(error)) {
                report(MirrorEvent::TopicFailed { topic: topic.clone(), error: error.clone() });
            }
        }

        for (topic, error) in before {
            if !is_complete {
                failed.entry(topic).or_insert(error);
            } else if !failed.contains_key(&topic) {
                report(MirrorEvent::TopicRecovered { topic });
            }
        }
        self.progress.lock().failed_topics = failed;
    }
}
