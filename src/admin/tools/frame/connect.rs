//! Connects a command to the cluster that its options name.

mod behaviour;
mod channel;
pub mod foreign_keys;
pub mod settings;

use client::cluster::{Cluster, DEFAULT_TIMEOUT};
use client::protocol::joined;
use host::task::compiled_once;

use crate::frame::error::ToolError;
use crate::frame::escapes::shell_word;
use crate::frame::options::Options;
pub use behaviour::Behaviour;
pub use settings::{PROFILE_VARIABLE, RUN_VARIABLE, SERVERS_VARIABLE};

/// Connects to the cluster that the options, the profile or the environment name.
///
/// # Errors
/// No broker is reachable, or an address or a setting is invalid.
#[compiled_once]
pub async fn connect(options: &Options) -> Result<Cluster, ToolError> {
    let (cluster, _) = connect_with_behaviour(options).await?;
    Ok(cluster)
}

/// Works like [`connect`], for a command that reads or writes records, and so must obey more of the client's file.
#[compiled_once]
pub async fn connect_with_behaviour(options: &Options) -> Result<(Cluster, Behaviour), ToolError> {
    let mut target = settings::read(options, &|name| std::env::var(name).ok())?;
    if let Some(timeout) = options.timeout {
        target.dialer.outage_timeout = timeout;
    }
    let cluster = Cluster::start(target.addresses, target.dialer, options.timeout.unwrap_or(DEFAULT_TIMEOUT)).await?;
    Ok((cluster, target.behaviour))
}

/// Returns the shell command that runs `ottla ARGUMENTS` against the same cluster. `arguments` is not quoted.
pub fn command_line(cluster: &Cluster, arguments: &str) -> String {
    let addresses = ["-b".to_owned(), joined(cluster.addresses())];
    let options = addresses.iter().chain(&cluster.dialer().origin).map(|word| shell_word(word));
    format!("ottla {arguments} {}", options.collect::<Vec<_>>().join(" "))
}
