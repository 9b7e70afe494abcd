//! The jars of the releases of Apache Kafka that tests run, and a launcher for their tools. The jars are downloaded and
//! the launcher is compiled on first use; both are then cached.

use std::path::PathBuf;
use std::process::Command;
use std::sync::OnceLock;

use anyhow::{Result, bail};
pub use checks::kafka::VERSION;

use super::cache::{cached, run};

/// A release of Apache Kafka.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Release {
    /// The release that Ottla is compared with.
    #[default]
    Judge,
    /// The last release of Kafka 3, from which most clusters migrate. Migration tests run against it too.
    Second,
    /// The newest release with Trogdor and the file connectors.
    AllTools,
    /// The oldest release that a mirror copies from. It runs with ZooKeeper.
    Oldest,
}

const LAUNCHER: &str = include_str!("java/Launcher.java");
const NEW_TOPICS: &str = include_str!("java/NewTopics.java");
const WORKERS: &str = include_str!("java/Workers.java");
const LOG4J: &str = include_str!("java/log4j2.xml");

/// Everything that a JVM needs to run Kafka or one of its tools.
#[derive(Clone, Debug)]
pub struct Jars {
    libs: PathBuf,
    launcher: PathBuf,
}

/// Returns the jars of [`Release::Judge`].
///
/// # Errors
/// The same as for [`Release::jars`].
pub fn ensure() -> Result<&'static Jars> {
    Release::Judge.jars()
}

impl Release {
    /// Returns the version number.
    pub fn version(self) -> &'static str {
        match self {
            Self::Judge => VERSION,
            Self::Second => "3.9.2",
            Self::Oldest => "2.8.2",
            Self::AllTools => checks::kafka::ALL_TOOLS_VERSION,
        }
    }

    /// Returns the options that make either program format a directory that this release can run.
    pub fn format_options(self) -> &'static [&'static str] {
        match self {
            Self::Judge | Self::Oldest => &[],
            Self::Second => &["--release-version", "3.9"],
            Self::AllTools => &["--release-version", "4.3"],
        }
    }

    /// Returns the jars, fetched with Maven if they are not in the cache.
    ///
    /// # Errors
    /// Maven or javac is missing or fails; the error has its output.
    pub fn jars(self) -> Result<&'static Jars> {
        static JARS: [OnceLock<Result<Jars, String>>; 4] = [const { OnceLock::new() }; 4];
        let [judge, second, all_tools, oldest] = &JARS;
        let jars = match self {
            Self::Judge => judge,
            Self::Second => second,
            Self::AllTools => all_tools,
            Self::Oldest => oldest,
        };
        match jars.get_or_init(|| self.fetch().map_err(|error| format!("{error:#}"))) {
            Ok(jars) => Ok(jars),
            Err(error) => bail!("Apache Kafka's jars cannot be fetched: {error}"),
        }
    }

    fn fetch(self) -> Result<Jars> {
        let libs = checks::kafka::libs(self.version())?;
        // The tools that the launcher runs are those of the judge.
        let judge = checks::kafka::libs(VERSION)?;
        let sources = [
            ("Launcher.java", LAUNCHER),
            ("NewTopics.java", NEW_TOPICS),
            ("Workers.java", WORKERS),
            ("log4j2.xml", LOG4J),
        ];
        let launcher = cached("launcher", &sources, |dir| {
            let mut javac = Command::new("javac");
            javac.arg("-cp").arg(format!("{}/*", judge.display())).args([
                "Launcher.java",
                "NewTopics.java",
                "Workers.java",
            ]);
            run(javac, dir).map(drop)
        })?;
        Ok(Jars { libs, launcher })
    }
}

impl Jars {
    /// Returns a `java` command with Kafka's classes and a log4j configuration that logs `level` and above to stderr.
    pub fn java(&self, heap_mib: u32, level: &str) -> Command {
        let mut command = Command::new("java");
        command
            .arg(format!("-Xmx{heap_mib}m"))
            .args(["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Djava.awt.headless=true"])
            // Without these, Java warns on stderr about Kafka's compression libraries and its index files.
            .args(["--enable-native-access=ALL-UNNAMED", "--sun-misc-unsafe-memory-access=allow"])
            .arg(format!("-Dottla.log={level}"))
            // Disable log4j's direct encoders, which share one buffer between all threads. Otherwise, when two tools
            // log at the same moment, the lines of one could end up in the output of the other.
            .arg("-Dlog4j2.enable.direct.encoders=false")
            .arg(format!("-Dlog4j2.configurationFile={}", self.launcher.join("log4j2.xml").display()))
            .args(["-cp", &self.classpath()])
            .env_remove("JAVA_TOOL_OPTIONS");
        command
    }

    /// Returns a `java` command with heap and garbage collector as in `kafka-server-start.sh` and `kafka-run-class.sh`.
    pub fn server_java(&self) -> Command {
        // Reuse the logging setup of Kafka's command line tools: copy only their system properties (`-D` options).
        let tool_command = self.java(128, "WARN");
        let logging = tool_command.get_args().filter(|arg| arg.to_string_lossy().starts_with("-D"));
        let mut java = Command::new("java");
        java.args(["-Xmx1G", "-Xms1G", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20"])
            .args(["-XX:InitiatingHeapOccupancyPercent=35", "-XX:+ExplicitGCInvokesConcurrent"])
            .args(logging)
            .args(["-cp", &self.classpath()])
            .env_remove("JAVA_TOOL_OPTIONS");
        java
    }

    /// Returns the class path: the launcher's folder and every jar.
    pub fn classpath(&self) -> String {
        format!("{}:{}/*", self.launcher.display(), self.libs.display())
    }
}
