//! The texts of TLS errors: what is wrong with which certificate, and the remedy (behaviour
//! security_60).

use std::io;
use std::sync::Arc;
use std::time::Duration;

use der::DateTime;
use der::asn1::{BitStringRef, ObjectIdentifier, UintRef};
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{TrustAnchor, UnixTime, alg_id};
use rustls::{
    AlertDescription, CertificateError, Error, OtherError, PeerIncompatible, PeerMisbehaved,
};

use super::asn1::{sequence, split};
use super::certificate::{CertificateFields, DistinguishedName, PeerRole};
use super::rsa_pss;
use crate::error::SecurityError;

/// The key types that this build supports, for the advice in errors.
pub(super) const SUPPORTED_KEYS: &str = if cfg!(feature = "p521") {
    "RSA with at least 2048 bits, P-256, P-384, P-521 or Ed25519"
} else {
    "RSA with at least 2048 bits, P-256, P-384 or Ed25519 (P-521 needs Milena's feature `p521`)"
};

const RSA: &str = "1.2.840.113549.1.1.1";
const RSA_PSS: &str = "1.2.840.113549.1.1.10";
const ELLIPTIC_CURVE: &str = "1.2.840.10045.2.1";
/// The algorithms and curves that old or unusual certificates have.
const ALGORITHM_NAMES: [(&str, &str); 13] = [
    ("1.2.840.113549.1.1.4", "MD5"),
    ("1.2.840.113549.1.1.5", "SHA-1"),
    ("1.2.840.10045.4.1", "SHA-1"),
    ("1.2.840.113549.1.1.14", "SHA-224"),
    ("1.2.840.10045.4.3.1", "SHA-224"),
    ("1.2.840.10045.4.3.4", "ECDSA and SHA-512"),
    ("1.2.840.10040.4.1", "DSA"),
    ("1.3.101.113", "Ed448"),
    ("1.3.132.0.10", "secp256k1"),
    ("1.3.132.0.33", "P-224"),
    ("1.3.132.0.35", "P-521"),
    ("1.3.36.3.3.2.8.1.1.7", "brainpoolP256r1"),
    ("1.3.36.3.3.2.8.1.1.11", "brainpoolP384r1"),
];

/// Explains the error of a client's TLS stream. Returns `None` if it is an error of the socket.
pub fn explain(error: &io::Error) -> Option<SecurityError> {
    Some(SecurityError::new(match error.get_ref()?.downcast_ref()? {
        Error::InvalidCertificate(error) => {
            format!("the server's certificate is refused: {}", explain_certificate(error))
        }
        Error::AlertReceived(alert) => {
            format!("the server {} (TLS alert {alert:?})", explain_alert(*alert))
        }
        // The key must be RSA-PSS, because that is the only kind that the client offers and rustls
        // cannot use with TLS 1.2.
        Error::PeerMisbehaved(PeerMisbehaved::SignedKxWithWrongAlgorithm) => format!(
            "the server's key does not fit TLS 1.2, probably because it is RSA-PSS: enable \
             TLSv1.3 on both sides, or give the server a key that is {SUPPORTED_KEYS}"
        ),
        error => format!("TLS error: {error}"),
    }))
}

/// Explains the error of a server's TLS stream, for its log.
pub fn explain_to_server(error: &io::Error) -> String {
    match error.get_ref().and_then(|cause| cause.downcast_ref()) {
        Some(Error::InvalidCertificate(error)) => {
            format!("the client's certificate is refused: {}", explain_certificate(error))
        }
        Some(Error::NoCertificatesPresented) => {
            "the client sent no certificate: it needs one from a CA in ssl.truststore.location"
                .to_owned()
        }
        Some(Error::PeerIncompatible(
            PeerIncompatible::NoSignatureSchemesInCommon | PeerIncompatible::NoCipherSuitesInCommon,
        )) => "the client offers nothing that fits ssl.cipher.suites and the key in \
            ssl.keystore.location: an RSA-PSS key needs TLS 1.3, and RSA or P-256 works with all \
            clients"
            .to_owned(),
        Some(Error::AlertReceived(
            alert @ (AlertDescription::BadCertificate
            | AlertDescription::CertificateUnknown
            | AlertDescription::UnknownCA),
        )) => format!(
            "the client refuses the broker's certificate, and its own log has the reason (TLS \
            alert {alert:?})"
        ),
        _ => error.to_string(),
    }
}

fn explain_alert(alert: AlertDescription) -> String {
    use AlertDescription as Alert;

    match alert {
        Alert::CertificateExpired => "reports that the client certificate has expired".to_owned(),
        // The client withholds its certificate unless the server lists its CA. So "certificate
        // required" can also mean "wrong CA".
        Alert::CertificateRequired
        | Alert::BadCertificate
        | Alert::CertificateUnknown
        | Alert::UnknownCA
        | Alert::UnsupportedCertificate
        | Alert::DecryptError => {
            "requires a client certificate that it trusts: set ssl.keystore.location to one from \
             a CA in the server's trust store"
                .to_owned()
        }
        Alert::HandshakeFailure | Alert::InsufficientSecurity => format!(
            "refused the handshake: check ssl.enabled.protocols, ssl.cipher.suites and the client \
             certificate, and that the server's key is {SUPPORTED_KEYS}"
        ),
        Alert::ProtocolVersion => "refused the handshake: check ssl.enabled.protocols".to_owned(),
        _ => "closed the connection".to_owned(),
    }
}

fn explain_certificate(error: &CertificateError) -> String {
    match error {
        CertificateError::UnknownIssuer => {
            "no trusted CA has signed it: add its CA to the trust store (ssl.truststore.location)"
                .to_owned()
        }
        CertificateError::BadSignature => {
            "a signature is wrong: check that the certificate matches its private key and was \
             issued by the CA in the trust store"
                .to_owned()
        }
        CertificateError::BadEncoding => "it is damaged: issue it again".to_owned(),
        CertificateError::ExpiredContext { not_after, .. } => {
            format!("it expired at {}: renew it", date(*not_after))
        }
        CertificateError::NotValidYetContext { not_before, .. } => {
            format!("it is not valid before {}: check the clocks", date(*not_before))
        }
        CertificateError::NotValidForNameContext { expected, presented } => format!(
            "the name `{}` does not match its names [{}]: connect to one of them, or add the name \
             to its subjectAltName",
            expected.to_str(),
            presented.join(", "),
        ),
        CertificateError::Other(reason) => reason.to_string(),
        error => error.to_string(),
    }
}

/// A chain that webpki has refused. Its errors do not say which certificate they are about.
pub(super) struct RefusedChain<'a> {
    pub(super) role: PeerRole,
    /// The peer's own certificate.
    pub(super) own: CertificateFields<'a>,
    pub(super) intermediates: Vec<CertificateFields<'a>>,
    pub(super) roots: &'a [TrustAnchor<'a>],
    pub(super) algorithms: WebPkiSupportedAlgorithms,
}

impl RefusedChain<'_> {
    pub(super) fn explain(&self, error: &webpki::Error) -> CertificateError {
        use webpki::Error as Reason;

        let own_dates = self.own.validity();
        refusal(match *error {
            Reason::CertExpired { time, not_after } => {
                let is_own_unexpired = own_dates.is_some_and(|[_, own_end]| time <= own_end);
                let Some(ca) = self.ca_with_date(not_after).filter(|_| is_own_unexpired) else {
                    return CertificateError::ExpiredContext { time, not_after };
                };
                format!("its CA {ca} expired at {}: renew that CA in the chain", date(not_after))
            }
            Reason::CertNotValidYet { time, not_before } => {
                let has_own_begun = own_dates.is_some_and(|[own_start, _]| time >= own_start);
                let Some(ca) = self.ca_with_date(not_before).filter(|_| has_own_begun) else {
                    return CertificateError::NotValidYetContext { time, not_before };
                };
                format!("its CA {ca} is not valid before {}: check the clocks", date(not_before))
            }
            _ if self.own.is_self_issued => {
                "it is self-signed: add this certificate to the trust store \
                 (ssl.truststore.location)"
                    .to_owned()
            }
            Reason::InvalidSignatureForPublicKey => match self.explain_key_of_ca() {
                Some(text) => text,
                None => return CertificateError::UnknownIssuer,
            },
            Reason::UnsupportedSignatureAlgorithmForPublicKeyContext(ref context) => self
                .explain_key_of_ca()
                .unwrap_or_else(|| self.explain_signature(&context.signature_algorithm_id)),
            Reason::UnsupportedSignatureAlgorithmContext(ref context) => self
                .explain_key_of_ca()
                .unwrap_or_else(|| self.explain_signature(&context.signature_algorithm_id)),
            Reason::RequiredEkuNotFoundContext(_) | Reason::EmptyEkuExtension => {
                let usage = if self.role == PeerRole::Server { "serverAuth" } else { "clientAuth" };
                format!(
                    "its extendedKeyUsage, or that of its CA, lacks {usage}: issue it again with \
                    {usage}"
                )
            }
            Reason::NameConstraintViolation => {
                "the nameConstraints of its CA do not allow its names (or they restrict the \
                 subject, a constraint that Milena cannot check): issue it from another CA"
                    .to_owned()
            }
            Reason::PathLenConstraintViolated => {
                "its chain has more CAs than the pathlen of one of them allows: issue it from a \
                 higher CA"
                    .to_owned()
            }
            Reason::UnsupportedCriticalExtension => {
                "it or its CA has a critical extension that Milena does not know: issue it again \
                 without that extension"
                    .to_owned()
            }
            Reason::EndEntityUsedAsCa | Reason::UnsupportedCertVersion => {
                // A root of version 1 in the chain causes this error too, if it is not in the trust
                // store.
                let is_no_ca = |ca: &&CertificateFields<'_>| {
                    !ca.can_sign_certificates()
                        && !ca.is_self_issued
                        && self.has_issued(ca.subject_name)
                };
                let Some(issuer) = self.intermediates.iter().find(is_no_ca) else {
                    return CertificateError::UnknownIssuer;
                };
                format!(
                    "{} in its chain is not a CA: issue that certificate again with \
                     basicConstraints=CA:TRUE and keyUsage=keyCertSign",
                    issuer.subject_name
                )
            }
            Reason::UnknownIssuer => return CertificateError::UnknownIssuer,
            ref other => format!(
                "it or a CA in its chain is damaged or not supported ({other:?}): issue it again"
            ),
        })
    }

    /// Returns the peer's own certificate, followed by its intermediates.
    fn certificates(&self) -> impl Iterator<Item = &CertificateFields<'_>> {
        std::iter::once(&self.own).chain(&self.intermediates)
    }

    /// Whether `ca` is the issuer of a certificate that the peer has sent.
    fn has_issued(&self, ca: DistinguishedName<'_>) -> bool {
        self.certificates().any(|certificate| certificate.issuer_name.0 == ca.0)
    }

    /// Finds the intermediate whose validity begins or ends at `date`. webpki reports only that
    /// date, and not the certificate.
    fn ca_with_date(&self, date: UnixTime) -> Option<DistinguishedName<'_>> {
        let has_date =
            |ca: &&CertificateFields<'_>| ca.validity().is_some_and(|dates| dates.contains(&date));
        self.intermediates.iter().find(has_date).map(|ca| ca.subject_name)
    }

    /// Returns an explanation if a CA of this chain has a key that is not supported.
    fn explain_key_of_ca(&self) -> Option<String> {
        let roots = self
            .roots
            .iter()
            .map(|root| (DistinguishedName(&root.subject), &*root.subject_public_key_info));
        let cas = self.intermediates.iter().map(|ca| (ca.subject_name, ca.public_key)).chain(roots);

        cas.filter(|(name, _)| self.has_issued(*name)).find_map(|(name, key)| {
            let key = unsupported_key(key, self.algorithms)?;
            Some(format!("its CA {name} has {key}: use a CA whose key is {SUPPORTED_KEYS}"))
        })
    }

    fn explain_signature(&self, algorithm: &[u8]) -> String {
        let signed = match self.intermediates.iter().find(|ca| ca.is_signed_with(algorithm)) {
            Some(ca) if !self.own.is_signed_with(algorithm) => {
                format!("its CA {}", ca.subject_name)
            }
            _ => "it".to_owned(),
        };

        let oid = oid_at(algorithm, 0).unwrap_or_default();
        if oid == RSA_PSS {
            return format!(
                "{signed} is signed with RSA-PSS, but not with SHA-256, SHA-384 or SHA-512 and a \
                 salt of the same size: sign it again with `-sha256 -sigopt \
                 rsa_pss_saltlen:digest`"
            );
        }
        format!(
            "{signed} is signed with {}, which is not supported: sign it again with SHA-256",
            name_of(&oid)
        )
    }
}

/// Explains why the signature of a handshake is not accepted.
pub(super) fn explain_handshake_signature(
    certificate: &[u8],
    algorithms: WebPkiSupportedAlgorithms,
) -> CertificateError {
    let key = CertificateFields::parse(certificate)
        .and_then(|own| unsupported_key(own.public_key, algorithms));
    match key {
        Some(key) => {
            refusal(format!("it has {key}: issue it again for a key that is {SUPPORTED_KEYS}"))
        }
        None => CertificateError::BadSignature,
    }
}

/// Describes the content of a SubjectPublicKeyInfo. Returns `None` if the key is supported or
/// damaged.
fn unsupported_key(key: &[u8], algorithms: WebPkiSupportedAlgorithms) -> Option<String> {
    let [algorithm, key] = split(key)?[..] else { return None };
    let algorithm = algorithm.value();
    let oid = oid_at(algorithm, 0)?;

    if oid == RSA || oid == RSA_PSS {
        let numbers = sequence(key.decode_as::<BitStringRef<'_>>().ok()?.raw_bytes())?;
        let bits = numbers.first()?.decode_as::<UintRef<'_>>().ok()?.as_bytes().len() * 8;
        if !(2048..=8192).contains(&bits) {
            return Some(format!("an RSA key of {bits} bits, and only 2048 to 8192 are supported"));
        }
    }

    if algorithms.all.iter().any(|known| *known.public_key_alg_id() == *algorithm) {
        return None;
    }

    Some(if rsa_pss::is_key_algorithm(algorithm) {
        "an RSA-PSS key that is limited to parameters that TLS does not have".to_owned()
    } else if *alg_id::ECDSA_P521 == *algorithm {
        "a P-521 key".to_owned()
    } else {
        let curve = oid_at(algorithm, 1).filter(|_| oid == ELLIPTIC_CURVE);
        format!("a key of {}, which is not supported", name_of(&curve.unwrap_or(oid)))
    })
}

fn oid_at(algorithm: &[u8], index: usize) -> Option<String> {
    Some(split(algorithm)?.get(index)?.decode_as::<ObjectIdentifier>().ok()?.to_string())
}

fn name_of(oid: &str) -> String {
    let known = ALGORITHM_NAMES.iter().find(|(known, _)| *known == oid);
    known.map_or_else(|| format!("the algorithm {oid}"), |(_, name)| (*name).to_owned())
}

fn date(time: UnixTime) -> String {
    let date = DateTime::from_unix_duration(Duration::from_secs(time.as_secs()));
    date.map_or_else(|_| format!("{time:?}"), |date| date.to_string())
}

pub(super) fn refusal(reason: impl Into<String>) -> CertificateError {
    CertificateError::Other(OtherError(Arc::new(SecurityError::new(reason))))
}
