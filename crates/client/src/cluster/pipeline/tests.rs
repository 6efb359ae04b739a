//! The rules of the pipeline, one by one.

use super::bench::*;
use super::*;
use crate::cluster::options::Resume;

fn in_order() -> ProducerOptions {
    ProducerOptions { continue_on_error: false, ..options() }
}

fn resuming(sequences: &[u32]) -> ProducerOptions {
    ProducerOptions { resume: Some(Resume { producer_id: 1, sequences: sequences.to_vec() }), ..options() }
}

#[tokio::test]
async fn the_missing_voters_are_reported_although_a_connection_failed_afterwards() {
    let mut bench = Bench::with("a");
    let not_ready = Error::Server(ApiError::NotReady { what: "1 of 3 voters reachable".to_owned() });
    assert_eq!(bench.pipeline.most_informative_error(&LOST), LOST);
    assert_eq!(bench.pipeline.most_informative_error(&not_ready), not_ready);
    assert_eq!(bench.pipeline.most_informative_error(&LOST), not_ready);
    assert_eq!(bench.pipeline.most_informative_error(&NO_LEADER), NO_LEADER);
}

#[tokio::test]
async fn with_two_batches_in_flight_records_gather_and_with_five_nothing_is_sent() {
    let mut bench = Bench::with("a");
    assert_eq!(bench.sent(), "0.0:a");
    bench.push("b");
    assert_eq!(bench.sent(), "0.1:b");
    bench.push("cd");
    assert_eq!(bench.sent(), "");
    bench.push("efghijklmn");
    assert_eq!(bench.sent(), "0.2:cde 0.5:fgh 0.8:ijk");
    bench.ack(0, 1);
    assert_eq!(bench.sent(), "0.11:lmn");
}

#[tokio::test]
async fn a_batch_never_has_more_bytes_than_it_may_but_one_record_may() {
    let mut bench = Bench::with("");
    [60, 40, 1, 150, 1].into_iter().for_each(|bytes| bench.push_with("x", |entry| entry.bytes = bytes));
    assert_eq!(bench.sent(), "0.0:xx 0.2:x 0.3:x");
}

#[tokio::test]
async fn records_without_a_key_fill_one_batch_after_the_other_as_with_one_partition() {
    let mut bench = Bench::new(options(), 100, "abcd");
    assert_eq!(bench.sent(), "0.0:abc@1 0.0:d@2");
    bench.push("ef");
    assert_eq!(bench.sent(), "");
    bench.ack(0, 3);
    assert_eq!(bench.sent(), "0.0:ef@3");
}

#[tokio::test]
async fn after_a_broken_stream_the_same_batches_are_sent_again_before_new_ones() {
    let mut bench = Bench::with("abcd");
    assert_eq!(bench.sent(), "0.0:abc 0.3:d");
    bench.ack(0, 3);
    bench.push("e");
    bench.broken(&LOST);
    assert_eq!(bench.pipeline.next_batch(true).unwrap().records.len(), 1);
    assert!(bench.pipeline.next_batch(true).is_none(), "no new batches");
    assert_eq!(bench.sent(), "0.4:e");
}

#[tokio::test]
async fn a_refused_batch_is_halved_in_new_epochs_until_one_record_is_left_out() {
    let mut bench = Bench::with("abcd");
    assert_eq!(bench.sent(), "0.0:abc 0.3:d");
    bench.refuse(TOO_LARGE);
    assert_eq!(bench.sent(), "1.0:a 1.1:bc 1.3:d");
    bench.ack(0, 1);
    bench.refuse(TOO_LARGE);
    assert_eq!(bench.sent(), "2.0:b 2.1:c 2.2:d");
    bench.refuse(TOO_LARGE);
    assert_eq!(bench.sent(), "3.0:c 3.1:d");
    bench.ack(1, 1);
    bench.ack(2, 1);
    assert_eq!(bench.settled(), "0N12");
}

#[tokio::test]
async fn a_refusal_in_one_partition_leaves_the_others_in_their_epoch_and_without_doubt() {
    let mut bench = Bench::new(options(), 2, "abcd");
    assert_eq!(bench.sent(), "0.0:d 0.0:abc@1");
    bench.respond(Err(TOO_LARGE));
    bench.push("efghij");
    assert_eq!(bench.sent(), "");
    bench.ack(0, 3);
    assert_eq!(bench.sent(), "1.0:hij 0.3:efg@1");
    assert_eq!(bench.settled(), "012N------");
}

#[tokio::test]
async fn a_refusal_after_a_lost_response_ends_the_producer_and_leaves_the_outcome_open() {
    let mut bench = Bench::with("ab");
    assert_eq!(bench.sent(), "0.0:ab");
    bench.broken(&LOST);
    bench.push("c");
    assert_eq!(bench.sent(), "0.0:ab 0.2:c");
    bench.refuse(TOO_LARGE);
    assert_eq!(bench.settled(), "??N");
    assert!(bench.pipeline.ended().is_some());
}

#[tokio::test]
async fn a_forgotten_id_after_a_lost_response_ends_the_producer_and_leaves_the_outcome_open() {
    let mut bench = Bench::with("ab");
    assert_eq!(bench.sent(), "0.0:ab");
    bench.broken(&LOST);
    bench.push("c");
    assert_eq!(bench.sent(), "0.0:ab 0.2:c");
    bench.refuse(FORGOTTEN);
    assert_eq!(bench.settled(), "??N");
    assert!(bench.pipeline.ended().is_some());
}

#[tokio::test]
async fn a_forgotten_producer_without_doubt_goes_on_with_a_new_id() {
    let mut bench = Bench::with("abcd");
    assert_eq!(bench.sent(), "0.0:abc 0.3:d");
    bench.ack(0, 3);
    bench.refuse(FORGOTTEN);
    assert!(bench.pipeline.needs_id());
    bench.pipeline.set_producer_id(2);
    assert_eq!(bench.pipeline.next_batch(false).unwrap().conditions.producer, ProducerSequence::new(2, 0, 0).ok());
}

#[tokio::test]
async fn after_the_last_epoch_the_producer_needs_a_new_id() {
    let mut bench = Bench::with("a");
    bench.pipeline.queues[0].position = ProducerSequence::new(1, 32767, 5).ok();
    assert_eq!(bench.sent(), "32767.5:a");
    bench.refuse(TOO_LARGE);
    assert!(bench.pipeline.needs_id());
}

#[tokio::test]
async fn a_batch_that_was_not_sent_is_reported_as_not_written() {
    let mut bench = Bench::with("a");
    assert_eq!(bench.sent(), "0.0:a");
    bench.wait(99);
    assert_eq!(bench.settled(), "-");
    bench.pipeline.put_back_last_batch();
    bench.broken(&LOST);
    bench.wait(0);
    assert_eq!(bench.settled(), "N");
}

#[tokio::test]
async fn an_overdue_batch_in_doubt_stays_first_in_line() {
    let mut bench = Bench::with("ab");
    assert_eq!(bench.sent(), "0.0:ab");
    bench.broken(&LOST);
    bench.push("c");
    bench.wait(5);
    bench.push("d");
    bench.wait(5);
    assert_eq!(bench.settled(), "??N-");
    assert_eq!(bench.sent(), "0.0:ab");
    bench.ack(0, 2);
    assert_eq!(bench.sent(), "0.2:d");
}

#[tokio::test]
async fn an_overdue_batch_that_the_log_lacks_is_dropped_in_a_new_epoch() {
    let mut bench = Bench::with("a");
    bench.wait(5);
    bench.push("b");
    assert_eq!(bench.sent(), "0.0:a 0.1:b");
    bench.refuse(NO_LEADER);
    bench.wait(5);
    assert_eq!(bench.settled(), "N-");
    assert_eq!(bench.sent(), "1.0:b");
}

#[tokio::test]
async fn a_gap_is_final_only_if_the_log_had_all_earlier_batches() {
    let mut bench = Bench::with("abcd");
    assert_eq!(bench.sent(), "0.0:abc 0.3:d");
    bench.ack(0, 3);
    bench.refuse(GAP);
    assert_eq!(bench.sent(), "0.3:d");
    bench.refuse(GAP);
    assert!(bench.pipeline.ended().is_some());
}

#[tokio::test]
async fn a_response_that_does_not_fit_settles_nothing() {
    let mut bench = Bench::with("ab");
    bench.ack(0, 2);
    assert_eq!(bench.sent(), "0.0:ab");
    bench.ack(0, 1);
    assert_eq!(bench.settled(), "--");
}

#[tokio::test]
async fn an_ordered_producer_ends_at_the_first_failure_after_its_time() {
    let mut bench = Bench::new(in_order(), 1, "ab");
    assert_eq!(bench.sent(), "0.0:ab");
    bench.wait(8);
    bench.broken(&LOST);
    bench.wait(1);
    bench.pipeline.handle_stream_error(&LOST, bench.now, true);
    bench.push("c");
    assert_eq!(bench.settled(), "---");
    bench.broken(&LOST);
    assert_eq!(bench.settled(), "??N");
    assert!(bench.pipeline.ended().is_some());
}

#[tokio::test]
async fn an_ordered_producer_without_records_outlasts_a_failure() {
    let mut bench = Bench::new(in_order(), 1, "");
    bench.wait(99);
    bench.broken(&LOST);
    assert_eq!(bench.pipeline.ended(), None);
}

#[tokio::test]
async fn an_error_that_no_try_can_change_fails_the_records_at_once_and_later_ones_are_sent() {
    let mut bench = Bench::with("ab");
    bench.broken(&Error::Server(ApiError::Unauthenticated));
    assert_eq!(bench.settled(), "NN");
    bench.push("c");
    assert_eq!(bench.sent(), "0.0:c");
}

#[tokio::test]
async fn a_record_with_a_span_begins_a_batch() {
    let mut bench = Bench::with("a");
    let span = Context::parse("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01", "");
    bench.push_with("b", |entry| entry.trace = span.clone().map(Box::new));
    bench.push("c");
    let mut next = || bench.pipeline.next_batch(false).map(|next| (next.records.len(), next.trace)).unwrap();
    assert_eq!([next(), next()], [(1, None), (2, span)]);
}

#[tokio::test]
async fn a_producer_that_resumes_skips_what_the_log_has_in_other_batches_also_across_the_wrap() {
    let mut bench = Bench::new(resuming(&[ProducerSequence::SEQUENCE_MAX]), 1, "abcde");
    assert_eq!(bench.sent(), "0.2147483647:abc 0.2:de");
    bench.refuse(Error::Server(ApiError::SequenceTooOld { sequence: 2147483647, expected: 1 }));
    assert_eq!(bench.sent(), "0.1:c 0.2:de");
    bench.ack(9, 1);
    assert_eq!(bench.settled(), "NN9--");
    assert_eq!(bench.pipeline.take_failure(), None);
}

#[tokio::test]
async fn a_producer_that_resumes_keeps_its_epoch_its_id_and_its_partitions() {
    let mut bench = Bench::new(resuming(&[5]), 9, "ab");
    assert_eq!(bench.sent(), "0.5:ab");
    bench.refuse(TOO_LARGE);
    assert_eq!(bench.sent(), "0.5:a 0.6:b");
    bench.refuse(FORGOTTEN);
    assert!(bench.pipeline.ended().is_some());
}

#[tokio::test]
async fn a_producer_that_resumes_chooses_no_partition_by_chance() {
    let mut bench = Bench::new(resuming(&[0, 0]), 2, "a");
    assert!(matches!(bench.pipeline.ended(), Some(Error::Server(ApiError::PartitionRequired { .. }))));
    assert_eq!(bench.settled(), "N");
}
