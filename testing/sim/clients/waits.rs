//! Finds fetches that wait for `fetch.min.bytes`, although the broker has more records than they take.

use std::collections::BTreeMap;

use kafka_protocol::messages::FetchResponse;
use model::batch::Batches;

use crate::plan::TOPIC;

/// The delays of the network, the disks and the store may add up to a whole wait once, but not so often in a row.
const IN_A_ROW: u32 = 3;

/// The fetches of one consumer from one broker.
#[derive(Default)]
pub struct Waits {
    /// The last stable offsets in the broker's earlier responses, by partition.
    stable: BTreeMap<i32, i64>,
    in_a_row: u32,
}

impl Waits {
    /// Returns evidence if fetches keep waiting to their end, and then leave records that the broker had before.
    pub fn needless(&mut self, response: &FetchResponse, has_expired: bool) -> Option<String> {
        let mut evidence = None;
        for data in response.responses.iter().flat_map(|topic| &topic.partitions) {
            let known = self.stable.insert(data.partition_index, data.last_stable_offset).unwrap_or(0);
            let records = data.records.as_deref().unwrap_or_default();
            let Some(last) = Batches::new(records).map_while(Result::ok).last() else { continue };
            if has_expired && last.next_offset().0 < known {
                evidence =
                    Some(format!("it ends at {} of {known} in {TOPIC}-{}", last.next_offset(), data.partition_index));
            }
        }
        self.in_a_row = if evidence.is_some() { self.in_a_row + 1 } else { 0 };
        evidence.filter(|_| self.in_a_row >= IN_A_ROW)
    }
}
