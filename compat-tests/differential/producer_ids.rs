//! InitProducerId without a transactional id.

use anyhow::Result;
use kafka_protocol::messages::{InitProducerIdRequest, ProducerId};

use super::client::Client;

pub fn run(client: &mut Client) -> Result<()> {
    let request = || InitProducerIdRequest::default().with_transactional_id(None).with_transaction_timeout_ms(60_000);
    // Retry until the broker has received its first block of producer ids.
    while client.call(4, &request())?.error_code != 0 {
        crate::pause::short();
    }
    for v in 0..=5 {
        client.send("plain", v, &request())?;
        for timeout in [0, -1, i32::MAX] {
            client.send(&format!("timeout {timeout}"), v, &request().with_transaction_timeout_ms(timeout))?;
        }
        if v >= 3 {
            for (id, epoch) in [(1, 0), (1, -1), (-1, 0), (i64::MAX, i16::MAX), (-2, -2), (0, 0), (5, i16::MAX)] {
                let request = request().with_producer_id(ProducerId(id)).with_producer_epoch(epoch);
                client.send(&format!("producer {id} epoch {epoch}"), v, &request)?;
            }
        }
    }
    Ok(())
}
