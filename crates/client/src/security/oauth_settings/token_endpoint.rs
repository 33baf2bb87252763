//! Makes a token provider of the settings sasl.oauthbearer.* (KIP-768, KIP-1139).

use std::collections::BTreeMap;
use std::path::PathBuf;

use milena_security::http::HttpClient;
use milena_security::login::{Assertion, AssertionSigner, BearerToken, Grant, TokenEndpoint};
use milena_security::sasl::oauthbearer::validate_extensions;
use milena_security::tls::{SslSettings, SslSettingsPlace};
use milena_security::url::file_of;
use milena_security::{Secret, SecurityError};

use super::{ENDPOINT_URL, JaasOptions};
use crate::security::token::{AnyProvider, Token};
use crate::security::values::SettingValues;
use crate::security::{SecurityResult, unblock};

const CLIENT_ID: &str = "sasl.oauthbearer.client.credentials.client.id";
const CLIENT_SECRET: &str = "sasl.oauthbearer.client.credentials.client.secret";
const ASSERTION_FILE: &str = "sasl.oauthbearer.assertion.file";
const ASSERTION_KEY: &str = "sasl.oauthbearer.assertion.private.key.file";
const JWT_BEARER: &str = "JwtBearerJwtRetriever";

pub(super) fn provider(
    url: &str,
    values: &SettingValues,
    options: &mut JaasOptions,
) -> SecurityResult<AnyProvider<Token>> {
    let extensions = options
        .extract_if(.., |key, _| key.starts_with("extension_"))
        .map(|(key, value)| (key["extension_".len()..].to_owned(), value.expose().clone()))
        .collect();
    validate_extensions(&extensions)?;

    let retrievers =
        ["DefaultJwtRetriever", "ClientCredentialsJwtRetriever", "FileJwtRetriever", JWT_BEARER];
    let is_jwt_bearer =
        values.class("sasl.oauthbearer.jwt.retriever.class", &retrievers)? == Some(JWT_BEARER);

    if let Some(path) = file_of(url) {
        return Ok(blocking_provider(move || BearerToken::read(&path), extensions));
    }
    let endpoint = endpoint(http_client(url, values, options)?, is_jwt_bearer, values, options)?;
    Ok(blocking_provider(move || endpoint.fetch(), extensions))
}

fn blocking_provider(
    fetch: impl Fn() -> SecurityResult<BearerToken> + Send + Sync + 'static,
    extensions: BTreeMap<String, String>,
) -> AnyProvider<Token> {
    let fetch = move || Ok(Token { bearer: fetch()?, extensions: extensions.clone() });
    AnyProvider::new(fetch, |fetch| unblock(move || fetch()))
}

/// Builds the HTTP client for the token endpoint. As in Java, the endpoint has its own `ssl.*`
/// options. The trust store for the brokers does not count.
fn http_client(
    url: &str,
    values: &SettingValues,
    options: &mut JaasOptions,
) -> SecurityResult<HttpClient> {
    let mut ssl = SslSettings::written_in(SslSettingsPlace::JaasOptions);
    for (key, value) in std::mem::take(options) {
        if !ssl.set(&key, value.expose())? {
            options.insert(key, value);
        }
    }

    let connect_timeout = values.millis("sasl.login.connect.timeout.ms", 10_000)?;
    let read_timeout = values.millis("sasl.login.read.timeout.ms", 30_000)?;
    let http = HttpClient::new(url, &ssl, connect_timeout, read_timeout)
        .map_err(|error| error.context(ENDPOINT_URL))?;
    if http.is_exposed() {
        tracing::warn!(
            "the requests to {ENDPOINT_URL} are not encrypted: use https to protect the credentials"
        );
    }
    Ok(http)
}

fn endpoint(
    http: HttpClient,
    is_jwt_bearer: bool,
    values: &SettingValues,
    options: &mut JaasOptions,
) -> SecurityResult<TokenEndpoint> {
    let mut read = |key, option| {
        let option = options.remove(option).filter(|value| !value.expose().is_empty());
        values.text(key).map(Secret::from).or(option)
    };
    let id = read(CLIENT_ID, "clientId").map(|id| id.expose().clone());
    let scope = read("sasl.oauthbearer.scope", "scope").map(|scope| scope.expose().clone());
    let has_assertion = values.text(ASSERTION_FILE).is_some()
        || values.text("sasl.oauthbearer.assertion.claim.iss").is_some();

    let grant = match (id, read(CLIENT_SECRET, "clientSecret")) {
        _ if is_jwt_bearer => Grant::JwtBearer(assertion(values)?),
        (id, _) if has_assertion => Grant::ClientAssertion(assertion(values)?, id),
        (Some(id), Some(secret)) => Grant::ClientSecret {
            id,
            secret,
            is_url_encoded: values.boolean("sasl.oauthbearer.header.urlencode")?,
        },
        _ => {
            return Err(SecurityError::new(format!(
                "{ENDPOINT_URL} needs {CLIENT_ID} and {CLIENT_SECRET}"
            )));
        }
    };
    Ok(TokenEndpoint { http, grant, scope })
}

fn assertion(values: &SettingValues) -> SecurityResult<Assertion> {
    if let Some(path) = values.text(ASSERTION_FILE) {
        return Ok(Assertion::File(path.into()));
    }

    let missing =
        || SecurityError::new(format!("an assertion needs {ASSERTION_FILE} or {ASSERTION_KEY}"));
    let claim = |name| {
        Some((name, values.text(&format!("sasl.oauthbearer.assertion.claim.{name}"))?.to_owned()))
    };
    let assertion = Assertion::Signed(AssertionSigner {
        algorithm: values
            .text("sasl.oauthbearer.assertion.algorithm")
            .unwrap_or("RS256")
            .to_ascii_uppercase(),
        key_file: values.text(ASSERTION_KEY).ok_or_else(missing)?.into(),
        passphrase: values
            .text("sasl.oauthbearer.assertion.private.key.passphrase")
            .map(Secret::from),
        template_file: values.text("sasl.oauthbearer.assertion.template.file").map(PathBuf::from),
        claims: ["iss", "sub", "aud"].into_iter().filter_map(claim).collect(),
        valid_for: values.seconds("sasl.oauthbearer.assertion.claim.exp.seconds", 300, 86_400)?,
        valid_since: values.seconds("sasl.oauthbearer.assertion.claim.nbf.seconds", 60, 3600)?,
        has_id: values.boolean("sasl.oauthbearer.assertion.claim.jti.include")?,
    });

    // Create one assertion now, so that an invalid key makes `build` fail.
    assertion.create().map(|_| assertion)
}
