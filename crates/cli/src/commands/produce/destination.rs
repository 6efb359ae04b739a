//! Finds or creates the topic of `seedlog produce`, and starts a producer for it.

use super::ProduceArgs;
use super::resume::ResumeTracker;
use crate::args::select_partition;
use crate::connect;
use crate::failure::Failure;
use seedlog_client::{
    ApiError, Bookmarks, DEFAULT_TOPIC, DescribeTopicResponse, Error, Producer, ProducerOptions, TopicClient,
    TraceContext,
};

/// The memory for lines whose outcome is not known yet, approximately.
const BUFFER_BYTES_MAX: usize = 8 << 20;

pub struct Destination {
    pub client: TopicClient,
    pub producer: Producer,
    /// The size limits of the topic, if the command must check them itself.
    pub limits: Option<DescribeTopicResponse>,
    /// The number of partitions to write to. With `--resume`, those that the topic had at the first run.
    pub partitions: u32,
    pub has_several_partitions: bool,
}

pub async fn find_destination(
    args: &ProduceArgs,
    span: Option<TraceContext>,
    tracker: Option<&mut ResumeTracker>,
) -> Result<Destination, Failure> {
    let (cluster, delivery_timeout) = connect::cluster(&args.cluster).await?;
    // With --resume, the position, the acknowledgements and the saved bookmark must come from one history.
    let client = cluster.topic(&args.topic).with_bookmarks(Bookmarks::default());
    let addr = args.cluster.servers.format_addrs();
    let mut options = ProducerOptions {
        delivery_timeout,
        compression: args.compression,
        buffer_bytes_max: BUFFER_BYTES_MAX,
        continue_on_error: false,
        expected_offset: args.expect_offset,
        fencing_token: args.fencing_token,
        ..ProducerOptions::default()
    };

    let describe = async || {
        let described = match (args.partition, args.expect_offset) {
            // A new topic would not have this partition or offset.
            (Some(1..), _) | (_, Some(1..)) => client.describe().await,
            _ => describe_or_create(&client, &args.topic).await,
        };
        described.map_err(|error| Failure::call(&addr, error))
    };
    let described = match tracker {
        None => describe().await?,
        Some(tracker) => {
            // Only the first run may create the topic.
            if !tracker.has_begun() {
                describe().await?;
            }
            let (described, resume) = tracker.locate(&client, &addr).await?;
            options.resume = Some(resume);
            options.expected_offset = args.expect_offset.map(|first| first.saturating_add(tracker.lines_in_the_log()));
            described
        }
    };

    let topic = described.topic.clone().unwrap_or_default();
    let client = client.topic_id(topic.id);

    // Check sizes before sending where a rejection by the node would come too late: for example, other partitions may
    // have accepted later lines by then.
    let has_several_partitions = topic.partitions.len() > 1;
    let checks_size = has_several_partitions || args.resume || args.continue_on_error;
    let limits = checks_size.then_some(described);
    let partitions = options.resume.as_ref().map_or(topic.partitions.len(), |resume| resume.sequences.len()) as u32;

    let traced = client.in_span(span);
    let producer = if args.partition.is_some() || args.expect_offset.is_some() {
        let (number, _) = select_partition(&topic, args.partition)?;
        traced.partition(number).producer(options)
    } else {
        traced.producer(options)
    };
    Ok(Destination { client, producer, limits, partitions, has_several_partitions })
}

/// Describes the topic, creating it if necessary. Reports a creation on stderr, because the name may be a typo.
async fn describe_or_create(client: &TopicClient, name: &str) -> Result<DescribeTopicResponse, Error> {
    let before = if name == DEFAULT_TOPIC { None } else { client.describe().await.err() };
    let similar = match before {
        Some(Error::Server(ApiError::UnknownTopic { similar, .. })) => similar,
        Some(error) if error.is_transient() => return Err(error),
        _ => return client.describe_for_produce(None).await,
    };
    let described = client.describe_for_produce(None).await?;
    let hint = similar.map(|similar| format!("; did you mean {similar:?}?")).unwrap_or_default();
    eprintln!("seedlog: created the topic {name:?}{hint}");
    Ok(described)
}
