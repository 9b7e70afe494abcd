//! The brokers that the benchmark compares (contenders). Ottla and Apache Kafka get the same configuration, and each is
//! started the way its users would start it.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use crate::kit::broker::{Kind, Node, api_versions};
use crate::kit::jars::Release;
use crate::kit::process::Process;
use crate::kit::{Layout, Stopwatch, metrics, paths};
use crate::raw::{Connection, admin, leader};

const TIMEOUT: Duration = Duration::from_secs(600);
const SCRAPE_INTERVAL: Duration = Duration::from_secs(5);

/// A broker to measure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Contender {
    Ottla,
    Kafka,
    /// Ottla with `--metrics`, scraped every five seconds.
    Metrics,
    /// Another build of Ottla, for example from before a change. `$OTTLA_BASELINE` holds the path of its executable.
    Baseline,
    /// Ottla whose scrubber reads at its highest default rate.
    Scrubbing,
    /// Ottla that checks all that consumers read.
    Checking,
}

impl Contender {
    const ALL: [Self; 6] = [Self::Ottla, Self::Kafka, Self::Metrics, Self::Baseline, Self::Scrubbing, Self::Checking];

    pub fn text(self) -> &'static str {
        match self {
            Self::Ottla => "ottla",
            Self::Kafka => "kafka",
            Self::Metrics => "metrics",
            Self::Baseline => "baseline",
            Self::Scrubbing => "scrubbing",
            Self::Checking => "checking",
        }
    }

    /// # Errors
    /// There is no such contender.
    pub fn read(text: &str) -> Result<Self> {
        Self::ALL.into_iter().find(|name| name.text() == text).with_context(|| format!("there is no contender {text}"))
    }
}

impl From<Kind> for Contender {
    fn from(kind: Kind) -> Self {
        match kind {
            Kind::Ottla => Self::Ottla,
            Kind::Kafka => Self::Kafka,
        }
    }
}

/// An installation of a contender: its ports and directories, which stay the same across restarts.
#[derive(Clone, Debug)]
pub struct Site {
    pub name: Contender,
    node: Node,
}

/// A running contender. Dropping it kills it.
#[derive(Debug)]
pub struct Running {
    pub site: Site,
    pub process: Process,
    /// Time from the start of the process to its first response.
    pub ready: Duration,
}

impl Site {
    /// Installs the contender in a newly formatted directory under `dir`. `configs` are additional broker settings.
    ///
    /// # Errors
    /// The directory cannot be formatted.
    pub fn new(name: Contender, dir: &Path, configs: &[(&str, &str)]) -> Result<Self> {
        Self::with_dirs(name, dir, 1, configs)
    }

    /// Does the same as [`Site::new`], with this number of `log.dirs`.
    ///
    /// # Errors
    /// The same as for [`Site::new`].
    pub fn with_dirs(name: Contender, dir: &Path, dirs: usize, configs: &[(&str, &str)]) -> Result<Self> {
        let layout = Layout { dirs, ..Layout::default() }.with("auto.create.topics.enable", "false");
        let layout = configs.iter().fold(layout, |layout, (key, value)| layout.with(key, value));
        Self::on(name, Node::new(&dir.join(name.text()), layout)?)
    }

    /// Installs the contender on this node, and formats the node's storage.
    ///
    /// # Errors
    /// The directory cannot be formatted.
    pub fn on(name: Contender, node: Node) -> Result<Self> {
        match name {
            Contender::Kafka => node.format(Kind::Kafka)?,
            _ => node.format(Kind::Ottla)?,
        }
        Ok(Self { name, node })
    }

    pub fn address(&self) -> String {
        self.node.address()
    }

    /// Returns the address of the first listener that the layout adds to the plaintext one.
    pub fn second_address(&self) -> Option<String> {
        Some(format!("localhost:{}", self.node.layout().listeners.first()?.port))
    }

    /// Returns the directory with the broker's configuration, data and log output.
    pub fn dir(&self) -> PathBuf {
        self.node.properties().with_file_name("")
    }

    /// Returns the first log directory.
    pub fn log_dir(&self) -> Option<PathBuf> {
        self.node.log_dirs().into_iter().next()
    }

    /// Returns all log directories.
    pub fn log_dirs(&self) -> Vec<PathBuf> {
        self.node.log_dirs()
    }

    /// Returns the log output of the broker.
    pub fn log(&self) -> String {
        let path = self.node.properties().with_file_name("log.txt");
        String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).into_owned()
    }

    /// Starts the broker, and waits for its first response.
    ///
    /// # Errors
    /// The broker exits or never responds.
    pub fn start(&self) -> Result<Running> {
        let process = self.spawn()?;
        let address = self.address().parse()?;
        while api_versions(address).is_err() {
            if let Some(status) = process.wait(Duration::from_millis(1)) {
                bail!("{} ended with {status}:\n{}", self.name.text(), process.log_tail());
            }
            if process.started().left_of(TIMEOUT).is_none() {
                bail!("{} does not respond:\n{}", self.name.text(), process.log_tail());
            }
        }
        let ready = process.started().elapsed();
        if self.name == Contender::Metrics {
            self.start_scraping()?;
        }
        Ok(Running { site: self.clone(), process, ready })
    }

    /// Scrapes the metrics in the background until the node exits.
    fn start_scraping(&self) -> Result<()> {
        let address = metrics::address(&self.dir().join("log.txt"))?;
        std::thread::spawn(move || {
            while metrics::scrape(&address).is_ok() {
                crate::pause::until(Stopwatch::start(), SCRAPE_INTERVAL);
            }
        });
        Ok(())
    }

    /// Starts the broker without waiting for it.
    ///
    /// # Errors
    /// The executable is missing.
    pub fn spawn(&self) -> Result<Process> {
        let dir = self.dir();
        let mut command = match self.name {
            Contender::Ottla => ottla(&paths::ottla()?, &self.node, &[]),
            Contender::Metrics => ottla(&paths::ottla()?, &self.node, &["--metrics=0"]),
            Contender::Scrubbing => ottla(&paths::ottla()?, &self.node, &["--override=ottla.scrub.interval.ms=100"]),
            Contender::Checking => {
                ottla(&paths::ottla()?, &self.node, &["--override=ottla.read.check.max.bytes.per.second=-1"])
            }
            Contender::Baseline => {
                let program = std::env::var_os("OTTLA_BASELINE").context("OTTLA_BASELINE is not set")?;
                ottla(Path::new(&program), &self.node, &[])
            }
            Contender::Kafka => kafka(&self.node)?,
        };
        command.env_remove("RUST_LOG");
        Process::start(command, &dir.join("log.txt"))
    }
}

impl Running {
    pub fn address(&self) -> String {
        self.site.address()
    }

    /// # Errors
    /// The process has exited.
    pub fn resident_mib(&self) -> Result<f64> {
        Ok(self.process.resident_kib()?.0 as f64 / 1024.0)
    }

    /// Deletes a topic, and waits until its files are gone, so that this work falls into no measurement. The broker
    /// needs `log.segment.delete.delay.ms=0`.
    ///
    /// # Errors
    /// The request is rejected, or the files stay.
    pub fn delete_topic(&self, topic: &str) -> Result<()> {
        admin::delete(&mut Connection::open(&self.address())?, topic)?;
        let log_dir = self.site.log_dir().context("the broker has no log directory")?;
        let prefix = format!("{topic}-");
        leader::eventually(&format!("the files of {topic} are gone"), || {
            for entry in std::fs::read_dir(&log_dir)? {
                let name = entry?.file_name();
                ensure!(!name.to_string_lossy().starts_with(&prefix), "{} is left", name.display());
            }
            Ok(())
        })
    }

    /// Shuts the broker down (SIGTERM). Returns its site and how long the shutdown took.
    ///
    /// # Errors
    /// The process does not exit in time.
    pub fn stop(self) -> Result<(Site, Duration)> {
        let watch = Stopwatch::start();
        self.process.terminate(TIMEOUT)?;
        Ok((self.site.clone(), watch.elapsed()))
    }

    pub fn kill(self) -> Site {
        self.process.kill();
        self.site.clone()
    }
}

/// Returns the command that runs a build of Ottla on this node.
fn ottla(program: &Path, node: &Node, options: &[&str]) -> Command {
    let mut ottla = Command::new(program);
    ottla.args(["serve", "--config"]).arg(node.properties()).args(options);
    ottla
}

fn kafka(node: &Node) -> Result<Command> {
    let mut java = server_jvm(node.layout().release)?;
    java.arg("kafka.Kafka").arg(node.properties());
    Ok(java)
}

/// Returns a `java` command with heap and garbage collector as in `kafka-server-start.sh` and `kafka-run-class.sh`.
pub(super) fn server_jvm(release: Release) -> Result<Command> {
    let jars = release.jars()?;
    // Reuse the logging setup of Kafka's command line tools: copy only their system properties (`-D` options).
    let tool_command = jars.java(128, "WARN");
    let logging = tool_command.get_args().filter(|arg| arg.to_string_lossy().starts_with("-D"));
    let mut java = Command::new("java");
    java.args(["-Xmx1G", "-Xms1G", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20"])
        .args(["-XX:InitiatingHeapOccupancyPercent=35", "-XX:+ExplicitGCInvokesConcurrent"])
        .args(logging)
        .args(["-cp", &jars.classpath()])
        .env_remove("JAVA_TOOL_OPTIONS");
    Ok(java)
}
