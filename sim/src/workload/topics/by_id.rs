//! A consumer that fetches by topic id, also after its topic is deleted and created again. The check *topics* judges
//! the results: the id is known while the topic exists, and never leads to the records of a later topic with its name.

use super::*;

pub async fn fetch(mut maker: Maker) {
    let mut session = Session { is_old: false, ..Session::new(&maker) };
    let id = session.topic_id(maker.place.topic).await;
    // Once the deletion has begun, the name may lead to the next topic.
    let is_deleted = maker.world.lock().history.topics[&maker.place.topic_id].deleting_ns.is_some();
    if is_deleted {
        return;
    }

    let Some(id) = id else { return };
    while !maker.is_over() {
        if maker.rng.random_bool(0.5) {
            session.move_on();
        }
        fetch_start(&maker, &mut session, id).await;
        madsim::time::sleep(pause(100, &mut maker.rng)).await;
    }
}

async fn fetch_start(maker: &Maker, session: &mut Session, id: Uuid) {
    let Maker { client, place, ref world, .. } = *maker;
    let asked = FetchPartition { partition: place.partition.cast_signed(), max_bytes: 1, ..FetchPartition::default() };
    let called_ns = now_ns();
    // The leader confirms only the first fetch of a connection. Later ones may find a topic that was just deleted.
    let is_confirmed = session.connection.is_none();
    let Some(fetched) = session.fetch(place.topic, id, asked, 0).await else { return };

    let note = |exists| {
        let existence = Existence { client, topic_id: place.topic_id, exists, called_ns, returned_ns: now_ns() };
        world.lock().history.existences.push(existence);
    };
    match fetched.error {
        ErrorCode::UNKNOWN_TOPIC_ID => {
            note(false);
            world.fired("kafka_topic_id_unknown");
        }
        ErrorCode::NONE | ErrorCode::OFFSET_OUT_OF_RANGE if is_confirmed => note(true),
        _ => {}
    }
    fetcher::note(world, client, place, fetched_records(maker, fetched, 0));
}
