//! Checks Ottla's container image, which is a drop-in replacement for `apache/kafka` and `confluentinc/cp-kafka`.
//! Testcontainers and a compose file written for Kafka must work without changes.

mod compose_files;
mod image;
mod podman;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use checks::{Need, Skipped};

use super::harness::Harness;
use super::{Entry, Phase, Tier};
use crate::kit::cache::{cached, run};
use crate::kit::{Stopwatch, programs, python};
use crate::wait::{self, not_yet};
pub use podman::Podman;

/// How long to wait for a container, or for a compose file's cluster, to become ready.
const LIMIT: Duration = Duration::from_secs(60);
/// The time within which a new container must be ready to serve clients. The check starts a container three times, and
/// only the fastest start must meet this limit.
const START_LIMIT: Duration = Duration::from_millis(100);

const JAVA: &[(&str, &str)] = &[
    ("pom.xml", include_str!("../../containers/java/pom.xml")),
    ("Containers.java", include_str!("../../containers/java/Containers.java")),
];
const NODE: &[(&str, &str)] = &[
    ("package.json", include_str!("../../containers/node/package.json")),
    ("package-lock.json", include_str!("../../containers/node/package-lock.json")),
    ("containers.mjs", include_str!("../../containers/node/containers.mjs")),
];
const PYTHON: &[(&str, &str)] = &[
    python::VERSION,
    ("requirements.txt", include_str!("../../containers/python/requirements.txt")),
    ("containers.py", include_str!("../../containers/python/containers.py")),
];

/// Returns the checks. Those that install client libraries run only with `--all`, or when selected by name.
pub fn entries() -> Vec<Entry> {
    let slow =
        |name: &str, run, need| Entry::isolated(name, run).tier(Tier::All).needs(&[Need::Podman, Need::Kcat, need]);
    vec![
        Entry::isolated("start in a container", start)
            .tier(Tier::All)
            .needs(&[Need::Podman])
            .in_phase(Phase::Alone)
            .bounding_time(),
        slow("container for Testcontainers in Java", java, Need::Java),
        slow("container for Testcontainers in Node", node, Need::Node),
        slow("container for Testcontainers in Python", python, Need::Python),
        slow("container for a compose file with three nodes", compose, Need::Python),
        slow("container for compose files with health checks", compose_files::check, Need::Compose),
    ]
}

/// Runs a check with the image. If this machine cannot run containers, the check is skipped.
fn with_image(harness: &Harness, name: &str, check: impl FnOnce(&Podman) -> Result<String>) -> Result<String> {
    let is_root = rustix::process::geteuid().is_root();
    ensure!(is_root, Skipped("building the image needs root, to set the owner of its files".to_owned()));
    let podman = Podman::new(&harness.folder(name)?)?;
    podman.try_container().map_err(|error| Skipped(format!("this machine cannot run containers: {error:#}")))?;
    podman.import(&image::make(podman.folder())?)?;
    check(&podman)
}

/// Measures the time from the start of a container to the log line that test libraries wait for.
fn start(harness: &Harness, name: &str) -> Result<String> {
    with_image(harness, name, |podman| {
        let mut took = Vec::new();
        for _ in 0..3 {
            let id = podman.run(&["run", "--detach", podman::IMAGE])?;
            let id = id.trim();
            let ready = wait::until(LIMIT, || {
                let log = podman.run(&["logs", "--timestamps", id])?;
                let line = log.lines().find(|line| line.contains("Kafka Server started"));
                line.map(str::to_owned).ok_or_else(|| not_yet(format!("the container is not ready:\n{log}")))
            })?;
            let started = podman.run(&["inspect", "--format", "{{.State.StartedAt}}", id])?;
            let millis = |text: &str| milliseconds(text).with_context(|| format!("no timestamp in {text}"));
            // Subtract modulo one minute, because the two times may straddle a minute boundary.
            took.push(Duration::from_millis((60_000 + millis(&ready)? - millis(&started)?) % 60_000));
            podman.run(&["rm", "--force", id])?;
        }
        took.sort();
        let limit = harness.allow(START_LIMIT);
        match took.first() {
            Some(best) if *best <= limit => Ok(format!("three starts took {took:?}")),
            _ => bail!("three starts took {took:?}, each more than {limit:?}"),
        }
    })
}

/// Parses the timestamp at the start of `text`, and returns its milliseconds within the minute.
fn milliseconds(text: &str) -> Option<u64> {
    let seconds = text.splitn(3, ':').nth(2)?;
    let end = seconds.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(seconds.len());
    Some((seconds.get(..end)?.parse::<f64>().ok()? * 1000.0) as u64)
}

fn java(harness: &Harness, name: &str) -> Result<String> {
    let home = cached("containers-java", JAVA, |here| {
        let mut maven = Command::new("mvn");
        maven.args(["-q", "-B", "dependency:copy-dependencies", "-DincludeScope=runtime", "-DoutputDirectory=libs"]);
        run(maven, here)?;
        let mut javac = Command::new("javac");
        javac.args(["-nowarn", "-cp", "libs/*", "Containers.java"]);
        run(javac, here).map(drop)
    })?;
    with_image(harness, name, |podman| {
        let mut java = Command::new("java");
        java.args(["-cp", ".:libs/*", "Containers", podman::IMAGE]);
        testcontainers(podman, java, &home)
    })
}

fn node(harness: &Harness, name: &str) -> Result<String> {
    let home = cached("containers-node", NODE, |here| {
        let mut npm = Command::new("npm");
        npm.args(["ci", "--no-audit", "--no-fund", "--loglevel", "error"]);
        run(npm, here).map(drop)
    })?;
    with_image(harness, name, |podman| {
        let mut node = Command::new("node");
        node.args(["containers.mjs", podman::REPOSITORY]);
        testcontainers(podman, node, &home)
    })
}

fn python(harness: &Harness, name: &str) -> Result<String> {
    let home = python_home()?;
    with_image(harness, name, |podman| {
        let mut python = python::python();
        python.args(["containers.py", podman::REPOSITORY]).env("PYTHONPATH", home.join("packages"));
        testcontainers(podman, python, &home)
    })
}

fn python_home() -> Result<PathBuf> {
    cached("containers-python", PYTHON, |here| python::install(here, "requirements.txt", "packages"))
}

/// Runs a program from `containers/` against podman's Docker API. Returns its output as the check's summary.
fn testcontainers(podman: &Podman, mut program: Command, home: &Path) -> Result<String> {
    let service = podman.serve_docker_api()?;
    program.env("DOCKER_HOST", service.address()).env("TESTCONTAINERS_RYUK_DISABLED", "true");
    // Make Testcontainers connect to localhost: ports are published there even if this check runs in a container.
    program.env("TESTCONTAINERS_CONNECTION_MODE", "docker_host").env("TESTCONTAINERS_HOST_OVERRIDE", "localhost");
    Ok(run(program, home)?.lines().collect::<Vec<_>>().join("; "))
}

/// Starts a compose file that was written for `apache/kafka`, with Ottla's image tagged as `apache/kafka`.
fn compose(harness: &Harness, name: &str) -> Result<String> {
    let home = python_home()?;
    with_image(harness, name, |podman| {
        podman.run(&["tag", podman::IMAGE, "docker.io/apache/kafka:4.3.1"])?;
        std::fs::write(podman.folder().join("compose.yaml"), include_str!("../../containers/compose.yaml"))?;
        let compose = |args: &[&str]| {
            let mut python = podman.environment(python::python());
            python.args(["-m", "podman_compose"]).args(args).env("PYTHONPATH", home.join("packages"));
            run(python, podman.folder())
        };
        compose(&["up", "--detach"])?;
        let result = use_cluster(podman);
        if result.is_err() {
            result.with_context(|| compose(&["logs"]).unwrap_or_else(|error| format!("no logs: {error:#}")))
        } else {
            compose(&["down"])?;
            result
        }
    })
}

fn use_cluster(podman: &Podman) -> Result<String> {
    let topics = |args: &[&str]| {
        let tool = ["exec", "kafka-1", "/opt/kafka/bin/kafka-topics.sh", "--bootstrap-server", "kafka-2:19092"];
        podman.run(&[&tool[..], args].concat())
    };
    let since = Stopwatch::start();
    wait::retry(LIMIT, || topics(&["--list"])).context("no response to kafka-topics.sh")?;
    let took = since.elapsed();
    topics(&["--create", "--topic", "greetings", "--partitions", "3", "--replication-factor", "3"])?;
    let described = topics(&["--describe", "--topic", "greetings"])?;
    ensure!(described.contains("PartitionCount: 3\tReplicationFactor: 3"), "wrong topic description: {described}");
    let brokers = "localhost:9192,localhost:9292,localhost:9392";
    programs::kcat(brokers, &["-P", "-t", "greetings", "-X", "acks=all"], b"one\ntwo\nthree\n")?.ok()?;
    let output = programs::kcat(brokers, &["-C", "-t", "greetings", "-o", "beginning", "-e", "-q"], b"")?.ok()?;
    let mut received: Vec<&str> = output.lines().collect();
    received.sort_unstable();
    ensure!(received == ["one", "three", "two"], "the consumer received the wrong records: {received:?}");
    Ok(format!("the cluster was ready after {took:?}"))
}
