//! Works around a librdkafka bug that leaves a transactional producer waiting for a dead group coordinator.
//!
//! After AddOffsetsToTxn, librdkafka sends its offsets to the coordinator that it has cached. If the metadata no longer
//! lists this node, versions from 2.10 on wait without a timeout until any other connection opens or closes
//! (librdkafka issues 5456 and 5511). This happens after a leader change, which moves all coordinators, and after the
//! client has lost its connection to a single node. So the node closes a connection whose announced offsets do not
//! arrive. The client reconnects, and its transaction continues.

use crate::service::Service;
use seedlog_kafka::messages::AddOffsetsToTxnRequest;
use seedlog_runtime::clock;
use std::future::pending;
use std::time::Duration;

const WAIT_MAX: Duration = Duration::from_secs(3);

/// The offsets that a producer has announced with AddOffsetsToTxn, and should send next with TxnOffsetCommit.
pub struct AwaitedOffsets {
    transactional_id: String,
    group: String,
}

impl AwaitedOffsets {
    pub fn of(request: &AddOffsetsToTxnRequest) -> AwaitedOffsets {
        AwaitedOffsets { transactional_id: request.transactional_id.clone(), group: request.group.clone() }
    }

    /// Returns if the announced offsets are still missing after [`WAIT_MAX`], in which case the connection must be
    /// closed. Otherwise it never returns.
    pub async fn wait_until_overdue(awaited: Option<&AwaitedOffsets>, service: &Service) {
        if let Some(awaited) = awaited {
            clock::sleep(WAIT_MAX).await;
            if awaited.are_missing(service) {
                return;
            }
        }
        pending().await
    }

    fn are_missing(&self, service: &Service) -> bool {
        let transactions = service.monitor().state().transactions;
        let open = transactions.get(&self.transactional_id).and_then(|it| it.open());
        open.is_none_or(|open| !open.groups.contains(&self.group))
    }
}
