//! The records by which a member notices another history. There, its offsets would skip other records, so the member
//! neither commits nor takes partitions.

use crate::client::Client;
use crate::cluster::LastRead;
use crate::error::Error;
use std::collections::BTreeMap;

/// For each run of a node, the newest record that the member has seen there in each partition. A history with such a
/// record has all earlier records of that run. A newer record of another run proves nothing about them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Seen(BTreeMap<u64, BTreeMap<u32, LastRead>>);

impl Seen {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn note(&mut self, partition: u32, record: LastRead) {
        let newest = self.0.entry(record.run_id).or_default().entry(partition).or_insert(record);
        if newest.entry_index <= record.entry_index {
            *newest = record;
        }
    }

    /// [`LastRead::check`] of the newest record of each run that is not trimmed. `client` addresses the topic.
    pub async fn check(&self, client: &Client) -> Result<(), Error> {
        for records in self.0.values() {
            let mut records = Vec::from_iter(records);
            records.sort_by_key(|(_, record)| record.entry_index);
            while let Some((partition, newest)) = records.pop()
                && newest.check(&client.partition(*partition)).await?.is_none()
                && !records.is_empty()
            {
                // Retention may have emptied thousands of partitions, and one call finds them all.
                let kept = client.info().await?.partitions;
                records.retain(|(number, record)| {
                    kept.get(**number as usize).is_none_or(|kept| kept.first_offset <= record.offset)
                });
            }
        }
        Ok(())
    }

    /// One history has all records of `checked`, so they count for the run of the newest of them from now on.
    pub fn note_checked(&mut self, checked: &Seen) {
        let newest = checked.0.values().flat_map(BTreeMap::values).max_by_key(|record| record.entry_index);
        let Some(&LastRead { run_id, .. }) = newest else { return };
        let unchanged = Vec::from_iter(self.0.extract_if(.., |run_id, records| checked.0.get(run_id) == Some(records)));
        for (partition, record) in unchanged.into_iter().flat_map(|(_, records)| records) {
            self.note(partition, LastRead { run_id, ..record });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_of_another_run_replaces_an_older_one_only_after_a_check_of_both() {
        let record = |run_id, entry_index| LastRead { offset: 0, content: None, entry_index, run_id };
        let indexes = |seen: &Seen| seen.0.values().map(|records| records[&0].entry_index).collect::<Vec<_>>();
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
