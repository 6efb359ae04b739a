//! Counts the outcome of each record while the input is sent, and stops at the first failure or signal.

use super::input::InputReader;
use super::resume::ResumeTracker;
use super::send::{PendingRecords, RecordSender, SentRecord, SettledRecord, send};
use super::summary::{ProduceSummary, RecordOutcome, StopReason};
use crate::output::progress;
use crate::process::signals::Signals;
use indicatif::ProgressBar;
use seedlog_client::{ApiError, Error, Outcome};
use std::pin::pin;
use std::sync::atomic::Ordering;
use tokio::sync::mpsc;

/// How sending ended.
struct SendOutcome {
    /// Why the command stopped early, if it did.
    stop_reason: Option<StopReason>,
    /// Whether the whole input was sent.
    sent_all: bool,
}

/// Sends the input and counts the outcome of each record. Returns why the command stopped early, if it did.
pub async fn send_and_count(
    input: InputReader,
    sender: RecordSender,
    tracker: Option<&mut ResumeTracker>,
    mut signals: Signals,
    summary: &mut ProduceSummary,
) -> Option<StopReason> {
    let input_bytes = input.bytes;
    let is_one_record = sender.whole;
    let skipped = sender.skipped.clone();
    let bar = match input_bytes {
        Some(_) => progress::bar(input_bytes, "{bar:40} {bytes}/{total_bytes} {bytes_per_sec} {eta}"),
        None => progress::bar(None, "{spinner} {bytes} {bytes_per_sec}"),
    };

    let (sent, pending) = mpsc::unbounded_channel();
    let mut pending = PendingRecords::new(pending, tracker.is_some());
    let sending = send(input, sender, tracker, sent);
    let counting = count_outcomes(&mut pending, summary, &bar);
    let ended = until_first_failure(sending, counting, &mut signals).await;
    let SendOutcome { stop_reason, sent_all } = count_in_flight(ended, pending, &mut signals, summary, &bar).await;
    bar.finish_and_clear();

    summary.skipped = skipped.load(Ordering::Relaxed);
    // All lines may have been sent before the end of the input was read.
    summary.sent_all = sent_all || is_one_record || input_bytes == Some(summary.input_bytes);
    match stop_reason {
        // The node counts the key and the headers, too.
        Some(StopReason::Response(Error::Server(ApiError::RecordTooLarge { max, .. }))) if is_one_record => {
            Some(StopReason::TooLarge { max })
        }
        stop_reason => stop_reason,
    }
}

/// Counts the records that were still in flight when sending ended.
async fn count_in_flight(
    SendOutcome { mut stop_reason, mut sent_all }: SendOutcome,
    mut pending: PendingRecords,
    signals: &mut Signals,
    summary: &mut ProduceSummary,
    progress: &ProgressBar,
) -> SendOutcome {
    if matches!(stop_reason, Some(StopReason::Interrupted)) && pending.has_more() {
        eprintln!("stopping: waiting for in-flight records to be acknowledged (a second signal stops immediately)");
    }

    // With several partitions, acknowledged lines can follow refused ones, so each refused line must count.
    let refuses_the_rest = !summary.has_several_partitions
        && matches!(&stop_reason, Some(StopReason::Response(Error::Server(it))) if it.is_final_for_the_producer());
    loop {
        let settled = seedlog_runtime::select! {
            settled = pending.next() => settled,
            // A further signal: do not wait for responses that may take long.
            () = signals.next() => break,
        };
        let Some(SettledRecord { outcome, input_line }) = settled else { break };
        // When the log refuses this producer, the later lines count as not sent.
        if refuses_the_rest && matches!(&outcome, RecordOutcome::Failed(it) if it.outcome() == Outcome::NotWritten) {
            sent_all = false;
            continue;
        }
        if let Some(failed) = summary.count(outcome, input_line, progress) {
            stop_reason = stop_reason.or(Some(StopReason::Response(failed)));
        }
    }

    // Records remain here only if a signal ended the loop.
    for SentRecord { input_line, .. } in pending.rest() {
        summary.count_unknown(input_line);
    }
    SendOutcome { stop_reason, sent_all }
}

/// Sends records and counts their outcomes concurrently, until all are acknowledged, one fails, or a signal arrives.
async fn until_first_failure(
    sending: impl Future<Output = Result<(), StopReason>>,
    counting: impl Future<Output = Option<Error>>,
    signals: &mut Signals,
) -> SendOutcome {
    let mut counting = pin!(counting);
    // An early return drops `sending`, possibly during a read of stdin. Those lines are not sent, but the producer
    // still sends the lines that it has accepted.
    let sent = seedlog_runtime::select! {
        failed = &mut counting => return SendOutcome { stop_reason: failed.map(StopReason::Response), sent_all: false },
        () = signals.next() => return SendOutcome { stop_reason: Some(StopReason::Interrupted), sent_all: false },
        sent = sending => sent,
    };
    let sent_all = sent.is_ok();

    let failed = seedlog_runtime::select! {
        failed = counting => failed.map(StopReason::Response),
        () = signals.next() => Some(StopReason::Interrupted),
    };
    // A failed record precedes the line at which sending stopped, so the user must continue from that record.
    SendOutcome { stop_reason: failed.or(sent.err()), sent_all }
}

/// Counts the outcomes until a record fails or all records are in the log.
async fn count_outcomes(
    pending: &mut PendingRecords,
    summary: &mut ProduceSummary,
    progress: &ProgressBar,
) -> Option<Error> {
    while let Some(SettledRecord { outcome, input_line }) = pending.next().await {
        if let Some(failed) = summary.count(outcome, input_line, progress) {
            return Some(failed);
        }
    }
    None
}
