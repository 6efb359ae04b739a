//! The handlers of seedlog's own API, `log.v1`, which both `grpc/` and `http/` call. Kafka's handlers are in `kafka/`.

pub(crate) mod admin;
pub(crate) mod backup;
pub(crate) mod backup_reports;
pub(crate) mod bookmarks;
pub(crate) mod consume;
pub(crate) mod consume_stream;
pub(crate) mod erasure;
pub(crate) mod groups;
pub(crate) mod partitioning;
pub(crate) mod produce;
pub(crate) mod produce_stream;
pub(crate) mod scrub;
pub(crate) mod search;
pub(crate) mod servers;
pub(crate) mod topics;
pub(crate) mod transactions;
