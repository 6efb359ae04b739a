//! Datagrams, and the resolution of host names.
//!
//! In the simulation, datagrams may do the same as on a real network: get lost, overtake each other, and arrive twice
//! (see `sim::set_udp_duplication`).

use std::io;
use std::net::SocketAddr;
use tokio::net::UdpSocket;

/// A bound UDP port. One task may send while another one receives.
#[derive(Debug)]
pub struct Socket {
    socket: UdpSocket,
    local_addr: SocketAddr,
}

impl Socket {
    pub async fn bind(address: SocketAddr) -> io::Result<Socket> {
        let socket = UdpSocket::bind(address).await?;
        Ok(Socket { local_addr: socket.local_addr()?, socket })
    }

    /// The address, with the port that the system chose if it was 0.
    pub fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }

    /// Sends a datagram. The result does not tell whether it arrives.
    pub async fn send_to(&self, bytes: &[u8], to: SocketAddr) -> io::Result<()> {
        #[cfg(not(madsim))]
        self.socket.send_to(bytes, to).await?;
        #[cfg(madsim)]
        crate::sim::report_datagram(to, bytes);
        #[cfg(madsim)]
        for _ in 0..crate::sim::draw_datagram_copy_count() {
            self.socket.send_to(to, bytes).await?;
        }
        Ok(())
    }

    /// Returns the length and the sender of the next datagram. Cuts off what does not fit into `buffer`.
    ///
    /// In the simulation, a datagram may get lost if this future is dropped, so receive in a task of its own.
    pub async fn recv_from(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        self.socket.recv_from(buffer).await
    }
}

/// The addresses to which `host:port` resolves now, at least one. A numeric address needs no name server.
pub async fn resolve(host_port: &str) -> io::Result<Vec<SocketAddr>> {
    #[cfg(not(madsim))]
    let mut found: Vec<SocketAddr> = tokio::net::lookup_host(host_port).await?.collect();
    #[cfg(madsim)]
    let mut found: Vec<SocketAddr> = madsim::net::lookup_host(host_port).await?.collect();
    // The resolver may return an address several times, once for each kind of socket.
    found.sort();
    found.dedup();
    if found.is_empty() {
        return Err(io::Error::new(io::ErrorKind::NotFound, "the name has no address"));
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock;
    use std::time::Duration;

    async fn pair() -> (Socket, Socket) {
        let any = "127.0.0.1:0".parse().unwrap();
        (Socket::bind(any).await.unwrap(), Socket::bind(any).await.unwrap())
    }

    #[tokio::test]
    async fn a_datagram_arrives_whole_with_its_sender_and_an_empty_one_does_too() {
        let (one, two) = pair().await;
        for bytes in [b"hello".as_slice(), b"", &[7; 1400]] {
            one.send_to(bytes, two.local_addr()).await.unwrap();
            let mut buffer = [0; 2048];
            let (len, from) = two.recv_from(&mut buffer).await.unwrap();
            assert_eq!((&buffer[..len], from), (bytes, one.local_addr()));
        }
    }

    #[tokio::test]
    async fn a_datagram_to_a_closed_port_does_not_fail_the_next_one() {
        let (one, two) = pair().await;
        let closed_addr = pair().await.0.local_addr();
        one.send_to(b"lost", closed_addr).await.unwrap();
        one.send_to(b"found", two.local_addr()).await.unwrap();
        let mut buffer = [0; 16];
        let (len, _) = clock::timeout(Duration::from_secs(5), two.recv_from(&mut buffer)).await.unwrap().unwrap();
        assert_eq!(&buffer[..len], b"found");
    }

    #[tokio::test]
    async fn a_port_in_use_is_refused() {
        let (one, _two) = pair().await;
        assert!(Socket::bind(one.local_addr()).await.is_err());
    }

    #[tokio::test]
    async fn ip_addresses_and_host_names_resolve_and_invalid_addresses_are_errors() {
        assert_eq!(resolve("10.0.0.7:8401").await.unwrap(), ["10.0.0.7:8401".parse().unwrap()]);
        assert_eq!(resolve("[::1]:8401").await.unwrap(), ["[::1]:8401".parse().unwrap()]);
        assert!(resolve("localhost:8401").await.unwrap().contains(&"127.0.0.1:8401".parse().unwrap()));
        for bad in ["", "10.0.0.7", "no-such-host.invalid:8401", "10.0.0.7:65536"] {
            assert!(resolve(bad).await.is_err(), "{bad:?}");
        }
    }
}
