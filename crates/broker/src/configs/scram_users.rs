//! The SCRAM credentials in the table of settings.

use milena_security::hash::{Hash, random_text};
use milena_security::sasl::Mechanism;
use milena_security::{Secret, SecretBytes};
use milena_server_security::{CredentialStore, ScramCredential};

use super::dynamic_settings::{DynamicSettings, SettingResource};

const DECOY_KEY: &str = "scram.decoy.key";

/// The password of a user for one SCRAM mechanism.
#[derive(Debug, Clone, PartialEq, Eq)]
#[doc(hidden)]
pub struct ScramUser {
    /// The name, without `User:`.
    pub name: String,
    /// The hash function of the mechanism.
    pub hash: Hash,
    /// The broker saves only its salted hash.
    pub password: Secret,
}

impl DynamicSettings {
    /// Sets the credential of a user. `None` removes it.
    pub(crate) fn set_credential(
        &mut self,
        user: &str,
        hash: Hash,
        credential: Option<&ScramCredential>,
    ) {
        // Unknown users get decoy credentials, so that a login does not reveal which users exist.
        // Create the key for them with the first user.
        if self.get(&SettingResource::ClusterSecrets, DECOY_KEY).is_none() {
            self.set(&SettingResource::ClusterSecrets, DECOY_KEY, Some(random_text()));
        }

        let resource = SettingResource::ScramUser(user.to_owned());
        self.set(&resource, Mechanism::Scram(hash).name(), credential.map(ScramCredential::encode));
    }

    /// Returns all users with a credential, in order.
    pub(crate) fn scram_users(&self) -> impl Iterator<Item = &str> {
        self.iter().filter_map(|(resource, _)| match resource {
            SettingResource::ScramUser(user) => Some(user.as_str()),
            _ => None,
        })
    }
}

impl CredentialStore for DynamicSettings {
    fn credential(&self, user: &str, hash: Hash) -> Option<ScramCredential> {
        let resource = SettingResource::ScramUser(user.to_owned());
        let encoded = self.get(&resource, Mechanism::Scram(hash).name())?;
        ScramCredential::parse(encoded)
    }

    fn decoy_key(&self) -> SecretBytes {
        let key = self.get(&SettingResource::ClusterSecrets, DECOY_KEY).unwrap_or_default();
        key.as_bytes().to_vec().into()
    }
}
