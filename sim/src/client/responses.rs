//! Records and checks the responses that clients of several workloads get.

use super::*;

/// Checks the error of a read. Fails the run if the response was invalid, or if the node called an offset out of range
/// although the reported range contains it. A missing partition is recorded in the history.
pub fn check_read_error(world: &World, client: u32, place: TopicPartition, error: &Error) {
    note_if_partition_gone(world, client, place, error);
    if let Error::BadResponse { what } = error {
        world.fail("in order", format!("in {place}, client {client} got {what}"));
    }
    if let Error::Server(ApiError::OffsetOutOfRange { asked, first, next, .. }) = error
        && (first..next).contains(&asked)
    {
        let what =
            format!("client {client} was told that offset {asked} of {place} is out of the range {first}..{next}");
        world.fail("linearizable", what);
    }
}

/// The error that a node returned for the last attempt, if any.
pub fn refusal(error: &Error) -> Option<&ApiError> {
    match error {
        Error::Server(refusal) => Some(refusal),
        Error::Unsettled { last } => refusal(last),
        _ => None,
    }
}

/// Returns whether the error says that the log has forgotten the producer, which then needs a new id. Fails the run if
/// the log has room for all producers.
pub fn note_if_producer_forgotten(world: &World, error: &Error) -> bool {
    let Some(ApiError::ProducerForgotten { .. }) = refusal(error) else { return false };
    world.count("producer_forgotten");
    if !world.lock().forgets_producers {
        world.fail("exactly once", format!("the log has room for all producers, and says: {error}"));
    }
    true
}

/// If the error says that the partition does not exist, records this in the history and returns true.
pub fn note_if_partition_gone(world: &World, client: u32, place: TopicPartition, error: &Error) -> bool {
    use ApiError::{TopicDeleted, UnknownPartition, UnknownTopic};
    let Some(TopicDeleted { .. } | UnknownTopic { .. } | UnknownPartition { .. }) = refusal(error) else {
        return false;
    };
    let answer =
        ExistenceResponse { client, topic_id: place.topic_id, exists: false, called_ns: 0, returned_ns: now_ns() };
    world.lock().history.existences.push(answer);
    true
}

/// Compares what a response says about a partition with the model, and adds it to the history.
pub fn record_response(world: &World, client: u32, place: TopicPartition, called_ns: u64, said: PartitionFact) {
    world.verify("linearizable", format_args!("client {client} asked for {} of {place}", said.question()), |model| {
        model.partition(place)?.check_response(called_ns, &said)
    });
    let mut world = world.lock();
    let returned_ns = now_ns();
    world.event(format!("client {client} is told {said:?} of {place}"));
    world.history[place].calls.push(AnsweredCall { client, called_ns, returned_ns, said });
}

/// Compares the response to a request for a group's offset with the model.
pub fn check_committed(world: &World, group: &str, place: TopicPartition, called_ns: u64, offset: Option<i64>) {
    world.verify("groups", format_args!("a client asked what group {group} has committed for {place}"), |model| {
        model
            .group(group)
            .check_linearizable(called_ns, offset, |group| group.as_ref()?.offsets.get(&place.to_string()).copied())
    });
}
