//! Names, directories and ports of the nodes of a development cluster.

use crate::failure::Failure;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

/// The distance between the ports of consecutive nodes. It leaves room for the gossip port (the gRPC port + 1), and
/// keeps the ports after 8080 free for a schema registry, a REST proxy and Kafka Connect.
const PORT_STEP: u16 = 10;

/// Where a node of the cluster keeps its data and listens.
pub struct NodeSpec {
    pub name: String,
    pub data_dir: PathBuf,
    pub rpc_port: u16,
    gossip_addr: SocketAddr,
    pub http_addr: SocketAddr,
    /// The name that the user gave for the HTTP address.
    http_host: Option<String>,
    /// The names and gossip addresses of all nodes, so that any node can rejoin after losing its directory.
    all_nodes: Vec<(String, SocketAddr)>,
    /// The flags of a node with TLS.
    pub security: Option<Vec<String>>,
    /// The flags for traces.
    pub telemetry: Vec<String>,
}

/// Assigns names, directories and ports to `nodes` nodes. The first node gets `rpc_port` and `http_addr`.
///
/// # Errors
/// If there are not enough ports.
pub fn specs(
    nodes: u16,
    rpc_port: u16,
    http_addr: SocketAddr,
    http_host: Option<String>,
    dir: &Path,
) -> Result<Vec<NodeSpec>, Failure> {
    let name = |number: u16| format!("node-{}", number + 1);
    let gossip_addr = |number: u16| {
        let port = rpc_port.checked_add(PORT_STEP * number)?.checked_add(1)?;
        Some(SocketAddr::from((Ipv4Addr::LOCALHOST, port)))
    };
    let all_nodes: Option<Vec<_>> = (0..nodes).map(|number| Some((name(number), gossip_addr(number)?))).collect();
    let spec = |number: u16| {
        Some(NodeSpec {
            name: name(number),
            data_dir: dir.join(name(number)),
            rpc_port: rpc_port.checked_add(PORT_STEP * number)?,
            gossip_addr: gossip_addr(number)?,
            http_addr: SocketAddr::new(http_addr.ip(), http_addr.port().checked_add(PORT_STEP * number)?),
            http_host: http_host.clone(),
            all_nodes: all_nodes.clone()?,
            security: None,
            telemetry: Vec::new(),
        })
    };
    let specs: Option<Vec<NodeSpec>> = (0..nodes).map(spec).collect();
    specs.filter(|_| rpc_port > 0 && http_addr.port() > 0).ok_or_else(|| {
        Failure::usage(format!(
            "{nodes} nodes need a gRPC port and an HTTP port each, {PORT_STEP} apart, starting at --rpc-port \
             {rpc_port} and --http-addr {http_addr}; the first port cannot be 0 and the last cannot be above 65535"
        ))
    })
}

impl NodeSpec {
    /// The arguments of `seedlog` that start this node, also after the node has stopped.
    pub fn arguments(&self) -> Vec<String> {
        let mut arguments = vec!["agent".to_owned()];
        let mut add = |name: &str, value: String| arguments.extend([name.to_owned(), value]);
        add("--data-dir", self.data_dir.display().to_string());
        add("--node-name", self.name.clone());
        add("--rpc-port", self.rpc_port.to_string());
        add("--bind-addr", self.gossip_addr.to_string());
        add("--http-addr", self.http_addr.to_string());
        if let Some(host) = &self.http_host {
            add("--http-hosts", host.clone());
        }

        let (names, addrs): (Vec<String>, Vec<String>) =
            self.all_nodes.iter().map(|(name, addr)| (name.clone(), addr.to_string())).unzip();
        add("--bootstrap-expect", names.join(","));
        add("--start-join-addrs", addrs.join(","));
        arguments.extend(self.telemetry.iter().cloned());
        if let Some(security) = &self.security {
            arguments.extend(security.iter().cloned());
            arguments.push("--passwords".to_owned());
        }

        // The user has chosen this address with --http-addr.
        if self.security.is_none() && !self.http_addr.ip().to_canonical().is_loopback() {
            arguments.push("--insecure".to_owned());
        }
        arguments
    }

    pub fn rpc_addr(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.rpc_port).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arguments(nodes: u16, rpc_port: u16, http_addr: &str) -> Result<Vec<String>, String> {
        let specs = specs(nodes, rpc_port, http_addr.parse().unwrap(), None, Path::new("/d"));
        specs
            .map(|specs| specs.iter().map(|spec| spec.arguments().join(" ")).collect())
            .map_err(|failure| failure.to_string())
    }

    #[test]
    fn the_nodes_begin_the_cluster_together() {
        let wanted = [
            "agent --data-dir /d/node-1 --node-name node-1 --rpc-port 8400 --bind-addr 127.0.0.1:8401 \
             --http-addr 127.0.0.1:8080",
            "agent --data-dir /d/node-2 --node-name node-2 --rpc-port 8410 --bind-addr 127.0.0.1:8411 \
             --http-addr 127.0.0.1:8090",
            "agent --data-dir /d/node-3 --node-name node-3 --rpc-port 8420 --bind-addr 127.0.0.1:8421 \
             --http-addr 127.0.0.1:8100",
        ];
        let together = " --bootstrap-expect node-1,node-2,node-3 \
                        --start-join-addrs 127.0.0.1:8401,127.0.0.1:8411,127.0.0.1:8421";
        assert_eq!(arguments(3, 8400, "127.0.0.1:8080").unwrap(), wanted.map(|own| own.to_owned() + together));
        let exposed = arguments(3, 8400, "0.0.0.0:8080").unwrap();
        assert!(exposed.iter().all(|arguments| arguments.ends_with(" --insecure")), "{exposed:?}");
    }

    #[test]
    fn invalid_ports_are_refused_with_the_given_value() {
        for (rpc_port, http_addr) in
            [(0, "127.0.0.1:8080"), (8400, "127.0.0.1:0"), (65_515, "127.0.0.1:8080"), (8400, "127.0.0.1:65516")]
        {
            let refused = arguments(3, rpc_port, http_addr).unwrap_err();
            assert!(refused.contains(&rpc_port.to_string()) && refused.contains(http_addr), "{refused}");
        }
        assert_eq!(arguments(3, 65_514, "127.0.0.1:65515").unwrap().len(), 3);
    }
}
