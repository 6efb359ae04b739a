//! A transactional producer. As Kafka's clients do, it adds each partition just before its first batch, leaves a
//! connection after an unanswered request, and raises its epoch after it has given up a batch.

use super::link::DelayingConnection;
use super::membership::MemberIdentity;
use super::*;
use crate::checks::transactions::InputRange;
use crate::model::PART_HEADER;
use seedlog_client::kafka::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, EndTxnRequest, InitProducerIdRequest, ProduceOptions,
    ProducePartition, ProduceRequest, TxnOffset, TxnOffsetCommitRequest,
};
use seedlog_client::{Header, ProducerSequence};
use seedlog_state::transactions::ProducerEpoch;
use std::collections::{BTreeMap, VecDeque};

const TRIES_MAX: u32 = 8;
/// With so many keys, a later commit seldom hides that compaction has lost a value.
const KEYS: u32 = 24;

pub struct TransactionalProducer {
    pub link: DelayingConnection,
    /// The transactional id.
    pub name: String,
    pub timeout_ms: u32,
    /// The group whose offsets the producer commits.
    pub group: &'static str,
    /// Whether one of its topics is recreated. A node that lags then takes the name for the deleted topic.
    pub has_recreated_topic: bool,
    pub epoch: ProducerEpoch,
    sequences: BTreeMap<TopicPartition, u32>,
    /// Whether [`TransactionalProducer::rewind`] has changed a sequence in this epoch.
    has_rewound: bool,
}

pub struct Transaction {
    /// Its number in the ledger.
    pub number: usize,
    steps: VecDeque<TransactionStep>,
    /// The producer's sequences before the transaction.
    first_sequences: BTreeMap<TopicPartition, u32>,
}

enum TransactionStep {
    AddPartition(TopicPartition),
    Write(TopicPartition, Vec<Record>),
    AddGroup,
    SendOffset(MemberIdentity, &'static str, TxnOffset),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransactionFailure {
    /// The producer is fenced, or has given up a request. It needs a new epoch.
    EpochLost,
    /// The producer has given up its offsets, and must abort.
    OffsetsUnanswered,
    /// The member must abort, and join its group again.
    NotAMember,
}

impl Transaction {
    pub fn steps_left(&self) -> usize {
        self.steps.len()
    }

    /// Adds a record and an offset in a partition that will be deleted before the commit. The ledger knows neither.
    pub fn add_doomed_parts(&mut self, place: TopicPartition) {
        let non_member = MemberIdentity { generation: -1, member_id: String::new() };
        self.steps.extend([
            TransactionStep::AddPartition(place),
            TransactionStep::Write(place, vec![Record::default()]),
            TransactionStep::AddGroup,
            TransactionStep::SendOffset(non_member, place.topic, TxnOffset::default()),
        ]);
    }
}

impl TransactionalProducer {
    /// The producer needs [`TransactionalProducer::init`] first.
    pub fn new(context: ClientContext, name: String, timeout_ms: u32) -> TransactionalProducer {
        let epoch = ProducerEpoch { id: 0, epoch: 0 };
        TransactionalProducer {
            link: DelayingConnection::new(context),
            name,
            timeout_ms,
            epoch,
            group: GROUP,
            has_recreated_topic: false,
            sequences: BTreeMap::new(),
            has_rewound: false,
        }
    }

    pub fn context(&mut self) -> &mut ClientContext {
        &mut self.link.context
    }

    /// Begins a new epoch. With `named`, only if no other producer has taken the id since (KIP-360).
    pub async fn init(&mut self, named: Option<ProducerEpoch>) -> Result<(), TransactionFailure> {
        let request = InitProducerIdRequest {
            transactional_id: Some(self.name.clone()),
            transaction_timeout_ms: self.timeout_ms.cast_signed(),
            producer_id: named.map_or(-1, |it| it.id.cast_signed()),
            producer_epoch: named.map_or(-1, |it| it.epoch.cast_signed()),
        };
        let response = self.call_with_retries(request, TRIES_MAX, |it| it.error).await?;

        self.epoch =
            ProducerEpoch { id: response.producer_id.cast_unsigned(), epoch: response.producer_epoch.cast_unsigned() };
        self.sequences.clear();
        self.has_rewound = false;
        Ok(())
    }

    /// Plans a transaction that writes to both outputs. With `copied`, it also commits the offset after these inputs.
    pub fn prepare(&mut self, copied: Option<(MemberIdentity, InputRange)>) -> Transaction {
        self.prepare_for(2, copied)
    }

    /// Plans a transaction that writes to one output or to both.
    pub fn prepare_for_any_outputs(&mut self) -> Transaction {
        let output_count = pick(&[1, 1, 2], &mut self.context().rng);
        self.prepare_for(output_count, None)
    }

    fn prepare_for(&mut self, output_count: usize, copied: Option<(MemberIdentity, InputRange)>) -> Transaction {
        let first_sequences = self.sequences.clone();
        let context = self.context();
        let mut places = outputs(&context.world).expect("the topics stay");
        places.rotate_left(context.rng.random_range(0..2));

        let inputs = copied.as_ref().map(|(_, inputs)| inputs.clone());
        let number = context.world.lock().ledger.begin(inputs);
        let mut steps = VecDeque::new();
        for place in places.into_iter().take(output_count) {
            let count = pick(&[1, 1, 2, 3], &mut context.rng);
            let records = (0..count).map(|_| draw_record(context, place, number)).collect();
            steps.extend([TransactionStep::AddPartition(place), TransactionStep::Write(place, records)]);
        }
        if let Some((identity, InputRange { partition, numbers })) = copied {
            let offset = TxnOffset {
                partition: partition.cast_signed(),
                offset: numbers.end.cast_signed(),
                metadata: Some(context.world.lock().ledger.add_part(number)),
                ..TxnOffset::default()
            };
            steps.extend([TransactionStep::AddGroup, TransactionStep::SendOffset(identity, INPUTS, offset)]);
        }
        Transaction { number, steps, first_sequences }
    }

    /// Makes up to `count` further steps of the transaction.
    pub async fn advance(&mut self, transaction: &mut Transaction, count: usize) -> Result<(), TransactionFailure> {
        for _ in 0..count {
            match transaction.steps.pop_front() {
                None => break,
                Some(TransactionStep::AddPartition(place)) => self.add_partition(place).await?,
                Some(TransactionStep::Write(place, records)) => self.write(place, &records).await?,
                Some(TransactionStep::AddGroup) => self.add_group().await?,
                Some(TransactionStep::SendOffset(identity, topic, offset)) => {
                    self.send_offset(identity, topic, offset).await?
                }
            }
        }
        Ok(())
    }

    pub async fn end(
        &mut self,
        transaction: &Transaction,
        ending: TransactionEnding,
    ) -> Result<(), TransactionFailure> {
        let ClientContext { client, world, .. } = self.context();
        let world = world.clone();
        world.event(format!("client {client} is at the end of transaction {}: {ending:?}", transaction.number));
        if ending == TransactionEnding::Abort {
            return self.send_end(ending).await;
        }

        world.lock().ledger.ask_for_commit(transaction.number);
        self.send_end(ending).await?;
        let checked = world.lock().ledger.check_acknowledged_commit(transaction.number);
        world.check(checked);
        Ok(())
    }

    /// Gives the sequences of an aborted transaction to the next one. librdkafka does this if it has not received the
    /// responses to the batches.
    pub fn rewind(&mut self, aborted: Transaction) {
        let ClientContext { client, world, .. } = self.context();
        world.event(format!("client {client} will reuse the sequences of transaction {}", aborted.number));
        self.sequences = aborted.first_sequences;
        self.has_rewound = true;
    }

    /// Clients also abort a transaction of which no node knows, unless their last one has committed.
    pub async fn send_end(&mut self, ending: TransactionEnding) -> Result<(), TransactionFailure> {
        let request = EndTxnRequest {
            transactional_id: self.name.clone(),
            producer_id: self.epoch.id.cast_signed(),
            producer_epoch: self.epoch.epoch.cast_signed(),
            committed: ending == TransactionEnding::Commit,
        };
        self.call_with_retries(request, TRIES_MAX, |it| it.error).await.map(drop)
    }

    async fn add_partition(&mut self, place: TopicPartition) -> Result<(), TransactionFailure> {
        let request = AddPartitionsToTxnRequest {
            transactional_id: self.name.clone(),
            producer_id: self.epoch.id.cast_signed(),
            producer_epoch: self.epoch.epoch.cast_signed(),
            topics: by_topic(place, vec![place.partition.cast_signed()]),
        };
        self.call_with_retries(request, TRIES_MAX, |it| it.topics[0].partitions[0].error).await.map(drop)
    }

    async fn write(&mut self, place: TopicPartition, records: &[Record]) -> Result<(), TransactionFailure> {
        let ProducerEpoch { id, epoch } = self.epoch;
        let next = self.sequences.entry(place).or_default();
        let sequence = std::mem::replace(next, *next + records.len() as u32);
        let batch = requests::draw_batch(records, &mut self.context().rng);
        let batch = batch.in_transaction(ProducerSequence { id, epoch, sequence }).bytes().clone();

        let request = ProduceRequest {
            options: ProduceOptions { transactional_id: Some(self.name.clone()), ..ProduceOptions::default() },
            topics: by_topic(place, vec![ProducePartition { partition: place.partition.cast_signed(), batch }]),
        };
        self.call_with_retries(request, TRIES_MAX, |it| it.topics[0].partitions[0].error).await?;
        self.link.deliver_delayed(0.5).await;
        Ok(())
    }

    async fn add_group(&mut self) -> Result<(), TransactionFailure> {
        let request = AddOffsetsToTxnRequest {
            transactional_id: self.name.clone(),
            producer_id: self.epoch.id.cast_signed(),
            producer_epoch: self.epoch.epoch.cast_signed(),
            group: self.group.to_owned(),
        };
        self.call_with_retries(request, TRIES_MAX, |it| it.error).await.map(drop)
    }

    async fn send_offset(
        &mut self,
        identity: MemberIdentity,
        topic: &str,
        offset: TxnOffset,
    ) -> Result<(), TransactionFailure> {
        let request = TxnOffsetCommitRequest {
            transactional_id: self.name.clone(),
            group: self.group.to_owned(),
            producer_id: self.epoch.id.cast_signed(),
            producer_epoch: self.epoch.epoch.cast_signed(),
            generation: identity.generation,
            member_id: identity.member_id,
            instance_id: None,
            topics: vec![ByTopic { name: topic.to_owned(), partitions: vec![offset] }],
        };
        let tries = if self.context().rng.random_bool(0.7) { 1 } else { TRIES_MAX };
        self.call_with_retries(request, tries, |it| it.topics[0].partitions[0].error).await.map(drop)
    }

    /// Sends a request until it gets a final response, but at most `tries` times.
    async fn call_with_retries<R>(
        &mut self,
        request: R,
        tries: u32,
        error_of: fn(&R::Response) -> ErrorCode,
    ) -> Result<R::Response, TransactionFailure>
    where
        R: Request<Response: Send> + Clone + Send + Sync + 'static,
    {
        for _ in 0..tries {
            if let Some(response) = self.link.call(request.clone()).await {
                let error = error_of(&response);
                if matches!(error, ErrorCode::NONE | ErrorCode::DUPLICATE_SEQUENCE_NUMBER) {
                    return Ok(response);
                }
                self.handle(R::API, error)?;
            }
            self.context().back_off().await;
        }
        Err(if R::API == Api::TxnOffsetCommit {
            TransactionFailure::OffsetsUnanswered
        } else {
            TransactionFailure::EpochLost
        })
    }

    /// Reacts to an error code. Returns `Ok` if the request should be sent again.
    fn handle(&mut self, api: Api, error: ErrorCode) -> Result<(), TransactionFailure> {
        let DelayingConnection { context, session, .. } = &mut self.link;
        let ClientContext { client, world, .. } = &*context;
        let failure = match error {
            ErrorCode::INVALID_PRODUCER_EPOCH | ErrorCode::PRODUCER_FENCED | ErrorCode::INVALID_PRODUCER_ID_MAPPING => {
                TransactionFailure::EpochLost
            }
            ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER if self.has_rewound => {
                world.count("aborted_sequence_refused");
                TransactionFailure::EpochLost
            }
            ErrorCode::ILLEGAL_GENERATION | ErrorCode::UNKNOWN_MEMBER_ID if api == Api::TxnOffsetCommit => {
                world.count("transaction_of_a_former_member_refused");
                TransactionFailure::NotAMember
            }
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION if self.has_recreated_topic => return Ok(()),
            // The request was out of turn. The connection knows the right turn now, so the client retries on it.
            ErrorCode::COORDINATOR_LOAD_IN_PROGRESS => {
                world.count("transaction_request_out_of_turn");
                return Ok(());
            }
            _ => {
                expect_retriable(context, &format!("{api:?} as {}", self.name), error);
                session.switch_node();
                return Ok(());
            }
        };
        world.event(format!("client {client} got {error:?} for {api:?} as {}", self.name));
        Err(failure)
    }
}

/// A further record of the transaction with this number.
fn draw_record(context: &mut ClientContext, place: TopicPartition, number: usize) -> Record {
    let part = context.world.lock().ledger.add_part(number);
    let rng = &mut context.rng;
    // Half of the records compete for a key that any producer has just written.
    let distance = rng.random_range(0..8);
    let recent_key = view(&context.world, place, |it| it.records.values().nth_back(distance)?.record.key.clone());
    let key = recent_key
        .filter(|_| rng.random_bool(0.5))
        .unwrap_or_else(|| format!("key {}", rng.random_range(0..KEYS)).into());
    let tombstone = rng.random_bool(0.2);
    let value = if tombstone { String::new() } else { part.repeat(rng.random_range(0..8)) };
    let headers = vec![Header::new(PART_HEADER, part)];
    context.vary(Record { key: Some(key), value: value.into(), tombstone, headers, ..Record::default() })
}
