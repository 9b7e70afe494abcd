//! OTTLA_APPLY: runs `ottla apply` against a node that has just started. A restart applies only the edits of the
//! file that no node has applied yet, and undoes nothing that an operator has changed since.

use std::env;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use config::NodeConfig;
use host::troubles::Trouble;

const FILE: &str = "OTTLA_APPLY";
const CLIENT_FILE: &str = "OTTLA_APPLY_CONFIG";
/// The name of the file for `ottla apply --state`. It is stored in the metadata log directory, so it is lost exactly
/// when the node's metadata is. Apache Kafka ignores plain files in that directory.
const STATE: &str = "ottla-applied.json";
/// How long a failure is retried, in milliseconds: a topic may need brokers that have yet to start.
const PATIENCE_MS: u64 = 60_000;

/// A file or folder to apply.
pub struct Apply {
    file: PathBuf,
    state: PathBuf,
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
    /// A file cannot be read, or `ottla apply` would not be able to connect to this node.
    pub fn requested(config: &NodeConfig) -> Result<Option<Self>> {
        let Some(file) = named_file(FILE)? else { return Ok(None) };
        let (client_file, listeners) = (named_file(CLIENT_FILE)?, &config.listeners);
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
        let state = Path::new(&config.metadata_log_dir).join(STATE);
        Ok(Some(Self { file, state, client_file, listener, certified }))
    }

    /// Applies the file. If any file has been applied to the cluster before, a failure does not stop the node, and only
    /// shows in the cluster's health.
    ///
    /// # Errors
    /// No file has been applied before, and this one is invalid or the cluster keeps refusing it.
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
        let started = host::clock::monotonic();
        loop {
            let status = self.attempt(&address, &[]).await.context("`ottla apply` cannot be run")?;
            if status.success() {
                return Ok(());
            }
            if host::fs::exists(&self.state) || node.has_applied_file() {
                host::task::spawn(self.report_refusal(address));
                return Ok(());
            }
            let may_pass = status.code() == Some(crate::FAILED.into()) && started.elapsed_ms() < PATIENCE_MS;
            ensure!(may_pass, "{FILE}: {} cannot be applied, so the node stops", self.file.display());
            tracing::warn!("{FILE}: {} is not applied yet; trying again", self.file.display());
            host::task::sleep(Duration::from_secs(3)).await;
        }
    }

    /// Reports the failure in the cluster's health until the cluster accepts the file. Retries for a while, and after
    /// that only makes dry runs. Otherwise a refused edit could suddenly take effect days later, when someone deletes
    /// the rule that refused it.
    async fn report_refusal(self, address: String) {
        tracing::warn!("{FILE}: {} cannot be applied; the node goes on without its edits", self.file.display());
        let _trouble = Trouble::Apply.hold(self.file.display(), "the file is invalid, or the cluster refuses an edit");
        let started = host::clock::monotonic();
        loop {
            let is_early = started.elapsed_ms() < PATIENCE_MS;
            host::task::sleep(Duration::from_secs(if is_early { 3 } else { 60 })).await;
            let options: &[&str] = if is_early { &[] } else { &["--dry-run"] };
            if self.attempt(&address, options).await.is_ok_and(|status| status.success()) {
                return;
            }
        }
    }

    async fn attempt(&self, address: &str, options: &[&str]) -> std::io::Result<ExitStatus> {
        let mut command = Command::new(env::current_exe()?);
        command.args(["apply", "--bootstrap-server", address]).env_remove("OTTLA_PROFILE");
        command.arg("--state").arg(&self.state).arg("--shared-state").args(options);
        if let Some(file) = &self.client_file {
            command.arg("--command-config").arg(file);
        }
        let mut child = command.arg("--").arg(&self.file).stdin(Stdio::null()).spawn()?;
        // A blocking wait would hold up the node's exit after a signal.
        loop {
            if let Some(status) = child.try_wait()? {
                return Ok(status);
            }
            host::task::sleep(Duration::from_millis(10)).await;
        }
    }
}

fn named_file(variable: &str) -> Result<Option<PathBuf>> {
    let Some(file) = env::var_os(variable).filter(|file| !file.is_empty()).map(PathBuf::from) else { return Ok(None) };
    if !file.is_dir() {
        host::fs::read(&file).with_context(|| format!("{variable}: {} cannot be read", file.display()))?;
    }
    Ok(Some(file))
}
