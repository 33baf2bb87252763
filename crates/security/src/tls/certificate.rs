//! [`CertificateFields`]: the few fields of an X.509 certificate (RFC 5280) that rustls does not
//! show.
//!
//! rustls checks chains and signatures, and `x509-parser` decodes. Like Java, that crate accepts
//! what real CAs issue against the standard's advice, such as negative or long serial numbers, and
//! it keeps the bytes of names and keys, which webpki compares.

use std::fmt;
use std::time::Duration;

use der::asn1::{AnyRef, BmpString, ObjectIdentifier};
use der::{Decode, Tag, Tagged};
use rustls::pki_types::UnixTime;
use x509_parser::asn1_rs::{self, Any, FromDer, Oid};
use x509_parser::certificate::{TbsCertificate, X509CertificateParser};
use x509_parser::error::X509Error;
use x509_parser::extensions::{
    BasicConstraints, GeneralName, KeyUsage, NSCertType, SubjectAlternativeName,
};
use x509_parser::nom::Parser;
use x509_parser::oid_registry::{
    OID_X509_EXT_BASIC_CONSTRAINTS, OID_X509_EXT_CERT_TYPE, OID_X509_EXT_KEY_USAGE,
    OID_X509_EXT_SUBJECT_ALT_NAME,
};
use x509_parser::time::ASN1Time;
use x509_parser::x509::X509Version;

use super::asn1::{items, split};

const COMMON_NAME: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.4.3");
/// The tag of a host name in subjectAltName.
const DNS_NAME: asn1_rs::Tag = asn1_rs::Tag(2);

/// The side that has sent a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerRole {
    /// An extendedKeyUsage must have serverAuth.
    Server,
    /// An extendedKeyUsage must have clientAuth.
    Client,
}

/// The fields of a certificate of any version. A method returns `None` if its field is damaged.
#[derive(Debug)]
pub struct CertificateFields<'a> {
    /// Whether it has X.509 version 1, which has no extensions.
    pub is_version_1: bool,
    /// Whether the issuer is the subject.
    pub is_self_issued: bool,
    /// The content of its SubjectPublicKeyInfo.
    pub(super) public_key: &'a [u8],
    pub(super) issuer_name: DistinguishedName<'a>,
    pub(super) subject_name: DistinguishedName<'a>,
    signed_part: TbsCertificate<'a>,
}

/// A part of a subject, such as `CN=broker`.
#[derive(Clone, Copy, Debug)]
pub struct NameAttribute<'a> {
    /// The type.
    pub oid: ObjectIdentifier,
    /// The value, usually a string.
    pub value: AnyRef<'a>,
}

impl<'a> CertificateFields<'a> {
    /// Returns `None` if the bytes are not a certificate in DER.
    pub fn parse(certificate: &'a [u8]) -> Option<Self> {
        // A peer that is not authenticated yet chooses these bytes, so only the extensions that we
        // need are decoded, when we need them.
        let mut parser = X509CertificateParser::new().with_deep_parse_extensions(false);
        let Ok(([], certificate)) = parser.parse(certificate) else { return None };

        let signed_part = certificate.tbs_certificate;
        let content_of = |sequence| AnyRef::from_der(sequence).ok().map(AnyRef::value);
        Some(Self {
            is_version_1: signed_part.version == X509Version::V1,
            is_self_issued: signed_part.issuer.as_raw() == signed_part.subject.as_raw(),
            public_key: content_of(signed_part.subject_pki.raw)?,
            issuer_name: DistinguishedName(content_of(signed_part.issuer.as_raw())?),
            subject_name: DistinguishedName(content_of(signed_part.subject.as_raw())?),
            signed_part,
        })
    }

    /// Returns notBefore and notAfter. As in webpki, a date before 1970 counts as damaged.
    pub fn validity(&self) -> Option<[UnixTime; 2]> {
        let unix_time = |time: ASN1Time| {
            let seconds = u64::try_from(time.timestamp()).ok()?;
            Some(UnixTime::since_unix_epoch(Duration::from_secs(seconds)))
        };
        let validity = &self.signed_part.validity;
        Some([unix_time(validity.not_before)?, unix_time(validity.not_after)?])
    }

    /// Returns the parts of the subject in the order of their encoding. A part usually has one
    /// attribute.
    pub fn subject(&self) -> Option<Vec<Vec<NameAttribute<'a>>>> {
        self.subject_name.parts()
    }

    /// Returns the first CN of the subject, if it has one.
    pub fn common_name(&self) -> Option<String> {
        let name =
            self.subject()?.into_iter().flatten().find(|attribute| attribute.oid == COMMON_NAME)?;
        name.any_text()
    }

    /// Whether it has basicConstraints with `CA:TRUE`.
    pub fn is_ca(&self) -> Option<bool> {
        let constraints =
            self.extension::<BasicConstraints>(&OID_X509_EXT_BASIC_CONSTRAINTS).ok()?;
        Some(constraints.is_some_and(|constraints| constraints.ca))
    }

    /// Whether it has a subjectAltName with a host name, even with one that is not valid text.
    pub fn has_dns_name(&self) -> Option<bool> {
        let names =
            self.extension::<SubjectAlternativeName<'_>>(&OID_X509_EXT_SUBJECT_ALT_NAME).ok()?;
        let mut names = names.iter().flat_map(|names| &names.general_names);
        Some(names.any(|name| {
            matches!(name, GeneralName::DNSName(_) | GeneralName::Invalid(DNS_NAME, _))
        }))
    }

    /// Whether it is signed with this algorithm, which is the content of an AlgorithmIdentifier.
    pub(super) fn is_signed_with(&self, algorithm: &[u8]) -> bool {
        let Ok((rest, oid)) = Oid::from_der(algorithm) else { return false };
        let parameters = Any::from_der(rest).ok().map(|(_, parameters)| parameters);
        let own = &self.signed_part.signature;
        own.algorithm == oid && own.parameters == parameters
    }

    /// Whether it has no keyUsage, or one with digitalSignature.
    pub(super) fn can_sign_handshakes(&self) -> bool {
        self.allows_usage(&OID_X509_EXT_KEY_USAGE, KeyUsage::digital_signature)
    }

    /// Whether it has `CA:TRUE`, and no keyUsage or one with keyCertSign.
    pub(super) fn can_sign_certificates(&self) -> bool {
        self.is_ca() == Some(true)
            && self.allows_usage(&OID_X509_EXT_KEY_USAGE, KeyUsage::key_cert_sign)
    }

    /// Whether it has no nsCertType, which is the predecessor of extendedKeyUsage, or one with this
    /// role.
    pub(super) fn has_type_for(&self, role: PeerRole) -> bool {
        let has_bit =
            if role == PeerRole::Server { NSCertType::ssl_server } else { NSCertType::ssl_client };
        self.allows_usage(&OID_X509_EXT_CERT_TYPE, has_bit)
    }

    fn allows_usage<T: FromDer<'a, X509Error>>(
        &self,
        oid: &Oid<'_>,
        has_bit: fn(&T) -> bool,
    ) -> bool {
        match self.extension(oid) {
            Ok(Some(usage)) => has_bit(&usage),
            Ok(None) => true,
            Err(_) => false,
        }
    }

    /// Decodes an extension. Returns `None` if it is missing, and an error if it is damaged or
    /// repeated.
    fn extension<T: FromDer<'a, X509Error>>(&self, oid: &Oid<'_>) -> Result<Option<T>, X509Error> {
        let Some(extension) = self.signed_part.get_extension_unique(oid)? else { return Ok(None) };
        match T::from_der(extension.value)? {
            ([], value) => Ok(Some(value)),
            _ => Err(X509Error::InvalidExtensions),
        }
    }
}

/// The content of a subject or an issuer.
#[derive(Clone, Copy, Debug)]
pub(super) struct DistinguishedName<'a>(pub(super) &'a [u8]);

impl<'a> DistinguishedName<'a> {
    /// `X509Name` of x509-parser is not used here, because it silently ends at the first damaged
    /// part. A subject becomes a user name, and `CN=admin` with a damaged part after it must not
    /// become the user `CN=admin`.
    fn parts(self) -> Option<Vec<Vec<NameAttribute<'a>>>> {
        let attribute = |pair| match items(pair, Tag::Sequence)?[..] {
            [oid, value] => Some(NameAttribute { oid: oid.decode_as().ok()?, value }),
            _ => None,
        };
        let part = |part| items(part, Tag::Set)?.into_iter().map(attribute).collect();
        split(self.0)?.into_iter().map(part).collect()
    }

    /// Compares as Java does: case, spaces and the type of string are ignored.
    pub(super) fn matches(self, other: DistinguishedName<'_>) -> bool {
        self.0 == other.0 || self.canonical().is_some_and(|own| Some(own) == other.canonical())
    }

    fn canonical(self) -> Option<Vec<(ObjectIdentifier, String)>> {
        let canonical = |attribute: NameAttribute<'_>| {
            Some((attribute.oid, attribute.any_text()?.to_lowercase().replace(' ', "")))
        };
        self.parts()?.into_iter().flatten().map(canonical).collect()
    }
}

/// Shows the CN, or else the last attribute. A peer chooses the text, so it is shortened and
/// escaped.
impl fmt::Display for DistinguishedName<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const LONGEST_COMMON_NAME: usize = 64;
        let attributes = self.parts().unwrap_or_default().concat();
        let shown =
            attributes.iter().find(|attribute| attribute.oid == COMMON_NAME).or(attributes.last());
        let text = shown.and_then(NameAttribute::any_text).unwrap_or_default();
        write!(f, "`{}`", text[..text.floor_char_boundary(LONGEST_COMMON_NAME)].escape_debug())
    }
}

impl<'a> NameAttribute<'a> {
    /// Returns the value if it is a string in ASCII or UTF-8.
    pub fn text(&self) -> Option<&'a str> {
        let is_valid = match self.value.tag() {
            Tag::Utf8String => true,
            // Java does not enforce the alphabets of these types, and an ACL for `CN=svc_a` must
            // apply whichever of them the CA has chosen.
            Tag::PrintableString | Tag::Ia5String | Tag::TeletexString | Tag::GeneralString => {
                self.value.value().is_ascii()
            }
            _ => false,
        };

        str::from_utf8(self.value.value()).ok().filter(|_| is_valid)
    }

    /// Like [`text`](Self::text), and also for UTF-16.
    fn any_text(&self) -> Option<String> {
        match self.text() {
            Some(text) => Some(text.to_owned()),
            None => Some(self.value.decode_as::<BmpString>().ok()?.to_string()),
        }
    }
}
