//! [`Handler`]: the state of one Kafka request, and the permission checks and lookups that all APIs share.
//!
//! A request consists of *parts*, such as the topics, partitions or groups that it names, and each part succeeds or
//! fails separately.
//!
//! Even a small request can have 40,000 parts, so each part must be cheap. The handler yields to other tasks between
//! parts, logs only the first denied permission, and limits the number of error messages in the response.

use super::KafkaState;
use super::error::KafkaError;
use crate::call::{Call, Method};
use crate::read::{ReadLimits, Reader};
use crate::service::{AuthorizedTopic, Service, TargetPartition};
use seedlog_api::{ApiError, check_group_name, check_topic_name};
use seedlog_auth::{ANY_TOPIC, Permission};
use seedlog_broker::{Group, PartitionRead, Topic, Transaction};
use seedlog_kafka::{Api, ErrorCode};
use seedlog_records::check_transactional_id;
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::memory::Charge;
use seedlog_runtime::yield_now;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, OnceLock};

/// The number of parts after which the handler yields to other tasks.
const PARTS_PER_YIELD: Threshold = Threshold::new(16, "short_steps", 2);
/// The maximum number of error messages in a response. Further failures report only their code.
const ERROR_MESSAGES_MAX: usize = 256;

pub struct Handler {
    pub service: Service,
    pub kafka: Arc<KafkaState>,
    /// The copy of `service` that the readers of this request share.
    readers_service: OnceLock<Arc<Service>>,
    pub api: Api,
    pub version: i16,
    pub call: Call,
    /// The memory of the response so far.
    pub charge: Charge,
    /// The cached result of [`Handler::confirm`].
    confirmation: OnceLock<Result<(), ApiError>>,
    /// The first failure of any part. Metrics, logs and traces report it as the outcome of the request.
    first_failure: OnceLock<KafkaError>,
    part_count: AtomicUsize,
    error_message_count: AtomicUsize,
    was_denied: AtomicBool,
}

impl Handler {
    pub fn begin(service: &Service, kafka: &Arc<KafkaState>, api: Api, version: i16) -> Handler {
        let call = service.begin_call(Method::Kafka(api), |_| None);
        Handler {
            service: service.clone().in_call(&call),
            kafka: kafka.clone(),
            readers_service: OnceLock::new(),
            api,
            version,
            call,
            charge: service.caller().account.charge(0),
            confirmation: OnceLock::new(),
            first_failure: OnceLock::new(),
            part_count: AtomicUsize::new(0),
            error_message_count: AtomicUsize::new(0),
            was_denied: AtomicBool::new(false),
        }
    }

    pub fn end(self) {
        self.call.end(self.first_failure.get());
    }

    /// Charges `bytes` to the connection until the request ends, and waits until that memory may be used.
    pub async fn charge_memory(&mut self, bytes: usize) {
        self.charge.set(self.charge.bytes() + bytes);
        self.charge.account().wait_for_memory().await;
    }

    /// Takes back a part of what [`Handler::charge_memory`] or [`Handler::batches`] has charged.
    pub fn release_memory(&mut self, bytes: usize) {
        self.charge.set(self.charge.bytes().saturating_sub(bytes));
    }

    /// Records the failure of a part, and returns the error code for the response.
    pub fn report_code(&self, error: KafkaError) -> ErrorCode {
        let code = error.code;
        self.first_failure.get_or_init(|| error);
        code
    }

    /// Records the failure of a part, if any, and returns the error code and message for the response.
    pub fn report(&self, error: Option<KafkaError>) -> (ErrorCode, Option<String>) {
        let Some(error) = error else { return (ErrorCode::NONE, None) };
        let has_message = self.error_message_count.fetch_add(1, Relaxed) < ERROR_MESSAGES_MAX;
        let message = has_message.then(|| error.cause.to_string());
        (self.report_code(error), message)
    }

    /// Records the outcome of a part of a group or transaction request, and returns the error code for the response.
    pub fn report_coordinator_code(&self, outcome: Result<(), KafkaError>) -> ErrorCode {
        match outcome {
            Ok(()) => ErrorCode::NONE,
            Err(error) => self.report_code(error.for_coordinator_api()),
        }
    }

    /// Catches up with the leader: waits until this node has applied everything that was acknowledged before the
    /// request. The leader is asked only once per request.
    pub async fn confirm(&self) -> Result<(), KafkaError> {
        if let Some(confirmation) = self.confirmation.get() {
            return Ok(confirmation.clone()?);
        }
        let confirmation = Box::pin(self.service.confirm()).await;
        Ok(self.confirmation.get_or_init(|| confirmation).clone()?)
    }

    /// The next [`Handler::confirm`] asks the leader again.
    pub fn forget_confirmation(&mut self) {
        self.confirmation.take();
    }

    /// Validates a topic name, and checks the caller's permission for it. Unlike in the native API, an empty name does
    /// not stand for the topic `default`.
    pub async fn open<'a>(&'a self, permission: Permission, name: &'a str) -> Result<AuthorizedTopic<'a>, KafkaError> {
        self.begin_part().await;
        check_topic_name(name).map_err(|bad| KafkaError::new(self.code_of_invalid_name(), bad))?;
        self.check_repeated_denial(permission, name)?;
        self.record_denial(self.service.open(permission, name))
    }

    /// Checks a permission to describe the cluster.
    pub fn check_cluster(&self, permission: Permission) -> Result<(), KafkaError> {
        let opened =
            self.check_repeated_denial(permission, ANY_TOPIC).and_then(|()| self.service.open_status_for(permission));
        self.record_denial(opened).map(drop).map_err(KafkaError::for_cluster)
    }

    /// Once a part of the request was denied, refuses further forbidden parts before they reach the regular permission
    /// check, which would count and log each of them.
    fn check_repeated_denial(&self, permission: Permission, object: &str) -> Result<(), ApiError> {
        if self.was_denied.load(Relaxed) && !self.service.may(permission, object) {
            return Err(ApiError::PermissionDenied { what: "the access control list does not allow this".into() });
        }
        Ok(())
    }

    /// Passes `outcome` through, and remembers whether it was a denied permission.
    fn record_denial<T>(&self, outcome: Result<T, ApiError>) -> Result<T, KafkaError> {
        if matches!(outcome, Err(ApiError::PermissionDenied { .. })) {
            self.was_denied.store(true, Relaxed);
        }
        Ok(outcome?)
    }

    /// The error code for an invalid topic name. Most of Kafka's APIs do not validate names, and report an unknown
    /// topic.
    fn code_of_invalid_name(&self) -> ErrorCode {
        match self.api {
            Api::Metadata
            | Api::CreateTopics
            | Api::DescribeConfigs
            | Api::AlterConfigs
            | Api::IncrementalAlterConfigs => ErrorCode::INVALID_TOPIC_EXCEPTION,
            _ => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        }
    }

    pub async fn open_group<'a>(&'a self, permission: Permission, name: &'a str) -> Result<Group<'a>, KafkaError> {
        self.begin_part().await;
        check_group_name(name).map_err(|bad| KafkaError::new(ErrorCode::INVALID_GROUP_ID, bad))?;
        let checked = self.check_repeated_denial(permission, &seedlog_auth::group(name));
        let opened = self.record_denial(checked.and_then(|()| self.service.open_group(permission, name)));
        opened.map_err(|error| error.with_denial_code(ErrorCode::GROUP_AUTHORIZATION_FAILED).for_coordinator_api())
    }

    pub async fn open_transaction<'a>(
        &'a self,
        permission: Permission,
        id: &'a str,
    ) -> Result<Transaction<'a>, KafkaError> {
        self.begin_part().await;
        check_transactional_id(id).map_err(|bad| KafkaError::new(ErrorCode::INVALID_REQUEST, bad))?;
        let checked = self.check_repeated_denial(permission, &seedlog_auth::transaction(id));
        let opened = self.record_denial(checked.and_then(|()| self.service.open_transaction(permission, id)));
        opened.map_err(|error| {
            let error = error.with_denial_code(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
            if self.api == Api::Produce { error } else { error.for_coordinator_api() }
        })
    }

    /// Counts a part of the request, and periodically yields to other tasks.
    pub async fn begin_part(&self) {
        if self.part_count.fetch_add(1, Relaxed) % PARTS_PER_YIELD.get() == PARTS_PER_YIELD.get() - 1 {
            yield_now().await;
        }
    }

    /// Looks up the topic after catching up with the leader.
    pub async fn confirmed_topic(&self, opened: &AuthorizedTopic<'_>) -> Result<Topic, KafkaError> {
        self.confirm().await?;
        let unknown = || ApiError::UnknownTopic { name: opened.name().to_owned(), similar: None };
        Ok(opened.local(None).ok_or_else(unknown)?)
    }

    /// Checks the permission, and looks up the partition in the local state. If it is missing there, the node catches
    /// up with the leader before it reports an error.
    pub async fn partition(
        &self,
        permission: Permission,
        name: &str,
        number: i32,
    ) -> Result<TargetPartition, KafkaError> {
        let opened = self.open(permission, name).await?;
        let number = Some(number.cast_unsigned());
        if let Some(topic) = opened.local(None)
            && let Ok(target) = opened.partition_of(&topic, number)
        {
            return Ok(target);
        }

        let confirmed = self.confirmed_topic(&opened).await?;
        Ok(opened.partition_of(&confirmed, number)?)
    }

    /// As [`Handler::partition`], for reading.
    pub async fn reader(&self, permission: Permission, name: &str, number: i32) -> Result<Reader, KafkaError> {
        let target = self.partition(permission, name, number).await?;
        Ok(self.reader_of(permission, name, target))
    }

    /// A reader of a partition that this request has already opened.
    pub fn reader_of(&self, permission: Permission, name: &str, target: TargetPartition) -> Reader {
        let service = self.readers_service.get_or_init(|| Arc::new(self.service.clone()));
        Reader::new(service.clone(), name, target, permission)
    }

    /// [`Reader::batches`] as a part of this request. The batches are charged until the request ends.
    pub async fn batches(
        &mut self,
        reader: &Reader,
        from: u64,
        limits: ReadLimits,
        memory_of: impl Fn(usize) -> usize,
    ) -> Result<PartitionRead, KafkaError> {
        self.begin_part().await;
        self.check_repeated_denial(reader.permission, &reader.topic)?;
        self.charge.account().wait_for_memory().await;

        let read = reader.batches(from, limits, &mut self.charge, memory_of).await;
        let batches = self.record_denial(read)?;

        // The charge also covers copies, which the caller may make only once their memory is free.
        self.charge.account().wait_for_memory().await;
        Ok(batches)
    }
}
