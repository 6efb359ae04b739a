//! The modest application: has one transactional id, one group at a time, and a few producers.

use super::*;

/// How often the client may try to register a producer. A request without a response may leave one behind.
const REGISTRATIONS_MAX: u32 = 3;

struct ModestClient {
    context: ClientContext,
    settings: Neighbours,
    situation: Situation,
    caller: Caller,
    session: KafkaSession,
}

pub(super) async fn run(mut context: ClientContext, settings: Neighbours, registers_producers: bool) {
    let Some(situation) = Situation::at_start(&mut context).await else { return };
    let caller = context.caller();
    let session = KafkaSession::new(&context);
    let mut modest = ModestClient { context, settings, situation, caller, session };
    let first_producer_id = modest.init_transactional_id().await;

    let mut registrations_left = if registers_producers && situation.has_principals { REGISTRATIONS_MAX } else { 0 };
    while !modest.context.is_over() {
        madsim::time::sleep(draw_pause(300, &mut modest.context.rng)).await;
        modest.create_and_delete_group().await;
        if registrations_left > 0 && modest.context.rng.random_bool(0.2) {
            registrations_left -= 1;
            modest.register_producer().await;
        }
    }

    // An evicted transactional id would get another producer id.
    if modest.init_transactional_id().await == first_producer_id {
        modest.context.count("modest_id_survived");
    } else {
        modest.context.fail("limits", "the only transactional id of the modest application was evicted");
    }
}

impl ModestClient {
    /// Tries until it succeeds, and returns the producer id.
    async fn init_transactional_id(&mut self) -> i64 {
        loop {
            match self.session.call(init_request(self.situation.name("modest", 0))).await {
                Some(response) if response.error == ErrorCode::NONE => return response.producer_id,
                _ => self.session.switch_node(),
            }
            self.context.back_off().await;
        }
    }

    async fn create_and_delete_group(&mut self) {
        let group = self.situation.name("modest", 0);
        match self.caller.client().commit(&group, vec![PartitionOffset::default()]).await {
            Ok(()) => self.context.count("modest_group_admitted"),
            Err(Error::Server(refusal @ ApiError::GroupRefused { .. })) => return self.report_refusal(&refusal),
            Err(_) => return self.caller.fail_over(),
        }
        if self.caller.client().delete_group(&group, None).await.is_err() {
            self.caller.fail_over();
        }
    }

    async fn register_producer(&mut self) {
        match self.caller.client().register_producer().await {
            Ok(_) => self.context.count("modest_producer_admitted"),
            Err(Error::Server(refusal @ ApiError::ProducerLimit { .. })) => self.report_refusal(&refusal),
            Err(_) => self.caller.fail_over(),
        }
    }

    fn report_refusal(&self, refusal: &ApiError) {
        let term = self.context.world.leader().map(|(_, leader)| leader.node().monitor().status().term);
        let may_have_overshot = self.settings.sends_bursts && term != Some(self.situation.term);
        if !may_have_overshot {
            self.context.fail("limits", format!("the modest application meets a limit: {refusal}"));
        }
    }
}
