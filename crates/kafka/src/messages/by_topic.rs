//! Most messages group their partitions by topic.

use crate::wire::messages;

messages! {
    /// A topic name with one element for each partition that the message concerns.
    ByTopic<P> {
        name: String,
        partitions: Vec<P>,
    }
}
