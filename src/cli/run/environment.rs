//! The environment variables and client files that point a test at the cluster of `ottla run`, and keep it from
//! connecting to any other cluster.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::process::Command;

use config::escape_property;
use security::jaas::LoginModule;
use sorting::Collect as _;
use tools::{PROFILE_VARIABLE, RUN_VARIABLE, SERVERS_VARIABLE, shell_word};

use super::access::{Access, PLAIN_MODULE, User};
use super::certificates;

/// The SASL mechanism in the client files. PLAIN works with every client. SCRAM does not: Ottla, like Apache Kafka,
/// rejects the SCRAM messages of librdkafka 2.0.
const MECHANISM: &str = "PLAIN";
/// The endings of the names of variables in which other programs look for brokers.
const ADDRESS_SUFFIXES: [&str; 4] = ["BOOTSTRAP_SERVERS", "BOOTSTRAP_SERVER", "KAFKA_BROKER", "_BROKERS"];

/// The environment variables of a test. A variable whose value is `None` is removed from the test's environment,
/// because an inherited value would be meant for another cluster.
pub(super) struct Environment(pub(super) BTreeMap<&'static str, Option<String>>);

impl Environment {
    /// Writes the client files of all users, and returns the variables of the first.
    pub(super) fn prepare(directory: &Path, servers: &str, access: &Access) -> io::Result<Self> {
        let folder = directory.join("clients");
        std::fs::create_dir(&folder)?;
        let authority = access.tls.then(|| certificates::authority(directory));
        let user = access.users.first();
        let client = Client { servers, protocol: access.protocol(), authority: authority.as_deref(), user };
        let stem = client.write(&folder)?;
        for other in access.users.iter().skip(1) {
            Client { user: Some(other), ..client }.write(&folder)?;
        }
        Ok(Self(
            [
                (SERVERS_VARIABLE, Some(servers.to_owned())),
                ("KAFKA_SECURITY_PROTOCOL", Some(access.protocol().to_owned())),
                ("KAFKA_SASL_MECHANISM", user.map(|_| MECHANISM.to_owned())),
                ("KAFKA_SASL_USERNAME", user.map(|user| user.name.clone())),
                ("KAFKA_SASL_PASSWORD", user.map(|user| user.password.clone())),
                ("KAFKA_SSL_CA_LOCATION", authority),
                (RUN_VARIABLE, Some(format!("{stem}.properties"))),
                (PROFILE_VARIABLE, None),
                // Without this, kcat reads ~/.config/kcat.conf.
                ("KCAT_CONFIG", Some(format!("{stem}.conf"))),
                ("KAFKACAT_CONFIG", None),
            ]
            .collect_map(),
        ))
    }

    pub(super) fn give_to(&self, command: &mut Command) {
        for (name, value) in &self.0 {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
    }

    /// Returns a line of shell for each variable with a value. The brokers' addresses come first.
    pub(super) fn assignments(&self) -> Vec<String> {
        let assignment = |(name, value): (_, &Option<String>)| Some(format!("{name}={}", shell_word(value.as_ref()?)));
        self.0.iter().filter_map(assignment).collect()
    }
}

/// Warns of the inherited variables that seem to name brokers. They are not removed, because only the programs that
/// read them know what they mean.
pub(super) fn warn_of_other_clusters() {
    for (name, value) in std::env::vars_os() {
        let name = name.to_string_lossy();
        let is_address = ADDRESS_SUFFIXES.iter().any(|suffix| name.ends_with(suffix));
        if is_address && name != SERVERS_VARIABLE && !value.is_empty() {
            tracing::warn!(
                "{name} is set, and may lead the test to another cluster; this one is in {SERVERS_VARIABLE}"
            );
        }
    }
}

/// What one client connects with.
struct Client<'a> {
    servers: &'a str,
    protocol: &'a str,
    authority: Option<&'a str>,
    user: Option<&'a User>,
}

impl Client<'_> {
    /// Writes `NAME.properties` for Java and `NAME.conf` for librdkafka. Returns their path without the extension.
    fn write(&self, folder: &Path) -> io::Result<String> {
        let mut java = format!("bootstrap.servers={}\nsecurity.protocol={}\n", self.servers, self.protocol);
        let mut librdkafka = java.clone();
        if let Some(path) = self.authority {
            java += &format!("ssl.truststore.type=PEM\nssl.truststore.location={}\n", escape_property(path));
            librdkafka += &format!("ssl.ca.location={path}\n");
        }
        if let Some(User { name, password }) = self.user {
            let options = [("username".to_owned(), name.clone()), ("password".to_owned(), password.clone())];
            let module = LoginModule { class: PLAIN_MODULE.to_owned(), options: options.collect_map() };
            java += &format!("sasl.mechanism={MECHANISM}\nsasl.jaas.config={}\n", escape_property(&module.to_string()));
            librdkafka += &format!("sasl.mechanism={MECHANISM}\nsasl.username={name}\nsasl.password={password}\n");
        }
        let stem = format!("{}/{}", folder.display(), self.user.map_or("client", |user| &user.name));
        std::fs::write(format!("{stem}.properties"), java)?;
        std::fs::write(format!("{stem}.conf"), librdkafka)?;
        Ok(stem)
    }
}
