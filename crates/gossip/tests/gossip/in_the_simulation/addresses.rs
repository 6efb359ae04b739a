//! Nodes return, at their address or at another, and names change their meaning.

use super::*;

#[test]
fn a_node_rejoins_at_its_address_and_at_another_whether_or_not_it_was_declared_dead() {
    each_seed(0..30, |seed| async move {
        let mut world = World::five().await;
        let down = if seed % 2 == 0 { SECOND / 2 } else { 15 * SECOND };
        // At the same address, with the address of a live node to join.
        let id = world.kill(3);
        clock::sleep(down).await;
        world.run_again(id, 3, 3, &[address(2)]).await;
        world.all_see_all(3 * SECOND).await;
        // At another address.
        world.kill(4);
        clock::sleep(down).await;
        world.start(4, 44, &[address(1)]).await;
        world.all_see_all(3 * SECOND).await;
        let deaths = world.seen(" dead ").len();
        assert_eq!(deaths, if seed % 2 == 0 { 0 } else { 8 }, "{:#?}", world.seen(" dead "));
        // The death of the old address is not the node's.
        clock::sleep(15 * SECOND).await;
        for id in [1, 2, 3, 5] {
            let members = world.members(id);
            let known = members.get(NodeId(4)).unwrap();
            assert!(known.is_alive() && known.member.gossip_addr == address(44).parse().unwrap(), "{known:?}");
        }
        assert_eq!(world.seen(" dead ").len(), deaths);
        world
    });
}

#[test]
fn a_dead_node_that_returns_without_join_addresses_is_found() {
    each_seed(0..20, |_| async {
        let mut world = World::five().await;
        let id = world.kill(3);
        world.all_see(3, "dead", 10 * SECOND).await;
        clock::sleep(3 * SECOND).await; // Until the last datagram to it is gone.
        world.run_again(id, 3, 3, &[]).await;
        world.all_see_all(15 * SECOND).await;
        world
    });
}

#[test]
fn a_node_comes_back_although_its_clock_went_back_an_hour_over_the_restart() {
    each_seed(0..30, |seed| async move {
        let mut world = World::five().await;
        clock::sleep((seed % 3) as u32 * 4 * SECOND).await;
        let id = world.kill(3);
        set_skew(id, Skew { rate: 1.0, wall_offset_ms: -3_600_000 });
        clock::sleep((seed % 2) as u32 * 12 * SECOND).await;
        if seed % 5 == 0 {
            // At another address, while the other nodes still take the old one for alive.
            world.start(3, 33, &[address(1)]).await;
            set_skew(world.nodes[&3].machine.id(), Skew { rate: 1.0, wall_offset_ms: -7_200_000 });
            let id = world.kill(3);
            world.run_again(id, 3, 33, &[address(1)]).await;
        } else {
            world.run_again(id, 3, 3, &[address(1)]).await;
        }
        world.all_see_all(5 * SECOND).await;
        world
    });
}

#[test]
fn a_wiped_node_replaces_the_old_one_at_its_address_even_with_a_clock_that_went_back() {
    each_seed(0..20, |seed| async move {
        let mut world = World::five().await;
        let id = world.kill(3);
        if seed % 2 == 0 {
            set_skew(id, Skew { rate: 1.0, wall_offset_ms: -3_600_000 });
        }
        if seed % 3 == 0 {
            world.all_see(3, "dead", 10 * SECOND).await;
            clock::sleep(3 * SECOND).await; // Until the last datagram to it is gone.
        }
        world.run_again(id, 30, 3, &[address(1)]).await;
        world.all_see_all(5 * SECOND).await;
        let others = |world: &World| [1, 2, 4, 5].iter().all(|id| state(&world.members(*id), 3) == "dead");
        world.until(SECOND, "3 is dead", others).await;
        world
    });
}

#[test]
fn a_node_that_is_left_alone_resolves_its_join_addresses_again_at_once() {
    each_seed(0..20, |seed| async move {
        let mut world = World::default();
        let name = |ip: &str| simulator::<NetSim>().add_dns_record("seed.example", ip.parse().unwrap());
        name("10.0.0.1");
        world.start(1, 1, &[]).await;
        world.start(2, 2, &["seed.example:8401".into()]).await;
        world.all_see_all(5 * SECOND).await;
        clock::sleep(SECOND * seed as u32).await;
        world.kill(1);
        name("10.0.0.9");
        world.start(1, 9, &[]).await;
        world.all_see_all(9 * SECOND).await;
        world
    });
}

#[test]
fn a_name_is_joined_when_it_begins_to_mean_something() {
    each_seed(0..10, |_| async {
        let mut world = World::default();
        world.start(1, 1, &[]).await;
        world.start(2, 2, &["seed.example:8401".into()]).await;
        clock::sleep(20 * SECOND).await;
        assert!(world.members(2).join["seed.example:8401"].error.is_some());
        simulator::<NetSim>().add_dns_record("seed.example", "10.0.0.1".parse().unwrap());
        world.all_see_all(10 * SECOND).await;
        assert!(world.members(2).join["seed.example:8401"].has_responded());
        world
    });
}

#[test]
fn a_cluster_whose_addresses_all_changed_finds_itself_by_name() {
    each_seed(0..20, |_| async {
        let mut world = World::default();
        let names: Vec<String> = EVERYWHERE.iter().map(|id| format!("node-{id}:8401")).collect();
        let name = |id: u64, ip: u64| {
            let ip = format!("10.0.0.{ip}").parse().unwrap();
            simulator::<NetSim>().add_dns_record(&format!("node-{id}"), ip);
        };
        for id in EVERYWHERE {
            name(id, id);
            world.start(id, id, &names).await;
        }
        world.all_see_all(5 * SECOND).await;
        // A third of them get addresses that other nodes had before.
        let machines: Vec<_> = EVERYWHERE.iter().map(|id| world.kill(*id)).collect();
        drop(machines);
        for id in EVERYWHERE {
            name(id, 100 + id);
        }
        for id in EVERYWHERE {
            world.start(id, 100 + id, &names).await;
            clock::sleep(SECOND / 3).await;
        }
        world.all_see_all(10 * SECOND).await;
        world
    });
}

#[test]
fn nodes_that_exchange_their_addresses_one_by_one_keep_their_places() {
    each_seed(0..20, |_| async {
        let mut world = World::five().await;
        let two = world.kill(2);
        let three = world.kill(3);
        world.run_again(two, 3, 2, &[address(1)]).await;
        clock::sleep(SECOND).await;
        world.run_again(three, 2, 3, &[address(1)]).await;
        world.all_see_all(5 * SECOND).await;
        for id in [1, 4, 5] {
            assert_eq!(world.members(id).get(NodeId(2)).unwrap().member.gossip_addr, address(3).parse().unwrap());
        }
        world
    });
}
