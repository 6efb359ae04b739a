//! The login of a connection: SaslHandshake chooses the mechanism, and SaslAuthenticate carries its messages (KIP-152).
//! After version 0 of the handshake, the messages come without a request around them (KIP-43).
//!
//! A login must precede all requests except ApiVersions, and never expires. A failed login closes the connection.

use super::error::KafkaError;
use super::handler::Handler;
use crate::guard::ScramLogin;
use crate::service::Service;
use bytes::Bytes;
use seedlog_api::ApiError;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use seedlog_runtime::rpc::Caller;
use seedlog_state::access::Mechanism;
use std::io;

const PLAIN: &str = "PLAIN";

/// The progress of a connection's login.
#[derive(Default)]
pub enum SaslState {
    /// The client may still send a handshake.
    #[default]
    NotStarted,
    InProgress {
        expects: ExpectedSaslMessage,
        /// Whether the SASL messages arrive bare, without a SaslAuthenticate request around them.
        is_unwrapped: bool,
    },
    /// The connection must continue as this caller.
    Succeeded(Caller),
    /// The connection must end after the response.
    Failed,
    /// The identity of the connection is final.
    IdentityFinal,
}

/// The message that the client must send next.
pub enum ExpectedSaslMessage {
    Plain,
    ScramFirst(Mechanism),
    ScramFinal(Box<ScramLogin>),
}

impl SaslState {
    pub fn handshake(&mut self, handler: &Handler, request: SaslHandshakeRequest) -> SaslHandshakeResponse {
        if !handler.service.accepts_passwords() {
            // The response has no message, but clients print the list of mechanisms. librdkafka prints 32 characters.
            let what = "none (setting passwords is off)";
            let error = handler.report_code(KafkaError::new(ErrorCode::UNSUPPORTED_SASL_MECHANISM, what));
            return SaslHandshakeResponse { error, mechanisms: vec![what.to_owned()] };
        }
        if !matches!(self, SaslState::NotStarted) {
            return SaslHandshakeResponse {
                error: handler.report_code(self.fail_out_of_order()),
                mechanisms: Vec::new(),
            };
        }

        let names = Mechanism::ALL.map(Mechanism::name).into_iter().chain([PLAIN]);
        let mechanisms = names.map(str::to_owned).collect();
        let expects = match Mechanism::ALL.into_iter().find(|mechanism| mechanism.name() == request.mechanism) {
            Some(mechanism) => ExpectedSaslMessage::ScramFirst(mechanism),
            None if request.mechanism == PLAIN => ExpectedSaslMessage::Plain,
            None => {
                *self = SaslState::Failed;
                let error = KafkaError::new(ErrorCode::UNSUPPORTED_SASL_MECHANISM, "unsupported SASL mechanism");
                return SaslHandshakeResponse { error: handler.report_code(error), mechanisms };
            }
        };
        *self = SaslState::InProgress { expects, is_unwrapped: handler.version == 0 };
        SaslHandshakeResponse { error: ErrorCode::NONE, mechanisms }
    }

    /// Handles SaslAuthenticate.
    ///
    /// # Errors
    /// If the node cannot check the login now. Clients take each error code as final, so the connection ends instead.
    pub async fn authenticate(
        &mut self,
        handler: &Handler,
        request: SaslAuthenticateRequest,
    ) -> io::Result<SaslAuthenticateResponse> {
        match self.exchange(&handler.service, &request.auth_bytes).await {
            Ok(auth_bytes) => Ok(SaslAuthenticateResponse { auth_bytes, ..SaslAuthenticateResponse::default() }),
            Err(error) if error.code.is_retriable() => Err(io::Error::other(error.cause)),
            Err(error) => {
                let (error, error_message) = handler.report(Some(error));
                Ok(SaslAuthenticateResponse { error, error_message, ..SaslAuthenticateResponse::default() })
            }
        }
    }

    /// Takes the client's next message, and returns the server's.
    pub async fn exchange(&mut self, service: &Service, message: &[u8]) -> Result<Bytes, KafkaError> {
        let (expects, is_unwrapped) = match std::mem::replace(self, SaslState::Failed) {
            SaslState::InProgress { expects, is_unwrapped } => (expects, is_unwrapped),
            other => {
                *self = other;
                return Err(self.fail_out_of_order());
            }
        };

        let node = service.guarded_broker();
        let caller = service.caller();
        match expects {
            ExpectedSaslMessage::Plain => {
                *self = SaslState::Succeeded(service.log_in_with_plain(message).await.map_err(login_error)?);
                Ok(Bytes::new())
            }
            ExpectedSaslMessage::ScramFirst(mechanism) => {
                let login = node.begin_scram(caller, mechanism, message).await.map_err(login_error)?;
                let challenge = login.challenge.message();
                *self = SaslState::InProgress { expects: ExpectedSaslMessage::ScramFinal(login.into()), is_unwrapped };
                Ok(challenge.into())
            }
            ExpectedSaslMessage::ScramFinal(login) => {
                let (user, signature) = node.finish_scram(caller, *login, message).await.map_err(login_error)?;
                *self = SaslState::Succeeded(user);
                Ok(signature.into())
            }
        }
    }

    /// Fails the login because of an unexpected SASL request. As in Kafka, a connection whose identity is already final
    /// gets the error but stays open.
    fn fail_out_of_order(&mut self) -> KafkaError {
        if !matches!(self, SaslState::IdentityFinal) {
            *self = SaslState::Failed;
        }
        let what = "a connection logs in once, before other requests: first SaslHandshake, then SaslAuthenticate";
        KafkaError::new(ErrorCode::ILLEGAL_SASL_STATE, what)
    }
}

fn login_error(cause: ApiError) -> KafkaError {
    match cause {
        ApiError::LoginFailed => KafkaError { code: ErrorCode::SASL_AUTHENTICATION_FAILED, cause },
        other => other.into(),
    }
}
