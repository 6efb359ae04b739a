//! A producer that works as Flink's sink does: it takes a new transactional id for each transaction, saves the
//! transaction in a checkpoint, and commits it from a new connection. It could not repeat a checkpointed transaction.

use super::*;

pub async fn work(maker: Maker) {
    let session = Session::new(&maker);
    let mut producer = Producer::new(maker, String::new(), TIMEOUT_MS);
    // This client needs no newer versions.
    producer.link.session = session;

    for checkpoint in 0.. {
        clock::sleep(pause(300, &mut producer.maker().rng)).await;
        if producer.maker().is_over() {
            return;
        }
        producer.name = format!("sink-{checkpoint}");
        // After a failure, the timeout aborts the transaction.
        if write_and_commit(&mut producer).await.is_ok() {
            producer.maker().world.fired("checkpoint_committed");
        }
    }
}

async fn write_and_commit(producer: &mut Producer) -> Result<(), Failure> {
    producer.init(None).await?;
    let mut transaction = producer.prepare(None);
    // No other producer uses this id, so only a delayed request could begin a new epoch from now on.
    producer.maker().world.lock().ledger.checkpoint(transaction.number);
    producer.advance(&mut transaction, usize::MAX).await?;

    producer.link.deliver_delayed(1.0).await;
    producer.link.session.move_on();
    producer.end(&transaction, TransactionEnding::Commit).await
}
