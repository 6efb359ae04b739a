//! The states that a sweep must see: each kind of fault, and the rare results of faults and client calls. A sweep in
//! which one never happens fails.

use super::expand::largest;
use super::{Fault, mirror, points};

/// The kinds of fault that a sweep with clusters of `nodes` nodes draws; `None`: of all sizes.
pub fn kinds(nodes: Option<u32>, mirror: bool) -> impl Iterator<Item = &'static str> {
    Fault::kinds(largest(nodes)).filter(move |kind| !mirror::excludes(mirror, kind))
}

/// Rare states in clusters of every size.
const RARE: [&str; 113] = [
    "search_finished",
    "search_step_without_records",
    "search_overtaken_by_a_trim",
    "access_changed",
    "access_listed",
    "user_allowed",
    "user_denied",
    "login_failed",
    "scram_login",
    "revoked_tail_ended",
    "revoked_connection_closed",
    "transaction_committed",
    "transaction_aborted",
    "transaction_fenced",
    "transaction_expired",
    "transaction_request_arrived_late",
    "transaction_request_out_of_turn",
    "transaction_of_a_former_member_refused",
    "transaction_aborted_by_an_operator",
    "unstable_offset_refused",
    "zombie_fenced",
    "aborted_sequence_refused",
    "checkpoint_committed",
    "marker_read",
    "woken_by_the_end_of_a_transaction",
    "aborted_record_compacted",
    "pass_without_keys",
    "restored_inside_a_transaction",
    "compacted",
    "tombstone_expired",
    "empty_frame",
    "stale_relocation_refused",
    "pass_disturbed",
    "compacted_topic_trimmed",
    "table_built",
    "gap_read",
    "keyless_record_refused",
    "restored_inside_a_pass",
    "node_inspected",
    "kafka_fetch_of_several_partitions",
    "silent_member_removed",
    "restored_to_a_point_in_time",
    "producer_refused",
    "new_group_refused",
    "group_growth_refused",
    "large_group_refused",
    "too_many_groups",
    "admitted_group_committed",
    "too_many_topics",
    "kafka_member_refused",
    "relocated",
    "runs_that_relocate",
    "old_topic_relocated",
    "member_died",
    "member_left",
    "member_stalled",
    "late_commit_refused",
    "old_generation_refused",
    "static_member_replaced",
    "group_caught_up",
    "kafka_batch_acked",
    "kafka_batch_repeated",
    "kafka_sequence_wrapped",
    "kafka_record_fetched",
    "kafka_offset_by_time",
    "kafka_settings_read_back",
    "kafka_topic_id_unknown",
    "purge_with_several_topics",
    "topic_deleted",
    "refused_by_a_deleted_topic",
    "created_by_a_write",
    "read_by_name",
    "copied",
    "epoch_raised",
    "five_batches_repeated",
    "tenant_served",
    "restored_cluster_served",
    "sequence_wrapped",
    "slow_tail_caught_up",
    "skipped_what_the_log_had",
    "callers_shared_a_stream",
    "backup_interrupted",
    "backup_restored",
    "intruder_refused",
    "policy_replaced",
    "trim",
    "retention",
    "retention_by_age",
    "fence",
    "fenced",
    "describe",
    "start_at_a_time",
    "tail_from_a_time",
    "tail_from_the_end",
    "tail_of_a_trimmed_log",
    "compared_and_appended",
    "compared_and_refused",
    "repeated",
    "producer_forgotten",
    "waited_and_read",
    "waited_in_vain",
    "asked_past_the_end",
    "woken_by_a_record",
    "refused_without_room",
    "crash",
    "dir_entry_lost",
    "torn_write",
    "unsynced_lost",
    "small_file_unreadable",
    "small_file_unwritable",
    "node_stopped_itself",
    "start_failed",
    "power_loss_while_slow",
];

/// The states of the operator and of the side clusters, which do not run beside a mirror.
const RARE_WITHOUT_A_MIRROR: [&str; 13] = [
    "incident_survived",
    "rollback_to_a_stopped_copy",
    "rollback_to_a_running_copy",
    "rollback_stopped_a_client",
    "rollback_spared_a_client",
    "lost_bookmark_refused",
    "group_expired",
    "kafka_group_deleted",
    "kafka_topic_created",
    "kafka_written_without_acks",
    "kafka_old_epoch_refused",
    "kafka_batch_overtook",
    "kafka_append_time_read",
];

/// Only in clusters of one node.
const RARE_ALONE: [&str; 1] = ["rot_refused"];

/// Only in clusters of several nodes.
const RARE_IN_A_CLUSTER: [&str; 29] = [
    "search_continued_at_another_node",
    "login_at_a_lagging_node",
    "login_at_a_cut_off_node",
    "kafka_fetch_redirected",
    "generation_outlived_a_leader",
    "leader_changed_in_a_rebalance",
    "truncated_in_memory",
    "leader_change",
    "step_down",
    "truncation",
    "snapshot_installed",
    "learner_promoted",
    "forwarded_produce",
    "repeated_by_the_cluster_client",
    "outvoted_and_power_gone",
    "read_index_on_follower",
    "taken_out",
    "knew_that_it_was_out",
    "noticed_no_majority",
    "left_a_stalled_disk",
    "every_node_saw_nobody",
    "all_vote_again",
    "repaired",
    "live_repaired",
    "producer_ended_at_a_failure",
    "call_doubled",
    "call_served_late",
    "bit_flipped",
    "replaced_by_an_operator",
];

/// Only with a mirror.
const RARE_IN_A_MIRROR: [&str; 14] = [
    "mirrored_a_gap",
    "mirrored_once",
    "mirror_missed_deletions",
    "mirrors_competed",
    "stale_mirror_refused",
    "mirrored_offsets",
    "mirror_met_a_namesake",
    "mirror_refused_a_restored_source",
    "mirrored",
    "mirror_crash",
    "mirror_went_on",
    "mirror_skipped_trimmed",
    "mirror_out_of_step",
    "mirror_in_trouble",
];

/// Only in clusters of several nodes without a mirror.
const RARE_IN_A_CLUSTER_WITHOUT_A_MIRROR: [&str; 6] =
    ["rolled_back", "large_message", "level_raised", "level_not_raised", "next_refused", "next_committed"];

/// States that a sweep may see and does not need. `mixed_versions` happens only while the current protobuf files have a
/// field or a method that `proto/released/last` lacks. Then move it to the list above, until the next release.
/// Seeds seldom reach the other states, so scenarios expect them.
pub const OPTIONAL: [&str; 3] = ["mixed_versions", "produce_outlived_its_topic", "elected_in_joint_membership"];

/// States that a sweep of a hundred seeds may miss, but not one of five hundred.
const RARER: [&str; 8] = [
    "transactional_id_forgotten",
    "trim_stopped_by_a_transaction",
    "too_many_partitions",
    "extents_at_the_limit",
    "rot_harmless",
    "small_file_rotten",
    "whole_window_repeated",
    "tail_far_behind",
];

/// Only in clusters of one node.
const RARER_ALONE: [&str; 1] = ["rot_unread"];

/// Only in clusters of several nodes.
const RARER_IN_A_CLUSTER: [&str; 15] = [
    "mute_gossip",
    "namesake_refused",
    "progress_despite_disks",
    "transfer_to_a_dead_node",
    "state_damaged",
    "truncated_over_a_border",
    "overtaken_and_trimmed",
    "alone_with_an_outvoted_leader",
    "tail_lost",
    "tail_recovered",
    "lost_end_and_power",
    "writes_silently_lost",
    "lost_writes_noticed",
    "end_damaged",
    "end_repaired",
];

/// The states that only a long sweep must see.
pub fn rarer(nodes: Option<u32>, mirror: bool) -> impl Iterator<Item = &'static str> {
    let in_a_cluster = if largest(nodes) > 1 { &RARER_IN_A_CLUSTER[..] } else { &[] };
    let rot = if mirror { &[] } else { &RARER[..] };
    let alone = if nodes.is_none_or(|nodes| nodes == 1) && !mirror { &RARER_ALONE[..] } else { &[] };
    rot.iter().chain(in_a_cluster).chain(alone).copied()
}

/// The rare states that a sweep must see in addition to its faults.
pub fn rare(nodes: Option<u32>, mirror: bool) -> impl Iterator<Item = &'static str> {
    let in_a_cluster = if largest(nodes) > 1 { &RARE_IN_A_CLUSTER[..] } else { &[] };
    let unmirrored = if largest(nodes) > 1 && !mirror { &RARE_IN_A_CLUSTER_WITHOUT_A_MIRROR[..] } else { &[] };
    // Runs with a mirror end without a flipped bit.
    let alone = if nodes.is_none_or(|nodes| nodes == 1) && !mirror { &RARE_ALONE[..] } else { &[] };
    let by_mirror = if mirror { &RARE_IN_A_MIRROR[..] } else { &RARE_WITHOUT_A_MIRROR };
    let rare = RARE.iter().chain(in_a_cluster).chain(unmirrored).chain(alone).chain(by_mirror).copied();
    rare.chain(points(largest(nodes)))
}

/// Whether some run counts a fault or a rare state with this name.
pub fn is_counted(name: &str) -> bool {
    let states = |mirror| kinds(None, mirror).chain(rare(None, mirror)).chain(rarer(None, mirror));
    states(false).chain(states(true)).chain(OPTIONAL).any(|state| state == name)
}
