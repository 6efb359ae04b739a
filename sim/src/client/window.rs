//! A producer that fills its window of batches in flight while all responses are lost. When it sends them again, the
//! log must recognize each one as a duplicate.

use super::*;
use crate::spawn::SpawnBoxed as _;
use madsim::runtime::Handle;
use madsim::task::NodeId;
use seedlog_client::{Delivery, IN_FLIGHT_MAX as WINDOW_MAX, Producer, ProducerOptions};
use tokio::sync::{mpsc, oneshot};

/// Starts the producer on a client's machine. The producer sends one record, and tells `connected` when it has the
/// response. When `cut` says that no more responses arrive, the producer fills its window.
pub fn fill_window(
    world: &World,
    plan: &Plan,
    machine: NodeId,
    connected: oneshot::Sender<()>,
    cut: oneshot::Receiver<()>,
) {
    let Some(node) = Handle::current().get_node(machine) else { return };
    let Some(place) = world.busy_partition() else { return };
    let world = world.clone();
    let plan = plan.clone();
    drop(node.spawn_boxed(async move {
        let producer = cluster::connect_to_partition(WINDOW, &plan, place).producer(ProducerOptions {
            // Each record is a full batch, so the producer sends it without waiting for earlier responses.
            batch_records_max: 1,
            delivery_timeout: 2 * RESPONSE_TIMEOUT,
            ..ProducerOptions::default()
        });
        let life = world.lock().history[place].produces.len() as u64;
        let Some((call, first)) = send(&world, &producer, place, life, 0).await else { return };
        let (sent, deliveries) = mpsc::unbounded_channel();
        let is_in_the_log = first.await.map(cluster::to_produced);
        record_produce_response(&world, WINDOW, call, &is_in_the_log);
        // The supervisor may have stopped waiting.
        if is_in_the_log.is_err() || connected.send(()).is_err() || cut.await.is_err() {
            return;
        }

        for sequence in 1..=WINDOW_MAX as u64 {
            let Some(delivery) = send(&world, &producer, place, life, sequence).await else { break };
            // This cannot fail, because this task holds the receiver.
            let _ = sent.send(delivery);
        }
        drop(sent);
        if cluster::await_deliveries(world.clone(), WINDOW, deliveries, Some(2 * RESPONSE_TIMEOUT)).await == WINDOW_MAX
        {
            world.count("whole_window_repeated");
        }
    }));
}

/// Returns the produce call, and its future result. `None` if the producer has ended.
async fn send(
    world: &World,
    producer: &Producer,
    place: TopicPartition,
    life: u64,
    sequence: u64,
) -> Option<(CallId, Delivery)> {
    let noted = Produce { client: WINDOW, sequence: Some(sequence), life, ..Produce::default() };
    let (call, record) = producer::prepare_single_record(world, place, 0, noted);
    Some((call, producer.send(record).await.ok()?))
}
