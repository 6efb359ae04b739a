//! Reserves what an entry needs before it is proposed: memory, a share of the backlog, and on the leader disk space.

use super::admission::EntryDraft;
use super::backlog::BacklogPermit;
use super::{ENTRY_OVERHEAD_BYTES, FREEING_BYTES_MAX};
use crate::error::ProposeError;
use crate::node::Node;
use crate::peer::budget::payload_bytes_max;
use crate::storage::disk_space::{DiskFullError, DiskReservation};
use crate::storage::reserve::WritePurpose;
use seedlog_api::raft_v1::NoSpace;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::{FairPermit, select};

/// What an entry holds before it is proposed or forwarded.
pub(super) struct AdmissionPermits {
    /// `None` if the entry bypasses the backlog.
    pub backlog_permit: Option<BacklogPermit>,
    pub memory: FairPermit,
}

impl Node {
    /// Reserves the memory of an entry and its share of the backlog, before the entry is proposed or forwarded.
    pub(super) async fn admit(&self, draft: &EntryDraft) -> Result<AdmissionPermits, ProposeError> {
        let deadline = clock::now() + self.config().leader_wait_max;
        let memory = self.reserve_memory(draft).await?;

        // A command that frees disk space does not wait behind records. Nor does an entry that full disks will refuse.
        let counts_as_records = draft.requirements().purpose == Some(WritePurpose::Records);
        if !counts_as_records || self.monitor().blocked_by_full_disks().is_some() {
            return Ok(AdmissionPermits { memory, backlog_permit: None });
        }

        let backlog_permit = self.enter_backlog(&draft.payload, deadline).await?;
        Ok(AdmissionPermits { memory, backlog_permit: Some(backlog_permit) })
    }

    async fn reserve_memory(&self, draft: &EntryDraft) -> Result<FairPermit, ProposeError> {
        self.check_level(draft.requirements().level)?;

        // The other nodes could never get a larger entry.
        let bytes = draft.payload.len();
        let max = payload_bytes_max();
        if bytes > max {
            return Err(ProposeError::TooLarge { bytes, max });
        }

        let proposer = &self.group.proposer;
        let (pool, pool_bytes) = if draft.requirements().is_small() {
            (&proposer.freeing, FREEING_BYTES_MAX)
        } else {
            (&proposer.in_flight, self.config().in_flight_bytes_max)
        };

        let timeout = self.config().leader_wait_max;
        let acquired = select! {
            () = proposer.closed() => return Err(ProposeError::Stopped(self.stop_reason_or_shutdown())),
            acquired = clock::timeout(timeout, pool.acquire(&self.owner, bytes + ENTRY_OVERHEAD_BYTES)) => acquired,
        };
        acquired.map_err(|_late| {
            let reason =
                format!("the memory for pending requests ({pool_bytes} bytes) has been exhausted for {timeout:?}");
            ProposeError::Busy { reason }
        })
    }

    async fn enter_backlog(&self, payload: &[u8], deadline: Instant) -> Result<BacklogPermit, ProposeError> {
        let backlog = &self.group.proposer.backlog;
        let bytes = payload.len() + ENTRY_OVERHEAD_BYTES;
        match clock::timeout(deadline - clock::now(), backlog.enter(&self.owner, bytes)).await {
            Ok(backlog_permit) => Ok(backlog_permit),
            Err(_) if self.monitor().is_ready() => Err(ProposeError::Busy {
                reason: format!(
                    "this node is waiting for the disks or the network to commit {} bytes",
                    backlog.bytes()
                ),
            }),
            Err(_) => Err(ProposeError::NotLeader { leader: None }),
        }
    }

    /// Returns the purpose for which disk space is reserved. The end of a transaction may use the reserve only while
    /// that transaction is open, because a client can repeat the command indefinitely.
    pub(super) fn disk_purpose(&self, draft: &EntryDraft) -> Option<WritePurpose> {
        let is_open = |name| self.applied().state.transactions.get(name).is_some_and(|it| it.open().is_some());
        match draft.transactional_id() {
            Some(name) if !is_open(name) => Some(WritePurpose::Records),
            _ => draft.requirements().purpose,
        }
    }

    /// Reserves space on this leader's disk, if the followers that it needs have space, too.
    pub(super) async fn reserve_disk(
        &self,
        purpose: WritePurpose,
        bytes: u64,
    ) -> Result<DiskReservation, ProposeError> {
        if let Some(NoSpace { wanted_bytes, free_bytes, reserve_bytes, .. }) = self.monitor().blocked_by_full_disks() {
            match purpose {
                // The records could not be committed, and a trim would wait behind them.
                WritePurpose::Records => {
                    return Err(ProposeError::DiskFull { wanted_bytes, free_bytes, reserve_bytes });
                }
                WritePurpose::TopicChange | WritePurpose::Trim
                    if purpose.room_bytes(free_bytes, reserve_bytes) <= bytes =>
                {
                    let reserve_bytes = purpose.kept_bytes(reserve_bytes);
                    return Err(ProposeError::DiskFull { wanted_bytes: bytes, free_bytes, reserve_bytes });
                }
                // The relocation has chosen its size by the followers' room.
                _ => {}
            }
        }
        match self.disk_space().reserve(purpose, bytes).await {
            Ok(reservation) => Ok(reservation),
            Err(DiskFullError { wanted_bytes, free_bytes, reserve_bytes }) => {
                if purpose == WritePurpose::Records {
                    self.group.proposer.disk_full_refusals.send_modify(|count| *count += 1);
                }
                Err(ProposeError::DiskFull { wanted_bytes, free_bytes, reserve_bytes })
            }
        }
    }
}
