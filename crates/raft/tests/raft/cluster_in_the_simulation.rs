//! Three nodes on a simulated network.
#![cfg(madsim)]

use bytes::Bytes;
use madsim::net::NetSim;
use madsim::runtime::{Handle, NodeHandle};
use seedlog_broker::{Broker, Partition};
use seedlog_log::values;
use seedlog_raft::{ChangeError, Node, NodeConfig, NotReadyReason, Peer, ProposeError, Role};
use seedlog_runtime::disk::{Disk as _, OpenMode, SimDisk};
use seedlog_runtime::ids::{ClusterId, NodeId};
use seedlog_runtime::rpc::{Listener, Services};
use seedlog_runtime::sim::{AnyMessage, Call, Versions, set_stalled_disk, set_versions};
use seedlog_runtime::{clock, select};
use seedlog_state::FeatureLevel;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const NODES: u64 = 3;
const RESERVE_BYTES: u64 = 256 << 10;

fn address(node_id: u64) -> String {
    format!("10.0.0.{node_id}:8400")
}

#[derive(Clone)]
struct Machine {
    id: madsim::task::NodeId,
    disk: SimDisk,
    running: Arc<Mutex<Option<Node>>>,
}

impl Machine {
    fn build(node_id: u64) -> Machine {
        let disk = SimDisk::new(node_id);
        let running: Arc<Mutex<Option<Node>>> = Arc::default();
        let its_disk = disk.clone();
        let its_running = running.clone();
        let host: NodeHandle = Handle::current()
            .create_node()
            .ip(format!("10.0.0.{node_id}").parse().unwrap())
            .init(move || live(node_id, its_disk.clone(), its_running.clone()))
            .build();
        Machine { id: host.id(), disk, running }
    }

    fn kill(&self) {
        Handle::current().kill(self.id);
        *self.running.lock().unwrap() = None;
        self.disk.power_loss(1);
    }

    async fn node(&self) -> Node {
        loop {
            if let Some(node) = self.running.lock().unwrap().clone() {
                return node;
            }
            clock::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Produces one record on this node.
    async fn produce(&self, text: &str) -> u64 {
        let node = self.node().await;
        let record = Bytes::from(text.to_owned());
        let host = Handle::current().get_node(self.id).unwrap();
        host.spawn(async move { Partition::of_default_topic(&node).produce(vec![record]).await.unwrap().first_offset })
            .await
            .unwrap()
    }

    /// As [`Machine::produce`], but returns the error.
    async fn try_produce(&self, text: &str) -> Result<u64, ProposeError> {
        let node = self.node().await;
        let record = Bytes::from(text.to_owned());
        let host = Handle::current().get_node(self.id).unwrap();
        host.spawn(async move { Ok(Partition::of_default_topic(&node).produce(vec![record]).await?.first_offset) })
            .await
            .unwrap()
    }

    /// Another program fills the disk and leaves half of the reserve.
    fn fill_disk(&self) {
        self.disk.set_space_bytes(Some(self.disk.used_bytes() + RESERVE_BYTES / 2));
    }

    async fn read(&self, offset: u64) -> Bytes {
        let node = self.node().await;
        let host = Handle::current().get_node(self.id).unwrap();
        host.spawn(async move {
            values(&Partition::of_default_topic(&node).read(offset, 1, 1).await.unwrap().batches, offset)[0]
                .bytes
                .clone()
        })
        .await
        .unwrap()
    }
}

async fn live(node_id: u64, disk: SimDisk, running: Arc<Mutex<Option<Node>>>) {
    let listener = Listener::bind(address(node_id)).await.unwrap();
    let mut config = NodeConfig::new(NodeId(node_id), ClusterId(7), address(node_id));
    config.bootstrap = node_id == 1;
    // Node 4 is node 3 with a new disk.
    config.node_name = format!("node-{}", node_id.min(NODES));
    config.log.segment_bytes_max = 2048;
    config.log.index_rows_max = 16;
    config.reserve_bytes = RESERVE_BYTES;
    config.recent_bytes_max = 300;
    let node = Node::start(Arc::new(disk), "/raft/0".into(), config).await.unwrap();
    *running.lock().unwrap() = Some(node.clone());
    listener.serve(Broker::start(node, None).add_peer_service(Services::new()), std::future::pending()).await.unwrap();
}

async fn cluster() -> Vec<Machine> {
    let machines: Vec<Machine> = (1..=NODES).map(Machine::build).collect();
    let first = machines[0].node().await;
    first.monitor().ready().await.unwrap();
    let host = Handle::current().get_node(machines[0].id).unwrap();
    let grown = host.spawn(async move {
        for node_id in 2..=NODES {
            let peer =
                Peer { name: format!("node-{node_id}"), rpc_addr: address(node_id), level: FeatureLevel::SUPPORTED };
            first.membership().add_learner(NodeId(node_id), peer).await.unwrap();
        }
        first.membership().change_voters(BTreeSet::from_iter((1..=NODES).map(NodeId)), BTreeSet::new()).await.unwrap();
    });
    grown.await.unwrap();
    machines
}

async fn leader(machines: &[Machine]) -> usize {
    loop {
        let nodes: Vec<Option<Node>> = machines.iter().map(|m| m.running.lock().unwrap().clone()).collect();
        let leads =
            |node: &Option<Node>| node.as_ref().is_some_and(|node| node.monitor().status().role == Role::Leader);
        if let Some(at) = nodes.iter().position(leads) {
            return at;
        }
        clock::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn records_accepted_by_any_node_are_read_from_all_nodes() {
    let machines = cluster().await;
    for (at, machine) in machines.iter().enumerate() {
        assert_eq!(machine.produce(&format!("record {at}")).await, at as u64);
    }
    for machine in &machines {
        for offset in 0..NODES {
            assert_eq!(machine.read(offset).await, format!("record {offset}"));
        }
    }
}

#[tokio::test]
async fn acked_records_survive_the_leader_and_a_new_one_continues() {
    let machines = cluster().await;
    for number in 0..200 {
        assert_eq!(machines[number % 3].produce(&format!("record {number}")).await, number as u64);
    }
    for round in 0..6 {
        let killed = leader(&machines).await;
        machines[killed].kill();
        let next = 200 + round;
        let leads = leader(&machines).await;
        assert_eq!(machines[leads].produce(&format!("record {next}")).await, next);
        Handle::current().restart(machines[killed].id);
        // The restarted node answers itself, so it has caught up with the new leader.
        for offset in [0, 150, next] {
            assert_eq!(machines[killed].read(offset).await, format!("record {offset}"), "round {round}");
        }
    }
}

#[tokio::test]
async fn a_leader_that_is_cut_off_answers_no_miss_and_takes_no_record() {
    let machines = cluster().await;
    machines[0].produce("record 0").await;
    let cut = leader(&machines).await;
    for other in (0..3).filter(|other| *other != cut) {
        NetSim::current().clog_link(machines[cut].id, machines[other].id);
        NetSim::current().clog_link(machines[other].id, machines[cut].id);
    }
    let host = Handle::current().get_node(machines[cut].id).unwrap();
    let node = machines[cut].node().await;
    let alone = host.spawn(async move {
        let produced = Partition::of_default_topic(&node).produce(vec![Bytes::from_static(b"alone")]).await;
        assert!(produced.is_err(), "{produced:?}");
        let missed = Partition::of_default_topic(&node).read(1, 1, 1).await;
        assert!(!matches!(missed, Err(seedlog_raft::ReadError::OutOfRange { .. })), "{missed:?}");
    });
    assert_eq!(machines[(cut + 1) % 3].produce("record 1").await, 1);
    alone.await.unwrap();
    for other in (0..3).filter(|other| *other != cut) {
        NetSim::current().unclog_link(machines[cut].id, machines[other].id);
        NetSim::current().unclog_link(machines[other].id, machines[cut].id);
    }
    assert_eq!(machines[cut].read(1).await, "record 1");
    assert_eq!(machines[cut].produce("record 2").await, 2);
}

#[tokio::test]
async fn a_leader_that_cannot_commit_takes_a_limited_backlog_although_its_callers_have_gone() {
    let machines = cluster().await;
    let cut = &machines[leader(&machines).await];
    let node = cut.node().await;
    NetSim::current().clog_node(cut.id);
    let proposing = Handle::current().get_node(cut.id).unwrap().spawn(async move {
        let fitting = (NodeConfig::new(NodeId(1), ClusterId(7), "").in_flight_bytes_max >> 20) / 8 * 7;
        let mut taken = 0;
        while taken <= fitting
            && Partition::of_default_topic(&node).propose(vec![Bytes::from(vec![0; 1 << 20])]).await.is_ok()
        {
            taken += 1;
        }
        assert_eq!(taken, fitting - 1, "each entry has some bytes beside its record");
    });
    proposing.await.unwrap();
}

#[tokio::test]
async fn a_follower_behind_the_trim_point_gets_the_fold_and_then_the_rest() {
    let machines = cluster().await;
    machines[0].produce("record 0").await;
    let away = (leader(&machines).await + 1) % 3;
    machines[away].kill();
    let here = (away + 1) % 3;
    for number in 1..300 {
        assert_eq!(machines[here].produce(&format!("record {number}")).await, number);
    }
    let node = machines[here].node().await;
    let host = Handle::current().get_node(machines[here].id).unwrap();
    assert_eq!(
        host.spawn(async move { Partition::of_default_topic(&node).trim(250).await.unwrap() }).await.unwrap(),
        250
    );
    Handle::current().restart(machines[away].id);
    assert_eq!(machines[away].read(299).await, "record 299");
    assert_eq!(Partition::of_default_topic(&machines[away].node().await).range(), (250, 300));
}

#[tokio::test]
async fn a_removed_node_hears_no_more_and_a_leader_can_be_chosen() {
    let machines = cluster().await;
    let leads = leader(&machines).await;
    let to = (leads + 1) % 3;
    let node = machines[to].node().await;
    let host = Handle::current().get_node(machines[to].id).unwrap();
    // The follower forwards both requests to the leader.
    let asked = host.spawn(async move {
        let me = node.monitor().status().node_id;
        node.membership().transfer_leader(Some(me)).await.unwrap();
        me
    });
    let me = asked.await.unwrap();
    assert_eq!(leader(&machines).await, to);
    let gone = ((leads + 2) % 3) as u64 + 1;
    let node = machines[leads].node().await;
    let host = Handle::current().get_node(machines[leads].id).unwrap();
    host.spawn(async move { node.membership().remove_member(NodeId(gone)).await.unwrap() }).await.unwrap();
    let members = machines[to].node().await.monitor().status().members;
    assert_eq!(members.len(), 2, "{members:?}");
    assert!(members.iter().all(|member| member.node_id != NodeId(gone) && member.voter) && me != NodeId(gone));
    machines[to].produce("after").await;
}

#[tokio::test]
async fn a_failed_transfer_names_the_winner_even_if_that_is_the_old_leader() {
    let machines = cluster().await;
    let leads = leader(&machines).await;
    let target = (leads + 1) % 3;
    let target_machine = machines[target].id;

    let node = machines[leads].node().await;
    let host = Handle::current().get_node(machines[leads].id).unwrap();
    let transfer = host.spawn(async move {
        let cut_off_target = async {
            while !node.monitor().observe().is_transferring {
                clock::sleep(Duration::from_micros(100)).await;
            }
            NetSim::current().clog_node(target_machine);
        };
        let membership = node.membership();
        tokio::join!(membership.transfer_leader(Some(NodeId(target as u64 + 1))), cut_off_target).0
    });

    let result = transfer.await.unwrap();
    let winner = leader(&machines).await as u64 + 1;
    assert!(matches!(result, Err(ChangeError::OtherLeads { leader }) if leader == NodeId(winner)), "{result:?}");
}

#[tokio::test]
async fn a_removed_leader_makes_no_further_change() {
    let machines = cluster().await;
    let leads = leader(&machines).await;
    let node = machines[leads].node().await;
    let host = Handle::current().get_node(machines[leads].id).unwrap();
    let me = leads as u64 + 1;
    let other = ((leads + 1) % 3) as u64 + 1;
    let changed = host.spawn(async move {
        node.membership().remove_member(NodeId(me)).await.unwrap();
        // The first call comes while openraft still lets this node lead, the second one long after that.
        (
            node.membership().remove_member(NodeId(other)).await,
            node.membership().remove_member(NodeId(other)).await,
            node.monitor().status().leader_id,
        )
    });
    let refused = Err(ChangeError::NotLeader { leader: None });
    assert_eq!(changed.await.unwrap(), (refused.clone(), refused, None));
    machines[other as usize - 1].produce("the others go on").await;
    assert_eq!(machines[other as usize - 1].node().await.monitor().status().members.len(), 2);
}

/// openraft refuses a change until the previous one is committed. Its metrics may not show the new leader yet.
#[tokio::test]
async fn a_new_leader_makes_a_change_although_the_last_one_is_not_committed_yet() {
    let machines = cluster().await;
    let leads = leader(&machines).await;
    let node = machines[leads].node().await;
    let host = Handle::current().get_node(machines[leads].id).unwrap();
    let gone = ((leads + 1) % 3) as u64 + 1;
    let stays = (leads + 2) % 3;
    let left = host.spawn(async move {
        // The last entry of this change is in the leader's log, and no other node has it yet.
        let removal = node.membership().remove_member(NodeId(gone));
        let appended = async {
            let mut changes = node.membership().changes();
            while node.monitor().status().members.len() > 2 {
                changes.anything_changed().await;
            }
        };
        select! {
            _ = removal => {}
            () = appended => {}
        }
        node.membership().transfer_leader(None).await.unwrap();
        node.membership().remove_member(node.monitor().status().node_id).await
    });
    assert_eq!(left.await.unwrap(), Ok(()));
    assert_eq!(machines[stays].node().await.monitor().status().members.len(), 1);
}

#[tokio::test]
async fn a_voter_is_removed_only_if_the_others_can_go_on_without_it() {
    let machines = cluster().await;
    let leads = leader(&machines).await;
    let dead = (leads + 1) % 3;
    let other = (leads + 2) % 3;
    let node = machines[leads].node().await;
    let host = Handle::current().get_node(machines[leads].id).unwrap();
    machines[dead].kill();
    let remove = |at: usize| {
        let node = node.clone();
        host.spawn(async move { node.membership().remove_member(NodeId(at as u64 + 1)).await })
    };
    let refused = remove(other).await.unwrap().unwrap_err();
    assert!(matches!(refused, ChangeError::NoLiveMajority { alive: 1, voters: 2, .. }), "{refused}");
    machines[leads].produce("the cluster continues").await;
    assert_eq!(remove(dead).await.unwrap(), Ok(()));
    assert_eq!(remove(other).await.unwrap(), Ok(()));
    machines[leads].produce("alone").await;
}

#[tokio::test]
async fn a_follower_that_acknowledges_only_heartbeats_does_not_count_for_a_removal() {
    let machines = cluster().await;
    set_stalled_disk(machines[1].id, true);
    machines[0].produce("not on node 2").await;

    let node = machines[0].node().await;
    let host = Handle::current().get_node(machines[0].id).unwrap();
    let result = host.spawn(async move { node.membership().remove_member(NodeId(3)).await }).await.unwrap();
    assert!(matches!(result, Err(ChangeError::NoLiveMajority { alive: 1, voters: 2, .. })), "{result:?}");
    machines[0].produce("the cluster continues").await;
}

/// With `enable_leader_restore`, openraft would start an election at once, even if the node has lost the end of its log.
#[tokio::test]
async fn a_restarted_leader_does_not_start_an_election_without_a_pre_vote() {
    let machines = cluster().await;
    let term = machines[0].node().await.monitor().status().term;
    machines.iter().for_each(Machine::kill);
    Handle::current().restart(machines[0].id);

    machines[0].try_produce("alone").await.unwrap_err();
    assert_eq!(machines[0].node().await.monitor().status().term, term);
}

/// Otherwise, a recovery from the removed node would claim that no record was acknowledged without it.
#[tokio::test]
async fn one_of_two_voters_is_not_removed_without_its_knowledge() {
    let machines = cluster().await;
    let node = machines[0].node().await;
    let second = machines[1].id;
    let removal = Handle::current().get_node(machines[0].id).unwrap().spawn(async move {
        node.membership().remove_member(NodeId(3)).await.unwrap();
        NetSim::current().clog_node(second);
        node.membership().remove_member(NodeId(2)).await
    });

    let result = removal.await.unwrap();
    assert!(matches!(result, Err(ChangeError::Unknown { .. })), "{result:?}");
    machines[0].try_produce("without node 2").await.unwrap_err();
}

#[tokio::test]
async fn a_node_with_a_new_disk_is_ready_only_when_it_votes() {
    let machines = cluster().await;
    machines[2].kill();
    let first = machines[0].node().await;
    let new = Machine::build(4).node().await;
    let replaced = Handle::current().get_node(machines[0].id).unwrap().spawn(async move {
        let peer = Peer { name: "node-3".into(), rpc_addr: address(4), level: FeatureLevel::SUPPORTED };
        first.membership().add_learner(NodeId(4), peer).await.unwrap();
        let is_connecting = || new.monitor().why_not_ready() == Some(NotReadyReason::Connecting);
        while !new.membership().is_committed_member() || is_connecting() {
            clock::sleep(Duration::from_millis(10)).await;
        }
        assert_eq!(new.monitor().why_not_ready(), Some(NotReadyReason::NotVotingYet));
        first.membership().replace_member(NodeId(3), NodeId(4), None).await.unwrap();
        new.monitor().ready().await.unwrap();
    });
    replaced.await.unwrap();
}

/// The first entry of a change wakes the autopilot, which must not take the change for an abandoned one.
#[tokio::test]
async fn ending_an_old_membership_change_does_not_disturb_a_running_one() {
    let machines = cluster().await;
    let leads = leader(&machines).await;
    let node = machines[leads].node().await;
    let host = Handle::current().get_node(machines[leads].id).unwrap();
    let gone = ((leads + 1) % 3) as u64 + 1;
    let removed = host.spawn(async move {
        let mut begun = 0;
        let removal = node.membership().remove_member(NodeId(gone));
        let ending = async {
            let mut changes = node.membership().changes();
            loop {
                if node.monitor().status().joint_target_voters.is_some() {
                    begun += 1;
                    let ended = node.membership().change_voters(BTreeSet::new(), BTreeSet::new()).await;
                    assert_eq!(ended, Err(ChangeError::InProgress));
                }
                changes.anything_changed().await;
            }
        };
        let removed = select! {
            removed = removal => removed,
            () = ending => unreachable!("this task does not end"),
        };
        (removed, begun)
    });
    let (removed, begun) = removed.await.unwrap();
    assert_eq!(removed, Ok(()));
    assert!(begun > 0, "no task saw the change half done");
}

#[tokio::test]
async fn a_cluster_with_equal_logs_trims_after_a_restart_on_full_disks() {
    let machines = cluster().await;
    for offset in 0..20 {
        assert_eq!(machines[0].produce("record").await, offset);
    }
    for machine in &machines {
        machine.read(19).await;
    }
    clock::sleep(Duration::from_secs(1)).await;
    for machine in &machines {
        machine.kill();
        machine.disk.set_space_bytes(Some(machine.disk.used_bytes() + RESERVE_BYTES / 5));
        Handle::current().restart(machine.id);
    }
    let machine = &machines[leader(&machines).await];
    let node = machine.node().await;
    let host = Handle::current().get_node(machine.id).unwrap();
    assert_eq!(
        host.spawn(async move { Partition::of_default_topic(&node).trim(20).await.unwrap() }).await.unwrap(),
        20
    );
}

#[tokio::test]
async fn a_leader_with_a_full_disk_transfers_the_leadership_to_a_voter_with_space() {
    let machines = cluster().await;
    assert_eq!(machines[0].produce("record 0").await, 0);
    let full = leader(&machines).await;
    machines[full].fill_disk();
    let filled = clock::now();
    let mut next = 1;
    // The leader may still accept some records, because it relies on its last measurement.
    loop {
        match machines[full].try_produce("more").await {
            Ok(offset) => next = offset + 1,
            Err(ProposeError::DiskFull { .. }) => break,
            Err(other) => panic!("{other:?}"),
        }
    }
    loop {
        match machines[full].try_produce("again").await {
            Ok(offset) => {
                assert_eq!(offset, next);
                break;
            }
            Err(ProposeError::DiskFull { .. }) => clock::sleep(Duration::from_millis(50)).await,
            Err(other) => panic!("{other:?}"),
        }
        assert!(filled.elapsed() < Duration::from_secs(5), "no other node took over");
    }
    let now_leads = leader(&machines).await;
    assert_ne!(now_leads, full);
    let other = (0..3).find(|at| *at != full && *at != now_leads).unwrap();
    assert_eq!(machines[other].read(next).await, "again");

    for machine in &machines {
        machine.fill_disk();
    }
    let term = machines[now_leads].node().await.monitor().status().term;
    for _ in 0..100 {
        let refused = machines[other].try_produce("too much").await;
        assert!(matches!(refused, Err(ProposeError::DiskFull { .. }) | Ok(_)), "{refused:?}");
        clock::sleep(Duration::from_millis(100)).await;
    }
    assert_eq!((leader(&machines).await, machines[now_leads].node().await.monitor().status().term), (now_leads, term));
    machines[now_leads].disk.set_space_bytes(None);
    // One node with free space is no majority. A second one needs space, too.
    machines[other].disk.set_space_bytes(None);
    clock::sleep(Duration::from_secs(1)).await;
    machines[other].produce("room again").await;
}

#[tokio::test]
async fn changes_of_topics_leave_full_followers_the_space_for_a_trim() {
    let machines = cluster().await;
    machines[0].produce("record 0").await;
    let leads = &machines[leader(&machines).await];
    // This is less than changes of topics leave free, and more than trims do.
    for follower in machines.iter().filter(|machine| machine.id != leads.id) {
        follower.disk.set_space_bytes(Some(follower.disk.used_bytes() + RESERVE_BYTES / 32 * 5));
    }
    let node = leads.node().await;
    let host = Handle::current().get_node(leads.id).unwrap();
    let flooding = host.spawn(async move {
        let change = || seedlog_state::Command::SetTopic { topic: 0, change: Default::default() };
        let mut answer = node.submit_command(change()).await;
        // The followers report their disks when they have measured them.
        for _ in 0..100 {
            answer = node.submit_command(change()).await;
        }
        assert!(matches!(answer, Err(ProposeError::DiskFull { .. })), "{answer:?}");
        Partition::of_default_topic(&node).trim(1).await.unwrap()
    });
    assert_eq!(flooding.await.unwrap(), 1);
}

#[tokio::test]
async fn lost_entries_are_restored_from_peers() {
    let machines = cluster().await;
    let text = |number: u64| format!("record {number}");
    for number in 0..200 {
        assert_eq!(machines[0].produce(&text(number)).await, number);
    }
    let dir = Path::new("/raft/0");
    for round in 0..6 {
        let hurt = &machines[round % 3];
        // By then the log is sealed: damage in the newest segment is known to be damage and not a torn tail.
        clock::sleep(Duration::from_secs(1)).await;
        hurt.kill();
        let mut stores = hurt.disk.list(dir).unwrap();
        stores.retain(|name| name.ends_with(".store"));
        assert!(stores.len() > 8, "{stores:?}");
        let path = |at: usize| dir.join(&stores[at]);
        match round / 3 {
            0 => {
                for at in [1, 2, 5] {
                    for extension in ["state", "index", "store"] {
                        hurt.disk.remove(&path(at).with_extension(extension)).unwrap();
                    }
                }
                hurt.disk.sync_dir(dir).unwrap();
            }
            _ => {
                for at in 0..stores.len() - 1 {
                    assert!(hurt.disk.corrupt(&path(at), 200, 0x40));
                }
                assert!(hurt.disk.break_sector(&path(3), 100));
            }
        }
        Handle::current().restart(hurt.id);
        for number in 0..200 {
            assert_eq!(hurt.read(number).await, text(number), "round {round}");
        }
    }
    assert_eq!(machines[1].produce(&text(200)).await, 200);
}

/// Simulates a node whose version does not know one of the calls, and counts how often peers ask it.
#[derive(Clone, Default)]
struct WithoutCall {
    path_end: &'static str,
    address: String,
    asked: Arc<AtomicU32>,
}

impl Versions for WithoutCall {
    fn both_support_method(&self, call: Call<'_>) -> bool {
        let is_it = call.path.ends_with(self.path_end) && call.server.to_string() == self.address;
        self.asked.fetch_add(u32::from(is_it), Ordering::Relaxed);
        !is_it
    }

    fn keep_common_fields(&self, _: Call<'_>, _: bool, message: AnyMessage) -> Result<AnyMessage, tonic::Status> {
        Ok(message)
    }
}

#[tokio::test]
async fn lost_entries_are_restored_although_the_first_peer_is_too_old_to_serve_them() {
    let machines = cluster().await;
    let text = |number: u64| format!("record {number}");
    for number in 0..200 {
        assert_eq!(machines[0].produce(&text(number)).await, number);
    }
    clock::sleep(Duration::from_secs(1)).await;
    let old = WithoutCall { path_end: "/Entries", address: address(2), ..WithoutCall::default() };
    set_versions(old.clone());
    let dir = Path::new("/raft/0");
    let hurt = &machines[0];
    let mut stores = hurt.disk.list(dir).unwrap();
    stores.retain(|name| name.ends_with(".store"));
    let damage = |at: usize| assert!(hurt.disk.break_sector(&dir.join(&stores[at]), 200));
    // First damage for the live repair, then for the start-up repair.
    for (damaged, starts) in [([1, 2], false), ([3, 4], true)] {
        old.asked.store(0, Ordering::Relaxed);
        if starts {
            hurt.kill();
        }
        damaged.into_iter().for_each(damage);
        if starts {
            Handle::current().restart(hurt.id);
        }
        for number in 0..200 {
            assert_eq!(hurt.read(number).await, text(number), "at a start: {starts}");
        }
        assert!(
            old.asked.load(Ordering::Relaxed) > 0,
            "at a start: {starts}: the repair never had to ask the next peer"
        );
    }
}

#[tokio::test]
async fn a_voter_that_is_down_or_lost_the_end_of_its_log_does_not_get_the_leadership() {
    let machines = cluster().await;
    machines[0].produce("record 0").await;
    let leads = leader(&machines).await;
    let node = machines[leads].node().await;
    let host = Handle::current().get_node(machines[leads].id).unwrap();
    let term = node.monitor().status().term;
    let hurt = &machines[(leads + 1) % 3];
    let sound = (leads + 2) % 3;
    let hurt_id = ((leads + 1) % 3) as u64 + 1;
    let transfer = |to: Option<u64>| {
        let node = node.clone();
        host.spawn(async move { node.membership().transfer_leader(to.map(NodeId)).await })
    };
    // Without this call, the node cannot end its recovery.
    set_versions(WithoutCall { path_end: "/Forward", address: address(leads as u64 + 1), ..WithoutCall::default() });
    for wanted in ["", "lost the end of its log"] {
        hurt.kill();
        if !wanted.is_empty() {
            let marker = hurt.disk.open("/raft/0/tail_lost".as_ref(), OpenMode::CreateNew).unwrap();
            marker.write_all_at(b"a damaged file counts, too", 0).unwrap();
            Handle::current().restart(hurt.id);
            assert!(hurt.node().await.monitor().is_tail_lost());
        }
        match transfer(Some(hurt_id)).await.unwrap() {
            Err(ChangeError::CannotLead { node_id, name, reason }) => {
                assert_eq!((node_id, name), (NodeId(hurt_id), format!("node-{hurt_id}")));
                assert!(reason.contains(wanted), "{reason}");
            }
            other => panic!("{other:?}"),
        }
        assert_eq!((node.monitor().status().role, node.monitor().status().term), (Role::Leader, term));
        machines[leads].produce("more").await;
    }
    transfer(None).await.unwrap().unwrap();
    assert_eq!(leader(&machines).await, sound);
}
