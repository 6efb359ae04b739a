//! The parts of share groups that no protocol owns: their settings, and their dead letters.

pub(crate) mod letters;
pub(crate) mod settings;

use crate::service::Service;
use seedlog_api::ApiError;
use seedlog_state::FeatureLevel;

/// Why the cluster cannot have share groups, if so. Asks the leader before it refuses.
pub(crate) async fn level_obstacle(service: &Service) -> Result<Option<String>, ApiError> {
    let level = || service.monitor().level();
    if level() < FeatureLevel::V0_3 {
        service.confirm().await?;
    }
    Ok((level() < FeatureLevel::V0_3).then(|| {
        format!(
            "share groups need feature level {}, and the cluster has level {}; run `seedlog cluster raise-level`",
            FeatureLevel::V0_3,
            level()
        )
    }))
}
