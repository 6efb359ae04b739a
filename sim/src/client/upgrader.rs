//! The operator of an upgrade: raises the cluster's feature level when all nodes are upgraded, and sometimes
//! tries it too early.

use super::*;
use crate::plan::Fault;
use seedlog_runtime::rng::keyed;
use seedlog_state::FeatureLevel;

/// Tries to raise the level again and again.
pub async fn raise(plan: Plan, world: World) {
    if plan.previous_version.is_empty() {
        return;
    }

    let mut rng = keyed(plan.seed, &["upgrader".into()]);
    let mut caller = Caller::new(&plan, ADMIN);
    // Once the level is raised, a node can neither go back to the older version nor join with it. So the operator waits
    // until the end if the plan needs this.
    let needs_old_nodes = |fault: &Fault| {
        matches!(fault, Fault::Upgrade { back: true, .. })
            || matches!(fault, Fault::Wipe { .. } | Fault::Leave { .. } | Fault::Replace { .. })
    };
    if plan.faults.iter().any(|planned| needs_old_nodes(&planned.fault)) {
        madsim::time::sleep(Duration::from_millis(plan.trouble_ms)).await;
    }

    while !world.is_stopping() {
        madsim::time::sleep(draw_pause(400, &mut rng)).await;
        if !try_to_raise(&mut caller, &world).await {
            caller.fail_over();
        }
    }
}

/// Raises the level after the upgrade of all nodes.
pub async fn raise_after_upgrade(mut caller: Caller, world: World) {
    while !try_to_raise(&mut caller, &world).await {
        caller.fail_over();
        remove_lost_members(&mut caller, &world).await;
        madsim::time::sleep(Duration::from_millis(200)).await;
    }
}

/// Raises the level if it is below `needed`. The cluster may have inherited a lower one, and a founder that has crashed
/// in its first start may have chosen the previous one.
pub async fn ensure_level(mut caller: Caller, world: &World, needed: FeatureLevel) {
    if world.leader().is_none_or(|(_, leader)| leader.node().monitor().level() < needed) {
        caller.retry_until_ok(|client| async move { client.raise_feature_level().await }).await;
    }
}

/// Removes members whose disks were replaced. They never report a new level.
async fn remove_lost_members(caller: &mut Caller, world: &World) {
    let Some((_, leader)) = world.leader() else { return };
    for member in leader.node().monitor().status().members {
        let is_lost = world.lock().node_of(member.node_id).is_none();
        if is_lost {
            let removed = caller.client().remove_server(&member.node_id.to_string()).await;
            world.event(format!("client {ADMIN} is told of the removal: {removed:?}"));
        }
    }
}

/// Returns whether the cluster has the level of the newer version.
async fn try_to_raise(caller: &mut Caller, world: &World) -> bool {
    let raised = caller.client().raise_feature_level().await;
    world.event(format!("client {ADMIN} is told of the feature level: {raised:?}"));
    let newest = world.lock().newest_level();
    match raised {
        Ok(level) if level == newest.0 => {
            let older = world.older_members();
            if !older.is_empty() {
                let what = format!("the feature level was raised although these nodes do not support it: {older:?}");
                world.fail("feature level", what);
            }
            world.count("level_raised");
            true
        }
        Err(Error::Server(ApiError::ChangeRefused { .. })) => {
            world.count("level_not_raised");
            false
        }
        _ => false,
    }
}
