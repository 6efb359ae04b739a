//! The building blocks of a consistent read. [`Node::linearize`] waits until the applied state is up to date,
//! [`Node::wait_until_durable`] until the entries are on this node's disk, and [`Node::read_log`] reads them.
//! [`Node::read_durable`] reads first, and waits only if it must.

use crate::error::ReadError;
use crate::leader::{AttemptError, KnownLeader, leader_hint};
use crate::node::Node;
use crate::peer::status_reason;
use crate::stop::StopReason;
use crate::storage::applied::AppliedSummary;
use crate::types::LogId;
use openraft::ReadPolicy;
use openraft::errors::{LinearizableReadError, RaftError};
use seedlog_log::{self as log, Reader};
use seedlog_runtime::{clock, select};
use seedlog_state::entry::EntryId;

impl Node {
    /// Returns the reader of the entries on the disk. Its reads block, so use [`Node::read_log`] to serve clients.
    pub fn log_reader(&self) -> &Reader {
        self.log_store().reader()
    }

    /// Reads the log. If the read meets damage, waits for the live repair for up to `leader_wait_max`, and reads again.
    ///
    /// # Errors
    /// If the read fails, the damage is not repaired in time, or the node stops.
    pub async fn read_log<T, F>(&self, read: F) -> Result<T, ReadError>
    where
        T: Send + 'static,
        F: Fn(&Reader) -> Result<T, log::ReadError> + Clone + Send + 'static,
    {
        let deadline = clock::now() + self.config().leader_wait_max;
        let mut repairs = 0;
        loop {
            let reader = self.log_reader().clone();
            let read = read.clone();
            let error = match self.read_disk(move || read(&reader)).await {
                Ok(found) => return Ok(found),
                Err(error) => error,
            };

            if error.damaged_index().is_none() {
                return Err(error.into());
            }
            select! {
                reason = self.stopped() => return Err(ReadError::Stopped(reason)),
                repaired = self.log_store().wait_for_repair(&error, &mut repairs) => if repaired.is_err() {
                    return Err(error.into());
                },
                () = clock::sleep_until(deadline) => return Err(ReadError::BeingRepaired(error)),
            }
        }
    }

    /// As [`Node::read_log`], for a read of applied entries up to `last` that this node's disk may not have yet.
    ///
    /// `read` gets the index of the first entry that it must not read, or `u64::MAX` if the disk has all of them. As
    /// long as it returns a result that `is_empty`, it runs again after the next entry has become durable.
    ///
    /// # Errors
    /// As [`Node::read_log`] and [`Node::wait_until_durable`].
    pub async fn read_durable<T, F>(
        &self,
        last: Option<EntryId>,
        read: F,
        is_empty: impl Fn(&T) -> bool,
    ) -> Result<T, ReadError>
    where
        T: Send + 'static,
        F: Fn(&Reader, u64) -> Result<T, log::ReadError> + Clone + Send + 'static,
    {
        loop {
            let durable_end = self.log_store().shared().durable_end();
            let is_complete = last.is_none_or(|last| last.index < durable_end);
            let end_index = if is_complete { u64::MAX } else { durable_end };

            let read = read.clone();
            let found = self.read_log(move |reader| read(reader, end_index)).await?;
            if is_complete || !is_empty(&found) {
                return Ok(found);
            }
            self.wait_for_durable_index(durable_end).await?;
        }
    }

    /// If `error` is damage, waits for its repair for up to `leader_wait_max`. The repair logs why it fails.
    pub async fn wait_for_repair(&self, error: &log::ReadError) {
        if error.damaged_index().is_some() {
            let _ =
                clock::timeout(self.config().leader_wait_max, self.log_store().wait_for_repair(error, &mut 0)).await;
        }
    }

    /// Returns when this node's disk has all entries up to `last`. An entry can be committed and applied before that,
    /// if a majority of other nodes has synced it.
    ///
    /// # Errors
    /// If the disk needs longer than `leader_wait_max`, or the node stops.
    pub async fn wait_until_durable(&self, last: Option<EntryId>) -> Result<(), ReadError> {
        let Some(last) = last else { return Ok(()) };
        self.wait_for_durable_index(last.index).await
    }

    async fn wait_for_durable_index(&self, index: u64) -> Result<(), ReadError> {
        select! {
            () = self.log_store().wait_until_durable(index) => Ok(()),
            reason = self.stopped() => Err(ReadError::Stopped(reason)),
            () = clock::sleep(self.config().leader_wait_max) => {
                let reason = format!("this node's disk did not finish writing entry {index} in time");
                Err(ReadError::NoQuorum { reason })
            }
        }
    }

    /// Waits until this node has applied all entries that were committed before this call, using Raft's ReadIndex
    /// protocol. A subsequent read of the state is linearizable.
    ///
    /// # Errors
    /// If no leader confirms the read or this node does not catch up within `leader_wait_max`, or if the node stops.
    pub async fn linearize(&self) -> Result<AppliedSummary, ReadError> {
        let deadline = clock::now() + self.config().leader_wait_max;
        let index = self.read_index(deadline).await?;

        select! {
            applied = self.progress().wait_for(|applied| applied.last.is_some_and(|last| last.index >= index)) => {
                Ok(applied)
            }
            reason = self.stopped() => Err(ReadError::Stopped(reason)),
            // From then on, this node receives no entries.
            () = self.clone().peer_streams_ended() => Err(ReadError::Stopped(StopReason::Shutdown)),
            () = clock::sleep_until(deadline) => {
                Err(ReadError::NoQuorum { reason: format!("this node did not receive entry {index} in time") })
            }
        }
    }

    /// Asks the leader which index a read must wait for. Retries until `deadline`, also across leader changes.
    async fn read_index(&self, deadline: clock::Instant) -> Result<u64, ReadError> {
        let check_running = || self.stop_reason().map_or(Ok(()), |reason| Err(ReadError::Stopped(reason)));
        check_running()?;
        self.call_leader(deadline, |known_leader| async move {
            let read = match &known_leader {
                KnownLeader::ThisNode => self.confirm_leadership().await,
                KnownLeader::OtherNode(leader) => {
                    let read = self.peers().read_index(leader).await;
                    read.map_err(|status| ReadError::NoQuorum { reason: status_reason(&status) })
                }
                KnownLeader::Unknown => Err(ReadError::NotLeader { leader: None }),
            };
            match read {
                Ok(read) => Ok(read.index),
                Err(error @ (ReadError::NotLeader { .. } | ReadError::NoQuorum { .. })) => {
                    check_running().map_err(AttemptError::Final)?;
                    Err(AttemptError::Retriable(error))
                }
                Err(error) => Err(AttemptError::Final(error)),
            }
        })
        .await
    }

    /// Confirms with a majority of the voters that this node still leads, and returns the entry that must be applied
    /// before a read. A lease would not be safe, because clocks drift.
    ///
    /// # Errors
    /// If this node does not lead, no majority responds in time, or the node stops.
    pub async fn confirm_leadership(&self) -> Result<LogId, ReadError> {
        let timeout = self.config().peer_timeout();
        let read = select! {
            reason = self.stopped() => return Err(ReadError::Stopped(reason)),
            read = clock::timeout(timeout, self.raft().get_read_log_id(ReadPolicy::ReadIndex)) => read,
        };
        match read {
            Ok(Ok((read, _))) => Ok(*read.log_id()),
            Ok(Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward)))) => {
                Err(ReadError::NotLeader { leader: leader_hint(forward) })
            }
            Ok(Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(missing)))) => {
                Err(ReadError::NoQuorum { reason: missing.to_string() })
            }
            Ok(Err(RaftError::Fatal(fatal))) => Err(ReadError::Stopped(self.stopped_by(&fatal))),
            Err(late) => Err(ReadError::NoQuorum { reason: late.to_string() }),
        }
    }
}
