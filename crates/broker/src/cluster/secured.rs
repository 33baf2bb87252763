//! [`SecuredSetup`]: the certificates, users and ACLs of
//! [`secured`](super::EmbeddedClusterBuilder::secured).

use std::io;
use std::path::Path;

use milena_security::acl::{AclBinding, AclOperation, ResourcePattern, ResourceType};
use milena_security::hash::{Hash, random_text};
use milena_security::{ClientProperties, Secret, SecretBytes, SecurityProtocol};
use milena_server_security::{CertificateAuthority, IssuedCertificate, ScramCredential};
use milena_storage::fs::{OpenMode, read_file, write_copies_atomically};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::configs::{BrokerConfig, SettingResource};
use crate::control_plane::registry::ClusterRegistry;
use crate::error::BrokerError;
use crate::node::{DataDir, to_broker_error};

pub(super) const ADMIN: &str = "admin";
pub(super) const CLIENT: &str = "client";

const SETUP_FILE: &str = "secured.json";
/// What a secured cluster writes into its directory.
pub(super) const SECURED_FILES: [&str; 4] =
    [SETUP_FILE, "ca.pem", "admin.properties", "client.properties"];
const MAX_SETUP_BYTES: usize = 1024 * 1024;
/// A setting of the cluster: the id of the setup whose users and ACLs it has received.
const SETUP_ID: &str = "secured.setup.id";

const CLIENT_RIGHTS: [(AclOperation, ResourceType); 6] = [
    (AclOperation::Read, ResourceType::Topic),
    (AclOperation::Write, ResourceType::Topic),
    (AclOperation::Create, ResourceType::Topic),
    (AclOperation::DescribeConfigs, ResourceType::Topic),
    (AclOperation::Read, ResourceType::Group),
    (AclOperation::Write, ResourceType::TransactionalId),
];

/// What a secured cluster keeps in its directory. The CA's key is not kept, so it cannot be
/// misused.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct SecuredSetup {
    id: String,
    #[serde(serialize_with = "write_secret", deserialize_with = "read_secret")]
    admin_password: Secret,
    #[serde(serialize_with = "write_secret", deserialize_with = "read_secret")]
    client_password: Secret,
    tls: BrokerCertificate,
    #[serde(skip)]
    is_unsaved: bool,
}

#[derive(Debug, Serialize, Deserialize)]
struct BrokerCertificate {
    hosts: Vec<String>,
    ca: String,
    certificate: String,
    #[serde(serialize_with = "write_secret", deserialize_with = "read_secret")]
    key: Secret,
}

impl BrokerCertificate {
    fn issue(mut hosts: Vec<String>) -> Result<Self, BrokerError> {
        hosts.extend(["localhost", "127.0.0.1", "::1"].map(str::to_owned));
        hosts.sort_unstable();
        hosts.dedup();

        let failed =
            |error| BrokerError::InvalidConfig(format!("cannot secure the cluster: {error}"));
        let ca = CertificateAuthority::new().map_err(failed)?;
        let names: Vec<&str> = hosts.iter().map(String::as_str).collect();
        let IssuedCertificate { certificate, key } =
            ca.issue("CN=Milena broker", &names).map_err(failed)?;
        Ok(Self { hosts, ca: ca.certificate().to_owned(), certificate, key })
    }
}

impl SecuredSetup {
    /// Reads the setup of a directory, or creates it in memory if `is_wanted`. `host` is the one
    /// that clients connect to. Blocking.
    pub(super) fn open(
        dir: &DataDir,
        is_wanted: bool,
        host: String,
    ) -> Result<Option<Self>, BrokerError> {
        let setup = match Self::read(dir)? {
            None if !is_wanted => return Ok(None),
            Some(setup) if setup.tls.hosts.contains(&host) => return Ok(Some(setup)),
            Some(setup) => {
                tracing::warn!(
                    host,
                    "the certificate does not cover this host, so a new CA was created: \
                     distribute the new files to the clients"
                );
                let tls = BrokerCertificate::issue([setup.tls.hosts, vec![host]].concat())?;
                Self { tls, is_unsaved: true, ..setup }
            }
            None => Self {
                id: random_text(),
                admin_password: random_text().into(),
                client_password: random_text().into(),
                tls: BrokerCertificate::issue(vec![host])?,
                is_unsaved: true,
            },
        };
        Ok(Some(setup))
    }

    /// Writes a new or changed setup. Blocking.
    pub(super) fn save(&self, dir: &DataDir) -> Result<(), BrokerError> {
        if !self.is_unsaved {
            return Ok(());
        }

        let json = serde_json::to_vec_pretty(self)
            .map_err(|error| BrokerError::io(SETUP_FILE)(error.into()))?;
        write(dir, SETUP_FILE, OpenMode::CreatePrivate, SecretBytes::new(json).expose())
    }

    fn read(dir: &DataDir) -> Result<Option<Self>, BrokerError> {
        let path = dir.path().join(SETUP_FILE);
        let json = match read_file(&**dir.file_system(), &path, MAX_SETUP_BYTES) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            read => SecretBytes::new(read.map_err(BrokerError::io(&path))?.into()),
        };

        serde_json::from_slice(json.expose()).map(Some).map_err(|error| {
            // Report only the line number, because the parser's message may quote a password.
            let reason = format!(
                "line {} is invalid: delete the file and start the secured cluster again to \
                 generate new passwords",
                error.line()
            );
            BrokerError::CorruptState { path, reason }
        })
    }

    /// Creates the users and ACLs, but only once: later changes must survive a restart. Blocking.
    pub(super) fn create_users(&self, registry: &ClusterRegistry) -> Result<(), BrokerError> {
        let created = registry.alter_settings(|settings| {
            if settings.get(&SettingResource::ClusterSecrets, SETUP_ID) == Some(&self.id) {
                return;
            }
            settings.set(&SettingResource::ClusterSecrets, SETUP_ID, Some(self.id.clone()));

            for user in [ADMIN, CLIENT] {
                for hash in [Hash::Sha256, Hash::Sha512] {
                    let credential = ScramCredential::from_password(hash, self.password(user));
                    settings.set_credential(user, hash, Some(&credential));
                }
            }

            for (operation, resource_type) in CLIENT_RIGHTS {
                let pattern = ResourcePattern::new(resource_type, "*");
                settings.add_acl(&AclBinding::allow(format!("User:{CLIENT}"), operation, pattern));
            }
        });
        created.map_err(to_broker_error)
    }

    pub(super) fn password(&self, user: &str) -> &Secret {
        if user == ADMIN { &self.admin_password } else { &self.client_password }
    }

    /// Turns TLS, SASL and the authorizer of a broker on.
    pub(super) fn configure(&self, config: &mut BrokerConfig) -> Result<(), BrokerError> {
        if let Some(listener) = config.listeners.first_mut() {
            "SASL_SSL".clone_into(&mut listener.name);
        }

        config.authorizer.enabled = true;
        config.set("ssl.keystore.key", self.tls.key.expose())?;
        config.set("ssl.keystore.certificate.chain", &self.tls.certificate)?;
        config.set("sasl.enabled.mechanisms", "SCRAM-SHA-256,SCRAM-SHA-512,PLAIN")
    }

    /// Refuses the settings of the user that undo [`configure`](Self::configure), and adds
    /// [`ADMIN`] to their super users.
    pub(super) fn enforce(config: &mut BrokerConfig) -> Result<(), BrokerError> {
        for name in config.listeners.iter().map(|listener| &listener.name) {
            let protocol = config.security.protocol(name);
            if config.is_for_clients(name) && protocol != SecurityProtocol::SaslSsl {
                return Err(BrokerError::InvalidConfig(format!(
                    "listener {name} has the protocol {}, but a secured cluster serves clients \
                     only with SASL_SSL: change `listeners` or listener.security.protocol.map",
                    protocol.name()
                )));
            }
        }

        if !config.authorizer.enabled {
            let reason =
                "authorizer.class.name is empty, but a secured cluster checks ACLs: leave it out";
            return Err(BrokerError::InvalidConfig(reason.to_owned()));
        }

        config.authorizer.super_users.push(format!("User:{ADMIN}"));
        Ok(())
    }

    pub(super) fn ca_pem(&self) -> &str {
        &self.tls.ca
    }

    /// Adds TLS and the login of [`ADMIN`] or [`CLIENT`].
    pub(super) fn log_in(&self, properties: ClientProperties, user: &str) -> ClientProperties {
        let start = "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"";
        let jaas = Secret::new(
            [start, user, "\" password=\"", self.password(user).expose(), "\";"].concat(),
        );

        properties
            .set("security.protocol", "SASL_SSL")
            .set("sasl.mechanism", "SCRAM-SHA-256")
            .set("sasl.jaas.config", jaas.expose())
            .set("ssl.truststore.type", "PEM")
            .set("ssl.truststore.certificates", self.ca_pem().trim_end())
    }

    /// Writes `ca.pem`, `admin.properties` and `client.properties`. Blocking.
    pub(super) fn write_client_files(
        &self,
        dir: &DataDir,
        address: &ClientProperties,
    ) -> Result<(), BrokerError> {
        for user in [ADMIN, CLIENT] {
            let properties = self.log_in(address.clone(), user);
            let mut parts = Vec::new();
            for (key, value) in properties.iter() {
                // Write `key=value`. In a properties file, a line break within a value is written
                // as `\n`, and a backslash at the end of a line continues the value on the next
                // one.
                let separators = ["="].into_iter().chain(std::iter::repeat("\\n\\\n  "));
                parts.push(key);
                parts.extend(separators.zip(value.lines()).flat_map(<[&str; 2]>::from));
                parts.push("\n");
            }

            let content = Secret::new(parts.concat());
            write(dir, &format!("{user}.properties"), OpenMode::CreatePrivate, content.as_ref())?;
        }

        write(dir, "ca.pem", OpenMode::CreateEmpty, self.ca_pem().as_bytes())
    }
}

/// Creates a broker's directory on disk, closed to other users of the machine: ACLs do not protect
/// the files of a log. Blocking.
pub(super) fn create_private_dir(path: &Path) -> Result<(), BrokerError> {
    std::fs::create_dir_all(path).map_err(BrokerError::io(path))?;
    crate::os::restrict_to_owner(path).map_err(BrokerError::io(path))
}

fn write(dir: &DataDir, name: &str, mode: OpenMode, content: &[u8]) -> Result<(), BrokerError> {
    let path = dir.path().join(name);
    write_copies_atomically(&**dir.file_system(), &[&path], mode, content)
        .map_err(BrokerError::io(&path))
}

fn write_secret<S: Serializer>(secret: &Secret, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(secret.expose())
}

fn read_secret<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Secret, D::Error> {
    String::deserialize(deserializer).map(Secret::new)
}
