//! Certificate chains and key stores, mostly from the files that the tests of `tls` have generated.

use anyhow::{Context, Result};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use rcgen::{
    BasicConstraints, CertificateParams, CidrSubnet, DnType, ExtendedKeyUsagePurpose, GeneralSubtree, IsCa, Issuer,
    KeyPair, KeyUsagePurpose, NameConstraints, PKCS_ECDSA_P256_SHA256,
};

use super::{Seeds, joined, selected};
use crate::kit::paths;

/// The labels of PEM blocks, in the order in which the target `key_store` numbers them.
const LABELS: [&str; 3] = ["CERTIFICATE", "PRIVATE KEY", "ENCRYPTED PRIVATE KEY"];
const CERTIFICATE: u8 = 0;
/// The length of the checksum at the end of a JKS or JCEKS file.
const JAVA_CHECKSUM: usize = 20;

fn test_file(name: &str) -> Result<Vec<u8>> {
    std::fs::read(paths::checkout()?.join("src/io/tls/testdata").join(name)).with_context(|| name.to_owned())
}

/// Returns the blocks of a PEM file, each after the number of its label.
fn blocks(name: &str) -> Result<Vec<Vec<u8>>> {
    let mut blocks = Vec::new();
    for block in String::from_utf8(test_file(name)?)?.split("-----BEGIN ").skip(1) {
        let [label, content, ..] = block.split("-----").collect::<Vec<_>>()[..] else { continue };
        let number = LABELS.iter().position(|known| *known == label).context("the label is unknown")?;
        blocks.push(selected(u8::try_from(number)?, &BASE64.decode(content.replace('\n', ""))?));
    }
    Ok(blocks)
}

pub fn chains() -> Result<Seeds> {
    let valid = ["any-usage", "critical-policies", "ed25519", "p384-sha512", "p521", "pss-key-sha384", "version1"];
    let forms = valid.map(|form| ("valid", form)).into_iter().chain([("rejected", "version1-issuer")]);
    let mut seeds = vec![
        ("valid-constrained-name".to_owned(), constrained_chain("node.example.org")?),
        ("valid-constrained-address".to_owned(), constrained_chain("10.0.0.1")?),
    ];
    for (verdict, form) in forms {
        let blocks = blocks(&format!("forms/{form}.pem"))?;
        let mut chain: Vec<&[u8]> = blocks.iter().filter_map(|block| block.strip_prefix(&[CERTIFICATE])).collect();
        // The root comes last in the file.
        chain.rotate_right(1);
        seeds.push((format!("{verdict}-{form}"), joined(&chain)));
    }
    Ok(seeds)
}

/// Returns a root, a leaf with this common name, and their intermediate CA, which has name constraints.
fn constrained_chain(common_name: &str) -> Result<Vec<u8>> {
    let named = |name: &str, is_ca| {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = is_ca;
        params
    };
    let root = named("root", IsCa::Ca(BasicConstraints::Unconstrained));
    let mut intermediate = named("intermediate", IsCa::Ca(BasicConstraints::Constrained(0)));
    let subnet = GeneralSubtree::IpAddress(CidrSubnet::from_v4_prefix([10, 0, 0, 0], 8));
    intermediate.name_constraints = Some(NameConstraints {
        permitted_subtrees: vec![GeneralSubtree::DnsName("example.org".to_owned()), subnet],
        excluded_subtrees: vec![GeneralSubtree::DnsName("admin.example.org".to_owned())],
    });
    intermediate.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let mut leaf = named(common_name, IsCa::ExplicitNoCa);
    leaf.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    leaf.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];

    let key = || KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256);
    let (root_key, intermediate_key) = (key()?, key()?);
    let chain = [
        root.self_signed(&root_key)?,
        leaf.signed_by(&key()?, &Issuer::from_params(&intermediate, &intermediate_key))?,
        intermediate.signed_by(&intermediate_key, &Issuer::from_params(&root, &root_key))?,
    ];
    Ok(joined(&chain.map(|certificate| certificate.der().to_vec())))
}

pub fn key_stores() -> Result<Seeds> {
    let mut seeds = Seeds::new();
    for (selector, file) in [(0, "broker.p12"), (0, "trust.p12"), (1, "forms/several.pkcs12"), (3, "forms/ed25519.pem")]
    {
        seeds.push((format!("valid-{}", file.trim_start_matches("forms/")), selected(selector, &test_file(file)?)));
    }
    for file in ["broker.jks", "trust.jks", "forms/several.jceks"] {
        let store = test_file(file)?;
        let content = &store[..store.len() - JAVA_CHECKSUM];
        seeds.push((format!("valid-{}", file.trim_start_matches("forms/")), selected(2, content)));
    }
    for form in ["p384-sha512", "p521", "pss-signature"] {
        seeds.push((format!("valid-{form}"), selected(4, &joined(&blocks(&format!("forms/{form}.pem"))?[..2]))));
    }
    let certificate = blocks("forms/version1.pem")?.swap_remove(1);
    for (number, key) in blocks("forms/encrypted-keys.txt")?.iter().enumerate() {
        seeds.push((format!("valid-encrypted-{number}"), selected(4, &joined(&[key, &certificate]))));
    }
    Ok(seeds)
}
