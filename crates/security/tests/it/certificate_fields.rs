//! The fields of certificates. `x509-cert` is a second parser, for comparison.

use milena_security::tls::{CertificateFields, Pem};
use x509_cert::der::Decode;
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{BasicConstraints, SubjectAltName};
use x509_cert::{Certificate, Version};

use crate::read;

fn test_certificates() -> Vec<rustls::pki_types::CertificateDer<'static>> {
    let names =
        ["ca", "cn-only", "forged", "intermediate", "leaf", "not-a-ca", "self-signed", "version-1"];
    Pem::parse(names.map(|name| read(&format!("{name}.pem"))).concat().as_bytes())
        .unwrap()
        .certificates
}

#[test]
fn fields_are_those_of_x509_cert() {
    for der in test_certificates().into_iter().chain(rustls_native_certs::load_native_certs().certs)
    {
        // The system can have a root that x509-cert refuses.
        let Ok(certificate) = Certificate::from_der(&der) else { continue };
        let ours = CertificateFields::parse(&der).unwrap();
        let theirs = certificate.tbs_certificate();
        assert_eq!(ours.is_version_1, theirs.version() == Version::V1);
        assert_eq!(ours.is_self_issued, theirs.subject() == theirs.issuer());
        assert_eq!(
            ours.validity().unwrap().map(|time| time.as_secs()),
            [theirs.validity().not_before, theirs.validity().not_after]
                .map(|time| time.to_unix_duration().as_secs())
        );
        let attributes =
            ours.subject().unwrap().concat().into_iter().map(|part| (part.oid, part.value));
        assert!(attributes.eq(theirs.subject().iter().map(|part| (part.oid, part.value.to_ref()))));
        let common_name = theirs.subject().common_name().unwrap();
        assert_eq!(ours.common_name(), common_name.map(|name| name.value().into_owned()));
        let constraints = theirs.get_extension::<BasicConstraints>().unwrap();
        assert_eq!(ours.is_ca(), Some(constraints.is_some_and(|(_, constraints)| constraints.ca)));
        let names = theirs
            .get_extension::<SubjectAltName>()
            .unwrap()
            .map(|(_, names)| names.0)
            .unwrap_or_default();
        assert_eq!(
            ours.has_dns_name(),
            Some(names.iter().any(|name| matches!(name, GeneralName::DnsName(_))))
        );
    }
}

#[test]
fn damaged_certificate_causes_no_panic_and_loses_no_part_of_its_subject() {
    let odd = Pem::parse(read("unusual/odd-fields.pem").as_bytes()).unwrap().certificates;
    for der in test_certificates().into_iter().chain(odd) {
        let count_attributes =
            |fields: &CertificateFields<'_>| Some(fields.subject()?.concat().len());
        let attributes = count_attributes(&CertificateFields::parse(&der).unwrap());
        for index in 0..der.len() {
            assert!(CertificateFields::parse(&der[..index]).is_none(), "the first {index} bytes");
            for bit in 0..8 {
                let mut damaged = der.to_vec();
                damaged[index] ^= 1 << bit;
                let Some(fields) = CertificateFields::parse(&damaged) else { continue };
                drop((
                    fields.validity(),
                    fields.common_name(),
                    fields.is_ca(),
                    fields.has_dns_name(),
                ));
                let found = count_attributes(&fields);
                assert!(found.is_none() || found == attributes, "byte {index}, bit {bit}");
            }
        }
    }
}
