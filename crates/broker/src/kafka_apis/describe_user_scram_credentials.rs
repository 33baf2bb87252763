//! DescribeUserScramCredentials (key 50), version 0 (KIP-554). The response has mechanisms and
//! iterations, and no secret.

use std::collections::BTreeMap;

use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    CredentialInfo, DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
    DescribeUserScramCredentialsResult,
};
use milena_security::sasl::scram::MECHANISM_CODES;
use milena_server_security::CredentialStore;

use super::{ApiRow, RequestContext, row};

pub(super) const API: ApiRow =
    row!(DescribeUserScramCredentialsRequest, 0..=0, blocking, [Describe on cluster], error_code);

fn handle(
    context: &RequestContext,
    request: DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    let configs = context.broker.configs.load();
    let mut mentions = BTreeMap::<&str, usize>::new();
    for user in request.users.iter().flatten() {
        *mentions.entry(&user.name).or_default() += 1;
    }

    // A request without users asks for all of them.
    if mentions.is_empty() {
        mentions.extend(configs.settings.scram_users().map(|user| (user, 1)));
    }

    let describe = |(user, mentions): (&str, usize)| {
        let info = |(mechanism, hash)| {
            let iterations = configs.settings.credential(user, hash)?.iterations.try_into().ok()?;
            Some(CredentialInfo { mechanism, iterations })
        };
        let infos: Vec<_> = MECHANISM_CODES.into_iter().filter_map(info).collect();

        let (error_code, message, credential_infos) = match (mentions, infos.len()) {
            (2.., _) => (
                ErrorCode::DUPLICATE_RESOURCE,
                Some("The request names the user twice."),
                Vec::new(),
            ),
            (_, 0) => {
                (ErrorCode::RESOURCE_NOT_FOUND, Some("The user has no SCRAM credential."), infos)
            }
            _ => (ErrorCode::NONE, None, infos),
        };

        DescribeUserScramCredentialsResult {
            user: user.to_owned(),
            error_code,
            error_message: message.map(str::to_owned),
            credential_infos,
        }
    };

    DescribeUserScramCredentialsResponse {
        results: mentions.into_iter().map(describe).collect(),
        ..Default::default()
    }
}
