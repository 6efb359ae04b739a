//! The records by which a member notices another history. There, its offsets would skip other records, so the member
//! neither commits nor takes partitions.

use crate::client::Client;
use crate::cluster::LastRead;
use crate::error::Error;
use std::collections::BTreeMap;

/// For each run of a node, the newest record that the member has seen there, and its partition. A history with this
/// record has all earlier records of that run. A newer record of another run proves nothing about them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Seen(BTreeMap<u64, (u32, LastRead)>);

impl Seen {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn note(&mut self, partition: u32, record: LastRead) {
        if self.0.get(&record.run_id).is_none_or(|(_, newest)| newest.entry_index <= record.entry_index) {
            self.0.insert(record.run_id, (partition, record));
        }
    }

    /// [`LastRead::check`] of each record. `client` addresses the topic.
    pub async fn check(&self, client: &Client) -> Result<(), Error> {
        for (partition, record) in self.0.values() {
            record.check(&client.partition(*partition)).await?;
        }
        Ok(())
    }

    /// One history has all records of `checked`, so the newest of them stands for the others from now on.
    pub fn note_checked(&mut self, checked: &Seen) {
        let newest = checked.0.values().max_by_key(|(_, record)| record.entry_index);
        self.0.retain(|run_id, seen| checked.0.get(run_id) != Some(seen) || newest == Some(seen));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_of_another_run_replaces_an_older_one_only_after_a_check_of_both() {
        let record = |run_id, entry_index| LastRead { offset: 0, content: None, entry_index, run_id };
        let indexes = |seen: &Seen| seen.0.values().map(|(_, record)| record.entry_index).collect::<Vec<_>>();
        let mut seen = Seen::default();
        [(1, 10), (1, 30), (1, 20), (2, 40), (3, 5)]
            .into_iter()
            .for_each(|(run, index)| seen.note(0, record(run, index)));
        assert_eq!(indexes(&seen), [30, 40, 5]);
        let checked = seen.clone();
        seen.note(0, record(3, 6));
        seen.note_checked(&checked);
        assert_eq!(indexes(&seen), [40, 6]);
    }
}
