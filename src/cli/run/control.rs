//! `ottla run --control`: lets a test in any language kill, stop and start nodes.

use std::io::{self, Write as _};

use anyhow::{Context, bail};
use host::signals::Kind;
use serde_json::json;

use super::cluster::Cluster;
use super::environment::Environment;
use super::warnings::Warnings;

/// Executes the commands on stdin, such as `kill 2`, until stdin ends. Prints the state of the cluster at the start,
/// and after each command.
pub(super) async fn serve(cluster: &mut Cluster, environment: &Environment, warnings: &Warnings) -> anyhow::Result<()> {
    print(cluster, environment, None)?;
    while let Some(line) = host::task::blocking(|| io::stdin().lines().next()).await? {
        let outcome = carry_out(cluster, &line.context("stdin cannot be read")?).await;
        warnings.show();
        print(cluster, environment, outcome.err())?;
    }
    Ok(())
}

async fn carry_out(cluster: &mut Cluster, line: &str) -> anyhow::Result<()> {
    match line.trim().split_once(' ').and_then(|(action, id)| Some((action, id.trim().parse().ok()?))) {
        Some(("kill", id)) => cluster.end_node(id, Kind::KILL).await,
        Some(("stop", id)) => cluster.end_node(id, Kind::TERM).await,
        Some(("start", id)) => cluster.start_node(id).await,
        _ => bail!("expected `kill ID`, `stop ID` or `start ID`, not {line:?}"),
    }
}

fn print(cluster: &mut Cluster, environment: &Environment, error: Option<anyhow::Error>) -> anyhow::Result<()> {
    cluster.report_exits();
    let nodes = cluster.nodes().map(|node| {
        json!({
            "id": node.id,
            "address": node.address().to_string(),
            "pid": node.pid(),
            "log": node.log.to_string_lossy(),
            "console": node.console_url(),
            "registry": node.registry_url(),
        })
    });
    let state = json!({
        "bootstrap_servers": cluster.bootstrap_servers(),
        "nodes": nodes.collect::<Vec<_>>(),
        "environment": environment.0,
        "error": error.map(|error| format!("{error:#}")),
    });
    writeln!(io::stdout(), "{state}").context("stdout cannot be written")
}
