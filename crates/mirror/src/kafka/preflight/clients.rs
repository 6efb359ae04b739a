//! Checks what belongs to Kafka's clients: groups, users, ACLs and quotas.

use super::{Report, Severity, acls};
use crate::kafka::brokers::check_code;
use crate::kafka::groups::{self, any_acl};
use crate::kafka::source::KafkaSource;
use crate::source::SourceGroup;
use crate::{MirrorError, MirrorOptions, Source as _};
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{
    AclBinding, DescribeClientQuotasRequest, DescribeUserScramCredentialsRequest, QuotaEntry,
};
use seedlog_records::check_group_name;
use seedlog_state::access::{Principal, check_user_name};
use seedlog_state::groups::METADATA_BYTES_MAX;
use std::collections::BTreeSet;

/// Returns the groups that have offsets in the selected topics.
pub(super) async fn check_groups(
    source: &KafkaSource,
    options: &MirrorOptions,
    report: &mut Report,
) -> Vec<SourceGroup> {
    let mut groups = source.groups(options).await.unwrap_or_else(|error| {
        let severity = if error.is_transient() { Severity::Unknown } else { Severity::Obstacle };
        report.add(severity, format!("the consumer groups: {error}"));
        Vec::new()
    });

    let mut reject = |text: &str, applies: &dyn Fn(&SourceGroup) -> bool| {
        let names: Vec<&str> = groups.iter().filter(|group| applies(group)).map(|group| group.name.as_str()).collect();
        report.add_for(Severity::Obstacle, text, &names);
    };
    reject("this client needs Describe, and for a share group DescribeConfigs, on the groups", &|group| {
        group.is_unreadable
    });
    reject("a group id must have 1 to 249 bytes and no control characters", &|group| {
        !group.topics.is_empty() && check_group_name(&group.name).is_err()
    });
    reject(&format!("the metadata of an offset exceeds {METADATA_BYTES_MAX} bytes in the groups"), &|group| {
        group.topics.iter().flat_map(|topic| &topic.offsets).any(|offset| offset.metadata.len() > METADATA_BYTES_MAX)
    });

    let mut listed = Vec::new();
    for address in source.last_metadata().addresses.values() {
        listed.extend(groups::list(&source.brokers, address).await.unwrap_or_default());
    }
    let streams = listed.iter().filter(|group| group.group_type.eq_ignore_ascii_case("streams"));
    let text = "these Streams applications must switch to group.protocol=classic when they move";
    report.add_for(Severity::Warning, text, &Vec::from_iter(streams.map(|group| group.name.as_str())));

    groups.retain(|group| !group.topics.is_empty());
    groups
}

pub(super) async fn check_access(source: &KafkaSource, support: acls::AclSupport, report: &mut Report) {
    match read_acls(source).await {
        Ok(bindings) => report.acls = acls::translate(&bindings, support),
        // The users need the same permission, and without it, a broker may never respond.
        Err(error) => return report.add(Severity::Unknown, format!("the users and ACLs: {error}")),
    }

    let mut users = BTreeSet::new();
    match read_users(source).await {
        Ok(names) => users.extend(names),
        Err(error) => report.add(Severity::Unknown, format!("the users: {error}")),
    }
    for binding in &report.acls.allowed {
        if let Principal::User(name) = &binding.principal
            && check_user_name(name).is_ok()
        {
            users.insert(name.clone());
        }
    }
    report.users = Vec::from_iter(users);
}

async fn read_acls(source: &KafkaSource) -> Result<Vec<AclBinding>, MirrorError> {
    let response = source.brokers.call(&source.last_metadata().broker_address, &any_acl()).await?;
    if response.error != ErrorCode::SECURITY_DISABLED {
        check_code(response.error, || "list the ACLs".to_owned())?;
    }
    let mut bindings = Vec::new();
    for acls in response.resources {
        bindings.extend(acls.entries.into_iter().map(|entry| AclBinding { resource: acls.resource.clone(), entry }));
    }
    Ok(bindings)
}

async fn read_users(source: &KafkaSource) -> Result<Vec<String>, MirrorError> {
    let request = DescribeUserScramCredentialsRequest { users: None };
    let response = source.brokers.call(&source.last_metadata().broker_address, &request).await?;
    check_code(response.error, || "list the users".to_owned())?;
    Ok(response.users.into_iter().map(|user| user.result.user).collect())
}

pub(super) async fn check_quotas(source: &KafkaSource, report: &mut Report) {
    match read_quotas(source).await {
        Ok(quotas) => {
            let text = "quotas are not copied; `seedlog quota set` can limit the byte rates of";
            report.add_for(Severity::Warning, text, &Vec::from_iter(quotas.iter().map(String::as_str)));
        }
        Err(error) => report.add(Severity::Unknown, format!("the quotas: {error}")),
    }
}

/// Returns whom each quota applies to, such as `user=shop`.
async fn read_quotas(source: &KafkaSource) -> Result<Vec<String>, MirrorError> {
    let request = DescribeClientQuotasRequest::default();
    let response = source.brokers.call(&source.last_metadata().broker_address, &request).await?;
    check_code(response.error, || "list the quotas".to_owned())?;

    let describe = |entry: QuotaEntry| {
        let parts =
            entry.entity.iter().map(|it| format!("{}={}", it.entity_type, it.name.as_deref().unwrap_or("<default>")));
        Vec::from_iter(parts).join(",")
    };
    Ok(response.entries.unwrap_or_default().into_iter().map(describe).collect())
}
