//! AlterClientQuotas (key 49), versions 0 and 1. Any broker handles it. All brokers apply the
//! quotas before the response is sent.

use std::collections::BTreeMap;
use std::net::IpAddr;

use milena_protocol::ErrorCode;
use milena_protocol::messages::alter_client_quotas_request::EntryData;
use milena_protocol::messages::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, OpData,
    alter_client_quotas_response as response,
};

use super::{ApiRow, RequestContext, each, error_fields, repeated, row};
use crate::configs::{ClientQuotaEntity, QuotaEntityType, QuotaType, SettingResource};
use crate::control_plane::controller::ControllerError;

pub(super) const API: ApiRow =
    row!(AlterClientQuotasRequest, 0..=1, waits, [AlterConfigs on cluster], error_response);

async fn handle(
    context: &RequestContext,
    request: AlterClientQuotasRequest,
) -> AlterClientQuotasResponse {
    let entities = each(&request.entries, parse_entity);
    let repeated_entities = repeated(entities.iter().flatten());
    let check = |(entry, entity): (&EntryData, &Result<ClientQuotaEntity, String>)| {
        let entity = entity.clone()?;
        if repeated_entities.contains(&entity) {
            return Err("The request names the entity more than once.".to_owned());
        }

        entry.ops.iter().filter(|op| !op.remove).try_for_each(|op| check_op(op, &entity))?;
        match repeated(entry.ops.iter().map(|op| &op.key)).first() {
            Some(key) => Err(format!("Duplicate quota key {key}.")),
            None => Ok((SettingResource::Quota(entity), entry.ops.clone())),
        }
    };

    let invalid = |message| ControllerError { code: ErrorCode::INVALID_REQUEST, message };
    let mut results: Vec<_> =
        request.entries.iter().zip(&entities).map(|entry| check(entry).map_err(invalid)).collect();

    if !request.validate_only {
        let saved = context.save_valid(results, |settings, (resource, ops)| {
            for op in ops {
                settings.set(resource, &op.key, (!op.remove).then(|| op.value.to_string()));
            }
        });
        results = saved.await;
    }

    let mut response = error_response(&request, ErrorCode::NONE);
    for (entry, result) in response.entries.iter_mut().zip(&results) {
        (entry.error_code, entry.error_message) = error_fields(result);
    }
    response
}

fn parse_entity(entry: &EntryData) -> Result<ClientQuotaEntity, String> {
    let parts =
        entry.entity.iter().map(|part| (part.entity_type.as_str(), part.entity_name.clone()));
    // As in Kafka, if an entity has several parts of the same type, the last one wins.
    let mut entity = QuotaEntityType::collect(BTreeMap::from_iter(parts).into_iter())?;
    if entity.is_empty() || entity.values().flatten().any(String::is_empty) {
        return Err(
            "The entity or one of its names is empty: use a null name for the default.".to_owned()
        );
    }

    if let Some(Some(name)) = entity.get_mut(&QuotaEntityType::Ip) {
        let address: IpAddr =
            name.parse().map_err(|_| format!("`{name:.200}` is not an IP address."))?;
        *name = address.to_canonical().to_string();
    }

    Ok(entity)
}

fn check_op(OpData { key, value, .. }: &OpData, entity: &ClientQuotaEntity) -> Result<(), String> {
    // An IP address has only the quota for new connections, and no other entity has that quota.
    let is_ip = entity.contains_key(&QuotaEntityType::Ip);
    let known = QuotaType::ALL
        .into_iter()
        .filter(|quota| (*quota == QuotaType::ConnectionCreation) == is_ip);
    let Some(quota) = known.clone().find(|quota| quota.key() == key) else {
        let known: Vec<_> = known.map(QuotaType::key).collect();
        return Err(format!(
            "Invalid quota key `{key:.200}` for this entity: use {}.",
            known.join(", ")
        ));
    };

    let allows_fraction = matches!(quota, QuotaType::Request | QuotaType::ControllerMutation);
    let max = if is_ip { i32::MAX.into() } else { i64::MAX };
    let is_whole = value.fract() == 0.0 && *value <= max as f64;
    if value.is_finite() && *value > 0.0 && (allows_fraction || is_whole) {
        return Ok(());
    }

    let number = if allows_fraction {
        "a number".to_owned()
    } else {
        format!("a whole number up to {max} and")
    };
    Err(format!("Quota {key} is {value}, but must be {number} greater than 0."))
}

/// Creates the response with the same error for all parts of the request.
fn error_response(
    request: &AlterClientQuotasRequest,
    error_code: ErrorCode,
) -> AlterClientQuotasResponse {
    let entries = each(&request.entries, |entry| {
        let entity = each(&entry.entity, |part| response::EntityData {
            entity_type: part.entity_type.clone(),
            entity_name: part.entity_name.clone(),
        });
        response::EntryData { error_code, error_message: None, entity }
    });
    AlterClientQuotasResponse { entries, ..Default::default() }
}
