//! [`Handler`]: the state of one request. A request has many parts, and each part has its own outcome.
//!
//! A small request can have 40,000 parts. So a part must cost little: the handler lets other tasks run in between, logs
//! only the first refusal of the access control list, and gives only the first failures a message.

use super::error::KafkaError;
use crate::call::{Call, Method};
use crate::open::{Opened, Target};
use crate::read::{ReadLimits, Reader};
use crate::service::Service;
use seedlog_api::{ApiError, check_group_name, check_topic_name};
use seedlog_auth::{ANY_TOPIC, Permission};
use seedlog_broker::{Group, Read, Topic, Transaction};
use seedlog_kafka::{Api, ErrorCode};
use seedlog_records::check_transactional_id;
use seedlog_runtime::memory::Charge;
use seedlog_runtime::yield_now;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, OnceLock};

/// After so many parts, the handler lets other tasks run.
const PARTS_IN_A_ROW: usize = 16;
/// The most error messages in a response. Further failures have only their code.
const MESSAGES_MAX: usize = 256;

pub struct Handler {
    pub service: Service,
    /// The copy of `service` that the readers of this request share.
    readers_service: OnceLock<Arc<Service>>,
    api: Api,
    pub version: i16,
    pub call: Call,
    /// The memory of the response so far.
    pub charge: Charge,
    /// The leader's response, once this request has asked for it.
    confirmation: OnceLock<Result<(), ApiError>>,
    /// The first failure of a part is the outcome of the call in metrics, logs and traces.
    failure: OnceLock<KafkaError>,
    parts: AtomicUsize,
    messages: AtomicUsize,
    was_denied: AtomicBool,
}

impl Handler {
    pub fn begin(service: &Service, api: Api, version: i16) -> Handler {
        let call = service.begin_call(Method::Kafka(api), |_| None);
        Handler {
            service: service.clone().in_call(&call),
            readers_service: OnceLock::new(),
            api,
            version,
            call,
            charge: service.caller().account.charge(0),
            confirmation: OnceLock::new(),
            failure: OnceLock::new(),
            parts: AtomicUsize::new(0),
            messages: AtomicUsize::new(0),
            was_denied: AtomicBool::new(false),
        }
    }

    pub fn end(self) {
        self.call.end(self.failure.get());
    }

    /// Charges more memory to the connection until the request ends. Returns when the request may take it.
    pub async fn charge_memory(&mut self, bytes: usize) {
        self.charge.set(self.charge.bytes() + bytes);
        self.charge.account().turn().await;
    }

    /// Notes the failure of a part, and returns its code.
    pub fn code(&self, error: KafkaError) -> ErrorCode {
        let code = error.code;
        self.failure.get_or_init(|| error);
        code
    }

    /// As [`Handler::code`], with the message, for a part that may have succeeded.
    pub fn report(&self, error: Option<KafkaError>) -> (ErrorCode, Option<String>) {
        let Some(error) = error else { return (ErrorCode::NONE, None) };
        let has_message = self.messages.fetch_add(1, Relaxed) < MESSAGES_MAX;
        let message = has_message.then(|| error.cause.to_string());
        (self.code(error), message)
    }

    /// As [`Handler::code`], for the outcome of a part of a group request.
    pub fn coordinator_code(&self, outcome: Result<(), KafkaError>) -> ErrorCode {
        match outcome {
            Ok(()) => ErrorCode::NONE,
            Err(error) => self.code(error.of_coordinator()),
        }
    }

    /// Returns when this node has applied all that was acknowledged before the request. Asks the leader only once.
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

    /// Opens a topic. Here the empty name does not mean `default`.
    pub async fn open<'a>(&'a self, permission: Permission, name: &'a str) -> Result<Opened<'a>, KafkaError> {
        self.begin_part().await;
        check_topic_name(name).map_err(|bad| KafkaError::new(self.code_of_invalid_name(), bad))?;
        self.check_quietly(permission, name)?;
        self.noting_denial(self.service.open(permission, name))
    }

    /// Checks a permission to describe the cluster.
    pub fn check_cluster(&self, permission: Permission) -> Result<(), KafkaError> {
        let opened = self.check_quietly(permission, ANY_TOPIC).and_then(|()| self.service.open_status_for(permission));
        self.noting_denial(opened).map(drop).map_err(KafkaError::of_cluster)
    }

    /// After the first denial of a request, further ones end here, and are neither counted nor logged.
    fn check_quietly(&self, permission: Permission, object: &str) -> Result<(), ApiError> {
        if self.was_denied.load(Relaxed) && !self.service.may(permission, object) {
            return Err(ApiError::PermissionDenied { what: "the access control list does not allow this".into() });
        }
        Ok(())
    }

    fn noting_denial<T>(&self, outcome: Result<T, ApiError>) -> Result<T, KafkaError> {
        if matches!(outcome, Err(ApiError::PermissionDenied { .. })) {
            self.was_denied.store(true, Relaxed);
        }
        Ok(outcome?)
    }

    /// Most of Kafka's APIs only look a name up, and do not check it.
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
        let checked = self.check_quietly(permission, &seedlog_auth::group(name));
        let opened = self.noting_denial(checked.and_then(|()| self.service.open_group(permission, name)));
        opened.map_err(|error| error.denied_as(ErrorCode::GROUP_AUTHORIZATION_FAILED).of_coordinator())
    }

    pub async fn open_transaction<'a>(
        &'a self,
        permission: Permission,
        id: &'a str,
    ) -> Result<Transaction<'a>, KafkaError> {
        self.begin_part().await;
        check_transactional_id(id).map_err(|bad| KafkaError::new(ErrorCode::INVALID_REQUEST, bad))?;
        let checked = self.check_quietly(permission, &seedlog_auth::transaction(id));
        let opened = self.noting_denial(checked.and_then(|()| self.service.open_transaction(permission, id)));
        opened.map_err(|error| {
            let error = error.denied_as(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
            if self.api == Api::Produce { error } else { error.of_coordinator() }
        })
    }

    /// Lets other tasks run from time to time.
    pub async fn begin_part(&self) {
        if self.parts.fetch_add(1, Relaxed) % PARTS_IN_A_ROW == PARTS_IN_A_ROW - 1 {
            yield_now().await;
        }
    }

    /// The topic according to the leader.
    pub async fn topic(&self, opened: &Opened<'_>) -> Result<Topic, KafkaError> {
        self.confirm().await?;
        let unknown = || ApiError::UnknownTopic { name: opened.name().to_owned(), similar: None };
        Ok(opened.local(None).ok_or_else(unknown)?)
    }

    /// The partition according to this node. Only the leader can say that a partition does not exist.
    pub async fn partition(&self, permission: Permission, name: &str, number: i32) -> Result<Target, KafkaError> {
        let opened = self.open(permission, name).await?;
        let number = Some(number.cast_unsigned());
        if let Some(topic) = opened.local(None)
            && let Ok(target) = opened.partition_of(&topic, number)
        {
            return Ok(target);
        }

        let confirmed = self.topic(&opened).await?;
        Ok(opened.partition_of(&confirmed, number)?)
    }

    /// As [`Handler::partition`], for reading.
    pub async fn reader(&self, permission: Permission, name: &str, number: i32) -> Result<Reader, KafkaError> {
        let target = self.partition(permission, name, number).await?;
        let service = self.readers_service.get_or_init(|| Arc::new(self.service.clone()));
        Ok(Reader::new(service.clone(), name, target, permission))
    }

    /// [`Reader::batches`] as a part of this request. The batches are charged until the request ends.
    pub async fn batches(
        &mut self,
        reader: &Reader,
        from: u64,
        limits: ReadLimits,
        memory_of: impl Fn(usize) -> usize,
    ) -> Result<Read, KafkaError> {
        self.begin_part().await;
        self.check_quietly(reader.permission, &reader.topic)?;
        self.charge.account().turn().await;

        let read = reader.batches(from, limits, &mut self.charge, memory_of).await;
        let batches = self.noting_denial(read)?;

        // The charge also covers copies, which the caller may make only once their memory is free.
        self.charge.account().turn().await;
        Ok(batches)
    }
}
