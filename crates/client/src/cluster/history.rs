//! Keeps the consecutive reads of one partition in one history.
//!
//! A connection can break and open again between any two calls, without an error. So a comparison before a read does
//! not cover the read. But a history changes only with a start of the node, and each answer has the node's run id. A
//! reader takes records only from runs that had begun before a successful comparison ended.

use super::last_read::LastRead;
use crate::client::{Client, Fetch, Start};
use crate::error::Error;
use crate::tail::end_of;
use seedlog_api::v1::StoredBatch;
use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard};

/// A forgotten run costs one comparison.
const RUNS_MAX: usize = 32;

/// The ids of the latest runs that a reader has met.
#[derive(Debug, Default)]
pub(super) struct Runs(VecDeque<u64>);

impl Runs {
    pub fn contains(&self, run_id: u64) -> bool {
        self.0.contains(&run_id)
    }

    pub fn add(&mut self, run_id: u64) {
        if !self.contains(run_id) {
            self.0.truncate(RUNS_MAX - 1);
            self.0.push_front(run_id);
        }
    }
}

/// The history of a reader that makes one call for each read, and one read at a time.
#[derive(Default)]
pub(crate) struct History(Mutex<Known>);

#[derive(Default)]
struct Known {
    /// The last record that was read, or the one before the first read.
    last: Option<LastRead>,
    runs: Runs,
    /// False before the first read, and after a read that failed or was dropped.
    is_answered: bool,
}

impl History {
    /// The history that has the record `last`.
    pub fn with(last: Option<LastRead>) -> History {
        History(Mutex::new(Known { last, ..Known::default() }))
    }

    pub fn last(&self) -> Option<LastRead> {
        self.known().last
    }

    /// As [`Client::fetch_batches`]. Returns also the offset after the batches.
    ///
    /// # Errors
    /// [`Error::OtherHistory`] if the node lacks the last record that was read, and those of a read.
    pub async fn fetch(&self, client: &Client, fetch: Fetch) -> Result<(Vec<StoredBatch>, u64), Error> {
        // A read may wait long for a record, and the reader should learn of another history at once.
        let was_answered = std::mem::take(&mut self.known().is_answered);
        if !was_answered || self.last().is_none() {
            self.compare(client, fetch.start).await?;
        }
        let answer = match client.fetched(fetch, true).await {
            Ok(answer) => answer,
            Err(error) => {
                let Some(kept) = error.out_of_range() else { return Err(error) };
                let is_idle = !fetch.wait.is_zero() && fetch.start.offset() == Some(kept.end);
                if was_answered && !is_idle {
                    self.compare(client, fetch.start).await?;
                }
                self.known().is_answered = true;
                return Err(error);
            }
        };
        if let Some(last) = self.last().filter(|_| !self.known().runs.contains(answer.run_id)) {
            last.check(client).await?;
        }
        let end = end_of(&answer.batches, fetch.start.offset())?;
        let last = LastRead::in_answer(&answer, end - 1);
        let mut known = self.known();
        known.runs.add(answer.run_id);
        known.last = last;
        known.is_answered = true;
        Ok((answer.batches, end))
    }

    async fn compare(&self, client: &Client, start: Start) -> Result<(), Error> {
        let (last, run_id) = LastRead::check_or_find(self.last(), start, client).await?;
        let mut known = self.known();
        known.last = last;
        run_id.into_iter().for_each(|run_id| known.runs.add(run_id));
        Ok(())
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.0.lock().expect("no holder panics")
    }
}
