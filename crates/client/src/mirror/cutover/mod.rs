//! The end of a copy: proves that it is complete, and makes it writable.
//!
//! 1. The source must be idle: no open transaction, and no member in a group that reads the topics.
//! 2. The topics are marked as *closing*, with a random suffix in `mirror_of`. This changes their claim number, so the
//!    destination refuses the delayed requests of other mirrors, which could rewind a group. These mirrors skip the
//!    topics from then on.
//! 3. The remaining records and offsets are copied.
//! 4. The ends, the last records, the keys of compacted topics and the group offsets of both sides are compared.
//! 5. The source must be unchanged since step 1, at least ten seconds later.
//! 6. `mirror_of` is cleared, on condition that the copy has not changed since step 4.
//!
//! A failure removes the suffix again. After a crash, another cutover takes the topics over.

mod activity;
mod keys;
mod verify;

use super::claim::end_offset_sum;
use super::pair::{CLOSING_MARK, origin_of};
use super::{Mirror, MirrorError, MirrorEvent, Progress, Side};
use crate::cluster::{BACKOFF_MIN, next_backoff};
use rand::RngExt as _;
use seedlog_api::v1::{ConfigChange, MirrorConditions, Topic, TopicChange};
use seedlog_runtime::clock;
use std::time::Duration;

/// How long the source must stay unchanged.
const IDLE_TIME: Duration = Duration::from_secs(10);
/// How long a step is repeated after transient errors, such as those of a leader change.
const RETRY_TIME: Duration = Duration::from_secs(30);

/// Makes the copies of a mirror's topics writable: see the [module](self). Call [`Cutover::verify`], and then
/// [`Cutover::release`]. If either fails or is cancelled, call [`Cutover::abort`].
#[derive(Debug)]
pub struct Cutover {
    mirror: Mirror,
}

/// The result of a successful verification.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct CutoverReport {
    pub topics: Vec<VerifiedTopic>,
    /// The topics that an earlier cutover has released, and to which the source has added nothing since.
    pub released_earlier: Vec<String>,
    /// The copies of topics that the source has deleted. They stay read-only.
    pub deleted_at_source: Vec<String>,
    /// The groups that have offsets in the selected topics.
    pub groups: Vec<String>,
    /// Those that keep the later offsets which their consumers have committed at the destination.
    pub groups_ahead: Vec<String>,
}

/// A complete copy.
#[derive(Debug, Clone, PartialEq)]
pub struct VerifiedTopic {
    /// As it was verified. Its partitions end where those of the source end.
    pub copy: Topic,
    /// The settings that the copy gets when it is released.
    retention: Vec<ConfigChange>,
}

impl Cutover {
    pub fn new(mut mirror: Mirror) -> Cutover {
        let random: u32 = seedlog_runtime::rng("cutover").random();
        mirror.closing_suffix = format!("{CLOSING_MARK}{random:08x}");
        mirror.options.ends_at_end = true;
        Cutover { mirror }
    }

    pub fn progress(&self) -> Progress {
        self.mirror.progress()
    }

    /// Takes the topics from all other mirrors, copies the rest, and proves that nothing is missing. This takes at least
    /// ten seconds.
    ///
    /// # Errors
    /// [`MirrorError::CutoverRefused`] with the first obstacle, and the errors of [`Mirror::run`].
    pub async fn verify(&self, mut report: impl FnMut(MirrorEvent) + Send) -> Result<CutoverReport, MirrorError> {
        let mirror = &self.mirror;
        let before = retry(|| mirror.idle_source()).await?;
        let idle_until = clock::now() + IDLE_TIME;

        mirror.run(&mut report).await?;
        report(MirrorEvent::Verifying);
        let verified = retry(|| mirror.verify_copies(&before)).await;

        // A source that is still in use explains a difference best.
        if verified.is_ok() {
            clock::sleep_until(idle_until).await;
        }
        let after = retry(|| mirror.idle_source()).await?;
        before.check_unchanged(&after)?;
        verified
    }

    /// Makes the verified copies writable.
    ///
    /// # Errors
    /// If a copy has changed since it was verified, or the destination fails. Some topics may be writable then. Another
    /// cutover releases the others.
    pub async fn release(&self, report: &CutoverReport) -> Result<(), MirrorError> {
        self.mirror.for_each_concurrent(&report.topics, |topic| retry(|| self.release_topic(topic))).await
    }

    async fn release_topic(&self, VerifiedTopic { copy, retention }: &VerifiedTopic) -> Result<(), MirrorError> {
        let conditions =
            MirrorConditions { end_offset_sum: Some(end_offset_sum(copy)), ..self.mirror.conditions(copy) };
        let change = TopicChange {
            mirror_of: Some(String::new()),
            configs: retention.clone(),
            mirror_conditions: Some(conditions),
            ..TopicChange::default()
        };
        let client = self.mirror.destination.cluster.topic(&copy.name).topic_id(copy.id);
        let Err(error) = client.set_topic(change).await else { return Ok(()) };

        // This attempt or an earlier one may have succeeded without a response.
        let current = client.info().await.map_err(MirrorError::from_call(Side::Destination))?;
        if current.mirror_of.is_empty() {
            Ok(())
        } else if current.mirror_claim != copy.mirror_claim {
            Err(MirrorError::Closing { topic: copy.name.clone() })
        } else {
            Err(MirrorError::from_call(Side::Destination)(error))
        }
    }

    /// Returns the topics that are not released yet to the other mirrors.
    ///
    /// # Errors
    /// If the destination fails. The topics then stay closed until the next cutover.
    pub async fn abort(&self) -> Result<(), MirrorError> {
        retry(|| self.reopen_topics()).await
    }

    async fn reopen_topics(&self) -> Result<(), MirrorError> {
        let mirror = &self.mirror;
        let mut closing = mirror.destination.list_topics().await?.topics;
        closing.retain(|copy| copy.mirror_of.ends_with(&mirror.closing_suffix));
        mirror.for_each_concurrent(&closing, |copy| self.reopen_topic(copy)).await
    }

    async fn reopen_topic(&self, copy: &Topic) -> Result<(), MirrorError> {
        let change = TopicChange {
            mirror_of: Some(origin_of(&copy.mirror_of).to_owned()),
            mirror_conditions: Some(self.mirror.conditions(copy)),
            ..TopicChange::default()
        };
        let client = self.mirror.destination.cluster.topic(&copy.name).topic_id(copy.id);
        client.set_topic(change).await.map(drop).map_err(MirrorError::from_call(Side::Destination))
    }
}

async fn retry<T, F>(attempt: impl Fn() -> F) -> Result<T, MirrorError>
where
    F: Future<Output = Result<T, MirrorError>>,
{
    let mut pause = BACKOFF_MIN;
    let mut first_failed_at = None;
    loop {
        match attempt().await {
            Err(error)
                if error.is_transient() && first_failed_at.get_or_insert(clock::now()).elapsed() < RETRY_TIME =>
            {
                clock::sleep(next_backoff(&mut pause)).await;
            }
            ended => return ended,
        }
    }
}
