//! An administrator who changes a topic's settings and a group's offsets at one node, and checks the effect at another.

use super::*;
use seedlog_client::Conditions;
use seedlog_client::kafka::messages::{
    ByResource, ConfigChange, ConfigQuery, DescribeConfigsRequest, DescribedConfig, EARLIEST,
    IncrementalAlterConfigsRequest, OffsetCommitRequest, OffsetDeleteRequest, OffsetFetchRequest, OffsetToCommit,
    Resource,
};

const MESSAGE_BYTES: &str = "max.message.bytes";
/// No other client changes these settings. Each accepts the numbers from [`VALUE_MIN`] on.
const SETTINGS: [&str; 3] = [MESSAGE_BYTES, "segment.jitter.ms", "delete.retention.ms"];
/// As a value of `max.message.bytes`, this refuses no batch of another client.
const VALUE_MIN: i64 = 8 << 20;
/// Above the record limit of a simulated node, and below its batch limit.
const LARGE_RECORD_BYTES: usize = 17 << 10;

struct SettingsAdmin {
    context: ClientContext,
    session: KafkaSession,
    group: String,
}

pub async fn work(context: ClientContext) {
    let mut admin =
        SettingsAdmin { session: KafkaSession::new(&context), group: format!("admin-{}", context.client), context };
    while !admin.context.is_over() {
        if admin.context.plan.has_level_6() && admin.context.rng.random_bool(0.15) {
            admin.change_default_retention().await;
        } else if admin.context.rng.random_bool(0.7) {
            let was_raised = is_raised_since(&admin.context, now_ns());
            admin.change_setting().await;
            admin.session.switch_node();
            if !was_raised {
                let context = &admin.context;
                join_all((1..=context.plan.nodes).map(|node| check_large_record(context, node))).await;
            }
            admin.check_settings().await;
        } else {
            admin.change_offset().await;
            admin.session.switch_node();
            admin.check_offset().await;
        }
        madsim::time::sleep(draw_pause(150, &mut admin.context.rng)).await;
    }
}

impl SettingsAdmin {
    fn resource(&self) -> Resource {
        Resource { kind: Resource::TOPIC, name: self.context.place.topic.to_owned() }
    }

    /// `error` is `None` if there was no response.
    fn succeeded(&self, request: &str, error: Option<ErrorCode>) -> bool {
        if let Some(error) = error.filter(|error| *error != ErrorCode::NONE) {
            expect_retriable(&self.context, request, error);
        }
        error == Some(ErrorCode::NONE)
    }

    async fn change_setting(&mut self) {
        let rng = &mut self.context.rng;
        let name = SETTINGS[rng.random_range(0..SETTINGS.len())];
        let value = rng.random_bool(0.6).then(|| rng.random_range(VALUE_MIN..2 * VALUE_MIN));
        let change = ConfigChange {
            name: name.to_owned(),
            operation: if value.is_some() { ConfigChange::SET } else { ConfigChange::DELETE },
            value: value.map(|value| value.to_string()),
        };
        let resources = vec![ByResource { resource: self.resource(), configs: vec![change] }];
        let called_ns = now_ns();
        let response = self.session.call(IncrementalAlterConfigsRequest { resources, validate_only: false }).await;

        if self.succeeded("IncrementalAlterConfigs", response.map(|it| it.resources[0].error)) {
            self.check_setting(name, called_ns, value.map(|value| value.to_string()));
        }
    }

    /// The model checks that each topic inherits the default. It is too long to delete a record.
    async fn change_default_retention(&mut self) {
        let rng = &mut self.context.rng;
        let value = rng.random_bool(0.7).then(|| rng.random_range(1_u64 << 40..1 << 41).to_string());
        let operation = if value.is_some() { ConfigChange::SET } else { ConfigChange::DELETE };
        let configs = vec![ConfigChange { name: "log.retention.ms".to_owned(), operation, value: value.clone() }];
        let resources =
            vec![ByResource { resource: Resource { kind: Resource::BROKER, name: String::new() }, configs }];
        let called_ns = now_ns();
        let response = self.session.call(IncrementalAlterConfigsRequest { resources, validate_only: false }).await;

        if self.succeeded("a change of the defaults", response.map(|it| it.resources[0].error)) {
            let ClientContext { client, world, .. } = &self.context;
            world.count("topic_default_changed");
            world.verify("kafka", format_args!("client {client} set the default retention"), |model| {
                model
                    .cluster_defaults
                    .check_linearizable(called_ns, value, |defaults| defaults.get("retention.ms").cloned())
            });
        }
    }

    /// The setting must have had this value at some time since `called_ns`.
    fn check_setting(&self, name: &str, called_ns: u64, value: Option<String>) {
        let ClientContext { client, place, world, .. } = &self.context;
        world.verify("kafka", format_args!("client {client} set or read {name} of {place}"), |model| {
            model
                .topic(place.topic)
                .check_linearizable(called_ns, value, |topic| topic.as_ref()?.configs.get(name).cloned())
        });
    }

    async fn check_settings(&mut self) {
        let resources =
            vec![ConfigQuery { resource: self.resource(), names: Some(SETTINGS.map(str::to_owned).into()) }];
        let request = DescribeConfigsRequest { resources, ..DescribeConfigsRequest::default() };
        let called_ns = now_ns();
        let Some(described) = self.session.call(request).await.and_then(|mut it| it.resources.pop()) else { return };
        if !self.succeeded("DescribeConfigs", Some(described.result.error)) {
            return;
        }

        for name in SETTINGS {
            let own =
                described.configs.iter().find(|it| it.config.name == name && it.source == DescribedConfig::OF_TOPIC);
            self.check_setting(name, called_ns, own.and_then(|own| own.config.value.clone()));
        }
        self.context.world.count("kafka_settings_read_back");
    }

    async fn change_offset(&mut self) {
        let place = self.context.place;
        let partition = place.partition.cast_signed();
        let group = self.group.clone();
        let offset = [None, Some(EARLIEST), Some(0)][self.context.rng.random_range(0..3)];
        let called_ns = now_ns();
        let error = match offset {
            Some(offset) => {
                let topics = by_topic(place, vec![OffsetToCommit { partition, offset, ..Default::default() }]);
                let response = self.session.call(OffsetCommitRequest { group, topics, ..Default::default() }).await;
                response.map(|response| response.topics[0].partitions[0].error)
            }
            None => {
                let response =
                    self.session.call(OffsetDeleteRequest { group, topics: by_topic(place, vec![partition]) }).await;
                response.map(|response| match response.error {
                    ErrorCode::NONE => response.topics[0].partitions[0].error,
                    // The first commit creates the group.
                    ErrorCode::GROUP_ID_NOT_FOUND => ErrorCode::NONE,
                    error => error,
                })
            }
        };
        if self.succeeded("a change of an offset", error) {
            check_committed(&self.context.world, &self.group, place, called_ns, offset);
        }
    }

    async fn check_offset(&mut self) {
        let place = self.context.place;
        let topics = Some(by_topic(place, vec![place.partition.cast_signed()]));
        let request = OffsetFetchRequest::of_group(&self.group, topics);
        let called_ns = now_ns();
        let Some(response) = self.session.call(request).await else { return };
        let response = response.into_single();
        if self.succeeded("OffsetFetch", Some(response.error))
            && let found = &response.topics[0].partitions[0]
            && self.succeeded("OffsetFetch", Some(found.error))
        {
            let offset = Some(found.offset).filter(|offset| *offset != -1);
            check_committed(&self.context.world, &self.group, place, called_ns, offset);
        }
    }
}

/// Once `max.message.bytes` is raised, no node may refuse a large record for its size. The write expects an offset
/// that the log never reaches, so it appends nothing.
async fn check_large_record(context: &ClientContext, node: u32) {
    let called_ns = now_ns();
    if !is_raised_since(context, called_ns) {
        return;
    }

    // A record that compresses to less than the limit would be accepted anyway.
    let options = Options { compression: Compression::None, response_timeout: RESPONSE_TIMEOUT, ..Options::default() };
    let client = bind_to_partition(connect_with_options(context.plan.site, node, options), context.place);
    let record = Record { value: vec![0; LARGE_RECORD_BYTES].into(), ..Record::default() };
    let conditions = Conditions { expected_offset: Some(1 << 40), ..Conditions::default() };
    if let Err(Error::Server(refusal)) = client.produce_if(vec![record], &conditions).await
        && refusal.is_caused_by_the_records()
        && is_raised_since(context, called_ns)
    {
        let what = format!("{MESSAGE_BYTES} of {} is raised, but node {node} says: {refusal}", context.place);
        context.world.fail("kafka", what);
    }
}

/// Whether `max.message.bytes` has been raised all the time since `at_ns`.
fn is_raised_since(context: &ClientContext, at_ns: u64) -> bool {
    let model = &mut context.world.lock().model;
    let mut topics = model.topic(context.place.topic).since(at_ns);
    topics.all(|topic| topic.as_ref().is_some_and(|topic| topic.configs.contains_key(MESSAGE_BYTES)))
}
