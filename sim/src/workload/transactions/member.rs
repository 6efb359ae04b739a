//! A member of a group that copies numbered inputs, as Kafka Streams does. The inputs need no records: the number of an
//! input is its offset.
//!
//! The member aborts, stalls past its timeout, and dies. Its successor has the same transactional id, which fences the
//! zombie, or a new one. Then only the generation stops the zombie (KIP-447).

use super::membership::{Membership, fetch_stable_offset};
use super::producer::Transaction;
use super::*;
use crate::checks::transactions::InputRange;
use std::collections::BTreeMap;

/// A producer with this timeout stalls now and then.
const SHORT_TIMEOUT_MS: u32 = 1_000;
/// A zombie or a stalled producer continues after this time at the latest.
const ABSENCE_MAX: Duration = Duration::from_secs(3);

struct CopyingMember {
    producer: TransactionalProducer,
    membership: Membership,
    has_epoch: bool,
    /// Whether the last transaction of this epoch has committed.
    has_committed: bool,
    /// The next input of each partition for which the member has asked since it joined or failed.
    positions: BTreeMap<u32, u64>,
    /// The number of transactions so far. The partitions take turns.
    turn: usize,
    mixes_protocols: bool,
}

pub async fn work(mut context: ClientContext, transactions: Transactions) {
    let name = format!("copier-{}", context.client);
    let mut membership = Membership::new(&context);
    membership.uses_consumer_protocol = transactions.mixes_protocols && context.rng.random_bool(0.5);
    let producer = TransactionalProducer::new(context, name, SHORT_TIMEOUT_MS);
    let mut member = CopyingMember {
        producer,
        membership,
        has_epoch: false,
        has_committed: false,
        positions: BTreeMap::new(),
        turn: 0,
        mixes_protocols: transactions.mixes_protocols,
    };

    while !member.producer.context().is_over() {
        member.producer.context().back_off().await;
        if let Some(inputs) = member.poll().await
            && let Err(failure) = member.copy(inputs).await
        {
            member.recover(failure).await;
        }
    }
}

impl CopyingMember {
    /// The inputs of the next transaction. `None` if the member is not ready for one.
    async fn poll(&mut self) -> Option<InputRange> {
        if !self.has_epoch {
            self.producer.init(None).await.ok()?;
            self.has_epoch = true;
            self.has_committed = false;
        }

        if self.membership.partitions.is_some() {
            self.heartbeat().await;
        }
        let context = self.producer.context();
        if self.membership.partitions.is_none() {
            self.positions.clear();
            self.membership.join(context).await?;
        }

        self.turn += 1;
        let partitions = self.membership.partitions.as_ref()?;
        self.positions.retain(|partition, _| partitions.contains(partition));
        let partition = partitions[self.turn.checked_rem(partitions.len())?];
        let first = match self.positions.remove(&partition) {
            Some(first) => first,
            None => fetch_stable_offset(&mut self.membership.session, context, partition).await?,
        };
        Some(InputRange { partition, numbers: first..first + context.rng.random_range(1..=3) })
    }

    /// The heartbeat may return a partition that the member has lost, and in which another has continued.
    async fn heartbeat(&mut self) {
        let owned = self.membership.partitions.as_deref().unwrap_or_default();
        self.positions.retain(|partition, _| owned.contains(partition));
        self.membership.heartbeat(self.producer.context()).await;
    }

    async fn copy(&mut self, inputs: InputRange) -> Result<(), TransactionFailure> {
        if !self.has_committed && self.producer.context().rng.random_bool(0.5) {
            self.producer.send_end(TransactionEnding::Abort).await?;
        }

        let mut transaction = self.producer.prepare(Some((self.membership.identity.clone(), inputs.clone())));
        let rng = &mut self.producer.context().rng;
        let mishap = rng.random_range(0..100);
        // After the first batch, the second one, or the offsets.
        let steps = 2 * rng.random_range(1..=transaction.steps_left() / 2);
        self.producer.advance(&mut transaction, steps).await?;

        match mishap {
            0..15 => {
                self.has_committed = false;
                self.producer.end(&transaction, TransactionEnding::Abort).await?;
                if mishap < 8 {
                    self.producer.rewind(transaction);
                }
                return Ok(());
            }
            15..30 if self.producer.timeout_ms == SHORT_TIMEOUT_MS => self.stall().await,
            30..45 => {
                self.die(transaction).await;
                return Ok(());
            }
            _ => {}
        }

        complete(&mut self.producer, transaction).await?;
        self.has_committed = true;
        self.positions.insert(inputs.partition, inputs.numbers.end);
        Ok(())
    }

    /// Waits until the transaction has expired. The consumer stays in the group meanwhile.
    async fn stall(&mut self) {
        let name = self.producer.name.clone();
        let context = self.producer.context();
        let world = context.world.clone();
        world.event(format!("client {} stalls in a transaction", context.client));

        let began = clock::now();
        let is_open = || world.lock().model.open_transactions.now().contains_key(&name);
        while is_open() && began.elapsed() < ABSENCE_MAX && !self.producer.context().is_over() {
            clock::sleep(6 * POLL_EVERY).await;
            self.heartbeat().await;
        }
    }

    /// Replaces the process. The old one may wake up, and try to complete its transaction.
    async fn die(&mut self, transaction: Transaction) {
        let old_name = self.producer.name.clone();
        let ClientContext { client, place, plan, world, rng, .. } = self.producer.context();
        world.event(format!("client {client} dies in transaction {}", transaction.number));

        let context = ClientContext::new(*client + 1, *place, plan, world);
        let name = if rng.random_bool(0.4) { old_name } else { format!("copier-{}", context.client) };
        let timeout_ms = if rng.random_bool(0.5) { SHORT_TIMEOUT_MS } else { TIMEOUT_MS };
        let wakes_up = rng.random_bool(0.8);
        let zombie = std::mem::replace(&mut self.producer, TransactionalProducer::new(context, name, timeout_ms));
        if wakes_up {
            drop(seedlog_runtime::spawn(resume_as_zombie(zombie, transaction, self.membership.identity.generation)));
        }

        self.has_epoch = false;
        self.membership.leave().await;
        self.membership.uses_consumer_protocol = self.mixes_protocols && self.producer.context().rng.random_bool(0.7);
    }

    async fn recover(&mut self, failure: TransactionFailure) {
        self.has_committed = false;
        if failure == TransactionFailure::NotAMember {
            self.membership.partitions = None;
        }
        if failure == TransactionFailure::EpochLost || self.producer.send_end(TransactionEnding::Abort).await.is_err() {
            self.has_epoch = self.producer.init(Some(self.producer.epoch)).await.is_ok();
        }
    }
}

async fn complete(
    producer: &mut TransactionalProducer,
    mut transaction: Transaction,
) -> Result<(), TransactionFailure> {
    producer.advance(&mut transaction, usize::MAX).await?;
    producer.end(&transaction, TransactionEnding::Commit).await
}

/// Continues a transaction some time after the zombie's `generation` has ended.
async fn resume_as_zombie(mut zombie: TransactionalProducer, transaction: Transaction, generation: i32) {
    let world = zombie.context().world.clone();
    let is_current = || {
        let model = &mut world.lock().model;
        model.group(GROUP).now().as_ref().is_some_and(|group| group.generation.cast_signed() == generation)
    };
    let began = clock::now();
    while is_current() && began.elapsed() < ABSENCE_MAX {
        clock::sleep(POLL_EVERY).await;
    }
    clock::sleep(draw_pause(300, &mut zombie.context().rng)).await;
    if world.is_stopping() {
        return;
    }

    match complete(&mut zombie, transaction).await {
        Ok(()) => {}
        Err(TransactionFailure::EpochLost) => world.count("zombie_fenced"),
        Err(TransactionFailure::NotAMember | TransactionFailure::OffsetsUnanswered) => {
            _ = zombie.send_end(TransactionEnding::Abort).await
        }
    }
}
