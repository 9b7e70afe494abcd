//! The throw-away CA of `ottla run --tls`, and the certificate that all nodes present.

use std::fs::File;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
};

/// Returns the path of the CA's certificate.
pub(super) fn authority(directory: &Path) -> String {
    directory.join("ca.pem").display().to_string()
}

/// Returns the path of the nodes' key and certificate.
pub(super) fn key_store(directory: &Path) -> String {
    directory.join("node.pem").display().to_string()
}

/// Writes both files. The CA's key is not stored, so it signs nothing else.
pub(super) fn write(directory: &Path) -> anyhow::Result<()> {
    let (ca_key, node_key) = (KeyPair::generate()?, KeyPair::generate()?);
    let mut ca = CertificateParams::default();
    ca.distinguished_name.push(DnType::CommonName, "ottla run");
    ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    ca.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    std::fs::write(authority(directory), ca.self_signed(&ca_key)?.pem())?;

    let mut node = CertificateParams::new(["127.0.0.1".to_owned(), "localhost".to_owned()])?;
    node.distinguished_name.push(DnType::CommonName, "127.0.0.1");
    node.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    // OpenSSL's strict mode requires it.
    node.use_authority_key_identifier_extension = true;
    let certificate = node.signed_by(&node_key, &Issuer::new(ca, ca_key))?;
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(key_store(directory))?;
    Ok(write!(file, "{}{}", node_key.serialize_pem(), certificate.pem())?)
}
