//! A lock in the log: of all clients that know the same end of the log, only one can append there.
//!
//! ```sh
//! cargo run -p seedlog-client --example lock -- 127.0.0.1:8400 alice & \
//! cargo run -p seedlog-client --example lock -- 127.0.0.1:8400 bob
//! ```

use seedlog_client::{ApiError, Cluster, Conditions, DEFAULT_TOPIC, Error, Record};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let mut args = std::env::args().skip(1);
    let (Some(address), Some(name)) = (args.next(), args.next()) else {
        return Err("usage: lock ADDRESS[,ADDRESS...] NAME".into());
    };
    let log = Cluster::connect(address.split(','))?.topic(DEFAULT_TOPIC).only_partition();
    let end = log.next_offset().await?;
    let claim = Record { value: format!("{name} holds the lock").into(), ..Record::default() };
    let only_here = Conditions { expected_offset: Some(end), ..Conditions::default() };
    match log.produce_if(vec![claim], &only_here).await {
        Ok(_) => println!("{name} holds the lock with the record at offset {end}"),
        Err(Error::Server(ApiError::ExpectedOffset { .. })) => {
            let first = log.consume(end).await?;
            println!("{name} came too late: {}", String::from_utf8_lossy(&first.value));
        }
        // The client may hold the lock: the record at `end` tells.
        Err(error) => return Err(error.into()),
    }
    Ok(())
}
