//! A share group (KIP-932) that works off a backlog at full speed.

use anyhow::Result;
use uuid::Uuid;

use super::contender::Running;
use super::plan::Plan;
use super::settling::{self, Meter};
use super::sheet::Sheet;
use super::three::ended;
use super::{load, throughput};
use crate::kit::stopwatch;
use crate::raw::share::{self, Session};
use crate::raw::{Connection, admin};

const TOPIC: &str = "queue";
const PARTITIONS: [i32; 4] = [0, 1, 2, 3];
/// About 16 KiB.
const RECORDS_PER_BATCH: u64 = 150;
/// The default of the Java consumer's `max.poll.records`.
const RECORDS_PER_FETCH: i32 = 500;

/// # Errors
/// The broker fails, or does not deliver all records.
pub fn at_full_speed(node: &Running, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
    let address = &node.address();
    let mut connection = Connection::open(address)?;
    admin::create(&mut connection, TOPIC, PARTITIONS.len() as i32)?;
    let values = (0..RECORDS_PER_BATCH).map(|_| &[7; 100][..]);
    let batch = crate::raw::batch(values, None, i64::try_from(stopwatch::now_ms())?)?;
    let requests = plan.bytes.div_ceil((batch.len() * PARTITIONS.len()) as u64);
    throughput::repeat(&mut connection, TOPIC, &PARTITIONS, &batch, requests)?;
    let each = requests * RECORDS_PER_BATCH;
    let mut groups = (0..).map(|number| format!("workers-{number}"));
    settling::measure(plan, plan.short_window(), node.site.name, sheet, |sheet| {
        let group = &groups.next().unwrap_or_default();
        share::configure(&mut connection, group, &[("share.auto.offset.reset", "earliest")])?;
        let topic = share::initialize(&mut connection, group, TOPIC)?;
        rustix::fs::sync();
        let meter = Meter::start([&node.process])?;
        let accepted = std::thread::scope(|scope| {
            let members = PARTITIONS.map(|index| scope.spawn(move || accept(address, group, (topic, index), each)));
            members.into_iter().map(ended).sum::<Result<u64>>()
        })?;
        let usage = meter.read(accepted as f64)?;
        load::add_rates("records of a share group", &usage, node.site.name, sheet);
        Ok(usage)
    })?;
    node.delete_topic(TOPIC)
}

/// Fetches and accepts the first `records` of a partition, and returns how many were delivered.
fn accept(address: &str, group: &str, partition: (Uuid, i32), records: u64) -> Result<u64> {
    let mut session = Session::new(address, (group, &format!("member-{}", partition.1)), partition)?;
    let mut delivered = 0;
    let mut last_acquired = (0, 0);
    while delivered < records {
        let acquired = session.fetch_some(RECORDS_PER_FETCH)?;
        for (first, last, _) in &acquired {
            delivered += u64::try_from(last - first + 1)?;
            last_acquired = (acquired[0].0, *last);
        }
    }
    let (first, last) = last_acquired;
    session.close(first, &vec![share::ACCEPT; usize::try_from(last - first + 1)?])?;
    Ok(delivered)
}
