//! Most messages group their partitions by topic.

use crate::wire::messages;

messages! {
    /// One element for each of some partitions of a topic.
    ByTopic<P> {
        name: String,
        partitions: Vec<P>,
    }
}
