//! Sends the requests of a group's member in the Kafka protocol. Every node passes them to the leader.

use super::Cluster;
use super::tries::Tries;
use crate::error::Error;
use crate::kafka::{Connection, ErrorCode, Request};
use seedlog_api::ApiError;
use seedlog_runtime::clock;
use std::time::Duration;
use tonic::Code;

pub(crate) struct Coordinator {
    cluster: Cluster,
    /// How long one node may take. Then the request goes to another one, early enough to keep the session.
    attempt_timeout: Duration,
    connected: Option<(String, Connection)>,
}

impl Coordinator {
    pub fn new(cluster: Cluster, session_timeout: Duration) -> Coordinator {
        Coordinator {
            attempt_timeout: cluster.options.attempt_timeout.min(session_timeout / 3),
            cluster,
            connected: None,
        }
    }

    /// Returns the first response with a final code, and when its request was sent. `code` returns the code of a
    /// response, and the reason if the response has one. A request that `waits` for other members has no time limit.
    ///
    /// # Errors
    /// If no leader has responded within the call timeout, or if the login is refused.
    pub async fn call<R: Request>(
        &mut self,
        request: &R,
        waits: bool,
        code: impl Fn(&R::Response) -> (ErrorCode, &str),
    ) -> Result<(R::Response, clock::Instant), Error> {
        let call_timeout = self.cluster.options.call_timeout;
        let mut tries = Tries::new(call_timeout);
        loop {
            let error = match self.connection(tries.deadline).await {
                Ok((address, mut connection)) => {
                    let sent = clock::now();
                    let result = clock::timeout(self.attempt_timeout, connection.call(request)).await;
                    let error = match result {
                        Ok(Ok(response)) => {
                            let (code, reason) = code(&response);
                            if !code.is_retriable() {
                                self.cluster.resolver.responded(&address);
                                self.connected = Some((address, connection));
                                return Ok((response, sent));
                            }
                            Error::Server(retriable_error(reason))
                        }
                        Ok(Err(_)) => Error::ConnectionBroken,
                        // The next connection shows whether the node is still running.
                        Err(_) if waits => {
                            tries = Tries::new(call_timeout);
                            self.cluster.resolver.request_refresh();
                            continue;
                        }
                        Err(elapsed) => Error::Deadline { after: elapsed.after },
                    };
                    self.cluster.resolver.failed(&address);
                    error
                }
                Err(error) => error,
            };

            if error.is_login_refused() || !tries.again(&self.cluster.resolver).await {
                return Err(error);
            }
        }
    }

    /// The node that gave the response of the last call. Empty if that call has failed.
    pub fn address(&self) -> &str {
        self.connected.as_ref().map_or("", |(address, _)| address)
    }

    /// Takes the connection, so that a cancelled call leaves none with an unread response.
    async fn connection(&mut self, deadline: clock::Instant) -> Result<(String, Connection), Error> {
        if let Some(connected) = self.connected.take() {
            return Ok(connected);
        }

        let picked = self.cluster.resolver.for_produce(deadline).await?;
        let open = Connection::open(&picked.client.options.dialer, &picked.address);
        let error = match clock::timeout(self.attempt_timeout, open).await {
            Ok(Ok(connection)) => return Ok((picked.address, connection)),
            Ok(Err(error)) => match error.downcast::<ApiError>() {
                Ok(refusal) => return Err(Error::Server(refusal)),
                Err(error) => Error::Status { code: Code::Unavailable, message: error.to_string() },
            },
            Err(elapsed) => Error::Deadline { after: elapsed.after },
        };
        self.cluster.resolver.failed(&picked.address);
        Err(error)
    }
}

fn retriable_error(reason: &str) -> ApiError {
    if reason.is_empty() { ApiError::NoLeader } else { ApiError::NotReady { what: reason.to_owned() } }
}
