//! Reads the requests of one connection, and passes each to its handler.
//!
//! A Produce request is proposed while earlier ones wait for the disk. Any other request begins when all earlier ones
//! have their responses. A malformed request closes the connection, because the protocol has no response for it.

use super::awaited_offsets::AwaitedOffsets;
use super::fetch::Fetches;
use super::frame::{Frame, invalid};
use super::handler::Handler;
use super::produce::Writes;
use super::responses::{Response, Responses};
use super::sasl::Sasl;
use super::succession::Succession;
use super::turns::Seen;
use super::versions::{self, Software};
use super::{
    acls, alter_configs, commits, create_topics, delete_offsets, describe_configs, describe_transactions, fetch,
    groups, members, metadata, offsets, produce, topics, transactions, users,
};
use crate::service::Service;
use futures_util::FutureExt as _;
use futures_util::future::join;
use seedlog_kafka::{Api, ErrorCode, RequestHeader};
use seedlog_runtime::rpc::{ByteReader, ByteWriter, Kafka};
use seedlog_runtime::{clock, select};
use std::future::ready;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

/// A socket that is closed with unread bytes drops its unsent ones. So the node keeps reading for this time.
const LINGER_MAX: Duration = Duration::from_secs(1);
/// How long a client without a certificate may take to log in.
const LOGIN_MAX: Duration = Duration::from_secs(30);

pub fn server(service: Service) -> Kafka {
    Arc::new(move |caller, reader, writer| serve(service.called_by(Some(&caller)), reader, writer).boxed())
}

async fn serve(mut service: Service, mut reader: ByteReader, writer: ByteWriter) -> io::Result<()> {
    service.set_received_at(clock::now());
    let (responses, sending) = Responses::new(writer, service.limits().in_flight_max);
    let connection = Connection {
        seen: Seen::new(service.monitor().applied_index()),
        service,
        responses,
        writes: Writes::default(),
        fetches: Fetches::default(),
        software: Software::default(),
        sasl: Sasl::default(),
        awaited_offsets: None,
    };
    let (read, sent) = join(connection.read_requests(&mut reader), sending).await;
    let _ = clock::timeout(LINGER_MAX, discard_input(&mut reader)).await;
    read.and(sent)
}

async fn discard_input(reader: &mut ByteReader) {
    while reader.read(4 << 10).await.is_ok() {}
}

struct Connection {
    service: Service,
    responses: Responses,
    writes: Writes,
    fetches: Fetches,
    software: Software,
    sasl: Sasl,
    seen: Seen,
    awaited_offsets: Option<AwaitedOffsets>,
}

impl Connection {
    async fn read_requests(mut self, reader: &mut ByteReader) -> io::Result<()> {
        if self.service.is_stranger() {
            let late = |_| invalid(format!("the client has no certificate, and did not log in within {LOGIN_MAX:?}"));
            clock::timeout(LOGIN_MAX, self.serve_caller(reader)).await.map_err(late)??;
        } else {
            self.serve_caller(reader).await?;
        }

        if matches!(self.sasl, Sasl::Failed) {
            // kafka-python discards a response that arrives together with the end of the connection.
            let _ = clock::timeout(LINGER_MAX, reader.readable()).await;
        }
        let Sasl::Succeeded(user) = std::mem::replace(&mut self.sasl, Sasl::Over) else { return Ok(()) };
        self.service = self.service.called_by(Some(&user));
        self.serve_caller(reader).await
    }

    /// Returns when the connection must end, or when a login has replaced the caller.
    async fn serve_caller(&mut self, reader: &mut ByteReader) -> io::Result<()> {
        let service = self.service.clone();
        let closing = self.writes.closing();
        let succession = Succession::default();
        // A client takes a closed connection as the reason to ask another node.
        let mut ended = pin!(async {
            select! {
                () = service.stopping().wait() => {}
                _ = service.monitor().out_of_service() => {}
                _ = service.revoked() => {}
                () = closing.wait() => {}
                () = succession.ended(&service) => {}
            }
        });

        while !matches!(self.sasl, Sasl::Succeeded(_) | Sasl::Failed) {
            if matches!(self.sasl, Sasl::InProgress { is_unwrapped: true, .. }) {
                select! {
                    () = &mut ended => return Ok(()),
                    exchanged = Box::pin(self.exchange_unwrapped(reader)) => exchanged?,
                }
                continue;
            }

            let was_queued = reader.has_input();
            let frame = select! {
                () = &mut ended => return Ok(()),
                frame = Frame::begin(reader) => frame?,
                () = AwaitedOffsets::overdue(self.awaited_offsets.take(), &service) => return Ok(()),
            };
            // A request that waited behind another one may be just as old.
            if !was_queued {
                self.service.set_received_at(clock::now());
            }
            self.handle(frame, &succession).await?;
        }
        Ok(())
    }

    /// This form has no error message: a failed login only ends the connection.
    async fn exchange_unwrapped(&mut self, reader: &mut ByteReader) -> io::Result<()> {
        let message = Frame::unwrapped(reader).await?;
        let reply = self.sasl.exchange(&self.service, &message).await.map_err(|error| io::Error::other(error.cause))?;
        self.responses.push(ready(Response::unwrapped(&reply, &self.service.caller().account))).await;
        Ok(())
    }

    async fn handle(&mut self, mut frame: Frame<'_>, succession: &Succession) -> io::Result<()> {
        let Connection { service, responses, writes, fetches, software, sasl, seen, awaited_offsets } = self;
        let RequestHeader { api_key, version, correlation_id, client_id } = frame.header.clone();
        let account = &service.caller().account;
        let api = match Api::with_key(api_key) {
            Some(api) if api.versions().contains(&version) => api,
            // Clients begin with their newest version, and learn the supported ones from a response of version 0.
            Some(Api::ApiVersions) => {
                frame.skip(frame.left()).await?;
                let supported = versions::supported(ErrorCode::UNSUPPORTED_VERSION);
                responses.push(ready(Response::new(Api::ApiVersions, &supported, 0, correlation_id, account))).await;
                return Ok(());
            }
            _ => return Err(versions::unsupported(&frame.header, software)),
        };
        if !matches!(api, Api::ApiVersions | Api::SaslHandshake | Api::SaslAuthenticate) {
            if service.is_stranger() || matches!(sasl, Sasl::InProgress { .. }) {
                return Err(invalid(format!("the client sent {api:?} before it logged in; it must use SASL_SSL")));
            }
            *sasl = Sasl::Over;
        }
        frame.finish_header(api.version(version)).await?;
        if matches!(api, Api::Heartbeat | Api::OffsetCommit | Api::EndTxn) {
            succession.note(service);
        }

        // Waits for all earlier responses, decodes the request, runs its handler, and encodes the response.
        macro_rules! respond {
            (|$handler:ident, $request:pat_param| $response:expr) => {{
                responses.drained().await?;
                let mut handler = Handler::begin(service, api, version);
                let ($request, _charge) = frame.message(service).await?;
                let $handler = &mut handler;
                let response = Response::new(api, &$response, version, correlation_id, account);
                handler.end();
                response
            }};
            ($handle:path) => {
                respond!(|handler, request| Box::pin($handle(handler, request)).await)
            };
            ($handle:path, $state:ident) => {
                respond!(|handler, request| Box::pin($handle(handler, request, $state)).await)
            };
        }

        let response = match api {
            Api::Produce => {
                let handler = Handler::begin(service, api, version);
                return writes.produce(handler, frame, responses, succession).await;
            }
            Api::ApiVersions => respond!(|handler, request| versions::api_versions(handler, request, software)),
            Api::SaslHandshake => respond!(|handler, request| sasl.handshake(handler, request)),
            Api::SaslAuthenticate => respond!(|handler, request| Box::pin(sasl.authenticate(handler, request)).await?),
            Api::FindCoordinator => respond!(|handler, request| metadata::find_coordinator(handler, request)),
            Api::Metadata => respond!(|handler, request| Box::pin(metadata::metadata(handler, request)).await?),
            Api::DescribeCluster => {
                respond!(|handler, request| Box::pin(metadata::describe_cluster(handler, request)).await?)
            }
            Api::InitProducerId => respond!(produce::init_producer_id, seen),
            Api::AddPartitionsToTxn => respond!(transactions::add_partitions, seen),
            Api::AddOffsetsToTxn => respond!(|handler, request| {
                *awaited_offsets = software.is_librdkafka().then(|| AwaitedOffsets::of(&request));
                Box::pin(transactions::add_offsets(handler, request, seen)).await
            }),
            Api::TxnOffsetCommit => respond!(transactions::commit_offsets, seen),
            Api::EndTxn => respond!(transactions::end, seen),
            Api::ListTransactions => respond!(describe_transactions::list),
            Api::DescribeTransactions => respond!(describe_transactions::describe),
            Api::DescribeProducers => respond!(describe_transactions::describe_producers),
            Api::Fetch => {
                respond!(|handler, request| {
                    fetch::fetch(handler, request, fetches, succession, software, frame.followed()).await
                })
            }
            Api::ListOffsets => respond!(offsets::list_offsets),
            Api::CreateTopics => respond!(create_topics::create),
            Api::CreatePartitions => respond!(create_topics::create_partitions),
            Api::DeleteTopics => respond!(topics::delete),
            Api::DeleteRecords => respond!(topics::delete_records),
            Api::DescribeLogDirs => respond!(topics::describe_log_dirs),
            Api::ListPartitionReassignments => respond!(topics::list_reassignments),
            Api::DescribeConfigs => respond!(describe_configs::describe),
            Api::AlterConfigs => respond!(alter_configs::replace),
            Api::IncrementalAlterConfigs => respond!(alter_configs::change),
            Api::JoinGroup => {
                respond!(|handler, request| Box::pin(members::join(handler, request, client_id, frame.closed())).await)
            }
            Api::SyncGroup => {
                respond!(|handler, request| Box::pin(members::sync(handler, request, frame.closed())).await)
            }
            Api::Heartbeat => respond!(members::heartbeat),
            Api::LeaveGroup => respond!(members::leave),
            Api::OffsetCommit => respond!(commits::commit),
            Api::OffsetFetch => respond!(commits::fetch),
            Api::OffsetDelete => respond!(delete_offsets::delete),
            Api::ListGroups => respond!(groups::list),
            Api::DescribeGroups => respond!(groups::describe),
            Api::DeleteGroups => respond!(groups::delete),
            Api::DescribeAcls => respond!(acls::describe),
            Api::CreateAcls => respond!(acls::create),
            Api::DeleteAcls => respond!(acls::delete),
            Api::DescribeUserScramCredentials => respond!(users::describe),
            Api::AlterUserScramCredentials => respond!(users::alter),
            Api::DescribeClientQuotas => respond!(users::describe_quotas),
        };
        responses.push(ready(response)).await;
        Ok(())
    }
}
