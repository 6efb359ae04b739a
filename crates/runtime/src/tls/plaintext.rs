//! Notices a client that does not speak TLS, and tells it so if it speaks HTTP.

use crate::clock;
use crate::rpc::KAFKA_FIRST_BYTE_MAX;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// The first byte of each TLS connection.
const HANDSHAKE: u8 = 22;
/// How long a client may take to read the response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

const HTTP_1_RESPONSE: &[u8] = b"HTTP/1.1 400 Bad Request\r\ncontent-type: text/plain\r\nconnection: close\r\n\r\n\
    This port speaks TLS. Use https://.\n";

/// Two frames: SETTINGS, which must come first, and GOAWAY with the error INADEQUATE_SECURITY (12).
const HTTP_2_RESPONSE: &[u8] = &[
    0, 0, 0, 4, 0, 0, 0, 0, 0, // length 0, type SETTINGS, no flags, stream 0
    0, 0, 8, 7, 0, 0, 0, 0, 0, // length 8, type GOAWAY, no flags, stream 0
    0, 0, 0, 0, 0, 0, 0, 12, // last stream 0, error 12
];

/// The protocol with which a client begins.
pub enum Greeting {
    Tls,
    Kafka,
    Other,
}

/// Waits for the client's first bytes. Those of TLS and Kafka stay unread.
pub async fn read_greeting(socket: &mut TcpStream) -> io::Result<Greeting> {
    let mut first = [0; 3];
    if socket.peek(&mut first).await? == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    if first[0] == HANDSHAKE {
        return Ok(Greeting::Tls);
    }
    if first[0] <= KAFKA_FIRST_BYTE_MAX {
        return Ok(Greeting::Kafka);
    }

    if first[0].is_ascii_uppercase() {
        let response = if first == *b"PRI" { HTTP_2_RESPONSE } else { HTTP_1_RESPONSE };
        socket.write_all(response).await?;
        socket.shutdown().await?;
        // If the server closed the socket with unread bytes, the system would drop the response. The result does not
        // matter: the client has the response, or it is too slow.
        let _ = clock::timeout(RESPONSE_TIMEOUT, discard_input(socket)).await;
    }
    Ok(Greeting::Other)
}

async fn discard_input(socket: &mut TcpStream) {
    let mut buffer = [0; 1024];
    while socket.read(&mut buffer).await.is_ok_and(|length| length > 0) {}
}
