//! Runs the files in `containers/compose` with Docker Compose. Each has a service `client`, which starts after the
//! health checks and init services, and succeeds if the cluster is what the file asks for.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use checks::need::environment::COMPOSE;

use super::podman::{DockerApi, IMAGE};
use super::{Harness, Podman, image, with_image};
use crate::kit::cache::run;
use crate::kit::paths;
use crate::kit::process::Process;

/// The images that the Compose files name. None is downloaded, so their tags need not be the latest.
const REPLACED: [&str; 3] = ["apache/kafka:4.3.1", "confluentinc/cp-kafka:8.0.0", "bitnami/kafka:4.0"];
/// The tag of the archives, which the project's own files must use.
const VERSION: &str = env!("CARGO_PKG_VERSION");
const LIMIT: Duration = Duration::from_secs(120);

pub fn check(harness: &Harness, name: &str) -> Result<String> {
    with_image(harness, name, |podman| {
        for replaced in REPLACED {
            podman.run(&["tag", IMAGE, &format!("docker.io/{replaced}")])?;
        }
        import_plain(podman)?;
        let api = podman.serve_docker_api()?;
        let mut files = Vec::new();
        for entry in std::fs::read_dir(paths::checkout()?.join("compat-tests/containers/compose"))? {
            files.extend(Some(entry?.path()).filter(|path| path.is_file()));
        }
        files.sort();
        let failure = |file: &Path| Some(format!("{}: {:#}", file.display(), play(podman, &api, file).err()?));
        let failures: Vec<_> = files.iter().filter_map(|file| failure(file)).collect();
        ensure!(failures.is_empty(), failures.join("\n"));
        Ok(format!("{} files", files.len()))
    })
}

/// Imports the image `ottla`, with the settings of the Dockerfile's last stage.
fn import_plain(podman: &Podman) -> Result<()> {
    let dockerfile = std::fs::read_to_string(paths::checkout()?.join("docker/Dockerfile"))?;
    let (_, stage) = dockerfile.rsplit_once("FROM scratch\n").context("the Dockerfile has no stage from scratch")?;
    let changes: Vec<_> = stage.lines().filter(|line| !line.starts_with('#') && !line.starts_with("COPY")).collect();
    podman.import_as(&image::make_plain(podman.folder())?, &format!("docker.io/library/ottla:{VERSION}"), &changes)
}

fn play(podman: &Podman, api: &DockerApi, file: &Path) -> Result<()> {
    let project = file.file_stem().unwrap_or_default().to_string_lossy();
    let compose = |args: &[&str]| {
        let mut command = COMPOSE.command("docker-compose", &["--project-name", &project, "--file"])?;
        command.arg(file).args(args).env("DOCKER_HOST", api.address()).env("VERSION", VERSION);
        command.env("OTTLA_REGISTRY", if project == "ottla" { "1" } else { "" });
        anyhow::Ok(command)
    };
    let up = compose(&["up", "--detach", "--no-build", "--pull=never"])?;
    let up = Process::start(up, &podman.folder().join(format!("{project}.log")))?;
    let outcome = await_client(podman, &up, &format!("{project}-client-1"));
    drop(up);
    let logs = || run(compose(&["logs", "--tail=15"])?, podman.folder());
    let outcome = outcome.with_context(|| logs().unwrap_or_else(|error| format!("no logs: {error:#}")));
    let down = run(compose(&["down", "--volumes"])?, podman.folder());
    outcome.and(down.map(drop))
}

fn await_client(podman: &Podman, up: &Process, client: &str) -> Result<()> {
    let status = loop {
        if let Some(status) = up.wait(Duration::from_secs(1)) {
            break status;
        }
        ensure!(up.started().left_of(LIMIT).is_some(), "the client has not started:\n{}", up.log_tail());
        // Podman leaves the timing of health checks to systemd, which may be absent. Compose reads their results.
        for id in podman.run(&["ps", "--quiet", "--filter=health=starting"])?.lines() {
            let _ = podman.run(&["healthcheck", "run", id]);
        }
    };
    ensure!(status.success(), "the services have not started:\n{}", up.log_tail());
    let mut wait = podman.environment(std::process::Command::new("timeout"));
    wait.args([&LIMIT.as_secs().to_string(), "podman", "wait", client]);
    let code = run(wait, podman.folder()).context("the client has not ended")?;
    ensure!(code.trim() == "0", "the client has failed with the exit code {code}");
    Ok(())
}

#[test]
fn the_compose_files_and_the_chart_have_the_version_of_the_archives() {
    for file in [include_str!("../../../../docker/compose.yaml"), include_str!("../../../../docker/cluster.yaml")] {
        assert!(file.contains(&format!("image: ottla:{VERSION}\n")));
    }
    assert!(include_str!("../../../../docker/chart/Chart.yaml").contains(&format!("\nversion: {VERSION}\n")));
}

#[test]
fn each_node_of_the_compose_cluster_syncs_because_all_share_a_machine() {
    let file = include_str!("../../../../docker/cluster.yaml");
    let nodes = Vec::from_iter(file.split("content: |").skip(1));
    assert_eq!(nodes.len(), 3);
    for settings in nodes {
        assert!(settings.lines().any(|line| line.trim() == "log.flush.interval.messages=1"), "{settings}");
    }
}
