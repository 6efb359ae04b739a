//! [`Handler`]: the state of one request. A request has many parts, and each part has its own outcome.

use super::error::KafkaError;
use crate::call::{Call, Method};
use crate::open::{Opened, Target};
use crate::service::Service;
use seedlog_api::{ApiError, check_topic_name};
use seedlog_auth::Action;
use seedlog_kafka::{Api, ErrorCode};
use seedlog_raft::Topic;
use seedlog_runtime::memory::Charge;
use std::sync::OnceLock;

pub struct Handler {
    pub service: Service,
    pub version: i16,
    pub call: Call,
    /// The memory of the response so far.
    pub charge: Charge,
    /// The leader's answer, once this request has asked for it.
    confirmation: OnceLock<Result<(), ApiError>>,
    /// The first failure of a part is the outcome of the call in metrics, logs and traces.
    failure: OnceLock<ApiError>,
}

impl Handler {
    pub fn begin(service: &Service, api: Api, version: i16) -> Handler {
        let call = Call::begin(service, Method::Kafka(api), |_| None);
        let (service, charge) = (service.clone().within(&call), service.caller().account.charge(0));
        Handler { service, version, call, charge, confirmation: OnceLock::new(), failure: OnceLock::new() }
    }

    pub fn end(self) {
        self.call.end(self.failure.get());
    }

    /// Counts further memory until the request ends.
    pub fn count(&mut self, bytes: usize) {
        self.charge.set(self.charge.bytes() + bytes);
    }

    /// Notes the failure of a part, and returns its code.
    pub fn code(&self, error: KafkaError) -> ErrorCode {
        self.failure.get_or_init(|| error.cause);
        error.code
    }

    /// As [`Handler::code`], with the message, for a part that may have succeeded.
    pub fn report(&self, error: Option<KafkaError>) -> (ErrorCode, Option<String>) {
        let message = error.as_ref().map(|error| error.cause.to_string());
        (error.map_or(ErrorCode::NONE, |error| self.code(error)), message)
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

    /// Opens a topic for `action`, or to describe it. Here the empty name does not mean `default`.
    pub fn open<'a>(&'a self, action: Option<Action>, name: &'a str) -> Result<Opened<'a>, KafkaError> {
        check_topic_name(name).map_err(|bad| KafkaError::new(ErrorCode::INVALID_TOPIC_EXCEPTION, bad))?;
        Ok(action.map_or_else(|| self.service.open_to_describe(name), |action| self.service.open(action, name))?)
    }

    /// The topic according to the leader.
    pub async fn topic(&self, opened: &Opened<'_>) -> Result<Topic, KafkaError> {
        self.confirm().await?;
        Ok(opened
            .local(None)
            .ok_or_else(|| ApiError::UnknownTopic { name: opened.name().to_owned(), similar: None })?)
    }

    /// The partition according to this node. Only the leader can say that a partition does not exist.
    pub async fn partition(&self, action: Option<Action>, name: &str, number: i32) -> Result<Target, KafkaError> {
        let (opened, number) = (self.open(action, name)?, Some(number.cast_unsigned()));
        if let Some(Ok(target)) = opened.local(None).map(|topic| opened.partition_of(&topic, number)) {
            return Ok(target);
        }
        Ok(opened.partition_of(&self.topic(&opened).await?, number)?)
    }
}
