//! The leader's task that writes a *dead letter* for each record that a share group has given up, and then finishes the
//! record. After a leader change or an unknown outcome, it may write a letter twice.
//!
//! A letter is written with the permissions and the quota of the client that last changed a dead-letter setting.
//! Otherwise anyone who may configure a group could copy its records into their own topic.

use crate::batches::decode::inspect_batch;
use crate::batches::valid_batch::ValidBatch;
use crate::read::{ReadLimits, Reader};
use crate::service::{Service, TargetPartition};
use crate::write::Write;
use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::future::join_all;
use seedlog_api::{ApiError, DECOMPRESSED_BYTES_MAX};
use seedlog_auth::Permission;
use seedlog_log::StoredBatch;
use seedlog_records::{Batch, Builder, Compression};
use seedlog_runtime::rpc::{Caller, Identity};
use seedlog_runtime::{clock, select};
use seedlog_state::State;
use seedlog_state::entry::{Append, Conditions};
use seedlog_state::groups::queue::{Mark, QueueChange, QueueSettings, QueueVersion, RecordState, Verdict};
use seedlog_state::quotas::QuotaKind;
use seedlog_state::topics::{Isolation, PartitionId, TopicId, Topics};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const TOPIC_PREFIX: &str = "dlq.";
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// A group writes this many letters at once, and this many groups do so.
const WRITES_MAX: usize = 16;
const GROUPS_MAX: usize = 4;
/// Finding letters and finishing their records both visit all partitions of the group, so many letters share that cost.
const ROUND_LETTERS_MAX: usize = 256;

/// A record that waits for its letter.
struct DueLetter {
    partition: PartitionId,
    offset: u64,
    deliveries: u8,
    is_rejected: bool,
}

/// The letters of one group.
struct LetterWriter<'a> {
    /// Calls as the writer that the settings name.
    service: Arc<Service>,
    state: &'a State,
    group: &'a str,
    settings: &'a QueueSettings,
}

/// The key and the value of a given-up record.
#[derive(Default)]
struct RecordCopy {
    key: Option<Bytes>,
    value: Option<Bytes>,
}

/// Returns the id of a topic that may get dead letters, or why it may not.
pub(super) fn check_target(topics: &Topics, name: &str) -> Result<TopicId, String> {
    let found = topics.find(name).and_then(|id| Some((id, &topics.get(id)?.settings)));
    let obstacle = match found {
        _ if !name.starts_with(TOPIC_PREFIX) => format!("must begin with {TOPIC_PREFIX:?}"),
        None => "does not exist".to_owned(),
        Some((_, settings)) if !settings.takes_dead_letters() => {
            "needs the setting errors.deadletterqueue.group.enable=true".to_owned()
        }
        Some((_, settings)) if settings.cleanup().compacts => "must not be compacted".to_owned(),
        Some((id, _)) => return Ok(id),
    };
    Err(format!("the dead-letter topic {name:?} {obstacle}"))
}

/// Runs until the node stops.
pub(crate) async fn run(service: Service) {
    let mut failed_deliveries = service.broker_status().watch_failed_deliveries();
    loop {
        let state = service.monitor().state();
        let is_leader = service.monitor().leads().is_some();
        let groups = state.groups.iter().filter(|_| is_leader);
        let due: Vec<(&str, QueueVersion)> = groups
            .filter_map(|(name, group)| Some((name, group.members.queue().filter(|it| it.letters_due() > 0)?.version)))
            .collect();
        let mut steps = Vec::new();
        for (name, version) in due {
            steps.push(write_some(&service, &state, name, version));
        }
        let results: Vec<_> = futures_util::stream::iter(steps).buffer_unordered(GROUPS_MAX).collect().await;
        drop(state);

        let has_written = results.iter().any(Result::is_ok);
        *service.usage().letter_failures.lock() = results.into_iter().filter_map(Result::err).collect();
        if !has_written {
            select! {
                () = service.stopping().wait() => return,
                _ = failed_deliveries.changed() => {}
                () = clock::sleep(RETRY_INTERVAL) => {}
            }
        }
    }
}

/// Writes the next letters of a group, and finishes their records. The error is the group and the reason.
async fn write_some(
    service: &Service,
    state: &State,
    group: &str,
    version: QueueVersion,
) -> Result<(), (String, String)> {
    let settings = state.queue_settings.of(group);
    let identity = |subject| Arc::new(Identity { subject, is_client: true, ..Identity::default() });
    let caller = Caller { identity: settings.letter_writer.clone().map(identity), ..Caller::default() };
    let writer = LetterWriter { service: Arc::new(service.called_by(Some(&caller))), state, group, settings };

    let written = async {
        let letters = writer.due_letters();
        let results = writer.write_until_failure(&letters).await;

        let mut marks: BTreeMap<PartitionId, Vec<Mark>> = BTreeMap::new();
        for (&DueLetter { partition, offset, .. }, _) in letters.iter().zip(&results).filter(|(_, it)| it.is_ok()) {
            marks.entry(partition).or_default().push(Mark { offsets: offset..offset + 1, verdict: Verdict::Finished });
        }
        if !marks.is_empty() || letters.is_empty() {
            let queue = service.guarded_broker().queue_for_node(group);
            let settled = queue.change(QueueChange::Settle { version, marks }).await;
            settled.map_err(|error| service.propose_error(error, group))?;
        }
        results.into_iter().collect::<Result<(), ApiError>>()
    };
    written.await.map_err(|error: ApiError| (group.to_owned(), error.to_string()))
}

impl LetterWriter<'_> {
    fn due_letters(&self) -> Vec<DueLetter> {
        let mut letters = Vec::new();
        let Some((group, queue)) = self.state.groups.queue(self.group) else { return letters };
        for partition in queue.begun_partitions() {
            let Some(window) = self.state.topics.partition(partition).and_then(|it| group.window(it)) else { continue };
            for (offset, state) in window.states() {
                if let RecordState::LetterDue { deliveries, is_rejected } = state {
                    letters.push(DueLetter { partition, offset, deliveries, is_rejected });
                }
                if letters.len() == ROUND_LETTERS_MAX {
                    return letters;
                }
            }
        }
        letters
    }

    /// Returns the results of the first letters, in their order.
    async fn write_until_failure(&self, letters: &[DueLetter]) -> Vec<Result<(), ApiError>> {
        let mut results = Vec::new();
        for some in letters.chunks(WRITES_MAX) {
            results.extend(join_all(some.iter().map(|letter| self.write(letter))).await);
            if results.iter().any(Result::is_err) {
                break;
            }
        }
        results
    }

    async fn write(&self, letter: &DueLetter) -> Result<(), ApiError> {
        // Without a topic, the setting has been cleared, and the record needs no letter any more.
        let Some(topic) = self.settings.letter_topic() else { return Ok(()) };
        let service = &*self.service;
        if !service.charge_quota(QuotaKind::Producer, "", 0).is_zero() {
            return Err(ApiError::NotReady { what: "the writer of the letters is over its quota".to_owned() });
        }
        let topics = &self.state.topics;
        let Some(source) = topics.topic_partition(letter.partition) else { return Ok(()) };
        let source_name = topics.get(source.topic).map_or("", |topic| &topic.name);

        let opened = service.open(Permission::WRITE, topic)?;
        let id = check_target(topics, topic).map_err(|what| ApiError::InvalidConfig { what })?;
        let handle = opened.topic(Some(id)).await?;
        let target = opened.partition_of(&handle, Some(source.number % handle.partitions()))?;

        let cause = if letter.is_rejected {
            "Offset rejected by client."
        } else {
            "Offset delivery count exceeded the threshold."
        };
        let batch_of = |copy: &RecordCopy, remark: &str| {
            let numbers = [source.number.into(), letter.offset, letter.deliveries.into()].map(|it| it.to_string());
            let message = format!("{cause}{remark}");
            let headers = [
                ("__dlq.errors.topic", source_name),
                ("__dlq.errors.partition", &numbers[0]),
                ("__dlq.errors.offset", &numbers[1]),
                ("__dlq.errors.group", self.group),
                ("__dlq.errors.delivery.count", &numbers[2]),
                ("__dlq.errors.message", &message),
            ];
            let mut builder = Builder::with_capacity(0);
            let headers = headers.iter().map(|(name, value)| (*name, Some(value.as_bytes())));
            builder.push(clock::wall_ms().cast_signed(), copy.key.as_deref(), copy.value.as_deref(), headers);
            builder.finish(Compression::None)
        };

        if !self.settings.copies_records() {
            return self.append(topic, &target, batch_of(&RecordCopy::default(), "")).await;
        }
        let opened_source = service.open(Permission::READ, source_name)?;
        let origin = opened_source.partition(Some(source.topic), Some(source.number)).await?;
        let reader = Reader::new(self.service.clone(), source_name, origin, Permission::READ);
        let remark = match read_record(&reader.with_isolation(Isolation::Uncommitted), letter.offset).await? {
            None => " The record has been deleted.",
            Some(copy) => match self.append(topic, &target, batch_of(&copy, "")).await {
                Err(ApiError::RecordTooLarge { .. } | ApiError::BatchTooLarge { .. }) => {
                    " The record is too large to copy."
                }
                appended => return appended,
            },
        };
        self.append(topic, &target, batch_of(&RecordCopy::default(), remark)).await
    }

    async fn append(&self, topic: &str, target: &TargetPartition, batch: Batch) -> Result<(), ApiError> {
        let valid = ValidBatch::new::<ApiError>(batch)?;
        valid.check_for(Some(&target.partition), &self.service)?;
        let bytes = valid.batch.bytes().len();
        let append =
            Append { partition: target.partition.id(), conditions: Conditions::default(), gap: 0, batch: valid.batch };
        Write::new(&self.service, topic, append).commit_with_retries(&target.partition).await?;
        self.service.charge_quota(QuotaKind::Producer, "", bytes);
        Ok(())
    }
}

/// `None` if the record has been trimmed or compacted away.
async fn read_record(reader: &Reader, offset: u64) -> Result<Option<RecordCopy>, ApiError> {
    let mut charge = reader.service.caller().account.charge(0);
    let limits = ReadLimits { records_max: 1, bytes_max: 1 };
    let read = match reader.batches(offset, limits, &mut charge, |length| length).await {
        Err(ApiError::OffsetOutOfRange { .. } | ApiError::EvictedRecordLost { .. }) => return Ok(None),
        read => read?,
    };
    let found = read.batches.into_iter().next().filter(|stored| stored.first_offset <= offset);
    let Some(StoredBatch { first_offset, batch, .. }) = found else { return Ok(None) };

    let delta = (offset - first_offset) as u32;
    let copy = move |batch: Batch| {
        let records = batch.records(DECOMPRESSED_BYTES_MAX)?;
        let record = records.iter_from(delta).next().transpose()?.filter(|record| record.offset_delta == delta);
        Ok(record.map(|record| RecordCopy {
            key: record.key.map(Bytes::copy_from_slice),
            value: record.value.map(Bytes::copy_from_slice),
        }))
    };
    inspect_batch(&reader.service, batch, copy).await
}
