//! A node with a plaintext listener and a TLS listener. The TLS listener requires a SASL login or a client
//! certificate.

use std::path::{Path, PathBuf};

use anyhow::Result;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose};

use super::broker::Node;
use super::{Layout, port};

/// The SCRAM credential of the user `alice`.
const USER: &str = "SCRAM-SHA-512=[name=alice,password=secret]";
const MODULES: &str = "org.apache.kafka.common.security";

/// How clients are authenticated on the secure listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Login {
    /// SASL (PLAIN or SCRAM-SHA-512), as user `alice` with password `secret`.
    Password,
    /// Mutual TLS: the client presents a certificate.
    Certificate,
}

/// A node with a secure listener in addition to the plaintext one, and the folder of its certificates.
#[derive(Debug)]
pub struct SecureNode {
    pub node: Node,
    /// The address of the secure listener.
    pub address: String,
    pub certificates: PathBuf,
}

impl SecureNode {
    /// Writes the configuration and the certificates.
    ///
    /// # Errors
    /// The directory cannot be written, or no port is free.
    pub fn new(dir: &Path, layout: Layout, login: Login) -> Result<Self> {
        let certificates = dir.join("certificates");
        std::fs::create_dir_all(&certificates)?;
        let authority = Authority::new(&certificates)?;
        authority.issue("server")?;
        authority.issue("client")?;
        let port = port::free()?;
        let protocol = if login == Login::Password { "SASL_SSL" } else { "SSL" };
        let file = |name: &str| certificates.join(name).display().to_string();
        let plain = format!("{MODULES}.plain.PlainLoginModule required user_alice=\"secret\";");
        let mut layout = layout
            .with_listener("SECURE", protocol, port)
            .with("listener.name.secure.ssl.keystore.type", "PEM")
            .with("listener.name.secure.ssl.keystore.location", &file("server-all.pem"))
            .with("listener.name.secure.ssl.truststore.type", "PEM")
            .with("listener.name.secure.ssl.truststore.location", &file("ca.pem"))
            .with("listener.name.secure.ssl.client.auth", if login == Login::Certificate { "required" } else { "none" })
            .with("listener.name.secure.sasl.enabled.mechanisms", "SCRAM-SHA-512,PLAIN")
            .with("listener.name.secure.plain.sasl.jaas.config", &plain)
            .with(
                "listener.name.secure.scram-sha-512.sasl.jaas.config",
                &format!("{MODULES}.scram.ScramLoginModule required;"),
            );
        layout.users.push(USER.to_owned());
        let node = Node::new(&dir.join("broker"), layout)?;
        Ok(Self { node, address: format!("localhost:{port}"), certificates })
    }

    /// Returns the options with which kcat logs in. They select PLAIN, because Debian's kcat fails with SCRAM, even
    /// against Apache Kafka.
    pub fn kcat_options(&self) -> Vec<String> {
        let ca_option = format!("ssl.ca.location={}", self.certificates.join("ca.pem").display());
        let options = ["security.protocol=SASL_SSL", &ca_option, "sasl.mechanism=PLAIN", "sasl.username=alice"];
        let options = options.into_iter().chain(["sasl.password=secret"]);
        options.flat_map(|option| ["-X".to_owned(), option.to_owned()]).collect()
    }
}

/// The name of the inter-broker listener that [`between_nodes`] configures.
pub const BETWEEN_NODES: &str = "NODES";

/// Returns the properties for SASL_SSL between nodes, with frequent re-authentication. Creates the nodes' certificate
/// in `folder`.
///
/// # Errors
/// A file cannot be written.
pub fn between_nodes(folder: &Path) -> Result<Vec<(&'static str, String)>> {
    std::fs::create_dir_all(folder)?;
    Authority::new(folder)?.issue("node")?;
    let file = |name: &str| folder.join(name).display().to_string();
    let login = format!(
        "{MODULES}.plain.PlainLoginModule required username=\"node\" password=\"secret\" user_node=\"secret\";"
    );
    Ok(vec![
        ("listener.security.protocol.map", format!("PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_SSL,{BETWEEN_NODES}:SASL_SSL")),
        ("inter.broker.listener.name", BETWEEN_NODES.to_owned()),
        ("ssl.keystore.type", "PEM".to_owned()),
        ("ssl.keystore.location", file("node-all.pem")),
        ("ssl.truststore.type", "PEM".to_owned()),
        ("ssl.truststore.location", file("ca.pem")),
        ("sasl.enabled.mechanisms", "PLAIN".to_owned()),
        ("sasl.mechanism.inter.broker.protocol", "PLAIN".to_owned()),
        ("sasl.mechanism.controller.protocol", "PLAIN".to_owned()),
        ("listener.name.nodes.plain.sasl.jaas.config", login.clone()),
        ("listener.name.controller.plain.sasl.jaas.config", login),
        ("connections.max.reauth.ms", "3000".to_owned()),
    ])
}

/// Returns the properties of a Java client that logs in with SCRAM-SHA-512 over TLS, with the password `secret`.
pub fn scram_client(user: &str, authority: &Path) -> String {
    format!(
        "security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location={}\n\
         sasl.mechanism=SCRAM-SHA-512\n\
         sasl.jaas.config={MODULES}.scram.ScramLoginModule required username=\"{user}\" password=\"secret\";\n",
        authority.display()
    )
}

/// A certificate authority. Its own certificate is in the file `ca.pem`.
pub struct Authority {
    folder: PathBuf,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    /// Creates an authority whose files are in `folder`.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn new(folder: &Path) -> Result<Self> {
        let key = KeyPair::generate()?;
        let mut params = CertificateParams::new(Vec::new())?;
        params.distinguished_name.push(DnType::CommonName, "authority");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        // Python verifies strictly: it requires this key usage, and the authority's key id in each issued certificate.
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        std::fs::write(folder.join("ca.pem"), params.self_signed(&key)?.pem())?;
        Ok(Self { folder: folder.to_owned(), issuer: Issuer::new(params, key) })
    }

    /// Issues a certificate for localhost. Writes the certificate to `NAME.pem`, its key to `NAME-key.pem`, and both to
    /// `NAME-all.pem`, replacing any existing files.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn issue(&self, name: &str) -> Result<()> {
        self.issue_with(name, |_| {})
    }

    /// As [`Self::issue`], with other dates or usages.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn issue_with(&self, name: &str, change: impl FnOnce(&mut CertificateParams)) -> Result<()> {
        let key = KeyPair::generate()?;
        let mut params = CertificateParams::new(["localhost", "127.0.0.1"].map(str::to_owned))?;
        params.distinguished_name.push(DnType::CommonName, name);
        params.use_authority_key_identifier_extension = true;
        change(&mut params);
        let (certificate, key) = (params.signed_by(&key, &self.issuer)?.pem(), key.serialize_pem());
        self.write(&format!("{name}.pem"), &certificate)?;
        self.write(&format!("{name}-key.pem"), &key)?;
        self.write(&format!("{name}-all.pem"), &(key + &certificate))
    }

    /// Writes a file atomically, so that no node reads half of it.
    fn write(&self, name: &str, text: &str) -> Result<()> {
        let new = self.folder.join("new");
        std::fs::write(&new, text)?;
        Ok(std::fs::rename(new, self.folder.join(name))?)
    }
}
