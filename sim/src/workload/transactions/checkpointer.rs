//! A producer that works as Flink's sink does: it takes a new transactional id for each transaction, saves the
//! transaction in a checkpoint, and commits it from a new connection. It could not repeat a checkpointed transaction.

use super::*;

pub async fn work(context: ClientContext) {
    let session = KafkaSession::new(&context);
    let mut producer = TransactionalProducer::new(context, String::new(), TIMEOUT_MS);
    // This client needs no newer versions.
    producer.link.session = session;

    for checkpoint in 0.. {
        clock::sleep(draw_pause(300, &mut producer.context().rng)).await;
        if producer.context().is_over() {
            return;
        }
        producer.name = format!("sink-{checkpoint}");
        // After a failure, the timeout aborts the transaction.
        if write_and_commit(&mut producer).await.is_ok() {
            producer.context().world.count("checkpoint_committed");
        }
    }
}

async fn write_and_commit(producer: &mut TransactionalProducer) -> Result<(), TransactionFailure> {
    producer.init(None).await?;
    let mut transaction = producer.prepare(None);
    // No other producer uses this id, so only a delayed request could begin a new epoch from now on.
    producer.context().world.lock().ledger.checkpoint(transaction.number);
    producer.advance(&mut transaction, usize::MAX).await?;

    producer.link.deliver_delayed(1.0).await;
    producer.link.session.switch_node();
    producer.end(&transaction, TransactionEnding::Commit).await
}
