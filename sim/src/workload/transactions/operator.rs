//! The operator: it creates the topics, looks at transactions and offsets, aborts a transaction, and trims.

use super::membership::fetch_stable_offset;
use super::*;
use crate::workload::compaction;
use crate::workload::compaction::admin::{config, create_topic};
use futures_util::future::join3;
use seedlog_api::v1::admin_client::AdminClient;
use seedlog_api::v1::{AbortTransactionRequest, ListTransactionsRequest};
use seedlog_client::kafka::messages::{DescribeProducersRequest, DescribeTransactionsRequest};
use seedlog_client::{ApiError, Error};
use seedlog_runtime::rpc::channel;
use std::collections::BTreeMap;

pub async fn create_topics(plan: &Plan, transactions: Transactions) {
    let inputs = TopicChange { partitions: Some(INPUT_PARTITIONS), ..TopicChange::default() };
    let plain = TopicChange { age_ms_max: Some(transactions.retention_age_ms), ..TopicChange::default() };
    let create = |name, settings| create_topic(Caller::new(plan, OPERATOR), name, settings);
    join3(create(INPUTS, inputs), create(OUTPUTS, plain), create_compacted_output(plan)).await;
}

async fn create_compacted_output(plan: &Plan) {
    let mut configs = vec![config("max.compaction.lag.ms", 200)];
    // A mirror must copy every committed record of an output, so it may miss no tombstone.
    if plan.mirror.is_none() {
        if let Some(shared) = plan.workloads.get::<Compaction>() {
            return compaction::admin::create(plan, shared).await;
        }
        configs.push(config("delete.retention.ms", 300));
    }
    let settings = TopicChange { cleanup_policy: Some("compact".to_owned()), configs, ..TopicChange::default() };
    create_topic(Caller::new(plan, OPERATOR), COMPACTED_OUTPUTS, settings).await;
}

pub async fn work(mut context: ClientContext, transactions: Transactions) {
    let mut session = new_session(&context);
    while !context.is_over() {
        clock::sleep(draw_pause(200, &mut context.rng)).await;
        match context.rng.random_range(0..10) {
            0..2 => _ = clock::timeout(RESPONSE_TIMEOUT, list_and_abort(&mut context)).await,
            2 if transactions.trims => trim(&mut context).await,
            3 => _ = describe_with_kafka(&mut session, &context).await,
            _ => {
                let partition = context.rng.random_range(0..INPUT_PARTITIONS);
                fetch_stable_offset(&mut session, &context, partition).await;
            }
        }
    }
}

/// Lists the open transactions, and sometimes aborts the first one. It may have ended by then.
async fn list_and_abort(context: &mut ClientContext) -> Option<()> {
    let ClientContext { client, plan, world, rng, .. } = context;
    let node = rng.random_range(1..=plan.nodes);
    let mut admin = AdminClient::new(channel(&address(plan.site, node)).expect("an address"));

    let called_ns = now_ns();
    let listed = admin.list_transactions(ListTransactionsRequest::default()).await.ok()?.into_inner().transactions;
    let mut listed: BTreeMap<String, u64> = listed.into_iter().map(|it| (it.transactional_id, it.index)).collect();
    world.verify("status", format_args!("client {client} listed the transactions at node {node}"), |model| {
        model.open_transactions.check_linearizable(called_ns, listed.clone(), Clone::clone)
    });

    let (name, index) = listed.pop_first().filter(|_| rng.random_bool(0.3))?;
    world.lock().model.note_abort_request(&name, index);
    admin.abort_transaction(AbortTransactionRequest { transactional_id: name.clone(), index }).await.ok()?;
    if world.lock().model.open_transactions.now().get(&name) == Some(&index) {
        world.fail("atomic", format!("client {client} has aborted the transaction of {name}, which is still open"));
    }
    world.count("transaction_aborted_by_an_operator");
    Some(())
}

/// Looks for a hanging transaction, as `kafka-transactions.sh` does.
async fn describe_with_kafka(session: &mut KafkaSession, context: &ClientContext) -> Option<()> {
    let ClientContext { client, place, world, .. } = context;
    let name = world.lock().model.open_transactions.now().keys().next()?.clone();
    let called_ns = now_ns();
    let described = session.call(DescribeTransactionsRequest { transactional_ids: vec![name.clone()] }).await?;
    let described = described.transactions.first().filter(|it| it.error == ErrorCode::NONE)?;
    world.verify("status", format_args!("client {client} asked whether {name} is open"), |model| {
        let is_open = described.state == "Ongoing";
        model.open_transactions.check_linearizable(called_ns, is_open, |open| open.contains_key(&name))
    });

    let topics = by_topic(*place, vec![place.partition.cast_signed()]);
    let called_ns = now_ns();
    let described = session.call(DescribeProducersRequest { topics }).await?.topics.pop()?.partitions.pop()?;
    let starts = described.producers.iter().map(|producer| producer.transaction_start_offset.cast_unsigned());
    if described.error == ErrorCode::NONE {
        world.verify("status", format_args!("client {client} asked for the first open offset of {place}"), |model| {
            model.partition(*place)?.first_open.check_linearizable(called_ns, starts.min(), |first| *first)
        });
        world.count("transaction_described");
    }
    Some(())
}

/// Half of the trims ask for the end of the partition, which a node must refuse behind an open transaction.
async fn trim(context: &mut ClientContext) {
    let place = outputs(&context.world).expect("the topics stay")[context.rng.random_range(0..2usize)];
    let offsets = view(&context.world, place, |it| it.start()..=it.end());
    let offset = if context.rng.random_bool(0.5) { *offsets.end() } else { context.rng.random_range(offsets) };

    let client =
        Caller::pinned_to(&context.plan, context.rng.random_range(1..=context.plan.nodes)).at(place).fresh_client();
    match topics::with_short_timeout(client.trim(offset)).await {
        Ok(first) if first < offset => {
            context.world.fail("retention", format!("a trim up to offset {offset} of {place} succeeded at {first}"));
        }
        Err(Error::Server(ApiError::TopicRefused { .. })) => context.world.count("trim_stopped_by_a_transaction"),
        _ => {}
    }
}
