//! Loads in which many clients wait for the syncs of one partition at once.

use anyhow::{Result, ensure};
use bytes::Bytes;
use kafka_protocol::messages::{InitProducerIdResponse, ResponseHeader};
use kafka_protocol::protocol::Decodable;

use super::counts::{Count, Counts};
use super::producer::{acks, error_of, text};
use super::stage::{Stage, TOPIC};
use crate::bench::commits::{check_committed, commit};
use crate::kit::stopwatch::now_ms;
use crate::raw::connection::frame;
use crate::raw::transaction::Transactional;
use crate::raw::{admin, batch, frames};
use crate::wait::eventually;

const CLIENTS: usize = 32;
const ROUNDS: usize = 4;
const INIT_PRODUCER_ID: i16 = 4;

pub fn producers(stage: &Stage<'_>) -> Result<Counts> {
    let batch = batch([&text(0, stage.row.record_bytes)[..]], None, now_ms().cast_signed())?;
    let request = frames::produce(TOPIC, acks(stage)?, &[(0, &batch)])?;
    in_rounds(stage, &|_| Ok(request.clone()), |response| succeeded(error_of(response)?))
}

pub fn commits(stage: &Stage<'_>) -> Result<Counts> {
    admin::wait_for_coordinator(&mut stage.connect()?, TOPIC)?;
    in_rounds(stage, &|number| commit(TOPIC, TOPIC, 0..1, i64::try_from(number)?), check_committed)
}

pub fn transactional_ids(stage: &Stage<'_>) -> Result<Counts> {
    admin::wait_for_transaction_coordinator(&mut stage.connect()?, TOPIC)?;
    let request = |number: usize| frame(0, INIT_PRODUCER_ID, &Transactional::init(&number.to_string(), 60_000));
    in_rounds(stage, &request, |mut response| {
        ResponseHeader::decode(&mut response, 1)?;
        succeeded(InitProducerIdResponse::decode(&mut response, INIT_PRODUCER_ID)?.error_code)
    })
}

fn succeeded(code: i16) -> Result<()> {
    ensure!(code == 0, "error {code}");
    Ok(())
}

/// In each round, every client sends a request, and then all wait for their responses.
fn in_rounds(
    stage: &Stage<'_>,
    request: &dyn Fn(usize) -> Result<Vec<u8>>,
    check: fn(Bytes) -> Result<()>,
) -> Result<Counts> {
    eventually("a first request succeeds", || check(stage.connect()?.exchange(request(CLIENTS * ROUNDS)?)?))?;
    let mut connections = (0..CLIENTS).map(|_| stage.connect()).collect::<Result<Vec<_>>>()?;
    let first = stage.syncs()?;
    let mut refused = 0;
    for round in 0..ROUNDS {
        let before = stage.syncs()?;
        for (client, connection) in connections.iter_mut().enumerate() {
            connection.send(&mut request(round * CLIENTS + client)?)?;
        }
        for connection in &mut connections {
            refused += u64::from(check(connection.receive()?).is_err());
        }
        ensure!(stage.syncs()? > before, "{CLIENTS} requests were answered without a sync");
    }
    Ok(Counts::default().with(Count::Refused, refused).with(Count::Syncs, stage.syncs()? - first))
}
