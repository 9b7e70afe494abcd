//! A node of `ottla run`: the process, and how it is started and stopped.
//!
//! The node's stdin is a pipe that `ottla run` keeps open and never writes to. Its stdout says when it is ready, and its
//! stderr is its log file.

use std::io::{self, BufRead as _, BufReader};
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use broker::FormatOptions;
use config::Settings;
use host::net::ReservedPort;
use host::signals::{self, Kind};

use super::access::User;
use super::{directory, settings};
use crate::{Failure, serve};

/// How often a process is asked whether it has exited.
pub(super) const POLL: Duration = Duration::from_millis(10);
/// The number of log lines in an error message.
const TAIL: usize = 10;

/// The options of `ottla run-node`.
#[derive(Debug, clap::Args)]
pub struct Args {
    cluster_id: String,
    /// The settings as a JSON object.
    settings: PathBuf,
    #[arg(long = "user")]
    users: Vec<User>,
}

/// `ottla run-node`: formats and runs a node, and exits as soon as stdin ends.
pub fn main(args: &Args) -> Result<(), Failure> {
    host::task::spawn_thread("parent", || {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        std::process::exit(crate::FAILED.into())
    })
    .context("a thread cannot be started")?;
    let settings = host::fs::read(&args.settings).context("the settings cannot be read")?;
    let config = serve::resolve(serde_json::from_slice(&settings).context("the settings are damaged")?)?;
    let users = args.users.iter().flat_map(User::credentials).collect();
    broker::format(&config, &args.cluster_id, FormatOptions { ignore_formatted: true, users, ..Default::default() })?;
    serve::run(config, None, || {})
}

/// A node, as `ottla run` sees it. Dropping it kills the process.
pub(super) struct Node {
    pub(super) id: u8,
    pub(super) log: PathBuf,
    data: PathBuf,
    settings_file: PathBuf,
    broker: ReservedPort,
    /// The listener with TLS or logins.
    secured: Option<ReservedPort>,
    controller: Option<ReservedPort>,
    console: Option<ReservedPort>,
    registry: Option<ReservedPort>,
    has_tls: bool,
    process: Option<Child>,
}

impl Node {
    /// Reserves the node's ports.
    pub(super) fn new(
        directory: &Path,
        id: u8,
        access: &super::Access,
        has_console: bool,
        has_registry: bool,
    ) -> io::Result<Self> {
        let data = directory.join(format!("node-{id}"));
        Ok(Self {
            id,
            log: data.with_extension("log"),
            settings_file: data.with_extension("json"),
            data,
            broker: ReservedPort::new()?,
            secured: access.is_secured().then(ReservedPort::new).transpose()?,
            controller: (id <= settings::REPLICAS).then(ReservedPort::new).transpose()?,
            console: has_console.then(ReservedPort::new).transpose()?,
            registry: has_registry.then(ReservedPort::new).transpose()?,
            has_tls: access.tls,
            process: None,
        })
    }

    /// Returns the address for clients.
    pub(super) fn address(&self) -> SocketAddr {
        self.secured.as_ref().unwrap_or(&self.broker).address()
    }

    pub(super) fn plaintext_address(&self) -> SocketAddr {
        self.broker.address()
    }

    pub(super) fn controller_address(&self) -> Option<SocketAddr> {
        self.controller.as_ref().map(ReservedPort::address)
    }

    pub(super) fn console_url(&self) -> Option<String> {
        self.console.as_ref().map(|port| format!("http://{}/", port.address()))
    }

    pub(super) fn registry_url(&self) -> Option<String> {
        let scheme = if self.has_tls { "https" } else { "http" };
        self.registry.as_ref().map(|port| format!("{scheme}://{}", port.address()))
    }

    /// Returns the process id, unless the node is known to be down.
    pub(super) fn pid(&self) -> Option<u32> {
        self.process.as_ref().map(Child::id)
    }

    /// Checks and stores the node's settings, given those of the cluster.
    pub(super) fn configure(&self, mut settings: Settings) -> Result<(), Failure> {
        let [secured, controller, console] =
            [&self.secured, &self.controller, &self.console].map(|port| port.as_ref().map(ReservedPort::address));
        settings.extend(settings::of_node(self.id, &self.data, self.plaintext_address(), secured, controller, console));
        if let Some(port) = &self.registry {
            settings.insert(config::REGISTRY_LISTENER.to_owned(), port.address().to_string());
            let listener = if secured.is_some() { "CLIENTS" } else { "none" };
            settings.entry(config::REGISTRY_SECURITY.to_owned()).or_insert(listener.to_owned());
        }
        let json = serde_json::to_vec(&settings).context("the settings cannot be encoded")?;
        config::resolve_providers(&mut settings, &host::environment::ProcessEnvironment)?;
        config::NodeConfig::from_settings(settings)?;
        Ok(host::fs::replace(&self.settings_file, &json).context("the settings cannot be written")?)
    }

    /// Starts the process. The returned future waits until the node serves clients.
    pub(super) fn spawn(
        &mut self,
        cluster_id: &str,
        users: &[User],
    ) -> anyhow::Result<impl Future<Output = anyhow::Result<()>> + use<>> {
        ensure!(self.process.is_none(), "node {} is running already", self.id);
        self.broker.hand_over();
        [&mut self.secured, &mut self.controller, &mut self.console, &mut self.registry]
            .into_iter()
            .flatten()
            .for_each(ReservedPort::hand_over);
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("run-node").arg(cluster_id).arg(&self.settings_file);
        command.args(users.iter().map(|user| format!("--user={}:{}", user.name, user.password)));
        // These variables are meant for the command, or for whoever started `ottla run`.
        command.env_remove("KAFKA_OPTS").env_remove(host::service::NOTIFY_SOCKET);
        // Leave the process group: after Ctrl-C, the command may still need its brokers.
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(directory::locked(&self.log)?).process_group(0);
        let process = self.process.insert(command.spawn().context("a node cannot be started")?);
        let output = process.stdout.take().context("the node has no output")?;
        let (id, log) = (self.id, self.log.clone());
        Ok(async move {
            let length = host::task::blocking(|| BufReader::new(output).read_line(&mut String::new())).await??;
            if length > 0 { Ok(()) } else { Err(anyhow!("node {id} did not start: {}", tail(&log))) }
        })
    }

    /// Sends a signal, and waits until the process has exited.
    pub(super) async fn end(&mut self, signal: Kind) -> anyhow::Result<()> {
        let pid = self.pid().with_context(|| format!("node {} is not running", self.id))?;
        signals::send(pid, Some(signal));
        // A process that a test has frozen handles SIGTERM only when it continues.
        signals::send(pid, Some(Kind::CONT));
        while self.take_exit().is_none() {
            host::task::sleep(POLL).await;
        }
        Ok(())
    }

    /// Returns how the process ended, if it has done so since the last call.
    pub(super) fn take_exit(&mut self) -> Option<ExitStatus> {
        let status = self.process.as_mut()?.try_wait().ok()??;
        self.process = None;
        Some(status)
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if let Some(mut process) = self.process.take() {
            // Ignore failures: the process has exited already.
            let _ = process.kill().and_then(|()| process.wait());
        }
    }
}

/// Returns the last warnings and errors of a log, or its last lines if it has none.
pub(super) fn tail(log: &Path) -> String {
    let text = host::fs::read_to_string(log).unwrap_or_else(|error| error.to_string());
    let problems: Vec<&str> = text.lines().filter(|line| !line.contains(" INFO ")).collect();
    let lines = if problems.is_empty() { text.lines().collect() } else { problems };
    lines[lines.len().saturating_sub(TAIL)..].join(" | ")
}
