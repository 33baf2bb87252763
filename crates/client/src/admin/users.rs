//! The SCRAM credentials of users (KIP-554).

use std::fmt;
use std::str::FromStr;

use bytes::Bytes;
use milena_core::admin::check_unique;
use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest, ScramCredentialDeletion,
    ScramCredentialUpsertion, UserName,
};
use milena_security::Secret;
use milena_security::hash::Hash;
use milena_security::sasl::Mechanism;
use milena_security::sasl::scram::{DEFAULT_ITERATIONS, MECHANISM_CODES, random_salt};

use super::client::Admin;
use super::request::Call;
use super::{AdminRequest, PerItem, names};
use crate::error::{Error, ErrorKind, Result};

/// A SCRAM mechanism. A user can have one credential for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum ScramMechanism {
    /// SCRAM-SHA-256.
    Sha256,
    /// SCRAM-SHA-512.
    Sha512,
}

impl ScramMechanism {
    /// In the order of [`MECHANISM_CODES`].
    const ALL: [Self; 2] = [Self::Sha256, Self::Sha512];

    fn code(self) -> i8 {
        MECHANISM_CODES[self as usize].0
    }

    fn hash_function(self) -> Hash {
        MECHANISM_CODES[self as usize].1
    }
}

impl fmt::Display for ScramMechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Mechanism::Scram(self.hash_function()).name())
    }
}

impl FromStr for ScramMechanism {
    type Err = Error;

    fn from_str(name: &str) -> Result<Self> {
        let found =
            Self::ALL.into_iter().find(|known| known.to_string().eq_ignore_ascii_case(name));
        found
            .ok_or_else(|| Error::new(ErrorKind::Config, "expected SCRAM-SHA-256 or SCRAM-SHA-512"))
    }
}

/// What a cluster reveals of a credential.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScramCredentialInfo {
    /// The mechanism that the user can log in with.
    pub mechanism: ScramMechanism,
    /// The iterations of PBKDF2.
    pub iterations: i32,
}

/// A change for [`Admin::alter_user_scram_credentials`]. Kafka: `UserScramCredentialAlteration`.
#[derive(Clone, Debug)]
pub struct ScramAlteration {
    user: String,
    mechanism: ScramMechanism,
    /// `None` deletes the credential.
    password: Option<Secret>,
    iterations: u32,
}

impl ScramAlteration {
    /// Creates or replaces a credential. The cluster receives only a salted hash of the password.
    pub fn upsert(
        user: impl Into<String>,
        mechanism: ScramMechanism,
        password: impl Into<String>,
    ) -> Self {
        Self { password: Some(Secret::new(password.into())), ..Self::delete(user, mechanism) }
    }

    /// Deletes a credential. The user's open connections and ACLs stay.
    pub fn delete(user: impl Into<String>, mechanism: ScramMechanism) -> Self {
        Self { user: user.into(), mechanism, password: None, iterations: DEFAULT_ITERATIONS }
    }

    /// Sets the iterations of PBKDF2. Brokers accept 4,096, the default, to 16,384.
    #[must_use]
    pub fn iterations(mut self, iterations: u16) -> Self {
        self.iterations = iterations.into();
        self
    }
}

impl Admin {
    /// Returns all users that have a SCRAM credential, by name.
    pub fn list_user_scram_credentials(
        &self,
    ) -> AdminRequest<Vec<(String, Vec<ScramCredentialInfo>)>> {
        AdminRequest::new(self, async move |call| {
            let mut users = describe(&call, None).await?;
            users.sort_by(|a, b| a.0.cmp(&b.0));
            users.into_iter().map(|(user, credentials)| Ok((user, credentials?))).collect()
        })
    }

    /// Returns the SCRAM credentials of users. A user without any fails with RESOURCE_NOT_FOUND.
    pub fn describe_user_scram_credentials<T: AsRef<str>>(
        &self,
        users: impl IntoIterator<Item = T>,
    ) -> AdminRequest<PerItem<String, Vec<ScramCredentialInfo>>> {
        let users = names(users);
        AdminRequest::new(self, async move |call| {
            check_unique(&users)?;
            let requested = users.iter().cloned().map(|name| UserName { name }).collect();
            let described = describe(&call, Some(requested)).await?;
            Ok(PerItem::in_order(users, described))
        })
    }

    /// Creates, replaces and deletes SCRAM credentials. A call can have only one change for each
    /// user. Use TLS: the hash in the request is enough to log in.
    ///
    /// ```no_run
    /// # async fn run(admin: milena::Admin, password: String) -> milena::Result<()> {
    /// use milena::admin::{ScramAlteration, ScramMechanism};
    ///
    /// let billing = ScramAlteration::upsert("billing", ScramMechanism::Sha512, password);
    /// admin.alter_user_scram_credentials([billing]).await?.all()?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn alter_user_scram_credentials(
        &self,
        alterations: impl IntoIterator<Item = ScramAlteration>,
    ) -> AdminRequest<PerItem<String, ()>> {
        let alterations = alterations.into_iter().collect();
        AdminRequest::new(self, async move |call| alter(&call, alterations).await)
    }
}

async fn describe(
    call: &Call,
    users: Option<Vec<UserName>>,
) -> Result<Vec<(String, Result<Vec<ScramCredentialInfo>>)>> {
    let response = call.ask_any(DescribeUserScramCredentialsRequest { users }).await?;
    Error::check_response(response.error_code, response.error_message)?;

    let described = response.results.into_iter().map(|result| {
        let infos = ScramMechanism::ALL.into_iter().filter_map(|mechanism| {
            let info =
                result.credential_infos.iter().find(|info| info.mechanism == mechanism.code())?;
            Some(ScramCredentialInfo { mechanism, iterations: info.iterations })
        });
        let checked = Error::check_response(result.error_code, result.error_message);
        (result.user, checked.map(|()| infos.collect()))
    });
    Ok(described.collect())
}

async fn alter(call: &Call, alterations: Vec<ScramAlteration>) -> Result<PerItem<String, ()>> {
    let users: Vec<_> = alterations.iter().map(|alteration| alteration.user.clone()).collect();
    check_unique(&users)?;

    // PBKDF2 takes milliseconds for each user, and the caller may have no tokio runtime.
    let (sender, derived) = tokio::sync::oneshot::channel();
    let failed = |error: &dyn fmt::Display| {
        Error::new(ErrorKind::System, format!("cannot hash the passwords: {error}"))
    };
    std::thread::Builder::new()
        .spawn(move || drop(sender.send(to_request(alterations))))
        .map_err(|error| failed(&error))?;
    let request = derived.await.map_err(|error| failed(&error))??;

    let response = call
        .ask_controller(request, |response| {
            response.results.first().map_or(ErrorCode::NONE, |user| user.error_code)
        })
        .await?;

    let answered = response.results.into_iter().map(|result| {
        let checked = Error::check_response(result.error_code, result.error_message);
        (result.user, checked)
    });
    Ok(PerItem::in_order(users, answered))
}

fn to_request(alterations: Vec<ScramAlteration>) -> Result<AlterUserScramCredentialsRequest> {
    let mut request = AlterUserScramCredentialsRequest::default();
    for ScramAlteration { user: name, mechanism, password, iterations } in alterations {
        let hash = mechanism.hash_function();
        let mechanism = mechanism.code();
        match password {
            None => request.deletions.push(ScramCredentialDeletion { name, mechanism }),
            Some(password) if password.expose().is_empty() => {
                return Err(Error::new(
                    ErrorKind::Config,
                    format!("the password of user `{name}` is empty"),
                ));
            }
            Some(password) => {
                let salt = Bytes::from(random_salt());
                let salted_password =
                    Bytes::from_owner(hash.pbkdf2(password.as_ref(), &salt, iterations));
                request.upsertions.push(ScramCredentialUpsertion {
                    name,
                    mechanism,
                    iterations: iterations.cast_signed(),
                    salt,
                    salted_password,
                });
            }
        }
    }

    Ok(request)
}
