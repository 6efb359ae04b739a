//! Keys rotate, differ or are missing, and an attacker repeats datagrams.

use super::*;

/// Each node gets each step at its own time, as when an operator copies the new file to one machine after the other.
#[test]
fn keys_rotate_without_a_node_that_is_taken_for_dead_and_without_a_dropped_datagram() {
    each_seed(0..20, |seed| async move {
        let mut world = World::default();
        let mut senders = Vec::new();
        for node_id in EVERYWHERE {
            world.keys = watch::channel(keys(&[1])).0;
            world.start(node_id, node_id, &[address(1)]).await;
            senders.push(std::mem::replace(&mut world.keys, watch::channel(Keys::default()).0));
        }
        world.all_see_all(5 * SECOND).await;
        for step in [&[1, 2][..], &[2, 1], &[2]] {
            for sender in &senders {
                sender.send(keys(step));
                clock::sleep(SECOND / 10 * (seed % 20) as u32).await;
            }
            // Until all datagrams with the old keys have arrived.
            clock::sleep(SECOND).await;
        }
        clock::sleep(10 * SECOND).await;
        world.no_node_was_declared_dead();
        assert!(world.nodes.values().all(|node| node.gossip.counters().foreign == 0));
        world
    });
}

#[test]
fn a_node_with_another_key_or_without_one_stays_alone() {
    each_seed(0..10, |_| async {
        let mut world = World::default();
        for (node_id, with) in [(1, keys(&[1])), (2, keys(&[1])), (3, keys(&[2])), (4, Keys::default())] {
            world.keys = watch::channel(with).0;
            world.start(node_id, node_id, &[address(1), address(2)]).await;
        }
        clock::sleep(20 * SECOND).await;
        assert_eq!([1, 2, 3, 4].map(|id| alive(&world.members(id))), [vec![1, 2], vec![1, 2], vec![3], vec![4]]);
        assert!([1, 2].iter().all(|id| world.nodes[id].gossip.counters().foreign > 10));
        world
    });
}

/// An attacker who records all datagrams sends them again, to their receivers and to others, also after restarts.
#[test]
fn recorded_datagrams_change_nothing_and_no_nonce_repeats() {
    each_seed(0..20, |seed| async move {
        let recorded = Arc::new(Mutex::new(Vec::new()));
        let recording = recorded.clone();
        observe_datagrams(move |datagram| recording.lock().unwrap().push((datagram.to, datagram.bytes.to_vec())));
        let mut world = World { keys: watch::channel(keys(&[1])).0, ..World::default() };
        for node_id in EVERYWHERE {
            world.start(node_id, node_id, &[address(1)]).await;
        }
        world.all_see_all(5 * SECOND).await;
        // These datagrams say that node 3 is dead, and they are true.
        let id = world.kill(3);
        world.all_see(3, "dead", 10 * SECOND).await;
        world.run_again(id, 3, 3, &[address(1)]).await;
        let id = world.kill(4);
        world.run_again(id, 4, 4, &[address(1)]).await;
        world.all_see_all(15 * SECOND).await;
        let deaths = world.seen(" dead ").len();
        let received = |world: &World| EVERYWHERE.map(|id| world.nodes[&id].gossip.counters().replayed);
        let before = received(&world);
        let datagrams = recorded.lock().unwrap().clone();
        let nonces: BTreeSet<_> =
            datagrams.iter().map(|(_, bytes)| nonce_of(bytes).expect("it is encrypted")).collect();
        assert_eq!(nonces.len(), datagrams.len(), "a nonce repeats");
        let attacker = Handle::current().create_node().name("attacker").ip("10.0.0.66".parse().unwrap()).build();
        let attack = async move {
            let socket = Socket::bind("0.0.0.0:8401".parse().unwrap()).await.unwrap();
            let mut rng = keyed_rng(&["attack".into(), seed.into()]);
            for (to, bytes) in datagrams {
                let other = address(rng.random_range(1..6)).parse().unwrap();
                socket.send_to(&bytes, if rng.random_bool(0.7) { to } else { other }).await.unwrap();
                clock::sleep(SECOND / 500).await;
            }
        };
        attacker.spawn(attack).await.unwrap();
        clock::sleep(10 * SECOND).await;
        assert!(received(&world).iter().zip(before).all(|(now, before)| *now > before), "{:?}", received(&world));
        assert_eq!(world.seen(" dead ").len(), deaths);
        world.all_see_all(SECOND).await;
        world
    });
}
