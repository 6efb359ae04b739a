//! `log.v1.Produce`: checks a request, finds its partition, and appends its records.

use super::NativeState;
use super::partitioning::{self, RoundRobin};
use crate::batches::decode::inspect_batch;
use crate::batches::valid_batch::ValidBatch;
use crate::error::malformed;
use crate::service::{AuthorizedTopic, Service, TargetPartition, bookmark_message};
use crate::write::Write;
use seedlog_api::v1::{ProduceRequest, ProduceResponse, RegisterProducerRequest, RegisterProducerResponse};
use seedlog_api::{ApiError, DECOMPRESSED_BYTES_MAX, DEFAULT_TOPIC, encode};
use seedlog_auth::Permission;
use seedlog_broker::{ProducedBatch, Topic};
use seedlog_records::{Batch, Compression, ProducerSequence};
use seedlog_runtime::clock;
use seedlog_runtime::memory::Charge;
use seedlog_state::entry::{Append, Conditions};
use seedlog_state::quotas::QuotaKind;
use seedlog_state::topics::TopicId;

/// With this limit, a gap and the span of a batch fit into 32 bits together.
const GAP_MAX: u32 = i32::MAX as u32;

/// A produce request with valid fields and records. The topic's limits are checked later, when the partition is chosen.
pub(crate) struct ValidProduceRequest<'a> {
    service: &'a Service,
    round_robin: &'a RoundRobin,
    opened: AuthorizedTopic<'a>,
    topic_id: Option<TopicId>,
    partition: Option<u32>,
    valid: ValidBatch,
    pub append: Append,
    /// Accounts for the growth by encoding: an empty record takes two bytes in the request, but about 16 in the batch.
    _encoding_charge: Charge,
}

/// Appends the record or the batch, all of it or nothing, if the request's conditions hold. Returns when it is
/// committed.
///
/// # Errors
/// Any [`ApiError`]. After [`ApiError::OutcomeUnknown`] the records may or may not be in the log.
pub async fn produce(
    service: &Service,
    native: &NativeState,
    mut request: ProduceRequest,
) -> Result<ProduceResponse, ApiError> {
    let name = std::mem::take(&mut request.topic);
    let opened = service.open(Permission::WRITE, &name)?;
    let request = validate(service, native, opened, request).await?;
    if service.stopping().is_set() {
        return Err(ApiError::ShuttingDown);
    }

    let mut target = request.target().await?;
    let write = Write::new(service, &name, request.append.clone());
    let mut outcome = write.commit_with_retries(&target.partition).await;

    // The locally known topic had been deleted, so nothing was appended. A request without a topic id refers to
    // whichever topic has the name now, so look that up and retry.
    if matches!(outcome, Err(ApiError::TopicDeleted { .. })) && request.topic_id.is_none() {
        target = Box::pin(request.confirmed_target()).await?;
        outcome = write.commit_with_retries(&target.partition).await;
    }
    Ok(produce_response(outcome?, &target))
}

/// Allocates an id for an idempotent producer.
///
/// # Errors
/// Any [`ApiError`]. A caller can always try again, since an unused id does no harm.
pub async fn register_producer(
    service: &Service,
    RegisterProducerRequest {}: RegisterProducerRequest,
) -> Result<RegisterProducerResponse, ApiError> {
    Ok(RegisterProducerResponse { producer_id: service.register_producer().await? })
}

/// Checks the bookmarks, the fields and the records of a request to the topic `opened`.
pub async fn validate<'a>(
    service: &'a Service,
    native: &'a NativeState,
    opened: AuthorizedTopic<'a>,
    request: ProduceRequest,
) -> Result<ValidProduceRequest<'a>, ApiError> {
    let ProduceRequest { topic_id, partition, mirror_claim, .. } = request;
    if mirror_claim.is_some() {
        service.open(Permission::ALTER, opened.name())?;
    }
    service.check_bookmarks(&request.bookmarks).await?;

    let _encoding_charge = service.caller().account.charge(16 * request.records.len());
    let append = parse_append(request)?;
    service.charge_native_call(QuotaKind::Producer, append.batch.bytes().len());
    let has_gaps = append.gap > 0 || append.batch.span() != append.batch.count();
    if has_gaps && opened.name() == DEFAULT_TOPIC {
        return Err(malformed("the records leave a gap, but the topic `default` has consecutive offsets"));
    }
    let check = if mirror_claim.is_some() { ValidBatch::from_mirror } else { ValidBatch::new::<ApiError> };
    let valid = inspect_batch(service, append.batch, check).await?;

    let append = Append { batch: valid.batch.clone(), ..append };
    let round_robin = &native.round_robin;
    Ok(ValidProduceRequest { service, round_robin, opened, topic_id, partition, valid, append, _encoding_charge })
}

pub(crate) fn produce_response(produced: ProducedBatch, target: &TargetPartition) -> ProduceResponse {
    ProduceResponse {
        offset: produced.first_offset,
        count: produced.count,
        repeated: produced.repeated,
        partition: target.number,
        topic_id: target.topic_id,
        bookmark: produced.bookmark.map(bookmark_message),
        error: None,
    }
}

impl ValidProduceRequest<'_> {
    /// Chooses the partition from local state, and asks the leader only if that fails. Stale state is safe here,
    /// because the state machine refuses records for a deleted topic.
    pub async fn target(&self) -> Result<TargetPartition, ApiError> {
        if let Some(topic) = self.opened.local(self.topic_id)
            && let Ok(target) = self.target_in(&topic).await
        {
            return Ok(target);
        }
        Box::pin(self.confirmed_target()).await
    }

    /// Chooses the partition after catching up with the leader. A missing topic is created only if a new topic would
    /// accept this request.
    pub async fn confirmed_target(&self) -> Result<TargetPartition, ApiError> {
        let conditions = &self.append.conditions;
        let producer = self.append.batch.producer();
        let fits_new_topic = self.valid.check_for(None, self.service);
        let may_create_topic = fits_new_topic.is_ok()
            && self.topic_id.is_none()
            && conditions.mirror_claim.is_none()
            && self.partition.unwrap_or(0) == 0
            && conditions.expected_offset.unwrap_or(0) == 0
            && producer.is_none_or(|producer| producer.sequence == 0);

        let topic = if may_create_topic {
            self.opened.confirmed_or_created(1, producer.map(|producer| producer.id)).await
        } else {
            self.opened.confirmed(self.topic_id).await
        };
        if matches!(topic, Err(ApiError::UnknownTopic { .. })) {
            // An invalid batch is the more useful error, since it also prevents the creation of the topic.
            fits_new_topic?;
        }
        self.target_in(&topic?).await
    }

    /// Checks the batch against the limits of `topic`, and chooses one of its partitions.
    async fn target_in(&self, topic: &Topic) -> Result<TargetPartition, ApiError> {
        // The limits are the same for all partitions. The partition matters only for recognizing a producer's retry,
        // and such a request has to name it.
        let partition = topic.partition(self.partition.unwrap_or(0));
        self.valid.check_for(partition.as_ref(), self.service)?;

        let Append { conditions, batch, .. } = &self.append;
        let partitions = topic.partitions();
        // A sequence and an expected offset hold for one partition, so the node must not choose another one for a
        // retry.
        let is_conditional = || conditions.expected_offset.is_some() || batch.producer().is_some();
        if self.partition.is_some() || partitions <= 1 || is_conditional() {
            return self.opened.partition_of(topic, self.partition);
        }

        let of_keys = move |batch| partitioning::of_keys(&batch, partitions, DECOMPRESSED_BYTES_MAX);
        let number = inspect_batch(self.service, batch.clone(), of_keys).await?;
        let number = number.unwrap_or_else(|| self.round_robin.next(topic.id(), partitions));
        self.opened.partition_of(topic, Some(number))
    }
}

/// Converts a request to an [`Append`], encoding its records as a batch if the client has not done so. The batch must
/// still be checked with [`ValidBatch`].
fn parse_append(request: ProduceRequest) -> Result<Append, ApiError> {
    let ProduceRequest { expected_offset, fencing_token, mirror_claim, gap, .. } = request;
    if mirror_claim.is_some() && expected_offset.is_none() {
        return Err(malformed("mirror_claim is set without expected_offset"));
    }
    if gap > 0 && mirror_claim.is_none() {
        return Err(malformed("gap is set without mirror_claim"));
    }
    if gap > GAP_MAX {
        return Err(malformed(format!("the gap has {gap} offsets, the limit is {GAP_MAX}")));
    }

    let producer = producer(&request)?;
    let has_batch = !request.batch.is_empty();
    let batch = match (request.record.as_slice(), &request.records[..]) {
        ([], []) if has_batch => Batch::parse(request.batch)?,
        _ if has_batch => return Err(malformed("the request has a batch and records: set one of them")),
        ([], []) if gap > 0 => Batch::empty(),
        ([], []) => return Err(ApiError::EmptyRequest),
        (records, []) | ([], records) => encode(records, clock::wall_ms(), Compression::None)?.with_producer(producer),
        _ => return Err(ApiError::RecordAndRecords),
    };
    // Only the Kafka handler checks the permission for a transactional id.
    if batch.is_transactional() {
        return Err(malformed("the batch belongs to a transaction, which only Kafka clients can write"));
    }
    // The handle of the partition fills in its id.
    Ok(Append {
        partition: 0,
        conditions: Conditions { expected_offset, fencing_token, mirror_claim, any_start: false, principal: None },
        gap,
        batch,
    })
}

fn producer(request: &ProduceRequest) -> Result<Option<ProducerSequence>, ApiError> {
    match (request.producer_id, request.producer_epoch, request.sequence) {
        (0, 0, None) => Ok(None),
        (0, 0, _) => Err(malformed("sequence is set without producer_id")),
        (0, _, _) => Err(malformed("producer_epoch is set without producer_id")),
        _ if !request.batch.is_empty() => {
            Err(malformed("producer_id is set with a batch: put it into the header of the batch"))
        }
        // With a default of 0, the log would take the producer's second record for a repeat of its first one.
        (_, _, None) => Err(malformed("producer_id is set without sequence, which counts its records from 0")),
        (id, epoch, Some(sequence)) => Ok(Some(ProducerSequence::new(id, epoch.into(), sequence.into())?)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::Limits;
    use seedlog_api::ELEMENTS_MAX;
    use seedlog_api::v1::{Header, Record};

    fn accept(request: ProduceRequest, limits: &Limits) -> Result<Append, ApiError> {
        let append = parse_append(request)?;
        let valid = ValidBatch::new::<ApiError>(append.batch)?;
        valid.check_limits(Default::default(), limits)?;
        Ok(Append { batch: valid.batch, ..append })
    }

    fn record(value_bytes: usize) -> Record {
        Record { value: vec![b'x'; value_bytes].into(), ..Record::default() }
    }

    fn one(record: Record) -> ProduceRequest {
        ProduceRequest { record: Some(record), ..ProduceRequest::default() }
    }

    fn batch(records: Vec<Record>) -> ProduceRequest {
        ProduceRequest { records, ..ProduceRequest::default() }
    }

    fn refusal(request: ProduceRequest) -> String {
        accept(request, &Limits::default()).unwrap_err().to_string()
    }

    #[tokio::test]
    async fn a_larger_record_limit_does_not_allow_longer_names_of_headers() {
        let limits = Limits { record_bytes_max: 2 << 20, ..Limits::default() };
        let named =
            |bytes| Record { headers: vec![Header { name: "n".repeat(bytes), ..Header::default() }], ..record(0) };
        assert!(accept(one(named(1 << 20)), &limits).is_ok());
        let refused = accept(one(named((1 << 20) + 1)), &limits).unwrap_err().to_string();
        assert_eq!(refused, "the header names of record 0 have 1048577 bytes, the limit is 1048576");
    }

    #[tokio::test]
    async fn a_record_of_exactly_the_limit_goes_in_and_one_byte_more_names_both_numbers() {
        let max = Limits::default().record_bytes_max;
        assert_eq!(accept(one(record(max)), &Limits::default()).map(|batch| batch.batch.count()), Ok(1));
        let refused = refusal(one(record(max + 1)));
        assert!(refused.contains(&(max + 1).to_string()) && refused.contains(&max.to_string()), "{refused}");
    }

    #[tokio::test]
    async fn key_and_headers_count_too() {
        let headers = vec![Header::new("n".repeat(1 << 19), vec![0; 1 << 18])];
        let large =
            Record { value: vec![0; 1 << 17].into(), key: Some(vec![0; 1 << 17].into()), headers, ..Record::default() };
        assert_eq!(seedlog_api::record_bytes(&large), 1 << 20);
        assert!(accept(one(large.clone()), &Limits::default()).is_ok());
        let larger = Record { key: Some(vec![0; (1 << 17) + 1].into()), ..large };
        assert!(refusal(one(larger)).contains("1048577"));
    }

    fn compressed(records: &[Record]) -> ProduceRequest {
        let batch = encode(records, 0, Compression::Zstd).unwrap().bytes().clone();
        ProduceRequest { batch, ..ProduceRequest::default() }
    }

    #[test]
    fn the_limits_apply_to_the_compressed_size() {
        for records in [vec![record(0); ELEMENTS_MAX + 1], vec![record(2 << 20)], vec![record(1 << 20); 5]] {
            let sent = compressed(&records);
            assert_eq!(accept(sent.clone(), &Limits::default()).unwrap().batch.bytes(), &sent.batch);
        }
    }

    #[test]
    fn no_batch_may_decompress_to_more_than_the_ceiling() {
        assert!(refusal(compressed(&[record(6 << 20)])).contains("more than the limit of 6291456 bytes"));
    }

    #[tokio::test]
    async fn exactly_one_of_record_and_records() {
        assert_eq!(accept(ProduceRequest::default(), &Limits::default()), Err(ApiError::EmptyRequest));
        let both = ProduceRequest { records: vec![record(1)], ..one(record(1)) };
        assert_eq!(accept(both, &Limits::default()), Err(ApiError::RecordAndRecords));
        assert_eq!(accept(batch(vec![record(1); 3]), &Limits::default()).map(|batch| batch.batch.count()), Ok(3));
    }

    #[tokio::test]
    async fn fields_without_effect_or_meaning_are_refused_by_name() {
        let base = one(record(1));
        let numbered = ProduceRequest { producer_id: 1, sequence: Some(0), ..base.clone() };
        let cases = [
            ("sequence is set without producer_id", ProduceRequest { sequence: Some(0), ..base.clone() }),
            ("producer_id is set without sequence", ProduceRequest { producer_id: 1, ..base.clone() }),
            ("producer_epoch is set without", ProduceRequest { producer_epoch: 1, ..base.clone() }),
            ("gap is set without", ProduceRequest { gap: 1, ..base.clone() }),
            ("mirror_claim is set without", ProduceRequest { mirror_claim: Some(1), ..base }),
            ("set with a batch", ProduceRequest { producer_id: 1, batch: "x".into(), ..ProduceRequest::default() }),
            ("9223372036854775807", ProduceRequest { producer_id: u64::MAX, ..numbered.clone() }),
            ("32767", ProduceRequest { producer_epoch: 1 << 15, ..numbered.clone() }),
            ("2147483647", ProduceRequest { sequence: Some(1 << 31), ..numbered }),
        ];
        for (name, request) in cases {
            assert!(refusal(request).contains(name), "{name}");
        }
    }

    #[tokio::test]
    async fn conditions_go_into_the_entry_as_they_were_given() {
        let request = ProduceRequest {
            producer_id: 9,
            producer_epoch: 2,
            sequence: Some(7),
            mirror_claim: Some(1),
            expected_offset: Some(0),
            fencing_token: Some(3),
            ..one(record(1))
        };
        let Append { conditions, batch, .. } = accept(request, &Limits::default()).unwrap();
        assert_eq!(batch.producer(), Some(ProducerSequence { id: 9, epoch: 2, sequence: 7 }));
        assert_eq!(
            conditions,
            Conditions {
                expected_offset: Some(0),
                fencing_token: Some(3),
                mirror_claim: Some(1),
                any_start: false,
                principal: None
            }
        );
    }

    #[cfg(feature = "http")]
    #[tokio::test]
    async fn a_write_that_the_node_sent_to_a_deleted_topic_goes_to_the_current_one() {
        use crate::stage::ServingNode;
        use crate::testing::serving;
        use seedlog_state::{Command, Outcome};

        let ServingNode { service, native, .. } = serving().await;
        let write = || produce(&service, &native, ProduceRequest { topic: "orders".into(), ..one(record(1)) });
        let old_id = write().await.unwrap().topic_id;
        // The deletion is proposed first, and is not applied yet when the write looks for its topic.
        let node = service.open_cluster().unwrap();
        let deletion = node.submit_command(Command::DeleteTopic { topic: old_id });
        let (deleted, produced) = futures_util::future::join(deletion, write()).await;
        assert!(matches!(deleted, Ok(Outcome::Topic(topic)) if topic.partitions[0].next_offset == 1));
        assert_ne!(produced.unwrap().topic_id, old_id);
        node.shutdown().await;
    }

    #[tokio::test]
    async fn a_record_has_at_most_a_thousand_headers() {
        let accepted = |headers| {
            let record = seedlog_api::v1::Record { headers: vec![Default::default(); headers], ..Default::default() };
            accept(ProduceRequest { record: Some(record), ..ProduceRequest::default() }, &Limits::default())
        };
        assert!(accepted(1000).is_ok());
        assert_eq!(accepted(1001).unwrap_err().to_string(), "record 0 has 1001 headers, the limit is 1000");
    }
}
