//! The input of `produce` as Windows, editors and people write it.

use crate::fixtures::node::{Node, text};
use crate::fixtures::user::User;

const KEYS_AND_VALUES: &str = r"consume -t t -Z --format %k=%s\n";

#[test]
fn crlf_and_a_byte_order_mark_are_no_part_of_a_record_unless_the_input_is_sent_whole() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    user.write("f", "\u{feff}a:1\r\n\r\nb:\r\n\r\n");
    user.must("produce -t t -K : -Z f");
    assert_eq!(user.must(KEYS_AND_VALUES), "a=1\nb=NULL\n");
    user.must("produce -t whole --whole f");
    assert_eq!(user.must("consume whole --raw"), user.read("f"));
}

#[test]
fn input_that_would_be_misread_is_refused_by_name() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    for (content, cause) in [
        (&b"\xff\xfea\0:\0\n\0"[..], "UTF-16"),
        (b"\x1f\x8b\x08\0", "gzip"),
        (b"a:1\rb:2\r", "CR only"),
        (b"a;1\n\n", "line 1 does not have the key delimiter"),
    ] {
        user.write("f", content);
        user.fails("produce -t t -K : f", 1, cause);
    }
    user.must("produce -t t -K : -k other f");
    assert_eq!(user.must(KEYS_AND_VALUES), "other=a;1\n");
}

#[test]
fn a_typed_json_value_that_is_taken_for_base64_gets_a_warning() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    for (line, is_warned) in [(r#"{"value":"paid"}"#, true), (r#"{"offset":0,"value":"paid"}"#, false)] {
        user.write("f", format!("{line}\n\n"));
        let output = user.command("produce --json f").output().unwrap();
        assert!(output.status.success(), "{output:?}");
        assert_eq!(text(&output.stderr).contains("decoded as base64; use value_text"), is_warned);
    }
}

#[test]
fn a_resumed_import_skips_blank_lines_and_checks_the_raw_bytes() {
    const RESUME: &str = "produce -t t -K : --resume f";
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    for content in
        ["\r\na:1\r\n\r\nb:2\r\n\r\n", "\r\na:1\r\n\r\nb:2\r\nc:3\r\n", "\r\na:1\r\n\r\nb:2\r\nc:3\r\n\nd:4\n"]
    {
        user.write("f", content);
        user.must(RESUME);
    }
    assert_eq!(user.must(KEYS_AND_VALUES), "a=1\nb=2\nc=3\nd=4\n");
    user.write("f", user.read("f").replace('\r', ""));
    user.fails(RESUME, 1, "the file has changed");
}
