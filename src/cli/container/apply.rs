//! OTTLA_APPLY: runs `ottla apply` against a node that has just started. A new cluster gets the whole file, and any
//! other cluster only the missing topics (see `tools/commands/apply/at_start.rs`).

use std::env;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use config::NodeConfig;
use host::troubles::Trouble;

const FILE: &str = "OTTLA_APPLY";
const CLIENT_FILE: &str = "OTTLA_APPLY_CONFIG";
/// How long a failure is retried, in milliseconds: a topic may need brokers that have yet to start.
const PATIENCE_MS: u64 = 60_000;

/// A file or folder to apply.
pub struct Apply {
    file: PathBuf,
    /// The path of this program.
    program: PathBuf,
    client_file: Option<PathBuf>,
    /// The position of the inter-broker listener among the broker's listeners.
    listener: usize,
    /// The advertised host and port of the inter-broker listener, if it uses TLS. `ottla apply` must connect to that
    /// host name, because the certificate is issued for it.
    certified: Option<(String, u16)>,
}

impl Apply {
    /// Returns the file to apply, if OTTLA_APPLY names one.
    ///
    /// # Errors
    /// `ottla apply` would not be able to connect to this node.
    pub fn requested(config: &NodeConfig) -> Result<Option<Self>> {
        let Some(file) = named_file(FILE) else { return Ok(None) };
        let (client_file, listeners) = (named_file(CLIENT_FILE), &config.listeners);
        if let Some(file) = &client_file {
            host::fs::read_config(file).with_context(|| format!("{CLIENT_FILE}: {} cannot be read", file.display()))?;
        }
        let listener = listeners.broker().position(|listener| listener.name == listeners.inter_broker);
        let listener =
            listener.with_context(|| format!("{FILE} is for brokers, and this node is only a controller"))?;
        let protocol = listeners.inter_broker_protocol;
        ensure!(
            client_file.is_some() || !(protocol.has_sasl() || protocol.has_tls()),
            "{FILE} cannot connect to the listener {}: name a client properties file in {CLIENT_FILE}",
            listeners.inter_broker
        );
        let advertised = listeners.advertised.iter().find(|listener| listener.name == listeners.inter_broker);
        let certified = advertised.filter(|_| protocol.has_tls());
        let certified = certified
            .and_then(|it| Some((it.host.clone().or_else(|| host::net::canonical_host_name().ok())?, it.port)));
        let program = env::current_exe().context("this program cannot be found")?;
        Ok(Some(Self { file, program, client_file, listener, certified }))
    }

    /// Applies the file, and reports the remaining differences in the cluster's health.
    ///
    /// # Errors
    /// The cluster is new, and the file is invalid or the cluster keeps refusing it.
    pub async fn run(self, node: &broker::Running) -> Result<()> {
        let mut address = *node.addresses().get(self.listener).context("the inter-broker listener is not bound")?;
        if address.ip().is_unspecified() {
            address.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        let address = match &self.certified {
            Some((host, port)) => {
                let port = if *port == 0 { address.port() } else { *port };
                if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
            }
            None => address.to_string(),
        };
        let mut has_all_topics = true;
        if node.found_new_cluster() {
            self.apply_whole(&address).await?;
        } else {
            has_all_topics = succeeds(self.command(&address, "missing")).await;
        }
        host::task::spawn(self.report_differences(address, has_all_topics));
        Ok(())
    }

    async fn apply_whole(&self, address: &str) -> Result<()> {
        let started = host::clock::monotonic();
        loop {
            let status = run(self.command(address, "whole")).await.context("`ottla apply` cannot be run")?;
            if status.success() {
                return Ok(());
            }
            let may_pass = status.code() == Some(crate::FAILED.into()) && started.elapsed_ms() < PATIENCE_MS;
            ensure!(may_pass, "{FILE}: {} cannot be applied, so the node stops", self.file.display());
            tracing::warn!("{FILE}: {} is not applied yet; trying again", self.file.display());
            host::task::sleep(Duration::from_secs(3)).await;
        }
    }

    /// Warns in the cluster's health until the cluster matches the file. The creation of missing topics is retried only
    /// for a while. Otherwise a refused topic could suddenly appear days later, when someone deletes the rule that
    /// refused it.
    async fn report_differences(self, address: String, mut has_all_topics: bool) {
        const CAUSE: &str = "the cluster differs from the file, or the file is invalid";
        let started = host::clock::monotonic();
        let mut warning = None;
        loop {
            let mut comparison = self.command(&address, "compare");
            comparison.stdout(Stdio::null()).stderr(Stdio::null());
            if succeeds(comparison).await {
                return;
            }
            if warning.is_none() {
                tracing::warn!("{FILE}: {}: {CAUSE}; see `ottla apply --dry-run`", self.file.display());
            }
            Trouble::Apply.keep(&mut warning, self.file.display(), CAUSE);
            let is_early = started.elapsed_ms() < PATIENCE_MS;
            host::task::sleep(Duration::from_secs(if is_early { 3 } else { 60 })).await;
            if is_early && !has_all_topics {
                has_all_topics = succeeds(self.command(&address, "missing")).await;
            }
        }
    }

    /// Returns the command `ottla apply`, with this value for `--at-start`.
    fn command(&self, address: &str, at_start: &str) -> Command {
        let mut command = Command::new(&self.program);
        command.args(["apply", "--bootstrap-server", address, "--at-start", at_start]).env_remove("OTTLA_PROFILE");
        if let Some(file) = &self.client_file {
            command.arg("--command-config").arg(file);
        }
        command.arg("--").arg(&self.file).stdin(Stdio::null());
        command
    }
}

async fn succeeds(command: Command) -> bool {
    run(command).await.is_ok_and(|status| status.success())
}

async fn run(mut command: Command) -> std::io::Result<ExitStatus> {
    let mut child = command.spawn()?;
    // A blocking wait would hold up the node's exit after a signal.
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(status);
        }
        host::task::sleep(Duration::from_millis(10)).await;
    }
}

fn named_file(variable: &str) -> Option<PathBuf> {
    env::var_os(variable).filter(|file| !file.is_empty()).map(PathBuf::from)
}
