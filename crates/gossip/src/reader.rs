//! The task that reads datagrams from the socket.

use crate::wire::DATAGRAM_BYTES_MAX;
use seedlog_runtime::clock;
use seedlog_runtime::udp::Socket;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc::Sender;

/// How many datagrams wait for the gossip task. Further ones wait in the operating system, or are lost there.
pub const QUEUED_DATAGRAMS_MAX: usize = 256;

pub struct Datagram {
    pub bytes: Vec<u8>,
    pub from: SocketAddr,
}

/// Passes received datagrams to `queue` until the gossip task ends. This runs as a separate task, because a cancelled
/// receive can lose a datagram in the simulation.
pub async fn read_datagrams(socket: Arc<Socket>, queue: Sender<Datagram>) {
    // One byte more than a valid datagram, to notice those that are too long.
    let mut buffer = [0; DATAGRAM_BYTES_MAX + 1];
    loop {
        let received = seedlog_runtime::select! {
            () = queue.closed() => return,
            received = socket.recv_from(&mut buffer) => received,
        };
        match received {
            Ok((len, from)) => {
                let datagram = Datagram { bytes: buffer[..len].to_vec(), from };
                if queue.send(datagram).await.is_err() {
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
