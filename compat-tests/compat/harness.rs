//! Resources shared by the checks of one run: the broker under test (the "judged" broker), Apache Kafka as the
//! reference, and one JVM for Kafka's tools.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use anyhow::{Result, anyhow};

use super::Options;
use crate::compat::libraries::clients::OldCluster;
use crate::kit::{Broker, Cluster, Kind, Layout, Scratch, Tools};

/// The shared resources. Each broker is started on first use.
pub struct Harness {
    pub options: Options,
    pub tools: Tools,
    scratch: Scratch,
    judged: OnceLock<Result<Target, String>>,
    reference: OnceLock<Result<Target, String>>,
    old_cluster: OnceLock<Result<OldCluster, String>>,
    /// The targets started by `with_broker` and `with_cluster`, by name.
    dedicated: Mutex<BTreeMap<&'static str, Arc<Started>>>,
    /// The folders that [`Harness::folder`] has made, each with the name of its check.
    folders: Mutex<Vec<(String, PathBuf)>>,
}

/// A started broker, or its startup error.
type Started = OnceLock<Result<Target, String>>;

/// A broker or cluster that the checks connect to.
pub struct Target {
    pub address: String,
    /// The paths, addresses and ports of this target, each with the placeholder that replaces it in compared output.
    pub local: Vec<(String, String)>,
    broker: Option<Broker>,
    /// The cluster, if the target has three nodes. In that case `address` lists all three.
    pub cluster: Option<Mutex<Cluster>>,
}

impl Target {
    /// Returns the common prefix of the log directories (`PREFIX-0`, `PREFIX-1`), if the harness started the broker.
    pub fn log_dir_prefix(&self) -> Option<String> {
        let first = self.broker.as_ref()?.node().log_dirs().into_iter().next()?;
        first.to_str()?.strip_suffix("-0").map(str::to_owned)
    }

    /// Returns the address of the controller, if the harness started the node.
    pub fn controller(&self) -> Option<String> {
        Some(format!("127.0.0.1:{}", self.broker.as_ref()?.node().controller_port()))
    }

    /// Fails if a broker that the harness started has exited.
    pub fn ensure_running(&self) -> Result<()> {
        if let Some(cluster) = &self.cluster {
            let cluster = cluster.lock().unwrap_or_else(PoisonError::into_inner);
            return cluster.running().try_for_each(|broker| broker.process().ensure_running());
        }
        self.broker.as_ref().map_or(Ok(()), |broker| broker.process().ensure_running())
    }
}

impl Harness {
    pub fn new(options: &Options) -> Result<Self> {
        Ok(Self {
            options: options.clone(),
            tools: Tools::default(),
            scratch: Scratch::new("compat")?,
            judged: OnceLock::new(),
            reference: OnceLock::new(),
            old_cluster: OnceLock::new(),
            dedicated: Mutex::default(),
            folders: Mutex::default(),
        })
    }

    /// Returns the broker under test.
    pub fn judged(&self) -> Result<&Target> {
        let start = || match &self.options.address {
            Some(address) => Ok(Target {
                address: address.clone(),
                local: vec![(address.clone(), "ADDRESS".to_owned())],
                broker: None,
                cluster: None,
            }),
            None => Self::start(self.options.against, &self.path().join("judged"), Layout::default()),
        };
        target(self.judged.get_or_init(|| start().map_err(|error| format!("{error:#}"))))
    }

    /// Returns the reference broker, Apache Kafka.
    pub fn reference(&self) -> Result<&Target> {
        let start = || Self::start(Kind::Kafka, &self.path().join("reference"), Layout::default());
        target(self.reference.get_or_init(|| start().map_err(|error| format!("{error:#}"))))
    }

    /// Returns the judged cluster whose topics have a long history. Checks only read from it.
    pub fn old_cluster(&self) -> Result<&OldCluster> {
        let start = || OldCluster::with_all_topics(self.options.against, &self.path().join("old-cluster"));
        let started = self.old_cluster.get_or_init(|| start().map_err(|error| format!("{error:#}")));
        started.as_ref().map_err(|error| anyhow!("{error}"))
    }

    /// Starts a judged broker and a reference broker that no other check uses.
    pub fn pair(&self, name: &str, layout: &Layout) -> Result<(Target, Target)> {
        let folder = self.folder(name)?;
        let start = |kind, target| Self::start(kind, &folder.join(target), layout.clone());
        std::thread::scope(|scope| {
            let theirs = scope.spawn(|| start(Kind::Kafka, "reference"));
            let ours = start(self.options.against, "judged");
            Ok((ours?, theirs.join().map_err(|_| anyhow!("starting Apache Kafka panicked"))??))
        })
    }

    /// Starts a judged cluster and a reference cluster of three nodes each.
    pub fn clusters(&self, name: &str, layout: &Layout) -> Result<(Target, Target)> {
        let folder = self.folder(name)?;
        let start = |kind, target| Self::start_cluster(kind, &folder.join(target), layout);
        std::thread::scope(|scope| {
            let theirs = scope.spawn(|| start(Kind::Kafka, "reference"));
            let ours = start(self.options.against, "judged");
            Ok((ours?, theirs.join().map_err(|_| anyhow!("starting Apache Kafka panicked"))??))
        })
    }

    /// Runs `check` on a judged broker with this layout. Checks that pass the same `name` share one broker. With
    /// `--address`, the broker at that address is used and `layout` is ignored.
    pub fn with_broker<T>(
        &self,
        name: &'static str,
        layout: Layout,
        check: impl FnOnce(&Target) -> Result<T>,
    ) -> Result<T> {
        self.with_target(name, |kind, dir| Self::start(kind, dir, layout), check)
    }

    /// Does the same as [`Harness::with_broker`] on a cluster of three nodes.
    pub fn with_cluster<T>(
        &self,
        name: &'static str,
        layout: &Layout,
        check: impl FnOnce(&Target) -> Result<T>,
    ) -> Result<T> {
        self.with_target(name, |kind, dir| Self::start_cluster(kind, dir, layout), check)
    }

    fn with_target<T>(
        &self,
        name: &'static str,
        start: impl FnOnce(Kind, &Path) -> Result<Target>,
        check: impl FnOnce(&Target) -> Result<T>,
    ) -> Result<T> {
        if self.options.address.is_some() {
            return check(self.judged()?);
        }
        let started =
            Arc::clone(self.dedicated.lock().unwrap_or_else(PoisonError::into_inner).entry(name).or_default());
        let start = || start(self.options.against, &self.path().join(name)).map_err(|error| format!("{error:#}"));
        check(target(started.get_or_init(start))?)
    }

    /// Returns true if the judged broker is Ottla, built from this checkout.
    pub fn judges_ottla(&self) -> bool {
        self.options.against == Kind::Ottla && self.options.address.is_none()
    }

    /// Returns the limit for a time whose tight limit is `tight`. Without `--tight` it is ten times as long, so that a
    /// busy machine or an unoptimized build fails no check.
    pub fn allow(&self, tight: Duration) -> Duration {
        if self.options.tight { tight } else { tight * 10 }
    }

    /// Creates a directory for one check.
    pub fn folder(&self, name: &str) -> Result<PathBuf> {
        let mut folders = self.folders.lock().unwrap_or_else(PoisonError::into_inner);
        let safe: String = name.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '-' }).collect();
        let path = self.path().join(format!("{safe}-{}", folders.len()));
        std::fs::create_dir_all(&path)?;
        folders.push((name.to_owned(), path.clone()));
        Ok(path)
    }

    /// Frees the disk of a check that has passed.
    pub fn remove_folders(&self, name: &str) {
        let folders = self.folders.lock().unwrap_or_else(PoisonError::into_inner).clone();
        for (_, path) in folders.iter().filter(|(check, _)| check == name) {
            // Ignore errors: the check may have removed the folder, and what is left goes at the end of the run.
            let _ = std::fs::remove_dir_all(path);
        }
    }

    fn path(&self) -> &Path {
        self.scratch.path()
    }

    /// Keeps logs and directories after a failure.
    #[expect(clippy::print_stdout, reason = "part of the report")]
    pub fn keep(&self) {
        self.scratch.keep();
        println!("logs and directories are kept in {}", self.path().display());
    }

    fn start(kind: Kind, dir: &Path, layout: Layout) -> Result<Target> {
        let broker = Broker::start(kind, dir, layout)?;
        let node = broker.node();
        let local = vec![
            (dir.display().to_string(), "DIR".to_owned()),
            (node.address(), "ADDRESS".to_owned()),
            (node.port().to_string(), "PORT".to_owned()),
            (node.controller_port().to_string(), "CONTROLLER_PORT".to_owned()),
        ];
        Ok(Target { address: node.address(), local, broker: Some(broker), cluster: None })
    }

    fn start_cluster(kind: Kind, dir: &Path, layout: &Layout) -> Result<Target> {
        let cluster = Cluster::start(kind, dir, layout)?;
        let mut local = vec![(dir.display().to_string(), "DIR".to_owned())];
        for node in cluster.nodes() {
            let id = node.layout().node_id;
            local.push((node.address(), format!("ADDRESS-{id}")));
            local.push((node.port().to_string(), format!("PORT-{id}")));
            local.push((node.controller_port().to_string(), format!("CONTROLLER_PORT-{id}")));
        }
        Ok(Target { address: cluster.addresses(), local, broker: None, cluster: Some(Mutex::new(cluster)) })
    }
}

fn target(target: &Result<Target, String>) -> Result<&Target> {
    target.as_ref().map_err(|error| anyhow!("{error}"))
}
