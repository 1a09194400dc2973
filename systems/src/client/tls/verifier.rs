//! Verifies a server's certificate. The usual rules have two exceptions: a self-signed certificate
//! that is itself trusted, and `insecure`.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::{self, CryptoProvider, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

#[derive(Debug)]
pub(super) struct Verifier {
    /// `None` if every server is accepted.
    standard: Option<Arc<WebPkiServerVerifier>>,
    /// The trusted certificates.
    pub(super) roots: Vec<CertificateDer<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    /// Returns `None` if servers are to be verified, but none of `roots` is valid.
    pub(super) fn new(
        mut roots: Vec<CertificateDer<'static>>,
        is_insecure: bool,
        provider: &Arc<CryptoProvider>,
    ) -> Option<Self> {
        let mut store = RootCertStore::empty();
        roots.retain(|root| store.add(root.clone()).is_ok());
        let builder = WebPkiServerVerifier::builder_with_provider(store.into(), provider.clone());
        let standard = if is_insecure { None } else { Some(builder.build().ok()?) };
        Some(Verifier { standard, roots, algorithms: provider.signature_verification_algorithms })
    }
}

/// Whether `error` rejects a server's certificate because it is marked as a CA's.
pub(super) fn is_authority(error: &CertificateError) -> bool {
    matches!(error, CertificateError::Other(it) if format!("{it:?}").contains("CaUsedAsEndEntity"))
}

/// Whether `error` rejects a certificate because it is of X.509 version 1.
pub(super) fn is_version_one(error: &CertificateError) -> bool {
    matches!(error, CertificateError::Other(it) if format!("{it:?}").contains("UnsupportedCertVersion"))
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(standard) = &self.standard else { return Ok(ServerCertVerified::assertion()) };
        match standard.verify_server_cert(certificate, intermediates, name, ocsp, now) {
            // `openssl req -x509` marks its certificates as a CA's. At this error, the period of
            // validity has been checked, and the name has not.
            Err(Error::InvalidCertificate(error)) if is_authority(&error) => {
                if !self.roots.iter().any(|root| **root == **certificate) {
                    return Err(CertificateError::UnknownIssuer.into());
                }
                verify_server_name(&ParsedCertificate::try_from(certificate)?, name)?;
                Ok(ServerCertVerified::assertion())
            }
            result => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.standard.as_ref().map_or(Ok(HandshakeSignatureValid::assertion()), |_| {
            crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms)
        })
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.standard.as_ref().map_or(Ok(HandshakeSignatureValid::assertion()), |_| {
            crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms)
        })
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair, date_time_ymd};

    use super::*;

    #[test]
    fn a_self_signed_certificate_must_be_trusted_current_and_for_the_name() {
        let provider = Arc::new(super::super::provider());
        for flags in 0..32 {
            let [is_ca, is_trusted, is_current, has_name, is_insecure] =
                [1, 2, 4, 8, 16].map(|bit| flags & bit != 0);
            let create = || {
                let name = if has_name { "db" } else { "other" };
                let mut params = CertificateParams::new([name.to_owned()]).unwrap();
                params.is_ca =
                    if is_ca { IsCa::Ca(BasicConstraints::Unconstrained) } else { IsCa::NoCa };
                params.not_after = date_time_ymd(if is_current { 4000 } else { 2000 }, 1, 1);
                params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().clone()
            };
            let (certificate, name) = (create(), "db".try_into().unwrap());
            let root = if is_trusted { certificate.clone() } else { create() };
            let verifier = Verifier::new(vec![root], is_insecure, &provider).unwrap();
            let result =
                verifier.verify_server_cert(&certificate, &[], &name, &[], UnixTime::now());
            let expected = is_insecure || is_trusted && is_current && has_name;
            assert_eq!(result.is_ok(), expected, "{flags:05b}: {result:?}");
        }
    }
}
