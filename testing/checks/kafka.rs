//! The pinned jars of Apache Kafka, and the message schemas in them.

mod jar;

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value as Json;

use crate::cache::{cached, run};

/// The version that Ottla is compared with. Must match the version in `kafka/pom.xml`.
pub const VERSION: &str = "4.4.0";

/// The newest version whose Trogdor is in Maven Central. MirrorMaker and the file connectors are taken from it too.
pub const ALL_TOOLS_VERSION: &str = "4.3.1";

const POM: &str = include_str!("kafka/pom.xml");

/// Returns the folder with the jars of a release. Fetches them with Maven if they are not in the cache.
///
/// # Errors
/// Maven is missing or fails; the error has its output.
pub fn libs(version: &str) -> Result<PathBuf> {
    let dir = cached(&format!("kafka-{version}"), &[("pom.xml", &pom(version))], |dir| {
        let mut maven = Command::new("mvn");
        maven.args(["-q", "-B", "dependency:copy-dependencies", "-DincludeScope=runtime", "-DoutputDirectory=libs"]);
        // Kafka before 4 brings a second logging backend, which would compete with that of the tests.
        maven.arg("-DexcludeArtifactIds=slf4j-reload4j,slf4j-log4j12");
        run(maven, dir).map(drop)
    })?;
    Ok(dir.join("libs"))
}

/// Returns a release's `pom.xml`. Only [`ALL_TOOLS_VERSION`] gets Trogdor, MirrorMaker and the file connectors.
fn pom(version: &str) -> String {
    let mut absent = vec!["connect-file", "connect-mirror", "trogdor"];
    if version.starts_with("2.") {
        // Only its broker is run.
        absent.extend(["kafka-storage", "kafka-shell", "kafka-streams", "connect-runtime"]);
    }
    let is_published =
        |line: &&str| version == ALL_TOOLS_VERSION || !absent.iter().any(|artifact| line.contains(artifact));
    POM.split_inclusive('\n').filter(is_published).collect::<String>().replace(VERSION, version)
}

/// Returns the JSON schemas of all messages and records of [`VERSION`], in no particular order.
///
/// # Errors
/// The jars cannot be fetched, or a jar or a schema is malformed.
pub fn schemas() -> Result<Vec<Json>> {
    let (libs, mut schemas) = (libs(VERSION).context("Apache Kafka's jars cannot be fetched")?, Vec::new());
    for entry in std::fs::read_dir(&libs)? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        // Skip the Kafka Streams jars: they define a message that no broker reads.
        let is_relevant = name.starts_with("kafka-") && !name.starts_with("kafka-streams");
        if !(is_relevant && name.ends_with(".jar")) {
            continue;
        }
        for (file, text) in jar::schemas(&path).with_context(|| name.clone())? {
            schemas.push(serde_json::from_str(&without_comments(&text)).context(file)?);
        }
    }
    ensure!(schemas.len() > 200, "expected over 200 schemas, but found {} in {}", schemas.len(), libs.display());
    Ok(schemas)
}

/// Removes the `//` comments from a schema, so that it is valid JSON.
fn without_comments(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    let (mut quoted, mut commented) = (false, false);
    let mut chars = text.chars().peekable();
    while let Some(character) = chars.next() {
        match character {
            '\n' => commented = false,
            '"' if !commented => quoted = !quoted,
            '/' if !quoted && chars.peek() == Some(&'/') => commented = true,
            _ => {}
        }
        if !commented {
            plain.push(character);
        }
    }
    plain
}
