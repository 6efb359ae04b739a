//! Records and checks the responses that clients of several workloads get.

use super::*;

/// Complains if a node said that an offset is out of a range that contains the offset, or sent other records.
pub fn sent_away(world: &World, client: u32, place: Place, error: &Error) {
    is_gone(world, client, place, error);
    if let Error::BadResponse { what } = error {
        world.complain("in order", format!("in {place}, client {client} got {what}"));
    }
    if let Error::Server(ApiError::OffsetOutOfRange { asked, first, next, .. }) = error
        && (first..next).contains(&asked)
    {
        let what =
            format!("client {client} was told that offset {asked} of {place} is out of the range {first}..{next}");
        world.complain("linearizable", what);
    }
}

/// What the node said at the last try.
pub fn refusal(error: &Error) -> Option<&ApiError> {
    match error {
        Error::Server(refusal) => Some(refusal),
        Error::Unsettled { last } => refusal(last),
        _ => None,
    }
}

/// Whether the log has forgotten the producer. Such a client starts over with another id.
pub fn is_forgotten(world: &World, error: &Error) -> bool {
    let Some(ApiError::ProducerForgotten { .. }) = refusal(error) else { return false };
    world.fired("producer_forgotten");
    if !world.lock().forgets_producers {
        world.complain("exactly once", format!("the log has room for all producers, and says: {error}"));
    }
    true
}

/// Whether the error says that the partition does not exist. Records such a response.
pub fn is_gone(world: &World, client: u32, place: Place, error: &Error) -> bool {
    use ApiError::{TopicDeleted, UnknownPartition, UnknownTopic};
    let Some(TopicDeleted { .. } | UnknownTopic { .. } | UnknownPartition { .. }) = refusal(error) else {
        return false;
    };
    let answer = Existence { client, topic_id: place.topic_id, exists: false, called_ns: 0, returned_ns: now_ns() };
    world.lock().history.existences.push(answer);
    true
}

/// Records the response to a call.
pub fn said(world: &World, client: u32, place: Place, called_ns: u64, said: Said) {
    world.verify("linearizable", format_args!("client {client} asked for {} of {place}", said.question()), |model| {
        model.partition(place)?.check_response(called_ns, &said)
    });
    let mut world = world.lock();
    let returned_ns = now_ns();
    world.event(format!("client {client} is told {said:?} of {place}"));
    world.history[place].calls.push(Call { client, called_ns, returned_ns, said });
}

/// Compares the response to a request for a group's offset with the model.
pub fn check_committed(world: &World, group: &str, place: Place, called_ns: u64, offset: Option<i64>) {
    world.verify("groups", format_args!("a client asked what group {group} has committed for {place}"), |model| {
        model.group(group).explains(called_ns, offset, |group| group.as_ref()?.offsets.get(&place.to_string()).copied())
    });
}
