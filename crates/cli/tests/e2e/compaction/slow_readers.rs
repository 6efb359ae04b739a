//! Readers that compaction overtakes.

use crate::fixtures::compaction::{COMPACT, produce, wait_until_clean};
use crate::fixtures::node::Node;
use crate::fixtures::process::{LogFile, Process};
use crate::fixtures::user::User;
use std::hash::{BuildHasher as _, RandomState};
use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

/// Their values take 12 MB, far more than a reader buffers.
const KEYS: usize = 3000;

/// 4 KiB that compress badly.
fn large_value() -> String {
    let random = RandomState::new();
    let words: Vec<String> = (0..256).map(|index| format!("{:016x}", random.hash_one(index))).collect();
    words.concat()
}

fn write_all_keys(user: &User, value: impl Fn() -> String) {
    let records: Vec<String> = (0..KEYS).map(|key| format!("{key}:{}", value())).collect();
    produce(user, "t", &[&records.join(" ")]);
}

#[test]
fn consume_misses_no_key_that_is_overwritten_and_compacted_while_it_reads() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    write_all_keys(&user, large_value);

    // After its first output, a reader has chosen its end. It then blocks on the full pipe.
    let readers = ["", " --group g"].map(|flags| {
        let log = LogFile::new("consume");
        let mut command = user.command(&format!("consume -t t --format %k:%s\\n{flags}"));
        let child = command.stdout(Stdio::piped()).stderr(log.writer()).spawn().unwrap();
        let mut process = Process { child, log };
        let mut stdout = BufReader::new(process.child.stdout.take().unwrap());
        assert!(!stdout.fill_buf().unwrap().is_empty(), "{flags}");
        (flags, process, stdout)
    });

    write_all_keys(&user, || "new".to_owned());
    user.must(&format!("topic set t {COMPACT} --yes"));
    wait_until_clean(&user, "t");

    for (flags, mut process, stdout) in readers {
        let lines = stdout.lines().map(Result::unwrap);
        let (new, old): (Vec<_>, Vec<_>) = lines.partition(|line| line.ends_with(":new"));
        assert!(process.child.wait().unwrap().success(), "{flags}");
        assert!(old.len() < KEYS, "compaction has not overtaken the reader{flags}");
        assert_eq!(new.len(), KEYS, "{flags}");
    }
}
