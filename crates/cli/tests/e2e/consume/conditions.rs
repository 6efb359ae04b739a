//! A search or an export answers the question, or refuses it.

use crate::fixtures::node::{Node, text};
use crate::fixtures::user::User;

const ORDERS: &str = r#"{"id":1,"name":"M\u00fcller","items":[{"sku":"a"},{"sku":"b"}]}
not JSON
{"id":2,"name":"Tom and Jerry","items":[{"sku":"b"}]}
"#;

/// The offsets of the matches, and the summary.
fn search(user: &User, flag: &str, value: &str) -> (String, String) {
    let output = user.command("consume --format %o").args([flag, value]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    (text(&output.stdout), text(&output.stderr))
}

fn with_orders(node: &Node) -> User {
    let user = User::of(&node.rpc);
    user.write("f", ORDERS);
    user.must("produce f");
    user
}

#[test]
fn a_condition_joins_comparisons_and_indexes_arrays() {
    let node = Node::start_with(&[]);
    let user = with_orders(&node);
    for (condition, offsets) in
        [("id = 1 and items.sku = b", "0"), ("items[0].sku = b", "2"), ("id >= 1", "02"), ("name = Tom and Jerry", "2")]
    {
        assert_eq!(search(&user, "--where", condition).0, offsets, "{condition}");
    }
    user.fails("consume --where id=1||id=2", 2, "only comparisons joined by `and`");
}

#[test]
fn a_search_names_a_field_that_no_record_has_and_the_first_record_that_it_cannot_decode() {
    let node = Node::start_with(&[]);
    let user = with_orders(&node);
    let (_, summary) = search(&user, "--where", "id = 3");
    assert!(
        summary.contains("first: offset 1 of partition 0") && !summary.contains("no searched record has"),
        "{summary}"
    );
    let (_, summary) = search(&user, "--where", "id = 3 and nmae = x");
    assert!(summary.contains(r#"no searched record has a field "nmae""#), "{summary}");
}

#[test]
fn a_text_is_found_although_json_escapes_it() {
    let node = Node::start_with(&[]);
    assert_eq!(search(&with_orders(&node), "--search", "Müller").0, "0");
}

#[test]
fn a_time_range_has_the_same_records_with_and_without_a_search() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    let line = |seconds| format!(r#"{{"value_text":"e","timestamp_ms":{seconds}000}}"#);
    user.write("f", [10, 99, 11, 1, 12, 20].map(line).join("\n"));
    user.must("produce --json f");
    for search in ["", " --search e"] {
        assert_eq!(user.must(&format!("consume --format %o --from @10 --until @20{search}")), "024");
        user.fails(&format!("consume --until 1700000000{search}"), 2, "--until @1700000000");
    }
}

#[test]
fn a_search_with_many_matches_in_many_partitions_prints_each_once_and_an_emptied_topic_has_none() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    user.must("topic create t --partitions 100");
    let values: Vec<String> = (0..12_000).map(|number| format!("match {number:0200}")).collect();
    let line = |(number, value)| format!("{{\"partition\":{},\"value_text\":\"{value}\"}}\n", number % 100);
    user.write("f", (0..).zip(&values).map(line).collect::<String>());
    user.must("produce -t t --json f");

    let mut found: Vec<String> = user.must("consume t --search match").lines().map(str::to_owned).collect();
    found.sort();
    assert!(found == values, "{} matches", found.len());

    user.must("topic empty t --yes");
    assert_eq!(user.must("consume t --search match"), "");
}
