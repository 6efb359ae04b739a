//! Measures NATS JetStream over one connection to the leader of the stream: publishes with a number of open acks, and a
//! push consumer without acks.

use super::{READ_FROM, Result, appends, fill, leader};
use crate::args::{Calls, Shape};
use crate::figures::{Figures, Recorder, value};
use async_nats::jetstream::consumer::{AckPolicy, push};
use async_nats::jetstream::stream::{Config, Stream};
use async_nats::{Client, ConnectOptions, jetstream};
use bytes::Bytes;
use futures_util::StreamExt as _;
use std::time::{Duration, Instant};

pub async fn measure(args: &Calls) -> Result<Figures> {
    let name = format!("log{}", args.replicas);
    let (client, stream) = leader(&args.addr, async |addr| connect(addr, &name, args.replicas as usize).await).await?;
    let mut context = jetstream::new(client.clone());
    let value = Bytes::from(value(args.size));
    // An ack waits for the leader's disk.
    context.set_timeout(Duration::from_secs(60));
    let publish = async |_| Ok(context.publish(name.clone(), value.clone()).await?.await.map(drop)?);
    if args.shape != Shape::Consume {
        return appends(args, publish).await;
    }

    let there = stream.cached_info().state.messages;
    fill(there, publish).await?;

    let mut recorder = Recorder::start(args.warm_up, args.seconds);
    while recorder.is_running() {
        read(&client, &stream, there.max(READ_FROM) as usize, args.batch as usize, &mut recorder).await?;
    }
    Ok(recorder.figures())
}

/// Creates the stream if it does not exist. `None` if this server does not lead it, or if a replica is behind: the
/// leader would wait for fewer of them.
async fn connect(addr: &str, name: &str, replicas: usize) -> Result<Option<(Client, Stream)>> {
    // The library drops the messages that do not fit into the queue of a subscription.
    let client = ConnectOptions::new().subscription_capacity(1 << 24).connect(addr).await?;
    let config = Config { name: name.into(), subjects: vec![name.into()], num_replicas: replicas, ..Config::default() };
    let stream = jetstream::new(client.clone()).get_or_create_stream(config).await?;
    let is_ready = stream.cached_info().cluster.as_ref().is_some_and(|cluster| {
        let current = cluster.replicas.iter().filter(|replica| replica.current).count();
        cluster.leader == Some(client.server_info().server_name) && current == replicas - 1
    });
    Ok(is_ready.then_some((client, stream)))
}

/// Reads the stream's `count` messages once. `batch` messages count as one call.
async fn read(client: &Client, stream: &Stream, count: usize, batch: usize, recorder: &mut Recorder) -> Result<()> {
    let deliver_subject = client.new_inbox();
    let mut messages = client.subscribe(deliver_subject.clone()).await?.take(count).chunks(batch);
    // The consumer has no flow control, which made it slower.
    let config = push::Config {
        deliver_subject,
        ack_policy: AckPolicy::None,
        num_replicas: 1,
        memory_storage: true,
        ..push::Config::default()
    };
    let consumer = stream.create_consumer(config).await?;

    let mut made = Instant::now();
    while let Some(read) = messages.next().await.filter(|_| recorder.is_running()) {
        recorder.call(made, read.len() as u64, read.iter().map(|message| message.payload.len() as u64).sum());
        made = Instant::now();
    }
    Ok(stream.delete_consumer(&consumer.cached_info().name).await.map(drop)?)
}
