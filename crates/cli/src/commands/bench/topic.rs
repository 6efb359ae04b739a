//! The topic of `seedlog bench`. Without a confirmation, the benchmark writes only to a topic that it has created.

use super::args::{BenchArgs, Mode};
use crate::connect;
use crate::failure::Failure;
use crate::logs::print_message;
use crate::output::question::confirm_action;
use crate::process::signals::Signals;
use rand::RngExt as _;
use seedlog_client::{ApiError, Client, Error, Topic, TopicChange};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TopicOrigin {
    /// The benchmark has created the topic, and deletes it at the end.
    Temporary,
    /// The benchmark has created the topic that the user has named, and leaves it.
    Created,
    Existing,
}

/// Asks the user if the benchmark would write to an existing topic of a running node.
pub async fn confirm_writes(args: &BenchArgs) -> Result<(), Failure> {
    let (Some(addr), Some(name)) = (&args.addr, &args.topic) else { return Ok(()) };
    if args.yes || args.mode == Mode::Consume {
        return Ok(());
    }
    match connect::client(addr, &args.credentials.dialer()?)?.topic(name).info().await {
        Ok(_) => {
            let what = format!("the benchmark's records to the existing topic {name:?}");
            confirm_action("write", "written", &what, "They stay there, and its consumers get them.")
        }
        Err(Error::Server(ApiError::UnknownTopic { .. })) => Ok(()),
        Err(error) => Err(Failure::call(addr, error)),
    }
}

/// Describes the topic of `--topic`, and creates a missing one. Without that flag, it creates a temporary topic.
pub async fn open(args: &BenchArgs, node: &Client, addr: &str) -> Result<(Topic, TopicOrigin), Failure> {
    let failed = |error| Failure::call(addr, error);
    let settings = TopicChange { partitions: args.partitions, ..TopicChange::default() };
    let Some(name) = &args.topic else {
        let name = format!("seedlog-bench-{:08x}", seedlog_runtime::rng("bench topic").random::<u32>());
        return match node.topic(&name).create_topic(settings).await.map_err(failed) {
            Ok(topic) => Ok((topic, TopicOrigin::Temporary)),
            Err(failure) => Err(Failure::new(format!("cannot create a temporary topic (see --topic): {failure}"))),
        };
    };

    let client = node.topic(name);
    let created = match client.info().await {
        Err(Error::Server(ApiError::UnknownTopic { .. })) if args.partitions.is_some() => {
            client.create_topic(settings).await
        }
        // Let the node create the topic automatically, which requires only the permission to produce.
        Err(Error::Server(ApiError::UnknownTopic { .. })) => {
            client.describe_for_produce(None).await.map_err(failed)?;
            client.info().await
        }
        described => return Ok((check_existing(args, described.map_err(failed)?)?, TopicOrigin::Existing)),
    };
    Ok((created.map_err(failed)?, TopicOrigin::Created))
}

fn check_existing(args: &BenchArgs, topic: Topic) -> Result<Topic, Failure> {
    let Topic { name, partitions, .. } = &topic;
    let found = partitions.len();
    if let Some(wanted) = args.partitions.filter(|wanted| *wanted as usize != found) {
        let what = format!("--partitions {wanted}: the topic {name:?} has {found}; name a new topic with --topic");
        return Err(Failure::usage(what));
    }
    if args.mode == Mode::Consume && partitions.iter().all(|it| it.first_offset >= it.stable_end()) {
        let what = format!("the topic {name:?} has no records to read; without --topic, a temporary topic is filled");
        return Err(Failure::usage(what));
    }
    Ok(topic)
}

/// Deletes the temporary topic of `client`. A failure is only reported, so that the user still gets the figures.
pub async fn delete_temporary(client: &Client, name: &str, signals: &mut Signals) {
    let why = seedlog_runtime::select! {
        deleted = client.delete_topic() => match deleted {
            Ok(_) => return,
            Err(error) => error.to_string(),
        },
        () = signals.next() => "interrupted".to_owned(),
    };
    let advice = format!("run `seedlog topic delete {name}`");
    print_message("WARN", format_args!("seedlog: the temporary topic may remain ({why}); {advice}"));
}
