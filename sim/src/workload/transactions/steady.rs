//! A producer that keeps its transactional id, and ends one transaction after another.

use super::*;

pub async fn work(context: ClientContext) {
    let name = format!("steady-{}", context.client);
    let mut producer = TransactionalProducer::new(context, name, TIMEOUT_MS);
    // The other producers cover delayed requests, each of which costs a pause.
    producer.link.late_per_mille /= 16;
    while !producer.context().is_over() {
        if run_epoch(&mut producer).await.is_err() {
            producer.context().back_off().await;
        }
    }
}

async fn run_epoch(producer: &mut TransactionalProducer) -> Result<(), TransactionFailure> {
    producer.init(None).await?;
    while !producer.context().is_over() {
        clock::sleep(draw_pause(20, &mut producer.context().rng)).await;
        let mut transaction = producer.prepare_for_any_outputs();
        producer.advance(&mut transaction, usize::MAX).await?;
        let commits = producer.context().rng.random_bool(0.85);
        producer.end(&transaction, if commits { TransactionEnding::Commit } else { TransactionEnding::Abort }).await?;
    }
    Ok(())
}
