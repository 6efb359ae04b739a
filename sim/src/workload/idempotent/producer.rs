//! A registered producer that numbers its batches itself. It has up to five in flight for each partition of its topic,
//! sends unanswered ones again, and raises an epoch when it gives up a batch. Each record must be in the log at most
//! once, in order.

use super::*;
use futures_util::future::join;
use seedlog_client::{Conditions, IN_FLIGHT_MAX as WINDOW_MAX, ProduceResults, ProduceSender, ProducerSequence};
use seedlog_runtime::clock;

/// A call without a final response.
#[derive(Clone)]
struct Open {
    call: CallId,
    records: Vec<Record>,
    position: ProducerSequence,
    /// The batch expects an offset that the log never reaches, so the log refuses it.
    is_bad: bool,
    /// Whether an earlier try may have written it.
    maybe: bool,
}

/// The state of one producer id.
struct Registered {
    /// By partition: the position of the next new batch.
    next: Vec<ProducerSequence>,
    /// The number of records so far, in all partitions and epochs.
    made: u64,
    open: Vec<Open>,
    /// The log has applied the registration or a batch of the producer after this time.
    active_ns: u64,
}

pub async fn produce(mut maker: Maker) {
    let mut caller = maker.caller();
    while !maker.is_over() {
        maker.back_off().await;
        let active_ns = now_ns();
        let registered = caller.client().register_producer().await;
        let Ok(id) = registered.inspect_err(|error| note_limit(&maker.world, error)) else {
            caller.failed();
            continue;
        };
        let next = vec![ProducerSequence { id, epoch: 0, sequence: 0 }; maker.partitions() as usize];
        let mut producer = Registered { next, made: 0, open: Vec::new(), active_ns };
        producer.work(&mut maker, &mut caller).await;
        producer.give_up(&maker.world, |_| true);
    }
}

impl Registered {
    /// Returns when the client stops or wants a new id, or when the log has forgotten the id.
    async fn work(&mut self, maker: &mut Maker, caller: &mut Caller) {
        let mut stream = caller.client().produce_stream().await.ok();
        while !maker.is_over() {
            let Some((requests, answers)) = &mut stream else {
                caller.failed();
                maker.back_off().await;
                stream = caller.fresh().produce_stream().await.ok();
                continue;
            };
            let added = self.add(maker);
            let sent_ns = now_ns();
            let (acked, error) = self.exchange(maker, requests, answers).await;
            if acked > self.open.len() - added {
                self.active_ns = sent_ns;
            }
            if error.is_none() && maker.rng.random_bool(0.05) {
                // The client acts as if the responses were lost, and asks another node.
                stream = None;
                continue;
            }
            self.open.drain(..acked);
            for _ in 0..added {
                if !maker.is_over() {
                    maker.pause().await;
                }
            }

            let error = match error {
                Some(error) => error,
                None if maker.rng.random_bool(0.02) => return,
                None => continue,
            };
            stream = None;
            note_limit(&maker.world, &error);
            if is_forgotten(&maker.world, &error) {
                self.check_idle(maker);
                // The other producers must get some room to write.
                return madsim::time::sleep(pause(600, &mut maker.rng)).await;
            }

            let Open { call, is_bad, .. } = self.open[0];
            if is_bad {
                // The log has none of the later batches of this partition.
                self.give_up(&maker.world, |open| open.call == call);
                self.raise_epoch(&maker.world, call.place);
            } else if maker.rng.random_bool(0.1) {
                // The log may still get these batches, but not after one of the new epoch.
                self.give_up(&maker.world, |open| open.call.place == call.place);
                self.raise_epoch(&maker.world, call.place);
            }
        }
    }

    /// The log has forgotten the producer. Half of the idle time allows for a time count and for clocks that run fast.
    fn check_idle(&self, maker: &Maker) {
        let idle_ms = (now_ns() - self.active_ns) / 1_000_000;
        if idle_ms < maker.plan.limits.producer_idle_ms / 2 {
            let what = format!("the producer of client {} is forgotten {idle_ms} ms after it was active", maker.client);
            maker.world.complain("limits", what);
        }
    }

    /// Makes new batches, and returns their number.
    fn add(&mut self, maker: &mut Maker) -> usize {
        let before = self.open.len();
        let wanted = [1, 1, 2, 3, WINDOW_MAX, IN_FLIGHT_MAX][maker.rng.random_range(0..6)];
        for _ in before..wanted {
            let next = &mut self.next[maker.move_on() as usize];
            if self.open.iter().filter(|open| open.call.place == maker.place).count() == WINDOW_MAX {
                break;
            }

            // If the log refuses a producer's first batch, the second one must not become the start.
            let is_bad = maker.rng.random_bool(if next.sequence == 0 { 0.3 } else { 0.02 });
            let (call, records) =
                maker.call(Produce { sequence: Some(self.made), life: next.id, ..Produce::default() });
            self.made += records.len() as u64;
            let position = std::mem::replace(next, next.after(records.len() as u32));
            self.open.push(Open { call, records, position, is_bad, maybe: false });
        }
        self.open.len() - before
    }

    /// Sends all open batches. Returns how many were acknowledged, and the error of the next one.
    async fn exchange(
        &mut self,
        maker: &Maker,
        requests: &mut ProduceSender,
        answers: &mut ProduceResults,
    ) -> (usize, Option<Error>) {
        let sending = async {
            for Open { call, records, position, is_bad, .. } in self.open.clone() {
                let expected_offset = is_bad.then_some(1 << 40);
                let conditions = Conditions { producer: Some(position), expected_offset, ..Conditions::default() };
                requests.set_partition(call.place.partition);
                if requests.send_if(records, &conditions).await.is_err() {
                    return;
                }
            }
        };
        let ((), (acked, error)) = join(sending, settle(maker, &self.open, answers)).await;
        let is_refused = error.as_ref().is_some_and(|error| error.outcome() == Certainty::NotWritten);
        for (nth, open) in self.open.iter_mut().enumerate() {
            open.maybe |= !(open.is_bad || nth == acked && is_refused);
        }
        (acked, error)
    }

    /// Numbers the open batches of the partition from 0.
    fn raise_epoch(&mut self, world: &World, place: Place) {
        world.fired("epoch_raised");
        let next = &mut self.next[place.partition as usize];
        next.epoch += 1;
        next.sequence = 0;
        for open in self.open.iter_mut().filter(|open| open.call.place == place) {
            open.position = *next;
            open.maybe = false;
            *next = next.after(open.records.len() as u32);
        }
    }

    fn give_up(&mut self, world: &World, is_chosen: impl Fn(&Open) -> bool) {
        for open in self.open.extract_if(.., |open| is_chosen(open)).filter(|open| !open.maybe) {
            world.lock().history[open.call].outcome = Outcome::Refused;
        }
    }
}

fn note_limit(world: &World, error: &Error) {
    if let Some(ApiError::ProducerLimit { .. }) = refusal(error) {
        world.fired("producer_refused");
    }
}

/// Takes responses up to the first error. Returns their number, and the error.
async fn settle(maker: &Maker, sent: &[Open], answers: &mut ProduceResults) -> (usize, Option<Error>) {
    let Maker { world, client, .. } = maker;
    let mut repeated = vec![0; maker.partitions() as usize];
    for (nth, Open { call, maybe, .. }) in sent.iter().enumerate() {
        let complain = |what: &str| world.complain("exactly once", format!("call {call} of client {client}: {what}"));
        // No response comes for a request that could not be sent.
        let answer = clock::timeout(PATIENCE, answers.next()).await.ok().flatten();
        let produced = match answer.unwrap_or(Err(Error::ConnectionBroken)) {
            Ok(produced) => produced,
            Err(error) => {
                world.event(format!("producer {client} call {call}: {error}"));
                is_gone(world, *client, call.place, &error);
                // A batch may overtake an earlier one whose node had to wait for a leader.
                let follows = sent[..nth].iter().any(|earlier| earlier.call.place == call.place);
                let has_overtaken = follows && matches!(error, Error::Server(ApiError::SequenceGap { .. }));
                if cluster::is_out_of_sequence(&error) && !has_overtaken {
                    complain(&error.to_string());
                }
                return (nth, Some(error));
            }
        };
        if produced.repeated {
            world.fired("repeated");
            if !maybe {
                complain("it was sent once, and its response says that it was repeated");
            }
            repeated[call.place.partition as usize] += 1;
            if repeated[call.place.partition as usize] == WINDOW_MAX {
                world.fired("five_batches_repeated");
            }
        }
        answered(world, *client, *call, &Ok(produced));
    }
    (sent.len(), None)
}
