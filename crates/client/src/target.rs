//! The topic and the partition that the calls of a client address.

use seedlog_api::v1::{ConsumeRequest, ProduceRequest};
use seedlog_records::DEFAULT_TOPIC;

/// The fields have the form that requests need. The default value addresses the topic `default`.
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

    pub fn produce(&self, request: ProduceRequest) -> ProduceRequest {
        let Target { topic, topic_id, partition } = self.clone();
        ProduceRequest { topic, topic_id, partition, ..request }
    }

    pub fn consume(&self, request: ConsumeRequest) -> ConsumeRequest {
        let Target { topic, topic_id, partition } = self.clone();
        ConsumeRequest { topic, topic_id, partition, ..request }
    }
}
