//! Sets, removes and lists the quota of the throttled client, in the protocol that it uses.

use super::*;
use seedlog_client::Quota;
use seedlog_client::kafka::messages::{
    self, AlterClientQuotasRequest, DescribeClientQuotasRequest, QuotaAlteration, QuotaFilter, QuotaOperation,
};
use seedlog_state::quotas::{EntityName, QuotaEntity};

const USER_ENTITY: &str = "user";

fn user() -> String {
    format!("CN={THROTTLED_SUBJECT}")
}

impl ThrottledClient {
    /// Sets or removes the quota, and reads it back. After that, the node has certainly applied the change.
    pub(super) async fn set_quota(&mut self, bytes_per_s: Option<u64>) -> Option<()> {
        let called_ns = now_ns();
        if self.settings.uses_grpc {
            self.set_with_grpc(bytes_per_s).await?
        } else {
            self.set_with_kafka(bytes_per_s).await?
        }
        self.verify_rate("set", called_ns, bytes_per_s);

        let called_ns = now_ns();
        let listed =
            if self.settings.uses_grpc { self.list_with_grpc().await? } else { self.list_with_kafka().await? };
        self.verify_rate("listed", called_ns, listed.first().copied());
        (listed.first().copied() == bytes_per_s).then_some(())
    }

    fn verify_rate(&self, verb: &str, called_ns: u64, bytes_per_s: Option<u64>) {
        let key = self.model_key();
        self.context.world.verify("limits", format_args!("client {THROTTLED} {verb} its quota"), |model| {
            model.quotas.check_linearizable(called_ns, bytes_per_s, |quotas| quotas.get(&key).copied())
        });
    }

    /// Whether the quota has been this all the time since `at_ns`. A delayed request may have changed it.
    pub(super) fn has_had_rate(&self, bytes_per_s: Option<u64>, at_ns: u64) -> bool {
        let key = self.model_key();
        self.context.world.lock().model.quotas.since(at_ns).all(|quotas| quotas.get(&key).copied() == bytes_per_s)
    }

    fn model_key(&self) -> (QuotaEntity, QuotaKind) {
        (QuotaEntity { user: Some(EntityName::Named(user())), client_id: None }, self.kind())
    }

    async fn set_with_grpc(&mut self, bytes_per_s: Option<u64>) -> Option<()> {
        let own_kind = self.kind();
        let rate = |kind| (kind == own_kind).then_some(bytes_per_s.unwrap_or(0));
        let quota = Quota {
            user: Some(user()),
            client_id: None,
            producer_byte_rate: rate(QuotaKind::Producer),
            consumer_byte_rate: rate(QuotaKind::Consumer),
        };
        self.grpc_client().set_quota(quota).await.ok()
    }

    async fn list_with_grpc(&mut self) -> Option<Vec<u64>> {
        let listed = self.grpc_client().list_quotas().await.ok()?;
        Some(listed.iter().flat_map(|quota| [quota.producer_byte_rate, quota.consumer_byte_rate]).flatten().collect())
    }

    async fn set_with_kafka(&mut self, bytes_per_s: Option<u64>) -> Option<()> {
        let operation = QuotaOperation {
            key: self.kind().key().to_owned(),
            value: (bytes_per_s.unwrap_or(0) as f64).to_bits().cast_signed(),
            is_removal: bytes_per_s.is_none(),
        };
        let entity = vec![messages::QuotaEntity { entity_type: USER_ENTITY.to_owned(), name: Some(user()) }];
        let entries = vec![QuotaAlteration { entity, operations: vec![operation] }];
        let altered = self.session.call(AlterClientQuotasRequest { entries, validate_only: false }).await?;
        (altered.entries.first()?.error == ErrorCode::NONE).then_some(())
    }

    async fn list_with_kafka(&mut self) -> Option<Vec<u64>> {
        let components = vec![QuotaFilter { entity_type: USER_ENTITY.to_owned(), match_type: 0, name: Some(user()) }];
        let entries = self.session.call(DescribeClientQuotasRequest { components, is_strict: true }).await?.entries?;
        let values = entries.iter().flat_map(|entry| &entry.values);
        Some(values.map(|rate| f64::from_bits(rate.value.cast_unsigned()) as u64).collect())
    }
}
