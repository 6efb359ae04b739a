//! The topic and the partition that the calls of a client address.

use seedlog_api::v1::{ConsumeRequest, ProduceRequest};
use seedlog_records::DEFAULT_TOPIC;

/// A topic and optionally a partition, as requests encode them: an empty name stands for the topic `default`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) struct Target {
    pub topic: String,
    pub topic_id: Option<u32>,
    pub partition: Option<u32>,
}

impl Target {
    pub fn named(name: &str) -> Target {
        let topic = if name == DEFAULT_TOPIC { "" } else { name };
        Target { topic: topic.to_owned(), ..Target::default() }
    }

    pub fn is_default(&self) -> bool {
        self.topic.is_empty()
    }

    pub fn apply_to_produce(&self, request: ProduceRequest) -> ProduceRequest {
        let Target { topic, topic_id, partition } = self.clone();
        ProduceRequest { topic, topic_id, partition, ..request }
    }

    pub fn apply_to_consume(&self, request: ConsumeRequest) -> ConsumeRequest {
        let Target { topic, topic_id, partition } = self.clone();
        ConsumeRequest { topic, topic_id, partition, ..request }
    }
}
