//! Certificate paths that Java accepts or rejects, presented by a client and by a server.

use p12_keystore::{KeyStore, KeyStoreEntry, PrivateKey, PrivateKeyChain};
use rcgen::KeyUsagePurpose::{DigitalSignature, KeyCertSign, KeyEncipherment};
use rcgen::{
    BasicConstraints, CertificateParams, CidrSubnet, CustomExtension, DnType, GeneralSubtree, IsCa, Issuer, KeyPair,
    NameConstraints,
};

use super::*;

/// A certificate with its key.
struct Party {
    issuer: Issuer<'static, KeyPair>,
    certificate: rcgen::Certificate,
    /// The certificate and its issuers, as PEM text.
    chain: String,
}

/// Creates a certificate with a common name. It is self-signed if there is no `issuer`.
fn party(name: &str, issuer: Option<&Party>, change: impl FnOnce(&mut CertificateParams)) -> Party {
    let (key, mut params) = (KeyPair::generate().unwrap(), CertificateParams::default());
    params.distinguished_name.push(DnType::CommonName, name);
    change(&mut params);
    let certificate = match issuer {
        Some(issuer) => params.signed_by(&key, &issuer.issuer).unwrap(),
        None => params.self_signed(&key).unwrap(),
    };
    let chain = certificate.pem() + issuer.map_or("", |issuer| &issuer.chain);
    Party { issuer: Issuer::new(params, key), certificate, chain }
}

fn ca(name: &str, issuer: Option<&Party>, change: impl FnOnce(&mut CertificateParams)) -> Party {
    party(name, issuer, |params| {
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        change(params);
    })
}

fn leaf(name: &str, issuer: &Party) -> Party {
    party(name, Some(issuer), |_| {})
}

/// Returns whether a node that trusts only `trusted` accepts `peer` as a client, and as a server.
async fn accepted(trusted: &Party, peer: &Party) -> [bool; 2] {
    let certificate = trusted.certificate.pem();
    accepted_with(&[("ssl.truststore.type", "PEM"), ("ssl.truststore.certificates", &certificate)], peer).await
}

async fn accepted_with(trust: &[(&str, &str)], peer: &Party) -> [bool; 2] {
    let own = party("node", None, |_| {});
    let config = |party: &Party, trust: &[(&str, &str)]| {
        let key = party.issuer.key().serialize_pem();
        let common = [
            ("ssl.keystore.type", "PEM"),
            ("ssl.keystore.key", &key),
            ("ssl.keystore.certificate.chain", &party.chain),
            ("ssl.client.auth", "required"),
            ("ssl.endpoint.identification.algorithm", ""),
        ];
        config(&[&common, trust].concat())
    };
    let node = config(&own, trust);
    let peer = config(peer, &[("ssl.truststore.type", "PEM"), ("ssl.truststore.certificates", &own.chain)]);
    let handshake = async |server, client| {
        connect(&ServerTls::new(server, "TLS").unwrap(), &ClientTls::new(client, "TLS").unwrap(), "localhost").await
    };
    [handshake(&node, &peer).await.0.is_ok(), handshake(&peer, &node).await.1.is_ok()]
}

#[tokio::test]
async fn a_trusted_certificate_vouches_for_others_only_if_it_is_a_ca() {
    let elsewhere = ca("elsewhere", None, |_| {});
    for (name, trusted, may_issue) in [
        ("no basic constraints", party("bob", None, |_| {}), false),
        ("CA:FALSE", party("carol", Some(&elsewhere), |it| it.is_ca = IsCa::ExplicitNoCa), false),
        ("a CA without keyCertSign", ca("ca", None, |it| it.key_usages = vec![DigitalSignature]), false),
        ("a CA with keyCertSign", ca("ca", None, |it| it.key_usages = vec![KeyCertSign]), true),
        ("an intermediate CA", ca("ca", Some(&elsewhere), |_| {}), true),
    ] {
        assert_eq!(accepted(&trusted, &trusted).await, [true; 2], "{name}");
        assert_eq!(accepted(&trusted, &leaf("admin", &trusted)).await, [may_issue; 2], "{name}");
    }
}

#[tokio::test]
async fn an_intermediate_ca_must_be_allowed_to_sign() {
    let root = ca("root", None, |_| {});
    // `requireExplicitPolicy` is 0, and no certificate has a policy.
    let policy = CustomExtension::from_oid_content(&[2, 5, 29, 36], vec![0x30, 3, 0x80, 1, 0]);
    for (name, issuer, is_accepted) in [
        ("keyCertSign", ca("ca", Some(&root), |it| it.key_usages = vec![KeyCertSign]), true),
        ("no keyCertSign", ca("ca", Some(&root), |it| it.key_usages = vec![DigitalSignature]), false),
        ("no CA", leaf("ca", &root), false),
        ("policy constraints", ca("ca", Some(&root), |it| it.custom_extensions = vec![policy]), false),
    ] {
        assert_eq!(accepted(&root, &leaf("admin", &issuer)).await, [is_accepted; 2], "{name}");
    }
}

#[tokio::test]
async fn a_certificate_is_accepted_only_for_its_purposes() {
    let root = ca("root", None, |_| {});
    let with_usage = |usage| party("peer", Some(&root), |it| it.key_usages = vec![usage]);
    assert_eq!(accepted(&root, &with_usage(DigitalSignature)).await, [true; 2]);
    assert_eq!(accepted(&root, &with_usage(KeyEncipherment)).await, [false; 2]);
    for (bit_string, expected) in [([3, 2, 7, 0x80], [true, false]), ([3, 2, 6, 0x40], [false, true])] {
        let netscape_type = CustomExtension::from_oid_content(&[2, 16, 840, 1, 113_730, 1, 1], bit_string.to_vec());
        let peer = party("peer", Some(&root), |it| it.custom_extensions = vec![netscape_type]);
        assert_eq!(accepted(&root, &peer).await, expected);
    }
}

#[tokio::test]
async fn an_extended_key_usage_restricts_a_certificate_and_those_below_it() {
    use rcgen::ExtendedKeyUsagePurpose::{Any, ClientAuth, CodeSigning, ServerAuth};
    let root = ca("root", None, |_| {});
    for (usage, expected) in
        [(ClientAuth, [true, false]), (ServerAuth, [false, true]), (CodeSigning, [false; 2]), (Any, [true; 2])]
    {
        let restricted = ca("ca", Some(&root), |it| it.extended_key_usages = vec![usage.clone()]);
        assert_eq!(accepted(&root, &restricted).await, expected, "{usage:?}");
        assert_eq!(accepted(&root, &leaf("peer", &restricted)).await, expected, "{usage:?}");
    }
}

#[tokio::test]
async fn rustls_still_checks_what_is_left_to_it() {
    let root = ca("root", None, |_| {});
    let last_ca = ca("last", Some(&root), |it| it.is_ca = IsCa::Ca(BasicConstraints::Constrained(0)));
    let marked = ca("marked", Some(&last_ca), |_| {});
    assert_eq!(accepted(&root, &marked).await, [true; 2]);
    let mut unknown = CustomExtension::from_oid_content(&[1, 2, 3, 4], vec![5, 0]);
    unknown.set_criticality(true);
    let second_usage = CustomExtension::from_oid_content(&[2, 5, 29, 37], vec![0x30, 0]);
    let constraints = Some(NameConstraints {
        permitted_subtrees: vec![GeneralSubtree::DnsName("team.test".into())],
        excluded_subtrees: Vec::new(),
    });
    let team = ca("team", Some(&root), |it| it.name_constraints = constraints);
    let names = vec![rcgen::SanType::DnsName("other.test".try_into().unwrap())];
    let outsider = party("peer", Some(&team), |it| it.subject_alt_names = names);
    assert_eq!(accepted(&team, &outsider).await, [false; 2]);
    let twice = party("peer", Some(&root), |it| {
        (it.extended_key_usages, it.custom_extensions) =
            (vec![rcgen::ExtendedKeyUsagePurpose::Any], vec![second_usage]);
    });
    for (name, peer) in [
        ("a path that is too long", leaf("admin", &marked)),
        ("an unknown critical extension", party("peer", Some(&root), |it| it.custom_extensions = vec![unknown])),
        ("an extension that is repeated", twice),
        ("a name outside the constraints", outsider),
        ("an expired CA", leaf("peer", &ca("ca", Some(&root), |it| it.not_after = rcgen::date_time_ymd(2000, 1, 1)))),
        ("a CA with the root's name", leaf("peer", &ca("root", None, |_| {}))),
    ] {
        assert_eq!(accepted(&root, &peer).await, [false; 2], "{name}");
    }
}

#[tokio::test]
async fn the_name_constraints_of_an_intermediate_ca_apply_to_the_subject() {
    let root = ca("root", None, |_| {});
    let constraints = NameConstraints {
        permitted_subtrees: vec![
            GeneralSubtree::DnsName("team.test".into()),
            GeneralSubtree::IpAddress(CidrSubnet::from_v4_prefix([10, 0, 0, 0], 8)),
            GeneralSubtree::Rfc822Name("team.test".into()),
        ],
        excluded_subtrees: vec![GeneralSubtree::DnsName("secret.team.test".into())],
    };
    let team = ca("team", Some(&root), |it| it.name_constraints = Some(constraints));
    for (name, is_accepted) in [
        ("App.Team.test", true),
        ("team.test", true),
        ("10.1.2.3", true),
        ("not a host name", true),
        ("admin", false),
        ("otherteam.test", false),
        ("a.secret.team.test", false),
        ("11.1.2.3", false),
    ] {
        assert_eq!(accepted(&root, &leaf(name, &team)).await, [is_accepted; 2], "{name}");
    }
    let email = DnType::CustomDnType(vec![1, 2, 840, 113_549, 1, 9, 1]);
    let with_email = party("team.test", Some(&team), |it| it.distinguished_name.push(email, "a@other.test"));
    assert_eq!(accepted(&root, &with_email).await, [false; 2]);
    // With a DNS name, the common name is not a host name.
    let names = vec![rcgen::SanType::DnsName("a.team.test".try_into().unwrap())];
    assert_eq!(accepted(&root, &party("alice", Some(&team), |it| it.subject_alt_names = names)).await, [true; 2]);
    // Java reads no constraints from the trust store.
    assert_eq!(accepted(&team, &leaf("admin", &team)).await, [true; 2]);
}

#[tokio::test]
async fn a_key_store_as_a_trust_store_does_not_trust_the_issuers_of_its_key() {
    let root = ca("root", None, |_| {});
    let own = leaf("own", &root);
    let chain = [&own, &root].map(|it| p12_keystore::Certificate::from_der(it.certificate.der()).unwrap());
    let key = PrivateKey::from_der(&own.issuer.key().serialize_der()).unwrap();
    let mut store = KeyStore::new();
    store.add_entry("own", KeyStoreEntry::PrivateKeyChain(PrivateKeyChain::new(b"1".to_vec(), key, chain)));
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, store.writer("changeit").encryption_iterations(1).mac_iterations(1).write().unwrap())
        .unwrap();
    let trust = [("ssl.truststore.location", file.path().to_str().unwrap()), TRUST[1]];
    assert_eq!(accepted_with(&trust, &own).await, [true; 2]);
    assert_eq!(accepted_with(&trust, &leaf("admin", &root)).await, [false; 2]);
}

#[tokio::test]
async fn a_ca_may_have_a_long_serial_number() {
    let root = ca("root", None, |params| params.serial_number = Some(vec![0x11; 32].into()));
    assert_eq!(accepted(&root, &leaf("alice", &root)).await, [true; 2]);
}

#[tokio::test]
async fn a_demand_that_is_not_checked_rejects_a_certificate() {
    let root = ca("root", None, |_| {});
    let policy = vec![0x30, 6, 0x30, 4, 6, 2, 0x2a, 3];
    let qualified = vec![0x30, 17, 0x30, 15, 6, 2, 0x2a, 3, 0x30, 9, 0x30, 7, 6, 2, 0x2a, 4, 0x16, 1, b'a'];
    let crls = vec![0x30, 11, 0x30, 9, 0xa0, 7, 0xa0, 5, 0x86, 3, b'a', b':', b'b'];
    for (id, content, is_critical, is_accepted) in [
        (&[2, 5, 29, 32][..], policy, true, true),
        (&[2, 5, 29, 32][..], qualified.clone(), false, true),
        (&[2, 5, 29, 32][..], qualified, true, false),
        (&[2, 5, 29, 31][..], crls.clone(), false, true),
        (&[2, 5, 29, 31][..], crls, true, false),
        (&[2, 5, 29, 36][..], vec![0x30, 3, 0x80, 1, 0], false, false),
        (&[2, 16, 840, 1, 113_730, 1, 1][..], vec![3, 2, 6, 0xc0], true, false),
    ] {
        let mut extension = CustomExtension::from_oid_content(id, content);
        extension.set_criticality(is_critical);
        let peer = party("peer", Some(&root), |it| it.custom_extensions = vec![extension.clone()]);
        let issuer = ca("ca", Some(&root), |it| it.custom_extensions = vec![extension]);
        for peer in [peer, leaf("peer", &issuer)] {
            assert_eq!(accepted(&root, &peer).await, [is_accepted; 2], "{id:?}, critical: {is_critical}");
        }
    }
}

#[tokio::test]
async fn a_peer_needs_a_name_and_a_chain_of_at_most_ten() {
    let root = ca("root", None, |_| {});
    let nameless = party("", Some(&root), |it| it.distinguished_name = rcgen::DistinguishedName::new());
    assert_eq!(accepted(&root, &nameless).await, [false; 2]);
    let mut peer = leaf("peer", &root);
    peer.chain.push_str(&root.chain.repeat(8));
    assert_eq!(accepted(&root, &peer).await, [true; 2]);
    peer.chain.push_str(&root.chain);
    assert_eq!(accepted(&root, &peer).await, [false; 2]);
}

#[tokio::test]
async fn issuers_for_which_no_trusted_key_vouches_are_not_searched() {
    let root = ca("root", None, |_| {});
    let issuer = ca("loop", Some(&root), |_| {});
    let strangers: String = (0..8).map(|_| ca("loop", None, |_| {}).chain).collect();
    let mut peer = leaf("peer", &issuer);
    peer.chain = peer.certificate.pem() + &strangers;
    assert_eq!(accepted(&root, &peer).await, [false; 2]);
    // A search through the orders of the strangers would give up before it came to the real issuer.
    peer.chain += &issuer.certificate.pem();
    assert_eq!(accepted(&root, &peer).await, [true; 2]);
}

#[tokio::test]
async fn only_five_issuers_may_share_a_name() {
    let root = ca("root", None, |_| {});
    let mut issuer = ca("loop", Some(&root), |_| {});
    for count in 2..=6 {
        issuer = ca("loop", Some(&issuer), |_| {});
        assert_eq!(accepted(&root, &leaf("peer", &issuer)).await, [count <= 5; 2], "{count}");
    }
}
