//! ApiVersions, and the error for a request whose API or version the node lacks.

use super::error::KafkaError;
use super::frame::protocol_error;
use super::handler::Handler;
use crate::service::Service;
use seedlog_kafka::messages::{ApiVersions, ApiVersionsRequest, ApiVersionsResponse};
use seedlog_kafka::{Api, ErrorCode, RequestHeader};
use seedlog_runtime::clock;
use std::io;
use std::time::Duration;

/// From this version on, a client names its library (KIP-511).
const SOFTWARE_FROM_VERSION: i16 = 3;
/// Long enough for a leader change, which should not close new connections.
const READY_WAIT_MAX: Duration = Duration::from_secs(5);

/// The name and version of the client's library, once it has sent them.
#[derive(Default)]
pub struct ClientSoftware(Option<String>);

impl ClientSoftware {
    /// Whether the library is known to return to the leader when its preferred read replica fails. franz-go, KafkaJS
    /// and Sarama, for example, can keep trying a dead follower for minutes.
    pub fn returns_from_followers(&self) -> bool {
        self.is_librdkafka() || self.has_name("apache-kafka-java")
    }

    /// Whether the library is known to keep brokers with the same address apart. librdkafka 2.0 takes them for one
    /// broker whose id keeps changing, and stops working. Its bindings may send any name.
    pub fn identifies_brokers_by_id(&self) -> bool {
        ["apache-kafka-java", "sarama", "kgo"].into_iter().any(|name| self.has_name(name))
    }

    pub fn is_librdkafka(&self) -> bool {
        self.has_name("rdkafka") || self.has_name("confluent-kafka")
    }

    fn has_name(&self, name: &str) -> bool {
        self.0.as_ref().is_some_and(|software| software.contains(name))
    }
}

/// Handles ApiVersions, which is the handshake of a connection.
///
/// # Errors
/// If this node is still starting or catching up after [`READY_WAIT_MAX`].
pub async fn api_versions(
    handler: &Handler,
    request: ApiVersionsRequest,
    software: &mut ClientSoftware,
) -> io::Result<ApiVersionsResponse> {
    wait_until_ready(&handler.service).await?;

    if handler.version >= SOFTWARE_FROM_VERSION {
        let ApiVersionsRequest { software_name, software_version } = request;
        if !is_valid_name(&software_name) || !is_valid_name(&software_version) {
            let error = KafkaError::new(ErrorCode::INVALID_REQUEST, "the client's software name or version is invalid");
            return Ok(ApiVersionsResponse { error: handler.report_code(error), ..ApiVersionsResponse::default() });
        }
        software.0 = Some(format!("{software_name:.64} {software_version:.64}"));
    }
    Ok(supported(ErrorCode::NONE))
}

/// Clients expect a broker that completes the handshake to answer Metadata, which a node that is far behind cannot do.
/// librdkafka would ask this node three times, and its consumer would then stop trying to join its group.
async fn wait_until_ready(service: &Service) -> io::Result<()> {
    let monitor = service.monitor();
    // For a lasting reason, `connection.rs` closes the connections, unless the cluster has no other node.
    if monitor.why_not_ready().is_none_or(|why| why.is_lasting()) {
        return Ok(());
    }

    let _ = clock::timeout(READY_WAIT_MAX, monitor.ready()).await;
    monitor.why_not_ready().map_or(Ok(()), |why| Err(io::Error::other(why)))
}

/// Lists the supported versions of all APIs.
pub fn supported(error: ErrorCode) -> ApiVersionsResponse {
    let version_range =
        |api: &Api| ApiVersions { key: *api as i16, min: *api.versions().start(), max: *api.versions().end() };
    ApiVersionsResponse { error, apis: Api::ALL.iter().map(version_range).collect(), throttle_time_ms: 0 }
}

/// Whether `name` consists of letters and digits, optionally with dots and hyphens between them.
fn is_valid_name(name: &str) -> bool {
    let is_alphanumeric = |c: char| c.is_ascii_alphanumeric();
    name.starts_with(is_alphanumeric)
        && name.ends_with(is_alphanumeric)
        && name.chars().all(|c| is_alphanumeric(c) || c == '.' || c == '-')
}

/// The error for a request with an unsupported API or version. The protocol has no response for this case, so the
/// connection is closed and this text is logged for the operator.
pub fn unsupported(header: &RequestHeader, software: &ClientSoftware) -> io::Error {
    let RequestHeader { api_key, version, .. } = *header;
    let request = match Api::with_key(api_key) {
        Some(api) => {
            let (min, max) = api.versions().into_inner();
            format!("version {version} of {api:?}; this node supports versions {min} to {max}")
        }
        None => format!("version {version} of the API {api_key}, which this node does not support"),
    };
    let client_id = format!("{:.64}", header.client_id.as_deref().unwrap_or_default());
    let software = software.0.as_ref().map(|software| format!(" ({software})")).unwrap_or_default();
    protocol_error(format!("the client {client_id:?}{software} sent {request}"))
}
