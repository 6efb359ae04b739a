//! Tells the protocols on one port apart by the first byte of a connection, after TLS. The Kafka protocol begins with a
//! length of at most 100 MiB, and HTTP with a letter.

use super::caller::{Caller, PortRole};
use super::coalescing_socket::CoalescingSocket;
use super::socket::{Socket, peek, server_name, tcp};
use super::{KafkaHandler, stream};
use crate::accept::{FIRST_REQUEST_DEADLINE, HTTP_CONNECTION_BYTES, OpenConnection, accept};
use crate::clock;
use crate::memory::socket::limit_unread_bytes;
use crate::supervisor::supervised;
use crate::tls::{Handshakes, ServerTls};
use crate::warnings::WarningLimiter;
use std::io;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

/// A connection whose first byte is higher does not speak the Kafka protocol.
pub const KAFKA_FIRST_BYTE_MAX: u8 = 6;

pub struct Multiplexer {
    source: ConnectionSource,
    role: PortRole,
    /// The connections whose first byte has not arrived.
    undecided: JoinSet<Option<(u8, AcceptedConnection)>>,
}

enum ConnectionSource {
    Plain(TcpListener),
    Tls(Handshakes),
}

struct AcceptedConnection {
    socket: Socket,
    connection: OpenConnection,
    caller: Caller,
}

impl Multiplexer {
    pub fn new(listener: TcpListener, tls: Option<Arc<ServerTls>>, role: PortRole) -> Multiplexer {
        let source = match tls {
            None => ConnectionSource::Plain(listener),
            Some(tls) => ConnectionSource::Tls(Handshakes::new(listener, tls)),
        };
        Multiplexer { source, role, undecided: JoinSet::new() }
    }

    /// Returns the next HTTP connection. Passes Kafka connections to the result of `kafka`, or closes them.
    pub async fn next(&mut self, kafka: impl Fn() -> Option<KafkaHandler>) -> CoalescingSocket {
        loop {
            crate::select! {
                Some(decided) = self.undecided.join_next() => match decided {
                    Ok(Some((..=KAFKA_FIRST_BYTE_MAX, accepted))) => if let Some(kafka) = kafka() {
                        drop(crate::spawn(accepted.serve_kafka(kafka)));
                    },
                    Ok(Some((_, mut http))) => {
                        http.connection.charge_idle_bytes(HTTP_CONNECTION_BYTES);
                        return CoalescingSocket::new(http.socket, http.connection, http.caller);
                    }
                    Ok(None) | Err(_) => {}
                },
                accepted = self.source.next(self.role) => {
                    drop(self.undecided.spawn(supervised(accepted.with_first_byte())));
                }
            }
        }
    }
}

impl ConnectionSource {
    async fn next(&mut self, port_role: PortRole) -> AcceptedConnection {
        let (socket, connection, identity) = match self {
            ConnectionSource::Plain(listener) => {
                let (socket, connection) = accept(listener).await;
                (Socket::Left(socket), connection, None)
            }
            ConnectionSource::Tls(handshakes) => {
                let accepted = handshakes.next().await;
                (accepted.socket, accepted.connection, accepted.identity.map(Arc::new))
            }
        };

        let address = tcp(&socket).peer_addr().ok();
        let host = server_name(&socket).map(Arc::from);
        let account = connection.account().clone();
        let caller = Caller { address, identity, host, port_role, account, ..Caller::default() };
        AcceptedConnection { socket, connection, caller }
    }
}

impl AcceptedConnection {
    async fn with_first_byte(mut self) -> Option<(u8, AcceptedConnection)> {
        let first = crate::select! {
            () = self.caller.account.closed() => return None,
            first = clock::timeout(FIRST_REQUEST_DEADLINE, peek(&mut self.socket)) => first,
        };
        match first {
            Ok(Some(byte)) => Some((byte, self)),
            Ok(None) => None,
            Err(_) => {
                self.connection.count_as_silent();
                None
            }
        }
    }

    async fn serve_kafka(self, kafka: KafkaHandler) {
        let AcceptedConnection { socket, connection, caller } = self;
        limit_unread_bytes(tcp(&socket));
        // The protocol has no pings, and load balancers drop idle connections silently.
        let every = std::time::Duration::from_secs(20);
        let probes = socket2::TcpKeepalive::new().with_time(every).with_interval(every);
        let _ = socket2::SockRef::from(tcp(&socket)).set_tcp_keepalive(&probes);

        let from = caller.address.map_or_else(|| "a client".to_owned(), |address| address.to_string());
        let (reader, writer) = stream::split(socket);
        let served = crate::select! {
            () = connection.account().closed() => return,
            served = connection.account().while_open(kafka(caller, reader, writer)) => served,
        };

        if let Some(Err(error)) = served
            && error.kind() == io::ErrorKind::InvalidData
        {
            // Each fault has its own line, so that one persistent client does not hide the others.
            static WARNINGS: WarningLimiter = WarningLimiter::new(10);
            WARNINGS.warn(&error.to_string(), &format!("closed the Kafka connection from {from}: {error}"));
        }
    }
}
