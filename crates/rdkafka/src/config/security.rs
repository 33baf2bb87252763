//! Converts the properties for TLS and SASL.

use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use milena::ClientConfig;
use milena::security::{Sasl, Tls, Token, TokenProvider};

use super::NativeClientConfig;
use crate::error::{KafkaError, KafkaResult};

impl NativeClientConfig {
    /// Returns the login if it is PLAIN or SCRAM, and has a user and a password.
    pub(crate) fn password_login(&self) -> Option<Sasl> {
        let user = self.given("sasl.username")?;
        let password = self.given("sasl.password")?;
        match self.text("sasl.mechanisms").to_ascii_uppercase().as_str() {
            "PLAIN" => Some(Sasl::plain(user, password)),
            "SCRAM-SHA-256" => Some(Sasl::scram_sha_256(user, password)),
            "SCRAM-SHA-512" => Some(Sasl::scram_sha_512(user, password)),
            _ => None,
        }
    }

    /// Adds TLS and the login. `password` is the result of
    /// [`password_login`](Self::password_login). `tokens` calls the context, if it has a callback
    /// for tokens.
    pub(crate) fn secure(
        &self,
        mut cluster: ClientConfig,
        password: Option<Sasl>,
        tokens: Option<impl TokenProvider>,
    ) -> KafkaResult<ClientConfig> {
        let protocol = self.text("security.protocol").to_ascii_uppercase();
        self.check_schemes(&protocol)?;

        cluster = cluster.set("security.protocol", &protocol);
        if protocol.ends_with("SSL") {
            cluster = self.apply("tls", cluster.tls(self.tls()?));
        }

        if !protocol.starts_with("SASL") {
            return Ok(cluster);
        }
        match password {
            Some(login) => Ok(cluster.sasl(login)),
            None => self.log_in(cluster, tokens),
        }
    }

    /// Fails if an address such as `SSL://host:9093` names another protocol than security.protocol.
    fn check_schemes(&self, protocol: &str) -> KafkaResult<()> {
        let addresses = self.text("bootstrap.servers").split([',', ' ']);
        let mismatch = addresses
            .filter_map(|address| address.split_once("://"))
            .find(|(scheme, _)| !scheme.eq_ignore_ascii_case(protocol));
        let Some((scheme, _)) = mismatch else { return Ok(()) };

        let is_known = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]
            .contains(&&*scheme.to_ascii_uppercase());
        let scheme = if is_known { scheme } else { milena_core::config::printable_value(scheme) };
        Err(KafkaError::creation(format!(
            "the protocol `{scheme}://` in bootstrap.servers does not match \
             security.protocol={protocol}"
        )))
    }

    fn tls(&self) -> KafkaResult<Tls> {
        let mut tls = self.pem("ssl.ca")?.into_iter().fold(Tls::new(), Tls::ca_pem);
        if !self.flag("enable.ssl.certificate.verification") {
            tls = tls.danger_accept_any_certificate();
        }

        match (self.pem("ssl.certificate")?, self.pem("ssl.key")?) {
            (Some(chain), Some(key)) => Ok(tls.identity_pem(chain, key)),
            (None, None) => Ok(tls),
            _ => Err(KafkaError::creation(
                "a client certificate needs both ssl.certificate.* and ssl.key.*",
            )),
        }
    }

    /// Returns the text of `PREFIX.pem`, or that of the file or folder `PREFIX.location`.
    fn pem(&self, prefix: &str) -> KafkaResult<Option<String>> {
        let text = self.given(&format!("{prefix}.pem"));
        let location = self.given(&format!("{prefix}.location"));
        match (text, location) {
            (Some(text), _) => Ok(Some(text.to_owned())),
            // For the location of CAs, librdkafka takes `probe` to mean the system's certificates.
            (None, None | Some("probe")) => Ok(None),
            (None, Some(path)) => read_pem(path.as_ref()).map(Some).map_err(|error| {
                KafkaError::creation(format!("{prefix}.location failed: {path}: {error}"))
            }),
        }
    }

    fn log_in(
        &self,
        cluster: ClientConfig,
        tokens: Option<impl TokenProvider>,
    ) -> KafkaResult<ClientConfig> {
        let mechanism = self.text("sasl.mechanisms").to_ascii_uppercase();
        let cluster = cluster.set("sasl.mechanism", &mechanism);

        match (mechanism.as_str(), tokens) {
            ("GSSAPI", _) => self.kerberos(cluster),
            ("OAUTHBEARER", _) if self.text("sasl.oauthbearer.method") == "oidc" => {
                self.oidc(cluster)
            }
            ("OAUTHBEARER", _) if self.flag("enable.sasl.oauthbearer.unsecure.jwt") => {
                Ok(cluster.sasl(self.unsecured_tokens()?))
            }
            ("OAUTHBEARER", Some(tokens)) => Ok(cluster.sasl(Sasl::oauthbearer(tokens))),
            ("OAUTHBEARER", None) => Err(KafkaError::creation(
                "OAUTHBEARER needs sasl.oauthbearer.method=oidc, or a context with \
                 ENABLE_REFRESH_OAUTH_TOKEN",
            )),
            // The mechanism is unknown, or the user or the password is missing. Pass the properties
            // on, so that Milena's client reports which of these is the case.
            _ => Ok(["sasl.username", "sasl.password"]
                .iter()
                .fold(cluster, |cluster, key| cluster.set(key, self.text(key)))),
        }
    }

    fn kerberos(&self, cluster: ClientConfig) -> KafkaResult<ClientConfig> {
        let service = "sasl.kerberos.service.name";
        let keytab = self.given("sasl.kerberos.keytab");

        // GSSAPI is the default mechanism, so it is also what a program gets that has set no login
        // at all.
        let is_intended = keytab.is_some()
            || self.given("sasl.mechanisms").is_some()
            || self.given(service).is_some();
        if !is_intended {
            return Err(KafkaError::creation(
                "security.protocol needs a login: set sasl.mechanisms",
            ));
        }

        let options = match keytab {
            Some(keytab) => format!(
                "useKeyTab=true keyTab={keytab:?} principal={:?}",
                self.text("sasl.kerberos.principal")
            ),
            None => "useTicketCache=true".to_owned(),
        };

        Ok(cluster
            .set(service, self.text(service))
            .set("sasl.jaas.config", &format!("Krb5LoginModule required {options};")))
    }

    fn oidc(&self, mut cluster: ClientConfig) -> KafkaResult<ClientConfig> {
        let extensions = self
            .text("sasl.oauthbearer.extensions")
            .split(',')
            .filter_map(|pair| pair.trim().split_once('='));
        let mut options: Vec<_> =
            extensions.map(|(key, value)| format!("extension_{key}={value:?}")).collect();
        if let Some(pem) = self.pem("https.ca")? {
            options.push(format!("ssl.truststore.certificates={pem:?}"));
        }

        if self.text("sasl.oauthbearer.grant.type") != "client_credentials" {
            cluster = cluster.set("sasl.oauthbearer.jwt.retriever.class", "JwtBearerJwtRetriever");
        }

        let jaas = format!("OAuthBearerLoginModule required {};", options.join(" "));
        Ok(self.apply("oidc", cluster).set("sasl.jaas.config", &jaas))
    }

    fn unsecured_tokens(&self) -> KafkaResult<Sasl> {
        let option = |key: &str| {
            self.text("sasl.oauthbearer.config").split(' ').find_map(|pair| pair.strip_prefix(key))
        };

        let user = option("principal=")
            .ok_or_else(|| KafkaError::creation("sasl.oauthbearer.config needs principal=NAME"))?
            .to_owned();
        let seconds = option("lifeSeconds=").and_then(|text| text.parse::<u32>().ok());
        let lifetime = Duration::from_secs(seconds.map_or(3600, u64::from));

        Ok(Sasl::oauthbearer(move || {
            std::future::ready(Ok(Token::unsecured_for_tests(&user, lifetime)))
        }))
    }
}

fn read_pem(path: &Path) -> io::Result<String> {
    if !path.is_dir() {
        return fs::read_to_string(path);
    }

    // OpenSSL reads `5ed36f99.0`, `5ed36f99.1` and so on, until a file is missing or a link is
    // broken. It trusts no other file of a folder.
    let mut texts = Vec::new();
    for file in fs::read_dir(path)?.flatten() {
        if let Some(hash) = hash_of_first_file(&file.file_name().to_string_lossy()) {
            let read = |number| fs::read_to_string(path.join(format!("{hash:08x}.{number}"))).ok();
            texts.extend((0..u32::MAX).map_while(read));
        }
    }

    Ok(texts.join("\n"))
}

/// Returns the hash in a name such as `5ed36f99.0`, which `openssl rehash` gives to the first
/// certificate with a subject.
fn hash_of_first_file(name: &str) -> Option<u32> {
    let hash = name.strip_suffix(".0")?;
    if hash.len() != 8 {
        return None;
    }
    u32::from_str_radix(hash, 16).ok()
}

#[cfg(test)]
mod tests {
    use super::hash_of_first_file;

    #[test]
    fn only_hashed_files_of_a_ca_folder_are_trusted() {
        assert_eq!(hash_of_first_file("5ed36f99.0"), Some(0x5ed3_6f99));
        let others = ["5ed36f99.10", "5ed36f99.r0", "5ed36f99.0.old", "ca.pem.disabled", "ca.0"];
        assert_eq!(others.map(hash_of_first_file), [None; 5]);
    }
}
