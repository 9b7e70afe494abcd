//! Commands that run the test applications. Each application is built once, with pinned dependencies, and cached.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::kit::cache::{cached, run};
use crate::kit::{jars, paths, python};

/// Name and content of a source file.
type File = (&'static str, &'static str);

const KAFKA: &[File] = &[("WordCount.java", include_str!("../../../applications/kafka/WordCount.java"))];
const SPRING: &[File] = &[
    ("pom.xml", include_str!("../../../applications/spring/pom.xml")),
    ("Copy.java", include_str!("../../../applications/spring/Copy.java")),
];
const FLINK: &[File] = &[
    ("pom.xml", include_str!("../../../applications/flink/pom.xml")),
    ("Copy.java", include_str!("../../../applications/flink/Copy.java")),
];
const QUIX: &[File] = &[
    python::VERSION,
    ("requirements.txt", include_str!("../../../applications/quix/requirements.txt")),
    ("copy_topic.py", include_str!("../../../applications/quix/copy_topic.py")),
];

/// Returns the command that runs the Kafka Streams word count.
pub fn word_count() -> Result<Command> {
    let jars = jars::ensure()?;
    let dir = cached("application-kafka", KAFKA, |dir| javac(dir, &jars.classpath(), "WordCount.java"))?;
    let mut java = jars.java(256, "WARN");
    java.arg("-cp").arg(format!("{}:{}", dir.display(), jars.classpath())).arg("WordCount");
    Ok(java)
}

/// Returns the command that runs `Defaults.java`, which uses the classes of two other applications.
pub fn defaults() -> Result<Command> {
    let (jars, folder) = (jars::ensure()?, paths::checkout()?.join("compat-tests/applications/kafka"));
    let read = |name| std::fs::read_to_string(folder.join(name));
    let (main, traffic, word_count) = (read("Defaults.java")?, read("Traffic.java")?, read("WordCount.java")?);
    let files = [("Defaults.java", &*main), ("Traffic.java", &*traffic), ("WordCount.java", &*word_count)];
    let classpath = format!(".:{}", jars.classpath());
    let dir = cached("application-defaults", &files, |dir| javac(dir, &classpath, "Defaults.java"))?;
    let mut java = jars.java(384, "INFO");
    java.arg("-cp").arg(format!("{}:{}", dir.display(), jars.classpath())).arg("Defaults");
    Ok(java)
}

pub fn spring() -> Result<Command> {
    maven("application-spring", SPRING)
}

pub fn flink() -> Result<Command> {
    maven("application-flink", FLINK)
}

pub fn quix() -> Result<Command> {
    let dir = cached("application-quix", QUIX, |dir| python::install(dir, "requirements.txt", "packages"))?;
    let mut python = python::python();
    python.env("PYTHONPATH", dir.join("packages")).arg(dir.join("copy_topic.py"));
    Ok(python)
}

/// Returns the command that runs `Copy.java` with the dependencies of its `pom.xml`.
fn maven(name: &str, files: &[File]) -> Result<Command> {
    let dir = cached(name, files, |dir| {
        let mut maven = Command::new("mvn");
        maven.args(["-q", "-B", "dependency:copy-dependencies", "-DincludeScope=runtime", "-DoutputDirectory=libs"]);
        run(maven, dir)?;
        javac(dir, "libs/*", "Copy.java")
    })?;
    let mut java = Command::new("java");
    java.args(["-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"])
        // Open these JDK packages, because Flink serializes their classes by reflection.
        .args(["--add-opens=java.base/java.util=ALL-UNNAMED", "--add-opens=java.base/java.lang=ALL-UNNAMED"])
        .args(["-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp"])
        .arg(format!("{}:{}/libs/*", dir.display(), dir.display()))
        .arg("Copy")
        .env_remove("JAVA_TOOL_OPTIONS");
    Ok(java)
}

fn javac(dir: &Path, classpath: &str, source: &str) -> Result<()> {
    let mut javac = Command::new("javac");
    javac.args(["-nowarn", "-cp", classpath, source]);
    run(javac, dir).map(drop)
}
