//! The container images, as archives that `docker load` takes.

use std::process::Command;

use anyhow::{Context, Result};
use checks::shell;

use super::{Dist, VERSION, run};

/// Returns the container engine that works on this machine.
pub(super) fn engine() -> Result<&'static str> {
    let works = |engine: &&str| Command::new(engine).arg("info").output().is_ok_and(|it| it.status.success());
    let engine = ["docker", "podman"].into_iter().find(works);
    engine.context("the images need docker or podman; `cargo x dist tarball deb wheel` builds the other packages")
}

/// Builds both images from the Dockerfile, with the program that is already built.
pub(super) fn build(dist: &Dist, engine: &str) -> Result<()> {
    let platform = format!("linux/{}", dist.arch.debian_name());
    for (name, stage) in [("ottla", None), ("ottla-kafka", Some("kafka"))] {
        // This is what Docker takes the short name for. Podman would put `localhost/` before it.
        let tag = format!("docker.io/library/{name}:{VERSION}");
        let mut build = shell::program(engine, &["build", "--file", "docker/Dockerfile", "--tag", &tag])?;
        build.args(dist.arch.is_foreign().then_some(["--platform", &platform]).into_iter().flatten());
        build.args(stage.into_iter().flat_map(|stage| ["--target", stage]));
        run(build.arg("--build-context").arg(format!("program={}", dist.program.display())).arg("."))?;
        let archive = dist.output.join(format!("{name}-{VERSION}-{}-image.tar", dist.arch.name()));
        run(Command::new(engine).args(["save", "--output"]).arg(&archive).arg(tag))?;
        run(Command::new("gzip").arg("--no-name").arg(archive))?;
    }
    Ok(())
}
