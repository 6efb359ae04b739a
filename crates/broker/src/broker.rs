//! [`Broker`]: starts the leader's tasks, and opens the handles of topics, groups, transactions and users.

use crate::access::AccessStore;
use crate::groups::queue::CoordinatorQueue;
use crate::groups::{Group, coordinator, forward};
use crate::queues::coordinator::CallSender;
use crate::status::BrokerStatus;
use crate::tier::admin::TierAdmin;
use crate::tier::{NodeTier, TierSettings};
use crate::topics::{self, Topics};
use crate::transactions::Transaction;
use crate::{cleaner, housekeeping, queues};
use seedlog_raft::{CoordinatorHandler, Node, Requester};
use seedlog_runtime::ResourceOwner;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::rpc::Services;
use seedlog_state::owners::PrincipalId;
use std::sync::Arc;
use tokio::sync::{Mutex, Semaphore, mpsc};

/// The topics, groups, transactions and users of one node. Cheap to clone.
#[derive(Clone)]
pub struct Broker {
    node: Node,
    inner: Arc<BrokerInner>,
}

struct BrokerInner {
    coordinator_queue: CoordinatorQueue,
    queue_calls: CallSender,
    topic_change_permits: Arc<Semaphore>,
    status: Arc<BrokerStatus>,
    tier: Arc<NodeTier>,
}

impl Broker {
    /// Starts the background tasks, which are active only while `node` is the leader and end when it stops. Call this
    /// once for each node.
    pub fn start(node: Node, tier: Option<TierSettings>) -> Broker {
        let status = Arc::new(BrokerStatus::default());
        let (coordinator_queue, group_requests) = CoordinatorQueue::new();
        let delete_delay = tier.as_ref().map(|tier| tier.delete_delay);
        node.spawn_restarting("housekeeping", move |node| housekeeping::run(node, delete_delay));
        node.spawn_until_stopped("cleaner", {
            let status = status.clone();
            move |node| cleaner::run(node, status.clone())
        });
        node.spawn_until_stopped("group coordinator", {
            let (status, requests) = (status.clone(), Arc::new(Mutex::new(group_requests)));
            move |node| coordinator::run(node, status.clone(), requests.clone())
        });
        let (queue_calls, received_calls) = mpsc::unbounded_channel();
        node.spawn_until_stopped("share group coordinator", {
            let status = status.clone();
            let calls = Arc::new(Mutex::new(received_calls));
            move |node| queues::coordinator::run(node, status.clone(), calls.clone())
        });

        let topic_change_permits = Arc::new(Semaphore::new(topics::CONCURRENT_CHANGES_MAX.get()));
        let tier = NodeTier::start(&node, tier, status.tier.clone());
        Broker {
            node,
            inner: Arc::new(BrokerInner { coordinator_queue, queue_calls, topic_change_permits, status, tier }),
        }
    }

    /// Adds the service that other nodes call to the services of a listener.
    pub fn add_peer_service(&self, services: Services) -> Services {
        let broker = self.clone();
        let handler: CoordinatorHandler = Arc::new(move |request| {
            let Broker { node, inner } = broker.for_request(clock::now());
            Box::pin(async move { forward::serve(&node, &inner.coordinator_queue, &inner.queue_calls, request).await })
        });
        seedlog_raft::add_peer_service(services, self.node.clone(), handler)
    }

    /// Returns a handle for serving the request that arrived at `received_at`. The node uses this time to refuse
    /// requests that may be stale; see [`Node::for_request`].
    #[must_use]
    pub fn for_request(&self, received_at: Instant) -> Broker {
        Broker { node: self.node.for_request(received_at), inner: self.inner.clone() }
    }

    /// Makes `principal` the owner of the objects that this handle creates; see [`Node::with_principal`].
    #[must_use]
    pub fn with_principal(self, principal: Option<PrincipalId>) -> Broker {
        Broker { node: self.node.with_principal(principal), ..self }
    }

    /// Returns a handle whose writes and reads use the shares of `owner`; see [`Node::on_behalf_of`].
    #[must_use]
    pub fn on_behalf_of(self, owner: ResourceOwner) -> Broker {
        Broker { node: self.node.on_behalf_of(owner), ..self }
    }

    /// Returns a handle whose destructive actions name `requester` in the log.
    #[must_use]
    pub fn requested_by(self, requester: Requester) -> Broker {
        Broker { node: self.node.requested_by(requester), ..self }
    }

    pub fn node(&self) -> &Node {
        &self.node
    }

    pub fn status(&self) -> &BrokerStatus {
        &self.inner.status
    }

    pub fn topics(&self) -> Topics {
        Topics::new(self.node.clone(), self.inner.tier.clone(), self.inner.topic_change_permits.clone())
    }

    pub fn tier(&self) -> TierAdmin<'_> {
        TierAdmin { node: &self.node, tier: &self.inner.tier }
    }

    /// Returns a handle to the consumer group `name`, which need not exist.
    pub fn consumer_group<'a>(&'a self, name: &'a str) -> Group<'a> {
        Group { node: &self.node, queue: &self.inner.coordinator_queue, queue_calls: &self.inner.queue_calls, name }
    }

    /// Returns a handle to the transactional id `name`, which need not exist.
    pub fn transaction<'a>(&'a self, name: &'a str) -> Transaction<'a> {
        Transaction { node: &self.node, name }
    }

    pub fn access(&self) -> AccessStore<'_> {
        AccessStore { node: &self.node }
    }
}
