//! Reads the settings of OAUTHBEARER: where tokens come from, and when they are refreshed.

#[cfg(feature = "oidc")]
mod token_endpoint;

use std::collections::BTreeMap;

use milena_security::login::RefreshPolicy;
use milena_security::{Secret, SecurityError};

use super::SecurityResult;
use super::token::{AnyProvider, Token};
use super::token_cache::TokenSchedule;
use super::values::SettingValues;

pub(super) const ENDPOINT_URL: &str = "sasl.oauthbearer.token.endpoint.url";

/// The options of the login module. Each one is removed when it is read.
pub(super) type JaasOptions = BTreeMap<String, Secret>;

pub(super) fn schedule(values: &SettingValues) -> SecurityResult<TokenSchedule> {
    let default = RefreshPolicy::default();
    Ok(TokenSchedule {
        refresh: RefreshPolicy {
            window_factor: values.number(
                "sasl.login.refresh.window.factor",
                default.window_factor,
                0.5..=1.0,
            )?,
            window_jitter: values.number(
                "sasl.login.refresh.window.jitter",
                default.window_jitter,
                0.0..=0.25,
            )?,
            min_period: values.seconds(
                "sasl.login.refresh.min.period.seconds",
                default.min_period.as_secs(),
                900,
            )?,
            buffer: values.seconds(
                "sasl.login.refresh.buffer.seconds",
                default.buffer.as_secs(),
                3600,
            )?,
        },
        backoff: values.millis("sasl.login.retry.backoff.ms", 100)?,
        backoff_max: values.millis("sasl.login.retry.backoff.max.ms", 10_000)?,
    })
}

#[cfg_attr(
    not(feature = "oidc"),
    allow(unused_variables, reason = "only the endpoint uses the URL and the options")
)]
pub(super) fn provider(
    values: &SettingValues,
    options: &mut JaasOptions,
) -> SecurityResult<AnyProvider<Token>> {
    let Some(url) = values.text(ENDPOINT_URL) else {
        let text = format!(
            "OAUTHBEARER needs {ENDPOINT_URL}: the URL of a token endpoint, or `file:PATH` for a \
             file with a token"
        );
        return Err(SecurityError::new(text).with_api_advice(
            "Or use `Sasl::oauthbearer`. Unsecured tokens come only from \
             `Token::unsecured_for_tests`.",
        ));
    };

    #[cfg(feature = "oidc")]
    return token_endpoint::provider(url, values, options);
    #[cfg(not(feature = "oidc"))]
    Err(SecurityError::new(format!(
        "{ENDPOINT_URL} needs the feature `oidc` of milena (`curl` in the drop-in for rdkafka)"
    )))
}
