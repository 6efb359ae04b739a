//! Appends the records of one partition to another, in order and each record once. After a crash, run the command again
//! with the printed id in place of `new`: it continues where the copy ends.
//!
//! ```sh
//! cargo run -p seedlog-client --example copy -- 127.0.0.1:8400 127.0.0.1:9400 new
//! ```
//!
//! The offset of a record in the source is its sequence in the destination. So the destination knows which records it
//! has. The source must begin at offset 0, end before 2^31, and not be compacted.
//! `seedlog_mirror` has no such limits.

use seedlog_client::{
    Cluster, DEFAULT_TOPIC, Error, PartitionClient, ProducerOptions, ProducerSequence, Resume, Start, TopicClient,
};

/// Copies the present records of `from`. Returns the offset before which `to` has all records.
pub async fn copy(from: &PartitionClient, to: &TopicClient, producer_id: u64) -> Result<u64, Error> {
    let end = from.next_offset().await?.min(ProducerSequence::SEQUENCE_MAX.into());
    // Late requests of an earlier run may still move this position. The producer then skips their records.
    let first = to.describe_for_produce(Some(producer_id)).await?.producer[0].next_sequence;
    let resume = Some(Resume { producer_id, sequences: vec![first] });
    let producer = to.producer(ProducerOptions { resume, buffer_bytes_max: 256 << 10, ..ProducerOptions::default() });
    let mut tail = from.tail(Start::Offset(first.into()));
    for _ in first.into()..end {
        producer.send(tail.next().await?).await?;
    }
    producer.close().await.map(|()| end)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let mut args = std::env::args().skip(1);
    let (Some(from), Some(to), Some(id)) = (args.next(), args.next(), args.next()) else {
        return Err("usage: copy FROM[,FROM...] TO[,TO...] new|PRODUCER_ID".into());
    };
    let from = Cluster::connect(from.split(','))?.topic(DEFAULT_TOPIC).only_partition();
    let to = Cluster::connect(to.split(','))?.topic(DEFAULT_TOPIC);
    let id = if id == "new" { to.cluster().register_producer().await? } else { id.parse()? };
    println!("the producer id is {id}");
    println!("all records before offset {} are copied", copy(&from, &to, id).await?);
    Ok(())
}
