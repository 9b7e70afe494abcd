//! Starts, stops and kills a broker: either Apache Kafka or Ottla. Both run from the same `server.properties`.

use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail};
pub use checks::options::Kind;

use super::process::Process;
pub use super::properties::{Layout, Quorum};
use super::stopwatch::Stopwatch;
use super::{paths, port};

/// Time limit for a broker to start, generous enough for a busy machine.
const START_TIMEOUT: Duration = Duration::from_secs(180);
const STOP_TIMEOUT: Duration = Duration::from_secs(40);

/// A node's `server.properties`, ports and log directories. Apache Kafka and Ottla can take turns running as this node.
#[derive(Clone, Debug)]
pub struct Node {
    dir: PathBuf,
    layout: Layout,
    port: u16,
    controller_port: u16,
}

/// A running broker, killed when dropped.
#[derive(Debug)]
pub struct Broker {
    kind: Kind,
    node: Node,
    process: Process,
}

impl Node {
    /// Writes `server.properties` into `dir`, which is created if missing. The ports are chosen here and never change.
    ///
    /// # Errors
    /// The directory cannot be written, or no port is free.
    pub fn new(dir: &Path, layout: Layout) -> Result<Self> {
        Self::at(dir, layout, port::free()?, port::free()?)
    }

    /// The same as [`Node::new`], but with the given ports. Use this if other nodes must know the ports in advance.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub fn at(dir: &Path, layout: Layout, port: u16, controller_port: u16) -> Result<Self> {
        std::fs::create_dir_all(dir)?;
        let node = Self { dir: dir.to_owned(), layout, port, controller_port };
        std::fs::write(node.properties(), node.layout.text(dir, port, controller_port))?;
        Ok(node)
    }

    /// Returns this node with another configuration.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub fn with_layout(&self, layout: Layout) -> Result<Self> {
        Self::at(&self.dir, layout, self.port, self.controller_port)
    }

    /// Returns this node as a founder of a dynamic quorum (KIP-853). `voters` has the id and the controller port of each
    /// founder, also of this one.
    ///
    /// # Errors
    /// The node is not among the voters, or its directory cannot be written.
    pub fn founding(&self, voters: &[(i32, u16)]) -> Result<Self> {
        let (_, controller_port) = voters.iter().find(|(id, _)| *id == self.layout.node_id).context("not a voter")?;
        let addresses: Vec<String> = voters.iter().map(|(_, port)| format!("127.0.0.1:{port}")).collect();
        // The last field is the id of the node's directory.
        let founders: Vec<String> =
            voters.iter().map(|(id, port)| format!("{id}@127.0.0.1:{port}:{id:Q>21}A")).collect();
        let mut layout =
            Layout { quorum: Quorum::Joining, initial_controllers: Some(founders.join(",")), ..self.layout.clone() };
        layout.extra.retain(|(key, _)| key != "controller.quorum.voters");
        let layout = layout.with("controller.quorum.bootstrap.servers", &addresses.join(","));
        Self::at(&self.dir, layout, self.port, *controller_port)
    }

    pub fn properties(&self) -> PathBuf {
        self.dir.join("server.properties")
    }

    /// `127.0.0.1:PORT` for clients.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    pub fn controller_port(&self) -> u16 {
        self.controller_port
    }

    pub fn layout(&self) -> &Layout {
        &self.layout
    }

    /// Makes the node run this build of Ottla from its next start on; `None` is the build under test.
    pub fn set_program(&mut self, program: Option<PathBuf>) {
        self.layout.program = program;
    }

    /// Sets an environment variable from the node's next start on.
    pub fn set_variable(&mut self, name: &'static str, value: String) {
        self.layout.environment.push((name, value));
    }

    fn program(&self) -> Result<PathBuf> {
        self.layout.program.clone().map_or_else(paths::ottla, Ok)
    }

    /// Returns the `log.dirs`, in order.
    pub fn log_dirs(&self) -> Vec<PathBuf> {
        (0..self.layout.dirs).map(|n| self.dir.join(format!("data-{n}"))).collect()
    }

    /// Formats the log directories with `kafka-storage format` or `ottla format`. Does nothing if any of the
    /// directories is already formatted.
    ///
    /// # Errors
    /// The tool fails; the error includes its output.
    pub fn format(&self, kind: Kind) -> Result<()> {
        if self.log_dirs().iter().any(|dir| dir.join("meta.properties").exists()) {
            return Ok(());
        }
        let mut command = match kind {
            Kind::Kafka => {
                let mut java = self.layout.release.jars()?.java(128, "ERROR");
                self.add_plug_ins(&mut java)?;
                java.arg("kafka.tools.StorageTool");
                java
            }
            Kind::Ottla => Command::new(self.program()?),
        };
        // An id from ZooKeeper may start with a dash, which Kafka would take for an option.
        command.args(["format", &format!("--cluster-id={}", self.layout.cluster_id), "-c"]).arg(self.properties());
        command.args(match (self.layout.quorum, &self.layout.initial_controllers) {
            (Quorum::Dynamic, _) => vec!["--standalone"],
            (Quorum::Joining, None) => vec!["--no-initial-controllers"],
            (Quorum::Joining, Some(voters)) => vec!["--initial-controllers", voters],
            (Quorum::Static, _) => Vec::new(),
        });
        command.args(self.layout.release.format_options());
        for user in &self.layout.users {
            command.args(["--add-scram", user]);
        }
        let output = command.output()?;
        if !output.status.success() {
            let text = [output.stdout, output.stderr].concat();
            bail!("format failed ({}): {}", output.status, String::from_utf8_lossy(&text));
        }
        Ok(())
    }

    /// Formats the directory if needed, starts a broker on it and waits until it responds to requests.
    ///
    /// # Errors
    /// The broker exits or does not respond in time; the error includes the end of its log.
    pub fn start(&self, kind: Kind) -> Result<Broker> {
        self.format(kind)?;
        self.start_without_format(kind)
    }

    /// The same as [`Node::start`], but without `format`: Ottla formats a new directory by itself.
    ///
    /// # Errors
    /// The same as for [`Node::start`].
    pub fn start_without_format(&self, kind: Kind) -> Result<Broker> {
        let broker = Broker::spawn(kind, self)?;
        broker.wait_until_ready()?;
        Ok(broker)
    }

    /// Starts a broker on the formatted directory and does not wait for it.
    ///
    /// # Errors
    /// The program does not exist.
    pub fn spawn(&self, kind: Kind) -> Result<Process> {
        let mut command = match kind {
            Kind::Kafka => {
                let jars = self.layout.release.jars()?;
                let mut java = if self.layout.is_measured { jars.server_java() } else { jars.java(384, "INFO") };
                // Allow the configured OAuth endpoints: Apache Kafka opens only URLs listed in this system property.
                let urls = self.layout.extra.iter().filter(|(key, _)| key.ends_with("endpoint.url"));
                let urls: Vec<&str> = urls.map(|(_, url)| url.as_str()).collect();
                if !urls.is_empty() {
                    java.arg(format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={}", urls.join(",")));
                }
                self.add_plug_ins(&mut java)?;
                java.arg("kafka.Kafka").arg(self.properties());
                java
            }
            Kind::Ottla => {
                let mut ottla = Command::new(self.program()?);
                ottla.args(["serve", "--config"]).arg(self.properties());
                ottla
            }
        };
        if self.layout.is_measured {
            command.env_remove("RUST_LOG");
        }
        command.envs(self.layout.environment.iter().map(|(name, value)| (name, value)));
        Process::start(command, &self.log(kind))
    }

    fn add_plug_ins(&self, java: &mut Command) -> Result<()> {
        if let Some(folder) = &self.layout.plug_ins {
            // The last class path counts.
            java.arg("-cp").arg(format!("{}:{}/*", self.layout.release.jars()?.classpath(), folder.display()));
        }
        Ok(())
    }

    /// Returns the path of the file that receives the output of a broker of this kind.
    pub fn log(&self, kind: Kind) -> PathBuf {
        self.dir.join(format!("{}.log", kind.name()))
    }

    /// Returns what brokers of this kind have logged.
    pub fn log_text(&self, kind: Kind) -> String {
        String::from_utf8_lossy(&std::fs::read(self.log(kind)).unwrap_or_default()).into_owned()
    }

    /// Waits until the broker responds to requests.
    ///
    /// # Errors
    /// The broker exits or does not respond in time; the error includes the end of its log.
    pub fn wait_until_ready(&self, process: &Process) -> Result<()> {
        wait_until_ready(process, self)
    }
}

impl Broker {
    /// Creates a node in `dir` and starts it.
    ///
    /// # Errors
    /// The same as for [`Node::start`].
    pub fn start(kind: Kind, dir: &Path, layout: Layout) -> Result<Self> {
        Node::new(dir, layout)?.start(kind)
    }

    pub fn kind(&self) -> Kind {
        self.kind
    }

    pub fn node(&self) -> &Node {
        &self.node
    }

    pub fn process(&self) -> &Process {
        &self.process
    }

    pub fn address(&self) -> String {
        self.node.address()
    }

    pub fn id(&self) -> i32 {
        self.node.layout.node_id
    }

    pub(super) fn spawn(kind: Kind, node: &Node) -> Result<Self> {
        Ok(Self { kind, node: node.clone(), process: node.spawn(kind)? })
    }

    pub(super) fn wait_until_ready(&self) -> Result<()> {
        let ready = self.node.wait_until_ready(&self.process);
        ready.with_context(|| format!("{} did not start on {}", self.kind.name(), self.node.dir.display()))
    }

    /// Sends SIGTERM and waits for the exit. The node can be started again.
    ///
    /// # Errors
    /// The broker does not exit in time, or its exit status is neither 0 nor 143 (a JVM's status after
    /// SIGTERM).
    pub fn stop(self) -> Result<Node> {
        self.stop_within(STOP_TIMEOUT)
    }

    pub(super) fn stop_within(self, limit: Duration) -> Result<Node> {
        let status = self.process.terminate(limit)?;
        if !status.success() && status.code() != Some(143) {
            bail!("{} exited with {status}:\n{}", self.kind.name(), self.process.log_tail());
        }
        Ok(self.node.clone())
    }

    /// Sends SIGKILL. The node can be started again.
    pub fn kill(self) -> Node {
        self.process.kill();
        self.node.clone()
    }
}

/// Waits until the broker responds to ApiVersions: the listener may be open before the broker serves requests.
fn wait_until_ready(process: &Process, node: &Node) -> Result<()> {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, node.port));
    let since = Stopwatch::start();
    loop {
        if api_versions(address).is_ok() {
            return Ok(());
        }
        // Between attempts, wait on the process instead of sleeping, so that an exit is noticed immediately.
        let pause = if node.layout.is_measured || since.elapsed() < Duration::from_millis(250) { 1 } else { 20 };
        if let Some(status) = process.wait(Duration::from_millis(pause)) {
            bail!("the broker exited with {status}; the end of its log:\n{}", process.log_tail());
        }
        if since.left_of(START_TIMEOUT).is_none() {
            bail!("the broker did not respond within {START_TIMEOUT:?}; the end of its log:\n{}", process.log_tail());
        }
    }
}

/// Sends ApiVersions v0 and returns the API key, lowest version and highest version of each API.
///
/// # Errors
/// The broker does not respond, or the response is malformed.
pub fn api_versions(address: SocketAddr) -> Result<Vec<(i16, i16, i16)>> {
    use std::io::{Read, Write};
    let mut stream = TcpStream::connect_timeout(&address, Duration::from_secs(5))?;
    stream.set_read_timeout(Some(Duration::from_secs(10)))?;
    // Length 10, key 18, version 0, correlation id 1, client id null.
    stream.write_all(&[0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0xff, 0xff])?;
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let mut response = vec![0; usize::try_from(u32::from_be_bytes(length))?.min(1 << 20)];
    stream.read_exact(&mut response)?;
    let (head, rows) = response.split_at_checked(10).context("the ApiVersions response is too short")?;
    if head.get(..6) != Some(&[0, 0, 0, 1, 0, 0]) {
        bail!("the ApiVersions response has a wrong correlation id or an error code: {head:?}");
    }
    let numbers = Vec::from_iter(rows.as_chunks().0.iter().copied().map(i16::from_be_bytes));
    Ok(numbers.as_chunks().0.iter().map(|&[key, oldest, newest]| (key, oldest, newest)).collect())
}
