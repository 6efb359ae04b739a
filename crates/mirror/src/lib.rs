//! A mirror copies the topics of one cluster, the source, into another, the destination: continuously, in order, and
//! each record once.
//!
//! A copied record keeps its partition and its offset. So the end of a partition at the destination is the mirror's
//! position, and the mirror stores nothing that a crash could lose. Two mirrors of the same source slow each other down
//! but do no harm. Batches stay whole and compressed. Only the term and the append time are those of the destination.
//! The mirror also copies the committed offsets of consumer groups, about once a second.
//!
//! If one topic cannot be copied, the others continue, but no group offsets are copied until it recovers or is
//! excluded.
//!
//! The source is a seedlog cluster, or Apache Kafka ([`kafka`]). A [`Cutover`] verifies copies and makes them writable.
//! They are then *released*, and mirrors skip them.

mod claim;
mod compare;
mod copy;
mod cutover;
mod error;
mod failures;
mod goals;
pub mod kafka;
mod offsets;
mod pair;
mod piece;
mod rate;
mod reader;
mod reopen;
mod run;
mod seedlog_source;
pub mod source;
mod status;

pub use cutover::{Cutover, CutoverReport, VerifiedTopic};
pub use error::{CutoverObstacle, MirrorError, Side};
pub use failures::FailedTopics;
pub use pair::PartitionStatus;
pub use piece::BATCH_BYTES_MAX;
pub use source::Source;
pub use status::MirrorStatus;

use compare::Comparisons;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use rate::RateLimit;
use seedlog_client::{Bookmarks, Cluster, Error};
use seedlog_runtime::Mutex;
use seedlog_runtime::clock::Instant;
use seedlog_source::SeedlogSource;
use std::num::NonZeroU64;
use std::ops::Range;
use std::time::Duration;
use wildmatch::WildMatch;

/// Options of a [`Mirror`].
#[derive(Debug, Clone)]
pub struct MirrorOptions {
    /// The topics to copy. Empty: all that the caller may use, also future ones.
    pub topics: Vec<String>,
    /// Patterns of the topics to leave out. In a pattern, `*` stands for any text and `?` for one character.
    pub exclude: Vec<String>,
    /// Patterns of the topics in which to skip records that the source deleted before they were copied. This
    /// **deletes** the older records of that partition at the destination. Any other topic with such a gap fails.
    pub skip_trimmed: Vec<String>,
    /// End when all records are copied that the source had at the start. A compacted partition is copied until a read
    /// reaches its current end, because later records may have replaced some of them.
    pub ends_at_end: bool,
    /// Change a topic of the destination, or its committed offsets, only if its fencing token is not higher: see
    /// [`Conditions::fencing_token`](seedlog_client::Conditions::fencing_token).
    pub fencing_token: Option<u64>,
    /// About how much memory the records in flight may take, if no batch has more than 1 MiB. A cutover may take as
    /// much for the keys that it compares.
    pub buffer_bytes_max: usize,
    /// The most bytes of batches to copy in a second, as they are stored.
    pub bytes_per_second_max: Option<NonZeroU64>,
    /// How long a mirror without lag waits before it asks both clusters for their topics again.
    pub poll_interval: Duration,
}

impl Default for MirrorOptions {
    fn default() -> MirrorOptions {
        MirrorOptions {
            topics: Vec::new(),
            exclude: Vec::new(),
            skip_trimmed: Vec::new(),
            ends_at_end: false,
            fencing_token: None,
            buffer_bytes_max: 32 << 20,
            bytes_per_second_max: None,
            poll_interval: Duration::from_millis(200),
        }
    }
}

impl MirrorOptions {
    /// Whether [`MirrorOptions::skip_trimmed`] covers the topic.
    pub fn skips_trimmed(&self, topic: &str) -> bool {
        matches_any(&self.skip_trimmed, topic)
    }

    /// Whether the topic is to be copied.
    pub fn selects(&self, topic: &str) -> bool {
        let is_named = self.topics.is_empty() || self.topics.iter().any(|name| name == topic);
        is_named && !matches_any(&self.exclude, topic)
    }
}

fn matches_any(patterns: &[String], topic: &str) -> bool {
    patterns.iter().any(|pattern| WildMatch::new(pattern).matches(topic))
}

/// The progress of a mirror.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Progress {
    /// The number of records that the destination has acknowledged to this mirror.
    pub copied: u64,
    /// The size of their batches.
    pub copied_bytes: u64,
    /// The number of offsets that are still to be copied, as last seen. `None`: not known yet, or the last round
    /// failed.
    pub lag: Option<u64>,
    /// The topics that cannot be copied at present. While there are any, no group offsets are copied.
    pub failed_topics: FailedTopics,
    /// When the most recently copied group offsets were read from the source.
    pub offsets_read_at: Option<Instant>,
    /// The number of groups whose offsets the destination refused in that copy.
    pub refused_groups: u64,
}

/// An event of a running mirror.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MirrorEvent {
    /// The mirror starts or continues to copy.
    Began(MirrorStatus),
    /// With [`MirrorOptions::ends_at_end`], the mirror is waiting for an open transaction at the source, because
    /// acknowledged records may follow it.
    HeldBack(PartitionStatus),
    /// The source deleted these offsets before they were copied, and the mirror skips them. This `is_routine` if no
    /// consumer can miss them, as at the beginning of a new copy.
    Skipped { topic: String, partition: u32, trimmed: Range<u64>, is_routine: bool },
    /// The copy of this topic is writable and has the last records of the source, so the mirror skips it.
    Released { topic: String },
    /// A cutover has copied the remaining records, and now verifies the copy.
    Verifying,
    /// The source was written during the cutover of another process, so this mirror has taken the topics back.
    CutoverAbandoned,
    /// The source no longer lists this topic. The destination keeps its copy.
    SourceDeleted { topic: String },
    /// The destination does not take the committed offsets of this group. The mirror continues, and tries them again.
    OffsetsRefused { group: String, error: Error },
    /// No group offsets could be copied. The records continue.
    OffsetsFailed { error: MirrorError },
    /// This topic cannot be copied. The mirror continues with the others, and tries it again every few seconds.
    TopicFailed { topic: String, error: MirrorError },
    /// A failed topic is being copied again, or the source has deleted it.
    TopicRecovered { topic: String },
    /// The mirror cannot copy now and will try again.
    Trouble { error: MirrorError },
}

type EventCallback<'a> = &'a mut (dyn FnMut(MirrorEvent) + Send);

/// Copies the topics of one cluster into another: see the [module](self).
///
/// ```ignore
/// let options = MirrorOptions { ends_at_end: true, ..MirrorOptions::default() };
/// let mirror = Mirror::new(Cluster::connect([source])?, Cluster::connect([destination])?, options);
/// mirror.run(|event| eprintln!("{event:?}")).await?;
/// assert_eq!(mirror.progress().lag, Some(0));
/// ```
#[derive(Debug)]
pub struct Mirror {
    source: Box<dyn Source>,
    destination: SeedlogSource,
    options: MirrorOptions,
    /// In a cutover, what it appends to the `mirror_of` of its copies. Otherwise empty.
    closing_suffix: String,
    rate_limit: Option<RateLimit>,
    progress: Mutex<Progress>,
    comparisons: Mutex<Comparisons>,
}

impl Mirror {
    pub fn new(source: Cluster, destination: Cluster, options: MirrorOptions) -> Mirror {
        // Bookmarks detect a rollback of the source. Comparing records is not enough, because the source may have
        // trimmed them.
        let cluster = source.with_bookmarks(Bookmarks::default());
        Mirror::from_source(SeedlogSource { cluster, side: Side::Source }, destination, options)
    }

    pub fn from_source(source: impl Source + 'static, destination: Cluster, options: MirrorOptions) -> Mirror {
        Mirror {
            source: Box::new(source),
            destination: SeedlogSource { cluster: destination, side: Side::Destination },
            closing_suffix: String::new(),
            rate_limit: options.bytes_per_second_max.map(RateLimit::new),
            options,
            progress: Mutex::default(),
            comparisons: Mutex::default(),
        }
    }

    pub fn progress(&self) -> Progress {
        self.progress.lock().clone()
    }

    fn is_cutover(&self) -> bool {
        !self.closing_suffix.is_empty()
    }

    /// How many partitions are copied at once. Each can hold two reads of 1 MiB.
    fn concurrency(&self) -> usize {
        let bytes_per_partition = 2 << 20;
        (self.options.buffer_bytes_max / bytes_per_partition).clamp(1, 64)
    }

    async fn for_each_concurrent<'a, T, F>(&self, items: &'a [T], work: impl Fn(&'a T) -> F) -> Result<(), MirrorError>
    where
        F: Future<Output = Result<(), MirrorError>>,
    {
        for_each_limited(items, self.concurrency(), work).await
    }
}

/// Runs `work` for each item, for at most `concurrency` at once. Stops at the first error.
async fn for_each_limited<'a, T, F>(
    items: &'a [T],
    concurrency: usize,
    work: impl Fn(&'a T) -> F,
) -> Result<(), MirrorError>
where
    F: Future<Output = Result<(), MirrorError>>,
{
    let mut waiting = items.iter();
    let mut running: FuturesUnordered<F> = waiting.by_ref().take(concurrency).map(&work).collect();
    while let Some(done) = running.next().await {
        done?;
        running.extend(waiting.next().map(&work));
    }
    Ok(())
}
