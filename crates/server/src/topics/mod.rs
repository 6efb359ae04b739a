//! What the topic requests of all protocols share. The handlers are `native/topics.rs` and `kafka/topics.rs`.

pub(crate) mod auto_create;
pub(crate) mod configs;
pub(crate) mod similar_names;
