//! Sends requests to leaders and coordinators, and repeats them while nodes restart.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::crash::node_failures::metadata_client::MetadataClient;
use crate::crash::node_failures::test_run::TestRun;
use crate::raw::Connection;
use crate::wait::{self, not_yet};

/// The receiver of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum To {
    Leader(&'static str, i32),
    GroupCoordinator(&'static str),
    TransactionCoordinator(&'static str),
}

pub struct Client {
    run: TestRun,
    /// The node that is asked for the next receiver.
    node_index: usize,
    connections: BTreeMap<To, Connection>,
}

impl Client {
    pub fn new(addresses: &[String]) -> Self {
        Self { run: TestRun::new(addresses.to_vec()), node_index: 0, connections: BTreeMap::new() }
    }

    /// Repeats `requests` until they succeed. After each failure, it looks for the receiver again.
    pub fn call<T>(&mut self, to: To, mut requests: impl FnMut(&mut Connection) -> Result<T>) -> Result<T> {
        let attempt = || {
            let mut connection = match self.connections.remove(&to) {
                Some(connection) => connection,
                None => self.connect(to).map_err(not_yet)?,
            };
            let result = requests(&mut connection).map_err(not_yet)?;
            self.connections.insert(to, connection);
            Ok(result)
        };
        wait::until_every(wait::TIMEOUT, Duration::from_millis(100), attempt).with_context(|| format!("{to:?}"))
    }

    fn connect(&mut self, to: To) -> Result<Connection> {
        self.node_index += 1;
        let mut metadata = MetadataClient::new(&self.run, self.node_index);
        let address = match to {
            To::Leader(topic, partition) => metadata.leader(topic, partition)?,
            To::GroupCoordinator(group) => metadata.coordinator(group)?,
            To::TransactionCoordinator(id) => metadata.transaction_coordinator(id)?,
        };
        Connection::open(&address)
    }
}

/// Fails unless this error code is 0.
pub fn accepted(api: &str, code: i16) -> Result<()> {
    ensure!(code == 0, "{api} returned error {code}");
    Ok(())
}
