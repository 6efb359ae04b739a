//! `seedlog consume` with `--from`, `--until`, `--key` and `--search`, on records whose timestamps are out of order.

use crate::fixtures::node::Node;
use crate::fixtures::user::User;

const RECORDS: &str = r#"{"partition":0,"timestamp_ms":1000,"key_text":"order-1","value_text":"A"}
{"partition":0,"timestamp_ms":5000,"key_text":"order-12","value_text":"B"}
{"partition":0,"timestamp_ms":2000,"key_text":"order-1","value_text":"C"}
{"partition":1,"timestamp_ms":3000,"key_text":"order-2","value_text":"D","headers":[{"name":"h","value_text":"Late"}]}
{"partition":1,"timestamp_ms":32000000000000,"key_text":"order-3","value_text":"E"}
"#;

fn start() -> (Node, User) {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    user.write("records", RECORDS);
    user.must("topic create t -p 3 -c message.timestamp.after.max.ms=9223372036854775807");
    user.must("produce -t t --json records");
    (node, user)
}

#[track_caller]
fn assert_prints(user: &User, flags: &str, wanted: &str) {
    let mut values: Vec<char> = user.must(&format!("consume t --raw {flags}")).chars().collect();
    values.sort_unstable();
    assert_eq!(String::from_iter(values), wanted, "{flags}");
}

#[test]
fn a_time_range_is_exact_and_a_follower_or_group_starts_at_the_first_record_that_reaches_the_time() {
    let (_node, user) = start();
    assert_prints(&user, "--from @5", "BE");
    assert_prints(&user, "--from @5 --group g", "BCE");
    assert_prints(&user, "--from @5 --follow -n 3", "BCE");
    assert_prints(&user, "--from @5 --follow -p 0 -n 2", "BC");
    assert_prints(&user, "--from -0s", "E");
    assert_prints(&user, "--until @5", "ACD");
    assert_prints(&user, "-p 0 --from 1 --until 2", "B");
    assert_prints(&user, "--until 1", "AD");
    assert_prints(&user, "--until 100", "ABCDE");

    user.fails("consume t --from -1h --until -2h", 2, "is before --from");
    user.fails("consume t --until +1", 2, "expected an offset");
    user.fails("consume t --until 1 --follow", 2, "cannot be used with");
}

#[test]
fn a_search_applies_all_conditions_to_each_record_and_says_what_it_has_covered() {
    let (_node, user) = start();
    assert_prints(&user, "--key order-1", "AC");
    assert_prints(&user, "--search ORDER-1", "ABC");
    assert_prints(&user, "--search late", "D");
    assert_prints(&user, "--key order-1 --search c", "C");
    assert_prints(&user, "--search order --from @2 --until @5", "CD");
    assert_prints(&user, "--search order -p 0 --from 1 --until 2", "B");
    assert_prints(&user, "--search order --from -1", "CE");
    assert_prints(&user, "--search order -p 2", "");

    user.fails("consume t --key none", 0, "found 0 records; searched 5 offsets in 3 partitions of \"t\"");
    user.fails("consume t --search order -n 1", 0, "found 1 record, and there may be more; stopped after ");
    user.fails("consume t --search order --max-bytes 2", 0, "found 2 records, and there may be more");
    user.fails("consume t --key k --follow", 2, "cannot be used with");
    user.fails("consume t --search k --group g", 2, "cannot be used with");
}

#[test]
fn a_search_continues_after_steps_without_a_match() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    user.write("hay", &(format!("{}\n", "x".repeat(200_000)).repeat(100) + "needle\n"));
    user.must("produce -z none hay");
    assert_eq!(user.must("consume --search needle --format %o"), "100");
}
