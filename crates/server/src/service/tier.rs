//! Checks the bucket before a change that enables tiered storage, so that a mistake is reported to the one who made it.

use super::Service;
use seedlog_api::ApiError;
use seedlog_broker::Broker;
use seedlog_state::FeatureLevel;

impl Service {
    /// `broker` is the one that the caller has opened for the change.
    pub(crate) async fn prepare_tier(&self, broker: &Broker) -> Result<(), ApiError> {
        let refuse = |why| ApiError::InvalidConfig { what: format!("remote.storage.enable cannot be true: {why}") };
        self.confirm().await?;
        let level = self.monitor().level();
        let needed = FeatureLevel::V0_3;
        if level < needed {
            let advice = "see `seedlog cluster raise-level`";
            return Err(refuse(format!(
                "it needs feature level {needed}, and the cluster has level {level}; {advice}"
            )));
        }
        // The box keeps the futures of all other changes small.
        Box::pin(broker.tier().prepare()).await.map_err(|failure| self.tier_error(failure, refuse))
    }
}
