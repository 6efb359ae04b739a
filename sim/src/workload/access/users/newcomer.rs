//! A user is added at the leader, and logs in at all nodes right after the acknowledgement. It may get an ACL, and lose
//! it while its tails are open. Then it is deleted again.

use super::*;
use seedlog_client::Start;
use seedlog_state::access::{Binding, Principal};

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
        if login.mechanism.is_none() {
            grant_and_revoke(&admin, &sessions).await;
        }
        _ = admin.delete_user(USER).await;
    }
}

async fn grant_and_revoke(admin: &Client, sessions: &[UserSession<'_>]) {
    const PAUSE: Duration = Duration::from_millis(400);
    let [of_another_user] = crate::policy::rules_for_users();
    let acl = to_message(&Binding { principal: Principal::User(USER.to_owned()), ..of_another_user });
    if admin.create_acls(vec![acl.clone()]).await.is_err() {
        return;
    }

    let revoke = async {
        clock::sleep(PAUSE).await;
        _ = admin.delete_acls(vec![acl]).await;
        clock::sleep(PAUSE).await;
    };
    seedlog_runtime::select! {
        () = revoke => {}
        _ = join_all(sessions.iter().map(|session| streams::tail(session, Start::Latest))) => {}
    }
}
