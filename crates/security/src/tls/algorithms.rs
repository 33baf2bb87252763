//! [`Algorithms`]: the signatures that a provider can check.

use rustls::SignatureScheme;
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{AlgorithmIdentifier, SignatureVerificationAlgorithm};

pub(super) type Algorithm = &'static dyn SignatureVerificationAlgorithm;

/// A [`WebPkiSupportedAlgorithms`] that can grow.
pub(super) struct Algorithms {
    /// For the signatures of certificates.
    pub(super) all: Vec<Algorithm>,
    /// For the signatures of handshakes, the preferred scheme first.
    schemes: Vec<(SignatureScheme, &'static [Algorithm])>,
}

impl Algorithms {
    pub(super) fn of(provider: WebPkiSupportedAlgorithms) -> Self {
        Self { all: provider.all.to_vec(), schemes: provider.mapping.to_vec() }
    }

    /// Leaks the lists, because rustls needs static references. The provider is built only once.
    pub(super) fn leak(self) -> WebPkiSupportedAlgorithms {
        WebPkiSupportedAlgorithms { all: self.all.leak(), mapping: self.schemes.leak() }
    }

    pub(super) fn find(
        &self,
        key: AlgorithmIdentifier,
        signature: AlgorithmIdentifier,
    ) -> Option<Algorithm> {
        self.all
            .iter()
            .copied()
            .find(|known| known.public_key_alg_id() == key && known.signature_alg_id() == signature)
    }

    /// Adds a scheme as the last choice, unless the provider has it.
    pub(super) fn add_scheme(&mut self, scheme: SignatureScheme, algorithms: Vec<Algorithm>) {
        if self.schemes.iter().all(|(known, _)| *known != scheme) {
            self.schemes.push((scheme, algorithms.leak()));
        }
    }
}
