//! The counters that a long sweep must see: each kind of fault, each `buggify!` point, and rare states. Workloads
//! declare their own. A sweep without failures proves nothing about a state that it never reached.

use super::{Fault, points};
use crate::workload;

/// A cluster size at which all kinds of fault and all `buggify!` points can occur.
const SEVERAL_NODES: u32 = 3;

/// The rare states that belong to no single workload.
const RARE_STATES: &[&str] = &[
    "node_inspected",
    "quorum_described",
    "runs_that_relocate",
    "purge_with_several_topics",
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
    "incident_survived",
    "majority_served_alone",
    "abandoned_member_removed",
    "rollback_to_a_stopped_copy",
    "rollback_to_a_running_copy",
    "rollback_stopped_a_client",
    "rollback_spared_a_client",
    "lost_bookmark_refused",
    "rot_refused",
    "truncated_in_memory",
    "leader_change",
    "step_down",
    "truncation",
    "snapshot_installed",
    "learner_promoted",
    "outvoted_and_power_gone",
    "taken_out",
    "knew_that_it_was_out",
    "noticed_no_majority",
    "left_a_stalled_disk",
    "every_node_saw_nobody",
    "all_vote_again",
    "repaired",
    "live_repaired",
    "call_doubled",
    "call_served_late",
    "bit_flipped",
    "replaced_by_an_operator",
    "rolled_back",
    "large_message",
    "level_raised",
    "level_not_raised",
    "next_refused",
    "next_committed",
];

/// The states that only a very long sweep must see.
pub const RAREST_STATES: &[&str] = &[
    "too_many_partitions",
    "extents_at_the_limit",
    "rot_harmless",
    "small_file_rotten",
    "whole_window_repeated",
    "tail_far_behind",
    "rot_unread",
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

/// The states that a sweep with a mirror must see.
pub const MIRROR_STATES: &[&str] = &[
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
    "migrated",
    "kafka_throttled",
    "kafka_topic_offline",
    "kafka_truncated",
    "cutover_killed",
    "cutover_met_a_busy_source",
    "cutover_met_an_open_transaction",
    "cutover_met_a_missed_deletion",
    "cutover_met_a_diverged_copy",
    "cutover_met_a_restricted_client",
    "cutover_met_a_share_group",
    "cutover_met_an_old_level",
    "cutover_met_a_copy_with_retention",
    "cutover_met_a_deleted_group",
    "killed_cutover_abandoned",
    "moved_from_seedlog",
];

/// States that no sweep needs. `mixed_versions` happens only while the current protobuf files have a field or a method
/// that version 0.3 lacks. Seeds seldom reach the other states, so scenarios expect them.
const OPTIONAL_STATES: &[&str] = &["mixed_versions", "produce_outlived_its_topic", "elected_in_joint_membership"];

/// The counters that a long sweep without a mirror must see.
pub fn required() -> impl Iterator<Item = &'static str> {
    let of_workloads = workload::registered().flat_map(|it| [it.work, it.rare_states]).flatten();
    Fault::kinds(SEVERAL_NODES).chain(points(SEVERAL_NODES)).chain(RARE_STATES.iter().chain(of_workloads).copied())
}

/// Whether some run counts a fault or a state with this name.
pub fn is_counted(name: &str) -> bool {
    required().any(|state| state == name)
        || [RAREST_STATES, MIRROR_STATES, OPTIONAL_STATES].iter().any(|list| list.contains(&name))
}
