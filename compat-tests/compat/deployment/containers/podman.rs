//! Runs podman with private storage, so that the tests' images and containers stay separate from the user's.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::Result;

use super::image;
use crate::kit::cache::run;
use crate::kit::process::Process;
use crate::wait::{self, ready_if};

/// The image's name without a tag.
pub const REPOSITORY: &str = "localhost/ottla-kafka";
/// The image's name. Testcontainers reads the version of Confluent Platform from the tag.
pub const IMAGE: &str = "localhost/ottla-kafka:8.0.0";

/// A `containers.conf` that works without systemd and with low resource limits.
const CONFIG: &str = r#"[containers]
default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
"#;

/// A private podman environment. Dropping it removes all its containers.
pub struct Podman {
    folder: PathBuf,
    /// Podman does not clean up after a container if the path of its `runroot` has more than 50 characters.
    run_root: tempfile::TempDir,
}

/// A podman process that serves the Docker API. It is stopped when dropped.
pub struct DockerApi {
    socket: PathBuf,
    _process: Process,
}

impl DockerApi {
    /// Returns the value for `DOCKER_HOST`.
    pub fn address(&self) -> String {
        format!("unix://{}", self.socket.display())
    }
}

impl Podman {
    /// Configures podman to store images and containers in `folder`.
    pub fn new(folder: &Path) -> Result<Self> {
        let run_root = tempfile::tempdir_in("/tmp")?;
        let (dir, run) = (folder.display(), run_root.path().display());
        let storage = format!("[storage]\ndriver = \"vfs\"\ngraphroot = \"{dir}/images\"\nrunroot = \"{run}\"\n");
        std::fs::write(folder.join("storage.conf"), storage)?;
        std::fs::write(folder.join("containers.conf"), CONFIG)?;
        Ok(Self { folder: folder.to_owned(), run_root })
    }

    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Sets environment variables on `command`, so that any podman process it starts uses this configuration.
    pub fn environment(&self, mut command: Command) -> Command {
        command.env("CONTAINERS_CONF", self.folder.join("containers.conf"));
        command.env("CONTAINERS_STORAGE_CONF", self.folder.join("storage.conf"));
        command
    }

    /// Runs podman and returns its output.
    pub fn run(&self, args: &[&str]) -> Result<String> {
        let mut podman = self.environment(Command::new("podman"));
        podman.args(args);
        run(podman, &self.folder)
    }

    /// Runs a container with nothing but busybox, to find out if this machine can run containers.
    pub fn try_container(&self) -> Result<()> {
        let root = self.folder.join("probe");
        std::fs::create_dir_all(&root)?;
        image::add(&root, &image::which("busybox")?, "busybox")?;
        self.import_as(&root, "localhost/probe", &[])?;
        self.run(&["run", "--rm", "--publish", "127.0.0.1::9092", "localhost/probe", "/busybox", "true"]).map(drop)
    }

    /// Builds [`IMAGE`] from a root filesystem, with the settings of `docker/Dockerfile`. `EXPOSE` is left out because
    /// podman's API reports exposed ports as published. With `EXPOSE`, Testcontainers for Node would wait for host port
    /// bindings that never appear.
    pub fn import(&self, root: &Path) -> Result<()> {
        let changes = [
            "USER appuser",
            "WORKDIR /home/appuser",
            "VOLUME /var/lib/kafka/data",
            "ENV PATH=/usr/local/bin:/usr/bin:/bin",
            r#"CMD ["/etc/kafka/docker/run"]"#,
        ];
        self.import_as(root, IMAGE, &changes)?;
        // Also tag the image as Confluent Platform 7.9 (Kafka 3). For versions before Kafka 4, test libraries start
        // ZooKeeper in the container, and this tag lets the tests cover that case.
        self.run(&["tag", IMAGE, &format!("{REPOSITORY}:7.9.1")]).map(drop)
    }

    /// Makes an image of a root filesystem. `changes` are lines of a Dockerfile.
    pub fn import_as(&self, root: &Path, name: &str, changes: &[&str]) -> Result<()> {
        let archive = self.folder.join("root.tar").display().to_string();
        let mut tar = Command::new("tar");
        tar.args(["--create", "--file", &archive, "."]);
        run(tar, root)?;
        let mut args = vec!["import", "--quiet"];
        for change in changes {
            args.extend(["--change", *change]);
        }
        args.extend([archive.as_str(), name]);
        self.run(&args).map(drop)
    }

    /// Starts a podman process that serves the Docker API.
    pub fn serve_docker_api(&self) -> Result<DockerApi> {
        // The path of a socket has at most 107 bytes, and that of a check's folder may be longer.
        let socket = self.run_root.path().join("docker.sock");
        let mut podman = self.environment(Command::new("podman"));
        podman.args(["system", "service", "--time=0"]).arg(format!("unix://{}", socket.display()));
        let process = Process::start(podman, &self.folder.join("docker.log"))?;
        wait::until(Duration::from_secs(30), || {
            process.ensure_running()?;
            ready_if!(socket.exists(), "podman's Docker socket did not appear")
        })?;
        Ok(DockerApi { socket, _process: process })
    }
}

impl Drop for Podman {
    fn drop(&mut self) {
        // Remove the containers: the folder cannot be deleted while their mounts exist.
        let _ = self.run(&["rm", "--all", "--force", "--volumes"]);
    }
}
