//! Starts a node step by step. Its ports answer from the beginning: first with the reason why the node does not serve
//! yet, and then with the log.

use crate::autopilot;
use crate::config::{BATCH_OVERHEAD_BYTES, Config};
use crate::data_dir::{open_data_dir, open_if_known};
use crate::error::StartError;
use crate::formation::{self, Formation};
use crate::gossip_view::gossip_view;
use crate::ids::new_cluster_id;
use crate::listeners::{Bound, Listeners};
use crate::membership::{
    note_member, publish_level, stop_if_name_taken, update_addresses, watch_cluster_level, watch_for_copies,
};
use crate::names;
use seedlog_gossip::{Gossip, Member};
use seedlog_log::{DataDir, FeatureLevel, Identity};
use seedlog_raft::{Node, NodeConfig, Repairing, StartContext};
use seedlog_runtime::disk::Disk;
use seedlog_runtime::udp::Socket;
use seedlog_runtime::{clock, select, watch};
use seedlog_server::{Endpoints, GossipView, Service, Stopping};
use std::convert::Infallible;
use std::future::Future;
use std::sync::{Arc, Mutex};

pub struct Started {
    pub identity: Identity,
    pub listeners: Listeners,
    pub stopping: Stopping,
    pub node: Node,
    pub gossip: Option<Gossip>,
    pub data_dir: Arc<Mutex<DataDir>>,
}

/// Returns None if `stop` completes first.
pub async fn start(
    config: Config,
    disk: Arc<dyn Disk>,
    stop: impl Future<Output = ()>,
) -> Result<Option<Started>, StartError> {
    config.check()?;
    // Open the data directory before binding any port, so that a second process on the same directory gets an error
    // about the directory and not about a port. Create a new directory only after everything that may fail early.
    let mut stop = std::pin::pin!(stop);
    let opened = select! {
        opened = open_if_known(&config, disk.clone()) => opened?,
        () = &mut stop => return Ok(None),
    };
    let bound = Bound::bind(&config).await?;
    let socket = match config.gossip_addr {
        Some(addr) => {
            let socket = Socket::bind(addr).await;
            Some(socket.map_err(|error| StartError::Listen { what: "gossip", addr, error })?)
        }
        None => None,
    };
    let advertised = bound.advertised(&config);
    let stopping = Stopping::default();
    let endpoints = Endpoints::new(&advertised, "it is opening its data directory", config.acl.clone());
    let listeners = bound.serve(&endpoints);
    let services_stop = stopping.clone();
    let started = select! {
        started = start_node(&config, disk, opened, socket, &advertised, endpoints, services_stop) => started.map(Some),
        () = stop => Ok(None),
    };
    match started {
        Ok(Some((identity, node, gossip, data_dir))) => {
            let (rpc_addr, http_addr) = (listeners.rpc_addr, listeners.http_addr);
            let http = http_addr.map_or_else(String::new, |addr| format!(", HTTP on {addr}"));
            let (name, node_id, dir) = (&config.node_name, identity.node_id, config.data_dir.display());
            tracing::info!("{name} ({node_id:016x}) serves gRPC on {rpc_addr}{http}; data in {dir}");
            Ok(Some(Started { identity, listeners, stopping, node, gossip, data_dir }))
        }
        not_started => {
            listeners.stop().await;
            not_started.map(|_| None)
        }
    }
}

type StartedNode = (Identity, Node, Option<Gossip>, Arc<Mutex<DataDir>>);

async fn start_node(
    config: &Config,
    disk: Arc<dyn Disk>,
    opened: Option<DataDir>,
    socket: Option<Socket>,
    advertised: &str,
    endpoints: Endpoints,
    stopping: Stopping,
) -> Result<StartedNode, StartError> {
    let mut data_dir = match opened {
        Some(data_dir) => data_dir,
        None => open_data_dir(config, disk.clone()).await?,
    };
    let gossip = match socket {
        Some(socket) => Some(start_gossip(config, &data_dir, socket, advertised)?),
        None => None,
    };
    // If the first start was interrupted after the node had chosen a cluster id, this start begins that cluster.
    let mut begins = config.may_begin() && !data_dir.has_joined();
    if data_dir.identity().cluster_id == 0 {
        let joined = match &gossip {
            Some(gossip) => select! {
                found = find_cluster(config, gossip, &endpoints) => found?,
                Err(taken) = names::check(gossip.members()) => return Err(taken),
            },
            None if config.bootstrap => None,
            None => return Err(StartError::nothing_to_join(config)),
        };
        begins = joined.is_none();
        let cluster_id = joined.unwrap_or_else(new_cluster_id);
        let set = move || data_dir.set_cluster(cluster_id, joined.is_some()).map(|()| data_dir);
        data_dir = seedlog_runtime::blocking(set).await?;
        if let Some(gossip) = &gossip {
            gossip.set_cluster_id(cluster_id);
        }
    }
    endpoints.set_starting_reason("it is reading its log".to_owned());
    let identity = data_dir.identity();
    let mut node_config = node_config(config, identity, advertised.to_owned());
    node_config.bootstrap = begins;
    node_config.log.create &= !data_dir.has_log();
    let context = StartContext {
        hears: gossip.is_some(),
        was_member: data_dir.was_member(),
        counters: endpoints.counters().clone(),
        ..StartContext::default()
    };
    if let Some(gossip) = &gossip {
        let updating = update_addresses(context.addresses.clone(), identity.cluster_id, gossip.members());
        drop(seedlog_runtime::spawn(updating));
    }
    let repairing = context.repairing.subscribe();
    let node = select! {
        node = Node::start_in_context(disk, data_dir.group_dir(), node_config, context) => node?,
        never = show_repair(&endpoints, repairing) => match never {},
    };
    // The first start was interrupted after it had created the log and before it had begun the cluster.
    if !begins && node.membership().is_pristine() && gossip.is_none() {
        node.shutdown().await;
        return Err(StartError::nothing_to_join(config));
    }
    let data_dir = seedlog_runtime::blocking(move || data_dir.note_log().map(|()| data_dir)).await?;
    let data_dir = Arc::new(Mutex::new(data_dir));
    drop(seedlog_runtime::spawn(note_member(node.clone(), data_dir.clone(), gossip.clone())));
    if let Some(gossip) = &gossip {
        let (seen, grace) = (gossip.members(), config.dead_server_grace);
        drop(seedlog_runtime::spawn(autopilot::run(node.clone(), seen, grace)));
        drop(seedlog_runtime::spawn(watch_for_copies(node.clone(), gossip.members())));
        drop(seedlog_runtime::spawn(stop_if_name_taken(node.clone(), gossip.members())));
        drop(seedlog_runtime::spawn(publish_level(node.clone(), gossip.clone())));
        drop(seedlog_runtime::spawn(watch_cluster_level(node.clone(), identity.cluster_id, gossip.members())));
    }
    let gossip_view: seedlog_server::Gossip = match &gossip {
        Some(gossip) => {
            let (members, count) = (gossip.members(), gossip.counter());
            Box::new(move || gossip_view(&members.borrow(), count()))
        }
        None => Box::new(GossipView::default),
    };
    let (limits, acl, advertised) = (config.limits.clone(), config.acl.clone(), advertised.to_owned());
    let service = Service::new(node.clone(), identity.cluster_id, advertised, limits, stopping, gossip_view, acl)
        .with_program(config.program.clone())
        .with_auto_create_topics(config.auto_create_topics)
        .with_kafka_partitions(config.kafka_partitions)
        .with_client_addrs(config.client_addrs.clone());
    endpoints.open(service, |services| seedlog_raft::add_peer_service(services, node.clone()));
    Ok((identity, node, gossip, data_dir))
}

/// While the node repairs its log, shows the progress to clients, and serves its sound entries to peers.
async fn show_repair(endpoints: &Endpoints, mut repairing: watch::Receiver<Option<Repairing>>) -> Infallible {
    loop {
        let shown = repairing.borrow_and_update().clone();
        if let Some(repairing) = shown {
            endpoints.set_starting_reason(repairing.about.clone());
            endpoints.serve_while_starting(|services| seedlog_raft::add_entries_service(services, &repairing));
        }
        if repairing.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

/// Starts this node's gossip.
fn start_gossip(config: &Config, data_dir: &DataDir, socket: Socket, rpc_addr: &str) -> Result<Gossip, StartError> {
    let Identity { cluster_id, node_id } = data_dir.identity();
    let mut gossip_addr = socket.local_addr();
    if let Some(ip) = config.gossip_advertised {
        gossip_addr.set_ip(ip);
    }
    let me = Member {
        node_id,
        name: config.node_name.clone(),
        rpc_addr: rpc_addr.to_owned(),
        gossip_addr,
        cluster_id,
        joining: !data_dir.was_member(),
        founder: config.may_begin(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        level: config.level.0,
        cluster_level: FeatureLevel::FIRST.0,
    };
    let (join, keys) = (config.join.clone(), config.gossip_keys.clone());
    let config = seedlog_gossip::Config { join, keys, ..seedlog_gossip::Config::new(me) };
    Ok(Gossip::start(socket, config)?)
}

/// Waits until it is clear which cluster this node belongs to. Returns the id of the cluster to join, or None if this
/// node is to begin one. Meanwhile, clients are told what the node waits for.
///
/// # Errors
/// [`StartError::Copied`].
async fn find_cluster(config: &Config, gossip: &Gossip, endpoints: &Endpoints) -> Result<Option<u128>, StartError> {
    let mut seen = gossip.members();
    let mut logged = String::new();
    loop {
        let members = seen.borrow_and_update().clone();
        if let Some(gossip_addr) = members.copy {
            return Err(StartError::Copied { gossip_addr });
        }
        let (now, listens_until) = (clock::now(), formation::listens_until(config, &members));
        match formation::decide(config, &members, now) {
            Formation::Begin => return Ok(None),
            Formation::Join(cluster_id) => return Ok(Some(cluster_id)),
            Formation::Wait(what) => {
                if what != logged {
                    tracing::info!("this node belongs to no cluster yet; it waits for {what}");
                }
                let asked = formation::asked(config, &members);
                endpoints.set_starting_reason(format!("it belongs to no cluster and waits for {what}{asked}"));
                logged = what;
            }
        }
        select! {
            changed = seen.changed() => if changed.is_err() {
                std::future::pending::<()>().await;
            },
            () = clock::sleep_until(listens_until), if now < listens_until => {}
        }
    }
}

fn node_config(config: &Config, identity: Identity, rpc_addr: String) -> NodeConfig {
    NodeConfig {
        log: config.log.clone(),
        level: config.level,
        founders: config.bootstrap_expect.clone(),
        heartbeat: config.heartbeat,
        // See [`BATCH_OVERHEAD_BYTES`].
        produce_bytes_max: config.limits.batch_bytes_max + BATCH_OVERHEAD_BYTES as usize,
        in_flight_bytes_max: config.in_flight_bytes_max,
        reserve_bytes: config.reserve_bytes,
        scrub_bytes_per_s: config.scrub_bytes_per_s,
        limits: config.state_limits,
        group_retention: config.group_retention,
        scrub_pause: config.scrub_pause,
        node_name: config.node_name.clone(),
        dialer: config.dialer.clone(),
        tracer: config.tracer.clone(),
        ..NodeConfig::new(identity.node_id, identity.cluster_id, rpc_addr)
    }
}
