//! The task that reads datagrams from the socket.

use crate::wire::DATAGRAM_BYTES_MAX;
use seedlog_runtime::clock;
use seedlog_runtime::udp::Socket;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc::Sender;

/// How many datagrams wait for the gossip task. Further ones wait in the operating system, or are lost there.
pub const WAITING_MAX: usize = 256;

pub struct Datagram {
    pub bytes: Vec<u8>,
    pub from: SocketAddr,
}

/// Receives until the gossip task ends. A task of its own, because a receive must not be cancelled halfway.
pub async fn read(socket: Arc<Socket>, to: Sender<Datagram>) {
    // One byte more than a valid datagram, to notice those that are too long.
    let mut buffer = [0; DATAGRAM_BYTES_MAX + 1];
    loop {
        let received = seedlog_runtime::select! {
            () = to.closed() => return,
            received = socket.recv_from(&mut buffer) => received,
        };
        match received {
            Ok((len, from)) => {
                let datagram = Datagram { bytes: buffer[..len].to_vec(), from };
                if to.send(datagram).await.is_err() {
                    return;
                }
            }
            Err(error) => {
                // The error is about an earlier datagram or the network interface. The pause prevents a busy loop.
                tracing::debug!(%error, "gossip could not receive");
                clock::sleep(Duration::from_millis(10)).await;
            }
        }
    }
}
