//! Lets a client's request wait until the leaders that it replaces are drained: their followers have all records that
//! they have acknowledged (`controller/handovers.rs`).

use std::time::Duration;

use controller::{Event, HANDOVER_CHECK_MS, Reply};
use model::HANDOVER_WAIT_MS;
use quorum::{Quorum, SubmitError};

/// Submits a request that may replace running leaders. It is carried out when they are drained, or after three seconds.
pub(super) async fn submit_planned(quorum: &Quorum, event: Event) -> Result<Reply, SubmitError> {
    let deadline = host::clock::monotonic().plus_ms(HANDOVER_WAIT_MS.unsigned_abs());
    while host::clock::monotonic() < deadline {
        match quorum.submit(Event::Planned(Box::new(event.clone()))).await? {
            Reply::AwaitsHandovers => host::task::sleep(Duration::from_millis(HANDOVER_CHECK_MS.unsigned_abs())).await,
            reply => return Ok(reply),
        }
    }
    tracing::warn!(
        "a requested change of leaders goes ahead after {HANDOVER_WAIT_MS} ms, although followers may still lack \
         records that were acknowledged with acks=1"
    );
    quorum.submit(event).await
}
