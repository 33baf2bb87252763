//! UpdateFeatures (key 57), versions 0 to 2. The levels are fixed while the cluster runs: only the
//! current level is accepted.

use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    FeatureUpdateKey, UpdatableFeatureResult, UpdateFeaturesRequest, UpdateFeaturesResponse,
};

use super::api_versions::features;
use super::{ApiRow, RequestContext, each, error_fields, row};
use crate::control_plane::controller::refuse;

pub(super) const API: ApiRow =
    row!(UpdateFeaturesRequest, 0..=2, inline, [Alter on cluster], error_code);

fn handle(context: &RequestContext, request: UpdateFeaturesRequest) -> UpdateFeaturesResponse {
    let check = |FeatureUpdateKey { feature, max_version_level: wanted, .. }: &FeatureUpdateKey| {
        let level = features(&context.broker)
            .into_iter()
            .find(|known| known.name == feature)
            .map_or(0, |known| known.level);
        if *wanted == level {
            return Ok(());
        }

        let message = format!(
            "Invalid update version {wanted} for feature {feature:.200}. This cluster only \
             supports level {level}."
        );
        refuse(ErrorCode::INVALID_UPDATE_VERSION, message)
    };

    let (error_code, error_message) =
        error_fields(&request.feature_updates.iter().try_for_each(check));
    let mut response = UpdateFeaturesResponse { error_code, error_message, ..Default::default() };
    if error_code.is_ok() && context.version() < 2 {
        response.results = each(&request.feature_updates, |update| UpdatableFeatureResult {
            feature: update.feature.clone(),
            error_code,
            error_message: None,
        });
    }
    response
}
