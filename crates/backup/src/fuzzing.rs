//! Feeds arbitrary manifests to everything that reads a backup. The fuzz target `manifest` and the tests call it.

use crate::chunk::ChunkBuilder;
use crate::manifest::{FinishedBackup, MAGIC, Manifest};
use crate::{RestorePoint, Target, plan, verify};
use bytes::Bytes;
use seedlog_log::atomic_file;
use seedlog_runtime::disk::SimDisk;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::{Append, Entry, EntryId, EntryKind};
use std::sync::Arc;

/// Uses `body` as the manifest of a backup with three valid chunks. Nothing may panic, and a backup that passes its
/// verification must be restorable.
pub async fn manifest(body: &[u8]) {
    let (mut target, _) = sample_backup().await;
    target.replace_manifest(atomic_file::encode(MAGIC, body).into()).await.expect("no fault is injected");

    if let Ok(Some(manifest)) = Manifest::read_checked(&mut target).await {
        _ = crate::gaps::unreported_gaps(&target, &manifest).await;
    }
    let has_chunks = verify(&mut target).await.is_ok_and(|verified| verified.chunks > 0);
    let is_restorable = plan(&mut target, None).await.is_ok();
    assert!(is_restorable || !has_chunks);

    let topic = || "default".to_owned();
    let offset = RestorePoint::Offset { topic: topic(), partition: None, offset: 3 };
    for point in [offset, RestorePoint::Time(3_500), RestorePoint::Deletion(topic())] {
        _ = plan(&mut target, Some(point)).await;
    }
}

/// Writes the chunks, and returns the manifest that belongs to them.
async fn sample_backup() -> (Target, Manifest) {
    let mut target = Target::directory(Arc::new(SimDisk::new(1)), "/backup".as_ref());
    target.lock().await.expect("the disk is new");

    let mut chunks = Vec::new();
    let mut checkpoint = Checkpoint::default();
    for first_index in [0, 2, 4] {
        let mut chunk = ChunkBuilder::new(checkpoint);
        for index in first_index..first_index + 2 {
            let payload = Append::from(vec![Bytes::from("value")]).encode().into();
            let entry =
                Entry { id: EntryId { term: 1, index }, kind: EntryKind::Records, time_ms: 1_000 * index, payload };
            chunk.add(entry).expect("the entries follow each other");
        }
        checkpoint = chunk.after.clone();
        let (info, bytes) = chunk.finish();
        target.write(&info.file, bytes).await.expect("no fault is injected");
        chunks.push(info);
    }
    let finished = Some(FinishedBackup { chunks: chunks.len(), time_ms: 9_000 });
    (target, Manifest { cluster_id: "0".repeat(32), raft_group: 0, chunks, finished, used_tls: false })
}

#[cfg(test)]
mod tests {
    use super::*;
    use base64::prelude::{BASE64_STANDARD, Engine as _};

    #[tokio::test]
    async fn the_samples_hold() {
        let (_, whole) = sample_backup().await;
        let mut with_gap = Manifest { finished: Some(FinishedBackup { chunks: 2, time_ms: 9_000 }), ..whole.clone() };
        with_gap.chunks.remove(1);
        for sample in [whole, with_gap] {
            let body = serde_json::to_vec(&sample).unwrap();
            println!("sample manifest {}", BASE64_STANDARD.encode(&body));
            manifest(&body).await;
        }
    }

    #[tokio::test]
    async fn an_inconsistent_manifest_is_damaged() {
        let changes: [fn(&mut Manifest); 4] = [
            |manifest| manifest.finished = Some(FinishedBackup { chunks: 9, time_ms: 0 }),
            |manifest| manifest.chunks.swap(0, 2),
            |manifest| manifest.chunks[1].before.records = 0,
            |manifest| manifest.chunks[0].file = "../secret.chunk".to_owned(),
        ];
        for change in changes {
            let (mut target, mut changed) = sample_backup().await;
            change(&mut changed);
            manifest(&serde_json::to_vec(&changed).unwrap()).await;
            changed.write(&mut target).await.unwrap();
            assert!(matches!(Manifest::read(&mut target).await, Err(crate::Error::Damaged { .. })), "{changed:?}");
        }
    }

    #[tokio::test]
    async fn the_kept_inputs_still_pass() {
        for line in include_str!("../../fuzz/corpus/manifest.base64").lines() {
            manifest(&BASE64_STANDARD.decode(line).unwrap()).await;
        }
    }
}
