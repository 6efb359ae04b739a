//! Accepts connections and runs their TLS handshakes concurrently, so that no client waits for another.

use super::ServerTls;
use super::explain::server_error_message;
use super::plaintext::{Greeting, read_greeting};
use super::refusal::HandshakeFailure;
use crate::accept::{KAFKA_TLS_CONNECTION_BYTES, OpenConnection, accept};
use crate::clock;
use crate::rpc::{Identity, Socket};
use crate::supervisor::supervised;
use crate::warnings::warn;
use rustls::server::Acceptor;
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio_rustls::LazyConfigAcceptor;

/// How long a handshake may take.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The limit for handshakes in progress. It applies separately to clients that have sent their first message and to
/// those that have not. Over the limit, the server aborts the oldest handshake, whose client is most likely silent.
/// With one limit for both kinds, clients that stall after their first message would push out new ones.
const HANDSHAKES_MAX: usize = 256;

/// A connection whose handshake has succeeded, or a Kafka connection that needs none.
pub struct AdmittedConnection {
    pub socket: Socket,
    pub connection: OpenConnection,
    /// `None` if certificates are optional, and the client has presented none.
    pub identity: Option<Identity>,
}

pub struct Handshakes {
    listener: TcpListener,
    tls: Arc<ServerTls>,
    running: JoinSet<Option<AdmittedConnection>>,
    /// The same handshakes, the oldest first, and some that have ended.
    by_age: VecDeque<PendingHandshake>,
}

struct PendingHandshake {
    task: AbortHandle,
    /// Whether the client has sent its first message.
    has_client_hello: Arc<AtomicBool>,
}

impl Handshakes {
    pub fn new(listener: TcpListener, tls: Arc<ServerTls>) -> Handshakes {
        Handshakes { listener, tls, running: JoinSet::new(), by_age: VecDeque::new() }
    }

    /// Returns the next connection.
    pub async fn next(&mut self) -> AdmittedConnection {
        loop {
            crate::select! {
                Some(done) = self.running.join_next() => if let Ok(Some(accepted)) = done {
                    return accepted;
                },
                (socket, connection) = accept(&self.listener) => self.begin(socket, connection),
            }
        }
    }

    fn begin(&mut self, socket: TcpStream, mut connection: OpenConnection) {
        connection.charge_idle_bytes(KAFKA_TLS_CONNECTION_BYTES);
        if self.by_age.len() >= HANDSHAKES_MAX {
            self.by_age.retain(|handshake| !handshake.task.is_finished());
            for has_client_hello in [false, true] {
                self.abort_oldest_if_full(has_client_hello);
            }
        }

        let has_client_hello = Arc::new(AtomicBool::new(false));
        let task =
            self.running.spawn(supervised(handshake(socket, connection, self.tls.clone(), has_client_hello.clone())));
        self.by_age.push_back(PendingHandshake { task, has_client_hello });
    }

    /// Makes room for one more handshake of this kind.
    fn abort_oldest_if_full(&mut self, has_client_hello: bool) {
        let mut same_stage = self
            .by_age
            .iter()
            .enumerate()
            .filter(|(_, one)| one.has_client_hello.load(Ordering::Relaxed) == has_client_hello);
        let Some((oldest, _)) = same_stage.next() else { return };
        if same_stage.count() + 1 < HANDSHAKES_MAX {
            return;
        }

        if let Some(given_up) = self.by_age.remove(oldest) {
            given_up.task.abort();
        }
        HandshakeFailure::TooMany.count();
        let what = format!("closed a connection without a TLS handshake: {HANDSHAKES_MAX} others were in progress");
        warn("handshakes", &what);
    }
}

async fn handshake(
    socket: TcpStream,
    connection: OpenConnection,
    tls: Arc<ServerTls>,
    has_client_hello: Arc<AtomicBool>,
) -> Option<AdmittedConnection> {
    let address = socket.peer_addr().map_or_else(|_| "a client".to_owned(), |address| address.to_string());
    let account = connection.account().clone();
    let outcome = negotiate(socket, connection, &tls, &has_client_hello);

    let outcome = crate::select! {
        () = account.closed() => return None,
        outcome = clock::timeout(HANDSHAKE_TIMEOUT, outcome) => outcome,
    };

    let (refusal, why) = match outcome {
        Ok(Ok(Some(accepted))) => return Some(accepted),
        Ok(Ok(None)) => (HandshakeFailure::Plaintext, "it does not speak TLS".to_owned()),
        Ok(Err(error)) => (HandshakeFailure::of(&error), server_error_message(&error)),
        Err(_) => (HandshakeFailure::Timeout, format!("no TLS handshake within {HANDSHAKE_TIMEOUT:?}")),
    };
    refusal.count();
    warn(&why, &format!("refused a connection from {address}: {why}"));
    None
}

/// Returns `None` if the client does not use TLS, although it must.
async fn negotiate(
    mut socket: TcpStream,
    connection: OpenConnection,
    tls: &ServerTls,
    has_client_hello: &AtomicBool,
) -> io::Result<Option<AdmittedConnection>> {
    match read_greeting(&mut socket).await? {
        Greeting::Tls => {}
        Greeting::Kafka if tls.accepts_plaintext_kafka() => {
            return Ok(Some(AdmittedConnection { socket: Socket::Left(socket), connection, identity: None }));
        }
        Greeting::Kafka | Greeting::Other => return Ok(None),
    }

    let begun = LazyConfigAcceptor::new(Acceptor::default(), socket).await?;
    has_client_hello.store(true, Ordering::Relaxed);
    let stream = begun.into_stream(tls.current().config()).await?;

    let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
    let identity = tls.identity(chain).map_err(io::Error::other)?;
    Ok(Some(AdmittedConnection { socket: Socket::Right(stream.into()), connection, identity }))
}
