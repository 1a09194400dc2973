//! A throwaway certificate authority. Its key exists only in memory.

use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::KeyUsagePurpose::{CrlSign, DigitalSignature, KeyCertSign};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};

/// The first and last year in which certificates are valid. No clock fault leaves this period.
const VALIDITY: [i32; 2] = [1971, 4096];

pub(crate) struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    pub(crate) fn new() -> Result<Self, String> {
        let create = || {
            let mut params = parameters("Rashomon test CA", Vec::new())?;
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            params.key_usages = vec![DigitalSignature, KeyCertSign, CrlSign];
            CertifiedIssuer::self_signed(params, KeyPair::generate()?)
        };
        create().map(Authority).map_err(|error| format!("cannot create a CA: {error}"))
    }

    /// Returns the authority's certificate, in PEM format.
    pub(crate) fn certificate(&self) -> Vec<u8> {
        self.0.pem().into()
    }

    /// Returns a certificate and its key, in PEM format, for a server or client that has the host
    /// names and IP addresses `names`.
    pub(crate) fn issue(&self, subject: &str, names: Vec<String>) -> Result<[Vec<u8>; 2], String> {
        let create = || {
            let (mut params, key) = (parameters(subject, names)?, KeyPair::generate()?);
            params.is_ca = IsCa::ExplicitNoCa;
            params.key_usages = vec![DigitalSignature];
            params.extended_key_usages = vec![ServerAuth, ClientAuth];
            params.use_authority_key_identifier_extension = true;
            Ok([params.signed_by(&key, &self.0)?.pem().into(), key.serialize_pem().into()])
        };
        create().map_err(|error: rcgen::Error| {
            format!("cannot issue a certificate for {subject}: {error}")
        })
    }
}

fn parameters(subject: &str, names: Vec<String>) -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name.push(DnType::CommonName, subject);
    [params.not_before, params.not_after] = VALIDITY.map(|year| rcgen::date_time_ymd(year, 1, 1));
    Ok(params)
}
