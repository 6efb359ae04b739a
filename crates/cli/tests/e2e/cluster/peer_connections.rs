//! Faults on the connection between two nodes, injected by a proxy.

use crate::fixtures::node::{Node, SOON};
use crate::fixtures::ports::free_ports;
use crate::fixtures::wait::within;
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream, UdpSocket};
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::spawn;

/// The proxies flip a bit in this value.
const VALUE: &[u8] = b"a value that changes on its way";
/// Where the nodes listen, and where they say that they do.
const OWN: &str = "127.0.0.1";
const ADVERTISED: &str = "127.0.0.2";

#[derive(Default)]
struct Proxies {
    /// The proxies flip a bit in so many further copies of [`VALUE`].
    flips: AtomicUsize,
    /// New connections for the first port lead to the second one.
    misled: Mutex<Option<(u16, u16)>>,
    /// With the port that the caller wants.
    connections: Mutex<Vec<(u16, TcpStream)>>,
}

/// Passes all connections to `port` on.
fn proxy(port: u16, proxies: &Arc<Proxies>) {
    let listener = TcpListener::bind((ADVERTISED, port)).unwrap();
    let proxies = proxies.clone();
    spawn(move || {
        for near in listener.incoming().flatten() {
            proxies.connections.lock().unwrap().push((port, near.try_clone().unwrap()));
            let misled = proxies.misled.lock().unwrap().filter(|(wanted, _)| *wanted == port);
            let Ok(far) = TcpStream::connect((OWN, misled.map_or(port, |(_, other)| other))) else {
                let _ = near.shutdown(Shutdown::Both);
                continue;
            };
            let back = (far.try_clone().unwrap(), near.try_clone().unwrap());
            let forth = (near, far);
            let proxies = proxies.clone();
            spawn(move || copy(forth, &proxies.flips));
            spawn(move || copy(back, &AtomicUsize::new(0)));
        }
    });
}

fn copy((mut from, mut to): (TcpStream, TcpStream), flips: &AtomicUsize) {
    let mut bytes = vec![0; 1 << 20];
    while let Ok(length @ 1..) = from.read(&mut bytes) {
        let found = bytes[..length].windows(VALUE.len()).position(|window| window == VALUE);
        if let Some(at) = found
            && flips.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1)).is_ok()
        {
            bytes[at] ^= 1;
        }
        if to.write_all(&bytes[..length]).is_err() {
            break;
        }
    }
    let _ = (from.shutdown(Shutdown::Both), to.shutdown(Shutdown::Both));
}

/// Passes gossip on unchanged.
fn relay(port: u16) {
    let socket = UdpSocket::bind((ADVERTISED, port)).unwrap();
    spawn(move || {
        let mut bytes = [0; 1 << 16];
        while let Ok(length) = socket.recv(&mut bytes) {
            let _ = socket.send_to(&bytes[..length], (OWN, port));
        }
    });
}

fn read(node: &Node, path: &str) -> Value {
    serde_json::from_str(&node.curl("GET", path, "").body).unwrap()
}

/// The leader comes first.
fn two_voters(scratch: &Path, proxies: &Arc<Proxies>) -> [Node; 2] {
    let (base, _) = free_ports();
    let start = |name: &str, rpc: u16, how: &[&str]| {
        proxy(rpc, proxies);
        relay(rpc + 1);
        let settings = scratch.join(format!("{name}.yaml"));
        let bind = format!("{OWN}:{}", rpc + 1);
        std::fs::write(&settings, format!("rpc-port: {rpc}\nbind-addr: {bind}\nadvertise-host: {ADVERTISED}\n"))
            .unwrap();
        let settings = settings.to_str().unwrap().to_owned();
        let dir = scratch.join(name);
        let args = ["--config-file", &settings, "--node-name", name, "--data-dir", dir.to_str().unwrap()];
        Node::agent(&[&args[..], &["--bind-addr", &bind], how].concat(), &[])
    };
    let first = start("first", base, &["--bootstrap"]);
    let second = start("second", base + 10, &["--start-join-addrs", &format!("{OWN}:{}", base + 1)]);
    // With two voters, an entry is committed only when both have it.
    within(SOON, || {
        let servers = read(&first, "/v1/servers");
        let voters = servers["servers"].as_array()?.iter().filter(|server| server["role"] != "learner");
        (voters.count() == 2).then_some(())
    });
    [first, second]
}

/// A name service does this when it still has the addresses from before a restart.
#[test]
fn a_follower_whose_connection_led_to_another_node_connects_again() {
    let scratch = tempfile::tempdir().unwrap();
    let proxies = Arc::default();
    let [first, second] = two_voters(scratch.path(), &proxies);
    let [wanted, other] = [&first, &second].map(|node| node.rpc.rsplit_once(':').unwrap().1.parse().unwrap());
    let write = || second.curl("POST", "/v1/topics/default/records", r#"{"record":{"value_text":"a"}}"#);
    *proxies.misled.lock().unwrap() = Some((wanted, other));
    for (_, connection) in proxies.connections.lock().unwrap().iter().filter(|(port, _)| *port == wanted) {
        let _ = connection.shutdown(Shutdown::Both);
    }
    within(SOON, || (write().status != 200 && second.stderr().contains("and the call is for")).then_some(()));

    *proxies.misled.lock().unwrap() = None;
    within(SOON, || (write().status == 200).then_some(()));
    assert!(!first.stderr().contains("transferring the leadership"), "{}", first.stderr());
}

/// TCP's checksum misses some of these errors, and sees none that happen before it is computed.
#[test]
fn a_value_that_changes_between_two_nodes_is_refused_and_sent_again() {
    let scratch = tempfile::tempdir().unwrap();
    let proxies = Arc::default();
    let [first, second] = two_voters(scratch.path(), &proxies);
    let flips = &proxies.flips;
    for (offset, node) in [&first, &second].into_iter().enumerate() {
        flips.store(3, Ordering::Relaxed);
        let value = String::from_utf8_lossy(VALUE);
        let answer =
            node.curl("POST", "/v1/topics/default/records", &json!({ "record": { "value_text": value } }).to_string());
        assert_eq!((answer.status, flips.load(Ordering::Relaxed)), (200, 0), "{answer:?}");
        for node in [&first, &second] {
            let kept = read(node, &format!("/v1/topics/default/records?offset={offset}&values=text"));
            assert_eq!(kept["records"][0]["value_text"], *value, "{kept}");
        }
    }
    let said = first.stderr() + &*second.stderr();
    assert!(said.contains("refused entries from the leader") && said.contains("arrived damaged"), "{said}");
}
