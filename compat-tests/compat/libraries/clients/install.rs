//! Installs the test program of each client library. Pinned library versions are downloaded from their package
//! registries, and each build is cached.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use anyhow::{Context, Result, anyhow};
use checks::Need;
use checks::need::environment::OLD_JAVA;

use crate::kit::cache::{cached, run};
use crate::kit::go::go;
use crate::kit::{paths, python};

/// A client's test program, identified by its language and its name (for Java, the library version).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Program {
    /// A Python script. It uses the packages listed in `requirements.txt`.
    Python(&'static str),
    /// A Node script. It uses the packages listed in `package-lock.json`.
    Node(&'static str),
    /// `Client.java`, built against this version of kafka-clients.
    Java(&'static str),
    /// A package of the Go module in `clients/go`.
    Go(&'static str),
    /// A binary of the crate in `clients/rust`.
    Rust(&'static str),
}

/// Name and content of a source file.
type File = (&'static str, &'static str);

const PYTHON: &[File] = &[
    python::VERSION,
    ("requirements.txt", include_str!("../../../clients/python/requirements.txt")),
    ("requirements-old.txt", include_str!("../../../clients/python/requirements-old.txt")),
];

const NODE: &[File] = &[
    ("package.json", include_str!("../../../clients/node/package.json")),
    ("package-lock.json", include_str!("../../../clients/node/package-lock.json")),
];

const JAVA: &[File] = &[
    ("pom.xml", include_str!("../../../clients/java/pom.xml")),
    ("Client.java", include_str!("../../../clients/java/Client.java")),
    ("Share.java", include_str!("../../../clients/java/Share.java")),
];

const GO: &[File] = &[
    ("go.mod", include_str!("../../../clients/go/go.mod")),
    ("go.sum", include_str!("../../../clients/go/go.sum")),
    ("contract/contract.go", include_str!("../../../clients/go/contract/contract.go")),
    ("kafka-go/main.go", include_str!("../../../clients/go/kafka-go/main.go")),
    ("kgo/main.go", include_str!("../../../clients/go/kgo/main.go")),
    ("kgo/share.go", include_str!("../../../clients/go/kgo/share.go")),
    ("sarama/main.go", include_str!("../../../clients/go/sarama/main.go")),
    ("serializers/formats.go", include_str!("../../../clients/go/serializers/formats.go")),
    ("serializers/main.go", include_str!("../../../clients/go/serializers/main.go")),
];

const RUST: &[File] = &[
    ("Cargo.toml", include_str!("../../../clients/rust/Cargo.toml")),
    ("Cargo.lock", include_str!("../../../clients/rust/Cargo.lock")),
    ("contract.rs", include_str!("../../../clients/rust/contract.rs")),
    ("kcat.rs", include_str!("../../../clients/rust/kcat.rs")),
    ("rdkafka.rs", include_str!("../../../clients/rust/rdkafka.rs")),
    ("rskafka.rs", include_str!("../../../clients/rust/rskafka.rs")),
];

impl Program {
    /// Returns what the program is built and run with.
    pub fn needs(self) -> &'static [Need] {
        match self {
            Self::Python(_) => &[Need::Python],
            Self::Node(_) => &[Need::Node],
            Self::Java(version) if needs_old_java(version) => &[Need::Java, Need::OldJava],
            Self::Java(_) => &[Need::Java],
            Self::Go(_) => &[Need::Go],
            Self::Rust(_) => &[Need::Librdkafka, Need::Kcat],
        }
    }

    /// Returns the program's command, and installs the program if necessary. The caller adds the arguments, which
    /// `clients/README.md` describes.
    ///
    /// # Errors
    /// A registry or a compiler fails. The error includes the output of the failed command.
    pub fn command(self) -> Result<Command> {
        let dir = self.folder().with_context(|| format!("{self:?} cannot be installed"))?;
        let source = |file: String| Ok::<_, anyhow::Error>(paths::checkout()?.join("compat-tests/clients").join(file));
        Ok(match self {
            Self::Python(name) => {
                let mut python = python::python();
                // Keep Python from writing bytecode into the checkout.
                python.env("PYTHONPATH", dir.join("packages")).env("PYTHONDONTWRITEBYTECODE", "1");
                python.env("OTTLA_OLD_PACKAGES", dir.join("packages-old"));
                python.arg(source(format!("python/{name}.py"))?);
                python
            }
            Self::Node(name) => {
                let mut node = Command::new("node");
                node.env("OTTLA_MODULES", &dir).env_remove("NODE_OPTIONS").arg(source(format!("node/{name}.mjs"))?);
                node
            }
            Self::Java(version) => {
                let mut java = jdk_program("java", version)?;
                java.args(["-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp"])
                    .arg(classpath(&dir))
                    .arg("Client")
                    .env_remove("JAVA_TOOL_OPTIONS");
                java
            }
            Self::Go(name) | Self::Rust(name) => {
                let mut binary = Command::new(dir.join("bin").join(name));
                binary.env("RUST_BACKTRACE", "0");
                binary
            }
        })
    }

    /// Returns the installation directory: one per language, or for Java one per library version. The first caller
    /// creates it; others wait.
    fn folder(self) -> Result<PathBuf> {
        type Folder = OnceLock<Result<PathBuf, String>>;
        static FOLDERS: Mutex<BTreeMap<&str, Arc<Folder>>> = Mutex::new(BTreeMap::new());
        let kind = match self {
            Self::Python(_) => "python",
            Self::Node(_) => "node",
            Self::Java(version) => version,
            Self::Go(_) => "go",
            Self::Rust(_) => "rust",
        };
        let folder = Arc::clone(FOLDERS.lock().unwrap_or_else(PoisonError::into_inner).entry(kind).or_default());
        let result = folder.get_or_init(|| self.install().map_err(|error| format!("{error:#}")));
        result.clone().map_err(|error| anyhow!("{error}"))
    }

    fn install(self) -> Result<PathBuf> {
        match self {
            Self::Python(_) => cached("clients-python", PYTHON, |dir| {
                python::install(dir, "requirements.txt", "packages")?;
                python::install(dir, "requirements-old.txt", "packages-old")
            }),
            Self::Node(_) => cached("clients-node", NODE, |dir| {
                let mut npm = Command::new("npm");
                npm.args(["ci", "--ignore-scripts", "--no-audit", "--no-fund", "--loglevel", "error"]);
                run(npm, dir).map(drop)
            }),
            Self::Java(version) => cached(&format!("kafka-clients-{version}"), JAVA, |dir| java(dir, version)),
            Self::Go(_) => cached("clients-go", GO, |dir| {
                std::fs::create_dir(dir.join("bin"))?;
                let sarama = std::fs::read_to_string(dir.join("sarama/main.go"))?;
                std::fs::create_dir(dir.join("oldsarama"))?;
                std::fs::write(dir.join("oldsarama/main.go"), sarama.replace("IBM/sarama", "Shopify/sarama"))?;
                let mut go = go()?;
                go.args(["build", "-mod=readonly", "-o", "bin/", "./..."]).env("GOFLAGS", "");
                run(go, dir).map(drop)
            }),
            Self::Rust(_) => cached("clients-rust", RUST, rust),
        }
    }
}

fn java(dir: &Path, version: &str) -> Result<()> {
    let mut maven = Command::new("mvn");
    maven.args(["-q", "-B", &format!("-Dkafka={version}"), "dependency:copy-dependencies"]);
    maven.args(["-DincludeScope=runtime", "-DoutputDirectory=libs"]);
    run(maven, dir)?;
    let mut javac = jdk_program("javac", version)?;
    javac.arg("-cp").arg(classpath(dir)).arg("Client.java");
    // The share consumer came with version 4.
    javac.args((!version.starts_with(['2', '3'])).then_some("Share.java"));
    run(javac, dir).map(drop)
}

fn needs_old_java(client_version: &str) -> bool {
    client_version.starts_with("2.")
}

/// Returns `java` or `javac`, from a JDK on which this version of kafka-clients works.
fn jdk_program(name: &str, client_version: &str) -> Result<Command> {
    if needs_old_java(client_version) { Ok(Command::new(OLD_JAVA.bin()?.join(name))) } else { Ok(Command::new(name)) }
}

fn classpath(dir: &Path) -> String {
    format!("{}:{}/libs/*", dir.display(), dir.display())
}

fn rust(dir: &Path) -> Result<()> {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    // Use a separate target directory instead of one inherited from the environment or a configuration file.
    let target = dir.join("target");
    cargo.args(["build", "--quiet", "--locked", "--bins"]).env("CARGO_TARGET_DIR", &target).env_remove("RUSTFLAGS");
    run(cargo, dir)?;
    std::fs::create_dir(dir.join("bin"))?;
    for name in ["kcat", "rskafka", "rust-rdkafka"] {
        std::fs::copy(target.join("debug").join(name), dir.join("bin").join(name))?;
    }
    Ok(std::fs::remove_dir_all(target)?)
}
