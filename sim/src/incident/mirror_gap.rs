//! A topic that a mirror cannot copy must hold back the group offsets, and no other topic. A failover must then
//! keep the copied records, whatever the destination's default retention is.

use super::{IncidentContext, ScriptResult, commit, committed, connect, expect_eq, record};
use crate::machine::address;
use crate::plan::Plan;
use crate::side_cluster::{Node, wait_until_ready};
use crate::trace::Trace;
use crate::world::World;
use rand::RngExt as _;
use seedlog_api::v1::ConfigChange;
use seedlog_client::{Client, TopicChange};
use seedlog_mirror::{Mirror, MirrorOptions};
use seedlog_runtime::clock;
use std::sync::Arc;
use std::time::Duration;

/// A healthy mirror copies a few records and offsets well within this time.
const RUN_FOR: Duration = Duration::from_secs(5);

pub async fn play(mut context: IncidentContext) -> ScriptResult {
    let plan = Arc::new(Plan { site: 1, ..(*context.plan).clone() });
    let nodes = Node::all(&plan, &World::new(Trace::new(false), &plan));
    nodes.iter().for_each(Node::start);
    wait_until_ready(&nodes).await?;
    let checked = fail_and_recover(&mut context, &plan).await;
    nodes.iter().for_each(Node::kill);
    checked
}

async fn fail_and_recover(context: &mut IncidentContext, destination: &Plan) -> ScriptResult {
    // The mirror takes the topics in the order of their names.
    let trimmed_name = if context.rng.random() { "app-repartition" } else { "stream-repartition" };
    let skips = context.rng.random_bool(0.5);
    let trimmed = context.create_topic(trimmed_name, 1, &[]).await?;
    let orders = context.create_topic("orders", 1, &[]).await?;
    context.create_topic("empty", 1, &[]).await?;
    let copy_of = |name| connect(destination).topic(name);
    let mirror = |options| Mirror::new(connect(&context.plan), connect(destination), options);
    let once = || mirror(MirrorOptions { ends_at_end: true, ..MirrorOptions::default() });

    trimmed.produce_batch(vec![record(0, 10)]).await?;
    once().run(drop).await?;
    trimmed.produce_batch(vec![record(0, 10); 9]).await?;
    trimmed.only_partition().trim(5).await?;
    orders.produce_batch(vec![record(0, 10)]).await?;
    commit(&orders, 1).await?;

    let failed = run_for_a_while(context, mirror(MirrorOptions::default())).await?;
    expect_eq("the failed topics", failed, vec![trimmed_name.to_owned()])?;
    expect_eq("the copy of a healthy topic", copy_of("orders").only_partition().offsets().await?, 0..1)?;
    expect_eq("the copy of the failed topic", copy_of(trimmed_name).only_partition().offsets().await?, 0..1)?;

    orders.produce_batch(vec![record(0, 10)]).await?;
    expect_eq("--once succeeds despite a failed topic", once().run(drop).await.is_ok(), false)?;
    expect_eq("the copy of a healthy topic after --once", copy_of("orders").only_partition().offsets().await?, 0..2)?;
    expect_eq("the copied offset while a topic has failed", committed(&copy_of("orders")).await?, None)?;

    let mut options = MirrorOptions::default();
    let patterns = if skips { &mut options.skip_trimmed } else { &mut options.exclude };
    patterns.push("*-repartition".to_owned());
    expect_eq("the failed topics", run_for_a_while(context, mirror(options.clone())).await?, vec![])?;
    expect_eq("the copied offset", committed(&copy_of("orders")).await?, Some(1))?;
    expect_eq(
        "the copy of the trimmed topic",
        copy_of(trimmed_name).only_partition().offsets().await?,
        if skips { 5..10 } else { 0..1 },
    )?;

    copy_of("empty").set_topic(TopicChange { mirror_of: Some(String::new()), ..TopicChange::default() }).await?;
    expect_eq(
        "the failed topics after an empty one was made writable",
        run_for_a_while(context, mirror(options)).await?,
        vec![],
    )?;
    expect_eq("the mirror of the writable topic", copy_of("empty").info().await?.mirror_of, String::new())?;
    fail_over(destination).await
}

async fn fail_over(destination: &Plan) -> ScriptResult {
    let short_retention = ConfigChange { name: "retention.ms".to_owned(), value: Some("100".to_owned()) };
    Client::connect(&address(destination.site, 1))?.set_topic_defaults(vec![short_retention]).await?;
    let [orders, inheriting] = ["orders", "inheriting"].map(|name| connect(destination).topic(name));
    orders.set_topic(TopicChange { mirror_of: Some(String::new()), ..TopicChange::default() }).await?;

    inheriting.create_topic(TopicChange::default()).await?;
    inheriting.produce_batch(vec![record(0, 10)]).await?;
    while !inheriting.only_partition().offsets().await?.is_empty() {
        clock::sleep(Duration::from_secs(1)).await;
    }
    expect_eq("the records of a copy after a failover", orders.only_partition().offsets().await?, 0..2)
}

/// Returns the names of the failed topics.
async fn run_for_a_while(context: &IncidentContext, mirror: Mirror) -> ScriptResult<Vec<String>> {
    let running = mirror.run(|event| context.world.event(format!("mirror: {event:?}")));
    match clock::timeout(RUN_FOR, running).await {
        Ok(ended) => Err(format!("the mirror gave up: {ended:?}").into()),
        Err(_) => Ok(mirror.progress().failed_topics.into_keys().collect()),
    }
}
