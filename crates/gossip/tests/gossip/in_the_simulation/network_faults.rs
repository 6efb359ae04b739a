//! Partitions, lost and repeated datagrams, wrong clocks and pauses.

use super::*;

#[test]
fn an_isolated_node_and_two_halves_find_each_other_again() {
    each_seed(0..30, |seed| async move {
        let world = World::five().await;
        let (one, other): (&[u64], &[u64]) = if seed % 2 == 0 { (&[1], &[2, 3, 4, 5]) } else { (&[1, 2], &[3, 4, 5]) };
        world.partition(one, other, true);
        let apart = |world: &World| {
            let sees = |side: &[u64]| side.iter().all(|id| alive(&world.members(*id)) == side);
            sees(one) && sees(other)
        };
        world.until(20 * SECOND, "they are apart", apart).await;
        clock::sleep(30 * SECOND).await;
        world.partition(one, other, false);
        world.all_see_all(10 * SECOND).await;
        world
    });
}

#[test]
fn nodes_that_were_all_cut_off_from_each_other_find_together_again() {
    each_seed(0..20, |_| async {
        let world = World::five().await;
        let cut = |cut| {
            for (at, node) in EVERYWHERE.iter().enumerate() {
                world.partition(&[*node], &EVERYWHERE[at + 1..], cut);
            }
        };
        cut(true);
        clock::sleep(60 * SECOND).await;
        assert!(EVERYWHERE.iter().all(|id| world.members(*id).is_alone()));
        cut(false);
        world.all_see_all(12 * SECOND).await;
        world
    });
}

#[test]
fn with_one_lost_datagram_in_ten_no_node_is_declared_dead_in_a_minute() {
    each_seed(0..40, |_| async {
        let world = World::five().await;
        lose(0.1);
        clock::sleep(60 * SECOND).await;
        world.no_node_was_declared_dead();
        world
    });
}

/// With two nodes, there is no third one for indirect probes.
#[test]
fn two_nodes_alone_survive_one_lost_datagram_in_ten() {
    each_seed(0..30, |_| async {
        let mut world = World::default();
        for node_id in [1, 2] {
            world.start(node_id, node_id, &[address(1)]).await;
        }
        world.all_see_all(5 * SECOND).await;
        lose(0.1);
        clock::sleep(60 * SECOND).await;
        world.no_node_was_declared_dead();
        world
    });
}

#[test]
fn a_link_that_is_cut_one_way_is_gone_around() {
    each_seed(0..20, |_| async {
        let world = World::five().await;
        simulator::<NetSim>().clog_link(world.nodes[&1].machine.id(), world.nodes[&2].machine.id());
        clock::sleep(60 * SECOND).await;
        world.no_node_was_declared_dead();
        world
    });
}

#[test]
fn datagrams_that_arrive_twice_and_late_change_nothing() {
    each_seed(0..20, |_| async {
        set_udp_duplication(0.5);
        let mut world = World::five().await;
        simulator::<NetSim>().update_config(|config| config.send_latency = Duration::ZERO..SECOND / 8);
        lose(0.02);
        clock::sleep(30 * SECOND).await;
        world.no_node_was_declared_dead();
        let id = world.kill(3);
        world.run_again(id, 3, 3, &[address(1)]).await;
        world.all_see_all(5 * SECOND).await;
        world.nodes[&1].gossip.set_cluster_id(ClusterId(7));
        world.kill(3);
        world.all_see(3, "dead", 12 * SECOND).await;
        assert_eq!(world.seen(" dead ").len(), 4);
        assert!(
            [2, 4, 5].iter().all(|id| world.members(*id).get(NodeId(1)).unwrap().member.cluster_id == ClusterId(7))
        );
        world
    });
}

#[test]
fn with_clocks_that_run_a_quarter_wrong_no_live_node_is_declared_dead_and_a_death_is_seen() {
    each_seed(0..30, |_| async {
        let mut world = World::five().await;
        let mut rng = keyed_rng(&["skew".into()]);
        for node in world.nodes.values() {
            let skew =
                Skew { rate: rng.random_range(0.8..1.25), wall_offset_ms: rng.random_range(-86_400_000..86_400_000) };
            set_skew(node.machine.id(), skew);
        }
        lose(0.03);
        clock::sleep(60 * SECOND).await;
        world.no_node_was_declared_dead();
        world.kill(2);
        world.all_see(2, "dead", 12 * SECOND).await;
        assert_eq!(world.seen(" dead ").len(), 4);
        world
    });
}

#[test]
fn a_farewell_is_heard_through_loss_and_is_no_death() {
    each_seed(0..30, |_| async {
        let mut world = World::five().await;
        lose(0.1);
        let node = world.nodes.remove(&2).unwrap();
        let machine = node.machine.id();
        let leaving = node.machine.spawn(async move { node.gossip.leave().await });
        clock::timeout(SECOND, leaving).await.expect("a farewell is bounded").unwrap();
        world.all_see(2, "left", 3 * SECOND).await;
        clock::sleep(20 * SECOND).await;
        world.no_node_was_declared_dead();
        Handle::current().kill(machine);
        world.run_again(machine, 2, 2, &[address(1)]).await;
        world.all_see_all(8 * SECOND).await;
        world
    });
}

#[test]
fn a_change_reaches_all_nodes_despite_loss_and_no_node_is_declared_dead() {
    each_seed(0..30, |_| async {
        let world = World::five().await;
        lose(0.1);
        for (node_id, cluster_id) in [(1, 70), (2, 70), (1, 71), (3, 70), (4, 70)] {
            world.nodes[&node_id].gossip.set_cluster_id(ClusterId(cluster_id));
            clock::sleep(SECOND / 7).await;
        }
        let want = |world: &World| {
            EVERYWHERE.iter().all(|id| {
                let members = world.members(*id);
                let ids: Vec<u128> = members.alive().iter().map(|member| member.cluster_id.0).collect();
                ids == [71, 70, 70, 70, 0]
            })
        };
        world.until(5 * SECOND, "all know the cluster ids", want).await;
        clock::sleep(20 * SECOND).await;
        world.no_node_was_declared_dead();
        world
    });
}

#[test]
fn a_paused_node_declares_no_node_dead_and_is_alive_again_at_once() {
    each_seed(0..20, |seed| async move {
        let world = World::five().await;
        clock::sleep(SECOND * (seed % 4) as u32 / 4).await;
        let machine = world.nodes[&2].machine.id();
        Handle::current().pause(machine);
        clock::sleep(if seed % 2 == 0 { 4 * SECOND } else { 20 * SECOND }).await;
        Handle::current().resume(machine);
        world.all_see_all(5 * SECOND).await;
        clock::sleep(10 * SECOND).await;
        assert!(world.seen(" 2 sees ").iter().all(|line| !line.contains(" dead ")), "{:#?}", world.seen(" dead "));
        world.all_see_all(SECOND).await;
        world
    });
}

/// The suspected nodes objected while this node was stopped. It must read that before it declares them dead.
#[test]
fn a_paused_node_reads_objections_before_it_declares_a_node_dead() {
    each_seed(0..20, |_| async {
        let world = World::five().await;
        world.partition(&[2], &[1, 3, 4, 5], true);
        clock::sleep(5 * SECOND / 2).await;
        let machine = world.nodes[&2].machine.id();
        Handle::current().pause(machine);
        world.partition(&[2], &[1, 3, 4, 5], false);
        clock::sleep(6 * SECOND).await;
        Handle::current().resume(machine);
        world.all_see_all(5 * SECOND).await;
        clock::sleep(10 * SECOND).await;
        assert!(world.seen(" 2 sees ").iter().all(|line| !line.contains(" dead ")), "{:#?}", world.seen(" dead "));
        assert!(world.nodes[&2].gossip.counters().stalled > 0);
        world
    });
}

#[test]
fn a_node_that_just_changed_still_sees_the_only_other_one_die() {
    each_seed(0..10, |_| async {
        let mut world = World::default();
        for node_id in [1, 2] {
            world.start(node_id, node_id, &[address(1)]).await;
        }
        world.all_see_all(5 * SECOND).await;
        clock::sleep(3 * SECOND).await;
        world.kill(2);
        world.nodes[&1].gossip.set_cluster_id(ClusterId(7));
        world.all_see(2, "dead", 8 * SECOND).await;
        world
    });
}
