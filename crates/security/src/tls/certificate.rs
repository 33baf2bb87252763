//! [`CertificateFields`]: the few fields of an X.509 certificate (RFC 5280) that rustls does not show.
//!
//! rustls checks chains and signatures, and the crate `der` decodes. `x509-cert` would add a second version of `syn` to every build,
//! so only the tests use it, for comparison.

use der::asn1::{
    AnyRef, BmpString, GeneralizedTime, Ia5StringRef, ObjectIdentifier, PrintableStringRef, TeletexStringRef,
    UtcTime, Utf8StringRef,
};
use der::{Decode, Tag, TagNumber, Tagged};
use rustls::pki_types::UnixTime;

const COMMON_NAME: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.4.3");
const SUBJECT_ALT_NAME: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.17");
const BASIC_CONSTRAINTS: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.19");
const VERSION: Tag = Tag::ContextSpecific { constructed: true, number: TagNumber(0) };
const EXTENSIONS: Tag = Tag::ContextSpecific { constructed: true, number: TagNumber(3) };
const DNS_NAME: Tag = Tag::ContextSpecific { constructed: false, number: TagNumber(2) };

/// The fields of a certificate of any version. A method returns `None` if its field is damaged.
#[derive(Debug)]
pub struct CertificateFields<'a> {
    /// Whether it has X.509 version 1, which has no extensions.
    pub is_version_1: bool,
    /// Whether the issuer is the subject.
    pub is_self_issued: bool,
    validity: AnyRef<'a>,
    subject: AnyRef<'a>,
    extensions: Option<AnyRef<'a>>,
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
        let [signed, _algorithm, _signature] = sequence(certificate)?[..] else { return None };
        let fields = items(signed, Tag::Sequence)?;
        let (version, fields) = match &fields[..] {
            [version, rest @ ..] if version.tag() == VERSION => (u8::from_der(version.value()).ok()?, rest),
            all => (0, all),
        };
        let [_serial, _algorithm, issuer, validity, subject, _key, ref optional @ ..] = *fields else {
            return None;
        };
        let extensions = optional.iter().copied().find(|field| field.tag() == EXTENSIONS);
        Some(Self {
            is_version_1: version == 0,
            is_self_issued: issuer == subject,
            validity,
            subject,
            extensions,
        })
    }

    /// Returns notBefore and notAfter.
    pub fn validity(&self) -> Option<[UnixTime; 2]> {
        let time = |value: AnyRef<'_>| {
            let date = value.decode_as().map(|time: UtcTime| time.to_date_time());
            let date = date.or_else(|_| value.decode_as().map(|time: GeneralizedTime| time.to_date_time()));
            Some(UnixTime::since_unix_epoch(date.ok()?.unix_duration()))
        };
        let [not_before, not_after] = items(self.validity, Tag::Sequence)?[..] else { return None };
        Some([time(not_before)?, time(not_after)?])
    }

    /// Returns the parts of the subject in the order of their encoding. A part usually has one attribute.
    pub fn subject(&self) -> Option<Vec<Vec<NameAttribute<'a>>>> {
        let attribute = |pair| match items(pair, Tag::Sequence)?[..] {
            [oid, value] => Some(NameAttribute { oid: oid.decode_as().ok()?, value }),
            _ => None,
        };
        let part = |part| items(part, Tag::Set)?.into_iter().map(attribute).collect();
        items(self.subject, Tag::Sequence)?.into_iter().map(part).collect()
    }

    /// Returns the first CN of the subject, if it has one.
    pub fn common_name(&self) -> Option<String> {
        let name = self.subject()?.into_iter().flatten().find(|attribute| attribute.oid == COMMON_NAME)?;
        name.text().map(str::to_owned).or_else(|| Some(name.value.decode_as::<BmpString>().ok()?.to_string()))
    }

    /// Whether it has basicConstraints with `CA:TRUE`.
    pub fn is_ca(&self) -> Option<bool> {
        Some(self.extension(BASIC_CONSTRAINTS)?.first().is_some_and(|is_ca| is_ca.decode_as() == Ok(true)))
    }

    /// Whether it has a subjectAltName with a host name.
    pub fn has_dns_name(&self) -> Option<bool> {
        Some(self.extension(SUBJECT_ALT_NAME)?.iter().any(|name| name.tag() == DNS_NAME))
    }

    /// Returns the items of an extension that is a sequence, or no items if it is missing. A repeated extension counts as damaged.
    fn extension(&self, wanted: ObjectIdentifier) -> Option<Vec<AnyRef<'a>>> {
        let Some(extensions) = self.extensions else { return Some(Vec::new()) };
        let mut found = None;
        for extension in sequence(extensions.value())? {
            let [oid, .., value] = items(extension, Tag::Sequence)?[..] else { return None };
            if oid.decode_as() == Ok(wanted) && found.replace(sequence(value.value())?).is_some() {
                return None;
            }
        }
        Some(found.unwrap_or_default())
    }
}

impl<'a> NameAttribute<'a> {
    /// Returns the value if it is a string in ASCII or UTF-8.
    pub fn text(&self) -> Option<&'a str> {
        let is_valid = match self.value.tag() {
            Tag::Utf8String => self.value.decode_as::<Utf8StringRef<'_>>().is_ok(),
            Tag::PrintableString => self.value.decode_as::<PrintableStringRef<'_>>().is_ok(),
            Tag::Ia5String => self.value.decode_as::<Ia5StringRef<'_>>().is_ok(),
            Tag::TeletexString => self.value.decode_as::<TeletexStringRef<'_>>().is_ok(),
            _ => false,
        };
        str::from_utf8(self.value.value()).ok().filter(|_| is_valid)
    }
}

fn sequence(der: &[u8]) -> Option<Vec<AnyRef<'_>>> {
    Vec::from_der(der).ok()
}

/// Returns the items of a sequence or a set.
fn items(value: AnyRef<'_>, tag: Tag) -> Option<Vec<AnyRef<'_>>> {
    AnyRef::new(Tag::Sequence, value.value()).ok().filter(|_| value.tag() == tag)?.decode_as().ok()
}
