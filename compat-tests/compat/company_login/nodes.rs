//! Nodes whose second listener has the settings of `docs/company-login.md`.

use std::path::Path;

use anyhow::{Context, Result};

use crate::compat::metrics;
use crate::kit::broker::Node;
use crate::kit::tools::Output;
use crate::kit::{Cluster, Kind, Layout, programs};

pub const PACKAGE: &str = "org.apache.kafka.common.security.oauthbearer";

/// Clients of the first listener may do everything.
pub fn layout(issuer: &str, keys: &str) -> Layout {
    let module = format!(
        "{PACKAGE}.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=\"unused\" \
         oauth.valid.issuer.uri=\"{issuer}\" oauth.jwks.endpoint.uri=\"{keys}\" \
         oauth.check.audience=\"true\" oauth.client.id=\"kafka\" oauth.username.claim=\"email\" \
         oauth.fallback.username.claim=\"client_id\" oauth.fallback.username.prefix=\"service-\" \
         ottla.groups.claim=\"groups\";"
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

/// Three nodes with the topics `pay-in` and `hr-salaries`. The group `/payments` has all rights to `pay-*`.
pub struct Company {
    pub cluster: Cluster,
    pub console: String,
}

impl Company {
    pub fn start(folder: &Path, issuer: &str, keys: &str) -> Result<Self> {
        let layout = layout(issuer, keys)
            .with_listener("USERS", "SASL_PLAINTEXT", 0)
            .with("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
            .with("super.users", "User:ANONYMOUS")
            .with("ottla.metrics.listener", "0")
            .with("ottla.console.enable", "true")
            .with("ottla.console.token.listener", "USERS");
        let cluster = Cluster::start(Kind::Ottla, folder, &layout)?;
        let console = metrics::addresses(&cluster)?.into_iter().next().context("no node has a console")?;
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
