//! `seedlog consume --group` commits only the records that the reader of its pipe has taken.

use crate::fixtures::node::{Node, SOON};
use crate::fixtures::process::{LogFile, Process, signal};
use crate::fixtures::user::User;
use crate::fixtures::wait::within;
use std::io::Read as _;
use std::os::fd::AsRawFd as _;
use std::process::{ChildStdout, Stdio};

/// Produces `input` into the topic `t`, and starts a member of the group `g`.
fn start_member(user: &User, input: &str) -> (Process, ChildStdout) {
    user.write("input", input);
    user.must("produce -t t input");
    let log = LogFile::new("consume");
    let mut child = user.command("consume -t t -g g").stdout(Stdio::piped()).stderr(log.writer()).spawn().unwrap();
    let pipe = child.stdout.take().unwrap();
    (Process { child, log }, pipe)
}

fn wait_for_unread_bytes(pipe: &ChildStdout) {
    let mut polled = libc::pollfd { fd: pipe.as_raw_fd(), events: libc::POLLIN, revents: 0 };
    // SAFETY: the pointer is to one valid structure, as the second argument says.
    assert_eq!(unsafe { libc::poll(&mut polled, 1, SOON.as_millis() as i32) }, 1);
}

#[test]
fn the_group_continues_with_the_first_record_that_the_reader_has_not_taken_completely() {
    // In the last case, the reader ends during a write that is larger than the pipe.
    for (line_bytes, taken_bytes) in [(10, 0), (10, 50), (10, 55), (100_000, 450_000)] {
        let node = Node::start_with(&[]);
        let user = User::of(&node.rpc);
        let input: String = (0..20).map(|number| format!("{number:02}{}\n", "x".repeat(line_bytes - 3))).collect();
        let (mut member, mut pipe) = start_member(&user, &input);

        pipe.read_exact(&mut vec![0; taken_bytes]).unwrap();
        wait_for_unread_bytes(&pipe);
        drop(pipe);
        assert!(within(SOON, || member.child.try_wait().unwrap()).success(), "{}", member.log.read());

        let rest = user.must("consume -t t -g g");
        assert_eq!(rest.lines().count(), 20 - taken_bytes / line_bytes, "after {taken_bytes} bytes");
        assert!(input.ends_with(&rest));
    }
}

#[test]
fn a_member_waits_for_its_reader_until_a_signal_and_commits_nothing_unread_meanwhile() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    let (mut member, mut pipe) = start_member(&user, "a\nb\nc\n");
    let lag = || user.json("group describe g")["lag"].take();

    pipe.read_exact(&mut [0; 2]).unwrap();
    within(SOON, || (lag() != 3).then_some(()));
    assert_eq!(lag(), 2);

    signal("-INT", &member.child.id().to_string());
    assert_eq!(within(SOON, || member.child.try_wait().unwrap()).code(), Some(130));
    assert_eq!(user.must("consume -t t -g g"), "b\nc\n");
}
