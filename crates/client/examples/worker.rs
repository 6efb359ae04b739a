//! A member of the group `workers`. Start it several times: the programs share the partitions of the topic `orders`.
//! `cargo run -p seedlog-client --example worker -- 127.0.0.1:8400`

use futures_util::future::{Either, select};
use seedlog_client::{Cluster, ConsumerOptions};
use std::pin::pin;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let address = std::env::args().nth(1).ok_or("usage: worker ADDRESS[,ADDRESS...]")?;
    let orders = Cluster::connect(address.split(','))?.topic("orders");
    let mut consumer = orders.consumer("workers", ConsumerOptions::default()).await?;
    let mut interrupted = pin!(tokio::signal::ctrl_c());
    // Each poll marks the records of the previous one as processed.
    while let Either::Right((records, _)) = select(&mut interrupted, pin!(consumer.poll(100))).await {
        for record in records? {
            println!("{}/{}: {}", record.partition, record.offset, String::from_utf8_lossy(&record.value));
        }
    }
    Ok(consumer.close().await?)
}
