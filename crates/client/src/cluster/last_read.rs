//! Notices that a tail would continue in another history of its partition.
//!
//! If a data directory goes back to an earlier copy, the cluster keeps its id and gives the same offsets, and even the
//! same terms, to other records.

use crate::client::{Client, Fetch, Start};
use crate::error::Error;
use seedlog_api::v1::{ConsumeResponse, Record, StoredBatch};
use seedlog_api::{ApiError, fingerprint};
use std::time::Duration;

/// Identifies the last record that a tail has read, or the one before its start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LastRead {
    pub offset: u64,
    /// The term and the fingerprint. `None` if the record was trimmed before the tail began.
    pub content: Option<(u64, u32)>,
    /// These fields are those of the answer with the record: see `ConsumeResponse` in `log.proto`. 0: unknown.
    pub run_id: u64,
    pub entry_index: u64,
}

impl LastRead {
    pub fn of(record: &Record) -> LastRead {
        let Record { offset, term, .. } = *record;
        LastRead { offset, content: Some((term, fingerprint(record))), run_id: 0, entry_index: 0 }
    }

    /// The record at `offset`, with which the answer ends. `None` if its batch does not decode, which the reader reports.
    pub fn in_answer(answer: &ConsumeResponse, offset: u64) -> Option<LastRead> {
        let last = match answer.batches.last() {
            Some(batch) => {
                let skip = offset.checked_sub(batch.first_offset)?.try_into().ok()?;
                LastRead::of(StoredBatch { skip, ..batch.clone() }.decode_records().ok()?.first()?)
            }
            None => LastRead::of(answer.records.last()?),
        };
        Some(LastRead { run_id: answer.run_id, entry_index: answer.entry_index, ..last })
    }

    /// Checks `last`, or else finds the record before `start`. Returns the record for the next check, which is `None`
    /// if there is none or if it cannot be read, and the run id of the node if the node has sent a record.
    ///
    /// # Errors
    /// As [`LastRead::check`], and if [another try may read the record](may_be_read_later).
    pub async fn check_or_find(
        last: Option<LastRead>,
        start: Start,
        client: &Client,
    ) -> Result<(Option<LastRead>, Option<u64>), Error> {
        if let Some(last) = last {
            return Ok((Some(last), last.check(client).await?));
        }
        let Some(offset) = start.offset().and_then(|start| start.checked_sub(1)) else { return Ok((None, None)) };
        match LastRead::at(offset, client).await {
            Ok(found) => Ok((Some(found), Some(found.run_id))),
            Err(error) if may_be_read_later(&error) => Err(error),
            Err(error) => {
                let is_trimmed = error.out_of_range().is_some_and(|kept| offset < kept.start);
                Ok((is_trimmed.then_some(LastRead { offset, content: None, run_id: 0, entry_index: 0 }), None))
            }
        }
    }

    async fn at(offset: u64, client: &Client) -> Result<LastRead, Error> {
        let fetch = Fetch { start: Start::Offset(offset), records_max: 1, bytes_max: 0, wait: Duration::ZERO };
        let answer = client.fetched(fetch, false).await?;
        LastRead::in_answer(&answer, offset).ok_or(Error::BadResponse { what: "a response without a record" })
    }

    /// Reads the record again, and returns the run id of the node. A trimmed record cannot be compared, and passes
    /// without a run id.
    ///
    /// # Errors
    /// [`Error::OtherHistory`] if the node has another record there or a record that was trimmed, or if the partition
    /// ends earlier.
    pub async fn check(self, client: &Client) -> Result<Option<u64>, Error> {
        let is_trimmed = match LastRead::at(self.offset, client).await {
            Ok(found) if found.content == self.content => return Ok(Some(found.run_id)),
            Ok(_) if self.content.is_some() => false,
            // The node may not have applied the trim yet. A read past the end makes it catch up with the leader.
            Ok(_) => match client.consume(u64::MAX).await {
                Ok(_) => return Err(Error::BadResponse { what: "a record past the end" }),
                Err(error) => self.offset < error.out_of_range().ok_or(error)?.start,
            },
            Err(error) => match error.out_of_range().ok_or(error)? {
                kept if kept.contains(&self.offset) => {
                    return Err(Error::BadResponse { what: "no record at a valid offset" });
                }
                kept => self.offset < kept.start,
            },
        };
        if is_trimmed { Ok(None) } else { Err(Error::OtherHistory { offset: self.offset }) }
    }
}

/// Whether a client that only compares a record must try again after this error. A damaged record may never come back,
/// and the client continues without it.
pub(super) fn may_be_read_later(error: &Error) -> bool {
    error.is_transient() && !matches!(error, Error::Server(ApiError::BeingRepaired { .. } | ApiError::Internal { .. }))
}
