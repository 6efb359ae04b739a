//! Measures a Redis stream over one connection: `XADD log * v VALUE` with a number of open responses, and `XREAD` from
//! the first entry.

use super::{Result, appends, fill};
use crate::args::{Calls, Shape};
use crate::figures::{Figures, Recorder, value};
use redis::streams::{StreamReadOptions, StreamReadReply};
use redis::{AsyncCommands as _, AsyncConnectionConfig, Client};
use std::time::{Duration, Instant};

pub async fn measure(args: &Calls) -> Result<Figures> {
    let config = AsyncConnectionConfig::new().set_response_timeout(Some(Duration::from_secs(60)));
    let client = Client::open(format!("redis://{}", args.addr))?;
    let mut connection = client.get_multiplexed_async_connection_with_config(&config).await?;

    let fields = &[("v", value(args.size))];
    let shared = &connection.clone();
    let append = async |_| Ok(shared.clone().xadd("log", "*", fields).await?);
    if args.shape != Shape::Consume {
        return appends(args, append).await;
    }
    fill(connection.xlen("log").await?, append).await?;

    // Reads the stream from the first entry to the last, again and again. `batch` entries count as one call.
    let mut recorder = Recorder::start(args.warm_up, args.seconds);
    let options = StreamReadOptions::default().count(args.batch as usize);
    let mut last = "0-0".to_owned();
    while recorder.is_running() {
        let made = Instant::now();
        let read: StreamReadReply = connection.xread_options(&["log"], &[&last], &options).await?;
        let entries = read.keys.first().map_or(&[][..], |stream| &stream.ids);
        last = entries.last().map_or("0-0", |entry| &entry.id).to_owned();
        recorder.call(made, entries.len() as u64, entries.len() as u64 * u64::from(args.size));
    }
    Ok(recorder.figures())
}
