//! The greedy application: creates groups, transactional ids and producers without end.

use super::*;
use futures_util::future::join_all;
use seedlog_client::ProducerSequence;
use seedlog_state::owners::PrincipalId;

/// One burst stays within the share of the application, and two exceed the limit for groups.
const BURST_REQUESTS: u64 = 40;

pub(super) async fn run(mut context: ClientContext, settings: Neighbours, registers_producers: bool) {
    let Some(situation) = Situation::at_start(&mut context).await else { return };
    let mut caller = context.caller();
    let mut session = KafkaSession::new(&context);
    let burst = if settings.sends_bursts { BURST_REQUESTS } else { 1 };

    let mut next = 0;
    while !context.is_over() {
        let names: Vec<String> = (next..next + burst).map(|number| situation.name("greedy", number)).collect();
        next += burst;
        let client = caller.client().clone();
        let mut has_responses = join_all(names.iter().map(|name| create_group(&context, &client, name))).await;
        check_share(&context, situation);
        if registers_producers && situation.has_principals {
            has_responses.extend(join_all((0..burst.clamp(2, 24)).map(|_| register_producer(&context, &client))).await);
            write_with_invented_producer_id(&mut context, &mut session).await;
        }
        // A connection handles these requests one at a time.
        let mut inits: Vec<_> = names.into_iter().take(4).map(init_request).collect();
        session.exchange(&mut inits).await;

        if has_responses.contains(&false) {
            caller.fail_over();
            context.back_off().await;
        }
        madsim::time::sleep(draw_pause(15 * burst, &mut context.rng)).await;
    }
}

/// Returns whether the cluster has accepted or refused the group.
async fn create_group(context: &ClientContext, client: &Client, name: &str) -> bool {
    let called_ns = now_ns();
    match client.commit(name, vec![PartitionOffset::default()]).await {
        Ok(()) => true,
        Err(Error::Server(ApiError::GroupRefused { what, .. })) => {
            context.count("greedy_group_refused");
            check_limit_is_mostly_used(context, called_ns, &what);
            true
        }
        Err(_) => false,
    }
}

/// Returns whether the cluster has accepted or refused the producer.
async fn register_producer(context: &ClientContext, client: &Client) -> bool {
    match client.register_producer().await {
        Ok(_) => true,
        Err(Error::Server(ApiError::ProducerLimit { .. })) => {
            context.count("greedy_producer_refused");
            true
        }
        Err(_) => false,
    }
}

/// A Kafka client need not register its producer. The producer must use the client's share all the same.
async fn write_with_invented_producer_id(context: &mut ClientContext, session: &mut KafkaSession) {
    let producer = ProducerSequence { id: context.rng.random_range(1..1 << 62), epoch: 0, sequence: 0 };
    let write = PreparedWrite::new(context, 0);
    if write.send_with_kafka(context, session, Some(producer)).await.is_none() {
        return;
    }

    let Some((_, leader)) = context.world.leader() else { return };
    let greedy = Some(PrincipalId::of(GREEDY_SUBJECT));
    if leader.node().monitor().state().producer_creator(producer.id, greedy) != greedy {
        context.fail("limits", format!("the invented producer {} does not belong to its client", producer.id));
    }
    context.count("greedy_producer_invented");
}

/// One leader must not let a burst exceed the share of its application.
fn check_share(context: &ClientContext, situation: Situation) {
    let Some((_, leader)) = context.world.leader() else { return };
    let monitor = leader.node().monitor();
    let share = monitor.limits().groups / 4 * 3;
    let count = monitor.state().groups.iter().filter(|(name, _)| name.contains("greedy")).count();
    if count > share && situation.has_principals && monitor.status().term == situation.term {
        context.fail("limits", format!("the greedy application has {count} groups, and its share is {share}"));
    }
}

/// An application can fill three quarters of a limit. The check asks for 70 %, which leaves room for one group.
fn check_limit_is_mostly_used(context: &ClientContext, called_ns: u64, refusal: &str) {
    let ClientContext { plan, world, .. } = context;
    let groups_may_expire = plan.config.group_retention_ms < 2 * plan.trouble_ms;
    let Some((_, leader)) = world.leader().filter(|_| world.is_healthy_since(called_ns) && !groups_may_expire) else {
        return;
    };

    let monitor = leader.node().monitor();
    let groups = monitor.state().groups;
    let limits = monitor.limits();
    if groups.len() * 10 < limits.groups * 7 && groups.bytes() * 10 < limits.group_bytes * 7 {
        let used = format!("{} groups have {} bytes", groups.len(), groups.bytes());
        context.fail("limits", format!("only {used}, and a new one is refused: {refusal}"));
    }
}
