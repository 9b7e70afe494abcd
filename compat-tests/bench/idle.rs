//! What three nodes cost while no client uses them.

use std::path::Path;

use anyhow::Result;

use super::plan::Plan;
use super::sheet::{NOT_MORE, Sheet, Unit};
use super::three::Three;
use crate::kit::Stopwatch;
use crate::kit::process::wake_ups_per_second;
use crate::pause;
use crate::raw::admin;

const TOPIC: &str = "idle";

/// # Errors
/// A node fails.
pub fn cluster(cluster: &Three, _: &Path, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
    cluster.create(TOPIC, 48)?;
    pause::until(Stopwatch::start(), plan.window);
    let processes = Vec::from_iter(cluster.processes());
    for _ in 0..plan.rounds {
        let before = cluster.cpu()?;
        let wake_ups = wake_ups_per_second(&processes, plan.window)?;
        let cpu = (cluster.cpu()? - before).div_duration_f64(plan.window) * 1000.0;
        sheet.add("idle cluster, CPU", Unit::CpuMillisecondsPerSecond, NOT_MORE, cluster.name, cpu);
        sheet.add("idle cluster, wake-ups", Unit::PerSecond, NOT_MORE, cluster.name, wake_ups);
    }
    admin::delete(&mut cluster.nodes.any()?, TOPIC)
}
