//! The broker that is mirrored. Kafka 2.8 runs with ZooKeeper; Kafka 3.9 demands SASL_SSL, and grants the least rights.

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};

use super::{layout, ottla};
use crate::compat::deployment::directory::zookeeper::start_zookeeper;
use crate::kit::authorization_server::{AUDIENCE, AuthorizationServer, PACKAGE, SECRET, VALIDATOR};
use crate::kit::broker::Node;
use crate::kit::jars::Release;
use crate::kit::process::Process;
use crate::kit::secure::{Login, SecureNode, scram_client};
use crate::kit::{Broker, Cluster, Kind, Layout, port, programs};
use crate::wait::eventually;

pub struct Source {
    pub broker: Broker,
    /// The address of the secure listener, and the file with the mirror's login.
    login: Option<(String, PathBuf)>,
    _zookeeper: Option<Process>,
}

impl Source {
    pub fn start(release: Release, dir: &Path) -> Result<Self> {
        let (dir, layout) = (dir.join("source"), Layout { release, ..layout() });
        match release {
            Release::Oldest => Self::with_zookeeper(&dir, layout),
            Release::Second => Self::with_login(&dir, layout),
            _ => Self::plain(&dir, layout),
        }
    }

    pub fn plain(dir: &Path, layout: Layout) -> Result<Self> {
        Ok(Self { broker: Broker::start(Kind::Kafka, dir, layout)?, login: None, _zookeeper: None })
    }

    /// A session ends with its token.
    pub fn with_tokens(dir: &Path, server: &AuthorizationServer) -> Result<Self> {
        let (port, module) = (port::free()?, format!("{PACKAGE}.OAuthBearerLoginModule required"));
        let layout = layout()
            .with_listener("USERS", "SASL_PLAINTEXT", port)
            .with("sasl.enabled.mechanisms", "OAUTHBEARER")
            .with("connections.max.reauth.ms", "60000")
            .with("listener.name.users.oauthbearer.sasl.jaas.config", &format!("{module};"))
            .with("listener.name.users.oauthbearer.sasl.server.callback.handler.class", VALIDATOR)
            .with("sasl.oauthbearer.jwks.endpoint.url", &server.keys_url())
            .with("sasl.oauthbearer.allow.unverified.issuer", "true")
            .with("sasl.oauthbearer.expected.audience", AUDIENCE);
        let (source, file) = (Self::plain(dir, layout)?, dir.join("mirror.properties"));
        let client = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url={}\n\
             sasl.login.callback.handler.class={PACKAGE}.OAuthBearerLoginCallbackHandler\n\
             sasl.jaas.config={module} clientId=\"alice\" clientSecret=\"{SECRET}\";\n",
            server.token_url()
        );
        std::fs::write(&file, client)?;
        Ok(Self { login: Some((format!("localhost:{port}"), file)), ..source })
    }

    pub fn with_zookeeper(dir: &Path, layout: Layout) -> Result<Self> {
        let (port, zookeeper_port) = (port::free()?, port::free()?);
        let (listener, id) = (format!("PLAINTEXT://127.0.0.1:{port}"), layout.node_id.to_string());
        let layout = layout
            .with("process.roles", "")
            .with("controller.listener.names", "")
            .with("broker.id", &id)
            .with("listeners", &listener)
            .with("advertised.listeners", &listener)
            .with("zookeeper.connect", &format!("127.0.0.1:{zookeeper_port}"))
            .with("zookeeper.connection.timeout.ms", "120000")
            .with("zookeeper.session.timeout.ms", "6000");
        let node = Node::at(dir, layout, port, zookeeper_port)?;
        let _zookeeper = Some(start_zookeeper(dir, zookeeper_port)?);
        let broker = node.start_without_format(Kind::Kafka)?;
        // It answers before its controller has told it of any broker, and refuses new topics until then.
        eventually("the source lists itself", || {
            let metadata = programs::kcat(&broker.address(), &["-L"], b"")?.ok()?;
            ensure!(metadata.contains("(controller)"), "{metadata}");
            Ok(())
        })?;
        Ok(Self { broker, login: None, _zookeeper })
    }

    fn with_login(dir: &Path, layout: Layout) -> Result<Self> {
        let layout = layout
            .with("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
            .with("super.users", "User:ANONYMOUS");
        let (secure, file) = (SecureNode::new(dir, layout, Login::Password)?, dir.join("mirror.properties"));
        std::fs::write(&file, scram_client("alice", &secure.certificates.join("ca.pem")))?;
        let broker = secure.node.start(Kind::Kafka)?;
        for rights in ["--topic * --operation Read --operation DescribeConfigs", "--group * --operation Describe"] {
            ottla(&broker.address(), &format!("acl add --allow-principal User:alice {rights}"))?;
        }
        Ok(Self { broker, login: Some((secure.address, file)), _zookeeper: None })
    }

    /// Creates the mirror `old`.
    pub fn mirror_to(&self, cluster: &Cluster) -> Result<()> {
        let (plain, to) = (self.broker.address(), cluster.addresses());
        let mut args = vec!["mirror", "create", "old", "--refresh", "1s", "-b", &to, "--from"];
        match &self.login {
            Some((address, file)) => args.extend([address, "--from-config", file.to_str().unwrap_or_default()]),
            None => args.push(&plain),
        }
        programs::ottla(&args, b"")?.ok().map(drop)
    }

    pub fn kill_and_restart(&mut self) -> Result<()> {
        self.broker.process().kill();
        // A broker exits while ZooKeeper still has the session of the killed one.
        self.broker = eventually("the source runs again", || self.broker.node().start_without_format(Kind::Kafka))?;
        Ok(())
    }
}
