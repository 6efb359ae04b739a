//! A producer that keeps its transactional id, and ends one transaction after another.

use super::*;

pub async fn work(maker: Maker) {
    let name = format!("steady-{}", maker.client);
    let mut producer = Producer::new(maker, name, TIMEOUT_MS);
    // The other producers cover delayed requests, each of which costs a pause.
    producer.link.late_per_mille /= 16;
    while !producer.maker().is_over() {
        if run_epoch(&mut producer).await.is_err() {
            producer.maker().back_off().await;
        }
    }
}

async fn run_epoch(producer: &mut Producer) -> Result<(), Failure> {
    producer.init(None).await?;
    while !producer.maker().is_over() {
        clock::sleep(pause(20, &mut producer.maker().rng)).await;
        let mut transaction = producer.prepare_for_any_outputs();
        producer.advance(&mut transaction, usize::MAX).await?;
        let commits = producer.maker().rng.random_bool(0.85);
        producer.end(&transaction, if commits { TransactionEnding::Commit } else { TransactionEnding::Abort }).await?;
    }
    Ok(())
}
