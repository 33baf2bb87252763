//! DescribeClientQuotas (key 48), versions 0 and 1.

use milena_protocol::ErrorCode;
use milena_protocol::messages::describe_client_quotas_response::{
    EntityData, EntryData, ValueData,
};
use milena_protocol::messages::{
    ComponentData, DescribeClientQuotasRequest, DescribeClientQuotasResponse,
};

use super::{ApiRow, RequestContext, row};
use crate::configs::{ClientQuotaEntity, QuotaEntityType, SettingResource, SettingValues};
use crate::control_plane::controller::{ControllerError, refuse};

pub(super) const API: ApiRow =
    row!(DescribeClientQuotasRequest, 0..=1, blocking, [DescribeConfigs on cluster], error_code);

/// `DescribeClientQuotasRequest.MATCH_TYPE_*`.
const EXACT_NAME: i8 = 0;
const DEFAULT_NAME: i8 = 1;
const ANY_NAME: i8 = 2;

fn handle(
    context: &RequestContext,
    request: DescribeClientQuotasRequest,
) -> DescribeClientQuotasResponse {
    let (error_code, error_message, entries) = match describe(context, &request) {
        Ok(entries) => (ErrorCode::NONE, None, Some(entries)),
        Err(error) => (error.code, Some(error.message), None),
    };
    DescribeClientQuotasResponse { error_code, error_message, entries, ..Default::default() }
}

fn describe(
    context: &RequestContext,
    request: &DescribeClientQuotasRequest,
) -> Result<Vec<EntryData>, ControllerError> {
    request.components.iter().try_for_each(check_component)?;
    let filter = QuotaEntityType::collect(
        request.components.iter().map(|part| (part.entity_type.as_str(), part)),
    )
    .or_else(|message| refuse(ErrorCode::INVALID_REQUEST, message))?;

    let matches = |entity: &ClientQuotaEntity| {
        let has_parts = filter.iter().all(|(entity_type, part)| {
            entity
                .get(entity_type)
                .is_some_and(|name| part.match_type == ANY_NAME || *name == part.r#match)
        });
        has_parts && (!request.strict || entity.len() == filter.len())
    };

    let configs = context.broker.configs.load();
    let entries = configs.settings.iter().filter_map(|(resource, values)| match resource {
        SettingResource::Quota(entity) if matches(entity) => Some(to_response(entity, values)),
        _ => None,
    });
    Ok(entries.collect())
}

fn check_component(part: &ComponentData) -> Result<(), ControllerError> {
    if let Err(message) = QuotaEntityType::collect(std::iter::once((part.entity_type.as_str(), ())))
    {
        // Kafka answers an unknown, non-empty entity type with UNSUPPORTED_VERSION, on the
        // assumption that a later version may know it.
        let code = if part.entity_type.is_empty() {
            ErrorCode::INVALID_REQUEST
        } else {
            ErrorCode::UNSUPPORTED_VERSION
        };
        return refuse(code, message);
    }

    match (part.match_type, &part.r#match) {
        (EXACT_NAME, Some(_)) | (DEFAULT_NAME | ANY_NAME, None) => Ok(()),
        _ => refuse(
            ErrorCode::INVALID_REQUEST,
            "Invalid match type: use 0 with a name, or 1 (default) or 2 (any) without one.",
        ),
    }
}

fn to_response(entity: &ClientQuotaEntity, values: &SettingValues) -> EntryData {
    let entity = entity.iter().map(|(entity_type, name)| EntityData {
        entity_type: entity_type.name().to_owned(),
        entity_name: name.clone(),
    });
    let values = values.iter().filter_map(|(key, value)| {
        Some(ValueData { key: key.clone(), value: value.parse().ok()? })
    });
    EntryData { entity: entity.collect(), values: values.collect() }
}
