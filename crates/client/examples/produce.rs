//! Appends each value as a record, exactly once, even if servers fail. If you run the command again with the printed id
//! in place of `new`, and with the same values, it appends nothing:
//!
//! ```sh
//! cargo run -p seedlog-client --example produce -- 127.0.0.1:8400 new one two three
//! ```

use seedlog_client::{ApiError, Cluster, Conditions, DEFAULT_TOPIC, Error, ProducerSequence, Record};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let mut args = std::env::args().skip(1);
    let (Some(address), Some(id)) = (args.next(), args.next()) else {
        return Err("usage: produce ADDRESS[,ADDRESS...] new|PRODUCER_ID [VALUE ...]".into());
    };
    let cluster = Cluster::connect(address.split(','))?;
    let id = if id == "new" { cluster.register_producer().await? } else { id.parse()? };
    println!("the producer id is {id}");
    let log = cluster.topic(DEFAULT_TOPIC).only_partition();
    for (sequence, value) in (0..).zip(args) {
        let producer = Some(ProducerSequence { id, epoch: 0, sequence });
        let record = Record { value: value.clone().into(), ..Record::default() };
        match log.produce_if(vec![record], &Conditions { producer, ..Conditions::default() }).await {
            Ok(produced) if !produced.repeated => println!("{value} was appended, at offset {}", produced.first_offset),
            // The log knows the offsets of only the last five requests.
            Ok(_) | Err(Error::Server(ApiError::SequenceTooOld { .. })) => println!("{value} was already there"),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}
