//! Node startup. [`start`] binds the ports, and [`start_node`] brings up gossip, Raft and the API behind them. Until
//! then, the ports respond with the reason why the node is not ready.

use crate::config::{BATCH_OVERHEAD_BYTES, Config};
use crate::data_dir::{open_data_dir, open_if_exists};
use crate::error::StartError;
use crate::formation::{self, FormationDecision};
use crate::gossip_view::gossip_view;
use crate::ids::new_cluster_id;
use crate::listeners::{BoundListeners, Listeners};
use crate::membership::{
    note_member, publish_level, stop_if_name_taken, stop_on_conflict, update_addresses, watch_cluster_level,
};
use crate::{autopilot, names};
use futures_util::future::BoxFuture;
use seedlog_broker::Broker;
use seedlog_gossip::{Gossip, Member};
use seedlog_log::{DataDir, Identity, OpenError};
use seedlog_raft::{Node, NodeConfig, NodeStopSignal, StartContext, StartupRepairStatus};
use seedlog_runtime::disk::Disk;
use seedlog_runtime::ids::{ClusterId, NodeId};
use seedlog_runtime::udp::Socket;
use seedlog_runtime::{Mutex, blocking, clock, select, supervisor, watch};
use seedlog_server::{
    Diagnostics, Endpoints, GossipView, KafkaState, NativeState, Service, ServiceConfig, ServingNode, StopSignal,
};
use seedlog_state::FeatureLevel;
use std::sync::Arc;

pub struct StartedAgent {
    pub listeners: Listeners,
    pub stopping: StopSignal,
    pub running: RunningNode,
}

pub struct RunningNode {
    pub identity: Identity,
    pub broker: Broker,
    pub gossip: Option<Gossip>,
    pub data_dir: Arc<Mutex<DataDir>>,
}

struct StopSignals {
    /// Tells the services that a shutdown has begun.
    services: StopSignal,
    /// Exists before the node, because gossip and the listeners stop the node if they fail.
    node: NodeStopSignal,
}

/// The cluster that a new node will belong to.
struct ChosenCluster {
    id: ClusterId,
    /// The cluster already exists. Otherwise this node bootstraps it.
    exists: bool,
}

impl ChosenCluster {
    fn bootstrap() -> ChosenCluster {
        ChosenCluster { id: new_cluster_id(), exists: false }
    }
}

/// Starts a node and its listeners. Returns `None` if `stop` completes first.
pub fn start(
    config: Config,
    disk: Arc<dyn Disk>,
    stop: BoxFuture<'_, ()>,
) -> BoxFuture<'_, Result<Option<StartedAgent>, StartError>> {
    Box::pin(bind_and_start(config, disk, stop))
}

async fn bind_and_start(
    config: Config,
    disk: Arc<dyn Disk>,
    mut stop: BoxFuture<'_, ()>,
) -> Result<Option<StartedAgent>, StartError> {
    config.check()?;

    // Open the data directory before binding any port, so that a second process on the same directory gets an error
    // about the directory and not about a port. Create a new directory only after everything that may fail early.
    let data_dir = select! {
        opened = open_if_exists(&config, disk.clone()) => opened?,
        () = &mut stop => return Ok(None),
    };

    let bound = BoundListeners::bind(&config).await?;
    let socket = bind_gossip(&config).await?;
    let advertised = bound.advertised_rpc_addr(&config);
    let stopping = StopSignal::default();
    let endpoints = Endpoints::new(&advertised, "it is opening its data directory", config.acl.clone());
    let signals = StopSignals { services: stopping.clone(), node: NodeStopSignal::default() };
    let listeners = bound.serve(&endpoints, &signals.node);

    let starting = start_node(&config, disk, data_dir, socket, &advertised, endpoints, signals);
    let result = select! {
        result = starting => Some(result),
        () = stop => None,
    };

    match result {
        Some(Ok(running)) => {
            log_started(&config, running.identity.node_id, &listeners);
            Ok(Some(StartedAgent { listeners, stopping, running }))
        }
        Some(Err(error)) => {
            listeners.stop().await;
            Err(error)
        }
        None => {
            listeners.stop().await;
            Ok(None)
        }
    }
}

async fn start_node(
    config: &Config,
    disk: Arc<dyn Disk>,
    existing_dir: Option<DataDir>,
    gossip_socket: Option<Socket>,
    advertised: &str,
    endpoints: Endpoints,
    signals: StopSignals,
) -> Result<RunningNode, StartError> {
    let mut data_dir = match existing_dir {
        Some(data_dir) => data_dir,
        None => open_data_dir(config, disk.clone()).await?,
    };
    let gossip = match gossip_socket {
        Some(socket) => Some(start_gossip(config, &data_dir, socket, advertised, signals.node.clone())?),
        None => None,
    };

    let has_cluster = data_dir.identity().cluster_id != ClusterId::NONE;
    let bootstrap = if has_cluster {
        // If the first start was interrupted after it had generated the cluster id, this one completes the bootstrap.
        config.may_bootstrap() && !data_dir.has_joined()
    } else {
        let cluster = select! {
            reason = signals.node.stopped() => return Err(StartError::Stopped(reason)),
            cluster = choose_cluster(config, gossip.as_ref(), &endpoints) => cluster?,
        };
        data_dir = update_data_dir(data_dir, move |dir| dir.set_cluster(cluster.id, cluster.exists)).await?;
        if let Some(gossip) = &gossip {
            gossip.set_cluster_id(cluster.id);
        }
        !cluster.exists
    };
    let identity = data_dir.identity();

    endpoints.set_starting_reason("it is reading its log".to_owned());
    let members = gossip.as_ref().map(|gossip| gossip.members().borrow().clone());
    let founding_level = members.map_or(config.level, |members| formation::founding_level(config, &members));
    let founding_level = founding_level.min(config.founding_level_max);
    let node_config = NodeConfig { founding_level, ..node_config(config, &data_dir, advertised, bootstrap) };
    let node = start_raft(disk, &data_dir, node_config, gossip.as_ref(), &endpoints, signals.node).await?;
    let broker = Broker::start(node.clone(), config.tier.clone());
    if !bootstrap && node.membership().is_pristine() && gossip.is_none() {
        // The first start created the log, but was interrupted before it bootstrapped the cluster.
        node.shutdown().await;
        return Err(StartError::nothing_to_join(config));
    }

    let data_dir = update_data_dir(data_dir, DataDir::note_log).await?;
    let running = RunningNode { identity, broker, gossip, data_dir: Arc::new(Mutex::new(data_dir)) };
    spawn_membership_tasks(config, &running);

    let serving = serving_node(config, &running, advertised, signals.services);
    endpoints.open(serving, |services| running.broker.add_peer_service(services));
    Ok(running)
}

async fn bind_gossip(config: &Config) -> Result<Option<Socket>, StartError> {
    let Some(addr) = config.gossip_addr else { return Ok(None) };
    let socket = Socket::bind(addr).await.map_err(|error| StartError::Listen { what: "gossip", addr, error })?;
    Ok(Some(socket))
}

fn start_gossip(
    config: &Config,
    data_dir: &DataDir,
    socket: Socket,
    rpc_addr: &str,
    stop: NodeStopSignal,
) -> Result<Gossip, StartError> {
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
        founder: config.may_bootstrap(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        level: config.level.0,
        cluster_level: FeatureLevel::FIRST.0,
    };
    let join = config.join.clone();
    let keys = config.gossip_keys.clone();
    let config = seedlog_gossip::Config { join, keys, ..seedlog_gossip::Config::new(me) };
    Ok(Gossip::start(socket, config, move |reason| stop.fail(reason))?)
}

async fn choose_cluster(
    config: &Config,
    gossip: Option<&Gossip>,
    endpoints: &Endpoints,
) -> Result<ChosenCluster, StartError> {
    match gossip {
        Some(gossip) => select! {
            found = find_cluster(config, gossip, endpoints) => found,
            Err(name_taken) = names::watch_for_conflict(gossip.members()) => Err(name_taken),
        },
        None if config.bootstrap => Ok(ChosenCluster::bootstrap()),
        None => Err(StartError::nothing_to_join(config)),
    }
}

/// Waits until gossip shows whether this node should join a cluster or bootstrap one. Meanwhile, clients are told what
/// the node is waiting for.
///
/// # Errors
/// [`StartError::Copied`].
async fn find_cluster(config: &Config, gossip: &Gossip, endpoints: &Endpoints) -> Result<ChosenCluster, StartError> {
    let mut member_updates = gossip.members();
    let mut logged = String::new();
    loop {
        let members = member_updates.borrow_and_update().clone();
        if let Some(gossip_addr) = members.copy {
            return Err(StartError::Copied { gossip_addr });
        }

        let now = clock::now();
        let listens_until = formation::listens_until(config, &members);
        match formation::decide(config, &members, now) {
            FormationDecision::Bootstrap => return Ok(ChosenCluster::bootstrap()),
            FormationDecision::Join(id) => return Ok(ChosenCluster { id, exists: true }),
            FormationDecision::Wait(what) => {
                if what != logged {
                    tracing::info!("this node belongs to no cluster yet; waiting for {what}");
                }
                let asked = formation::describe_join_responses(config, &members);
                endpoints.set_starting_reason(format!("it belongs to no cluster and waits for {what}{asked}"));
                logged = what;
            }
        }

        select! {
            changed = member_updates.changed() => if changed.is_err() {
                std::future::pending::<()>().await;
            },
            () = clock::sleep_until(listens_until), if now < listens_until => {}
        }
    }
}

/// Runs `update` on a blocking thread, and hands the directory back.
async fn update_data_dir(
    mut data_dir: DataDir,
    update: impl FnOnce(&mut DataDir) -> Result<(), OpenError> + Send + 'static,
) -> Result<DataDir, OpenError> {
    blocking(move || {
        update(&mut data_dir)?;
        Ok(data_dir)
    })
    .await
}

fn node_config(config: &Config, data_dir: &DataDir, rpc_addr: &str, bootstrap: bool) -> NodeConfig {
    let identity = data_dir.identity();
    let mut log = config.log.clone();
    if data_dir.has_log() {
        // A log that has disappeared must not be replaced by an empty one.
        log.create = false;
    }

    NodeConfig {
        log,
        bootstrap,
        must_be_only_member: config.must_be_only_member,
        level: config.level,
        founders: config.bootstrap_expect.clone(),
        heartbeat: config.heartbeat,
        produce_bytes_max: config.limits.batch_bytes_max + BATCH_OVERHEAD_BYTES as usize,
        in_flight_bytes_max: config.in_flight_bytes_max,
        reserve_bytes: config.reserve_bytes,
        reserve_grows: config.reserve_grows,
        scrub_bytes_per_s: config.scrub_bytes_per_s,
        limits: config.state_limits,
        group_retention: config.group_retention,
        group_session_timeout: config.group_session_timeout,
        scrub_pause: config.scrub_pause,
        node_name: config.node_name.clone(),
        dialer: config.dialer.clone(),
        rack: config.rack.clone(),
        tracer: config.tracer.clone(),
        ..NodeConfig::new(identity.node_id, identity.cluster_id, rpc_addr)
    }
}

/// Opens the log, repairs it if necessary, and starts Raft.
async fn start_raft(
    disk: Arc<dyn Disk>,
    data_dir: &DataDir,
    config: NodeConfig,
    gossip: Option<&Gossip>,
    endpoints: &Endpoints,
    stop: NodeStopSignal,
) -> Result<Node, seedlog_raft::StartError> {
    let context = StartContext {
        has_gossip: gossip.is_some(),
        was_member: data_dir.was_member(),
        counters: endpoints.counters().clone(),
        stop,
        ..StartContext::default()
    };

    // A repair needs the peer addresses before Raft is running.
    if let Some(gossip) = gossip {
        let cluster_id = data_dir.identity().cluster_id;
        let (addresses, members) = (context.addresses.clone(), gossip.members());
        supervisor::spawn_restarting("peer addresses", move || {
            update_addresses(addresses.clone(), cluster_id, members.clone())
        });
    }

    let repairing = context.repairing.subscribe();
    select! {
        started = Node::start_in_context(disk, data_dir.raft_dir(), config, context) => started,
        never = serve_during_repair(endpoints, repairing) => never,
    }
}

/// While the node repairs its log, shows the progress to clients, and serves its intact entries to peers.
async fn serve_during_repair(endpoints: &Endpoints, mut repairing: watch::Receiver<Option<StartupRepairStatus>>) -> ! {
    loop {
        let current = repairing.borrow_and_update().clone();
        if let Some(repair) = current {
            endpoints.set_starting_reason(repair.description.clone());
            endpoints.serve_while_starting(|services| seedlog_raft::add_entries_service(services, &repair));
        }

        if repairing.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

fn spawn_membership_tasks(config: &Config, running: &RunningNode) {
    let RunningNode { identity, broker, gossip, data_dir } = running;
    let node = broker.node();
    node.spawn_restarting("join", {
        let (data_dir, gossip) = (data_dir.clone(), gossip.clone());
        move |node| note_member(node, data_dir.clone(), gossip.clone())
    });

    let Some(gossip) = gossip else { return };
    let (grace, cluster_id) = (config.dead_server_grace, identity.cluster_id);
    let members = gossip.members();
    node.spawn_restarting("autopilot", move |node| autopilot::run(node, members.clone(), grace));
    let members = gossip.members();
    node.spawn_restarting("copy check", move |node| stop_on_conflict(node, members.clone()));
    let members = gossip.members();
    node.spawn_restarting("name check", move |node| stop_if_name_taken(node, members.clone()));
    let publisher = gossip.clone();
    node.spawn_restarting("level gossip", move |node| publish_level(node, publisher.clone()));
    let members = gossip.members();
    node.spawn_restarting("level check", move |node| watch_cluster_level(node, cluster_id, members.clone()));
}

/// The state behind the gRPC, HTTP and Kafka handlers.
fn serving_node(config: &Config, running: &RunningNode, advertised: &str, stopping: StopSignal) -> ServingNode {
    let gossip: seedlog_server::GossipViewSource = match &running.gossip {
        Some(gossip) => {
            let members = gossip.members();
            let read_counters = gossip.counters_reader();
            let is_sole_founder = formation::is_sole_founder(config);
            Box::new(move || gossip_view(&members.borrow(), read_counters(), is_sole_founder))
        }
        None => Box::new(GossipView::default),
    };

    let service_config = ServiceConfig {
        cluster_id: running.identity.cluster_id,
        rpc_addr: advertised.to_owned(),
        client_addrs: config.client_addrs.clone(),
        limits: config.limits.clone(),
        auto_create: config.auto_create,
        stopping,
        gossip,
    };
    ServingNode {
        service: Service::new(
            running.broker.clone(),
            config.acl.clone(),
            config.passwords,
            config.tokens.clone(),
            service_config,
        ),
        native: Arc::new(NativeState::new(config.schema_registry.clone())),
        kafka: Arc::new(KafkaState::new(config.kafka_partitions)),
        diagnostics: Arc::new(Diagnostics::new(config.program.clone())),
    }
}

fn log_started(config: &Config, node_id: NodeId, listeners: &Listeners) {
    let name = &config.node_name;
    let rpc_addr = listeners.rpc_addr;
    let external = config.external_addr().map(|addr| format!(", external clients on {addr}")).unwrap_or_default();
    let http = listeners.http_addr.map(|addr| format!(", HTTP on {addr}")).unwrap_or_default();
    let dir = config.data_dir.display();
    tracing::info!("{name} ({node_id}) serves gRPC on {rpc_addr}{external}{http}; data in {dir}");
}
