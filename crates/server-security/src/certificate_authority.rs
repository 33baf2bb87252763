//! [`CertificateAuthority`]: a throw-away CA for tests.

use std::ops::Range;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::prelude::{BASE64_STANDARD, Engine};
use milena_security::hash::random_bytes;
use milena_security::tls::{new_p256_key, signing_key};
use milena_security::{Result, Secret, SecurityError, bail};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyIdMethod, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData,
    SignatureAlgorithm,
};
use rustls::SignatureScheme;
use rustls::pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::sign::Signer;

const DAY: Duration = Duration::from_hours(24);
const VALID_DAYS: u32 = 3_650;

/// A CA whose key exists only in memory. Its certificates have P-256 keys, and work for brokers and
/// for clients.
#[derive(Debug)]
pub struct CertificateAuthority {
    issuer: Issuer<'static, P256Key>,
    certificate: String,
}

/// A certificate with its key, both in PEM.
#[derive(Debug, Clone)]
pub struct IssuedCertificate {
    /// For `ssl.keystore.certificate.chain`.
    pub certificate: String,
    /// PKCS#8, for `ssl.keystore.key`.
    pub key: Secret,
}

impl CertificateAuthority {
    /// Creates a CA with a new key.
    ///
    /// # Errors
    /// If this build has no TLS for this CPU.
    pub fn new() -> Result<Self> {
        // Give each CA a unique name. With equal names, a certificate of another CA would look like
        // one with a bad signature.
        let subject = format!("CN=Milena test CA {:08x}", u32::from_le_bytes(random_bytes()));
        let mut params = params(&subject, &[], default_validity())?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];

        let key = P256Key::generate()?;
        let certificate = pem("CERTIFICATE", params.self_signed(&key).map_err(not_created)?.der());
        Ok(Self { issuer: Issuer::new(params, key), certificate })
    }

    /// Returns the CA's certificate in PEM, for `ssl.truststore.certificates`.
    pub fn certificate(&self) -> &str {
        &self.certificate
    }

    /// Issues a certificate for ten years. `subject` has its parts in the order of their encoding,
    /// such as `CN=client,O=Milena,C=CZ`. `hosts` are names and IP addresses.
    ///
    /// # Errors
    /// If the subject or a host is invalid.
    pub fn issue(&self, subject: &str, hosts: &[&str]) -> Result<IssuedCertificate> {
        self.issue_for(subject, hosts, default_validity())
    }

    /// Like [`issue`](Self::issue), for any period.
    ///
    /// # Errors
    /// Like [`issue`](Self::issue).
    pub fn issue_for(
        &self,
        subject: &str,
        hosts: &[&str],
        validity: Range<SystemTime>,
    ) -> Result<IssuedCertificate> {
        let mut params = params(subject, hosts, validity)?;
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        // Python 3.13 refuses certificates without it.
        params.use_authority_key_identifier_extension = true;

        let key = P256Key::generate()?;
        let certificate =
            pem("CERTIFICATE", params.signed_by(&key, &self.issuer).map_err(not_created)?.der());
        Ok(IssuedCertificate { certificate, key: key.pem })
    }
}

/// Starts yesterday, for clients whose clock is behind.
fn default_validity() -> Range<SystemTime> {
    SystemTime::now() - DAY..SystemTime::now() + DAY * VALID_DAYS
}

fn params(subject: &str, hosts: &[&str], validity: Range<SystemTime>) -> Result<CertificateParams> {
    let hosts: Vec<String> = hosts.iter().map(|host| (*host).to_owned()).collect();
    let mut params = CertificateParams::new(hosts).map_err(not_created)?;

    params.distinguished_name = DistinguishedName::new();
    for part in subject.split(',') {
        let (kind, value) = match part.split_once('=') {
            Some(("CN", value)) => (DnType::CommonName, value),
            Some(("OU", value)) => (DnType::OrganizationalUnitName, value),
            Some(("O", value)) => (DnType::OrganizationName, value),
            Some(("C", value)) => (DnType::CountryName, value),
            _ => bail!("invalid subject `{subject}`: use CN=, OU=, O= and C=, separated by commas"),
        };
        params.distinguished_name.push(kind, value);
    }

    let date = |time: SystemTime| {
        rcgen::date_time_ymd(1970, 1, 1) + time.duration_since(UNIX_EPOCH).unwrap_or_default()
    };
    params.not_before = date(validity.start);
    params.not_after = date(validity.end);

    params.serial_number = Some(random_bytes::<16>().to_vec().into());
    params.key_identifier_method = KeyIdMethod::PreSpecified(random_bytes::<20>().to_vec());
    Ok(params)
}

fn not_created(error: impl std::fmt::Display) -> SecurityError {
    SecurityError::new(format!("cannot create a certificate: {error}"))
}

fn pem(label: &str, der: &[u8]) -> String {
    // A line of PEM has 64 characters, which encode 48 bytes. The lines are secrets, because `der`
    // may be a private key.
    let lines: Vec<Secret> =
        der.chunks(48).map(|line| BASE64_STANDARD.encode(line).into()).collect();

    let mut parts = vec!["-----BEGIN ", label, "-----\n"];
    parts.extend(lines.iter().flat_map(|line| [line.expose(), "\n"]));
    parts.extend(["-----END ", label, "-----\n"]);
    parts.concat()
}

#[derive(Debug)]
struct P256Key {
    signer: Box<dyn Signer>,
    /// The uncompressed point.
    public_key: [u8; 65],
    pem: Secret,
}

impl P256Key {
    fn generate() -> Result<Self> {
        let private = new_p256_key()?;
        let key =
            signing_key(PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(private.expose().clone())))?;

        let signer = key.choose_scheme(&[SignatureScheme::ECDSA_NISTP256_SHA256]);
        let public_key = key.public_key().and_then(|key| key.last_chunk::<65>().copied());
        let (Some(signer), Some(public_key)) = (signer, public_key) else {
            return Err(not_created("the crypto provider cannot sign with P-256"));
        };

        Ok(Self { signer, public_key, pem: pem("PRIVATE KEY", private.expose()).into() })
    }
}

impl PublicKeyData for P256Key {
    fn der_bytes(&self) -> &[u8] {
        &self.public_key
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &PKCS_ECDSA_P256_SHA256
    }
}

impl rcgen::SigningKey for P256Key {
    fn sign(&self, message: &[u8]) -> std::result::Result<Vec<u8>, rcgen::Error> {
        self.signer.sign(message).map_err(|_| rcgen::Error::RemoteKeyError)
    }
}
