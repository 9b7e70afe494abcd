//! Decides which cluster a command talks to, from its options, a profile and the environment.

use std::path::PathBuf;

use client::cluster::{Address, Dialer};
use config::{Scope, Settings};
use sorting::Collect as _;

use super::{Behaviour, channel, foreign_keys};
use crate::frame::error::ToolError;
use crate::frame::input;
use crate::frame::options::Options;
use crate::frame::profiles::{Variables, profile_directory};

const BOOTSTRAP_SERVERS: &str = "bootstrap.servers";

/// librdkafka's other name for `bootstrap.servers`.
const BROKER_LIST: &str = "metadata.broker.list";

const DEFAULT_ADDRESS: &str = "127.0.0.1:9092";

/// The environment variable with the addresses to use if nothing else names any.
pub const SERVERS_VARIABLE: &str = "KAFKA_BOOTSTRAP_SERVERS";

/// The environment variable with the profile to use if no option names a file.
pub const PROFILE_VARIABLE: &str = "OTTLA_PROFILE";

/// The environment variable in which `ottla run` names the client file for its cluster.
pub const RUN_VARIABLE: &str = "OTTLA_RUN_CONFIG";

/// A cluster, and the way to connect to it.
pub struct Target {
    pub addresses: Vec<Address>,
    /// Opens the connections. Its `origin` field holds the command-line options that select this login, such as
    /// `--profile prod`, so that suggested commands can repeat them. Secret values are masked.
    pub dialer: Dialer,
    pub behaviour: Behaviour,
}

/// Reads the settings. The addresses come from the first of these that has any: `-b`, `-X`, the file or profile, and
/// the environment.
///
/// # Errors
/// A file cannot be read, or a setting is invalid. The message names where it came from.
pub fn read(options: &Options, variables: Variables<'_>) -> Result<Target, ToolError> {
    let variable = |name: &str| variables(name).filter(|value| !value.trim().is_empty());
    let profile = options.profile.clone().or_else(|| variable(PROFILE_VARIABLE));
    let run_file = variable(RUN_VARIABLE).filter(|_| options.command_config.is_none() && options.profile.is_none());
    let (file, security_options) = match (&options.command_config, profile) {
        (Some(file), _) => (Some(file.clone()), vec!["--command-config".to_owned(), file.display().to_string()]),
        // `ottla run` removes the profile variable, but the start-up file of a shell may set it again.
        (None, Some(name)) if run_file.is_some() => {
            return Err(ToolError::Usage(format!(
                "{PROFILE_VARIABLE}={name} is set under `ottla run`: unset it to reach the throw-away cluster, or pass \
                 --profile to reach the other"
            )));
        }
        (None, Some(name)) => (Some(profile_file(&name, &variable)?), vec!["--profile".to_owned(), name]),
        (None, None) => (run_file.as_ref().map(PathBuf::from), Vec::new()),
    };
    if let Some((key, _)) = options.settings.iter().find(|(key, _)| !is_supported(key.trim())) {
        // If the `=` was mistyped, the key runs on into the value. Print only the key.
        let key = key.trim().split([' ', ':']).next().unwrap_or_default();
        return Err(ToolError::Usage(format!(
            "-X {key} is not supported: the keys are bootstrap.servers, client.id, security.protocol, \
             config.providers, and Kafka's ssl.* and sasl.*"
        )));
    }
    let mut from_file = file.as_deref().map(input::properties).transpose()?.unwrap_or_default();
    // `ottla run` gives its child process both a client file and KAFKA_BOOTSTRAP_SERVERS. Let the variable override the
    // file's `bootstrap.servers`, because a test may point the variable at a single node, or at a proxy.
    if run_file.is_some() && variable(SERVERS_VARIABLE).is_some() {
        from_file.retain(|(key, _)| key != BOOTSTRAP_SERVERS);
    }
    if let Some(file) = file.as_ref().filter(|_| from_file.is_empty() && options.bootstrap_server.is_empty()) {
        crate::frame::report::note(format!(
            "warning: {} has no settings, so it does not choose the cluster",
            file.display()
        ));
    }
    let all = from_file.iter().chain(&options.settings);
    // Kafka's `ConfigDef` trims every value.
    let mut settings: Settings = all.map(|(key, value)| (key.trim().to_owned(), value.trim().to_owned())).collect_map();
    let has_controllers = settings.contains_key("bootstrap.controllers");
    if let Some(brokers) = settings.remove(BROKER_LIST) {
        settings.entry(BOOTSTRAP_SERVERS.to_owned()).or_insert(brokers);
    }
    // A client's file may also have settings for producers and consumers, which the connection does not use. Set those
    // aside before resolving `${...}` variables, so that a variable in an unused setting cannot cause an error.
    let mut others = settings.clone();
    others.retain(|key, _| !is_used(key));
    settings.retain(|key, _| is_used(key));

    let sources = file.iter().map(|file| file.display().to_string());
    let sources: Vec<String> = sources.chain((!options.settings.is_empty()).then(|| "-X".to_owned())).collect();
    let source = sources.join(" with ");
    let invalid = |reason: String| ToolError::Usage(format!("{source}: {reason}"));
    config::resolve_providers(&mut settings, &host::environment::ProcessEnvironment)
        .map_err(|it| invalid(it.to_string()))?;

    let (origin, text) = match (options.bootstrap_server.as_slice(), settings.get(BOOTSTRAP_SERVERS)) {
        ([_, ..], _) => ("--bootstrap-server".to_owned(), options.bootstrap_server.join(",")),
        ([], Some(text)) => (format!("{source}: {BOOTSTRAP_SERVERS}"), text.clone()),
        ([], None) if has_controllers => {
            return Err(invalid("bootstrap.controllers is not supported: name a broker".to_owned()));
        }
        ([], None) => {
            if let Some(key) = foreign_keys::naming_brokers(&others) {
                return Err(invalid(format!("{key} is not supported: name the brokers in {BOOTSTRAP_SERVERS}")));
            }
            (SERVERS_VARIABLE.to_owned(), variable(SERVERS_VARIABLE).unwrap_or(DEFAULT_ADDRESS.to_owned()))
        }
    };
    if text.contains('@') {
        return Err(ToolError::Usage(format!("{origin}: an address is HOST:PORT; a login goes into sasl.jaas.config")));
    }
    let addresses = Address::parse_list(&text).map_err(|reason| ToolError::Usage(format!("{origin}: {reason}")))?;
    foreign_keys::check_tls(&settings).map_err(invalid)?;
    let client_id = settings.get("client.id").cloned();
    let java_options = variable("KAFKA_OPTS").unwrap_or_default();
    let mut dialer = Dialer::new(channel::build(settings, &java_options).map_err(invalid)?);
    dialer.client_id = client_id.unwrap_or(dialer.client_id);
    dialer.origin = security_options;
    for (key, value) in options.settings.iter().filter(|(key, _)| key.trim() != BOOTSTRAP_SERVERS) {
        let shown = if may_be_secret(key.trim(), value) { "SECRET" } else { value };
        dialer.origin.extend(["-X".to_owned(), format!("{key}={shown}")]);
    }
    Ok(Target { addresses, dialer, behaviour: Behaviour::new(others, source) })
}

/// Returns true if a setting must not be printed. The parameters of a config provider are not declared anywhere, so
/// they all count as secrets.
fn may_be_secret(key: &str, value: &str) -> bool {
    let is_sensitive = config::key(Scope::Broker, key).is_some_and(config::Key::is_sensitive);
    is_sensitive || key.contains(".param.") || crate::frame::printable::has_login(value)
}

/// Returns the file of a profile: `NAME.properties` in `~/.config/ottla`.
fn profile_file(name: &str, variable: Variables<'_>) -> Result<PathBuf, ToolError> {
    if name.is_empty() || name.contains('/') {
        return Err(ToolError::Usage(format!(
            "{name:?} is not the name of a profile: use --command-config for a file"
        )));
    }
    let directory = profile_directory(variable).map_err(|error| error.context(format!("profile {name}")))?;
    let file = directory.join(format!("{name}.properties"));
    match file.exists() {
        true => Ok(file),
        false => Err(ToolError::Usage(format!("there is no profile {name}: {} does not exist", file.display()))),
    }
}

fn is_used(key: &str) -> bool {
    [BOOTSTRAP_SERVERS, "client.id", "security.protocol"].contains(&key)
        || ["config.providers", "ssl.", "sasl."].iter().any(|prefix| key.starts_with(prefix))
}

/// Returns true if the tools act on this client property. An `ssl.*` or `sasl.*` key is looked up in the table of
/// broker keys, which has all of the clients' security keys except `sasl.mechanism`.
fn is_supported(key: &str) -> bool {
    let is_security = key.starts_with("ssl.") || key.starts_with("sasl.");
    is_used(key) && (!is_security || key == "sasl.mechanism" || config::key(Scope::Broker, key).is_some())
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use client::protocol::joined;

    #[derive(clap::Parser)]
    struct Line {
        #[command(flatten)]
        options: Options,
    }

    /// Returns the addresses or the error. The profile `prod` names `prod:1`, and `DIR` stands for its directory.
    fn addresses(line: &str, variables: &[(&str, &str)]) -> String {
        let home = tempfile::tempdir().unwrap();
        let dir = home.path().join(".config/ottla");
        std::fs::create_dir_all(&dir).unwrap();
        std::fs::write(dir.join("prod.properties"), "\u{feff}bootstrap.servers = prod:1 \r").unwrap();
        std::fs::write(dir.join("other"), "bootstrap.servers=other:1\nacks=${absent:x}").unwrap();
        std::fs::write(dir.join("controllers"), "bootstrap.controllers=c:1").unwrap();
        std::fs::write(dir.join("kcat"), "metadata.broker.list=kcat:1\nssl.ca.location=ca.pem").unwrap();
        std::fs::write(dir.join("spring"), "spring.kafka.bootstrap-servers=spring:1").unwrap();
        std::fs::write(dir.join("misspelt"), "bootstrap.server=misspelt:1").unwrap();
        std::fs::write(dir.join("tuning"), "linger.ms=5\nmetadata.recovery.rebootstrap.trigger.ms=9").unwrap();
        std::fs::write(dir.join("revoking"), "security.protocol=ssl\nssl.crl.location=crl.pem").unwrap();
        std::fs::write(dir.join("mutual"), "security.protocol=ssl\nssl.key.location=key.pem").unwrap();
        let dir = dir.to_str().unwrap();
        let line = Line::parse_from(format!("ottla {line}").replace("DIR", dir).split_whitespace());
        let variables = [variables, &[("HOME", home.path().to_str().unwrap())]].concat();
        let variable = |name: &str| variables.iter().find(|it| it.0 == name).map(|it| it.1.to_owned());
        let target = read(&line.options, &variable);
        target.map_or_else(|error| error.to_string().replace(dir, "DIR"), |target| joined(target.addresses))
    }

    #[test]
    fn the_most_specific_source_names_the_cluster() {
        let servers = (SERVERS_VARIABLE, "variable:1");
        let both = [servers, (PROFILE_VARIABLE, "prod")];
        assert_eq!(addresses("", &[]), DEFAULT_ADDRESS);
        assert_eq!(addresses("", &[servers]), "variable:1");
        assert_eq!(addresses("--profile prod", &[servers]), "prod:1");
        assert_eq!(addresses("", &both), "prod:1");
        assert_eq!(addresses("--command-config DIR/other", &both), "other:1");
        assert_eq!(addresses("--command-config DIR/other -X bootstrap.servers=x:1", &both), "x:1");
        assert_eq!(addresses("-X bootstrap.servers=x:1 -b b:1", &both), "b:1");
        assert_eq!(addresses("--command-config DIR/kcat", &both), "kcat:1");
        assert_eq!(addresses("--command-config DIR/kcat -X bootstrap.servers=x:1", &both), "x:1");
        assert_eq!(addresses("--command-config DIR/spring -b b:1", &both), "b:1");
        assert_eq!(addresses("--command-config DIR/tuning", &both), "variable:1");
    }

    #[test]
    fn errors_name_what_the_user_wrote() {
        for (line, expected) in [
            ("-b a", "--bootstrap-server: a is not HOST:PORT"),
            ("-X bootstrap.servers=", "-X: bootstrap.servers: there is no address"),
            ("--profile test", "there is no profile test: DIR/test.properties does not exist"),
            ("--command-config DIR/controllers", "DIR/controllers: bootstrap.controllers is not supported"),
            ("--command-config DIR/spring", "DIR/spring: spring.kafka.bootstrap-servers is not supported"),
            ("--command-config DIR/misspelt", "DIR/misspelt: bootstrap.server is not supported"),
            ("--command-config DIR/kcat -X security.protocol=SSL", "DIR/kcat with -X: ssl.ca.location is a key of"),
            ("--command-config DIR/mutual", "DIR/mutual: ssl.key.location is a key of librdkafka"),
            ("--command-config DIR/revoking", "DIR/revoking: ssl.crl.location is not supported"),
            ("-X acks=1", "-X acks is not supported"),
            ("-X ssl.trustore.location=a", "-X ssl.trustore.location is not supported"),
            ("--profile prod -X security.protocol=tls", "DIR/prod.properties with -X: security.protocol: tls is"),
        ] {
            let error = addresses(line, &[]);
            assert!(error.starts_with(expected), "{error}");
        }
        assert_eq!(addresses("", &[(SERVERS_VARIABLE, "a")]), "KAFKA_BOOTSTRAP_SERVERS: a is not HOST:PORT");
    }
}
