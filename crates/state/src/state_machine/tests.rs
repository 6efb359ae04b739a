//! Tests of the state machine. They write entries and outcomes as short words: `check("entries", "outcomes")`.

use super::*;
use crate::entry::Conditions;
use crate::settings::{ConfigKey, MirrorConditions, TopicChange};
use seedlog_records::Batch;

/// Records: `2` appends two records. `p@5:2` appends two records of the producer `p`, from sequence 5 on. Suffixes, in
/// this order: `^1` has epoch 1, `=7` expects offset 7, `#3` has the fencing token 3, `~1` comes from a mirror with
/// the claim number 1, `*` may start at any sequence.
///
/// Commands: `+p` registers the producer `p`. `new-a3` creates the topic `a` with three partitions, `grow4` gives a
/// topic four, and `delete` deletes it. `fence3` sets the token, and `fence3!` also requires one. `mirrorX` sets the
/// source of the mirror. `trim4` trims before offset 4, and `skip4` continues there. `count5` is a time count of 5 ms,
/// and `raise2` raises the feature level to 2. With `@0` these two began in term 0; all entries are of term 1.
/// `mirror` and `skip` take the suffixes `=`, `#` and `~`. For `mirror`, `=7` expects end offsets that add up to 7.
///
/// The last suffix `/2` names the partition or topic with the id 2 instead of 0.
fn entry(index: u64, word: &str) -> Entry {
    let (word, id) = suffix(word, '/');
    let id = id.unwrap_or(0) as u32;
    let (kind, payload) = match command(word, id) {
        Some(command) => (EntryKind::Command, command.encode()),
        None => (EntryKind::Records, append(word, id).encode()),
    };
    Entry { id: EntryId { term: 1, index }, kind, time_ms: 0, payload: payload.into() }
}

fn suffix(word: &str, sign: char) -> (&str, Option<u64>) {
    word.split_once(sign).map_or((word, None), |(word, number)| (word, number.parse().ok()))
}

fn command(word: &str, id: u32) -> Option<Command> {
    let verbs = ["+", "new-", "grow", "delete", "fence", "mirror", "trim", "skip", "count", "raise"];
    let (verb, rest) = verbs.into_iter().find_map(|verb| Some((verb, word.strip_prefix(verb)?)))?;
    let (rest, claim) = suffix(rest, '~');
    let claim = claim.map(|claim| claim as u32);
    let (rest, fencing_token) = suffix(rest, '#');
    let (rest, expected_offset) = suffix(rest, '=');
    let (rest, term) = suffix(rest, '@');
    let term = term.unwrap_or(1);
    let number = rest.trim_matches(|it: char| !it.is_ascii_digit()).parse().unwrap_or(0);
    let set = |change| Command::SetTopic { topic: id, change };
    let same = TopicChange::default();
    let mirror_conditions =
        claim.map(|claim| MirrorConditions { claim, fencing_token, end_offset_sum: expected_offset });
    let grown = TopicChange { partitions: Some(number as u32), ..TopicChange::default() };
    Some(match verb {
        "+" => Command::RegisterProducer { id: rest.as_bytes()[0].into() },
        "new-" => Command::CreateTopic { name: rest[..1].to_owned(), settings: grown },
        "grow" => set(grown),
        "delete" => Command::DeleteTopic { topic: id },
        "fence" => set(TopicChange { fencing_token: Some(number), token_required: Some(rest.ends_with('!')), ..same }),
        "mirror" => set(TopicChange { mirror_of: Some(rest.to_owned()), mirror_conditions, ..same }),
        "trim" => Command::Trim(vec![(id, number)]),
        "skip" => Command::ContinueAt {
            source_clean_end: None,
            partition: id,
            offset: number,
            expected_offset,
            fencing_token,
            mirror_claim: claim.unwrap_or(1),
        },
        "count" => Command::CountTime { term, ms: number },
        _ => Command::RaiseLevel { term, level: FeatureLevel(number as u32) },
    })
}

fn append(word: &str, partition: u32) -> Append {
    let any_start = word.ends_with('*');
    let (word, claim) = suffix(word.trim_end_matches('*'), '~');
    let mirror_claim = claim.map(|claim| claim as u32);
    let (word, fencing_token) = suffix(word, '#');
    let (word, expected_offset) = suffix(word, '=');
    let (word, epoch) = suffix(word, '^');
    let (word, count) = suffix(word, ':');
    let (word, sequence) = suffix(word, '@');
    let producer = sequence.map(|it| ProducerSequence::new(word.as_bytes()[0].into(), epoch.unwrap_or(0), it).unwrap());
    let batch: Batch = (0..count.unwrap_or_else(|| word.parse().unwrap())).map(|_| "").collect();
    let conditions = Conditions { expected_offset, fencing_token, mirror_claim, any_start, principal: None };
    Append { partition, conditions, gap: 0, batch: batch.with_producer(producer) }
}

/// The producers `p` and `q` are registered.
fn check(entries: &str, outcomes: &str) {
    let mut state = State::default();
    let mut given = Vec::new();
    for (index, word) in ["+p", "+q"].into_iter().chain(entries.split(' ')).enumerate() {
        let before = state.clone();
        let outcome = state.apply(&entry(index as u64, word)).unwrap();
        assert_eq!(state.check_invariants(), Ok(()), "{word}");
        assert!(state == before || !matches!(outcome, Outcome::Refused(_)), "{word}");
        given.push(match outcome {
            Outcome::Nothing => "nothing".to_owned(),
            Outcome::Transaction(_) => "transaction".to_owned(),
            Outcome::Relocated { .. } => "relocated".to_owned(),
            Outcome::Appended { first_offset, .. } => format!("at{first_offset}"),
            Outcome::Repeated { first_offset, .. } => format!("again{first_offset}"),
            Outcome::Refused(Refusal::ExpectedOffset { next, .. }) => format!("next={next}"),
            Outcome::Refused(Refusal::Fenced { current, .. }) => format!("fenced{current}"),
            Outcome::Refused(Refusal::SequenceTooOld { expected, .. }) => format!("old<{expected}"),
            Outcome::Refused(Refusal::SequenceGap { expected, .. }) => format!("gap>{expected}"),
            Outcome::Refused(other) => format!("{other:?}").replace("Topic(", "").split([' ', ')']).take(1).collect(),
            Outcome::Trimmed(points) => points[0].map_or("gone".to_owned(), |point| format!("from{point}")),
            Outcome::Topic(topic) if topic.id == 0 => "set".to_owned(),
            Outcome::Topic(topic) => topic.partitions.iter().take(4).map(|it| format!("/{}", it.id)).collect(),
            Outcome::TimeCounted { ms } => format!("+{ms}"),
            Outcome::LevelRaised { level } => format!("level{level}"),
        });
    }
    assert_eq!(given[2..].join(" "), outcomes, "{entries}");
}

#[test]
fn each_partition_has_its_own_offsets_and_each_topic_its_own_fence() {
    check("new-a2 3 1/1 2/2 1/1 trim1/2 trim0/1", "/1/2 at0 at0 at0 at1 from1 from0");
    check("new-a2 fence5!/1 1 1/2 1#5/2", "/1/2 /1/2 at0 fenced5 at0");
}

#[test]
fn a_late_entry_for_a_deleted_topic_does_not_reach_the_next_topic_of_its_name() {
    check(
        "new-a1 new-a1 p@0:1/1 delete/1 new-a1 p@1:1/1 trim9/1 delete/1 p@0:1/2",
        "/1 TopicExists at0 /1 /2 UnknownTopic gone UnknownTopic at0",
    );
}

#[test]
fn partitions_only_grow_within_the_limit_and_the_default_topic_stays_as_it_is() {
    check("new-a1 new-b1 grow3/1 grow2/1 new-c0", "/1 /2 /1/3/4 TooFewPartitions TooFewPartitions");
    check("new-a10000 new-b10001 grow4294967295/1", "/1/2/3/4 TooWide TooWide");
    check("grow2 delete new-.1", "Default Default Name");
}

#[test]
fn only_a_mirror_writes_a_mirrored_topic_and_may_move_its_end() {
    check("1~1 skip5 mirrorX 1 2~1 mirror 1~1 1", "NotMirrored NotMirrored set Mirrored at0 set NotMirrored at2");
    check("mirrorX 2~1 skip2 trim0 skip1 skip7 trim0 1~1", "set at0 nothing from0 next=2 nothing from7 at7");
    check("mirrorX 2~1 fence5! skip9 skip9#4 skip9=0#5 skip9=2#5", "set at0 set fenced5 fenced5 next=2 nothing");
    check("mirrorX skip18446744073709551615", "set Offset");
}

#[test]
fn each_new_owner_of_a_topic_raises_the_claim_number_and_only_the_current_one_writes() {
    check("mirrorX mirrorY 1~1 skip5~1 1~3 1~2 skip5~2", "set set StaleClaim StaleClaim StaleClaim at0 nothing");
    check("mirrorX mirrorX fence1 1~1", "set set set at0");
    check("mirrorX mirror mirrorX 1~1 1~3", "set set set StaleClaim at0");
}

#[test]
fn a_mirror_takes_over_only_the_topic_that_it_has_checked() {
    check("mirrorX=0~0 mirrorY=0~0 1~1 mirrorY=0~1 mirrorY=1~1", "set StaleClaim at0 EndsMoved set");
    check("mirrorX mirror mirrorY=0~0 mirrorY=0~1 1", "set set StaleClaim StaleClaim at0");
    check("mirrorX skip5 mirrorY=0~1", "set nothing EndsMoved");
    check("new-a2 1/1 2/2 mirrorX=1~0/1 mirrorX=3~0/1", "/1/2 at0 at0 EndsMoved /1/2");
    check("fence5! mirrorX=0~0 mirrorX=0#4~0 mirrorX=0#5~0", "set fenced5 fenced5 set");
}

#[test]
fn a_producer_is_registered_once_and_starts_at_sequence_0_in_each_partition() {
    check("r@0:1 +r +r r@1:1 r@2147483647:1 r@0:1", "ProducerForgotten nothing ProducerExists gap>0 gap>0 at0");
    check("new-a1 1/1 p@0:1 p@1:1/1 p@0:1/1 p@0:1/1", "/1 at0 at0 gap>0 at1 again1");
}

#[test]
fn a_kafka_client_starts_at_any_sequence_only_where_the_state_machine_has_lost_track_of_it() {
    check("r@7:2* r@7:2* r@9:1* r@11:1* r@3:1*", "at0 again0 at2 gap>10 gap>10");
    check("p@1:1* p@0:1* p@2:1*", "gap>0 at0 gap>1");
    // The state machine has learnt the id from a batch, and may have forgotten its earlier ones in each partition.
    check("new-a1 r@7:1* r@4:1/1 r@4:1*/1", "/1 at0 ProducerForgotten at0");
    // The client does not know that the topic was created again.
    check("new-a1 p@0:1/1 delete/1 new-a1 q@1:1*/2 p@1:1/2 p@1:1*/2 p@1:1*", "/1 at0 /1 /2 gap>0 gap>0 at0 gap>0");
}

#[test]
fn a_higher_epoch_starts_at_0_and_ends_the_lower_one_only_in_its_partition() {
    check("new-a1 p@0:1 p@0:1/1 p@1:1^1 p@0:1^1 p@1:1 p@1:1/1", "/1 at0 at0 gap>0 at1 EpochTooOld at1");
}

#[test]
fn the_last_five_batches_are_known() {
    check("p@0:1 p@1:1 p@2:1 p@3:1 p@4:1 p@5:1 p@1:1 p@0:1", "at0 at1 at2 at3 at4 at5 again1 old<6");
}

#[test]
fn a_batch_is_appended_once_however_often_it_is_sent() {
    check("p@0:2 p@2:1 p@0:2 p@2:1 p@3:1", "at0 at2 again0 again2 at3");
    check("p@0:1 q@0:1 p@0:1 q@0:1", "at0 at1 again0 again1");
}

#[test]
fn a_gap_and_a_batch_that_was_cut_otherwise_are_refused_and_take_no_offset() {
    check("p@0:2 p@3:1 p@1:1 p@0:1 p@0:3 1", "at0 gap>2 old<2 old<2 old<2 at2");
}

#[test]
fn compare_and_append_goes_by_the_offset_that_the_record_would_get() {
    check("1=0 1=0 1=1 2=3 2=2", "at0 next=1 at1 next=2 at2");
}

#[test]
fn a_repeat_is_a_success_even_where_its_condition_holds_no_more() {
    check("p@0:1=0 1 p@0:1=0 fence9! p@0:1=0", "at0 at1 again0 set again0");
}

#[test]
fn an_older_token_is_refused_and_no_token_only_if_one_is_required() {
    check(
        "1 fence5 1 1#4 1#5 1#6 fence5! 1 1#5 fence4 fence6 1#5 1",
        "at0 set at1 fenced5 at2 at3 set fenced5 at4 fenced5 set fenced6 at5",
    );
}

#[test]
fn a_refused_batch_leaves_its_producer_as_it_was() {
    check("p@0:1 p@1:1=0 p@1:1", "at0 next=1 at1");
    check("fence2 p@0:1#1 p@0:1", "set fenced2 at0");
}

#[test]
fn a_trim_never_goes_back_or_past_the_end() {
    check("3 trim2 trim1 trim9", "at0 from2 from2 from3");
}

#[test]
fn a_time_count_that_began_in_another_term_is_void() {
    check("count5 count7@0 1 count0", "+5 nothing at0 +0");
}

#[test]
fn a_feature_level_never_goes_down_and_only_the_leader_that_asked_the_members_raises_it() {
    check("raise7 raise1 raise8@0 raise8", "level7 level7 nothing level8");
}

#[test]
fn retention_trims_nothing_after_its_limit_has_changed() {
    let limited = |age_ms_max| crate::settings::Retention { age_ms_max, bytes_max: 0 };
    for (now_ms, trimmed) in [(5, vec![Some(2)]), (6, vec![]), (-1, vec![])] {
        let mut state = State::default();
        state.apply(&entry(0, "3")).unwrap();
        let change = TopicChange::default().with(ConfigKey::RetentionMs, now_ms);
        state.dry_run(Command::SetTopic { topic: 0, change }).unwrap();
        assert_eq!(state.dry_run(Command::ApplyRetention(vec![(0, 2, limited(5))])), Ok(Outcome::Trimmed(trimmed)));
    }
}

#[test]
fn a_batch_above_max_message_bytes_is_refused() {
    let batch = entry(0, "3");
    let bytes = Append::inspect(&batch.payload).unwrap().batch_bytes;
    let refused = Outcome::Refused(Refusal::BatchTooLarge { bytes, max: bytes - 1 });
    for (max, wanted) in [(bytes, Outcome::Appended { first_offset: 0, count: 3 }), (bytes - 1, refused)] {
        let mut state = State::default();
        let change = TopicChange::default().with(ConfigKey::MaxMessageBytes, max);
        state.dry_run(Command::SetTopic { topic: 0, change }).unwrap();
        assert_eq!(state.apply(&batch), Ok(wanted));
    }
}
