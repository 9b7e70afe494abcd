//! Changes of a running node's stores: which are taken, and what is reported.

use std::cell::Cell;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use config::{NodeConfig, Settings, preset};
use host::troubles::Trouble;
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

use super::connect;
use crate::{ClientTls, ListenerTls, ServerTls, SharedConfig};

const DAY: i64 = 86_400;
const KEYS: &str = "keys.pem";
const TRUST: &str = "trust.pem";
/// Makes the listener one that only clients use.
const FOR_CLIENTS: &[(&str, &str)] = &[("inter.broker.listener.name", "PLAIN")];
/// Makes the listener that of the controllers, of which the node is none.
const BROKER_ONLY: &[(&str, &str)] = &[
    ("process.roles", "broker"),
    ("listeners", "PLAIN://localhost:1"),
    ("inter.broker.listener.name", "PLAIN"),
    ("controller.listener.names", "TLS"),
    ("controller.quorum.voters", "99@localhost:2"),
    ("ssl.client.auth", "none"),
];

type Change = fn(&mut CertificateParams);
const USUAL: Change = |_| {};
const SERVER_ONLY: Change = |it| it.extended_key_usages = vec![ServerAuth];
const CLIENT_ONLY: Change = |it| it.extended_key_usages = vec![ClientAuth];
const EXPIRED: Change = |it| set_days(it, -9, -1);

fn set_days(params: &mut CertificateParams, from: i64, until: i64) {
    let since_1970 = |days| Duration::from_secs((host::clock::now().0 / 1_000 + days * DAY) as u64);
    params.not_before = rcgen::date_time_ymd(1970, 1, 1) + since_1970(from);
    params.not_after = rcgen::date_time_ymd(1970, 1, 1) + since_1970(until);
}

struct Authority {
    pem: String,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    fn new(name: &str, change: Change) -> Self {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        change(&mut params);
        Self { pem: params.self_signed(&key).unwrap().pem(), issuer: Issuer::new(params, key) }
    }

    /// Returns a key store.
    fn issue(&self, change: Change) -> String {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(["localhost".to_owned()]).unwrap();
        params.distinguished_name.push(DnType::CommonName, "node");
        change(&mut params);
        key.serialize_pem() + &params.signed_by(&key, &self.issuer).unwrap().pem()
    }
}

fn authorities() -> [Authority; 2] {
    ["old", "next"].map(|name| Authority::new(name, USUAL))
}

/// A node whose inter-broker listener has mutual TLS.
struct Node {
    dir: tempfile::TempDir,
    settings: Settings,
    config: SharedConfig,
    tls: ListenerTls,
    writes: Cell<u64>,
}

impl Node {
    fn new(keys: &str, trust: &str, more: &[(&str, &str)]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut settings = preset::single_node();
        for (store, file, text) in [("keystore", KEYS, keys), ("truststore", TRUST, trust)] {
            std::fs::write(dir.path().join(file), text).unwrap();
            settings.insert(format!("ssl.{store}.type"), "PEM".into());
            settings.insert(format!("ssl.{store}.location"), dir.path().join(file).display().to_string());
        }
        let usual = [
            ("listeners", "PLAIN://localhost:1,TLS://localhost:2,CONTROLLER://localhost:3"),
            ("listener.security.protocol.map", "PLAIN:PLAINTEXT,TLS:SSL,CONTROLLER:PLAINTEXT"),
            ("inter.broker.listener.name", "TLS"),
            ("ssl.client.auth", "required"),
            ("ssl.allow.san.changes", "true"),
        ];
        settings.extend(usual.iter().chain(more).map(|(key, value)| (key.to_string(), value.to_string())));
        let config = Arc::new(ArcSwap::from_pointee(NodeConfig::from_settings(settings.clone()).unwrap()));
        let tls = ListenerTls::of_node(&config).unwrap().remove(0);
        tls.reload();
        Self { dir, settings, config, tls, writes: Cell::new(0) }
    }

    /// Writes a file with a new modification time, however coarse the file system's clock is.
    fn write(&self, file: &str, text: &str) -> PathBuf {
        let path = self.dir.path().join(file);
        std::fs::write(&path, text).unwrap();
        self.writes.set(self.writes.get() + 1);
        let time = std::time::UNIX_EPOCH + Duration::from_secs(self.writes.get());
        std::fs::File::open(&path).unwrap().set_modified(time).unwrap();
        path
    }

    /// Replaces a store, and returns the refusal.
    fn replace(&self, file: &str, text: &str) -> Option<String> {
        self.write(file, text);
        self.tls.reload();
        self.tls.refusal()
    }

    /// Returns a configuration that names other files.
    fn proposal(&self, keys: &str, trust: &str) -> NodeConfig {
        let mut settings = self.settings.clone();
        for (store, text) in [("keystore", keys), ("truststore", trust)] {
            settings.insert(format!("ssl.{store}.location"), self.write(store, text).display().to_string());
        }
        NodeConfig::from_settings(settings).unwrap()
    }

    async fn reaches(&self, other: &Self) -> bool {
        let server = ServerTls::new(&other.config, "TLS").unwrap();
        let (accepted, connected) = connect(&server, &ClientTls::new(&self.config, "TLS").unwrap(), "localhost").await;
        accepted.is_ok() && connected.is_ok()
    }

    async fn works_with(&self, other: &Self) -> bool {
        self.reaches(other).await && other.reaches(self).await
    }

    fn troubles(&self) -> Vec<Trouble> {
        self.tls.examine().into_iter().map(|(kind, _)| kind).collect()
    }
}

#[tokio::test]
async fn a_certificate_that_peers_would_refuse_is_not_taken_in_any_way() {
    let [ca, next] = authorities();
    let peer = Node::new(&ca.issue(USUAL), &ca.pem, &[]);
    for (keys, reason) in [
        (ca.issue(SERVER_ONLY), "clientAuth"),
        (ca.issue(CLIENT_ONLY), "serverAuth"),
        (ca.issue(EXPIRED), "expired at"),
        (ca.issue(|it| set_days(it, 1, 90)), "not valid before"),
        (ca.issue(|it| it.subject_alt_names.clear()), "advertised address"),
        (next.issue(USUAL), "as a server"),
    ] {
        let node = Node::new(&ca.issue(USUAL), &ca.pem, &[]);
        let proposal = node.proposal(&keys, &ca.pem);
        let of_request = node.tls.validate(&proposal).unwrap_err().to_string();
        let of_file = node.replace(KEYS, &keys).unwrap();
        assert!(node.works_with(&peer).await, "{reason}");
        assert_eq!(node.replace(KEYS, &ca.issue(USUAL)), None);
        // A controller stores a config without asking the node.
        node.config.store(Arc::new(proposal));
        assert!(node.works_with(&peer).await, "{reason}");
        let started = Node::new(&keys, &ca.pem, &[]);
        assert!(!started.works_with(&peer).await, "{reason}");
        for message in [of_request, of_file, node.tls.refusal().unwrap(), started.tls.examine().remove(0).1] {
            assert!(message.contains(reason), "{reason}: {message}");
        }
    }
}

#[tokio::test]
async fn nodes_reach_each_other_at_each_step_of_a_rotation_of_the_ca() {
    let [ca, next] = authorities();
    let nodes = [0, 1].map(|_| Node::new(&ca.issue(USUAL), &ca.pem, &[]));
    for (file, text) in [(TRUST, ca.pem.clone() + &next.pem), (KEYS, next.issue(USUAL)), (TRUST, next.pem.clone())] {
        for node in &nodes {
            assert_eq!(node.replace(file, &text), None);
            assert!(nodes[0].works_with(&nodes[1]).await);
        }
    }
    assert!(!Node::new(&ca.issue(USUAL), &next.pem, &[]).reaches(&nodes[0]).await);
}

#[tokio::test]
async fn another_ca_is_taken_only_together_with_a_key_from_it() {
    let [ca, next] = authorities();
    let [by_file, by_config] = [0; 2].map(|_| Node::new(&ca.issue(USUAL), &ca.pem, &[]));
    let keys = next.issue(USUAL);
    assert!(by_file.replace(TRUST, &next.pem).is_some());
    assert!(by_file.works_with(&by_config).await);
    assert_eq!(by_file.replace(KEYS, &keys), None);

    let proposal = by_config.proposal(&keys, &next.pem);
    by_config.tls.validate(&proposal).unwrap();
    by_config.config.store(Arc::new(proposal));
    assert!(by_config.works_with(&by_file).await);
}

#[tokio::test]
async fn a_good_store_is_taken_while_the_other_is_refused() {
    let [ca, next] = authorities();
    let both = ca.pem.clone() + &next.pem;
    let node = Node::new(&ca.issue(USUAL), &both, &[]);
    let stranger = Node::new(&next.issue(USUAL), &both, &[]);
    assert!(node.replace(KEYS, &ca.issue(SERVER_ONLY)).is_some() && stranger.reaches(&node).await);
    assert!(node.replace(TRUST, &ca.pem).is_some() && !stranger.reaches(&node).await);

    let before = node.tls.expiry();
    node.write(TRUST, "");
    assert!(node.replace(KEYS, &ca.issue(|it| set_days(it, -1, 90))).is_some());
    assert!(node.tls.expiry() < before && node.reaches(&node).await);
}

#[test]
fn a_certificate_needs_to_suit_only_the_roles_that_it_has() {
    let [ca, public] = authorities();
    let for_clients = Node::new(&ca.issue(USUAL), &ca.pem, FOR_CLIENTS);
    assert!(for_clients.replace(KEYS, &public.issue(SERVER_ONLY)).unwrap().contains("without its chain"));
    assert_eq!(for_clients.replace(KEYS, &(public.issue(SERVER_ONLY) + &public.pem)), None);
    assert_eq!(for_clients.troubles(), []);
    for change in [EXPIRED, CLIENT_ONLY] {
        assert!(for_clients.replace(KEYS, &public.issue(change)).is_some());
    }
    let only_encrypted = Node::new(&ca.issue(USUAL), &ca.pem, &[("ssl.client.auth", "none")]);
    assert_eq!(only_encrypted.replace(KEYS, &ca.issue(SERVER_ONLY)), None);
}

#[tokio::test]
async fn a_broker_keeps_a_certificate_that_its_controllers_have_asked_for() {
    let [ca, _] = authorities();
    for client_auth in ["none", "required"] {
        let controller = Node::new(&ca.issue(USUAL), &ca.pem, &[("ssl.client.auth", client_auth)]);
        let broker = Node::new(&ca.issue(USUAL), &ca.pem, BROKER_ONLY);
        assert!(broker.reaches(&controller).await);
        assert_eq!(broker.replace(KEYS, &ca.issue(SERVER_ONLY)).is_some(), client_auth == "required");
        assert!(broker.reaches(&controller).await);
        assert_eq!(broker.replace(KEYS, &ca.issue(CLIENT_ONLY)), None);
    }
}

#[tokio::test]
async fn a_broker_keeps_the_trust_store_that_accepts_its_controllers() {
    let [ca, next] = authorities();
    let controller = Node::new(&ca.issue(USUAL), &ca.pem, &[("ssl.client.auth", "none")]);
    let broker = Node::new(&ca.issue(USUAL), &ca.pem, BROKER_ONLY);
    assert!(broker.replace(TRUST, &next.pem).unwrap().contains("would refuse the controllers"));
    assert!(broker.reaches(&controller).await);
    assert_eq!(broker.replace(KEYS, &next.issue(USUAL)), None);
}

#[tokio::test]
async fn nodes_that_trust_only_each_other_can_renew() {
    let [one, other] = authorities();
    let node = Node::new(&one.issue(USUAL), &other.pem, &[]);
    assert_eq!(node.troubles(), [Trouble::Handshake]);
    assert_eq!(node.replace(KEYS, &one.issue(USUAL)), None);
    assert!(node.replace(KEYS, &one.issue(SERVER_ONLY)).is_some());
    assert!(node.works_with(&Node::new(&other.issue(USUAL), &one.pem, &[])).await);
}

#[test]
fn the_expiry_of_a_certificate_or_its_ca_is_told_four_weeks_ahead() {
    let [ca, _] = authorities();
    let ending = Authority::new("ending", |it| set_days(it, -1, 10));
    let node = Node::new(&ca.issue(EXPIRED), &(ca.pem.clone() + &ending.pem), &[]);
    assert_eq!(node.troubles(), [Trouble::CertificateExpired]);
    for (keys, troubles) in [
        // This one serves clients at least.
        (ca.issue(SERVER_ONLY), vec![Trouble::Handshake]),
        (ca.issue(|it| set_days(it, -1, 27)), vec![Trouble::CertificateExpiring]),
        (ca.issue(|it| set_days(it, -1, 29)), vec![]),
        (ending.issue(USUAL), vec![Trouble::CertificateExpiring]),
    ] {
        assert_eq!(node.replace(KEYS, &keys), None);
        assert_eq!(node.troubles(), troubles);
    }
}

#[tokio::test(start_paused = true)]
async fn a_refused_change_is_tried_again_although_its_files_look_the_same() {
    let [ca, _] = authorities();
    let node = Node::new(&ca.issue(USUAL), &ca.pem, &[]);
    let is_retried_after = async |seconds| {
        node.tls.reload();
        let before = node.tls.generation();
        host::task::sleep(Duration::from_secs(seconds)).await;
        node.tls.reload();
        node.tls.generation() > before
    };
    assert!(!is_retried_after(60).await);
    std::fs::remove_file(node.dir.path().join(KEYS)).unwrap();
    assert!(is_retried_after(2).await);
    node.write(KEYS, &ca.issue(|it| set_days(it, 1, 90)));
    assert!(!is_retried_after(2).await && is_retried_after(10).await);
}
