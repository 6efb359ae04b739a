//! Gossip over real sockets on the loopback interface, ten times as fast as in production.

use seedlog_gossip::{Config, Gossip, KEY_BYTES, Keys, Member, Members, StartError, State};
use seedlog_runtime::ids::{ClusterId, NodeId};
use seedlog_runtime::udp::Socket;
use seedlog_runtime::{clock, watch};
use std::net::SocketAddr;
use std::time::Duration;

const PROBE: Duration = Duration::from_millis(100);
/// Long, since a busy machine is slow and that must not fail a test.
const PATIENCE: Duration = Duration::from_secs(20);

async fn bind() -> Socket {
    Socket::bind("127.0.0.1:0".parse().unwrap()).await.unwrap()
}

fn config(node_id: u64, gossip_addr: SocketAddr, join: &[String]) -> Config {
    let me = Member {
        node_id: NodeId(node_id),
        name: format!("node-{node_id}"),
        rpc_addr: format!("127.0.0.1:{}", 9000 + node_id),
        gossip_addr,
        cluster_id: ClusterId::NONE,
        joining: true,
        founder: false,
        version: "test".into(),
        level: 1,
        cluster_level: 1,
    };
    Config { join: join.to_vec(), probe_interval: PROBE, ..Config::new(me) }
}

async fn start(node_id: u64, join: &[String]) -> (Gossip, SocketAddr) {
    let socket = bind().await;
    let addr = socket.local_addr();
    (Gossip::start(socket, config(node_id, addr, join), drop).unwrap(), addr)
}

async fn restart(node_id: u64, addr: SocketAddr, join: &[String]) -> Gossip {
    Gossip::start(Socket::bind(addr).await.unwrap(), config(node_id, addr, join), drop).unwrap()
}

async fn until(gossip: &Gossip, what: &str, want: impl Fn(&Members) -> bool) {
    let mut members = gossip.members();
    let seen = clock::timeout(PATIENCE, members.wait_for(|members| want(members))).await;
    let seen = seen.map(|seen| seen.is_ok());
    assert_eq!(seen, Ok(true), "not seen: {what}; the members are {:#?}", gossip.members().borrow());
}

fn alive(members: &Members) -> Vec<u64> {
    members.alive().iter().map(|member| member.node_id.0).collect()
}

fn state(members: &Members, node_id: u64) -> Option<State> {
    members.get(NodeId(node_id)).map(|known| known.state)
}

/// Nodes 1, 2 and 3, which see each other. Nodes 2 and 3 have the addresses of node 1 and of themselves to join.
async fn three() -> (Vec<Gossip>, Vec<SocketAddr>) {
    let (one, addr) = start(1, &[]).await;
    let mut nodes = vec![one];
    let mut addrs = vec![addr];
    for node_id in 2..=3 {
        let socket = bind().await;
        let own = socket.local_addr();
        // A name instead of an address, as in the network of containers.
        let join = [format!("localhost:{}", addr.port()), own.to_string()];
        nodes.push(Gossip::start(socket, config(node_id, own, &join), drop).unwrap());
        addrs.push(own);
    }
    for node in &nodes {
        until(node, "all three", |members| alive(members) == [1, 2, 3]).await;
    }
    (nodes, addrs)
}

#[tokio::test]
async fn three_nodes_find_each_other_and_know_which_node_answered_at_which_address() {
    let (nodes, addrs) = three().await;
    until(&nodes[1], "both answered", |members| members.join.values().all(|contact| contact.has_responded())).await;
    let members = nodes[1].members().borrow().clone();
    assert_eq!(members.join[&addrs[1].to_string()].responders[&addrs[1]], Some(NodeId(2)), "its own address");
    assert_eq!(members.join[&format!("localhost:{}", addrs[0].port())].responders[&addrs[0]], Some(NodeId(1)));
    let one = &members.get(NodeId(1)).unwrap().member;
    assert_eq!((one.name.as_str(), one.rpc_addr.as_str(), one.gossip_addr), ("node-1", "127.0.0.1:9001", addrs[0]));
}

#[tokio::test]
async fn a_node_that_leaves_has_left_and_a_silent_node_is_dead() {
    let (nodes, addrs) = three().await;
    clock::timeout(10 * PROBE, nodes[1].leave()).await.expect("a farewell is bounded");
    for node in [&nodes[0], &nodes[2]] {
        until(node, "2 left", |members| matches!(state(members, 2), Some(State::Left { .. }))).await;
    }
    let silent = clock::now();
    nodes[2].stop().await;
    until(&nodes[0], "3 dead", |members| matches!(state(members, 3), Some(State::Dead { .. }))).await;
    assert!(silent.elapsed() > 4 * PROBE, "dead after {:?}", silent.elapsed());
    assert!(matches!(state(&nodes[0].members().borrow(), 2), Some(State::Left { .. })), "a farewell is final");
    // On return the ports are free, so both nodes can return at the same addresses.
    let join = [addrs[0].to_string()];
    let _back = (restart(2, addrs[1], &join).await, restart(3, addrs[2], &[]).await);
    until(&nodes[0], "all back", |members| alive(members) == [1, 2, 3]).await;
}

#[tokio::test]
async fn a_wiped_node_takes_the_old_ones_address_and_the_old_one_is_dead() {
    let (nodes, addrs) = three().await;
    nodes[2].stop().await;
    let wiped = restart(33, addrs[2], &[addrs[0].to_string()]).await;
    for node in [&nodes[0], &nodes[1]] {
        until(node, "33 for 3", |members| alive(members) == [1, 2, 33]).await;
        until(node, "3 dead", |members| matches!(state(members, 3), Some(State::Dead { .. }))).await;
    }
    until(&wiped, "all", |members| alive(members) == [1, 2, 33]).await;
}

#[tokio::test]
async fn a_node_that_moves_is_known_at_its_new_address() {
    let (nodes, addrs) = three().await;
    nodes[2].stop().await;
    let (moved, addr) = start(3, &[addrs[0].to_string()]).await;
    assert_ne!(addr, addrs[2]);
    for node in [&nodes[0], &nodes[1]] {
        until(node, "3 moved", |members| {
            members.get(NodeId(3)).is_some_and(|known| known.is_alive() && known.member.gossip_addr == addr)
        })
        .await;
    }
    // The other nodes declare the old address dead, which must not affect the node.
    clock::sleep(12 * PROBE).await;
    assert_eq!(alive(&nodes[0].members().borrow()), [1, 2, 3]);
    assert_eq!(moved.members().borrow().copy, None, "its old address is no copy");
}

#[tokio::test]
async fn of_two_processes_with_one_id_each_notices_the_other() {
    let (nodes, addrs) = three().await;
    let (copy, addr) = start(3, &[addrs[0].to_string()]).await;
    until(&copy, "the first process", |members| members.copy == Some(addrs[2])).await;
    until(&nodes[2], "the copy", |members| members.copy == Some(addr)).await;
    assert!(nodes[..2].iter().all(|node| node.members().borrow().copy.is_none()));
}

#[tokio::test]
async fn a_change_reaches_all_nodes_and_no_node_is_declared_dead() {
    let (nodes, _) = three().await;
    let mut watched = nodes[1].members();
    let death = seedlog_runtime::spawn(async move {
        let died = watched.wait_for(|members| members.others.values().any(|known| !known.is_alive())).await;
        died.is_ok()
    });
    nodes[0].set_cluster_id(ClusterId(77));
    nodes[0].set_cluster_level(9);
    for node in &nodes[1..] {
        until(node, "the change", |members| {
            let one = &members.get(NodeId(1)).unwrap().member;
            (one.cluster_id, one.cluster_level) == (ClusterId(77), 9)
        })
        .await;
    }
    until(&nodes[0], "its own", |members| members.me.cluster_id == ClusterId(77)).await;
    clock::sleep(10 * PROBE).await;
    assert!(!death.is_finished());
    death.abort();
}

/// As behind the address of a load balancer: the node is asked at one address and responds with the one it advertises.
/// Only Linux has a second loopback address.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_node_is_joined_through_an_address_that_it_does_not_advertise() {
    let socket = Socket::bind("0.0.0.0:0".parse().unwrap()).await.unwrap();
    let port = socket.local_addr().port();
    let advertised = format!("127.0.0.1:{port}").parse().unwrap();
    let one = Gossip::start(socket, config(1, advertised, &[]), drop).unwrap();
    let (two, _) = start(2, &[format!("127.0.0.2:{port}")]).await;
    for node in [&one, &two] {
        until(node, "both", |members| alive(members) == [1, 2]).await;
    }
    assert_eq!(two.members().borrow().get(NodeId(1)).unwrap().member.gossip_addr, advertised);
}

#[tokio::test]
async fn an_unknown_host_name_is_reported_and_a_bad_address_is_refused() {
    let (one, _) = start(1, &["no-such-host.invalid:8401".into()]).await;
    until(&one, "the error", |members| members.join.values().all(|contact| contact.error.is_some())).await;

    let socket = bind().await;
    let bad = config(2, socket.local_addr(), &["10.0.0.1".into()]);
    assert!(matches!(Gossip::start(socket, bad, drop), Err(StartError::Join(_))));
    let socket = bind().await;
    let mut bad = config(2, socket.local_addr(), &[]);
    bad.me.gossip_addr = "0.0.0.0:8401".parse().unwrap();
    assert!(matches!(Gossip::start(socket, bad, drop), Err(StartError::Member(_))));
}

#[tokio::test]
async fn nodes_with_the_same_key_find_each_other_also_through_their_own_address_and_by_name() {
    let (sender, keys) = watch::channel(Keys::new(vec![[1; KEY_BYTES]]));
    let mut nodes = Vec::new();
    let mut join = Vec::new();
    for node_id in 1..=3 {
        let socket = bind().await;
        let own = socket.local_addr();
        join.push(format!("localhost:{}", own.port()));
        let config = Config { keys: keys.clone(), ..config(node_id, own, &join) };
        nodes.push(Gossip::start(socket, config, drop).unwrap());
    }
    for node in &nodes {
        until(node, "all three", |members| alive(members) == [1, 2, 3]).await;
        until(node, "all answered", |members| members.join.values().all(|contact| contact.has_responded())).await;
    }
    let (plain, _) = start(4, &join).await;
    clock::timeout(PATIENCE, async {
        while plain.counters().sent < 5 || nodes[0].counters().foreign == 0 {
            clock::sleep(PROBE / 10).await;
        }
    })
    .await
    .expect("it asks, and is refused");
    assert!(plain.members().borrow().is_alone());
    drop(sender);
}

#[tokio::test]
async fn garbage_and_foreign_datagrams_are_dropped_and_counted() {
    let (one, addr) = start(1, &[]).await;
    let sender = bind().await;
    for datagram in
        [b"".as_slice(), b"GET / HTTP/1.1", b"\x04\x00later", b"\x02", b"\x02\x07", b"\x02\x00\xff\xff", &[2; 1401]]
    {
        sender.send_to(datagram, addr).await.unwrap();
    }
    clock::timeout(PATIENCE, async {
        while one.counters().received < 7 {
            clock::sleep(PROBE / 10).await;
        }
    })
    .await
    .expect("all arrive");
    let counters = one.counters();
    assert_eq!((counters.foreign, counters.garbage), (3, 4), "{counters:?}");
    assert!(one.members().borrow().is_alone());
}

#[tokio::test]
async fn the_last_handle_ends_it() {
    let (one, addr) = start(1, &[]).await;
    let mut members = one.members();
    let second = one.clone();
    drop(one);
    drop(second);
    clock::timeout(PATIENCE, members.wait_for(|_| false)).await.expect("it ends").expect_err("it is closed");
    Socket::bind(addr).await.expect("the port is free");
}
