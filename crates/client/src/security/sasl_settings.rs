//! Builds a [`Sasl`] from sasl.mechanism, sasl.jaas.config and the settings that belong to them
//! (behaviour security_28).

use milena_security::SecurityError;
use milena_security::jaas::LoginModule;
use milena_security::sasl::Mechanism;

use super::SecurityResult;
use super::aws::AwsCredentials;
use super::oauth_settings::{self, ENDPOINT_URL, JaasOptions};
use super::sasl::{Sasl, SaslCredentials};
use super::values::SettingValues;

const JAAS_CONFIG: &str = "sasl.jaas.config";
/// The settings that librdkafka has instead of sasl.jaas.config, each with the JAAS option that it
/// stands for.
const SHORT_FORM: [(&str, &str); 2] =
    [("sasl.username", "username"), ("sasl.password", "password")];
/// The mechanism and the handler of AWS's library for Java. MSK accepts the same signature with
/// OAUTHBEARER.
const MSK_MECHANISM: &str = "AWS_MSK_IAM";
const MSK_HANDLER: &str = "IAMOAuthBearerLoginCallbackHandler";

/// Returns a setting with credentials, if one is set.
pub(super) fn credentials_key(values: &SettingValues) -> Option<&'static str> {
    [JAAS_CONFIG, SHORT_FORM[0].0, SHORT_FORM[1].0, ENDPOINT_URL]
        .into_iter()
        .find(|key| values.text(key).is_some())
}

/// Whether a setting can contain the user or the password of PLAIN or SCRAM.
pub(super) fn is_password_setting(key: &str) -> bool {
    key == JAAS_CONFIG || SHORT_FORM.iter().any(|(name, _)| *name == key)
}

pub(super) fn mechanism(values: &SettingValues) -> SecurityResult<Option<Mechanism>> {
    values.parse("sasl.mechanism", |name| {
        if name == MSK_MECHANISM { Ok(Mechanism::OAuthBearer) } else { name.parse() }
    })
}

/// Refuses Java classes whose behaviour this client does not have.
pub(super) fn check_classes(values: &SettingValues) -> SecurityResult<()> {
    values.class("security.providers", &[])?;
    values.class(
        "sasl.login.class",
        &["DefaultLogin", "KerberosLogin", "OAuthBearerRefreshingLogin"],
    )?;
    values.class(
        "sasl.client.callback.handler.class",
        &["SaslClientCallbackHandler", "IAMClientCallbackHandler", MSK_HANDLER],
    )?;
    values.class(
        "sasl.oauthbearer.jwt.validator.class",
        &["DefaultJwtValidator", "ClientJwtValidator"],
    )?;
    login_handler(values).map(drop)
}

fn login_handler(values: &SettingValues) -> SecurityResult<Option<&'static str>> {
    values.class(
        "sasl.login.callback.handler.class",
        &["OAuthBearerLoginCallbackHandler", MSK_HANDLER],
    )
}

pub(super) fn sasl(values: &SettingValues) -> SecurityResult<Sasl> {
    let mechanism = mechanism(values)?.unwrap_or(Mechanism::Gssapi);
    let mut module = login_module(values, mechanism)?;
    let options = &mut module.options;
    // Remove `serviceName` for every mechanism, so that it is not rejected as unknown. Java accepts
    // it in all login modules, and many files for PLAIN have it.
    let service = take(options, "serviceName");

    let (sasl, known_options) = match mechanism {
        Mechanism::Plain => {
            let (user, password) = user_and_password(options, mechanism)?;
            (Sasl::plain(user, password), "username and password")
        }
        Mechanism::Scram(hash) => {
            let (user, password) = user_and_password(options, mechanism)?;
            (
                Sasl::scram(hash, user, password, take_flag(options, "tokenauth")),
                "username, password and tokenauth",
            )
        }
        Mechanism::OAuthBearer
            if has_msk_mechanism(values) || login_handler(values)? == Some(MSK_HANDLER) =>
        {
            (
                Sasl::aws_msk_iam(AwsCredentials::default_chain()),
                "the environment variables of AWS instead of options",
            )
        }
        Mechanism::OAuthBearer => {
            let provider = oauth_settings::provider(values, options)?;
            (
                Sasl(SaslCredentials::OAuthBearer(provider)),
                "extension_*, and for an HTTP endpoint clientId, clientSecret, scope and ssl.*",
            )
        }
        Mechanism::Gssapi => {
            let service = values.text("sasl.kerberos.service.name").or(service.as_deref());
            (
                kerberos(service, options)?,
                "useKeyTab, keyTab, principal, useTicketCache and ticketCache",
            )
        }
    };

    module.reject_other_options(known_options)?;
    Ok(sasl)
}

fn has_msk_mechanism(values: &SettingValues) -> bool {
    values.text("sasl.mechanism") == Some(MSK_MECHANISM)
}

/// Returns the module of sasl.jaas.config, or one with the options of the short form.
fn login_module(values: &SettingValues, mechanism: Mechanism) -> SecurityResult<LoginModule> {
    let mismatch_error = |credentials: &str| {
        let name = values.text("sasl.mechanism").unwrap_or("GSSAPI, the default");
        Err(SecurityError::new(format!(
            "{credentials} for sasl.mechanism={name}: set the right sasl.mechanism"
        )))
    };

    let mut module = LoginModule::default();
    for (key, option) in SHORT_FORM.into_iter().filter(|(key, _)| values.text(key).is_some()) {
        if values.text(JAAS_CONFIG).is_some() {
            return Err(SecurityError::new(format!(
                "{JAAS_CONFIG} and {key} are both set: remove one"
            )));
        }
        if !matches!(mechanism, Mechanism::Plain | Mechanism::Scram(_)) {
            return mismatch_error(&format!("{key} cannot be used"));
        }
        module.options.insert(option.to_owned(), values.0[key].clone());
    }

    if let Some(text) = values.text(JAAS_CONFIG) {
        module = LoginModule::parse(text)?;
        let expected =
            if has_msk_mechanism(values) { "IAMLoginModule" } else { mechanism.login_module() };
        if module.name != expected {
            return mismatch_error(&format!("{JAAS_CONFIG} needs a {expected}"));
        }
    }
    Ok(module)
}

fn take(options: &mut JaasOptions, key: &str) -> Option<String> {
    options.remove(key).map(|value| value.expose().clone())
}

fn take_flag(options: &mut JaasOptions, key: &str) -> bool {
    take(options, key).is_some_and(|value| value.eq_ignore_ascii_case("true"))
}

fn user_and_password(
    options: &mut JaasOptions,
    mechanism: Mechanism,
) -> SecurityResult<(String, String)> {
    if let Some(user) = take(options, "username")
        && let Some(password) = take(options, "password")
    {
        return Ok((user, password));
    }

    Err(SecurityError::new(format!(
        "{mechanism} needs `username` and `password` in {JAAS_CONFIG}, or sasl.username and \
         sasl.password"
    )))
}

#[cfg(feature = "gssapi")]
fn kerberos(service: Option<&str>, options: &mut JaasOptions) -> SecurityResult<Sasl> {
    let service = service.ok_or_else(|| {
        SecurityError::new(
            "GSSAPI needs sasl.kerberos.service.name, usually `kafka`. For another mechanism, set \
            sasl.mechanism",
        )
    })?;

    let mut login = milena_security::login::KerberosLogin::new(service.to_owned());
    let uses_keytab = take_flag(options, "useKeyTab");
    login.keytab = take(options, "keyTab").filter(|_| uses_keytab).map(Into::into);
    login.principal = take(options, "principal");
    login.ticket_cache = take(options, "ticketCache");
    if uses_keytab && (login.keytab.is_none() || login.principal.is_none()) {
        return Err(SecurityError::new(format!(
            "useKeyTab in {JAAS_CONFIG} needs keyTab and principal"
        )));
    }

    // Accept and ignore these options. The client never prompts, reads its files again for each
    // ticket, and uses the cache if it has no keytab.
    for implied in [
        "useTicketCache",
        "storeKey",
        "doNotPrompt",
        "refreshKrb5Config",
        "renewTGT",
        "isInitiator",
        "debug",
    ] {
        options.remove(implied);
    }
    Ok(Sasl(SaslCredentials::Gssapi(login)))
}

#[cfg(not(feature = "gssapi"))]
fn kerberos(_service: Option<&str>, _options: &mut JaasOptions) -> SecurityResult<Sasl> {
    Err(SecurityError::new(
        "GSSAPI is not in this build: build Milena with `--features gssapi`. For another \
         mechanism, set sasl.mechanism",
    ))
}
