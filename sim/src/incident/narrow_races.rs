//! Races that random faults form too seldom. Each script forces one, and a scenario runs it.

use super::{IncidentContext, ScriptResult, expect_eq, record};
use crate::client::connect_to_node;
use crate::links::Links;
use crate::side_cluster::wait_until;
use crate::spawn::SpawnBoxed as _;
use futures_util::future::{join, join_all};
use madsim::time::sleep;
use seedlog_raft::{AttemptError, EntryDraft, Node, ProposeError};
use seedlog_runtime::clock;
use seedlog_state::entry::{Append, EntryKind};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// Several round trips.
const MOMENT: Duration = Duration::from_millis(100);

/// A former leader's backlog is full of writes for its successor. A write that another node forwards to it must not
/// wait for them, because these writes may be waiting at that node.
pub async fn full_backlog(context: IncidentContext) -> ScriptResult {
    let (number, agent) = context.world.leader().ok_or("the cluster has no leader")?;
    let former_leader = &context.nodes[number as usize - 1];
    connect_to_node(0, number, 1).transfer_leader(None).await?;
    wait_until(|| agent.node().monitor().leader_elsewhere().is_some()).await;
    // This opens the stream to the successor, in which later writes will wait.
    connect_to_node(0, number, 1).produce(vec![record(0, 10)]).await?;
    Links::default().cut(&former_leader.links_to_peers(&context.nodes));

    let append = Append::from(vec![record(0, 6_000).value]);
    let draft = EntryDraft::decode(EntryKind::Records, append.encode().into())?;

    let forwarded = former_leader.machine().spawn_boxed(async move {
        let node = agent.node();
        let own_writes = join_all((0..32).map(|_| node.commit_entry(None, &draft)));
        let forwarded_write = async {
            sleep(MOMENT).await;
            clock::timeout(MOMENT, node.propose_here(None, &draft)).await
        };
        let (_, proposed) = join(clock::timeout(3 * MOMENT, own_writes), forwarded_write).await;
        matches!(proposed, Ok(Err(ProposeError::NotLeader { .. })))
    });
    expect_eq("a former leader refuses a forwarded write at once", forwarded.await?, true)
}

/// Calls wait for another leader while their node stops. They must not repeat their attempts without a pause.
pub async fn stop_while_calling(context: IncidentContext) -> ScriptResult {
    /// Some of the callers wake before the node knows that it has stopped.
    const CALLERS: usize = 20;
    const ATTEMPTS_MAX: u32 = 100;
    let follower = context.follower()?;
    let agent = context.world.agent(follower.number).ok_or("the follower is down")?;

    let call = |node: Node| async move {
        let attempts = AtomicU32::new(0);
        let attempt = |_| async {
            let is_over = attempts.fetch_add(1, Ordering::Relaxed) == ATTEMPTS_MAX || node.stop_reason().is_some();
            Err::<(), _>(if is_over { AttemptError::Final(()) } else { AttemptError::Retriable(()) })
        };
        _ = node.call_leader(clock::now() + 100 * MOMENT, attempt).await;
        attempts.into_inner()
    };
    let calls = join_all((0..CALLERS).map(|_| follower.machine().spawn_boxed(call(agent.node().clone()))));
    let stop = follower.machine().spawn_boxed(async move {
        sleep(MOMENT).await;
        agent.shutdown().await;
    });

    for attempts in join(calls, stop).await.0 {
        expect_eq("a call spins while its node stops", attempts? > ATTEMPTS_MAX, false)?;
    }
    Ok(())
}
