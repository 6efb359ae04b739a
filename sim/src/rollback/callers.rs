//! Callers that use gRPC without the client library, and choose the node and the bookmark of each request.

use super::{CALLER, PARTITIONS, RollbackContext, TOPIC};
use crate::checks::rollback::RollbackFate;
use crate::machine::address;
use madsim::time::sleep;
use rand::RngExt as _;
use seedlog_api::ApiError;
use seedlog_api::v1::log_client::LogClient;
use seedlog_api::v1::{Bookmark, ConsumeRequest, ProduceRequest, Record};
use seedlog_client::Error;
use seedlog_runtime::rpc::channel;
use seedlog_runtime::{clock, rng};
use std::time::Duration;
use tonic::Status;

const RETRY_AFTER: Duration = Duration::from_millis(20);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The audit takes this many bookmarks on each side of the copy, and at each end of a term.
const AUDITED_AT_A_BORDER: usize = 3;

/// Writes without bookmarks, so that both histories grow. During an election, a request waits at the node, and
/// competes with the new leader's `NewRun`.
pub async fn write(context: RollbackContext, node: u32) {
    let mut rng = rng("writer");
    loop {
        // Partition 0 loses nothing. So a topic tail retries this read, while its other reads return lost records.
        let fate = context.notes().truth.fate_now();
        let first_partition = u32::from(fate == RollbackFate::Lost);
        let writing = produce(node, rng.random_range(first_partition..PARTITIONS), Vec::new());
        let Ok(Ok(bookmark)) = clock::timeout(RESPONSE_TIMEOUT, writing).await else {
            sleep(RETRY_AFTER).await;
            continue;
        };
        let Some(bookmark) = bookmark else {
            return context.fail(format!("node {node} acknowledged a record without a bookmark"));
        };

        // Terms and indexes repeat, so only the run id tells a new change from a lost one.
        let has_old_run = context.notes().truth.old_bookmarks.iter().any(|old| old.run_id == bookmark.run_id);
        if fate == RollbackFate::New && has_old_run {
            context.fail(format!("node {node} acknowledged a new record with the old run's bookmark {bookmark}"));
        }

        let pause_ms = rng.random_range(0..80 * context.plan.nodes);
        sleep(Duration::from_millis(pause_ms.into())).await;
    }
}

/// Sends the bookmark of a new record to a node that cannot have it yet. The message observer fails the run if the node
/// reports the bookmark as lost.
pub async fn ask_lagging_node(context: RollbackContext, leader: u32, lagging: u32) {
    let asking = async {
        let bookmark = produce(leader, 0, Vec::new()).await?;
        consume(lagging, bookmark.into_iter().collect()).await
    };
    if let Ok(Ok(())) = clock::timeout(Duration::from_millis(250), asking).await {
        context.fail(format!("node {lagging} is cut off, and accepted a bookmark that it cannot have"));
    }
}

/// Sends bookmarks of the old history. The nodes must refuse the lost ones.
pub async fn audit(context: RollbackContext) {
    let mut rng = rng("audit");
    for bookmark in bookmarks_at_borders(&context) {
        let node = rng.random_range(1..=context.plan.nodes);
        let response = if rng.random_bool(0.3) {
            produce(node, 0, vec![bookmark]).await.map(drop)
        } else {
            consume(node, vec![bookmark]).await
        };

        let fate = context.notes().truth.fate_of_bookmark(bookmark);
        let response = response.map_err(Error::from);
        context.world.event(format!("client {CALLER} is told {response:?} by node {node} for {bookmark} ({fate:?})"));
        match response {
            Ok(()) if fate == RollbackFate::Lost => {
                context.fail(format!("node {node} accepted the lost bookmark {bookmark} from client {CALLER}"));
            }
            Ok(()) => {}
            Err(error) if error.is_other_history() => context.world.count("lost_bookmark_refused"),
            Err(error) if error.is_transient() => {}
            Err(error) => context.fail(format!("node {node} responded to the bookmark {bookmark} with: {error}")),
        }
    }
}

fn bookmarks_at_borders(context: &RollbackContext) -> Vec<Bookmark> {
    let truth = &context.notes().truth;
    let are_alike =
        |a: &Bookmark, b: &Bookmark| a.term == b.term && truth.fate_of_bookmark(*a) == truth.fate_of_bookmark(*b);

    let mut chosen = Vec::new();
    for alike in truth.old_bookmarks.chunk_by(are_alike) {
        let (first, rest) = alike.split_at(alike.len().min(AUDITED_AT_A_BORDER));
        chosen.extend(first);
        chosen.extend(rest.iter().rev().take(AUDITED_AT_A_BORDER));
    }
    chosen
}

async fn produce(node: u32, partition: u32, bookmarks: Vec<Bookmark>) -> Result<Option<Bookmark>, Status> {
    let mut log = LogClient::new(channel(&address(0, node)).expect("an address"));
    let request = ProduceRequest {
        topic: TOPIC.to_owned(),
        partition: Some(partition),
        record: Some(Record::default()),
        bookmarks,
        ..ProduceRequest::default()
    };
    Ok(log.produce(request).await?.into_inner().bookmark)
}

/// Succeeds if the node accepts the bookmarks, even if it has no record.
async fn consume(node: u32, bookmarks: Vec<Bookmark>) -> Result<(), Status> {
    let mut log = LogClient::new(channel(&address(0, node)).expect("an address"));
    let request =
        ConsumeRequest { topic: TOPIC.to_owned(), partition: Some(0), bookmarks, ..ConsumeRequest::default() };
    match log.consume(request).await {
        Err(status) if !matches!(ApiError::from_status(&status), Some(ApiError::OffsetOutOfRange { .. })) => {
            Err(status)
        }
        _ => Ok(()),
    }
}
