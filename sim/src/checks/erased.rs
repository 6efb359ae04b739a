//! After an erasure, and by its deadline, no file has a record that was deleted before it.
//!
//! The reference model says which entries hold such records, and the names of the files say which entries a disk has.

use crate::model::Model;
use seedlog_state::topics::PartitionId;
use std::path::PathBuf;

/// What had been deleted at some moment.
pub struct DeletedRecords {
    /// By partition and offset.
    pub records: Vec<(PartitionId, u64)>,
    /// The index of the last batch that the state machine had refused.
    pub refused_index: Option<u64>,
}

/// The newest entry that holds deleted records.
#[derive(Debug)]
pub struct LastCopy {
    index: u64,
    what: String,
}

impl DeletedRecords {
    /// A relocation that was under way can still copy a record after its deletion, so this uses the current model.
    pub fn last_copy(&self, model: &Model) -> Option<LastCopy> {
        let copy = |&(id, offset): &(PartitionId, u64)| {
            let partition = model.partition_by_id(id);
            let copy = (partition.records[&offset].stored_index, offset, &partition.name);
            (!partition.is_in_partly_trimmed_frame(offset)).then_some(copy)
        };
        let record = self.records.iter().filter_map(copy).max();
        let record = record
            .map(|(index, offset, name)| LastCopy { index, what: format!("the deleted offset {offset} of {name}") });
        let refused = self.refused_index.map(|index| LastCopy { index, what: "a refused batch".to_owned() });
        record.into_iter().chain(refused).max_by_key(|copy| copy.index)
    }
}

/// `paths` are the files of one node.
pub fn check(paths: &[PathBuf], LastCopy { index, what }: &LastCopy) -> Result<(), String> {
    let first_index = |path: &PathBuf| path.file_name()?.to_str()?.split_once(".store")?.0.parse::<u64>().ok();
    match paths.iter().find(|path| first_index(path).is_some_and(|first_index| first_index <= *index)) {
        Some(path) => Err(format!("still has {}, although entry {index} has {what}", path.display())),
        None => Ok(()),
    }
}

/// After the compaction that precedes an erasure, only the `spared` topics may have any of `values`.
pub fn check_values_are_gone(model: &Model, values: &[(PartitionId, u64)], spared: &[String]) -> Result<(), String> {
    let remaining = model.values_of_deleted_keys();
    let is_unreported = |value: &&(PartitionId, u64)| {
        remaining.contains(value) && !spared.contains(&model.partition_by_id(value.0).topic)
    };
    values.iter().find(is_unreported).map_or(Ok(()), |(id, offset)| {
        let name = &model.partition_by_id(*id).name;
        Err(format!("the deleted keys are reported as compacted, but offset {offset} of {name} has the value of one"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn canary_a_segment_that_begins_with_the_last_copy() {
        let paths = ["/data/raft/0/vote", "/data/raft/0/00000000000000000012.store"].map(PathBuf::from);
        let copy = |index| LastCopy { index, what: String::new() };
        assert!(check(&paths, &copy(11)).is_ok());
        assert!(check(&paths, &copy(12)).is_err());
    }
}
