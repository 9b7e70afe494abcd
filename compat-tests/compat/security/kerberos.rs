//! Checks that Kafka's tools can log in with Kerberos tickets from an MIT KDC. Ottla must be built with
//! `--features gssapi`.

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use checks::Need;

use super::Options;
use super::harness::Harness;
use super::{Entry, Tier};
use crate::kit::broker::Node;
use crate::kit::kdc::{Kdc, login_module};
use crate::kit::{Layout, Output, Tools, port};

pub fn entries(options: &Options) -> Vec<Entry> {
    entry(options, "kerberos logins", logins).into_iter().collect()
}

/// Returns a Kerberos check, if `cargo x compat` has built Ottla with the feature `gssapi`.
pub fn entry(options: &Options, name: &str, run: fn(&Harness, &str) -> Result<String>) -> Option<Entry> {
    options.wants_kerberos().then(|| Entry::isolated(name, run).tier(Tier::All).needs(&[Need::Java, Need::Kerberos]))
}

/// Kafka's tools, as clients of a listener with Kerberos.
struct Clients {
    tools: Tools,
    address: String,
    folder: PathBuf,
}

impl Clients {
    fn run(&self, class: &str, login: &Path, args: &[&str]) -> Result<Output> {
        let login = login.display().to_string();
        let common = ["--bootstrap-server", &self.address, "--command-config", &login];
        self.tools.run(&format!("org.apache.kafka.tools.{class}"), &[&common[..], args].concat())
    }

    /// Writes the properties of a client that logs in as `principal` and uses `service` as the broker's service name.
    fn login(&self, principal: &str, keytab: &Path, service: &str) -> Result<PathBuf> {
        let path = self.folder.join(format!("{principal}-{service}.properties"));
        let text = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=GSSAPI\nsasl.kerberos.service.name={service}\n\
             default.api.timeout.ms=8000\nrequest.timeout.ms=4000\nsasl.jaas.config={}\n",
            login_module(principal, keytab)
        );
        std::fs::write(&path, text)?;
        Ok(path)
    }
}

fn logins(harness: &Harness, name: &str) -> Result<String> {
    let folder = harness.folder(name)?;
    let kdc = Kdc::start(&folder.join("kdc"))?;
    let broker_keytab = kdc.add("kafka/localhost")?;
    let port = port::free()?;
    let layout = Layout { environment: kdc.environment(), ..Layout::default() }
        .with_listener("TICKETS", "SASL_PLAINTEXT", port)
        .with("listener.name.tickets.sasl.enabled.mechanisms", "GSSAPI")
        .with("listener.name.tickets.gssapi.sasl.jaas.config", &login_module("kafka/localhost", &broker_keytab))
        .with("sasl.kerberos.service.name", "kafka")
        .with("sasl.kerberos.principal.to.local.rules", "RULE:[1:$1@$0](al.*@EXAMPLE.COM)s/@.*///U,RULE:[2:$1]")
        .with("connections.max.reauth.ms", "2000")
        .with("delegation.token.secret.key", "secret");
    let broker = Node::new(&folder.join("broker"), layout)?.start(harness.options.against)?;
    let tools = Tools::with_environment(&kdc.environment());
    let clients = Clients { tools, address: format!("localhost:{port}"), folder };

    let keytab = kdc.add("alice")?;
    let alice = clients.login("alice", &keytab, "kafka")?;
    clients.run("TopicCommand", &alice, &["--create", "--topic", "t"])?.ok()?;
    let create = ["--create", "--max-life-time-period", "-1"];
    let token = clients.run("DelegationTokenCommand", &alice, &create)?.ok()?;
    ensure!(token.contains("User:ALICE"), "the principal alice was not mapped to User:ALICE\n{token}");
    // Produce for six seconds, so that the client has to re-authenticate several times (sessions last two seconds).
    let load = ["--topic", "t", "--num-records", "600", "--throughput", "100", "--record-size", "100"];
    clients.run("ProducerPerformance", &alice, &load)?.ok()?;

    let bob = clients.login("bob", &kdc.add("bob")?, "kafka")?;
    let refused = clients.run("TopicCommand", &bob, &["--list"])?;
    ensure!(refused.status != 0, "bob was accepted, although no principal mapping rule matches that name");
    // Log in with a ticket for a different service. This must fail, since the broker cannot decrypt the ticket.
    kdc.add("other/localhost")?;
    let wrong_service = clients.login("alice", &keytab, "other")?;
    let refused = clients.run("TopicCommand", &wrong_service, &["--list"])?;
    let reason = "due to invalid credentials with SASL mechanism GSSAPI";
    ensure!(refused.status != 0 && refused.stderr.contains(reason), "expected a credentials error: {refused:?}");
    broker.stop()?;
    Ok(String::new())
}
