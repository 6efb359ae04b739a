//! An operator describes the group, and tries to delete offsets that its members still need.

use super::*;
use crate::model::Group;
use seedlog_client::kafka::messages::{ConsumerGroupDescribeRequest, OffsetDeleteRequest};

pub async fn work(mut context: ClientContext, settings: ConsumerProtocol) {
    let mut session = KafkaSession { uses_old_versions: false, ..KafkaSession::new(&context) };
    while !context.is_over() {
        clock::sleep(draw_pause(500, &mut context.rng)).await;
        describe(&mut session, &context).await;
        // A pattern may not have found the topic yet.
        if !settings.uses_pattern {
            delete_needed_offset(&mut session, &context).await;
        }
        session.switch_node();
    }
}

async fn describe(session: &mut KafkaSession, context: &ClientContext) -> Option<()> {
    let request = ConsumerGroupDescribeRequest { groups: vec![GROUP.to_owned()], ..Default::default() };
    let called_ns = now_ns();
    let described = session.call(request).await?.groups.pop().filter(|group| group.error == ErrorCode::NONE)?;
    let member_ids: Vec<String> = described.members.into_iter().map(|member| member.member_id).collect();

    let expected = |group: &Group| (group.generation.cast_signed(), group.members.keys().cloned().collect());
    context.world.verify("status", format_args!("client {} described group {GROUP}", context.client), |model| {
        let response = Some((described.group_epoch, member_ids));
        model.group(GROUP).check_linearizable(called_ns, response, |group| group.as_ref().map(expected))
    });
    context.count("consumer_group_described");
    Some(())
}

async fn delete_needed_offset(session: &mut KafkaSession, context: &ClientContext) -> Option<()> {
    let has_members = |group: &Option<Group>| group.as_ref().is_some_and(|group| !group.members.is_empty());
    if !has_members(context.world.lock().model.group(GROUP).now()) {
        return None;
    }

    let topics = vec![ByTopic { name: FEED.to_owned(), partitions: vec![0] }];
    let called_ns = now_ns();
    let mut response = session.call(OffsetDeleteRequest { group: GROUP.to_owned(), topics }).await?;
    if response.topics.pop()?.partitions.pop()?.error == ErrorCode::NONE {
        let request = format_args!("client {} deleted an offset; has group {GROUP} members?", context.client);
        context
            .world
            .verify("groups", request, |model| model.group(GROUP).check_linearizable(called_ns, false, has_members));
    }
    Some(())
}
