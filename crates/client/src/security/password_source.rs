//! [`PasswordSource`]: reads a password such as `${file:/run/secrets/kafka}` again after a failed
//! login (behaviour security_71).
//!
//! Kubernetes rotates a secret by replacing its file. The file is not read before every login,
//! because the new password may arrive there before the brokers know it, while the old one still
//! works.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwap;
use milena_security::{Secret, SecurityError};
use tokio::sync::Mutex;

use super::sasl::{PasswordLogin, SaslCredentials};
use super::values::SettingValues;
use super::{SecurityResult, sasl_settings, unblock};
use crate::properties::ConfigProviders;

/// The value of a setting as the user has written it, with the providers that resolve its
/// references.
#[derive(Clone, Debug)]
pub(crate) struct UnresolvedValue {
    pub(crate) text: Secret,
    pub(crate) providers: ConfigProviders,
}

/// The settings from which the user and the password of PLAIN or SCRAM were read.
pub(super) struct PasswordSource {
    /// By the name of their setting.
    unresolved: BTreeMap<String, UnresolvedValue>,
    /// The settings of the current credentials.
    values: Arc<Mutex<SettingValues>>,
    has_login_failed: AtomicBool,
}

impl PasswordSource {
    /// Returns `None` if the credentials have no references.
    pub(super) fn new(
        unresolved: BTreeMap<String, UnresolvedValue>,
        values: SettingValues,
    ) -> Option<Self> {
        if unresolved.is_empty() {
            return None;
        }
        Some(Self {
            unresolved,
            values: Arc::new(Mutex::new(values)),
            has_login_failed: AtomicBool::new(false),
        })
    }

    /// Prepares a login. If the last one has failed, this first updates `credentials` from their
    /// files.
    pub(super) async fn begin_login(
        &self,
        credentials: &Arc<ArcSwap<PasswordLogin>>,
    ) -> LoginAttempt<'_> {
        if self.has_login_failed.load(Ordering::Relaxed) {
            let mut values = Arc::clone(&self.values).lock_owned().await;
            let unresolved = self.unresolved.clone();
            let credentials = Arc::clone(credentials);

            // Only warn about an error. A file can be missing or incomplete for a moment while it
            // is replaced, and the next failed login causes another read.
            if let Err(error) =
                unblock(move || reload(&unresolved, &mut values, &credentials)).await
            {
                tracing::warn!(
                    "cannot read the SASL credentials again, so the previous ones stay in use: \
                     {error}"
                );
            }
        }
        LoginAttempt { source: self, has_succeeded: false }
    }
}

/// Notes the result of a login when it is dropped. This needs a destructor, because a login that
/// the broker refuses never returns: the driver drops its task.
pub(super) struct LoginAttempt<'a> {
    source: &'a PasswordSource,
    has_succeeded: bool,
}

impl LoginAttempt<'_> {
    pub(super) fn note_success(mut self) {
        self.has_succeeded = true;
    }
}

impl Drop for LoginAttempt<'_> {
    fn drop(&mut self) {
        self.source.has_login_failed.store(!self.has_succeeded, Ordering::Relaxed);
    }
}

/// Resolves the references again, and replaces `values` and `credentials` if the result is new and
/// valid. Blocks.
fn reload(
    unresolved: &BTreeMap<String, UnresolvedValue>,
    values: &mut SettingValues,
    credentials: &ArcSwap<PasswordLogin>,
) -> SecurityResult<()> {
    let mut new_values = values.clone();
    for (key, UnresolvedValue { text, providers }) in unresolved {
        let value = providers
            .resolve(text.expose())
            .map_err(|error| SecurityError::new(error.to_string()))?;
        new_values.0.insert(key.clone(), Secret::new(value));
    }

    // Unchanged credentials keep their SCRAM keys, which are slow to derive.
    if new_values.0 == values.0 {
        return Ok(());
    }

    if let SaslCredentials::Password(new_credentials) = sasl_settings::sasl(&new_values)?.0 {
        let login = new_credentials.load_full();
        login.check()?;
        credentials.store(login);
        tracing::info!("the SASL credentials have changed: the next login uses the new ones");
    }
    *values = new_values;
    Ok(())
}
