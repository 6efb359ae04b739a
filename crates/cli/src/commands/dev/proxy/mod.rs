//! Forwards the connections of clients to nodes that listen on private ports.
//!
//! Each node has a public port. Kafka connections are forwarded message by message (`connection.rs`), so that the
//! proxy can replace the addresses in the responses (`addresses.rs`) and inject faults. gRPC passes unchanged.

mod addresses;
mod connection;

use super::chaos::Chaos;
use super::settings::DevSettings;
use crate::failure::Failure;
use addresses::AddressBook;
use seedlog_runtime::accept::FIRST_REQUEST_DEADLINE;
use seedlog_runtime::rpc::KAFKA_FIRST_BYTE_MAX;
use seedlog_runtime::{Task, clock};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

const PAUSE_AFTER_ERROR: Duration = Duration::from_millis(100);

pub struct Proxy {
    pub addresses: AddressBook,
    pub chaos: Option<Arc<Chaos>>,
    private_addrs: Vec<SocketAddr>,
}

impl Proxy {
    /// Both lists have one address for each node.
    ///
    /// # Errors
    /// If `advertise-client-addr` does not give each node an address of its own.
    pub fn new(
        settings: &DevSettings<'_>,
        private_addrs: &[SocketAddr],
        public_addrs: &[SocketAddr],
        chaos: Option<Arc<Chaos>>,
    ) -> Result<Proxy, Failure> {
        let addresses = AddressBook::new(settings, private_addrs, public_addrs)?;
        Ok(Proxy { addresses, chaos, private_addrs: private_addrs.to_vec() })
    }

    /// Accepts connections, with one listener for each node, until the tasks are dropped.
    pub fn serve(self: &Arc<Proxy>, listeners: Vec<TcpListener>) -> Vec<Task<()>> {
        let nodes = listeners.into_iter().zip(&self.private_addrs);
        nodes.map(|(listener, node)| Task::spawn(self.clone().accept(listener, *node))).collect()
    }

    async fn accept(self: Arc<Proxy>, listener: TcpListener, node: SocketAddr) {
        let mut connections = JoinSet::new();
        loop {
            match listener.accept().await {
                Ok((client, _)) => _ = connections.spawn(self.clone().forward(client, node)),
                Err(error) => {
                    tracing::warn!("cannot accept a connection: {error}");
                    clock::sleep(PAUSE_AFTER_ERROR).await;
                }
            }
            while connections.try_join_next().is_some() {}
        }
    }

    /// If the node is down, the client's connection just closes.
    async fn forward(self: Arc<Proxy>, mut client: TcpStream, node_addr: SocketAddr) -> io::Result<()> {
        let mut node = TcpStream::connect(node_addr).await?;
        client.set_nodelay(true)?;
        node.set_nodelay(true)?;

        let mut first_byte = [0];
        clock::timeout(FIRST_REQUEST_DEADLINE, client.peek(&mut first_byte)).await.map_err(io::Error::other)??;
        if first_byte[0] <= KAFKA_FIRST_BYTE_MAX {
            connection::forward(&self.addresses, self.chaos.as_deref(), client, node).await
        } else {
            copy_bidirectional(&mut client, &mut node).await.map(drop)
        }
    }
}
