//! Services do things that the built-in workloads avoid. The simulation must cope with them.
#![cfg(madsim)]

use seedlog_sim::plan::Plan;
use seedlog_sim::rand_chacha::ChaCha12Rng;
use seedlog_sim::run::{Options, Report, run};
use seedlog_sim::seedlog_client::Record;
use seedlog_sim::workload::{ClientContext, Clients, Registration, Workload, register};
use serde::{Deserialize, Serialize};
use std::hash::{BuildHasher as _, RandomState};

const CLIENT: u32 = 10_000;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Behaviour {
    Panic,
    Hang,
    ReportHash,
    WriteInBackground,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Service {
    behaviour: Option<Behaviour>,
}

impl Default for Service {
    fn default() -> Service {
        Service { behaviour: Some(Behaviour::WriteInBackground) }
    }
}

impl Workload for Service {
    const NAME: &str = "service";
    const SUMMARY: &str = "a service with unusual behaviour";

    fn draw(_: &mut Plan, _: &mut ChaCha12Rng) -> Option<Service> {
        Some(Service::default())
    }

    fn start(self, clients: &mut Clients) {
        let context = clients.context(CLIENT);
        clients.spawn_writer(CLIENT, async move {
            context.log("the service starts");
            match self.behaviour {
                Some(Behaviour::Panic) => panic!("the balance is negative"),
                Some(Behaviour::Hang) => std::future::pending().await,
                Some(Behaviour::ReportHash) => context.fail("hash", RandomState::new().hash_one(1).to_string()),
                Some(Behaviour::WriteInBackground) => drop(seedlog_runtime::spawn(write_forever(context))),
                None => {}
            }
        });
    }
}

async fn write_forever(mut context: ClientContext) {
    // The built-in workloads use this name, too.
    let topic = context.connect().topic("orders");
    loop {
        if topic.produce_batch(vec![Record { value: "order".into(), ..Record::default() }]).await.is_err() {
            _ = topic.create_topic(Default::default()).await;
            context.back_off().await;
        }
    }
}

fn plan(seed: u64, behaviour: Option<Behaviour>) -> Plan {
    // Only the first test registers it.
    _ = register(&[Registration::of::<Service>()]);
    let mut plan = Plan { faults: Vec::new(), trouble_ms: 100, ..seedlog_sim::plan::plan(seed, Some(1), false) };
    plan.workloads.insert(&Service { behaviour });
    plan
}

fn report(seed: u64, behaviour: Behaviour) -> Report {
    run(&plan(seed, Some(behaviour)), Options::default()).0
}

#[test]
fn a_panic_has_a_report_and_a_timeline() {
    let (report, timeline) = run(&plan(0, Some(Behaviour::Panic)), Options { record: true, ..Options::default() });
    assert!(report.violations[0].check.starts_with(concat!("panic at ", file!())), "{:?}", report.violations);
    assert_eq!(report.violations[0].what, "the balance is negative");
    assert!(timeline.unwrap().html().contains("the service starts"));
}

#[test]
fn the_report_names_a_writer_that_hangs() {
    assert_eq!(report(0, Behaviour::Hang).violations[0].what, "after heal client 10000 did not finish within 20s");
}

#[test]
fn the_seed_decides_the_order_of_hash_maps() {
    let hash = |seed| report(seed, Behaviour::ReportHash).violations.remove(0).what;
    assert_eq!(hash(1), hash(1));
    assert_ne!(hash(1), hash(2));
}

#[test]
fn a_background_task_does_not_disturb_the_final_checks() {
    for seed in 0..4 {
        let violations = report(seed, Behaviour::WriteInBackground).violations;
        assert!(violations.is_empty(), "seed {seed}: {violations:?}");
    }
}

#[test]
fn a_setting_without_a_value_survives_the_plan_file() {
    let file = toml::to_string(&plan(0, None)).unwrap();
    assert_eq!(toml::from_str::<Plan>(&file).unwrap().workloads.get(), Some(Service { behaviour: None }));
}
