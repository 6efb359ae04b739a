//! Measures other servers with the client libraries that their users take.

#[cfg(feature = "peers")]
pub mod etcd;
#[cfg(feature = "peers")]
pub mod nats;
pub mod redis;

use crate::args::Calls;
use crate::error::{BenchError, io};
use crate::figures::{Figures, Recorder};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use std::time::{Duration, Instant};

pub type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// How many records a log has at least before it is read.
const READ_FROM: u64 = 100_000;

/// Runs a measurement on one thread, as `seedlog bench` does.
pub fn run(measure: impl Future<Output = Result<Figures>>) -> std::result::Result<Figures, BenchError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(io("tokio"))?;
    runtime.block_on(measure).map_err(BenchError::Client)
}

/// Appends records until the time is over, with `args.in_flight` open calls. `append` gets the number of its record.
async fn appends<F: Future<Output = Result<()>>>(args: &Calls, append: impl Fn(u64) -> F) -> Result<Figures> {
    let mut recorder = Recorder::start(args.warm_up, args.seconds);
    let timed = |number| {
        let made = Instant::now();
        let call = append(number);
        async move { call.await.map(|()| made) }
    };

    let mut calls = stream::iter(0..).map(timed).buffer_unordered(args.in_flight as usize);
    while let Some(made) = calls.try_next().await?
        && recorder.is_running()
    {
        recorder.call(made, 1, args.size.into());
    }
    Ok(recorder.figures())
}

/// Appends records to a log that has `there` of them, until it has [`READ_FROM`].
async fn fill<F: Future<Output = Result<()>>>(there: u64, append: impl Fn(u64) -> F) -> Result<()> {
    stream::iter(there..READ_FROM).map(append).buffer_unordered(256).try_collect().await
}

/// Asks each address until `connect` gives a client of the leader.
#[cfg_attr(not(feature = "peers"), expect(dead_code))]
async fn leader<T>(addrs: &str, connect: impl AsyncFn(&str) -> Result<Option<T>>) -> Result<T> {
    const LEADER_MAX: Duration = Duration::from_secs(30);
    let began = Instant::now();
    let mut last = "no node leads".into();
    for addr in addrs.split(',').cycle().take_while(|_| began.elapsed() < LEADER_MAX) {
        match connect(addr).await {
            Ok(Some(client)) => return Ok(client),
            Ok(None) => {}
            Err(error) => last = error,
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Err(format!("the cluster at {addrs} had no leader after {LEADER_MAX:?}: {last}").into())
}
