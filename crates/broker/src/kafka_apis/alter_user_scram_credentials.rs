//! AlterUserScramCredentials (key 51), version 0 (KIP-554).
//!
//! Each user succeeds or fails alone. A change applies on all brokers from the next login. Open
//! connections stay open.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
    AlterUserScramCredentialsResult, ScramCredentialUpsertion,
};
use milena_security::hash::Hash;
use milena_security::sasl::scram::{MECHANISM_CODES, ScramKeys};
use milena_server_security::{CredentialStore, ScramCredential};

use super::{ApiRow, RequestContext, row};
use crate::configs::DynamicSettings;

pub(super) const API: ApiRow =
    row!(AlterUserScramCredentialsRequest, 0..=0, waits, [Alter on cluster], error_response);

const ITERATIONS: RangeInclusive<u32> = 4_096..=16_384;
/// The allowed sizes of a salt. They are limited because the salt is sent to clients that have not
/// logged in.
const SALT_BYTES: RangeInclusive<usize> = 1..=1_024;

type UserResult<T> = Result<T, UserError>;

/// Why the change for one user is refused.
struct UserError {
    code: ErrorCode,
    message: &'static str,
}

struct CredentialChange {
    hash: Hash,
    /// The new credential, or `None` for a deletion.
    credential: Option<ScramCredential>,
}

async fn handle(
    context: &RequestContext,
    request: AlterUserScramCredentialsRequest,
) -> AlterUserScramCredentialsResponse {
    let deletions = request.deletions.iter().map(|deletion| {
        let change =
            hash_of(deletion.mechanism).map(|hash| CredentialChange { hash, credential: None });
        (&deletion.name, change)
    });
    let upsertions =
        request.upsertions.iter().map(|upsertion| (&upsertion.name, to_change(upsertion)));

    let mut changes = BTreeMap::new();
    for (user, change) in deletions.chain(upsertions) {
        let duplicate = Err(UserError {
            code: ErrorCode::DUPLICATE_RESOURCE,
            message: "A user credential cannot be altered twice in the same request.",
        });
        changes.insert(user.clone(), if changes.contains_key(user) { duplicate } else { change });
    }

    let altered = context.broker.controller.alter_settings(move |settings| {
        let result = |(user, change): (String, UserResult<_>)| {
            let applied = change.and_then(|change| apply(settings, &user, change));
            let (error_code, error_message) = match applied {
                Ok(()) => (ErrorCode::NONE, None),
                Err(error) => (error.code, Some(error.message.to_owned())),
            };
            AlterUserScramCredentialsResult { user, error_code, error_message }
        };
        changes.into_iter().map(result).collect()
    });

    match altered.await {
        Ok(results) => AlterUserScramCredentialsResponse { results, ..Default::default() },
        Err(error) => refuse_all(&request, error.code, Some(&error.message)),
    }
}

fn hash_of(mechanism: i8) -> UserResult<Hash> {
    let hash =
        MECHANISM_CODES.into_iter().find_map(|(code, hash)| (code == mechanism).then_some(hash));
    hash.ok_or(UserError {
        code: ErrorCode::UNSUPPORTED_SASL_MECHANISM,
        message: "Unknown SCRAM mechanism: use SCRAM-SHA-256 or SCRAM-SHA-512.",
    })
}

fn unacceptable<T>(message: &'static str) -> UserResult<T> {
    Err(UserError { code: ErrorCode::UNACCEPTABLE_CREDENTIAL, message })
}

fn to_change(upsertion: &ScramCredentialUpsertion) -> UserResult<CredentialChange> {
    let hash = hash_of(upsertion.mechanism)?;
    let iterations = match u32::try_from(upsertion.iterations) {
        Ok(count) if ITERATIONS.contains(&count) => count,
        _ => return unacceptable("The iterations must be from 4096 to 16384."),
    };
    if !SALT_BYTES.contains(&upsertion.salt.len()) {
        return unacceptable("The salt must have 1 to 1024 bytes.");
    }
    // As in Kafka, the length is not checked against the hash, because tests of admin tools send
    // placeholders.
    if upsertion.salted_password.is_empty() {
        return unacceptable("The salted password must not be empty.");
    }

    let keys = ScramKeys::from_salted_password(hash, &upsertion.salted_password);
    let credential = ScramCredential::new(keys, &upsertion.salt, iterations);
    Ok(CredentialChange { hash, credential: Some(credential) })
}

fn apply(
    settings: &mut DynamicSettings,
    user: &str,
    CredentialChange { hash, credential }: CredentialChange,
) -> UserResult<()> {
    if user.is_empty() {
        return unacceptable("The user name must not be empty.");
    }
    if credential.is_none() && settings.credential(user, hash).is_none() {
        return Err(UserError {
            code: ErrorCode::RESOURCE_NOT_FOUND,
            message: "The user has no credential for this mechanism.",
        });
    }

    settings.set_credential(user, hash, credential.as_ref());
    Ok(())
}

/// Creates the response with the same error for all users.
fn error_response(
    request: &AlterUserScramCredentialsRequest,
    code: ErrorCode,
) -> AlterUserScramCredentialsResponse {
    refuse_all(request, code, None)
}

fn refuse_all(
    request: &AlterUserScramCredentialsRequest,
    error_code: ErrorCode,
    message: Option<&str>,
) -> AlterUserScramCredentialsResponse {
    let mut users: BTreeSet<_> =
        request.deletions.iter().map(|deletion| deletion.name.clone()).collect();
    users.extend(request.upsertions.iter().map(|upsertion| upsertion.name.clone()));

    let result = |user| AlterUserScramCredentialsResult {
        user,
        error_code,
        error_message: message.map(str::to_owned),
    };
    AlterUserScramCredentialsResponse {
        results: users.into_iter().map(result).collect(),
        ..Default::default()
    }
}
