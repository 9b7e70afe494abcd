//! Commits offsets until a power cut. After the restart, the committed offset must lie between the last one known to be
//! on disk and the last one sent.

use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::OffsetFetchRequest;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;

use crate::bench::commits;
use crate::pause;
use crate::raw::{Connection, admin};

/// Commits the offsets 1, 2, 3, ... for one partition, using a group without members.
#[derive(Debug)]
pub struct Commits {
    topic: &'static str,
    sent: i64,
    pub acknowledged: i64,
    /// The last commit known to be on disk.
    synced: i64,
}

const GROUP: &str = "power";

impl Commits {
    pub fn new(topic: &'static str) -> Self {
        Self { topic, sent: 0, acknowledged: 0, synced: 0 }
    }

    /// Commits until `stop` is set or the connection breaks.
    pub fn run(&mut self, address: &str, stop: &AtomicBool) {
        // Ignore the error: the power cut is expected to break the connection.
        let _ = self.commit(address, stop);
    }

    fn commit(&mut self, address: &str, stop: &AtomicBool) -> Result<()> {
        let mut connection = Connection::open(address)?;
        while !stop.load(Ordering::Relaxed) {
            let frame = commits::commit(GROUP, self.topic, 0..1, self.sent + 1)?;
            self.sent += 1;
            commits::check_committed(connection.exchange(frame)?)?;
            self.acknowledged = self.sent;
            pause::short();
        }
        Ok(())
    }

    /// Marks all acknowledged commits as written to disk, as after a controlled shutdown.
    pub fn synced(&mut self) {
        self.synced = self.acknowledged;
    }

    /// Verifies the committed offset after a restart. Then marks that offset as synced, because the coordinator has
    /// just loaded it from disk.
    ///
    /// # Errors
    /// The offset was never sent, or is older than one that was on disk.
    pub fn check(&mut self, connection: &mut Connection) -> Result<()> {
        admin::wait_for_coordinator(connection, GROUP)?;
        let topic =
            OffsetFetchRequestTopic::default().with_name(admin::name(self.topic)).with_partition_indexes(vec![0]);
        let request = OffsetFetchRequest::default().with_group_id(admin::group(GROUP)).with_topics(Some(vec![topic]));
        let response = connection.call(5, &request)?;
        let part = response.topics.iter().flat_map(|topic| &topic.partitions).next().context("no partition")?;
        let (code, found) = (response.error_code.max(part.error_code), part.committed_offset.max(0));
        ensure!(
            code == 0 && (self.synced..=self.sent).contains(&found),
            "OffsetFetch returned offset {found} (error {code}); expected {} (last on disk) to {} (last sent)",
            self.synced,
            self.sent
        );
        (self.sent, self.acknowledged, self.synced) = (found, found, found);
        Ok(())
    }
}
