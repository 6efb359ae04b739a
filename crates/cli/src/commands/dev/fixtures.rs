//! `--topic` and `--user`: what exists before `seedlog dev` reports that it is ready.

use crate::commands::acl;
use crate::connect;
use crate::failure::Failure;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use rand::RngExt as _;
use seedlog_auth::{Password, scram};
use seedlog_client::{ApiError, Client, Dialer, Error, TopicChange, check_topic_name, kafka};
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{AlterUserScramCredentialsRequest, CredentialUpsertion};
use seedlog_state::access::{Binding, CLUSTER_NAME, Mechanism, Operation, Principal, ResourceType, check_user_name};
use seedlog_state::topics::TOPIC_PARTITIONS_MAX;
use std::str::FromStr;

/// How many topics are created at once, so that they share a disk sync.
const CONCURRENT_TOPICS_MAX: usize = 32;

#[derive(Debug, Clone)]
pub struct TopicFixture {
    name: String,
    /// `None` stands for the setting `kafka-partitions`.
    partitions: Option<u32>,
}

#[derive(Debug, Clone)]
pub struct UserFixture {
    name: String,
    password: String,
}

impl FromStr for TopicFixture {
    type Err = String;

    fn from_str(given: &str) -> Result<TopicFixture, String> {
        let (name, partitions) = given.split_once(':').map_or((given, None), |(name, count)| (name, Some(count)));
        check_topic_name(name).map_err(|bad| bad.to_string())?;
        let parse = |count: &str| {
            let parsed = count.parse().ok().filter(|count| (1..=TOPIC_PARTITIONS_MAX).contains(count));
            parsed.ok_or_else(|| format!("the number of partitions is {count:?}, expected 1 to {TOPIC_PARTITIONS_MAX}"))
        };
        Ok(TopicFixture { name: name.to_owned(), partitions: partitions.map(parse).transpose()? })
    }
}

impl FromStr for UserFixture {
    type Err = String;

    fn from_str(given: &str) -> Result<UserFixture, String> {
        let (name, password) = given.split_once(':').ok_or("expected NAME:PASSWORD, such as app:secret")?;
        check_user_name(name)?;
        Password::new(name.to_owned(), password.into())?;
        Ok(UserFixture { name: name.to_owned(), password: password.to_owned() })
    }
}

/// Creates the topics through the node at `addr`. A topic that exists keeps its records, and gets the missing
/// partitions.
pub async fn create_topics(
    topics: &[TopicFixture],
    default_partitions: u32,
    addr: &str,
    dialer: &Dialer,
) -> Result<(), Failure> {
    let client = connect::client(addr, dialer)?;
    let create = async |topic: &TopicFixture| {
        let created = topic.create(&client, default_partitions).await;
        created.map_err(|error| Failure::new(format!("--topic {}: {error}", topic.name)))
    };
    stream::iter(topics).map(create).buffer_unordered(CONCURRENT_TOPICS_MAX).try_collect().await
}

impl TopicFixture {
    async fn create(&self, client: &Client, default_partitions: u32) -> Result<(), Error> {
        let topic = client.topic(&self.name);
        let with_partitions = |partitions| TopicChange { partitions, ..TopicChange::default() };
        match topic.create_topic(with_partitions(self.partitions.or(Some(default_partitions)))).await {
            Err(Error::Server(ApiError::TopicExists { .. })) if self.partitions.is_none() => Ok(()),
            Err(Error::Server(ApiError::TopicExists { .. })) => {
                topic.set_topic(with_partitions(self.partitions)).await.map(drop)
            }
            created => created.map(drop),
        }
    }
}

/// Creates the users through the node at `addr`, or replaces their passwords.
pub async fn create_users(
    users: &[UserFixture],
    has_access_control: bool,
    addr: &str,
    dialer: &Dialer,
) -> Result<(), Failure> {
    for user in users {
        let failed = |why: String| Failure::new(format!("--user {}: {why}", user.name));
        user.store_credentials(addr, dialer).await.map_err(failed)?;
        if has_access_control {
            let acls = acl::calls::encode(&user.all_permissions());
            connect::client(addr, dialer)?.create_acls(acls).await.map_err(|error| failed(error.to_string()))?;
        }
    }
    Ok(())
}

impl UserFixture {
    /// Uses the Kafka protocol, because the gRPC client sends no password without TLS.
    async fn store_credentials(&self, addr: &str, dialer: &Dialer) -> Result<(), String> {
        let mut connection = kafka::Connection::open(dialer, addr).await.map_err(|error| error.to_string())?;
        // A request may name each user only once.
        for mechanism in Mechanism::ALL {
            let salt: [u8; 16] = seedlog_runtime::rng("salt").random();
            let salted = scram::salted_password(mechanism, self.password.as_bytes(), &salt, scram::ITERATIONS_MIN);
            let credential = CredentialUpsertion {
                user: self.name.clone(),
                mechanism: mechanism as i8,
                iterations: scram::ITERATIONS_MIN.cast_signed(),
                salt: salt.to_vec().into(),
                salted_password: salted.into(),
            };

            let request = AlterUserScramCredentialsRequest { deletions: Vec::new(), upsertions: vec![credential] };
            let response = connection.call(&request).await.map_err(|error| error.to_string())?;
            if let Some(failed) = response.results.into_iter().find(|result| result.error != ErrorCode::NONE) {
                return Err(failed.error_message.unwrap_or_else(|| failed.error.name().to_owned()));
            }
        }
        Ok(())
    }

    fn all_permissions(&self) -> [Binding; 4] {
        let resources = [
            (ResourceType::Topic, "*"),
            (ResourceType::Group, "*"),
            (ResourceType::TransactionalId, "*"),
            (ResourceType::Cluster, CLUSTER_NAME),
        ];
        resources.map(|(resource_type, name)| Binding {
            principal: Principal::User(self.name.clone()),
            resource_type,
            is_prefix: false,
            name: name.to_owned(),
            operation: Operation::All,
        })
    }
}
