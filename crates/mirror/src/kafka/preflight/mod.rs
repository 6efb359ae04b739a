//! Checks whether a Kafka cluster can move to a seedlog cluster, without changing either. It reads no records, so only
//! the copy finds those that seedlog cannot accept.

mod acls;
mod brokers;
mod capacity;
mod clients;
mod topics;

pub use acls::{AclTranslation, WithheldAcl};
pub use brokers::BrokerSettings;
pub use capacity::Capacity;

use crate::kafka::source::KafkaSource;
use crate::{MirrorError, MirrorOptions, Source as _};
use seedlog_state::FeatureLevel;
use seedlog_state::access::Binding;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// The migration would fail.
    Obstacle,
    /// Something needs attention, or behaves differently in seedlog.
    Warning,
    /// Something could not be checked.
    Unknown,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    pub severity: Severity,
    pub text: String,
}

/// What the selected topics amount to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Inventory {
    pub topics: u64,
    pub partitions: u64,
    /// The groups that have offsets in these topics.
    pub groups: u64,
    pub group_offsets: u64,
    /// The size of one replica of each partition. `None` if Kafka does not say.
    pub bytes: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Report {
    pub inventory: Inventory,
    /// The free space that each node should have for the topics that it lacks.
    pub required_bytes: Option<u64>,
    pub findings: Vec<Finding>,
    /// The users that have a SCRAM password or an ACL. Kafka cannot export their passwords.
    pub users: Vec<String>,
    pub acls: AclTranslation,
    /// Those of the first broker. `None` if Kafka does not say.
    pub broker_settings: Option<BrokerSettings>,
}

impl Report {
    pub fn add(&mut self, severity: Severity, text: impl Into<String>) {
        self.findings.push(Finding { severity, text: text.into() });
    }

    pub fn count(&self, severity: Severity) -> usize {
        self.findings.iter().filter(|finding| finding.severity == severity).count()
    }

    /// Adds one finding for all `names`, if there are any.
    fn add_for(&mut self, severity: Severity, text: &str, names: &[&str]) {
        const NAMES_MAX: usize = 5;
        let shown: Vec<String> = names.iter().take(NAMES_MAX).map(|name| format!("{name:?}")).collect();
        match names.len() {
            0 => {}
            1..=NAMES_MAX => self.add(severity, format!("{text}: {}", shown.join(", "))),
            count => self.add(severity, format!("{text}: {} and {} more", shown.join(", "), count - NAMES_MAX)),
        }
    }
}

/// Examines the topics that `options` select. `capacity` describes the destination. `has_command` says
/// whether the operator can be given a command that creates an ACL.
///
/// # Errors
/// If the topics cannot be listed. Any other failure becomes a finding.
pub async fn check(
    source: &KafkaSource,
    options: &MirrorOptions,
    capacity: &Capacity,
    has_command: fn(&Binding) -> bool,
) -> Result<Report, MirrorError> {
    let mut topics = source.topics(options).await?.topics;
    topics.sort_by(|first, second| first.name.cmp(&second.name));
    let mut report = Report::default();

    let sizes = topics::read_sizes(source, options, &mut report).await;
    if sizes.is_none() {
        topics::check_visible(source, options, &mut report).await;
    }
    topics::check(source, &topics, sizes.as_ref(), capacity, &mut report);
    topics::check_readable(source, &topics, &mut report).await;
    let groups = clients::check_groups(source, options, &mut report).await;
    let can_deny = capacity.feature_level.is_some_and(|level| FeatureLevel(level) >= FeatureLevel::V0_4);
    clients::check_access(source, acls::AclSupport { can_deny, has_command }, &mut report).await;
    clients::check_quotas(source, &mut report).await;
    brokers::check(source, &mut report).await;
    capacity.check(&topics, sizes.as_ref(), &groups, &mut report);
    Ok(report)
}
