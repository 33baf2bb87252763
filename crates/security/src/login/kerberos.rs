//! GSSAPI with Kerberos 5 (RFC 4752), without libkrb5 and kinit. The realms and KDCs come from
//! krb5.conf or `KRB5_CONFIG`.
//!
//! Kafka: `KerberosLogin`.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::time::SystemTime;

use krb5::initiator::{GSS_C_INTEG_FLAG, GSS_C_MUTUAL_FLAG};
use krb5::{
    CacheName, ClientError, Credentials, InitiatorContext, KdcClient, Keytab, Krb5Conf, Principal,
};

use crate::error::{Result, SecurityError, bail};
use crate::secret::SecretBytes;

/// The KDC errors that Kafka retries: client not yet valid, ticket not yet valid, and replay.
const RETRIABLE_KDC_ERRORS: [i32; 3] = [21, 33, 34];
/// The name type of `service/host` (RFC 4120).
const NT_SRV_HST: i32 = 3;
/// The security layer in which requests are not wrapped. Kafka has no other one.
const NO_SECURITY_LAYER: u8 = 1;

/// The options of `Krb5LoginModule`, and the tickets that were obtained with them.
#[derive(Clone, Default)]
pub struct KerberosLogin {
    /// sasl.kerberos.service.name.
    pub service: String,
    /// The client's name. A keytab needs it.
    pub principal: Option<String>,
    /// Without a keytab, the ticket cache is used.
    pub keytab: Option<std::path::PathBuf>,
    /// A ticket cache to use instead of the default one.
    pub ticket_cache: Option<String>,
    /// The ticket of each host.
    tickets: BTreeMap<String, CachedTicket>,
}

#[derive(Clone)]
struct CachedTicket {
    ticket: Credentials,
    /// When to replace the ticket, in seconds since 1970.
    renew_at: i64,
}

impl KerberosLogin {
    /// Creates a login with the default ticket cache.
    pub fn new(service: String) -> Self {
        Self { service, ..Self::default() }
    }

    /// Starts a login at a broker, and returns the first token. Asks the KDC if there is no fresh
    /// ticket for the host.
    ///
    /// # Errors
    /// There is no ticket.
    pub fn start(&mut self, host: &str) -> Result<(GssapiClient, SecretBytes)> {
        let host = host.trim_end_matches('.').to_ascii_lowercase();
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs().cast_signed();

        self.tickets.retain(|_, cached| now < cached.ticket.endtime);
        if self.tickets.get(&host).is_none_or(|cached| now >= cached.renew_at) {
            match self.request_ticket(&host, now) {
                Ok(ticket) => {
                    // Renew after 80 % of the remaining lifetime, which is Kafka's default too.
                    let renew_at = now + (ticket.endtime - now) / 5 * 4;
                    self.tickets.insert(host.clone(), CachedTicket { ticket, renew_at });
                }
                // The renewal has failed, but the old ticket is still valid, so use that.
                Err(_) if self.tickets.contains_key(&host) => {}
                Err(error) => {
                    return Err(error
                        .context(format_args!("no Kerberos ticket for {}/{host}", self.service)));
                }
            }
        }

        let (context, token) = InitiatorContext::new(
            &self.tickets[&host].ticket,
            GSS_C_MUTUAL_FLAG | GSS_C_INTEG_FLAG,
        )?;
        Ok((GssapiClient(context), token.into()))
    }

    fn request_ticket(&self, host: &str, now: i64) -> Result<Credentials> {
        let conf = Krb5Conf::load_default().map_err(failure)?;
        let kdc_of =
            |client: &Principal| KdcClient::from_config(&conf, &client.realm).map_err(failure);
        let parse = |name: &str| match conf.default_realm() {
            Some(realm) if !name.contains('@') => Principal::parse_in_realm(name, realm),
            _ => Principal::parse(name),
        };

        let tgt = match (&self.keytab, self.principal.as_deref().map(parse).transpose()?) {
            (Some(path), Some(client)) => {
                let keytab =
                    Keytab::load(path).map_err(|error| failure(error).context(path.display()))?;
                kdc_of(&client)?.login_with_keytab(&client, &keytab)?
            }
            (Some(_), None) => bail!("a keytab needs a principal"),
            (None, client) => self.cached_tgt(&conf, client.as_ref(), now)?,
        };

        let realm = conf.host_realm(host).unwrap_or(&tgt.client.realm);
        Ok(kdc_of(&tgt.client)?.service_ticket(
            &tgt,
            &Principal::new(NT_SRV_HST, [self.service.as_str(), host], realm),
        )?)
    }

    fn cached_tgt(
        &self,
        conf: &Krb5Conf,
        client: Option<&Principal>,
        now: i64,
    ) -> Result<Credentials> {
        let name = match &self.ticket_cache {
            Some(name) => CacheName::parse_with(name, conf),
            None => CacheName::default(conf),
        };
        let cache = name
            .and_then(|name| name.read())
            .map_err(|error| failure(error).context("cannot read the ticket cache"))?;

        let is_own =
            client.is_none_or(|client| krb5::ccache::same_principal(client, &cache.principal));
        let tgt = cache.tgt(now).filter(|_| is_own);
        tgt.ok_or_else(|| {
            failure(
                "the ticket cache has no valid ticket of the principal: run kinit, or use a keytab",
            )
        })
    }
}

impl fmt::Debug for KerberosLogin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KerberosLogin")
            .field("service", &self.service)
            .field("principal", &self.principal)
            .finish_non_exhaustive()
    }
}

/// The client's side of one login, after its first token.
pub struct GssapiClient(InitiatorContext);

impl GssapiClient {
    /// Checks that the broker has the key of the service. The client then sends an empty token.
    ///
    /// # Errors
    /// The reply is not from the service.
    pub fn verify_server(&mut self, reply: &[u8]) -> Result<()> {
        Ok(self.0.step(reply)?)
    }

    /// Answers the broker's offer of security layers. This is the last token.
    ///
    /// # Errors
    /// The offer is invalid, or requires wrapped requests.
    pub fn choose_layer(&self, offer: &[u8]) -> Result<SecretBytes> {
        let tokens = self.0.per_message_tokens()?;

        // The offer and the reply both have four bytes: a bit mask of layers, and the maximum size
        // of a wrapped message (RFC 4752, 3.1).
        match tokens.verify_wrap_unsealed(offer).map_err(failure)?.message[..] {
            [layers, _, _, _] if layers & NO_SECURITY_LAYER != 0 => {}
            _ => bail!("the broker requires a GSSAPI security layer: only `auth` is supported"),
        }

        Ok(tokens
            .emit_wrap_unsealed(self.0.send_seq(), &[NO_SECURITY_LAYER, 0, 0, 0], 0)
            .map_err(failure)?
            .into())
    }
}

impl From<ClientError> for SecurityError {
    fn from(error: ClientError) -> Self {
        match error {
            ClientError::Kdc { code, .. } if RETRIABLE_KDC_ERRORS.contains(&code) => {
                Self::retriable(error.to_string())
            }
            ClientError::Unreachable { .. } => Self::retriable(error.to_string()),
            _ => failure(error),
        }
    }
}

fn failure(error: impl Display) -> SecurityError {
    SecurityError::new(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn security_27_errors_of_clocks_and_replays_are_retried() {
        let is_retriable = |code: &i32| {
            SecurityError::from(ClientError::Kdc { code: *code, text: None }).is_retriable()
        };
        assert_eq!((0..100).filter(is_retriable).collect::<Vec<_>>(), [21, 33, 34]);
    }
}
