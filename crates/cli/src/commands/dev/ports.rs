//! The ports of the nodes: consecutive ones, or free ones that the system picks.

use crate::failure::Failure;
use std::io;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use tokio::net::TcpSocket;

/// The distance between the ports of consecutive nodes. It leaves room for the gossip port, and
/// keeps the ports after 8080 free for a schema registry, a REST proxy and Kafka Connect.
pub const PORT_STEP: u16 = 10;

/// The address `distance` ports after `first`. Port 0 stays 0.
///
/// # Errors
/// If there is no such port.
pub fn offset(first: SocketAddr, distance: u16) -> Result<SocketAddr, Failure> {
    let port = if first.port() == 0 { Some(0) } else { first.port().checked_add(distance) };
    port.map(|port| SocketAddr::new(first.ip(), port)).ok_or_else(|| {
        let wanted = u32::from(first.port()) + u32::from(distance);
        Failure::usage(format!("with {first}, the command would also need port {wanted}; the limit is 65535"))
    })
}

/// Picks free ports for child processes, which must know each other's ports before they start.
#[derive(Default)]
pub struct PortPicker {
    tcp: Vec<TcpSocket>,
    udp: Vec<UdpSocket>,
}

/// Keeps the system from giving the TCP ports of the nodes to other programs, even while a node is down.
pub struct PortReservations {
    _sockets: Vec<TcpSocket>,
}

impl PortPicker {
    /// Returns `addr`, with a free TCP port in place of port 0.
    pub fn tcp(&mut self, addr: SocketAddr) -> Result<SocketAddr, Failure> {
        if addr.port() != 0 {
            return Ok(addr);
        }
        let mut bind = || {
            let socket = if addr.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
            socket.set_reuseaddr(true)?;
            socket.bind(addr)?;
            let bound = socket.local_addr();
            self.tcp.push(socket);
            bound
        };
        bind().map_err(|error| no_free_port(addr.ip(), &error))
    }

    /// Returns `addr`, with a free UDP port in place of port 0.
    pub fn udp(&mut self, addr: SocketAddr) -> Result<SocketAddr, Failure> {
        if addr.port() != 0 {
            return Ok(addr);
        }
        let mut bind = || {
            let socket = UdpSocket::bind(addr)?;
            let bound = socket.local_addr();
            self.udp.push(socket);
            bound
        };
        bind().map_err(|error| no_free_port(addr.ip(), &error))
    }

    /// Lets the nodes bind the ports. Only Linux allows a listener beside a TCP socket that is merely bound.
    pub fn finish(self) -> PortReservations {
        PortReservations { _sockets: if cfg!(target_os = "linux") { self.tcp } else { Vec::new() } }
    }
}

fn no_free_port(ip: IpAddr, error: &io::Error) -> Failure {
    Failure::new(format!("cannot find a free port on {ip}: {error}"))
}
