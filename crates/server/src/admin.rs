//! The calls of `log.v1.AdminService`: trim, retention, fence, describe, and changes of the cluster's membership.

use crate::servers;
use crate::service::Service;
use seedlog_api::ApiError;
use seedlog_api::v1::{
    DescribeRequest, DescribeResponse, FenceRequest, FenceResponse, Fencing, Liveness, RaiseFeatureLevelRequest,
    RaiseFeatureLevelResponse, RememberedProducer, RemoveServerRequest, RemoveServerResponse, ReplaceServerRequest,
    ReplaceServerResponse, Retention, Server, SetRetentionRequest, SetRetentionResponse, TransferLeaderRequest,
    TransferLeaderResponse, TrimRequest, TrimResponse,
};
use seedlog_auth::Action;
use seedlog_log::{FeatureLevel, Fence, LastBatch, producers_max};
use seedlog_raft::{Description, Peer};

impl Service {
    /// # Errors
    /// Any [`ApiError`]; docs/clients.md lists them. After [`ApiError::OutcomeUnknown`] the log may or may not be trimmed.
    pub async fn trim(&self, request: TrimRequest) -> Result<TrimResponse, ApiError> {
        let partition = self.open(Action::Admin, &request.log)?;
        let trimmed = partition.trim(request.first_offset).await;
        trimmed.map(|first_offset| TrimResponse { first_offset }).map_err(|error| self.trim_error(error))
    }

    /// # Errors
    /// As [`Service::trim`].
    pub async fn set_retention(&self, request: SetRetentionRequest) -> Result<SetRetentionResponse, ApiError> {
        let partition = self.open(Action::Admin, &request.log)?;
        let Retention { bytes_max, age_ms_max } = request.retention.unwrap_or_default();
        let set = partition.set_retention(seedlog_log::Retention { bytes_max, age_ms_max }).await;
        let set = set.map_err(|error| self.produce_error(error))?;
        Ok(SetRetentionResponse { retention: Some(retention(set)) })
    }

    /// # Errors
    /// As [`Service::trim`]; [`ApiError::Fenced`] if the log's token is newer already.
    pub async fn fence(&self, request: FenceRequest) -> Result<FenceResponse, ApiError> {
        let partition = self.open(Action::Admin, &request.log)?;
        let Some(Fencing { token, required }) = request.fencing else {
            return Err(ApiError::Malformed { what: "fencing is missing: set its token".into() });
        };
        let set = partition.fence(Fence { token, required }).await;
        let set = set.map_err(|error| self.produce_error(error))?;
        Ok(FenceResponse { fencing: Some(fencing(set)) })
    }

    /// # Errors
    /// Any [`ApiError`]; docs/clients.md lists them.
    pub async fn describe(&self, request: DescribeRequest) -> Result<DescribeResponse, ApiError> {
        let partition = self.open_to_describe(&request.log)?;
        // Asked first, so that `producers` below is at least as new as this answer.
        let producer = match request.producer_id.as_str() {
            "" => None,
            id => partition.producer(id).await.map_err(|error| self.read_error(error))?,
        };
        let Description { first_offset, next_offset, last_time_ms, fence, retention: kept, producers, segments, bytes } =
            partition.describe().await.map_err(|error| self.read_error(error))?;
        Ok(DescribeResponse {
            first_offset,
            next_offset,
            last_time_ms: i64::try_from(last_time_ms).unwrap_or(i64::MAX),
            fencing: Some(fencing(fence)),
            retention: Some(retention(kept)),
            counted_ms: partition.counted_ms(),
            producers: producers as u32,
            producers_max: producers_max() as u32,
            segments: u32::try_from(segments).unwrap_or(u32::MAX),
            bytes,
            record_bytes_max: self.limits().record_bytes_max as u64,
            batch_bytes_max: self.limits().batch_bytes_max as u64,
            producer: producer.map(|LastBatch { next_sequence, next_offset, gapless }| RememberedProducer {
                next_sequence,
                next_offset,
                gapless,
            }),
        })
    }

    /// # Errors
    /// Any [`ApiError`]; docs/clients.md lists them. After [`ApiError::OutcomeUnknown`] the server may or may not be removed.
    pub async fn remove_server(&self, request: RemoveServerRequest) -> Result<RemoveServerResponse, ApiError> {
        let membership = self.open_cluster()?.membership();
        let node_id = servers::parse_id(&request.id)?;
        membership.remove_member(node_id).await.map_err(|error| self.change_error(error, Some(node_id)))?;
        Ok(RemoveServerResponse {})
    }

    /// # Errors
    /// [`ApiError::ChangeRefused`] if a member does not support the new level. After [`ApiError::OutcomeUnknown`] the
    /// level may or may not be raised.
    pub async fn raise_feature_level(
        &self,
        RaiseFeatureLevelRequest {}: RaiseFeatureLevelRequest,
    ) -> Result<RaiseFeatureLevelResponse, ApiError> {
        let membership = self.open_cluster()?.membership();
        let raised = membership.raise_level().await.map_err(|error| self.change_error(error, None))?;
        Ok(RaiseFeatureLevelResponse { feature_level: raised.0 })
    }

    /// # Errors
    /// Any [`ApiError`]; docs/clients.md lists them. After [`ApiError::OutcomeUnknown`] the leadership may or may not have moved.
    pub async fn transfer_leader(&self, request: TransferLeaderRequest) -> Result<TransferLeaderResponse, ApiError> {
        let membership = self.open_cluster()?.membership();
        let to = match request.id.as_str() {
            "" => None,
            id => Some(servers::parse_id(id)?),
        };
        let before = self.monitor().status().leader_id;
        membership.transfer_leader(to).await.map_err(|error| self.change_error(error, to))?;
        // If the request named no server, this node learns the new leader only when that leader contacts it.
        let leader = to.or_else(|| self.monitor().status().leader_id.filter(|now| Some(*now) != before));
        Ok(TransferLeaderResponse { id: leader.map(servers::shown_id).unwrap_or_default() })
    }
}

impl Service {
    /// # Errors
    /// Any [`ApiError`]; docs/clients.md lists them. After [`ApiError::OutcomeUnknown`] the server may or may not be replaced.
    pub async fn replace_server(&self, request: ReplaceServerRequest) -> Result<ReplaceServerResponse, ApiError> {
        let membership = self.open_cluster()?.membership();
        let (old, new) = (servers::parse_id(&request.old_id)?, servers::parse_id(&request.new_id)?);
        let address = self.address_to_add(new)?;
        let replaced = membership.replace_member(old, new, address).await;
        replaced.map_err(|error| self.change_error(error, Some(old)))?;
        Ok(ReplaceServerResponse {})
    }

    /// The address of a non-member that may become a member. None if `node_id` is a member already.
    fn address_to_add(&self, node_id: u64) -> Result<Option<Peer>, ApiError> {
        let id = servers::shown_id(node_id);
        let known = self.gossip_servers().into_iter().find(|known| known.id == id);
        let is_member = self.monitor().status().members.iter().any(|member| member.node_id == node_id);
        let refused = |what: String| ApiError::ChangeRefused { what: format!("server {id} {what}") };
        let is_alive = |known: &Server| known.gossip.as_ref().is_some_and(|it| it.liveness() == Liveness::Alive);
        match known {
            Some(known) if !is_alive(&known) => Err(refused("is not alive".to_owned())),
            _ if is_member => Ok(None),
            None => Err(ApiError::UnknownServer { id }),
            Some(Server { cluster_id, .. }) if cluster_id.is_empty() => {
                Err(refused("belongs to no cluster yet".to_owned()))
            }
            Some(Server { cluster_id, .. }) if cluster_id != servers::shown_cluster_id(self.cluster_id()) => {
                Err(refused(format!("belongs to another cluster, {cluster_id}")))
            }
            Some(Server { name, rpc_addr, feature_level, .. }) => {
                Ok(Some(Peer { name, rpc_addr, level: FeatureLevel(feature_level) }))
            }
        }
    }
}

fn fencing(Fence { token, required }: Fence) -> Fencing {
    Fencing { token, required }
}

fn retention(kept: seedlog_log::Retention) -> Retention {
    Retention { bytes_max: kept.bytes_max, age_ms_max: kept.age_ms_max }
}
