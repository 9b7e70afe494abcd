//! `kafka-configs` (`ConfigCommand`), by way of `ottla config`, `ottla quota` and `ottla user`.

use anyhow::{Context, Result, bail, ensure};
use model::ErrorCode;
use tools::queries::{self, ConfigResourceType, Resource, ToolError};

use super::command::Command;
use super::{line, wait_for};
use crate::args::Bootstrap;

/// Describes and alters configurations, quotas and SCRAM users.
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("kind").required(true).args(["entity_type", "topic", "broker", "user", "client"]))]
#[command(group = clap::ArgGroup::new("name").args(["entity_name", "entity_default", "topic", "broker", "user", "client"]))]
#[command(group = clap::ArgGroup::new("change").multiple(true).args(["add_config", "delete_config"]))]
pub struct Configs {
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[arg(long, required_unless_present = "describe", requires_all = ["name", "change"])]
    alter: bool,
    #[arg(long, conflicts_with_all = ["alter", "change"])]
    describe: bool,
    #[arg(long, conflicts_with = "alter")]
    all: bool,
    /// For the quota of a user with one client id, see `ottla quota`.
    #[arg(long, value_parser = ["topics", "brokers", "groups", "users", "clients", "ips"])]
    entity_type: Option<String>,
    #[arg(long)]
    entity_name: Option<String>,
    #[arg(long)]
    entity_default: bool,
    #[arg(long)]
    topic: Option<String>,
    #[arg(long)]
    broker: Option<String>,
    #[arg(long)]
    user: Option<String>,
    #[arg(long)]
    client: Option<String>,
    #[arg(long, value_name = "KEY=VALUE,KEY=[A,B],...")]
    add_config: Option<String>,
    #[arg(long, value_name = "KEY,...", value_delimiter = ',')]
    delete_config: Vec<String>,
}

impl Configs {
    pub async fn run(self) -> Result<String> {
        let (kind, name) = self.entity();
        if self.describe {
            return self.description().await;
        }
        match kind {
            "topic" => self.alter_resource(ConfigResourceType::Topic).await?,
            "broker" => self.alter_resource(ConfigResourceType::Broker).await?,
            "group" => self.alter_resource(ConfigResourceType::Group).await?,
            _ => {
                for command in self.client_changes()? {
                    command.run(&self.bootstrap).await?;
                }
            }
        }
        Ok(match name {
            Some(name) => format!("Completed updating config for {kind} {name}.\n"),
            None => format!("Completed updating default config for {kind}s in the cluster.\n"),
        })
    }

    /// Returns the entity's type in the singular, which is also its option in `ottla`, and its name.
    fn entity(&self) -> (&str, Option<&str>) {
        let short = [("topic", &self.topic), ("broker", &self.broker), ("user", &self.user), ("client", &self.client)];
        match short.into_iter().find(|(_, name)| name.is_some()) {
            Some((kind, name)) => (kind, name.as_deref()),
            None => {
                (self.entity_type.as_deref().unwrap_or_default().trim_end_matches('s'), self.entity_name.as_deref())
            }
        }
    }

    fn for_entity(&self, command: &str) -> Command {
        let (kind, name) = self.entity();
        Command::new(command).option(kind, name).flag(&format!("{kind}-defaults"), self.entity_default)
    }

    /// Makes all changes in one atomic request. Making only some of them could result in a retention that nobody has
    /// asked for, and delete records.
    async fn alter_resource(&self, kind: ConfigResourceType) -> Result<()> {
        let name = self.entity().1.unwrap_or_default().to_owned();
        let is_default = self.entity_default && kind == ConfigResourceType::Broker;
        ensure!(is_default || !name.is_empty(), "--entity-name is missing or empty");
        let added = self.add_config.as_deref().map(entries).transpose()?.unwrap_or_default();
        let added = added.into_iter().map(|(key, value)| (key.to_owned(), Some(value.to_owned())));
        let changes = Vec::from_iter(self.delete_config.iter().map(|key| (key.trim().to_owned(), None)).chain(added));
        let mut cluster = wait_for(&self.bootstrap.options()).await?;
        Ok(queries::alter_configs(&mut cluster, &Resource { kind, name }, &changes, false).await?)
    }

    /// Returns the commands that change quotas and passwords.
    fn client_changes(&self) -> Result<Vec<Command>> {
        let (kind, name) = self.entity();
        let is_scram = |key: &str| kind == "user" && key.starts_with("SCRAM-");
        let (mut commands, mut added, mut deleted) = (Vec::new(), Vec::new(), Vec::new());
        for (key, value) in self.add_config.as_deref().map(entries).transpose()?.unwrap_or_default() {
            match is_scram(key) {
                true => commands.push(credential(key, value)?.operands(name)),
                false => added.push(format!("{key}={value}")),
            }
        }
        for key in self.delete_config.iter().map(|key| key.trim()) {
            match is_scram(key) {
                true => commands.push(Command::new("user delete").option("mechanism", [key]).operands(name)),
                false => deleted.push(key),
            }
        }
        if !added.is_empty() {
            commands.push(self.for_entity("quota set").operands(added));
        }
        if !deleted.is_empty() {
            commands.push(self.for_entity("quota remove").operands(deleted));
        }
        Ok(commands)
    }

    async fn description(&self) -> Result<String> {
        let (kind, name) = self.entity();
        let (resource_type, own_source) = match kind {
            "topic" => (ConfigResourceType::Topic, "DYNAMIC_TOPIC_CONFIG"),
            "broker" if self.entity_default => (ConfigResourceType::Broker, "DYNAMIC_DEFAULT_BROKER_CONFIG"),
            "broker" => (ConfigResourceType::Broker, "DYNAMIC_BROKER_CONFIG"),
            "group" => return self.for_entity("config get").flag("all", self.all).run(&self.bootstrap).await,
            "user" if !self.entity_default => {
                let quotas = self.for_entity("quota list").run(&self.bootstrap).await?;
                let has_no_password = |error: &ToolError| error.is(ErrorCode::ResourceNotFound);
                return match Command::new("user list").operands(name).run(&self.bootstrap).await {
                    Err(error) if error.downcast_ref().is_some_and(has_no_password) => Ok(quotas),
                    credentials => Ok(quotas + &credentials?),
                };
            }
            _ => return self.for_entity("quota list").run(&self.bootstrap).await,
        };
        let mut cluster = wait_for(&self.bootstrap.options()).await?;
        let names = match name {
            Some(name) => vec![name.to_owned()],
            None if self.entity_default => vec![String::new()],
            None if kind == "broker" => cluster.broker_ids().await?.iter().map(i32::to_string).collect(),
            None => super::topics::names(&mut cluster).await?,
        };
        let mut out = String::new();
        let resources = Vec::from_iter(names.iter().map(|name| Resource { kind: resource_type, name: name.clone() }));
        for (name, configs) in names.iter().zip(queries::compared_configs_of_each(&mut cluster, &resources).await?) {
            match (self.entity_default, self.all) {
                (true, _) => line(&mut out, format_args!("Default configs for {kind}s in the cluster are:")),
                (_, true) => line(&mut out, format_args!("All configs for {kind} {name} are:")),
                _ => line(&mut out, format_args!("Dynamic configs for {kind} {name} are:")),
            }
            for config in configs?.iter().filter(|config| self.all || config.source == own_source) {
                let entry = tools::printable(&format!("{}={}", config.key, config.value.as_deref().unwrap_or("null")));
                line(&mut out, format_args!("  {entry} sensitive={}", config.is_sensitive));
            }
        }
        Ok(out)
    }
}

/// Splits `a=1,b=[2,3]`. Errors do not repeat the text, which may have passwords.
fn entries(mut text: &str) -> Result<Vec<(&str, &str)>> {
    const INVALID: &str = "--add-config must be KEY=VALUE,..., with brackets around a value that has commas";
    let mut entries = Vec::new();
    loop {
        let (key, rest) = text.split_once('=').context(INVALID)?;
        ensure!(!key.contains(','), INVALID);
        let (value, rest) = match rest.trim().strip_prefix('[') {
            Some(list) => list.split_once("],").or_else(|| Some((list.strip_suffix(']')?, ""))).context(INVALID)?,
            None => rest.split_once(',').unwrap_or((rest, "")),
        };
        entries.push((key.trim(), value.trim()));
        if rest.is_empty() {
            return Ok(entries);
        }
        text = rest;
    }
}

/// Translates `iterations=8192,password=secret`. The password is all the remaining text, including any commas.
fn credential(mechanism: &str, text: &str) -> Result<Command> {
    let (iterations, rest) = match text.strip_prefix("iterations=").and_then(|rest| rest.split_once(',')) {
        Some((iterations, rest)) => (Some(iterations), rest),
        None => (None, text),
    };
    let Some(password) = rest.strip_prefix("password=") else {
        bail!("{mechanism} must be [password=TEXT] or [iterations=NUMBER,password=TEXT]");
    };
    let command = Command::new("user set").option("mechanism", [mechanism]);
    Ok(command.option("iterations", iterations).option("password", [password]))
}
