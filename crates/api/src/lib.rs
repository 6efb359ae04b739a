//! The generated code of the public API `log.v1` and of the peers' `raft.v1`, the conversion of records, and the
//! table of all errors. It also has the rules by which nodes and the CLI read a response alike, such as [`health`].

mod age;
mod bookmark;
mod clients;
#[cfg(not(madsim))]
mod codec;
mod declare;
mod details;
mod error;
mod group;
pub mod health;
pub mod json;
mod record;
mod topic;
mod topic_limits;

pub use age::rounded_age;
pub use bookmark::{BOOKMARK, BOOKMARKS_MAX};
pub use clients::{ClientImportance, WARNING_FRACTION};
pub use declare::Fact;
pub use error::ApiError;

/// The metadata key with which a follower names the leader in its responses: `ID@HOST:PORT`.
pub const LEADER: &str = "seedlog-leader";

/// The metadata key, or HTTP header, in which a client sends the id of the cluster that it expects, as 32 hex digits. A
/// node of another cluster responds with [`ApiError::OtherCluster`].
pub const CLUSTER: &str = "seedlog-cluster";

/// The binary metadata key under which `GetServers` tells a caller without permissions why its other calls are refused.
pub const REFUSAL: &str = "seedlog-refusal-bin";

pub use record::{DECOMPRESSED_BYTES_MAX, encode, is_type_header, record_bytes};
pub use seedlog_records::{DEFAULT_TOPIC, check_group_name, check_topic_name, partition_of_key};
pub use topic_limits::MAX_MESSAGE_BYTES;

/// The package `log.v1`: its messages, [`v1::log_client::LogClient`], [`v1::log_server::Log`], and the same of `admin`.
#[allow(clippy::all)]
pub mod v1 {
    tonic::include_proto!("log.v1");

    /// The service is called `AdminService` in gRPC. These modules give its Rust types shorter names.
    pub mod admin_client {
        pub use super::admin_service_client::AdminServiceClient as AdminClient;
    }
    pub mod admin_server {
        pub use super::admin_service_server::{AdminService as Admin, AdminServiceServer as AdminServer};
    }
}

/// The package `raft.v1`: the calls between the nodes of a cluster.
#[allow(clippy::all)]
pub mod raft_v1 {
    tonic::include_proto!("raft.v1");

    pub mod raft_client {
        pub use super::raft_service_client::RaftServiceClient as RaftClient;
    }
    pub mod raft_server {
        pub use super::raft_service_server::{RaftService as Raft, RaftServiceServer as RaftServer};
    }
}

/// The compiled protos of the public API, for server reflection.
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// The compiled protos of the calls between nodes.
pub const PEER_FILE_DESCRIPTOR_SET: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/raft.bin"));

/// The maximum number of headers of one record. An empty header has two bytes in the log, and takes 56 in the memory of
/// each reader.
pub const HEADERS_MAX: usize = 1000;

/// The maximum number of records and headers in one request. Each takes far more memory than its bytes in the request.
pub const ELEMENTS_MAX: usize = 1 << 16;

#[cfg(test)]
mod tests {
    use super::*;
    use prost::Message;

    /// The bytes that the Go client of the book sends and reads.
    #[test]
    fn the_field_numbers_are_the_books() {
        let record = v1::Record { value: "hi".into(), offset: 5, term: 6, r#type: 7, ..Default::default() };
        let encoded = b"\x0a\x02hi\x10\x05\x18\x06\x20\x07";
        assert_eq!(record.encode_to_vec(), encoded);

        let produce = v1::ProduceRequest { record: Some(record.clone()), ..Default::default() };
        assert_eq!(produce.encode_to_vec(), [b"\x0a\x0a".as_slice(), encoded].concat());
        assert_eq!(v1::ProduceResponse { offset: 5, ..Default::default() }.encode_to_vec(), b"\x08\x05");
        assert_eq!(v1::ConsumeRequest { offset: 5, ..Default::default() }.encode_to_vec(), b"\x08\x05");

        let consumed = v1::ConsumeResponse { record: Some(record), ..Default::default() };
        assert_eq!(consumed.encode_to_vec(), [b"\x12\x0a".as_slice(), encoded].concat());

        let server = v1::Server { id: "a".into(), rpc_addr: "b".into(), is_leader: true, ..Default::default() };
        let servers = v1::GetServersResponse { servers: vec![server], non_members: Vec::new() };
        assert_eq!(servers.encode_to_vec(), b"\x0a\x08\x0a\x01a\x12\x01b\x18\x01");
    }

    #[test]
    fn the_descriptor_set_names_the_service() {
        assert!(FILE_DESCRIPTOR_SET.windows(13).any(|bytes| bytes == b"ProduceStream"));
    }
}
