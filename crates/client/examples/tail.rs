//! Prints all records of a topic and then new records, each once and in the order of its partition:
//!
//! ```sh
//! cargo run -p seedlog-client --example tail -- 127.0.0.1:8400 orders
//! ```

use seedlog_client::{Cluster, DEFAULT_TOPIC, Start};
use std::error::Error;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error + Send + Sync>> {
    let address = std::env::args().nth(1).ok_or("usage: tail ADDRESS[,ADDRESS...] [TOPIC]")?;
    let topic = std::env::args().nth(2).unwrap_or(DEFAULT_TOPIC.to_owned());
    let mut tail = Cluster::connect(address.split(','))?.topic(&topic).topic_tail(Start::Earliest);
    loop {
        match tail.next().await {
            Ok(record) => {
                println!("{}/{}: {}", record.partition, record.offset, String::from_utf8_lossy(&record.value))
            }
            Err(failed) => match (failed.partition, failed.error.out_of_range()) {
                // The record was deleted before it was read.
                (Some(partition), Some(valid)) if tail.offset(partition) < Some(valid.start) => {
                    tail.seek(partition, valid.start)
                }
                // The next call continues at the same offsets.
                _ if failed.error.is_transient() => eprintln!("cannot read now: {failed}"),
                _ => return Err(failed.into()),
            },
        }
    }
}
