//! A producer whose transactions lose a topic before they commit. The commit must succeed with the remaining records,
//! and without the offsets of that topic. Until then, the group of these offsets must not be deleted.

use super::*;
use crate::workload::compaction::admin::create_topic;

const DOOMED_TOPIC: &str = "doomed";
const DOOMED_GROUP: &str = "readers-of-doomed";

pub async fn work(context: ClientContext) {
    let mut producer = TransactionalProducer::new(context, "loses-a-topic".to_owned(), TIMEOUT_MS);
    producer.group = DOOMED_GROUP;
    producer.has_recreated_topic = true;
    // A delayed request would name the next topic with this name.
    producer.link.late_per_mille = 0;
    while !producer.context().is_over() {
        _ = commit_without_topic(&mut producer).await;
        clock::sleep(draw_pause(300, &mut producer.context().rng)).await;
    }
}

async fn commit_without_topic(producer: &mut TransactionalProducer) -> Result<(), TransactionFailure> {
    let ClientContext { client, plan, world, .. } = producer.context();
    let world = world.clone();
    let mut admin = Caller::new(plan, *client);
    create_topic(Caller::new(plan, *client), DOOMED_TOPIC, TopicChange::default()).await;
    let doomed = place_of(&world, DOOMED_TOPIC).expect("only this client deletes the topic, and by its id");

    producer.init(None).await?;
    let mut transaction = producer.prepare_for_any_outputs();
    transaction.add_doomed_parts(doomed);
    producer.advance(&mut transaction, usize::MAX).await?;

    // The model refuses the deletion of a group with pending offsets.
    _ = topics::with_short_timeout(admin.client().delete_group(DOOMED_GROUP, None)).await;
    while place_of(&world, DOOMED_TOPIC) == Some(doomed) {
        _ = topics::with_short_timeout(bind_to_partition(admin.fresh_client(), doomed).delete_topic()).await;
        admin.fail_over();
        producer.context().back_off().await;
    }

    producer.end(&transaction, TransactionEnding::Commit).await?;
    world.count("transaction_outlived_a_topic");
    Ok(())
}
