//! TLS, users and ACLs on the listener for clients.
//!
//! If that listener is secured, the nodes and `ottla run` itself use a second one, without TLS or a login.

use std::path::Path;
use std::str::FromStr;

use anyhow::anyhow;
use config::Settings;
use security::add_scram::NewUser;
use security::jaas::LoginModule;
use security::scram::{MIN_ITERATIONS, ScramMechanism};

use super::certificates;
use super::settings::to_settings;
use crate::Failure;

const SCRAM_MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";
pub(super) const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
/// The user of connections without a login.
const ANONYMOUS: &str = "ANONYMOUS";

/// What clients need to connect.
#[derive(Debug, clap::Args)]
pub(super) struct Access {
    /// Adds this user, and requires a login with SCRAM or PLAIN; may be repeated.
    ///
    /// The command gets the first user's name and password in KAFKA_SASL_USERNAME and KAFKA_SASL_PASSWORD.
    #[arg(long = "user", value_name = "NAME:PASSWORD")]
    pub(super) users: Vec<User>,
    /// Requires TLS, with a certificate from a temporary CA. KAFKA_SSL_CA_LOCATION gives the command the CA's file.
    #[arg(long)]
    pub(super) tls: bool,
    /// Lets the users do only what ACLs allow, such as those of `--apply`.
    #[arg(long, requires = "users")]
    pub(super) acls: bool,
}

impl Access {
    pub(super) fn is_secured(&self) -> bool {
        self.tls || !self.users.is_empty()
    }

    /// Returns the clients' `security.protocol`.
    pub(super) fn protocol(&self) -> &'static str {
        match (self.users.as_slice(), self.tls) {
            ([], false) => "PLAINTEXT",
            ([], true) => "SSL",
            (_, false) => "SASL_PLAINTEXT",
            (_, true) => "SASL_SSL",
        }
    }

    /// Returns the settings that secure the nodes. Refuses overrides that would change them, or lock the clients out.
    pub(super) fn settings(&self, directory: &Path, overrides: &Settings) -> Result<Settings, Failure> {
        if !self.is_secured() {
            return Ok(Settings::new());
        }
        let protocols = format!("CLIENTS:{},CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT", self.protocol());
        let mut settings = to_settings([
            ("listener.security.protocol.map", protocols),
            ("inter.broker.listener.name", "PLAINTEXT".to_owned()),
        ]);
        if self.tls {
            settings.extend(to_settings([
                ("ssl.keystore.type", "PEM".to_owned()),
                ("ssl.keystore.location", certificates::key_store(directory)),
                ("ssl.truststore.type", "PEM".to_owned()),
                ("ssl.truststore.location", certificates::authority(directory)),
                ("ssl.client.auth", "none".to_owned()),
            ]));
        }
        if !self.users.is_empty() {
            settings.extend(self.logins()?);
        }
        if self.acls {
            settings.insert("authorizer.class.name".to_owned(), AUTHORIZER.to_owned());
        }
        for key in overrides.keys() {
            if settings.contains_key(key) || settings.contains_key(key.trim_start_matches("listener.name.clients.")) {
                return Err(Failure::InvalidUsage(anyhow!(
                    "with --user, --tls or --acls, `ottla run` chooses {key}; to set it, use `ottla serve`"
                )));
            }
        }
        // All clients log in, so only the nodes and `ottla run` are anonymous.
        if !self.users.is_empty() {
            let others = overrides.get("super.users").map_or("", String::as_str);
            settings.insert("super.users".to_owned(), format!("User:{ANONYMOUS};{others}"));
        }
        Ok(settings)
    }

    fn logins(&self) -> Result<Settings, Failure> {
        let mut plain = LoginModule { class: PLAIN_MODULE.to_owned(), options: Default::default() };
        for User { name, password } in &self.users {
            if plain.options.insert(format!("user_{name}"), password.clone()).is_some() {
                return Err(Failure::InvalidUsage(anyhow!("--user {name} is given twice")));
            }
        }
        Ok(to_settings([
            ("sasl.enabled.mechanisms", "SCRAM-SHA-512,SCRAM-SHA-256,PLAIN".to_owned()),
            ("listener.name.clients.plain.sasl.jaas.config", plain.to_string()),
            ("listener.name.clients.scram-sha-256.sasl.jaas.config", format!("{SCRAM_MODULE} required;")),
            ("listener.name.clients.scram-sha-512.sasl.jaas.config", format!("{SCRAM_MODULE} required;")),
        ]))
    }
}

/// A value of `--user`.
#[derive(Clone, Debug)]
pub(super) struct User {
    pub(super) name: String,
    pub(super) password: String,
}

impl User {
    /// Returns a credential for each SCRAM mechanism.
    pub(super) fn credentials(&self) -> impl Iterator<Item = NewUser> {
        ScramMechanism::ALL.into_iter().map(|mechanism| {
            let salt = host::random::bytes::<16>().to_vec();
            let salted = mechanism.salted_password(&self.password, &salt, MIN_ITERATIONS);
            let credential = mechanism.credential(salt.into(), &salted, MIN_ITERATIONS);
            NewUser { name: self.name.clone(), mechanism, credential }
        })
    }
}

impl FromStr for User {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (name, password) = text.split_once(':').ok_or("it must be NAME:PASSWORD")?;
        // The name becomes part of the names of the user's client files.
        if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric() || "._-@".contains(c)) {
            return Err("NAME must consist of ASCII letters, digits, and . _ - @");
        }
        if name == ANONYMOUS {
            return Err("ANONYMOUS is the name of clients without a login");
        }
        // The password must fit into a file for librdkafka, which has no escape sequences.
        if password.is_empty() || password.trim() != password || password.contains(char::is_control) {
            return Err("PASSWORD must not be empty, start or end with a blank, or have control characters");
        }
        Ok(Self { name: name.to_owned(), password: password.to_owned() })
    }
}
