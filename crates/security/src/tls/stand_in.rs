//! [`StandIn`]: lets webpki check a peer's certificate of X.509 version 1, or with `CA:TRUE`
//! (behaviour security_58).
//!
//! Java accepts both. webpki refuses them before it looks at their chain, and has no option for
//! that.

use der::asn1::{AnyRef, ObjectIdentifier};
use der::{Decode, Encode, Tag, TagNumber};
use rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm,
};

use super::asn1::{items, join, sequence};
use super::certificate::CertificateFields;

const BASIC_CONSTRAINTS: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.19");
const VERSION: Tag = Tag::ContextSpecific { constructed: true, number: TagNumber(0) };
const EXTENSIONS: Tag = Tag::ContextSpecific { constructed: true, number: TagNumber(3) };
/// The content of the field `version` in X.509 version 3.
const VERSION_3: &[u8] = b"\x02\x01\x02";

/// A copy of a certificate with version 3 and without `CA:TRUE`. All other fields are the same, so
/// webpki makes all of its checks.
///
/// The CA has signed the original and not the copy. So the signature is checked against the bytes
/// of the original.
#[derive(Debug)]
pub(super) struct StandIn {
    pub(super) certificate: CertificateDer<'static>,
    signed_part: Vec<u8>,
    original_signed_part: Vec<u8>,
}

impl StandIn {
    /// Returns `None` if the certificate needs no stand-in, or is damaged.
    pub(super) fn of(certificate: &[u8]) -> Option<Self> {
        let parsed = CertificateFields::parse(certificate)?;
        let [original, algorithm, signature] = sequence(certificate)?[..] else { return None };

        let mut fields = items(original, Tag::Sequence)?;
        let extensions;
        if parsed.is_version_1 {
            // A valid certificate of version 1 has six fields, and ends with the key. Refuse more,
            // or appended extensions would take effect when the version becomes 3.
            if fields.len() != 6 {
                return None;
            }
            fields.insert(0, AnyRef::new(VERSION, VERSION_3).ok()?);
        } else if parsed.is_ca()? {
            let mut others = sequence(fields.pop()?.value())?;
            others.retain(|extension| {
                items(*extension, Tag::Sequence).and_then(|parts| parts.first()?.decode_as().ok())
                    != Some(BASIC_CONSTRAINTS)
            });
            extensions = join(&others)?;
            fields.push(AnyRef::new(EXTENSIONS, &extensions).ok()?);
        } else {
            return None;
        }

        let signed_part = join(&fields)?;
        let certificate =
            join(&[AnyRef::from_der(&signed_part).ok()?, algorithm, signature])?.into();
        Some(Self { certificate, signed_part, original_signed_part: original.to_der().ok()? })
    }

    /// Returns the algorithm with which webpki can check the chain of this stand-in.
    pub(super) fn adapt(
        &self,
        algorithm: &'static dyn SignatureVerificationAlgorithm,
    ) -> impl SignatureVerificationAlgorithm {
        StandInAlgorithm { stand_in: self, algorithm }
    }
}

#[derive(Debug)]
struct StandInAlgorithm<'a> {
    stand_in: &'a StandIn,
    algorithm: &'static dyn SignatureVerificationAlgorithm,
}

impl SignatureVerificationAlgorithm for StandInAlgorithm<'_> {
    fn verify_signature(
        &self,
        key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        // A peer gains nothing if it sends the stand-in as an intermediate CA: it has no `CA:TRUE`.
        let StandIn { signed_part, original_signed_part, .. } = self.stand_in;
        let message = if message == signed_part { original_signed_part } else { message };
        self.algorithm.verify_signature(key, message, signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.signature_alg_id()
    }
}
