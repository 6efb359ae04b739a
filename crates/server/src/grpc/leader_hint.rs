//! The hint `seedlog-leader: ID@HOST:PORT` in the metadata of a follower's response, so that the client can send its
//! next write to the leader directly. The hint may be outdated.

use crate::native::servers::shown_id;
use crate::service::Service;
use prost::Message;
use seedlog_api::{ApiError, LEADER};
use seedlog_runtime::rpc::wire;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::{Response, Status};

/// None if this node leads or does not know the leader, or if the client cannot choose its node.
fn hint(service: &Service) -> Option<MetadataValue<Ascii>> {
    let leader = service.monitor().leader_elsewhere()?;
    let rpc_addr = match service.addrs_outside() {
        None => leader.rpc_addr,
        Some(addrs) if addrs.only().is_some() => return None,
        Some(addrs) => {
            let members = service.monitor().status().members;
            addrs.of(&members.iter().find(|member| member.node_id == leader.node_id)?.name)?
        }
    };
    // If the address is not valid in a header, the response has no hint.
    MetadataValue::try_from(format!("{}@{}", shown_id(leader.node_id), rpc_addr)).ok()
}

/// The response or the error, with the hint.
pub fn hinted<M: Message + Default>(service: &Service, response: Result<M, ApiError>) -> Result<Response<M>, Status> {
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
