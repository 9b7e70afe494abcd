//! Nodes whose second listener has the settings of `docs/company-login.md`.

use std::path::Path;

use anyhow::{Context, Result};

use crate::kit::broker::Node;
use crate::kit::tools::Output;
use crate::kit::{Cluster, Kind, Layout, programs};
use crate::wait::eventually;

pub const PACKAGE: &str = "org.apache.kafka.common.security.oauthbearer";

/// The options with which the guide names users.
pub const BY_USER_NAME: &str = r#"oauth.username.claim="preferred_username" oauth.username.prefix="sso-""#;
pub const BY_EMAIL: &str = r#"oauth.username.claim="email" oauth.fallback.username.claim="client_id" oauth.fallback.username.prefix="service-""#;

/// Clients of the first listener may do everything.
pub fn layout(issuer: &str, keys: &str, names: &str) -> Layout {
    let module = format!(
        "{PACKAGE}.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=\"unused\" \
         oauth.valid.issuer.uri=\"{issuer}\" oauth.jwks.endpoint.uri=\"{keys}\" \
         oauth.check.audience=\"true\" oauth.client.id=\"kafka\" {names} ottla.groups.claim=\"groups\";"
    );
    let handler = "io.strimzi.kafka.oauth.server.JaasServerOauthValidatorCallbackHandler";
    Layout::default()
        .with("sasl.enabled.mechanisms", "OAUTHBEARER")
        .with("listener.name.users.oauthbearer.sasl.jaas.config", &module)
        .with("listener.name.users.oauthbearer.sasl.server.callback.handler.class", handler)
        .with("principal.builder.class", "io.strimzi.kafka.oauth.server.OAuthKafkaPrincipalBuilder")
}

pub fn address_for_users(node: &Node) -> String {
    format!("127.0.0.1:{}", node.layout().listeners[0].port)
}

/// Returns the address that a node has logged last after these words.
pub fn http_address(node: &Node, words: &str) -> Result<String> {
    eventually(words, || {
        let log = std::fs::read_to_string(node.log(Kind::Ottla))?;
        let (_, url) = log.rsplit_once(&format!("{words} http://")).context("it is not in the log")?;
        Ok(url.split(['/', ' ', '\n']).next().unwrap_or_default().to_owned())
    })
}

/// Three nodes with the topics `pay-in` and `hr-salaries`. The group `/payments` has all rights to `pay-*`.
pub struct Company {
    pub cluster: Cluster,
    pub console: String,
}

impl Company {
    pub fn start(folder: &Path, issuer: &str, keys: &str, names: &str) -> Result<Self> {
        let layout = layout(issuer, keys, names)
            .with_listener("USERS", "SASL_PLAINTEXT", 0)
            .with("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
            .with("super.users", "User:ANONYMOUS")
            .with("ottla.metrics.listener", "0")
            .with("delegation.token.secret.key", "secret")
            .with("ottla.schema.registry.listener", "0")
            .with("ottla.schema.registry.security", "USERS")
            .with("ottla.console.listener", "0")
            .with("ottla.console.enable", "true")
            .with("ottla.console.token.listener", "USERS");
        let cluster = Cluster::start(Kind::Ottla, folder, &layout)?;
        let console = http_address(cluster.nodes()[0], "the console is at")?;
        let company = Self { cluster, console };
        company.admin(
            "acl add --allow-principal Group:/payments --operation All --topic pay- --resource-pattern-type prefixed",
        )?;
        company.admin("topic create pay-in --partitions 1")?;
        company.admin("topic create hr-salaries")?;
        Ok(company)
    }

    pub fn admin(&self, words: &str) -> Result<String> {
        ottla(&self.cluster.addresses(), words, &[])?.ok()
    }

    pub fn logs(&self) -> Result<String> {
        let logs = self.cluster.nodes().into_iter().map(|node| std::fs::read_to_string(node.log(Kind::Ottla)));
        Ok(logs.collect::<Result<_, _>>()?)
    }
}

/// Runs a command that logs in with these options of Strimzi's.
pub fn ottla_as(node: &Node, options: &str, words: &str) -> Result<Output> {
    let properties = [
        "-Xsecurity.protocol=SASL_PLAINTEXT",
        "-Xsasl.mechanism=OAUTHBEARER",
        "-Xsasl.login.callback.handler.class=io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler",
        &format!("-Xsasl.jaas.config={PACKAGE}.OAuthBearerLoginModule required {options};"),
    ];
    ottla(&address_for_users(node), words, &properties)
}

fn ottla(address: &str, words: &str, more: &[&str]) -> Result<Output> {
    programs::ottla(&[&Vec::from_iter(words.split(' ')), more, &["-b", address]].concat(), b"")
}
