//! A load in which large requests arrive slowly, as over a distant link.

use std::time::Duration;

use anyhow::{Result, anyhow};

use super::counts::{Count, Counts};
use super::producer::error_of;
use super::stage::{Stage, TOPIC};
use crate::kit::Stopwatch;
use crate::kit::stopwatch::now_ms;
use crate::pause;
use crate::raw::{Connection, batch, frames};

const UPLOADERS: usize = 12;
/// An upload has this many parts, with a pause after each.
const PARTS: usize = 100;
const PAUSE: Duration = Duration::from_millis(100);
/// How long the nearby producer is willing to wait.
const PATIENCE: Duration = Duration::from_secs(4);

pub fn beside_a_producer(stage: &Stage<'_>) -> Result<Counts> {
    let large = &request(stage.row.record_bytes)?;
    let small = request(100_000)?;
    let mut refused = 0;
    let mut expired_waits = 0;
    let mut connections = (0..UPLOADERS).map(|_| stage.connect()).collect::<Result<Vec<_>>>()?;
    // A connection that has sent a large request may get the memory for its next one at once.
    for connection in &mut connections {
        refused += u64::from(error_of(connection.exchange(large.clone())?)? != 0);
    }
    std::thread::scope(|scope| {
        let uploads = Vec::from_iter(connections.into_iter().map(|it| scope.spawn(move || upload(it, large))));
        let mut nearby = stage.connect()?;
        while uploads.iter().any(|upload| !upload.is_finished()) {
            let sent = Stopwatch::start();
            refused += u64::from(error_of(nearby.exchange(small.clone())?)? != 0);
            expired_waits += u64::from(sent.elapsed() >= PATIENCE);
            pause::until(sent, PAUSE);
        }
        for upload in uploads {
            refused += u64::from(upload.join().map_err(|_| anyhow!("an upload panicked"))?? != 0);
        }
        Ok(Counts::default().with(Count::Refused, refused).with(Count::ExpiredWaits, expired_waits))
    })
}

fn request(bytes: usize) -> Result<Vec<u8>> {
    frames::produce(TOPIC, -1, &[(0, &batch([&vec![0; bytes][..]], None, now_ms().cast_signed())?)])
}

/// Returns the error code.
fn upload(mut connection: Connection, request: &[u8]) -> Result<i16> {
    for part in request.chunks(request.len() / PARTS) {
        connection.send_unchanged(part)?;
        pause::until(Stopwatch::start(), PAUSE);
    }
    error_of(connection.receive()?)
}
