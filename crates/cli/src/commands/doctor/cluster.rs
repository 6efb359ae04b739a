//! Examines a running cluster for `seedlog doctor` and `seedlog debug bundle`. It collects each node's own diagnosis,
//! and adds what no single node can detect: unreachable nodes, wrong advertised addresses, and differences among nodes.

use super::diagnosis::{LocatedFinding, NodeDiagnosis};
use super::{addresses, certificates, compare};
use crate::connect::{self, Connection, RespondingNode, survey};
use crate::failure::{Failure, USAGE};
use futures_util::future::{join, join_all};
use seedlog_agent::finding;
use seedlog_api::health::{HealthVerdict, NoReport, NodeStatus};
use seedlog_client::{ApiError, Certainty, Dialer, Error, Finding};
use seedlog_runtime::clock;
use tonic::Code;

#[derive(Debug, Default)]
pub struct ClusterReport {
    pub members: Vec<NodeStatus>,
    pub responses: Vec<NodeDiagnosis>,
    pub findings: Vec<LocatedFinding>,
}

/// Runs all checks on the cluster. `with_details` also fetches log lines and metrics, for a bug report.
///
/// # Errors
/// If an argument is wrong, or this client may not administer the nodes. Nodes need not respond.
pub async fn examine(connection: &Connection, with_details: bool) -> Result<ClusterReport, Failure> {
    let dialer = connection.credentials.dialer()?;
    let mut report = ClusterReport::default();
    let own = connection.credentials.tls_cert.iter().chain(&connection.credentials.tls_ca).map(|path| &**path);
    report.add(certificates::expiry_findings(own));

    let given = match connect::responding_nodes(connection).await {
        Ok(found) => {
            let advice =
                "list only the nodes of one cluster; a node joins another cluster only with an empty data directory";
            let mixed = connect::check_one_cluster(&found).err();
            report.add(mixed.map(|what| finding("OTHER_CLUSTER", Certainty::Certain, what.to_string(), advice)));
            found
        }
        Err(failure) if failure.exit_code() == USAGE => return Err(failure),
        Err(failure) => {
            report.add([connection_failed(&failure)]);
            return Ok(report);
        }
    };

    let first = &given[0];
    report.members = survey::ask_directly(first.members.clone(), &dialer).await;
    report.members.sort_by_key(NodeStatus::name_and_id);
    // Behind a load balancer, only the first connection leads to a known node.
    let is_balanced = survey::have_one_address(&report.members);
    let responding = report.members.iter().filter(|it| it.self_report.is_ok() && (!is_balanced || is_first(it, first)));
    let requests =
        join_all(responding.map(|member| request_diagnosis(member, first, &dialer, is_balanced, with_details)));
    let address_checks = addresses::findings(&given, &report.members, &dialer);
    let (attempts, address_findings) = join(requests, address_checks).await;
    for attempt in attempts {
        let DiagnosisAttempt { failure, diagnosis } = attempt?;
        report.findings.extend(failure);
        report.responses.extend(diagnosis);
    }

    // Behind a load balancer, a live node that does not respond is no finding.
    let expected_to_respond = report.members.iter().filter(|it| !(is_balanced && it.listed.is_alive()));
    report.findings.extend(expected_to_respond.filter_map(no_response_finding));
    report.add_address_findings(address_findings);
    report.add_findings_of_nodes();
    report.findings.extend(compare::findings(&report.members, &report.responses));
    if report.findings.is_empty() {
        // Behind a load balancer, only one node has been examined.
        let verdict = HealthVerdict::of(&survey::complete_through(first, report.members.clone()).await);
        let advice =
            "`seedlog status` shows each node; run `seedlog doctor` where it reaches the node with the problem";
        report.add(
            verdict.state.has_problem().then(|| finding("UNHEALTHY", Certainty::Certain, verdict.summary, advice)),
        );
    }
    report.findings.sort_by_key(|located| std::cmp::Reverse(located.finding.certainty));
    Ok(report)
}

/// The finding when none of the nodes at `--addr` can be used.
fn connection_failed(failure: &Failure) -> Finding {
    let what = failure.to_string();
    if what.contains("the server's certificate") {
        let advice = "check --addr and --tls-ca; if they are right, renew the node's certificate: `seedlog certs \
                      issue DIR server --force`";
        finding("CERTIFICATE_REFUSED", Certainty::Certain, what, advice)
    } else if failure.is_refusal() {
        let advice = "use the CA of the nodes, and the certificate or the password of an administrator of the \
                      cluster: see --tls-ca, --tls-cert, --tls-key and --user";
        finding("ACCESS_REFUSED", Certainty::Certain, what, advice)
    } else {
        let advice = "start a node, or specify another node with --addr; on the machine of a node that does not \
                      start, run `seedlog doctor --config-file FILE`";
        finding("NO_ANSWER", Certainty::Certain, what, advice)
    }
}

impl ClusterReport {
    /// Adds findings about the whole cluster or about this client.
    fn add(&mut self, found: impl IntoIterator<Item = Finding>) {
        self.findings.extend(found.into_iter().map(|finding| LocatedFinding { node: None, finding }));
    }

    /// If an address fails for both gRPC and Kafka, keeps only the Kafka finding.
    fn add_address_findings(&mut self, address_findings: Vec<(String, LocatedFinding)>) {
        let is_repeated =
            |member: &&NodeStatus| address_findings.iter().any(|(address, _)| *address == member.listed.rpc_addr);
        let repeated: Vec<_> =
            self.members.iter().filter(is_repeated).map(|member| Some(member.name_and_id())).collect();
        self.findings.retain(|it| it.finding.reason != addresses::UNREACHABLE || !repeated.contains(&it.node));
        self.findings.extend(address_findings.into_iter().map(|(_, located)| located));
    }

    /// Adds what the nodes have found in their own diagnoses.
    fn add_findings_of_nodes(&mut self) {
        for (nth, response) in self.responses.iter().enumerate() {
            for finding in &response.diagnosis.findings {
                if !finding.reason.starts_with("GROUP_") {
                    self.findings.push(LocatedFinding { node: Some(response.node.clone()), finding: finding.clone() });
                } else if nth == 0 {
                    // All nodes report the same findings about groups.
                    self.findings.push(LocatedFinding { node: None, finding: finding.clone() });
                }
            }
        }
    }
}

/// What a request for a node's diagnosis has yielded. A retry that succeeds yields both.
struct DiagnosisAttempt {
    failure: Option<LocatedFinding>,
    diagnosis: Option<NodeDiagnosis>,
}

/// Requests a node's diagnosis at its advertised address. If that is unreachable and the node is `first`, retries at
/// the address that the user gave.
async fn request_diagnosis(
    member: &NodeStatus,
    first: &RespondingNode,
    dialer: &Dialer,
    is_balanced: bool,
    with_details: bool,
) -> Result<DiagnosisAttempt, Failure> {
    let node = member.name_and_id();
    let advertised = &member.listed.rpc_addr;
    let about = |finding| Some(LocatedFinding { node: Some(node.clone()), finding });
    let mut failure = None;
    let mut began = clock::now();
    let client = connect::client(advertised, dialer).map_err(Failure::new)?;
    let client = if is_balanced { &first.client } else { &client };
    let mut response = client.diagnose(with_details).await;

    let has_other_address = is_first(member, first) && first.addr != *advertised;
    if has_other_address
        && let Err(error) = &response
        && is_unreachable(error)
    {
        let what = format!(
            "the node responds at {}, but advertises {advertised}, which is unreachable from this machine: {error}",
            first.addr
        );
        let advice = "correct advertise-host, or allow traffic to this address";
        failure = about(finding(addresses::UNREACHABLE, Certainty::Likely, what, advice));
        began = clock::now();
        response = first.client.diagnose(with_details).await;
    }

    let took_ms = began.elapsed().as_millis() as i64;
    match response {
        Ok(diagnosis) => {
            // The node reads its clock between the request and the response.
            let clock_ahead_ms = diagnosis.clock_ms as i64 - clock::wall_ms() as i64 + took_ms / 2;
            let diagnosis = NodeDiagnosis { node, diagnosis, clock_ahead_ms, clock_error_ms: took_ms / 2 + 1 };
            Ok(DiagnosisAttempt { failure, diagnosis: Some(diagnosis) })
        }
        Err(error @ Error::Server(ApiError::PermissionDenied { .. })) => Err(Failure::call(advertised, error)),
        Err(error) => {
            let what = format!("the node returned no diagnostics: {error}");
            let advice = "check the node's log";
            let failure = failure.or_else(|| about(finding("NO_DIAGNOSIS", Certainty::Possible, what, advice)));
            Ok(DiagnosisAttempt { failure, diagnosis: None })
        }
    }
}

fn is_first(member: &NodeStatus, first: &RespondingNode) -> bool {
    first.members.servers.iter().any(|server| server.id == member.listed.id && server.is_own())
}

fn is_unreachable(error: &Error) -> bool {
    matches!(error, Error::Status { code: Code::Unavailable, .. } | Error::Deadline { .. })
}

/// Explains why a node did not report its status. Returns `None` if it did, or if it has left the cluster.
fn no_response_finding(member: &NodeStatus) -> Option<LocatedFinding> {
    let error = member.self_report.as_ref().err()?;
    let addr = &member.listed.rpc_addr;
    let finding = if *error != NoReport::Unreachable {
        finding(
            "NOT_SERVING",
            Certainty::Certain,
            format!("the node is not serving yet: {error}"),
            "wait, or run `seedlog doctor --config-file FILE` on the machine of this node",
        )
    } else if member.listed.is_alive() {
        finding(
            addresses::UNREACHABLE,
            Certainty::Likely,
            format!("gossip reports the node as alive, but this machine cannot reach it at {addr}"),
            "check again in 10 seconds, because the node may have just stopped; then correct advertise-host on this \
             node, or allow traffic to this address; with TLS, check that the node's certificate names this host",
        )
    } else if !member.is_member() {
        // A node that left is down on purpose.
        return None;
    } else {
        finding(
            "NODE_DOWN",
            Certainty::Certain,
            format!("the node is not responding at {addr}"),
            "start the node; if it does not start, run `seedlog doctor --config-file FILE` on its machine; if it never \
             comes back, run `seedlog cluster remove` or `seedlog cluster replace`",
        )
    };
    Some(LocatedFinding { node: Some(member.name_and_id()), finding })
}
