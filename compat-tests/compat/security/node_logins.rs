//! Checks that three nodes and a producer can authenticate with OAuth tokens or Kerberos tickets. While records are
//! replicated, the nodes have to refresh their tokens (OAuth) or re-authenticate (Kerberos).

use anyhow::{Context, Result, ensure};

use super::Options;
use super::harness::Harness;
use super::{Entry, kerberos};
use crate::kit::authorization_server::{AUDIENCE, AuthorizationServer, PACKAGE, SECRET, VALIDATOR};
use crate::kit::kdc::{Kdc, login_module};
use crate::kit::{Cluster, Layout, Tools};

/// Token lifetime, short enough that the nodes refresh their tokens several times during the check.
const TOKEN_SECONDS: u64 = 8;

pub fn entries(options: &Options) -> Vec<Entry> {
    let with_tickets = kerberos::entry(options, "kerberos between nodes", with_tickets);
    [Entry::isolated("oauthbearer between nodes", with_tokens)].into_iter().chain(with_tickets).collect()
}

fn with_tokens(harness: &Harness, name: &str) -> Result<String> {
    let server = AuthorizationServer::start(TOKEN_SECONDS)?;
    let layout = Layout { environment: server.environment(), ..Layout::default() }
        .with("listener.name.nodes.oauthbearer.sasl.server.callback.handler.class", VALIDATOR)
        .with("listener.name.controller.oauthbearer.sasl.server.callback.handler.class", VALIDATOR)
        .with("sasl.oauthbearer.jwks.endpoint.url", &server.keys_url())
        .with("sasl.oauthbearer.allow.unverified.issuer", "true")
        .with("sasl.oauthbearer.expected.audience", AUDIENCE);
    let logins = [
        ("sasl.login.callback.handler.class", format!("{PACKAGE}.OAuthBearerLoginCallbackHandler")),
        ("sasl.jaas.config", format!("{PACKAGE}.OAuthBearerLoginModule required;")),
    ];
    let common = [
        ("sasl.oauthbearer.token.endpoint.url", server.token_url()),
        ("sasl.oauthbearer.client.credentials.client.id", "node".to_owned()),
        ("sasl.oauthbearer.client.credentials.client.secret", SECRET.to_owned()),
    ];
    replicate(harness, name, layout, "OAUTHBEARER", &logins, &common)?;
    ensure!(server.tokens() >= 6, "the authorization server issued only {} tokens", server.tokens());
    Ok(format!("the authorization server issued {} tokens", server.tokens()))
}

fn with_tickets(harness: &Harness, name: &str) -> Result<String> {
    let kdc = Kdc::start(&harness.folder(name)?)?;
    let layout =
        Layout { environment: kdc.environment(), ..Layout::default() }.with("connections.max.reauth.ms", "3000");
    let login = login_module("kafka/localhost", &kdc.add("kafka/localhost")?);
    let common = [("sasl.kerberos.service.name", "kafka".to_owned())];
    replicate(harness, name, layout, "GSSAPI", &[("sasl.jaas.config", login)], &common)?;
    Ok(String::new())
}

/// Starts a cluster that uses SASL on all connections between nodes, and lets it replicate records for a while. In the
/// nodes' configuration, each key of `logins` is prefixed with `listener.name.LISTENER.MECHANISM.`, while the keys of
/// `common` are unchanged. The producer's configuration has both sets of keys without a prefix.
fn replicate(
    harness: &Harness,
    name: &str,
    layout: Layout,
    mechanism: &str,
    logins: &[(&str, String)],
    common: &[(&str, String)],
) -> Result<()> {
    let protocols = "PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT,NODES:SASL_PLAINTEXT";
    let mut layout = layout
        .with_listener("NODES", "SASL_PLAINTEXT", 0)
        .with("listener.security.protocol.map", protocols)
        .with("inter.broker.listener.name", "NODES")
        .with("sasl.enabled.mechanisms", mechanism)
        .with("sasl.mechanism.inter.broker.protocol", mechanism)
        .with("sasl.mechanism.controller.protocol", mechanism);
    let mut client_config = format!("security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\n");
    for (key, value) in logins {
        for listener in ["nodes", "controller"] {
            layout = layout.with(&format!("listener.name.{listener}.{}.{key}", mechanism.to_lowercase()), value);
        }
        client_config += &format!("{key}={value}\n");
    }
    for (key, value) in common {
        layout = layout.with(key, value);
        client_config += &format!("{key}={value}\n");
    }
    let folder = harness.folder(name)?;
    let cluster = Cluster::start(harness.options.against, &folder, &layout)?;
    let config_file = folder.join("client.properties");
    std::fs::write(&config_file, client_config)?;
    let port = cluster.nodes().first().and_then(|node| node.layout().listeners.first()).context("no listener")?.port;
    let (address, config_file) = (format!("localhost:{port}"), config_file.display().to_string());
    let tools = Tools::with_environment(&layout.environment);
    let run = |tool: &str, args: &[&str]| {
        let args = [&["--bootstrap-server", &address, "--command-config", &config_file], args].concat();
        tools.run(&format!("org.apache.kafka.tools.{tool}"), &args)?.ok()
    };
    run("TopicCommand", &["--create", "--topic", "t", "--partitions", "6"])?;
    // Produce for 15 seconds. With the default acks=all, each record waits for the in-sync followers, which must
    // authenticate to fetch it.
    let load = ["--topic", "t", "--num-records", "3000", "--throughput", "200", "--record-size", "100"];
    run("ProducerPerformance", &load)?;
    let described = run("TopicCommand", &["--describe", "--topic", "t"])?;
    let in_sync = described.lines().filter_map(|line| line.split("Isr: ").nth(1)?.split_whitespace().next());
    let sizes: Vec<usize> = in_sync.map(|replicas| replicas.split(',').count()).collect();
    ensure!(sizes == [3; 6], "not all replicas are in sync\n{described}");
    cluster.end(true).map(drop)
}
