//! The most small batches that three nodes replicate. The requests are encoded once, so the client costs little.

use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};

use super::load;
use super::plan::Plan;
use super::settling::{self, Meter};
use super::sheet::Sheet;
use super::three::Three;
use crate::kit::{Stopwatch, stopwatch};
use crate::raw::{Connection, admin, frames};

pub const TOPIC: &str = "small";

/// # Errors
/// A node fails, or refuses a batch.
pub fn at_full_speed(cluster: &Three, _: &Path, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
    let led = cluster.create(TOPIC, 48)?;
    settling::measure(plan, plan.short_window(), cluster.name, sheet, |sheet| {
        let meter = Meter::start(cluster.processes())?;
        let batches = cluster.each(&led, |address, partitions| produce(address, partitions, plan.short_window()))?;
        let usage = meter.read(batches.values().sum::<usize>() as f64)?;
        load::add_rates("small batches", &usage, cluster.name, sheet);
        Ok(usage)
    })?;
    admin::delete(&mut cluster.nodes.any()?, TOPIC)
}

/// Returns the number of batches. Each partition has a connection, because Kafka handles the requests of one in turn.
///
/// # Errors
/// A batch is refused.
pub fn produce(address: &str, partitions: &[i32], length: Duration) -> Result<usize> {
    let batch = crate::raw::batch([&[7; 100][..]], None, i64::try_from(stopwatch::now_ms())?)?;
    let mut producers = Vec::new();
    for partition in partitions {
        let mut frame = frames::produce(TOPIC, -1, &[(*partition, &batch)])?;
        let mut connection = Connection::open(address)?;
        connection.send(&mut frame)?;
        producers.push((connection, frame));
    }
    let watch = Stopwatch::start();
    let mut batches = 0;
    while watch.left_of(length).is_some() {
        for (connection, frame) in &mut producers {
            let (_, results) = frames::decode_produce(connection.receive()?)?;
            ensure!(matches!(results[..], [(_, 0, _)]), "a batch was refused: {results:?}");
            connection.send(frame)?;
            batches += 1;
        }
    }
    Ok(batches)
}
