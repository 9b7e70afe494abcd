//! `ottla check-values`: checks a node's settings for the hook of the Helm chart.
//!
//! The hook runs before the chart's other objects exist, and has neither volumes nor Secrets. So, unlike
//! `ottla check-config`, this command takes the text of `server.properties` from a variable, and opens no file. It cannot
//! know the value of a setting that reads a secret, and must not refuse a valid configuration for that.

use anyhow::{Context, Result, ensure};
use config::{Environment, FindingKind, NodeConfig, Settings};
use host::environment::ProcessEnvironment;

use crate::{Failure, serve};

/// The environment variable with the text of `server.properties`.
const SETTINGS_VARIABLE: &str = "OTTLA_SETTINGS";
/// The text that takes the place of a secret.
const STAND_IN: &str = "a-secret-that-only-the-pods-of-the-nodes-can-read";

/// The environment of the hook, in which every file and every missing variable holds [`STAND_IN`].
struct WithoutSecrets;

impl Environment for WithoutSecrets {
    fn variable(&self, name: &str) -> Option<String> {
        Some(ProcessEnvironment.variable(name).unwrap_or_else(|| STAND_IN.to_owned()))
    }

    fn file(&self, _: &str) -> std::io::Result<String> {
        Ok(STAND_IN.to_owned())
    }
}

/// Fails if a node would refuse the settings, as far as that can be known without its files.
pub fn check_values() -> Result<(), Failure> {
    let text = std::env::var(SETTINGS_VARIABLE).context(SETTINGS_VARIABLE).map_err(Failure::InvalidUsage)?;
    check(NodeConfig::settings_of(&text, &[])?).map_err(Failure::InvalidUsage)?;
    serve::print_ready("the settings are valid");
    Ok(())
}

fn check(mut settings: Settings) -> Result<()> {
    // This still refuses a provider or a variable that the chart has not declared.
    config::resolve_providers(&mut settings, &WithoutSecrets)?;
    // The stand-in serves for a password that another setting requires, but not for a number or a URL. Those are
    // better left out. So the settings pass if they are valid in either form.
    if problems(&settings).is_empty() {
        return Ok(());
    }
    let unknown =
        Vec::from_iter(settings.iter().filter(|(_, value)| value.contains(STAND_IN)).map(|(key, _)| key.clone()));
    if !unknown.is_empty() {
        tracing::info!("these settings read a secret, and are left out: {}", unknown.join(", "));
    }
    settings.retain(|key, _| !unknown.contains(key));
    let mut mistakes = problems(&settings);
    // Leaving a setting out can cause a problem of its own, such as "set ottla.remote.storage.url".
    mistakes.retain(|problem| !unknown.iter().any(|key| problem.contains(key.as_str())));
    ensure!(mistakes.is_empty(), "{}", mistakes.join("; "));
    Ok(())
}

/// Returns the reasons for which a node would refuse the settings.
fn problems(settings: &Settings) -> Vec<String> {
    let mut problems = Vec::new();
    for finding in config::lint(&Vec::from_iter(settings.clone()), &WithoutSecrets) {
        if finding.kind == FindingKind::Invalid {
            let prefix = finding.key.map(|key| format!("{key}: ")).unwrap_or_default();
            problems.push(prefix + &finding.message);
        }
    }
    if problems.is_empty()
        && let Err(error) = check_as_node(settings)
    {
        problems.push(format!("{error:#}"));
    }
    problems
}

fn check_as_node(settings: &Settings) -> Result<()> {
    broker::check_values(&NodeConfig::from_settings(settings.clone())?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(lines: &str) -> Result<(), String> {
        let providers = "config.providers=env,dir
            config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
            config.providers.env.param.allowlist.pattern=FROM_A_SECRET
            config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider";
        let mut settings = config::preset::single_node();
        settings.extend(config::parse_properties(&format!("{providers}\n{lines}")).unwrap());
        check(settings).map_err(|error| format!("{error:#}"))
    }

    #[test]
    fn settings_that_need_files_or_secrets_pass() {
        for lines in [
            "ssl.keystore.location=/absent\nssl.keystore.password=${dir:/absent:password}",
            "log.retention.hours=${env:FROM_A_SECRET}",
            "remote.log.storage.system.enable=true\nottla.remote.storage.url=${env:FROM_A_SECRET}\n\
             controller.quorum.bootstrap.servers=127.0.0.1:9093,127.0.0.2:9093,127.0.0.3:9093",
            "group.consumer.session.timeout.ms=120000\ngroup.consumer.max.session.timeout.ms=${env:FROM_A_SECRET}",
            "ottla.schema.registry.url=${env:FROM_A_SECRET}\nottla.mirror.secret=${dir:/absent:secret}",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nsuper.users=${env:FROM_A_SECRET}",
        ] {
            assert_eq!(outcome(lines), Ok(()), "{lines}");
        }
    }

    #[test]
    fn mistakes_are_refused_even_beside_a_secret() {
        for (line, cause) in [
            ("log.retention.hours=7days", "log.retention.hours: invalid value 7days"),
            ("log.retention.hours=0", "log.retention.ms must be"),
            ("replica.selector.class=Nearest", "Nearest"),
            ("allow.everyone.if.no.acl.found=false", "authorizer.class.name"),
            ("ssl.key.password=${env:UNDECLARED}", "UNDECLARED"),
        ] {
            let error = outcome(&format!("{line}\nnum.partitions=${{env:FROM_A_SECRET}}")).unwrap_err();
            assert!(error.contains(cause), "{line}: {error}");
        }
    }
}
