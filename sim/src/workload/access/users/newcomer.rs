//! A user is added at the leader, logs in at all nodes right after the acknowledgement, and is deleted again.

use super::*;

const USER: &str = "carol";

/// `visitors` has one client for each node. Their certificate allows them to change users.
pub(super) async fn work(plan: Plan, world: World, visitors: Vec<LoginClient>) {
    let mut rng = keyed(plan.seed, &["users".into(), "newcomer".into()]);
    while !world.is_stopping() {
        madsim::time::sleep(draw_pause(400, &mut rng)).await;
        let Some((leader, _)) = world.leader() else { continue };
        let admin = connect_with_options(
            plan.site,
            leader,
            Options { response_timeout: REQUEST_TIMEOUT, ..Options::default() },
        );
        let login = Login { user: USER, password: draw_password(&mut rng), mechanism: pick(&MECHANISMS, &mut rng) };
        if admin.set_user(USER, &login.password).await.is_err() {
            continue;
        }

        let sessions: Vec<_> = visitors.iter().map(|visitor| UserSession::begin(visitor, login.clone())).collect();
        join_all(sessions.iter().map(UserSession::connect)).await;
        _ = admin.delete_user(USER).await;
    }
}
