//! A client that searches all kinds of topic in small steps at changing nodes, and reads them from a time.

use super::*;
use crate::checks::search::{SearchedPartition, check_step};
use crate::histories::{CHANGELOG, COMPACTED_OUTPUTS, OUTPUTS, SCRATCH_TOPIC};
use crate::model::{Model, Partition, Topic};
use rand::seq::IndexedRandom as _;
use seedlog_client::{Fetch, SearchRange, SearchRequest, SearchResponse, Start};
use seedlog_runtime::rng::keyed;

/// The client gives up a search after this many requests.
const STEPS_MAX: u32 = 16;

struct Searcher {
    client: u32,
    nodes: u32,
    world: World,
    rng: ChaCha12Rng,
    caller: Caller,
}

/// A topic just before a request.
struct TopicBeforeRequest {
    /// The first partition.
    place: TopicPartition,
    called_ns: u64,
    stable_ends: Vec<u64>,
}

pub async fn work(client: u32, plan: Plan, world: World) {
    let mut names = vec![plan.busy_partition().0, CHANGELOG, OUTPUTS, COMPACTED_OUTPUTS, SCRATCH_TOPIC];
    names.extend(plan.topics().into_iter().map(|(name, _)| name));
    let rng = keyed(plan.seed, &["searcher".into(), u64::from(client).into()]);
    let mut searcher = Searcher { client, nodes: plan.nodes, world, rng, caller: Caller::new(&plan, client) };

    while !searcher.world.is_stopping() {
        madsim::time::sleep(draw_pause(100, &mut searcher.rng)).await;
        let name = names[searcher.rng.random_range(0..names.len())];
        let Some(topic) = searcher.world.lock().model.topic(name).now().clone() else { continue };
        let place = TopicPartition { topic: name, topic_id: topic.id, partition: 0 };
        if searcher.rng.random_bool(0.75) {
            searcher.search(place).await;
        } else {
            searcher.read_from_a_time(place).await;
        }
    }
}

impl Searcher {
    async fn search(&mut self, place: TopicPartition) {
        let mut request = self.draw_request(&TopicBeforeRequest::now(&self.world, place));
        let mut previous_node = None;
        for _ in 0..STEPS_MAX {
            let before = TopicBeforeRequest::now(&self.world, place);
            match topics::with_short_timeout(self.connect(place).search(request.clone())).await {
                Ok(response) => {
                    self.check(&before, &request, &response);
                    let node = self.caller.node();
                    if previous_node.replace(node).is_some_and(|previous| previous != node) {
                        self.world.count("search_continued_at_another_node");
                    }
                    if response.remaining.is_empty() {
                        return self.world.count("search_finished");
                    }
                    request.ranges = response.remaining;
                }
                Err(error) => self.check_error(&before, &error),
            }
            if is_deleted(&self.world, place) {
                return;
            }

            // The steps grow, so that most searches finish. Without a pause, the next node is more likely to lag.
            request.max_records += self.rng.random_range(0..=2 * request.max_records);
            let pause_ms_mean = [0, 0, 20, 200][self.rng.random_range(0..4usize)];
            madsim::time::sleep(draw_pause(pause_ms_mean, &mut self.rng)).await;
        }
    }

    async fn read_from_a_time(&mut self, place: TopicPartition) {
        let before = TopicBeforeRequest::now(&self.world, place);
        let example = self.draw_record(&before);
        let place = place.with(example.partition);
        let time_ms = self.draw_time_near(&example);

        let fetch = Fetch { start: Start::Time(time_ms), records_max: 1, bytes_max: 0, wait: Duration::ZERO };
        let records =
            match topics::with_short_timeout(self.connect(place).partition(place.partition).fetch(fetch)).await {
                Ok(records) => records,
                Err(error) if error.out_of_range().is_some() => Vec::new(),
                Err(error) => return self.check_error(&before, &error),
            };
        self.world.verify("search", format_args!("client {} read {place} from time {time_ms}", self.client), |model| {
            before.compare(model, |topic| topic[place.partition as usize].check_start(time_ms, records.first()))
        });
    }

    /// A client of the whole topic at any node.
    fn connect(&mut self, place: TopicPartition) -> Client {
        self.caller.move_to(self.rng.random_range(1..=self.nodes));
        self.caller.client().topic(place.topic).topic_id(place.topic_id)
    }

    fn check(&self, before: &TopicBeforeRequest, request: &SearchRequest, response: &SearchResponse) {
        let Searcher { client, world, .. } = self;
        let SearchResponse { records, remaining, .. } = response;
        let source = format!("{}#{} at node {}", before.place.topic, before.place.topic_id, self.caller.node());
        world.event(format!("client {client} reads {} records in a search of {source}: {remaining:?}", records.len()));
        world.verify("search", format_args!("client {client} searched {source} with {request:?}"), |model| {
            before.compare(model, |topic| check_step(topic, request, response))
        });

        if records.is_empty() && !remaining.is_empty() {
            world.count("search_step_without_records");
        }
        for range in request.ranges.iter().filter(|range| range.reached_ms.is_some()) {
            if range.first_offset < world.start_offset(before.place.with(range.partition)) {
                world.count("search_overtaken_by_a_trim");
            }
        }
    }

    /// Fails the run after an error that no fault explains. In particular, a trim must not end a search.
    fn check_error(&self, before: &TopicBeforeRequest, error: &Error) {
        use ApiError::{Internal, Malformed, OffsetOutOfRange, TopicDeleted, UnknownPartition, UnknownTopic};
        let Searcher { client, world, .. } = self;
        let is_wrong = match refusal(error) {
            Some(OffsetOutOfRange { .. } | Malformed { .. }) => true,
            Some(TopicDeleted { .. } | UnknownTopic { .. } | UnknownPartition { .. }) => {
                !is_deleted(world, before.place)
            }
            Some(Internal { .. }) => world.are_disks_sound_since(before.called_ns),
            _ => false,
        };

        let what =
            format!("client {client} cannot search {} at node {}: {error}", before.place.topic, self.caller.node());
        if is_wrong {
            world.fail("search", what);
        } else {
            world.event(what);
        }
    }

    /// The conditions come from records of the topic, so that most searches find something.
    fn draw_request(&mut self, before: &TopicBeforeRequest) -> SearchRequest {
        let mut examples = [(); 3].map(|()| self.draw_record(before));
        examples.sort_by_key(Record::timestamp_ms);
        let [older, wanted, newer] = examples;
        let since_ms = self.draw_time_near(&older);
        let until_ms = self.draw_time_near(&newer).max(since_ms);

        SearchRequest {
            ranges: if self.rng.random_bool(0.3) { self.draw_ranges(before) } else { Vec::new() },
            text: if self.rng.random_bool(0.35) { self.draw_text(&wanted) } else { String::new() },
            key: wanted.key.filter(|_| self.rng.random_bool(0.35)),
            since_ms: self.rng.random_bool(0.35).then_some(since_ms),
            until_ms: self.rng.random_bool(0.25).then_some(until_ms),
            newest_first: self.rng.random_bool(0.5),
            max_records: self.rng.random_range(0..8),
            ..SearchRequest::default()
        }
    }

    /// Some of the offsets are trimmed, and some do not exist yet.
    fn draw_ranges(&mut self, before: &TopicBeforeRequest) -> Vec<SearchRange> {
        let mut ranges = Vec::new();
        for (partition, end) in (0..).zip(&before.stable_ends) {
            let first_offset = self.rng.random_range(0..end + 3);
            let end_offset = self.rng.random_bool(0.7).then(|| first_offset + self.rng.random_range(0..100));
            if self.rng.random_bool(0.7) {
                ranges.push(SearchRange { partition, first_offset, end_offset, ..SearchRange::default() });
            }
        }
        ranges
    }

    /// A few characters near the beginning of one field, in any case.
    fn draw_text(&mut self, record: &Record) -> String {
        let mut fields = vec![&record.value[..]];
        fields.extend(record.key.as_deref());
        fields.extend(record.headers.iter().flat_map(|header| [header.name.as_bytes(), &header.value[..]]));
        let field = fields.choose(&mut self.rng).expect("a record has a value");

        let part = field.iter().skip(self.rng.random_range(0..4)).take(self.rng.random_range(3..12));
        let text: String = part.take_while(|byte| byte.is_ascii()).map(|byte| char::from(*byte)).collect();
        if self.rng.random_bool(0.5) { text.to_ascii_uppercase() } else { text }
    }

    fn draw_time_near(&mut self, record: &Record) -> i64 {
        record.timestamp_ms() + self.rng.random_range(-1..=1)
    }

    /// A record as readers would see it. It may be aborted, removed or just trimmed. An empty partition gives an empty
    /// record.
    fn draw_record(&mut self, before: &TopicBeforeRequest) -> Record {
        let model = &self.world.lock().model;
        let topic = before.searched(model);
        let number = self.rng.random_range(0..topic.len());
        let searched = &topic[number];

        let offset = self.rng.random_range(searched.partition.start().saturating_sub(3)..=searched.partition.end());
        let committed = searched.partition.records.range(..=offset).next_back();
        let record = committed.map(|(_, it)| it.record.clone()).unwrap_or_default();
        Record { partition: number as u32, timestamp_ms: Some(record.timestamp_ms()), ..record }
    }
}

impl TopicBeforeRequest {
    fn now(world: &World, place: TopicPartition) -> TopicBeforeRequest {
        let model = &mut world.lock().model;
        let stable_ends = partitions(model, place).map(Partition::stable_end).collect();
        TopicBeforeRequest { place, called_ns: now_ns(), stable_ends }
    }

    /// The topic may have more partitions by now.
    fn searched<'a>(&self, model: &'a Model) -> Vec<SearchedPartition<'a>> {
        let known_ends = self.stable_ends.iter().copied().chain(std::iter::repeat(0));
        partitions(model, self.place)
            .zip(known_ends)
            .map(|(partition, known_end)| SearchedPartition { partition, known_end })
            .collect()
    }

    /// Runs `check`, unless the topic was deleted during the request.
    fn compare(
        &self,
        model: &mut Model,
        check: impl FnOnce(&[SearchedPartition<'_>]) -> Result<(), String>,
    ) -> Result<(), String> {
        let is_same = |it: &Topic| it.id == self.place.topic_id;
        let is_unchanged =
            model.topic(self.place.topic).since(self.called_ns).all(|it| it.as_ref().is_some_and(is_same));
        if is_unchanged { check(&self.searched(model)) } else { Ok(()) }
    }
}

/// All partitions of the topic of `place`.
fn partitions(model: &Model, place: TopicPartition) -> impl Iterator<Item = &Partition> {
    (0..).map_while(move |number| model.partition(place.with(number)).ok())
}

fn is_deleted(world: &World, place: TopicPartition) -> bool {
    compaction::view(world, place, |partition| partition.is_deleted)
}
