//! The field `partition` in the input of `seedlog produce --json`.

use crate::fixtures::node::Node;
use crate::fixtures::user::User;

/// Lines with different keys, which all name this partition.
fn lines(partition: u32, count: usize) -> String {
    let line = |key| format!("{{\"partition\":{partition},\"key_text\":\"k{key}\",\"value_text\":\"x\"}}\n");
    (0..count).map(line).collect()
}

#[test]
fn a_line_goes_to_its_partition_unless_a_flag_overrides_it() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    user.write("f", lines(4, 60));
    user.must("topic create t --partitions 6");
    user.must("produce -t t --json f");
    assert_eq!(user.must("consume -t t --format %p"), "4".repeat(60));

    user.write("copy", user.must("consume t --json"));
    user.must("topic create small -p 4");
    let refused = "line 1 names partition 4, but the last partition is 3";
    user.fails("produce -t small --json copy", 1, refused);
    user.fails("produce -t small --json copy --continue-on-error", 1, "60 lines skipped");
    user.must("produce -t small --json copy -p 1");
    assert_eq!(user.must("consume small --format %p"), "1".repeat(60));
    assert_eq!(user.must("produce -t small --json copy --repartition"), "60 records acknowledged, in 4 partitions\n");
}

#[test]
fn each_run_with_resume_chooses_the_same_partitions() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    let resume = "produce -t t --json --resume f";
    user.must("topic create t -p 3");
    user.write("f", lines(2, 5));
    user.must(resume);
    user.fails(&format!("{resume} --repartition"), 1, "the first run had");

    user.must("topic set t --partitions 4 --yes");
    user.write("f", [lines(2, 5), lines(3, 2)].concat());
    user.fails(resume, 1, "line 6 names partition 3, but the last partition is 2; correct this line");
    user.write("f", [lines(2, 5), lines(0, 2)].concat());
    user.must(resume);
    assert_eq!(user.must("consume t --format %p"), "0022222");
}
