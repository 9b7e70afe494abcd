//! Runs the procedures of `docs/controllers.md`, and goes on after each with [`Stage::check_under`].

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

pub use super::stage::Roles;
use super::stage::{Stage, VICTIM};
use crate::kit::broker::Quorum;
use crate::kit::port;

const HEALTH: &str = "cluster health --max-disk-usage 100";

/// Makes a static quorum dynamic, at first in the wrong order. Then moves one controller to another address, and
/// replaces another one. The brokers keep `controller.quorum.voters` throughout.
///
/// # Errors
/// A step fails, or the cluster does not work under a changed voter.
pub fn from_a_static_quorum(dir: &Path, roles: Roles) -> Result<String> {
    let mut stage = Stage::new(dir, roles, Quorum::Static)?;
    stage.found()?;

    use_bootstrap_servers(&mut stage, 1)?;
    stage.restart(1)?;
    expect_wrong_order(&stage)?;
    stage.ottla("cluster features upgrade --feature kraft.version=1")?.ok()?;
    stage.eventually("the cluster is healthy", || stage.ottla(HEALTH)?.ok())?;
    stage.check_under(1, "making the quorum dynamic")?;

    move_controller(&mut stage, 2)?;
    stage.restart(2)?;
    stage.check_under(2, "a change of its address")?;

    stage.take_process(3)?.kill();
    stage.wipe(3)?;
    move_controller(&mut stage, 3)?;
    replace(&mut stage, 3)?;
    stage.check_under(3, "its replacement at another address")?;
    Ok("the cluster works under each changed voter".to_owned())
}

/// Founds a dynamic quorum and adds two controllers. Then removes one and adds it again, and replaces the founder.
///
/// # Errors
/// A step fails, or the cluster does not work under a changed voter.
pub fn with_a_dynamic_quorum(dir: &Path, roles: Roles) -> Result<String> {
    let mut stage = Stage::new(dir, roles, Quorum::Dynamic)?;
    stage.found()?;
    for added in [3, 2] {
        stage.check_under(added, "adding it")?;
    }

    // Controller 2 leads until node 3 is back, so that the journal of node 3 still has the current epoch.
    stage.ottla("cluster quorum remove-controller 3")?.ok()?;
    stage.stop(3)?;
    if roles == Roles::Combined {
        stage.member(3)?.is_controller = false;
        stage.start(3)?;
    }
    stage.check_under(stage.leader()?.0, "removing controller 3")?;
    if roles == Roles::Combined {
        stage.stop(3)?;
        stage.member(3)?.is_controller = true;
    }
    stage.start(3)?;
    stage.add_controller(3)?;
    stage.check_under(3, "adding it again")?;

    stage.take_process(1)?.kill();
    stage.wipe(1)?;
    expect_second_cluster_to_stop(&mut stage, 1)?;
    stage.wipe(1)?;
    replace(&mut stage, 1)?;
    stage.check_under(1, "its replacement")?;
    Ok("the cluster works under each changed voter".to_owned())
}

fn use_bootstrap_servers(stage: &mut Stage, id: i32) -> Result<()> {
    stage.member(id)?.quorum = Quorum::Joining;
    stage.name_controllers(id, |member| member.open)
}

/// Gives a controller another port from its next start on. Only its own settings have the new address.
fn move_controller(stage: &mut Stage, id: i32) -> Result<()> {
    stage.member(id)?.open.as_mut().context("the controller has no listener")?.controller = port::free()?;
    use_bootstrap_servers(stage, id)
}

/// Replaces a voter that has lost its disk.
fn replace(stage: &mut Stage, id: i32) -> Result<()> {
    stage.leader()?;
    stage.ottla(&format!("cluster quorum remove-controller {id}"))?.ok()?;
    use_bootstrap_servers(stage, id)?;
    stage.start(id)?;
    stage.add_controller(id)
}

/// Checks the reports while voter 1 runs without `controller.quorum.voters`.
fn expect_wrong_order(stage: &Stage) -> Result<()> {
    let health = stage.ottla(HEALTH)?;
    let remedies = ["put controller.quorum.voters back", "kraft.version=1"];
    ensure!(health.status != 0 && remedies.iter().all(|it| health.stdout.contains(it)), "health says {health:?}");
    let other_voter = stage.ottla("broker can-stop 2")?;
    ensure!(other_voter.status != 0 && other_voter.stdout.contains("never elect voter 1"), "{other_voter:?}");
    for id in [1, VICTIM] {
        stage.eventually(&format!("node {id} can stop"), || stage.ottla(&format!("broker can-stop {id}"))?.ok())?;
    }
    Ok(())
}

/// Starts the founder on an empty disk, which is formatted with `--standalone` again.
fn expect_second_cluster_to_stop(stage: &mut Stage, founder: i32) -> Result<()> {
    stage.start(founder)?;
    let process = stage.take_process(founder)?;
    process.wait(Duration::from_secs(90)).context("the second cluster goes on")?;
    let log = process.log_tail();
    ensure!(log.contains("an older cluster with the same id"), "{log}");
    Ok(())
}
