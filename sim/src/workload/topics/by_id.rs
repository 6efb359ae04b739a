//! A consumer that fetches by topic id, also after its topic is deleted and created again. The check *topics* judges
//! the results: the id is known while the topic exists, and never leads to the records of a later topic with its name.

use super::*;

pub async fn fetch(mut context: ClientContext) {
    let mut session = KafkaSession { uses_old_versions: false, ..KafkaSession::new(&context) };
    let id = session.topic_id(context.place.topic).await;
    // Once the deletion has begun, the name may lead to the next topic.
    let is_deleted = context.world.lock().history.topics[&context.place.topic_id].deleting_ns.is_some();
    if is_deleted {
        return;
    }

    let Some(id) = id else { return };
    while !context.is_over() {
        if context.rng.random_bool(0.5) {
            session.switch_node();
        }
        fetch_start(&context, &mut session, id).await;
        madsim::time::sleep(draw_pause(100, &mut context.rng)).await;
    }
}

async fn fetch_start(context: &ClientContext, session: &mut KafkaSession, id: Uuid) {
    let ClientContext { client, place, ref world, .. } = *context;
    let asked = FetchPartition { partition: place.partition.cast_signed(), max_bytes: 1, ..FetchPartition::default() };
    let called_ns = now_ns();
    // The leader confirms only the first fetch of a connection. Later ones may find a topic that was just deleted.
    let is_confirmed = session.connection.is_none();
    let Some(fetched) = session.fetch(place.topic, id, asked, 0).await else { return };

    let note = |exists| {
        let existence =
            ExistenceResponse { client, topic_id: place.topic_id, exists, called_ns, returned_ns: now_ns() };
        world.lock().history.existences.push(existence);
    };
    match fetched.error {
        ErrorCode::UNKNOWN_TOPIC_ID => {
            note(false);
            world.count("kafka_topic_id_unknown");
        }
        ErrorCode::NONE | ErrorCode::OFFSET_OUT_OF_RANGE if is_confirmed => note(true),
        _ => {}
    }
    fetcher::record_read(
        world,
        client,
        place,
        ReadProtocol::Kafka.call_at(called_ns),
        fetched_records(context, fetched, 0),
    );
}
