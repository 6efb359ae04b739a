//! `seedlog backup create`, `seedlog backup verify` and `seedlog backup restore`.

use crate::fixtures::backup::{Scratch, backup, chunks, refused, start, verify};
use crate::fixtures::cluster::Cluster;
use crate::fixtures::metrics::Metrics;
use crate::fixtures::node::{Node, SOON, must, run, seedlog, text};
use crate::fixtures::ports::free_ports;
use crate::fixtures::process::signal;
use crate::fixtures::wait::within;
use seedlog_log::atomic_file;
use serde_json::{Value, json};
use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::{Output, Stdio};
use std::time::Duration;

/// Where the topic `default` ends in a backup without other topics.
fn next(backup: &Value) -> u64 {
    backup["topics"][0]["partitions"][0]["next_offset"].as_u64().unwrap()
}

/// The offsets that such a backup has.
fn ranges(target: &str) -> Value {
    verify(target)["topics"][0]["partitions"][0]["records"].clone()
}

/// All records, with their offsets, times, keys and headers.
fn records(rpc: &str) -> String {
    text(&must(&["consume", "--addr", rpc, "--output", "json"], b""))
}

/// The first offset and the next one; `None` while the node has no leader.
fn offsets_now(rpc: &str) -> Option<(u64, u64)> {
    let described = run(&["topic", "describe", "default", "--addr", rpc, "--output", "json"], b"").stdout;
    let described: Value = serde_json::from_slice(&described).ok()?;
    Some((described["partitions"][0]["first_offset"].as_u64()?, described["partitions"][0]["next_offset"].as_u64()?))
}

fn offsets(rpc: &str) -> (u64, u64) {
    within(SOON, || offsets_now(rpc))
}

#[test]
fn a_backup_of_a_follower_under_load_has_what_was_acknowledged_byte_for_byte() {
    let cluster = Cluster::start(&[]);
    let scratch = Scratch::new();
    let rpc = |number| cluster.text(number, "rpc_addr").to_owned();
    let target = scratch.path("backup");
    let load = ["produce", "--timeout", "5m", "--key", "k", "--header", "from=load", "--addr", &rpc(0)];
    let mut producer = seedlog(&load).stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
    let mut stdin = producer.stdin.take().unwrap();
    let feeding = std::thread::spawn(move || {
        for number in 0.. {
            std::thread::sleep(Duration::from_micros(200));
            if writeln!(stdin, "line {number}").is_err() {
                return;
            }
        }
    });
    let wait_for = |least| within(SOON, || offsets_now(&rpc(0)).filter(|(_, next_offset)| *next_offset >= least));
    wait_for(500);
    let acked = within(SOON, || cluster.produce(0, "YWNrZWQ="));
    let leaders = within(SOON, || Some(cluster.leaders(0)).filter(|leaders| !leaders.is_empty()));
    let follower = (0..3).find(|number| leaders != [cluster.text(*number, "name")]).unwrap();
    let first = backup(&target, &rpc(follower));
    assert!(next(&first) > acked, "{first}, {acked}");
    assert_eq!((&first["confirmed"], &first["missed"]), (&json!(true), &json!([])));
    let before = chunks(&target);

    wait_for(next(&first) + 500);
    let second = backup(&target, &rpc(0));
    producer.kill().unwrap();
    producer.wait().unwrap();
    feeding.join().unwrap();
    assert_eq!(second["new_records"], next(&second) - next(&first));
    assert_eq!(chunks(&target)[..before.len()], before, "the second backup left the first one as it was");
    assert!(second["new_bytes"].as_u64() < verify(&target)["bytes"].as_u64(), "it copied only the new records");
    assert_eq!(ranges(&target), json!([{ "first_offset": 0, "next_offset": next(&second) }]));

    let data_dir = scratch.path("data");
    must(&["backup", "restore", &target, &data_dir], b"");
    let restored = start(&data_dir);
    let count = next(&second).to_string();
    let original = text(&must(&["consume", "--addr", &rpc(0), "--output", "json", "-n", &count], b""));
    assert!(records(&restored.rpc) == original, "the restored log has other records");
    assert!(original.lines().next().unwrap().contains("headers"), "{}", original.lines().next().unwrap());
    // The restored node is a cluster of its own, and takes records.
    must(&["produce", "--addr", &restored.rpc], b"new\n");
    assert_eq!(offsets(&restored.rpc), (0, next(&second) + 1));
}

#[test]
fn damage_is_refused_and_the_error_names_the_file() {
    let node = Node::start_with(&[]);
    let scratch = Scratch::new();
    let target = scratch.path("backup");
    must(&["produce", "--addr", &node.rpc], b"a\nb\n");
    backup(&target, &node.rpc);
    must(&["produce", "--addr", &node.rpc], b"c\n");
    backup(&target, &node.rpc);
    let files: Vec<_> = fs::read_dir(&target).unwrap().map(|entry| entry.unwrap().path()).collect();
    let files: Vec<_> = files.into_iter().filter(|file| file.file_name().unwrap() != "lock").collect();
    assert_eq!(files.len(), 3, "{files:?}");
    for file in files {
        let sound = fs::read(&file).unwrap();
        let mut flipped = sound.clone();
        flipped[sound.len() * 2 / 3] ^= 4;
        for damaged in [&sound[..sound.len() - 1], &flipped, b""] {
            fs::write(&file, damaged).unwrap();
            for args in [&["backup", "verify", &target][..], &["backup", "restore", &target, &scratch.path("never")]] {
                let stderr = refused(args);
                assert!(stderr.contains(&format!("{} is damaged", file.display())), "{stderr}");
            }
            fs::remove_dir_all(scratch.path("never")).unwrap_or_default();
        }
        fs::write(&file, sound).unwrap();
    }
    assert_eq!(verify(&target)["chunks"], 2);
    let create = ["backup", "create", &target, "--addr", &node.rpc];
    fs::write(&chunks(&target)[0].0, "short").unwrap();
    assert!(refused(&create).contains("chunk is damaged: it has 5 bytes instead of"));
    fs::remove_file(&chunks(&target)[0].0).unwrap();
    assert!(refused(&create).contains("chunk is missing"));
    assert!(refused(&["backup", "verify", &target]).contains("chunk is missing"));
    fs::remove_file(Path::new(&target).join("manifest")).unwrap();
    assert!(refused(&create).contains("its manifest is missing"));
}

#[test]
fn an_interrupted_backup_is_no_backup_until_it_is_continued() {
    let node = Node::start_with(&[]);
    let scratch = Scratch::new();
    let line = [vec![b'x'; 900_000], b"\n".to_vec()].concat();
    must(&["produce", "--addr", &node.rpc], &line.repeat(110));
    // The command can end before it is killed.
    let interrupted = (0..20).map(|number| scratch.path(&number.to_string())).find(|target| {
        let mut child =
            seedlog(&["backup", "create", target, "--addr", &node.rpc]).stdout(Stdio::null()).spawn().unwrap();
        while !fs::read(Path::new(target).join("manifest"))
            .is_ok_and(|bytes| bytes.windows(6).any(|it| it == b".chunk"))
        {
            std::thread::yield_now();
        }
        child.kill().unwrap();
        !child.wait().unwrap().success()
    });
    let target = interrupted.expect("one of twenty backups is killed in time");
    for args in [&["backup", "verify", &target][..], &["backup", "restore", &target, &scratch.path("never")]] {
        assert!(refused(args).contains("was interrupted: run `seedlog backup create` again"));
    }
    let before = chunks(&target);
    assert!(!before.is_empty());
    let taken = backup(&target, &node.rpc);
    assert_eq!((next(&taken), ranges(&target)[0]["next_offset"].as_u64()), (110, Some(110)));
    assert!(taken["new_records"].as_u64() < Some(110), "{taken}");
    assert_eq!(chunks(&target)[0], before[0], "the first chunk is not copied again");
}

#[test]
fn an_empty_log_and_a_trimmed_one_come_back_with_their_offsets_and_settings() {
    let scratch = Scratch::new();
    let node = Node::agent(&["--data-dir", &scratch.path("node"), "--bootstrap", "--segment-bytes-max", "1MiB"], &[]);
    let [empty, trimmed, restored] = ["empty", "trimmed", "restored"].map(|name| scratch.path(name));
    assert_eq!(next(&backup(&empty, &node.rpc)), 0);
    must(&["backup", "restore", &empty, &restored], b"");
    assert_eq!(offsets(&start(&restored).rpc), (0, 0));

    let before_records = jiff::Timestamp::now().to_string();
    let line = [vec![b'x'; 100_000], b"\n".to_vec()].concat();
    must(&["produce", "--addr", &node.rpc], &line.repeat(40));
    must(&["topic", "fence", "--yes", "default", "7", "--addr", &node.rpc], b"");
    must(&["topic", "trim", "default", "30", "--yes", "--addr", &node.rpc], b"");
    // The log no longer has what follows the first backup.
    let missed = backup(&empty, &node.rpc);
    let first_kept = missed["missed"][0]["next_offset"].as_u64().unwrap();
    assert!((1..=30).contains(&first_kept), "{missed}");
    assert_eq!(missed["new_records"], 40 - first_kept);
    // As if that backup had been interrupted before its end: the next one reports the gap.
    let manifest = Path::new(&empty).join("manifest");
    let magic = *b"SLBACKU8";
    let mut body: Value =
        serde_json::from_slice(atomic_file::decode(Some(magic), &fs::read(&manifest).unwrap()).unwrap()).unwrap();
    body["finished"]["chunks"] = 1.into();
    fs::write(&manifest, atomic_file::encode(magic, body.to_string().as_bytes())).unwrap();
    assert_eq!(backup(&empty, &node.rpc)["missed"], missed["missed"]);
    assert_eq!(backup(&empty, &node.rpc)["missed_records"], 0);

    let first = backup(&trimmed, &node.rpc);
    assert_eq!((next(&first), &first["new_records"]), (40, &json!(40 - first_kept)));
    let in_the_gap = refused(&["backup", "restore", &empty, &scratch.path("never"), "--until-offset", "1"]);
    assert!(in_the_gap.contains(&format!("it lacks the records 0..{first_kept}")), "{in_the_gap}");
    let in_the_gap = refused(&["backup", "restore", &empty, &scratch.path("never"), "--until-time", &before_records]);
    assert!(in_the_gap.contains(&format!("it lacks {first_kept} records")), "{in_the_gap}");
    assert_eq!([&missed["missed_records"], &verify(&empty)["missed_records"]], [first_kept; 2]);
    for target in [&empty, &trimmed] {
        assert_eq!(ranges(target), json!([{ "first_offset": first_kept, "next_offset": 40 }]));
        // Before the trim, the cluster had records that no backup has.
        fs::remove_dir_all(&restored).unwrap();
        let warned =
            text(&run(&["backup", "restore", target, &restored, "--until-offset=40", "--partial"], b"").stderr);
        assert!(warned.contains(&format!("offsets 0..{first_kept} in partition 0 of \"default\"")), "{warned}");
        let untrimmed = start(&restored);
        assert_eq!(offsets(&untrimmed.rpc), (first_kept, 40));
        assert_eq!(records(&untrimmed.rpc).lines().count() as u64, 40 - first_kept);
        untrimmed.kill();

        fs::remove_dir_all(&restored).unwrap();
        must(&["backup", "restore", target, &restored], b"");
        let copy = start(&restored);
        assert_eq!(offsets(&copy.rpc), (30, 40));
        assert!(records(&copy.rpc) == records(&node.rpc), "the restored log has other records");
        let fenced = run(&["produce", "--fencing-token", "6", "--addr", &copy.rpc], b"x\n");
        assert!(text(&fenced.stderr).contains("the topic's token is 7"), "{fenced:?}");
    }
}

#[test]
fn a_restore_ends_before_an_offset_or_a_time() {
    let node = Node::start_with(&[]);
    let scratch = Scratch::new();
    let target = scratch.path("backup");
    let produce = |body: Value| {
        let answer = node.curl("POST", "/v1/topics/default/records", &body.to_string());
        assert_eq!(answer.status, 200, "{answer:?}");
    };
    let record = json!({ "value_text": "" });
    produce(json!({ "records": [record, record, record] }));
    backup(&target, &node.rpc);
    produce(json!({ "records": [record, record, record] }));
    must(&["topic", "trim", "default", "2", "--yes", "--addr", &node.rpc], b"");
    backup(&target, &node.rpc);
    let times: Vec<i64> = records(&node.rpc)
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap()["append_time_ms"].as_i64().unwrap())
        .collect();
    let second = jiff::Timestamp::from_millisecond(*times.last().unwrap()).unwrap().to_string();

    let restored = |flag: &str, value: &str, name: &str| {
        let data_dir = scratch.path(name);
        must(&["backup", "restore", &target, &data_dir, flag, value], b"");
        offsets(&start(&data_dir).rpc)
    };
    fs::create_dir_all(scratch.path("all/lost+found")).unwrap();
    assert_eq!(restored("--until-offset", "6", "all"), (0, 6), "the trim came after the last record");
    assert_eq!(restored("--until-offset", "3", "one"), (0, 3));
    for (until, why) in [
        ("--until-offset=5", "3..6 are one batch, which is restored whole or not at all; offset 6"),
        ("--until-time=@1", "would have no records"),
    ] {
        let stderr = refused(&["backup", "restore", &target, &scratch.path("never"), until]);
        assert!(stderr.contains(why) && !Path::new(&scratch.path("never")).exists(), "{stderr}");
    }
    assert_eq!(restored("--until-time", &second, "before"), (0, 3));
    let beyond = refused(&["backup", "restore", &target, &scratch.path("never"), "--until-offset", "7"]);
    assert!(beyond.contains("it ends at offset 6"), "{beyond}");
    let later =
        refused(&["backup", "restore", &target, &scratch.path("never"), "--until-time", "2100-01-01T00:00:00Z"]);
    assert!(later.contains("before 2100-01-01T00:00:00Z: it ends at 20"), "{later}");
}

#[test]
fn a_restore_until_a_time_warns_of_retention_or_removes_it() {
    let node = Node::start_with(&[]);
    let scratch = Scratch::new();
    let target = scratch.path("backup");
    must(&["topic", "set", "default", "--max-age", "3s", "--addr", &node.rpc], b"");
    must(&["produce", "--addr", &node.rpc], b"a\n");
    let moment = jiff::Timestamp::now() + Duration::from_millis(1);
    backup(&target, &node.rpc);
    within(SOON, || (offsets(&node.rpc) == (1, 1)).then_some(()));
    backup(&target, &node.rpc);

    let restore = |name: &str, flags: &[&str]| {
        let args = ["backup", "restore", &target, &scratch.path(name), "--until-time", &moment.to_string()];
        let Output { status, stderr, .. } = run(&[&args, flags].concat(), b"");
        assert!(status.success(), "{}", text(&stderr));
        text(&stderr)
    };
    assert!(restore("limited", &[]).contains("retention is set for 1 topic"));
    let whole = run(&["backup", "restore", &target, &scratch.path("whole")], b"");
    assert!(text(&whole.stderr).contains("retention is set for 1 topic"), "{whole:?}");
    assert_eq!(restore("unlimited", &["--without-retention"]), "");
    let [unlimited, limited] = ["unlimited", "limited"].map(|name| start(&scratch.path(name)));
    within(SOON, || (offsets(&limited.rpc) == (1, 1)).then_some(()));
    assert_eq!(offsets(&unlimited.rpc), (0, 1));
}

#[test]
fn a_restore_without_retention_also_removes_the_default_retention() {
    let node = Node::start_with(&[]);
    let scratch = Scratch::new();
    let target = scratch.path("backup");
    must(&["topic", "defaults", "--max-age", "7d", "--max-message-bytes", "2MiB", "--addr", &node.rpc], b"");
    backup(&target, &node.rpc);

    must(&["backup", "restore", &target, &scratch.path("restored"), "--without-retention"], b"");
    let restored = start(&scratch.path("restored"));
    let defaults = run(&["topic", "defaults", "--addr", &restored.rpc], b"");
    assert_eq!(
        text(&defaults.stdout),
        "retention: all records are kept\nmessage size: at most 2MiB after compression\n"
    );
}

#[test]
fn a_target_takes_one_backup_at_a_time_and_one_cluster() {
    let node = Node::start_with(&[]);
    let other = Node::start_with(&[]);
    let scratch = Scratch::new();
    let target = scratch.path("backup");
    backup(&target, &node.rpc);
    let lock = fs::File::options().write(true).open(Path::new(&target).join("lock")).unwrap();
    lock.lock().unwrap();
    let busy = refused(&["backup", "create", &target, "--addr", &node.rpc]);
    assert!(busy.contains("another backup") && busy.contains(&target), "{busy}");
    drop(lock);
    let foreign = refused(&["backup", "create", &target, "--addr", &other.rpc]);
    assert!(foreign.contains("use another target"), "{foreign}");
    backup(&target, &node.rpc);

    let taken = refused(&["backup", "restore", &target, node.data_dir.to_str().unwrap()]);
    assert!(taken.contains(node.data_dir.to_str().unwrap()), "{taken}");
    fs::create_dir(scratch.path("full")).unwrap();
    fs::write(scratch.path("full/letter"), "").unwrap();
    let full = refused(&["backup", "restore", &target, &scratch.path("full")]);
    assert!(full.contains("is not empty") && !full.contains("delete"), "{full}");
    let nothing = refused(&["backup", "restore", &scratch.path("nothing"), &scratch.path("never")]);
    assert!(nothing.contains("has no backup"), "{nothing}");
    assert!(!Path::new(&scratch.path("never")).exists());
}

#[test]
fn other_nodes_join_the_restored_one() {
    let node = Node::start_with(&[]);
    let scratch = Scratch::new();
    let target = scratch.path("backup");
    must(&["produce", "--addr", &node.rpc], b"a\nb\n");
    backup(&target, &node.rpc);
    must(&["backup", "restore", &target, &scratch.path("first"), "--node-name", "first"], b"");
    let gossip = format!("127.0.0.1:{}", free_ports().0 + 1);
    let start = |name: &str, bind_addr: &str| {
        let args = ["--data-dir", &scratch.path(name), "--node-name", name, "--start-join-addrs", &gossip];
        Node::agent(&args, &[("SEEDLOG_BIND_ADDR", bind_addr)])
    };
    let first = start("first", &gossip);
    let second = start("second", "127.0.0.1:0");
    // The second node sends it to the first one, which leads.
    must(&["produce", "--addr", &second.rpc], b"c\n");
    assert_eq!(text(&must(&["consume", "--addr", &second.rpc], b"")), "a\nb\nc\n");
    let servers = text(&must(&["cluster", "nodes", "--addr", &second.rpc], b""));
    assert!(servers.contains("first") && servers.contains("second") && servers.contains(&first.rpc), "{servers}");
}

#[test]
fn a_remote_path_is_no_directory_and_a_backup_is_no_data_directory() {
    let node = Node::start_with(&[]);
    let scratch = Scratch::new();
    for target in ["user@host:/x", "~/x", "s3:/b", "-", "not-mounted/x"] {
        let output =
            seedlog(&["backup", "create", target, "--addr", &node.rpc]).current_dir(&scratch.0).output().unwrap();
        assert_eq!((output.status.code(), fs::read_dir(&scratch.0).unwrap().count()), (Some(2), 0), "{output:?}");
    }
    let in_the_log = node.data_dir.join("missing/../raft/0").display().to_string();
    assert_eq!(run(&["backup", "create", &in_the_log, "--addr", &node.rpc], b"").status.code(), Some(2));
    let target = scratch.path("backup");
    backup(&target, &node.rpc);
    for data_dir in ["user@host:/x", "s3://b/x", &format!("{in_the_log}/restored")] {
        let output = seedlog(&["backup", "restore", &target, data_dir]).current_dir(&scratch.0).output().unwrap();
        assert_eq!((output.status.code(), fs::read_dir(&scratch.0).unwrap().count()), (Some(2), 1), "{output:?}");
    }
    let stderr = text(&run(&["agent", "--data-dir", &target], b"").stderr);
    assert!(stderr.contains("is a backup, not a data directory"), "{stderr}");
}

#[test]
fn a_backup_without_a_leader_fails_and_is_not_fresh_but_keeps_what_it_got() {
    let cluster = Cluster::start(&[]);
    let scratch = Scratch::new();
    let target = scratch.path("backup");
    let rpc = cluster.text(0, "rpc_addr");
    backup(&target, rpc);
    let before = verify(&target)["taken_ms"].as_u64().unwrap();
    must(&["produce", "--addr", rpc], b"a\n");
    assert_eq!(offsets(rpc), (0, 1));
    for number in 1..3 {
        signal("-KILL", &cluster.pid(number));
    }
    assert!(refused(&["backup", "create", &target, "--addr", rpc]).contains("may lack acknowledged records"));
    let after = verify(&target);
    assert_eq!((&after["taken_ms"], &ranges(&target)[0]["next_offset"]), (&json!(before), &json!(1)));
}

#[test]
fn only_a_scheduled_backup_shows_in_the_metrics_and_each_month_has_its_own() {
    let scratch = Scratch::new();
    let node = Node::start_with(&[]);
    let metric = |name: &str| -> f64 {
        let page = node.curl("GET", "/metrics", "").body;
        page.lines()
            .find_map(|line| line.strip_prefix(&format!("seedlog_backup_{name}_seconds ")))
            .unwrap()
            .parse()
            .unwrap()
    };
    let scheduled = |target: &str| {
        run(&["backup", "create", &scratch.path(target), "--alert-after", "1h", "--addr", &node.rpc], b"")
            .status
            .success()
    };

    backup(&scratch.path("manual"), &node.rpc);
    assert_eq!([metric("due_timestamp"), metric("success_timestamp")], [0.0, 0.0]);

    assert!(!scheduled("unmounted/{month}"));
    assert_eq!(metric("success_timestamp"), 0.0);
    let failed_at = metric("due_timestamp");

    assert!(scheduled("{month}"));
    assert!((1.0..=metric("success_timestamp")).contains(&failed_at));
    assert!(!scheduled("unmounted/{month}"));
    assert_eq!((metric("due_timestamp") - metric("success_timestamp")).round(), 3600.0);
    let succeeded_at = jiff::Timestamp::from_second(metric("success_timestamp") as i64).unwrap();
    verify(&scratch.path(&succeeded_at.strftime("%Y-%m").to_string()));
}

#[test]
fn a_backup_with_a_gap_is_no_success_also_if_it_is_the_first_of_a_month() {
    let scratch = Scratch::new();
    let node = Node::start_with(&["--segment-bytes-max=4KiB"]);
    let metric = |name: &str| Metrics::of(&node.http).unwrap().get(&format!("backup_{name}_timestamp_seconds"));
    let missed_records = || {
        let create = ["backup", "create", &scratch.path("{month}"), "--alert-after=1h", "--output=json"];
        let output = must(&[&create[..], &["--addr", &node.rpc]].concat(), b"");
        serde_json::from_slice::<Value>(&output).unwrap()["missed_records"].as_u64().unwrap()
    };
    let write_and_delete = || {
        for _ in 0..3 {
            must(&["produce", "-z", "none", "--addr", &node.rpc], &[b'x'; 5000]);
        }
        must(&["topic", "empty", "default", "--yes", "--addr", &node.rpc], b"");
    };

    let last_month = jiff::tz::TimeZone::UTC.to_datetime(jiff::Timestamp::now()).date().first_of_month().yesterday();
    backup(&scratch.path(&last_month.unwrap().strftime("%Y-%m").to_string()), &node.rpc);
    for _ in 0..2 {
        let last_gap_at = metric("gap");
        write_and_delete();
        assert_eq!((missed_records(), metric("success")), (3, 0.0));
        assert!(metric("gap") > last_gap_at);
    }
    assert_eq!(missed_records(), 0);
    assert!(metric("success") > 0.0);
}
