//! An idempotent producer that writes to one partition with acks=all. It handles leader changes, and resends
//! unacknowledged batches in order.

use std::collections::VecDeque;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use seed::Dice;

use super::TOPIC;
use super::metadata_client::MetadataClient;
use super::test_run::TestRun;
use super::timeline::Timeline;
use crate::crash::load::{IN_FLIGHT, Load};
use crate::pause;
use crate::raw::{Connection, frames};

/// Like `request.timeout.ms`, but shorter, so that the producer soon gives up on a paused leader.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Error codes that are retried, such as those for a leader change, too few in-sync replicas or a timeout.
const RETRIABLE: [i16; 10] = [3, 5, 6, 7, 8, 19, 20, 56, 74, 75];

/// Produces until [`TestRun::no_more_records`] is called, then waits for the outstanding acknowledgements.
pub fn run(run: &TestRun, load: &mut Load, timeline: &Timeline, mut rng: Dice) {
    let mut metadata_client = MetadataClient::new(run, load.number);
    while run.wants_records() || load.pending() > 0 {
        let before = load.acknowledged();
        // Retry after an error. Only an unexpected error code, which is recorded in `load.fault`, fails the test.
        let result = with_leader(run, load, timeline, &mut rng, &mut metadata_client);
        if result.is_err() && load.acknowledged() == before {
            metadata_client.skip_node();
        }
        if load.fault.is_some() || run.is_over() {
            break;
        }
        pause::short();
    }
    if let Some(fault) = &load.fault {
        run.fault(fault.clone());
    }
}

fn with_leader(
    run: &TestRun,
    load: &mut Load,
    timeline: &Timeline,
    rng: &mut Dice,
    metadata_client: &mut MetadataClient<'_>,
) -> Result<()> {
    let mut connection = Connection::open_with_timeout(&metadata_client.leader(TOPIC, load.partition)?, TIMEOUT)?;
    let mut send_times = VecDeque::new();
    // Each iteration sends batches, reads one response, and then pauses to leave CPU time for the nodes on the same
    // machine.
    loop {
        let burst = 1 + rng.index(IN_FLIGHT);
        while send_times.len() < burst && (send_times.len() < load.pending() || run.wants_records()) {
            let partition = load.partition;
            let batch = load.batch(send_times.len(), rng)?;
            let mut frame = frames::produce(TOPIC, -1, &[(partition, batch)])?;
            send_times.push_back(run.now());
            connection.send(&mut frame)?;
        }
        let Some(at) = send_times.pop_front() else { return Ok(()) };
        let (_, parts) = frames::decode_produce(connection.receive()?)?;
        let (_, code, offset) = parts.first().copied().context("the Produce response has no partition")?;
        if RETRIABLE.contains(&code) {
            bail!("Produce returned error {code}");
        }
        if code != 0 {
            load.fault = Some(format!("producer {} got error {code}", load.number));
            return Ok(());
        }
        load.acknowledge(offset)?;
        timeline.record(at, run.now());
        pause::short();
    }
}
