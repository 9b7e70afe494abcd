//! What a sync before each acknowledgement costs on one node. Ottla has its default settings, with which it syncs.
//! Kafka is measured with its default settings, with which it does not, and then with `flush.messages=1`.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::IncrementalAlterConfigsRequest;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};

use super::contender::{Contender, PROMPT_DELETION, Running, Site};
use super::plan::Plan;
use super::settling::{self, Meter, Usage};
use super::sheet::{Aim, GIB, Sheet, Unit};
use super::transactions::Producers;
use super::{small_batches, throughput};
use crate::kit::Stopwatch;
use crate::raw::{Connection, admin};

// The names of Kafka's two setups, in the titles of the rows.
const DEFAULT: &str = "Kafka's default";
const FLUSHING: &str = "Kafka with flush.messages=1";

/// A batch has 16 KiB, which is the default of the Java producer's `batch.size`.
const RECORDS_PER_BATCH: usize = 16;
/// The number of batches between two looks at the clock. The requests in flight run out each time.
const BATCHES_AT_ONCE: u64 = 1000;
const BROKER_RESOURCE: i8 = 4;

/// # Errors
/// A broker fails, or refuses a request.
pub fn rounds(dir: &Path, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    for contender in contenders {
        eprintln!("  {}", contender.text());
        let site = Site::new(*contender, dir, &PROMPT_DELETION)?;
        let node = site.with_default_syncs()?.start()?;
        measure_setups(&node, plan, sheet).with_context(|| contender.text())?;
    }
    Ok(())
}

fn measure_setups(node: &Running, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
    admin::create(&mut Connection::open(&node.address())?, small_batches::TOPIC, 1)?;
    let mut producers = Producers::new(node)?;
    if node.site.name != Contender::Kafka {
        return measure_loads(node, &mut producers, &[DEFAULT, FLUSHING], plan, sheet);
    }
    measure_loads(node, &mut producers, &[DEFAULT], plan, sheet)?;
    // A restart would lose the warm-up.
    flush_each_message(node)?;
    measure_loads(node, &mut producers, &[FLUSHING], plan, sheet)
}

/// Measures each load once, and adds its figures to the rows of all `setups`.
fn measure_loads(
    node: &Running,
    producers: &mut Producers,
    setups: &[&str],
    plan: &Plan,
    sheet: &mut Sheet,
) -> Result<()> {
    let contender = node.site.name;
    let window = plan.short_window();
    let add = |sheet: &mut Sheet, what: &str, unit, sample| {
        for setup in setups {
            sheet.add(&format!("{what}; {setup}"), unit, Aim::None, contender, sample);
        }
    };
    for (what, partitions) in [("batches to 1 partition", 1), ("batches to 100 partitions", 100)] {
        settling::measure(plan, window, contender, sheet, |sheet| {
            let usage = write_batches(node, partitions, window)?;
            add(sheet, what, Unit::MegabytesPerSecond, usage.rate() * GIB / 1e6);
            add(sheet, &format!("{what}, CPU"), Unit::CpuSecondsPerGib, usage.cost());
            Ok(usage)
        })?;
    }
    settling::measure(plan, window, contender, sheet, |sheet| {
        let meter = Meter::start([&node.process])?;
        let records = small_batches::produce(&node.address(), &[0], window)?;
        let usage = meter.read(records as f64)?;
        add(sheet, "one record at a time", Unit::Milliseconds, 1000.0 / usage.rate());
        Ok(usage)
    })?;
    settling::measure(plan, window, contender, sheet, |sheet| {
        let usage = producers.run(node, window)?;
        add(sheet, "transactions", Unit::PerSecond, usage.rate());
        Ok(usage)
    })
}

/// Writes to a new topic for at least `length`. Each request has a batch for each partition. The work is in GiB.
fn write_batches(node: &Running, partitions: i32, length: Duration) -> Result<Usage> {
    let topic = format!("durable-{}", crate::kit::stopwatch::now_ms());
    let mut connection = Connection::open(&node.address())?;
    admin::create(&mut connection, &topic, partitions)?;
    let batch = throughput::filled(RECORDS_PER_BATCH)?;
    let partitions = Vec::from_iter(0..partitions);
    let requests = BATCHES_AT_ONCE / partitions.len() as u64;
    rustix::fs::sync();
    let meter = Meter::start([&node.process])?;
    let watch = Stopwatch::start();
    let mut bytes = 0;
    while watch.left_of(length).is_some() {
        throughput::repeat(&mut connection, &topic, &partitions, &batch, requests)?;
        bytes += BATCHES_AT_ONCE * batch.len() as u64;
    }
    let usage = meter.read(bytes as f64 / GIB)?;
    node.delete_topic(&topic)?;
    Ok(usage)
}

/// Makes `flush.messages=1` the default of all topics, so that the transaction log is synced too.
fn flush_each_message(node: &Running) -> Result<()> {
    let config =
        AlterableConfig::default().with_name("log.flush.interval.messages".into()).with_value(Some("1".into()));
    let all_brokers = AlterConfigsResource::default().with_resource_type(BROKER_RESOURCE).with_configs(vec![config]);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![all_brokers]);
    let responses = Connection::open(&node.address())?.call(1, &request)?.responses;
    ensure!(responses.iter().all(|it| it.error_code == 0), "IncrementalAlterConfigs returned {responses:?}");
    Ok(())
}
