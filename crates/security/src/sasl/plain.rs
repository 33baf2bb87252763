//! PLAIN (RFC 4616).

use crate::error::{Result, bail};
use crate::secret::{Secret, SecretBytes};

/// The only message of PLAIN.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlainMessage {
    /// The user to act as. Usually empty.
    pub authzid: String,
    /// The user who logs in.
    pub user: String,
    /// The password of `user`.
    pub password: Secret,
}

impl PlainMessage {
    /// Parses `authzid NUL user NUL password`.
    ///
    /// # Errors
    /// The message has another form, or the user or the password is empty.
    pub fn parse(message: &[u8]) -> Result<Self> {
        let text = str::from_utf8(message).unwrap_or_default();
        let fields: Vec<_> = text.splitn(4, '\0').collect();

        match fields[..] {
            [authzid, user, password] if !user.is_empty() && !password.is_empty() => Ok(Self {
                authzid: authzid.to_owned(),
                user: user.to_owned(),
                password: password.into(),
            }),
            _ => bail!("invalid PLAIN message: expected NUL, a user, NUL and a password in UTF-8"),
        }
    }

    /// Returns the bytes to send.
    pub fn encode(&self) -> SecretBytes {
        [self.authzid.as_bytes(), self.user.as_bytes(), self.password.as_ref()].join(&0).into()
    }
}
