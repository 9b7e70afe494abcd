//! Creates, alters and deletes topics until the power is cut. Changes that the controller has acknowledged must
//! survive the power cut.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Result, ensure};

use crate::pause;
use crate::raw::{Connection, admin};

/// The topic config that is altered. Each change sets a higher value.
const KEY: &str = "retention.ms";
/// Lowest value of [`KEY`]: 11 days, so that no record expires during the test.
const FIRST: u64 = 1_000_000_000;
/// Maximum number of topics. When there are more, the first one by name is deleted.
const MOST: usize = 6;

/// Expected topics, according to the controller's responses.
#[derive(Debug, Default)]
pub struct TopicChanges {
    /// Number of create and alter requests so far. Makes each topic name and configuration value unique.
    count: u64,
    /// Existing topics, and the configuration value of each.
    topics: BTreeMap<String, u64>,
    deleted: Vec<String>,
    /// Topic of the request in flight, if any. After a power cut, that request may or may not have taken effect.
    pending: Option<String>,
    pub acknowledged: u64,
}

impl TopicChanges {
    /// Changes topics until `stop` is set or the connection breaks.
    pub fn run(&mut self, address: &str, stop: &AtomicBool) {
        // Ignore the error: the power cut is expected to break the connection.
        let _ = self.change(address, stop);
    }

    fn change(&mut self, address: &str, stop: &AtomicBool) -> Result<()> {
        let mut connection = Connection::open(address)?;
        while !stop.load(Ordering::Relaxed) {
            self.count += 1;
            let (name, value) = (format!("made-{}", self.count), FIRST + self.count);
            self.pending = Some(name.clone());
            admin::create_with(&mut connection, &name, 1, &[(KEY, &value.to_string())])?;
            self.topics.insert(name, value);
            self.acknowledge();
            if let Some((name, value)) = self.topics.iter_mut().next() {
                self.pending = Some(name.clone());
                self.count += 1;
                admin::alter(&mut connection, name, &[(KEY, &(FIRST + self.count).to_string())])?;
                *value = FIRST + self.count;
                self.acknowledge();
            }
            if self.topics.len() > MOST
                && let Some(name) = self.topics.keys().next().cloned()
            {
                self.pending = Some(name.clone());
                admin::delete(&mut connection, &name)?;
                self.topics.remove(&name);
                self.deleted.push(name);
                self.acknowledge();
            }
            pause::short();
        }
        Ok(())
    }

    fn acknowledge(&mut self) {
        self.pending = None;
        self.acknowledged += 1;
    }

    /// Checks that all acknowledged changes were kept, and waits until each topic's leader responds. Accepts either
    /// outcome of the request that was in flight.
    ///
    /// # Errors
    /// A topic is lost, exists although it was deleted, or has the wrong configuration value.
    pub fn check(&mut self, connection: &mut Connection) -> Result<()> {
        if let Some(name) = self.pending.take() {
            let old_value = self.topics.remove(&name);
            self.deleted.retain(|it| *it != name);
            if admin::existing_topics(connection, &[&name])? == 1 {
                let value = admin::config(connection, &name, KEY)?;
                let value = value.parse::<u64>().unwrap_or_default();
                ensure!(
                    Some(value) == old_value || value == FIRST + self.count,
                    "{KEY} of {name} is {value}, but should be the old value {old_value:?} or the requested value {}",
                    FIRST + self.count
                );
                self.topics.insert(name, value);
            }
        }
        for (name, value) in &self.topics {
            ensure!(admin::existing_topics(connection, &[name])? == 1, "the created topic {name} is missing");
            let found = admin::config(connection, name, KEY)?;
            ensure!(found == value.to_string(), "{KEY} of {name} was set to {value}, but is now {found}");
            admin::wait_served(connection, name, 1)?;
        }
        for name in self.deleted.drain(..) {
            ensure!(admin::existing_topics(connection, &[&name])? == 0, "the deleted topic {name} still exists");
        }
        Ok(())
    }
}
