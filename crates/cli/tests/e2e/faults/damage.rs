//! Damages the log of a node. The node must repair it with entries from its peers.

use crate::fixtures::faults::cluster::{Cluster, eventually};
use crate::fixtures::faults::network::Cut;
use crate::fixtures::faults::trial::{STEADY, Shape, Trial, trial_of};
use crate::fixtures::node::must;
use serde_json::Value;
use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Instant;

/// Small segments, so that some are closed soon.
const SMALL_SEGMENTS: Shape = Shape { segment_bytes_max: "64KiB", ..STEADY };

/// The store files, in the order of their first entries.
fn stores(dir: &Path) -> Vec<PathBuf> {
    let names = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let mut stores: Vec<PathBuf> = names.filter(|path| path.extension().is_some_and(|it| it == "store")).collect();
    stores.sort();
    stores
}

/// Two closed segments of a log, without the newest closed one.
fn closed(dir: &Path) -> Option<[PathBuf; 2]> {
    let stores = stores(dir);
    (stores.len() >= 5).then(|| [stores[0].clone(), stores[stores.len() - 3].clone()])
}

fn flip(store: &Path) {
    let file = fs::File::options().read(true).write(true).open(store).unwrap();
    let length = file.metadata().unwrap().len();
    for at in [length / 3, length / 2] {
        let mut bytes = [0; 8];
        file.read_exact_at(&mut bytes, at).unwrap();
        file.write_all_at(&bytes.map(|byte| byte ^ 0x55), at).unwrap();
    }
}

fn shorten(store: &Path) {
    let file = fs::File::options().write(true).open(store).unwrap();
    file.set_len(file.metadata().unwrap().len() / 2).unwrap();
}

fn lose_the_index(store: &Path) {
    fs::remove_file(store.with_extension("index")).unwrap();
}

fn lose_the_segment(store: &Path) {
    for extension in ["store", "index", "state"] {
        match fs::remove_file(store.with_extension(extension)) {
            // The first segment has no state file.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound && extension == "state" => {}
            removed => removed.unwrap(),
        }
    }
}

/// The number of entries that the peers of the node have served for repairs.
fn served(cluster: &Cluster, than: usize) -> f64 {
    cluster.others(than).iter().map(|number| cluster.metrics(*number).get("served_entries_total")).sum()
}

/// Waits until the node has repaired its log and reports no damage.
fn is_repaired(cluster: &Cluster, number: usize) {
    eventually("the log is repaired", || {
        let seen = cluster.metrics(number);
        let bad = ["damaged", "damaged_seconds", "tail_lost", "repairing", "live_repairs_abandoned_total"];
        (seen.get("ready") == 1.0 && bad.iter().all(|name| seen.get(name) == 0.0)).then_some(())
    });
    // These faults damage the files visibly. No entry may be lost without a trace.
    assert_eq!(cluster.metrics(number).get("silently_lost_entries_total"), 0.0);
}

/// Kills the node, damages its files and starts it again. The node must repair its log from its peers. Returns the
/// number of repaired entries.
fn repairs(trial: &mut Trial, number: usize, damage: fn(&Path), what: &str) -> f64 {
    let dir = trial.cluster.raft_dir(number);
    eventually("some segments are closed", || closed(&dir));
    let served_before = served(&trial.cluster, number);
    trial.cluster.kill(number);
    let killed = Instant::now();
    let stores = closed(&dir).unwrap();
    for store in &stores {
        damage(store);
    }
    trial.cluster.start(number);
    trial.resumes(killed, what);
    trial.cluster.votes(number);
    assert!(stores.iter().all(|store| store.exists()), "{what}: {stores:?}");
    is_repaired(&trial.cluster, number);
    let repaired = trial.cluster.metrics(number).get("repaired_entries_total");
    let served = served(&trial.cluster, number) - served_before;
    eprintln!("{what}: {repaired} entries were repaired");
    // A served entry may be lost on the way and is then served again.
    assert!(served >= repaired && (served > 0.0) == (repaired > 0.0), "{what}: {served} served, {repaired} repaired");
    trial.some_more();
    repaired
}

/// Like `repairs`, but at first the node reaches no peer. Its metrics must show that it repairs its log.
fn waits_to_repair(trial: &mut Trial, number: usize, what: &str) {
    let dir = trial.cluster.raft_dir(number);
    eventually("some segments are closed", || closed(&dir));
    trial.cluster.kill(number);
    for store in &closed(&dir).unwrap() {
        flip(store);
    }
    trial.cluster.cut_off(number, Cut::Both);
    trial.cluster.start(number);
    eventually("it repairs its log", || (trial.cluster.metrics(number).get("repairing") == 1.0).then_some(()));
    let seen = trial.cluster.metrics(number);
    assert_eq!([seen.get("ready"), seen.get("repaired_entries_total")], [0.0, 0.0], "{what}: {seen:?}");
    let reconnected = Instant::now();
    trial.cluster.reconnect(number);
    trial.resumes(reconnected, what);
    trial.cluster.votes(number);
    is_repaired(&trial.cluster, number);
    assert!(trial.cluster.metrics(number).get("repaired_entries_total") > 0.0, "{what}");
    trial.some_more();
}

fn lose_the_store(store: &Path) {
    fs::remove_file(store).unwrap();
}

fn lose_the_header(store: &Path) {
    let file = fs::File::options().write(true).open(store).unwrap();
    file.write_all_at(&[0x55; 64], 0).unwrap();
}

/// Like `repairs`, but the tail of the log is lost, so the node does not know where its log ended. It may vote only
/// when it has all entries that it may have acknowledged. Until it reaches a peer, its metrics must show the lost tail.
fn repairs_the_tail(trial: &mut Trial, number: usize, damage: fn(&Path), what: &str) {
    let dir = trial.cluster.raft_dir(number);
    eventually("some segments are closed", || closed(&dir));
    trial.cluster.kill(number);
    let killed = Instant::now();
    damage(&stores(&dir).pop().unwrap());
    trial.cluster.cut_off(number, Cut::Both);
    trial.cluster.start(number);
    trial.resumes(killed, what);
    eventually("the tail is lost", || (trial.cluster.metrics(number).find("tail_lost") == Some(1.0)).then_some(()));
    trial.cluster.reconnect(number);
    trial.cluster.votes(number);
    eventually("the tail is complete again", || (!dir.join("tail_lost").exists()).then_some(()));
    is_repaired(&trial.cluster, number);
    trial.some_more();
}

/// Damages files of a running node. A scrub must find the damage and repair it.
fn repairs_while_running(trial: &mut Trial, number: usize, damage: fn(&Path), what: &str) {
    let dir = trial.cluster.raft_dir(number);
    let stores = eventually("some segments are closed", || closed(&dir));
    let before = trial.cluster.metrics(number);
    let served_before = served(&trial.cluster, number);
    for store in &stores {
        damage(store);
    }
    let scrub = || {
        let scrubbed = must(&["node", "scrub", "--output", "json", "--addr", &trial.cluster.address(number)], b"");
        serde_json::from_slice::<Value>(&scrubbed).unwrap()
    };
    let found = scrub();
    assert_eq!([&found["damaged_segments"], &found["repaired_segments"]], [2, 2], "{what}: {found}");
    assert_eq!(scrub()["damaged_segments"], 0, "{what}");
    is_repaired(&trial.cluster, number);
    let after = trial.cluster.metrics(number);
    let rose = |name: &str| after.get(name) - before.get(name);
    let repaired = rose("live_repaired_entries_total");
    let served = served(&trial.cluster, number) - served_before;
    eprintln!("{what}: {repaired} entries were repaired");
    assert_eq!(rose("live_repaired_segments_total"), 2.0, "{what}: {before:?} {after:?}");
    assert!(repaired > 0.0 && served >= repaired, "{what}: {served} served, {before:?} {after:?}");
    // The node's regular scrub may count, too.
    assert!(rose("scrub_damaged_segments_total") >= 2.0 && rose("scrub_passes_total") >= 2.0, "{what}: {after:?}");
    assert!(rose("scrubbed_bytes_total") > 0.0, "{what}: {after:?}");
    assert_eq!(rose("repaired_entries_total"), 0.0, "this counts repairs at a start: {what}: {after:?}");
    trial.some_more();
}

/// Like `repairs_while_running`, but at first the node reaches no peer. Its metrics must show the damage and its age.
fn waits_to_repair_while_running(trial: &mut Trial, number: usize, what: &str) {
    let dir = trial.cluster.raft_dir(number);
    let stores = eventually("some segments are closed", || closed(&dir));
    trial.cluster.cut_off(number, Cut::Both);
    for store in &stores {
        flip(store);
    }
    // Without a leader there is no scrub, so read the damaged records.
    trial.cluster.read_through(number);
    eventually("the damage is reported", || {
        let seen = trial.cluster.metrics(number);
        (seen.get("damaged") == 1.0 && seen.get("damaged_seconds") > 0.0).then_some(())
    });
    let reconnected = Instant::now();
    trial.cluster.reconnect(number);
    trial.resumes(reconnected, what);
    trial.cluster.votes(number);
    is_repaired(&trial.cluster, number);
    trial.some_more();
}

#[test]
#[ignore = "makes network namespaces: ci/nightly runs it, as root"]
fn damage_on_one_node_of_three_is_repaired_under_load() {
    trial_of(&SMALL_SEGMENTS, |trial| {
        let leader = trial.cluster.leader();
        let [one, other] = trial.cluster.others(leader);
        assert!(repairs(trial, one, flip, "kill -9 of a follower, some of whose bytes flip") > 0.0);
        assert!(repairs(trial, other, shorten, "kill -9 of a follower, two of whose stores are cut") > 0.0);
        let leader = trial.cluster.leader();
        assert!(repairs(trial, leader, lose_the_segment, "kill -9 of the leader, two of whose segments vanish") > 0.0);
        let leader = trial.cluster.leader();
        // An index can be rebuilt from the store, without peers.
        assert_eq!(repairs(trial, leader, lose_the_index, "kill -9 of the leader, two of whose indexes vanish"), 0.0);
        let leader = trial.cluster.leader();
        let [one, _] = trial.cluster.others(leader);
        waits_to_repair(trial, one, "kill -9 of a follower, some of whose bytes flip, and which is cut off at first");
        let leader = trial.cluster.leader();
        let [one, _] = trial.cluster.others(leader);
        repairs_the_tail(trial, one, lose_the_store, "kill -9 of a follower, whose newest store vanishes");
        let leader = trial.cluster.leader();
        repairs_the_tail(trial, leader, lose_the_header, "kill -9 of the leader, whose newest store loses its header");
        let leader = trial.cluster.leader();
        let [one, other] = trial.cluster.others(leader);
        repairs_while_running(trial, one, flip, "bytes of a follower flip while it runs");
        repairs_while_running(trial, other, lose_the_segment, "two segments of a follower vanish while it runs");
        repairs_while_running(trial, leader, shorten, "two stores of the leader are cut while it leads");
        let leader = trial.cluster.leader();
        let [one, _] = trial.cluster.others(leader);
        waits_to_repair_while_running(trial, one, "bytes of a follower flip while it is cut off");
    });
}
