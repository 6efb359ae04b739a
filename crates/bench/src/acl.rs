//! Measures how long the access control list takes to decide about a call.

use crate::aims::{Aim, Wanted, exit_code};
use crate::error::BenchError;
use crate::table;
use seedlog_auth::{Acl, Action, Identity, MODEL};
use std::hint::black_box;
use std::process::ExitCode;
use std::time::Instant;

/// Clients with a rule of their own for each action.
const CLIENTS: usize = 100;
const TOPICS: usize = 10;
const ROUNDS: usize = 5;
const CHECKS_PER_ROUND: usize = 1_000_000;

pub fn run() -> Result<ExitCode, BenchError> {
    let clients: Vec<Identity> = (0..CLIENTS).map(|client| Identity::new(&format!("client-{client}"))).collect();
    let topics: Vec<String> = (0..TOPICS).map(|topic| format!("topic-{topic}")).collect();
    let rule = |client: &Identity| format!("p, {client}, *, produce\np, {client}, *, consume\n");
    let policy: String = clients.iter().map(rule).collect();

    let mut new = Vec::new();
    let mut repeated = Vec::new();
    for _ in 0..ROUNDS {
        // A new list remembers nothing.
        let acl = Acl::new(MODEL, &policy).expect("the model and the policy are valid");
        let check = |nth: usize| {
            let client = &clients[nth % CLIENTS];
            let topic = &topics[nth / CLIENTS % TOPICS];
            assert!(acl.allows(black_box(client), Action::Produce, black_box(topic)));
        };
        let us_each = |checks: usize| {
            let began = Instant::now();
            for nth in 0..checks {
                check(nth);
            }
            began.elapsed().as_secs_f64() * 1e6 / checks as f64
        };
        new.push(us_each(CLIENTS * TOPICS));
        repeated.push(us_each(CHECKS_PER_ROUND));
    }

    let aims = [
        Aim::new("a check of the access control list, us", Wanted::AtMost(1.0), repeated),
        Aim::new("the first check of a client and a topic, us", Wanted::Nothing, new),
    ];
    print!("{}", table::aims(&aims));
    Ok(exit_code(&aims, true))
}
