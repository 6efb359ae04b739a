//! Counts the outcome of each record while the input is sent, and stops at the first failure or signal.

use super::input::InputReader;
use super::resume::ResumeTracker;
use super::send::{PendingRecords, RecordSender, SentRecord, send};
use super::summary::{ProduceSummary, StopReason};
use crate::process::signals::Signals;
use indicatif::ProgressBar;
use seedlog_client::{Error, Outcome};
use std::pin::pin;
use tokio::sync::mpsc;

/// How sending ended.
pub struct SendOutcome {
    /// Why the command stopped early, if it did.
    pub stop_reason: Option<StopReason>,
    /// Whether the whole input was sent.
    pub sent_all: bool,
}

/// Sends the input and counts the outcome of each record.
pub async fn send_and_count(
    input: InputReader,
    sender: RecordSender,
    tracker: Option<&mut ResumeTracker>,
    mut signals: Signals,
    summary: &mut ProduceSummary,
    progress: &ProgressBar,
) -> SendOutcome {
    let (sent, pending) = mpsc::unbounded_channel();
    let mut pending = PendingRecords::new(pending, tracker.is_some());
    let sending = send(input, sender, tracker, sent);
    let counting = count_outcomes(&mut pending, summary, progress);
    let SendOutcome { mut stop_reason, mut sent_all } = until_first_failure(sending, counting, &mut signals).await;

    if matches!(stop_reason, Some(StopReason::Interrupted)) && pending.has_more() {
        eprintln!("stopping: waiting for in-flight records to be acknowledged (a second signal stops immediately)");
    }

    // With several partitions, acknowledged lines can follow refused ones, so each refused line must count.
    let refuses_the_rest = !summary.has_several_partitions
        && matches!(&stop_reason, Some(StopReason::Response(Error::Server(refused))) if refused.is_final_for_the_producer());
    loop {
        let outcome = seedlog_runtime::select! {
            outcome = pending.next() => outcome,
            // A further signal: do not wait for responses that may take long.
            () = signals.next() => break,
        };
        let Some((outcome, input_line)) = outcome else { break };
        // When the log refuses this producer, the later lines count as not sent.
        if refuses_the_rest && outcome.as_ref().is_err_and(|error| error.outcome() == Outcome::NotWritten) {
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
    while let Some((outcome, input_line)) = pending.next().await {
        if let Some(failed) = summary.count(outcome, input_line, progress) {
            return Some(failed);
        }
    }
    None
}
