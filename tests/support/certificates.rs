//! Certificates for the TLS servers that tests start themselves.

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};

use crate::support::TestDir;

/// Writes a new CA's certificate to `NAME-ca.pem`. Writes a certificate that it has issued for
/// `hosts` to `NAME.pem`, and its key to `NAME.key`. It is valid until the year `expiry`.
pub(crate) fn write(dir: &TestDir, name: &str, hosts: &[&str], expiry: i32) {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![rcgen::KeyUsagePurpose::KeyCertSign];
    params.distinguished_name.push(DnType::CommonName, format!("{name} CA"));
    let ca = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let hosts: Vec<String> = hosts.iter().map(ToString::to_string).collect();
    let (mut params, key) = (CertificateParams::new(hosts).unwrap(), KeyPair::generate().unwrap());
    params.not_after = rcgen::date_time_ymd(expiry, 1, 1);
    params.use_authority_key_identifier_extension = true;
    dir.write(&format!("{name}-ca.pem"), ca.pem());
    dir.write(&format!("{name}.pem"), params.signed_by(&key, &ca).unwrap().pem());
    dir.write(&format!("{name}.key"), key.serialize_pem());
}
