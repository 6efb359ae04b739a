//! A registered producer that numbers its batches itself. It has up to five in flight for each partition of its topic,
//! sends unanswered ones again, and raises an epoch when it gives up a batch. Each record must be in the log at most
//! once, in order.

use super::*;
use futures_util::future::join;
use seedlog_client::{Conditions, IN_FLIGHT_MAX as WINDOW_MAX, ProduceResults, ProduceSender, ProducerSequence};
use seedlog_runtime::clock;

/// A call without a final response.
#[derive(Clone)]
struct PendingBatch {
    call: CallId,
    records: Vec<Record>,
    position: ProducerSequence,
    /// The batch expects an offset that the log never reaches, so the log refuses it.
    must_be_refused: bool,
    /// Whether an earlier try may have written it.
    may_be_written: bool,
}

/// The state of one producer id.
struct RegisteredProducer {
    /// By partition: the position of the next new batch.
    next: Vec<ProducerSequence>,
    /// The number of records so far, in all partitions and epochs.
    record_count: u64,
    open: Vec<PendingBatch>,
    /// The log has applied the registration or a batch of the producer after this time.
    active_ns: u64,
}

pub async fn produce(mut context: ClientContext) {
    let mut caller = context.caller();
    while !context.is_over() {
        context.back_off().await;
        let active_ns = now_ns();
        let registered = caller.client().register_producer().await;
        let Ok(id) = registered.inspect_err(|error| note_limit(&context.world, error)) else {
            caller.fail_over();
            continue;
        };
        let next = vec![ProducerSequence { id, epoch: 0, sequence: 0 }; context.partitions() as usize];
        let mut producer = RegisteredProducer { next, record_count: 0, open: Vec::new(), active_ns };
        producer.work(&mut context, &mut caller).await;
        producer.give_up(&context.world, |_| true);
    }
}

impl RegisteredProducer {
    /// Returns when the client stops or wants a new id, or when the log has forgotten the id.
    async fn work(&mut self, context: &mut ClientContext, caller: &mut Caller) {
        let mut stream = caller.client().produce_stream().await.ok();
        while !context.is_over() {
            let Some((requests, answers)) = &mut stream else {
                caller.fail_over();
                context.back_off().await;
                stream = caller.fresh_client().produce_stream().await.ok();
                continue;
            };
            let added = self.add_batches(context);
            let sent_ns = now_ns();
            let (acked, error) = self.exchange(context, requests, answers).await;
            if acked > self.open.len() - added {
                self.active_ns = sent_ns;
            }
            if error.is_none() && context.rng.random_bool(0.05) {
                // The client acts as if the responses were lost, and asks another node.
                stream = None;
                continue;
            }
            self.open.drain(..acked);
            for _ in 0..added {
                if !context.is_over() {
                    context.pause().await;
                }
            }

            let error = match error {
                Some(error) => error,
                None if context.rng.random_bool(0.02) => return,
                None => continue,
            };
            stream = None;
            note_limit(&context.world, &error);
            if note_if_producer_forgotten(&context.world, &error) {
                self.check_idle(context);
                // The other producers must get some room to write.
                return madsim::time::sleep(draw_pause(600, &mut context.rng)).await;
            }

            let PendingBatch { call, must_be_refused, .. } = self.open[0];
            if must_be_refused {
                // The log has none of the later batches of this partition.
                self.give_up(&context.world, |open| open.call == call);
                self.raise_epoch(&context.world, call.place);
            } else if context.rng.random_bool(0.1) {
                // The log may still get these batches, but not after one of the new epoch.
                self.give_up(&context.world, |open| open.call.place == call.place);
                self.raise_epoch(&context.world, call.place);
            }
        }
    }

    /// Fails the run if the log has forgotten the producer too early. Only half of the idle time is required, to allow
    /// for the interval between time counts and for fast clocks.
    fn check_idle(&self, context: &ClientContext) {
        let idle_ms = (now_ns() - self.active_ns) / 1_000_000;
        if idle_ms < context.plan.limits.producer_idle_ms / 2 {
            let what =
                format!("the producer of client {} is forgotten {idle_ms} ms after it was active", context.client);
            context.world.fail("limits", what);
        }
    }

    /// Makes new batches, and returns their number.
    fn add_batches(&mut self, context: &mut ClientContext) -> usize {
        let before = self.open.len();
        let wanted = [1, 1, 2, 3, WINDOW_MAX, IN_FLIGHT_MAX][context.rng.random_range(0..6)];
        for _ in before..wanted {
            let next = &mut self.next[context.choose_partition() as usize];
            if self.open.iter().filter(|open| open.call.place == context.place).count() == WINDOW_MAX {
                break;
            }

            // If the log refuses a producer's first batch, the second one must not become the start.
            let must_be_refused = context.rng.random_bool(if next.sequence == 0 { 0.3 } else { 0.02 });
            let (call, records) = context.prepare_produce(Produce {
                sequence: Some(self.record_count),
                life: next.id,
                ..Produce::default()
            });
            self.record_count += records.len() as u64;
            let position = std::mem::replace(next, next.after(records.len() as u32));
            self.open.push(PendingBatch { call, records, position, must_be_refused, may_be_written: false });
        }
        self.open.len() - before
    }

    /// Sends all open batches. Returns how many were acknowledged, and the error of the next one.
    async fn exchange(
        &mut self,
        context: &ClientContext,
        requests: &mut ProduceSender,
        answers: &mut ProduceResults,
    ) -> (usize, Option<Error>) {
        let sending = async {
            for PendingBatch { call, records, position, must_be_refused, .. } in self.open.clone() {
                let expected_offset = must_be_refused.then_some(1 << 40);
                let conditions = Conditions { producer: Some(position), expected_offset, ..Conditions::default() };
                requests.set_partition(call.place.partition);
                if requests.send_if(records, &conditions).await.is_err() {
                    return;
                }
            }
        };
        let ((), (acked, error)) = join(sending, receive_responses(context, &self.open, answers)).await;
        let is_refused = error.as_ref().is_some_and(|error| error.outcome() == Certainty::NotWritten);
        for (nth, open) in self.open.iter_mut().enumerate() {
            open.may_be_written |= !(open.must_be_refused || nth == acked && is_refused);
        }
        (acked, error)
    }

    /// Numbers the open batches of the partition from 0.
    fn raise_epoch(&mut self, world: &World, place: TopicPartition) {
        world.count("epoch_raised");
        let next = &mut self.next[place.partition as usize];
        next.epoch += 1;
        next.sequence = 0;
        for open in self.open.iter_mut().filter(|open| open.call.place == place) {
            open.position = *next;
            open.may_be_written = false;
            *next = next.after(open.records.len() as u32);
        }
    }

    fn give_up(&mut self, world: &World, is_chosen: impl Fn(&PendingBatch) -> bool) {
        for open in self.open.extract_if(.., |open| is_chosen(open)).filter(|open| !open.may_be_written) {
            world.lock().history[open.call].outcome = Outcome::Refused;
        }
    }
}

fn note_limit(world: &World, error: &Error) {
    if let Some(ApiError::ProducerLimit { .. }) = refusal(error) {
        world.count("producer_refused");
    }
}

/// Takes responses up to the first error. Returns their number, and the error.
async fn receive_responses(
    context: &ClientContext,
    sent: &[PendingBatch],
    answers: &mut ProduceResults,
) -> (usize, Option<Error>) {
    let ClientContext { world, client, .. } = context;
    let mut repeated = vec![0; context.partitions() as usize];
    for (nth, PendingBatch { call, may_be_written, .. }) in sent.iter().enumerate() {
        let fail = |what: &str| world.fail("exactly once", format!("call {call} of client {client}: {what}"));
        // No response comes for a request that could not be sent.
        let answer = clock::timeout(RESPONSE_TIMEOUT, answers.next()).await.ok().flatten();
        let produced = match answer.unwrap_or(Err(Error::ConnectionBroken)) {
            Ok(produced) => produced,
            Err(error) => {
                world.event(format!("producer {client} call {call}: {error}"));
                note_if_partition_gone(world, *client, call.place, &error);
                // A batch may overtake an earlier one whose node had to wait for a leader.
                let follows = sent[..nth].iter().any(|earlier| earlier.call.place == call.place);
                let has_overtaken = follows && matches!(error, Error::Server(ApiError::SequenceGap { .. }));
                if cluster::is_out_of_sequence(&error) && !has_overtaken {
                    fail(&error.to_string());
                }
                return (nth, Some(error));
            }
        };
        if produced.repeated {
            world.count("repeated");
            if !may_be_written {
                fail("it was sent once, and its response says that it was repeated");
            }
            repeated[call.place.partition as usize] += 1;
            if repeated[call.place.partition as usize] == WINDOW_MAX {
                world.count("five_batches_repeated");
            }
        }
        record_produce_response(world, *client, *call, &Ok(produced));
    }
    (sent.len(), None)
}
