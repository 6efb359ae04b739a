//! What users of similar tools type: addresses, messages, keys, formats, sizes.

use crate::fixtures::node::{Node, must, run, seedlog, text};
use crate::fixtures::ports::free_ports;
use crate::fixtures::terminal::{answer, start_on_a_terminal};
use std::io::{BufRead as _, BufReader};
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Child, Command, Output, Stdio};

fn fails(args: &[&str], input: &[u8]) -> String {
    let output = run(args, input);
    assert!(!output.status.success(), "{args:?}");
    text(&output.stderr)
}

fn with_addr(addr: &str, args: &[&str]) -> Output {
    seedlog(args).env("SEEDLOG_ADDR", addr).output().unwrap()
}

#[test]
fn the_servers_come_from_the_environment_and_may_be_urls() {
    let node = Node::start_with(&[]);
    let port = node.rpc.rsplit_once(':').unwrap().1;
    // No node is at the first address.
    for addr in [format!("127.0.0.1:1,{}", node.rpc), format!("http://localhost:{port}/")] {
        let sent = with_addr(&addr, &["produce", "-m", "hello"]);
        assert!(sent.status.success(), "{addr}: {}", text(&sent.stderr));
        assert!(with_addr(&addr, &["status"]).status.success(), "{addr}");
    }
    let bad = with_addr("a b", &["status"]);
    assert!(text(&bad.stderr).contains("expected HOST or HOST:PORT"), "{}", text(&bad.stderr));
}

#[test]
fn a_message_and_a_key_come_from_the_command_line() {
    let node = Node::start_with(&[]);
    let addr = ["--addr", node.rpc.as_str()];
    let sent = must(&[&["produce", "-k", "k", "-m", "hello", "-m", "-two\nlines"][..], &addr].concat(), b"");
    assert_eq!(text(&sent), "2 records acknowledged, offsets 0..2\n");
    must(&[&["produce", "--key-delimiter", ":", "--key", "other"][..], &addr].concat(), b"ada:1:2\nnone\n");
    let shown = must(&[&["consume", "--format", "%o/%k/%s;"][..], &addr].concat(), b"");
    assert_eq!(text(&shown), "0/k/hello;1/k/-two\nlines;2/ada/1:2;3/other/none;");
    must(&[&["produce", "-K", "=", "-H", "a=1"][..], &addr].concat(), b"k=v");
    let shown = must(&[&["consume", "-o", "-1", "-c", "1", "--format", "%h/%k/%s"][..], &addr].concat(), b"");
    assert_eq!(text(&shown), "a=1/k/v");
    let hint = fails(&[&["produce", "hello world"][..], &addr].concat(), b"");
    assert!(hint.contains("seedlog produce -m 'hello world'"), "{hint}");
}

#[test]
fn json_is_readable_and_goes_back_in() {
    let node = Node::start_with(&[]);
    let addr = ["--addr", node.rpc.as_str()];
    must(&[&["produce", "-k", "schl\u{fc}ssel"][..], &addr].concat(), b"text\n\xff\n");
    let shown = must(&[&["consume", "--json"][..], &addr].concat(), b"");
    let lines: Vec<serde_json::Value> = text(&shown).lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!([&lines[0]["value_text"], &lines[1]["value"]], ["text", "/w=="]);
    assert_eq!(lines[0]["key_text"], "schl\u{fc}ssel");
    must(&[&["produce", "--json"][..], &addr].concat(), &shown);
    let again = must(&[&["consume", "--from", "2", "--format", "%k=%s\\n"][..], &addr].concat(), b"");
    assert_eq!(again, b"schl\xc3\xbcssel=text\nschl\xc3\xbcssel=\xff\n");
}

#[test]
fn the_last_records_and_a_whole_file_come_back() {
    let node = Node::start_with(&[]);
    let addr = ["--addr", node.rpc.as_str()];
    must(&[&["produce"][..], &addr].concat(), b"1\n2\n3\n4\n");
    let last =
        |from: &str| text(&must(&[&["consume", "--exit-on-end", "-n", "10", "--from", from][..], &addr].concat(), b""));
    assert_eq!([last("-2"), last("-10")], ["3\n4\n", "1\n2\n3\n4\n"]);
    let image: Vec<u8> = (0..=255).cycle().take(100_000).collect();
    must(&[&["produce", "--whole"][..], &addr].concat(), &image);
    assert!(must(&[&["consume", "--raw", "--from", "-1"][..], &addr].concat(), b"") == image);
    let both = fails(&[&["consume", "--raw", "--output", "json"][..], &addr].concat(), b"");
    assert!(both.contains("--output json cannot be used with --raw"), "{both}");
    let large = fails(&[&["produce", "--whole"][..], &addr].concat(), &[b'x'; 2 << 20]);
    assert!(large.contains("the input has more than 1048576 bytes") && !large.contains("line"), "{large}");
}

#[test]
fn lines_that_are_too_long_are_named_or_skipped() {
    let node = Node::start_with(&[]);
    let addr = ["--addr", node.rpc.as_str()];
    // One is above the limit of a record, the other above what the command keeps in memory.
    let lines = [b"one".to_vec(), vec![b'x'; 2 << 20], b"three".to_vec(), vec![b'y'; 9 << 20], b"five".to_vec()];
    let input = lines.join(&b'\n');
    let refused = fails(&[&["produce"][..], &addr].concat(), &input);
    assert!(refused.contains("line 2 has 2097152 bytes") && refused.contains("continue with line 3"), "{refused}");
    let skipped = fails(&[&["produce", "--continue-on-error"][..], &addr].concat(), &input);
    assert!(skipped.contains("line 2 has more than 1048576 bytes"), "{skipped}");
    assert!(skipped.contains("line 4 has more than 8388608 bytes"), "{skipped}");
    assert!(skipped.contains("2 lines skipped, all others are in the log"), "{skipped}");
    let there = text(&must(&[&["consume", "--from", "-3"][..], &addr].concat(), b""));
    assert_eq!(there, "one\nthree\nfive\n");
}

#[test]
fn commands_change_only_the_settings_that_they_name() {
    let node = Node::start_with(&[]);
    let addr = ["--addr", node.rpc.as_str()];
    let set = |args: &[&str]| text(&must(&[args, &addr].concat(), b""));
    assert_eq!(set(&["topic", "set", "default", "--max-age", "7d"]), "retention: at most 7d old\n");
    assert_eq!(
        set(&["topic", "set", "default", "--max-bytes", "10G"]),
        "retention: at most 7d old, at most 10GB in each partition\n"
    );
    assert_eq!(set(&["topic", "set", "default", "--max-age", "none"]), "retention: at most 10GB in each partition\n");
    assert!(set(&["topic", "fence", "--yes", "default", "7", "--required"]).contains("records without a token"));
    assert!(set(&["topic", "fence", "--yes", "default", "8"]).contains("records without a token"));
    assert_eq!(
        set(&["topic", "fence", "--yes", "default", "8", "--required=false"]),
        "fencing: tokens below 8 are refused\n"
    );
}

#[test]
fn a_trim_past_the_end_is_refused() {
    let node = Node::start_with(&[]);
    let addr = ["--addr", node.rpc.as_str()];
    must(&[&["produce"][..], &addr].concat(), b"a\nb\n");
    let refused = fails(&[&["topic", "trim", "default", "3"][..], &addr].concat(), b"");
    assert!(refused.contains("offset 3 is past the partition's end, 2"), "{refused}");
    assert_eq!(
        text(&must(&[&["topic", "trim", "default", "2", "--yes"][..], &addr].concat(), b"")),
        "deleted 2 records; the first offset is 2\n"
    );
}

#[test]
fn on_a_terminal_commands_say_what_they_read_and_ask_before_they_delete() {
    let node = Node::start_with(&[]);
    let typed =
        |args: &[&str], typed: &str| answer(start_on_a_terminal(&[args, &["--addr", &node.rpc]].concat()), typed);
    let (code, shown) = typed(&["produce"], "a\nb\n");
    assert!(code == Some(0) && shown.contains("Ctrl-D ends the input"), "{code:?} {shown}");
    assert!(shown.contains("2 records acknowledged"), "{shown}");
    must(&["topic", "set", "default", "--max-age", "7d", "--addr", &node.rpc], b"");
    for (args, question) in [
        (&["topic", "trim", "default", "1"][..], "delete 1 of the "),
        (&["topic", "set", "default", "--max-age", "1m"], "delete the records older than 1m (at most "),
        (&["topic", "set", "default", "--max-bytes", "1"], "delete the oldest records, up to about "),
    ] {
        let (code, shown) = typed(args, "n\n");
        assert!(code == Some(1) && shown.contains(question), "{args:?}: {code:?} {shown}");
        assert!(shown.contains("nothing was deleted"), "{args:?}: {shown}");
    }
    assert_eq!(text(&must(&["consume", "--addr", &node.rpc], b"")), "a\nb\n");
    assert_eq!(typed(&["topic", "trim", "default", "1"], "y\n").0, Some(0));
    // Nothing is deleted, or the user has agreed before.
    assert_eq!(typed(&["topic", "set", "default", "--max-age", "8d"], "").0, Some(0));
    assert_eq!(typed(&["topic", "trim", "default", "2", "--yes"], "").0, Some(0));
    assert_eq!(text(&must(&["consume", "--addr", &node.rpc], b"")), "");
}

#[test]
fn a_deletion_asks_again_if_its_amount_grows_during_the_question() {
    let node = Node::start_with(&[]);
    let at_node = |words: &'static str| words.split(' ').chain(["--addr", &node.rpc]).collect::<Vec<_>>();
    must(&at_node("produce -t used -m a"), b"");
    must(&at_node("group seek g -t used --to earliest --yes"), b"");
    for (command, meanwhile, asked) in [
        ("topic delete used", "produce -t used -m b", "its 2 records"),
        ("topic set used --max-age 1s", "produce -t used -m c", "at most 3 records"),
        ("group delete g", "group seek g -t default --to earliest --yes", "its 2 committed offsets"),
    ] {
        let mut script = start_on_a_terminal(&at_node(command));
        BufReader::new(script.stdout.as_mut().unwrap()).skip_until(b'?').unwrap();
        must(&at_node(meanwhile), b"");
        let (code, shown) = answer(script, "y\nn\n");
        assert!(code == Some(1) && shown.contains(asked), "{command}: {code:?} {shown}");
    }
    assert_eq!(text(&must(&at_node("consume -t used"), b"")), "a\nb\nc\n");
}

#[test]
fn the_verdict_on_a_cluster_is_the_first_line_and_the_exit_code() {
    let node = Node::start_with(&[]);
    let status = text(&must(&["status", "--addr", &node.rpc], b""));
    assert!(status.starts_with("The cluster is healthy: "), "{status}");
    let pong = text(&must(&["node", "ping", "--addr", &node.rpc], b""));
    assert!(pong.starts_with(&format!("{} responded in ", node.rpc)), "{pong}");
    assert!(fails(&["node", "ping", "--addr", "127.0.0.1:1"], b"").contains("cannot reach 127.0.0.1:1"));
}

/// Starts `seedlog dev` and reads its banner. The rest of stderr is returned, too.
fn dev(args: &[&str]) -> (Child, Vec<String>, impl Iterator<Item = String> + use<>) {
    let mut dev = seedlog(&["dev"]).args(args).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(dev.stderr.take().unwrap()).lines().map(Result::unwrap);
    let banner = lines.by_ref().take_while(|line| !line.starts_with("Ctrl-C stops")).collect();
    (dev, banner, lines)
}

fn interrupt(child: &Child) {
    assert!(Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap().success());
}

#[test]
fn ctrl_c_ends_a_command_as_shells_expect() {
    let node = Node::start_with(&[]);
    must(&["produce", "-m", "a", "--addr", &node.rpc], b"");
    let mut follower = seedlog(&["consume", "--follow", "--addr", &node.rpc]).stdout(Stdio::piped()).spawn().unwrap();
    let mut line = String::new();
    BufReader::new(follower.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
    interrupt(&follower);
    // For a process that SIGINT has ended, a shell says 130.
    assert_eq!(follower.wait().unwrap().signal(), Some(2));
}

#[test]
fn the_addresses_that_dev_prints_still_work_when_the_leader_is_killed() {
    let (rpc, http) = free_ports();
    let http = format!("127.0.0.1:{http}");
    let (mut dev, banner, _rest) = dev(&["--nodes", "3", "--rpc-port", &rpc.to_string(), "--http-addr", &http]);
    let after = |start: &str| banner.iter().find_map(|line| line.trim().strip_prefix(start)).unwrap();
    let addr = after("export SEEDLOG_ADDR=");
    assert_eq!(addr.split(',').count(), 3, "{banner:?}");
    let leader = after("kill -9 ").split(';').next().unwrap();
    assert!(Command::new("kill").args(["-9", leader]).status().unwrap().success());
    let sent = with_addr(addr, &["produce", "-m", "still here"]);
    assert!(sent.status.success(), "{}", text(&sent.stderr));
    let status = with_addr(addr, &["status"]);
    assert!(status.status.code() == Some(1) && status.stdout.starts_with(b"The cluster has a problem: "));
    interrupt(&dev);
    assert_eq!(dev.wait().unwrap().code(), Some(0));
}

#[test]
fn dev_prints_only_its_banner_while_the_cluster_is_healthy() {
    let (mut dev, banner, lines) = dev(&["--rpc-port", "0", "--http-addr", "127.0.0.1:0"]);
    for (line, start) in banner.iter().zip(["seedlog is ready", "  bootstrap.servers=127.0.0.1:", "  web UI: http://"])
    {
        assert!(line.starts_with(start), "{banner:?}");
    }
    interrupt(&dev);
    let all: Vec<String> = banner.into_iter().chain(lines).collect();
    assert!(!all.iter().any(|line| line.contains(" INFO ")), "{all:?}");
    assert_eq!(dev.wait().unwrap().code(), Some(0));
}

#[test]
fn json_may_begin_with_a_byte_order_mark_and_a_delimiter_may_be_a_tab() {
    let node = Node::start_with(&[]);
    must(&["produce", "--json", "--addr", &node.rpc], "\u{feff}{\"value_text\":\"a\"}\n".as_bytes());
    node.curl("POST", "/v1/topics/default/records", "\u{feff}{\"record\":{\"value_text\":\"b\"}}");
    must(&["produce", "-K", "\\t", "--addr", &node.rpc], b"k\tc\n");
    must(&["produce", "-K", "\\", "--addr", &node.rpc], b"l\\d\n");
    assert_eq!(text(&must(&["consume", "--format", "%k=%s ", "--addr", &node.rpc], b"")), "=a =b k=c l=d ");
}
