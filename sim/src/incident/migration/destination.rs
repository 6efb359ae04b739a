//! The cluster into which both kinds of source move. Its feature level and its defaults differ from those of the source.

use crate::incident::{IncidentContext, ScriptResult, change_of, connect, expect_eq};
use crate::machine::address;
use crate::plan::Plan;
use rand::RngExt as _;
use seedlog_client::Client;
use seedlog_state::FeatureLevel;
use std::time::Duration;

pub const GROUP_RETENTION: Duration = Duration::from_secs(45);
/// When consumers look at the copy. A default retention has had its effect by then, and a group has expired if its
/// retention did not begin anew.
pub const WELL_AFTER_THE_RELEASE: Duration = Duration::from_secs(35);

/// Gives the cluster the level of some version. The nodes must not have started.
pub fn draw_founding_level(context: &mut IncidentContext) {
    let recent = if context.plan.seed.is_multiple_of(2) { FeatureLevel::V0_3 } else { FeatureLevel::V0_4 };
    let level = [FeatureLevel::FIRST, FeatureLevel::V0_2, recent][context.rng.random_range(0..3)];
    context.nodes.iter_mut().for_each(|node| node.founding_level = level);
}

/// Checks the level, and perhaps sets a default retention that deletes all records.
pub async fn prepare(context: &mut IncidentContext) -> ScriptResult {
    let level = context.nodes[0].founding_level;
    // A node knows the level once it has caught up with the leader.
    connect(&context.plan).list_topics().await?;
    let levels = connect(&context.plan).members().await?.servers.into_iter().map(|it| it.cluster_feature_level);
    expect_eq("the feature level of the destination", levels.max(), Some(level.0))?;

    if level > FeatureLevel::FIRST && context.rng.random_bool(0.8) {
        first_node(&context.plan)?.set_topic_defaults(change_of(&[("retention.ms", "5000")]).configs).await?;
        context.world.event("the destination has a default retention of 5 s");
    }
    Ok(())
}

pub fn first_node(plan: &Plan) -> ScriptResult<Client> {
    Ok(Client::connect(&address(plan.site, 1))?)
}
