//! The login of a connection: SaslHandshake chooses the mechanism, and SaslAuthenticate carries its messages (KIP-152).
//! After version 0 of the handshake, the messages come without a request around them (KIP-43).
//!
//! A login precedes all requests except ApiVersions, and has no lifetime. A failed one ends the connection.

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

#[derive(Default)]
pub enum Sasl {
    /// The client may still send a handshake.
    #[default]
    Possible,
    InProgress {
        expects: Step,
        is_unwrapped: bool,
    },
    /// The connection must continue as this caller.
    Succeeded(Caller),
    /// The connection must end after the response.
    Failed,
    /// The identity of the connection is final.
    Over,
}

pub enum Step {
    Plain,
    ScramFirst(Mechanism),
    ScramFinal(Box<ScramLogin>),
}

impl Sasl {
    pub fn handshake(&mut self, handler: &Handler, request: SaslHandshakeRequest) -> SaslHandshakeResponse {
        if !handler.service.accepts_passwords() {
            // The response has no message, but clients print the list of mechanisms. librdkafka prints 32 characters.
            let what = "none (setting passwords is off)";
            let error = handler.code(KafkaError::new(ErrorCode::UNSUPPORTED_SASL_MECHANISM, what));
            return SaslHandshakeResponse { error, mechanisms: vec![what.to_owned()] };
        }
        if !matches!(self, Sasl::Possible) {
            return SaslHandshakeResponse { error: handler.code(self.out_of_order()), mechanisms: Vec::new() };
        }

        let names = Mechanism::ALL.map(Mechanism::name).into_iter().chain([PLAIN]);
        let mechanisms = names.map(str::to_owned).collect();
        let expects = match Mechanism::ALL.into_iter().find(|mechanism| mechanism.name() == request.mechanism) {
            Some(mechanism) => Step::ScramFirst(mechanism),
            None if request.mechanism == PLAIN => Step::Plain,
            None => {
                *self = Sasl::Failed;
                let error = KafkaError::new(ErrorCode::UNSUPPORTED_SASL_MECHANISM, "unsupported SASL mechanism");
                return SaslHandshakeResponse { error: handler.code(error), mechanisms };
            }
        };
        *self = Sasl::InProgress { expects, is_unwrapped: handler.version == 0 };
        SaslHandshakeResponse { error: ErrorCode::NONE, mechanisms }
    }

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
        let (expects, is_unwrapped) = match std::mem::replace(self, Sasl::Failed) {
            Sasl::InProgress { expects, is_unwrapped } => (expects, is_unwrapped),
            other => {
                *self = other;
                return Err(self.out_of_order());
            }
        };

        let node = service.node();
        let caller = service.caller();
        match expects {
            Step::Plain => {
                *self = Sasl::Succeeded(service.log_in_with_plain(message).await.map_err(failure)?);
                Ok(Bytes::new())
            }
            Step::ScramFirst(mechanism) => {
                let login = node.begin_scram(caller, mechanism, message).await.map_err(failure)?;
                let challenge = login.challenge.message();
                *self = Sasl::InProgress { expects: Step::ScramFinal(login.into()), is_unwrapped };
                Ok(challenge.into())
            }
            Step::ScramFinal(login) => {
                let (user, signature) = node.finish_scram(caller, *login, message).await.map_err(failure)?;
                *self = Sasl::Succeeded(user);
                Ok(signature.into())
            }
        }
    }

    /// As in Kafka, a connection whose identity is final stays open.
    fn out_of_order(&mut self) -> KafkaError {
        if !matches!(self, Sasl::Over) {
            *self = Sasl::Failed;
        }
        let what = "a connection logs in once, before other requests: first SaslHandshake, then SaslAuthenticate";
        KafkaError::new(ErrorCode::ILLEGAL_SASL_STATE, what)
    }
}

fn failure(cause: ApiError) -> KafkaError {
    match cause {
        ApiError::LoginFailed => KafkaError { code: ErrorCode::SASL_AUTHENTICATION_FAILED, cause },
        other => other.into(),
    }
}
