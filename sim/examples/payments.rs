//! Tests a small service against a simulated cluster. The service appends each payment to a ledger topic. When a call
//! fails, it looks whether the payment is there, and otherwise sends it again.
//!
//! That is a bug: the first call can still commit after the service has looked, and the customer pays twice. With
//! `is_fixed`, the service also names the offset that the payment must get. `docs/guides/simulate-your-service.md` has
//! the commands that find the bug.

use seedlog_sim::plan::Plan;
use seedlog_sim::rand::RngExt as _;
use seedlog_sim::rand_chacha::ChaCha12Rng;
use seedlog_sim::seedlog_client::{Client, Conditions, Error, Options, Record, Start};
use seedlog_sim::workload::{ClientContext, Clients, Registration, Workload};
use serde::{Deserialize, Serialize};
use std::process::ExitCode;
use std::time::Duration;

/// The service under test. It is the only writer of its ledger, so payment N belongs at offset N.
struct PaymentService {
    ledger: Client,
    is_fixed: bool,
}

impl PaymentService {
    async fn pay(&self, payment: u64, is_retry: bool) -> Result<(), Error> {
        if is_retry && self.ledger_length().await? > payment {
            return Ok(());
        }
        let record = Record { value: format!("payment {payment}").into(), ..Record::default() };
        let conditions = Conditions { expected_offset: self.is_fixed.then_some(payment), ..Conditions::default() };
        self.ledger.produce_if(vec![record], &conditions).await.map(drop)
    }

    async fn ledger_length(&self) -> Result<u64, Error> {
        Ok(self.ledger.info().await?.partitions[0].next_offset)
    }
}

/// The settings of the test. A plan has them in the table `[workload.payments]`.
#[derive(Default, Clone, Copy, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Payments {
    shops: u32,
    is_fixed: bool,
}

impl Workload for Payments {
    const NAME: &str = "payments";
    const SUMMARY: &str = "shops that append payments to their ledgers, and retry";
    const WORK: &[&str] = &["paid"];

    fn draw(_: &mut Plan, rng: &mut ChaCha12Rng) -> Option<Payments> {
        Some(Payments { shops: rng.random_range(1..=3), is_fixed: false })
    }

    fn start(self, clients: &mut Clients) {
        for client in 10_000..10_000 + self.shops {
            clients.spawn_writer(client, run_shop(clients.context(client), self));
            clients.check_at_end(audit(clients.context(client)));
        }
    }
}

fn ledger_name(shop: &ClientContext) -> String {
    format!("ledger-{}", shop.client)
}

async fn run_shop(mut shop: ClientContext, settings: Payments) {
    let topic = shop.connect().topic(&ledger_name(&shop));
    while topic.info().await.is_err() {
        _ = topic.create_topic(Default::default()).await;
        shop.back_off().await;
    }

    let options = Options { response_timeout: Duration::from_millis(500), ..Options::default() };
    let node = Client::connect_with(&shop.addresses()[0], options).expect("the address is valid");
    let service = PaymentService { ledger: node.topic(&ledger_name(&shop)), is_fixed: settings.is_fixed };
    let mut payment = 0;
    while !shop.is_over() {
        let mut is_retry = false;
        while let Err(error) = service.pay(payment, is_retry).await {
            shop.log(format_args!("payment {payment} failed: {error}"));
            is_retry = true;
            shop.back_off().await;
        }
        shop.count("paid");
        payment += 1;
        shop.pause().await;
    }
}

/// The ledger must have each payment once.
async fn audit(shop: ClientContext) {
    let ledger = shop.connect().topic(&ledger_name(&shop));
    let topic = ledger.info().await.expect("the cluster is healthy");
    let mut tail = ledger.partition(0).tail(Start::Earliest);
    for offset in 0..topic.partitions[0].next_offset {
        let value = tail.next().await.expect("the cluster is healthy").value;
        if value != format!("payment {offset}") {
            // The report tells the story of a record that is named in this form.
            return shop.fail("paid once", format!("offset {offset} of {}#{}/0 is {value:?}", topic.name, topic.id));
        }
    }
}

fn main() -> ExitCode {
    seedlog_sim::main(&[Registration::of::<Payments>()])
}
