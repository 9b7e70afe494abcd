//! `ottla profile`: the client properties files that `--profile` selects.

use client::protocol::joined;
use serde::Serialize;

use crate::commands::running::Run;
use crate::frame::connect::settings;
use crate::frame::error::ToolError;
use crate::frame::options::Options;
use crate::frame::profiles::{names, of_origin, variable};
use crate::frame::report::{Report, Table, lines};

/// The commands of `ottla profile`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Lists the profiles with their brokers, and says which one is in use. Connects to no cluster.
    List,
}

/// The output of `ottla profile list`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ProfileList {
    profiles: Vec<Profile>,
    /// The profile that commands use; null if they use none.
    current: Option<String>,
    /// The addresses that commands connect to; null if their settings are invalid.
    bootstrap_servers: Option<String>,
}

/// A profile.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Profile {
    name: String,
    /// The addresses that a command with this profile connects to; null if the profile is invalid.
    bootstrap_servers: Option<String>,
    /// Why the profile is invalid.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

impl Run for Command {
    async fn run(self, options: &Options) -> Result<Report, ToolError> {
        match self {
            Self::List => list(options),
        }
    }
}

fn list(options: &Options) -> Result<Report, ToolError> {
    let in_use = settings::read(options, &variable);
    let current = in_use.as_ref().ok().and_then(|target| of_origin(&target.dialer.origin)).map(str::to_owned);
    let bootstrap_servers = in_use.as_ref().ok().map(|target| joined(&target.addresses));
    let mut table = Table::new(["PROFILE", "CURRENT", "BROKERS", "ERROR"]);
    let mut profiles = Vec::new();
    for name in names()? {
        let target = settings::read(&Options { profile: Some(name.clone()), ..Options::default() }, &variable);
        let brokers = target.as_ref().ok().map(|target| joined(&target.addresses));
        let error = target.err().map(|error| error.to_string());
        let mark = if current.as_ref() == Some(&name) { "yes" } else { "" };
        table.row([
            name.clone(),
            mark.to_owned(),
            brokers.clone().unwrap_or_default(),
            error.clone().unwrap_or_default(),
        ]);
        profiles.push(Profile { name, bootstrap_servers: brokers, error });
    }
    let mut text = table.to_string();
    if let Some(servers) = &bootstrap_servers {
        let profile = current.as_ref().map_or("no profile".to_owned(), |name| format!("the profile {name}"));
        text += &lines([format!("commands use {profile}, and connect to {servers}")]);
    }
    Ok(Report::new(text, &ProfileList { profiles, current, bootstrap_servers }).ended_by(in_use.err()))
}
