//! Measures how long a restarted broker takes to load a large number of committed offsets and start serving them.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use kafka_protocol::messages::OffsetFetchRequest;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;

use super::commits::{check_committed, commit};
use super::contender::{Contender, Running, Site};
use super::sheet::{Aim, Sheet, Unit};
use crate::kit::Stopwatch;
use crate::pause;
use crate::raw::{Connection, admin};

const TOPIC: &str = "committed";
/// Number of offsets in one commit: one for each partition.
const PARTITIONS: i32 = 100;
/// Number of commits in flight.
const IN_FLIGHT: usize = 5;
const TIMEOUT: Duration = Duration::from_secs(120);

/// Commits `count` offsets, then restarts the broker `rounds` times. `__consumer_offsets` has only one partition, so
/// that the offsets cannot be loaded in parallel.
///
/// # Errors
/// The broker being measured fails, or loses an offset.
pub fn measure(dir: &Path, count: usize, rounds: u64, contender: Contender, aim: Aim, sheet: &mut Sheet) -> Result<()> {
    let mut running = Site::new(contender, dir, &[("offsets.topic.num.partitions", "1")])?.start()?;
    fill(&running, count)?;
    for _ in 0..rounds {
        let (site, _) = running.stop()?;
        running = site.start()?;
        let took = time_to_offset(&running, count)?;
        let title = format!("from start to the first of {count} offsets");
        sheet.add(&title, Unit::Milliseconds, aim, contender, took.as_secs_f64() * 1000.0);
    }
    running.stop()?;
    Ok(())
}

fn group(number: usize) -> String {
    format!("group-of-offsets-{number}")
}

/// Commits `count` offsets. Group number n commits offset n for every partition.
pub(super) fn fill(broker: &Running, count: usize) -> Result<()> {
    let mut connection = Connection::open(&broker.address())?;
    admin::create(&mut connection, TOPIC, PARTITIONS)?;
    admin::wait_for_all_coordinators(&mut connection)?;
    let groups = count / PARTITIONS as usize;
    for sent in 0..groups + IN_FLIGHT {
        if sent < groups {
            connection.send(&mut commit(&group(sent), TOPIC, 0..PARTITIONS, i64::try_from(sent)?)?)?;
        }
        if sent >= IN_FLIGHT {
            check_committed(connection.receive()?)?;
        }
    }
    Ok(())
}

/// Returns the time from the start of the process until the broker returns the last committed offset.
fn time_to_offset(broker: &Running, count: usize) -> Result<Duration> {
    let last_group = count / PARTITIONS as usize - 1;
    let topic = OffsetFetchRequestTopic::default().with_name(admin::name(TOPIC));
    let request = OffsetFetchRequest::default()
        .with_group_id(admin::group(&group(last_group)))
        .with_topics(Some(vec![topic.with_partition_indexes(vec![PARTITIONS - 1])]));
    let mut connection = Connection::open(&broker.address())?;
    let since = Stopwatch::start();
    loop {
        let response = connection.call(7, &request)?;
        match response.error_code {
            0 => {
                let offset = response.topics.first().and_then(|topic| topic.partitions.first());
                let offset = offset.context("the OffsetFetch response has no offset")?.committed_offset;
                ensure!(offset == i64::try_from(last_group)?, "wrong committed offset: {offset}");
                return Ok(broker.process.started().elapsed());
            }
            // Retry while the coordinator is unavailable or loading.
            14..=16 if since.left_of(TIMEOUT).is_some() => pause::short(),
            error => bail!("OffsetFetch returned error {error}"),
        }
    }
}
