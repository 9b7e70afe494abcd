//! The brokers that the benchmark compares (contenders). Ottla and Apache Kafka get the same configuration, and each is
//! started the way its users would start it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::kit::broker::{Kind, Node};
use crate::kit::process::Process;
use crate::kit::{Layout, Stopwatch, metrics};
use crate::raw::{Connection, admin};
use crate::wait;

const TIMEOUT: Duration = Duration::from_secs(600);
const SCRAPE_INTERVAL: Duration = Duration::from_secs(5);
const FLUSH_MESSAGES: &str = "log.flush.interval.messages";
/// The settings for [`Running::delete_topic`]. Without the second, Kafka deletes no files in its first 30 seconds, and
/// that wait would count as warm-up.
pub const PROMPT_DELETION: [(&str, &str); 2] =
    [("log.segment.delete.delay.ms", "0"), ("log.initial.task.delay.ms", "0")];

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

    pub fn kind(self) -> Kind {
        if self == Self::Kafka { Kind::Kafka } else { Kind::Ottla }
    }

    /// Returns the layout with which a node is this contender.
    ///
    /// # Errors
    /// The baseline is not named.
    pub fn layout(self, layout: Layout) -> Result<Layout> {
        let mut layout = Layout { is_measured: true, ..layout };
        // Compare equal work: Kafka does not sync for a leader that is alone in its ISR. This value is Kafka's default,
        // and spelling it out turns Ottla's syncs off. A workload's own value comes later in the file, and so wins.
        layout.extra.insert(0, (FLUSH_MESSAGES.to_owned(), i64::MAX.to_string()));
        Ok(match self {
            Self::Ottla | Self::Kafka => layout,
            Self::Metrics => layout.with("ottla.metrics.listener", "0"),
            Self::Scrubbing => layout.with("ottla.scrub.interval.ms", "100"),
            Self::Checking => layout.with("ottla.read.check.max.bytes.per.second", "-1"),
            Self::Baseline => {
                let program = std::env::var_os("OTTLA_BASELINE").context("OTTLA_BASELINE is not set")?;
                Layout { program: Some(program.into()), ..layout }
            }
        })
    }

    /// If this contender is scraped, scrapes a node in the background until it exits.
    pub(super) fn start_scraping(self, node: &Node) -> Result<()> {
        if self != Self::Metrics {
            return Ok(());
        }
        let address = metrics::address(&node.log(Kind::Ottla))?;
        std::thread::spawn(move || {
            while metrics::scrape(&address).is_ok() {
                crate::pause::until(Stopwatch::start(), SCRAPE_INTERVAL);
            }
        });
        Ok(())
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
        Self::on(name, &Node::new(&dir.join(name.text()), layout)?)
    }

    /// Installs the contender on this node, and formats the node's storage.
    ///
    /// # Errors
    /// The directory cannot be formatted.
    pub fn on(name: Contender, node: &Node) -> Result<Self> {
        let node = node.with_layout(name.layout(node.layout().clone())?)?;
        node.format(name.kind())?;
        Ok(Self { name, node })
    }

    /// Removes the setting with which [`Contender::layout`] turns Ottla's syncs off.
    ///
    /// # Errors
    /// The configuration cannot be written.
    pub fn with_default_syncs(self) -> Result<Self> {
        let mut layout = self.node.layout().clone();
        layout.extra.retain(|(key, _)| key != FLUSH_MESSAGES);
        Ok(Self { name: self.name, node: self.node.with_layout(layout)? })
    }

    pub fn address(&self) -> String {
        self.node.address()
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
        self.node.log_text(self.name.kind())
    }

    /// Starts the broker, and waits for its first response.
    ///
    /// # Errors
    /// The broker exits or never responds.
    pub fn start(&self) -> Result<Running> {
        let process = self.spawn()?;
        self.node.wait_until_ready(&process).context(self.name.text())?;
        let ready = process.started().elapsed();
        self.name.start_scraping(&self.node)?;
        Ok(Running { site: self.clone(), process, ready })
    }

    /// Starts the broker without waiting for it.
    ///
    /// # Errors
    /// The executable is missing.
    pub fn spawn(&self) -> Result<Process> {
        self.node.spawn(self.name.kind())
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
        wait_until_deleted(&log_dir, topic)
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

/// Runs `measure` on a new node of each contender, one after the other.
///
/// # Errors
/// A node does not start, or `measure` fails.
pub fn on_new_nodes(
    dir: &Path,
    layout: &Layout,
    contenders: &[Contender],
    mut measure: impl FnMut(&Running) -> Result<()>,
) -> Result<()> {
    for contender in contenders {
        eprintln!("  {}", contender.text());
        let dir = dir.join(contender.text());
        let node = Node::new(&dir, layout.clone().with("log.segment.delete.delay.ms", "0"))?;
        let running = Site::on(*contender, &node)?.start()?;
        measure(&running).with_context(|| contender.text())?;
        drop(running);
        std::fs::remove_dir_all(&dir)?;
    }
    Ok(())
}

/// Waits until a log directory has no files of a deleted topic.
///
/// # Errors
/// The files stay.
pub fn wait_until_deleted(log_dir: &Path, topic: &str) -> Result<()> {
    let prefix = format!("{topic}-");
    wait::eventually(&format!("the files of {topic} are gone"), || {
        for entry in std::fs::read_dir(log_dir)? {
            let name = entry?.file_name();
            ensure!(!name.to_string_lossy().starts_with(&prefix), "{} is left", name.display());
        }
        Ok(())
    })
}
