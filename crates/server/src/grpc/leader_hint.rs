//! The hint `seedlog-leader: ID@HOST:PORT` in the metadata of a follower's response, so that the client can send its
//! next write to the leader directly. The hint may be outdated.

use crate::service::Service;
use prost::Message;
use seedlog_api::{ApiError, LEADER};
use seedlog_runtime::rpc::wire;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::{Response, Status};

/// Returns the value of the hint. There is none if this node is the leader or does not know it, or if the client
/// reaches all nodes through one address.
fn hint(service: &Service) -> Option<MetadataValue<Ascii>> {
    let leader = service.monitor().leader_elsewhere()?;
    let rpc_addr = match service.external_addrs() {
        None => leader.rpc_addr,
        Some(addrs) if addrs.single_address().is_some() => return None,
        Some(addrs) => {
            let members = service.monitor().status().members;
            addrs.of_node(&members.iter().find(|member| member.node_id == leader.node_id)?.name)?
        }
    };
    // If the address is not valid in a header, the response has no hint.
    MetadataValue::try_from(format!("{}@{}", leader.node_id, rpc_addr)).ok()
}

/// Converts the result of a handler to a gRPC response or status, and attaches the hint to either.
pub fn reply_with_hint<M: Message + Default>(
    service: &Service,
    response: Result<M, ApiError>,
) -> Result<Response<M>, Status> {
    match response {
        Ok(response) => Ok(with_hint(service, Response::new(wire(response)?))),
        Err(error) => {
            let mut status = Status::from(error);
            if let Some(hint) = hint(service) {
                status.metadata_mut().insert(LEADER, hint);
            }
            Err(status)
        }
    }
}

pub fn with_hint<M>(service: &Service, mut response: Response<M>) -> Response<M> {
    if let Some(hint) = hint(service) {
        response.metadata_mut().insert(LEADER, hint);
    }
    response
}
