//! Polls a group's committed offsets, and checks that they never go back.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;

use anyhow::{Result, anyhow, ensure};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::{GroupId, OffsetFetchRequest};
use kafka_protocol::protocol::StrBytes;

use crate::raw::Connection;

/// A group's committed offsets by partition. The group must consume a single topic.
pub type Committed = BTreeMap<i32, i64>;

/// A thread that polls committed offsets. Call [`OffsetMonitor::finish`] for its result.
pub struct OffsetMonitor {
    stopped: Arc<AtomicBool>,
    last: Arc<Mutex<Committed>>,
    polls: Option<JoinHandle<Result<usize>>>,
}

impl OffsetMonitor {
    /// # Errors
    /// The broker cannot be reached.
    pub fn start(address: &str, group: &str) -> Result<Self> {
        let mut connection = Connection::open(address)?;
        let (stopped, last) = (Arc::new(AtomicBool::new(false)), Arc::new(Mutex::new(Committed::new())));
        let (stop_flag, shared_last, group) = (Arc::clone(&stopped), Arc::clone(&last), group.to_owned());
        let thread = std::thread::spawn(move || {
            let mut polls = 0;
            while !stop_flag.load(Ordering::Relaxed) {
                if let Some(current) = committed(&mut connection, &group)? {
                    polls += 1;
                    let mut last = shared_last.lock().unwrap_or_else(PoisonError::into_inner);
                    for (partition, before) in last.iter() {
                        let offset = current.get(partition);
                        ensure!(
                            offset >= Some(before),
                            "partition {partition}: the committed offset went back from {before} to {offset:?}"
                        );
                    }
                    *last = current;
                }
                crate::pause::short();
            }
            Ok(polls)
        });
        Ok(Self { stopped, last, polls: Some(thread) })
    }

    /// Returns the offsets of the last successful poll.
    pub fn last(&self) -> Committed {
        self.last.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Stops the thread, and returns the number of successful polls.
    ///
    /// # Errors
    /// An offset went back, or a request failed.
    pub fn finish(mut self) -> Result<usize> {
        self.stopped.store(true, Ordering::Relaxed);
        let joined = self.polls.take().map(JoinHandle::join);
        joined.unwrap_or(Ok(Ok(0))).map_err(|_| anyhow!("the monitor panicked"))?
    }
}

impl Drop for OffsetMonitor {
    fn drop(&mut self) {
        self.stopped.store(true, Ordering::Relaxed);
    }
}

/// Returns the group's committed offsets, or `None` if the response has an error such as NOT_COORDINATOR.
fn committed(connection: &mut Connection, group: &str) -> Result<Option<Committed>> {
    let group = GroupId(StrBytes::from_string(group.to_owned()));
    let group = OffsetFetchRequestGroup::default().with_group_id(group).with_topics(None);
    let response = connection.call(8, &OffsetFetchRequest::default().with_groups(vec![group]))?;
    let group = response.groups.first().filter(|group| group.error_code == 0);
    Ok(group.map(|group| {
        let parts = group.topics.iter().flat_map(|topic| &topic.partitions);
        parts.map(|part| (part.partition_index, part.committed_offset)).collect()
    }))
}
