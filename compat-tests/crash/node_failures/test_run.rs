//! State that all clients of a test share: clock, addresses, stop signals, and any incorrect behaviour observed.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Result, bail, ensure};

use super::TIMEOUT;
use crate::kit::Stopwatch;
use crate::pause;

/// One test run.
#[derive(Debug)]
pub struct TestRun {
    pub watch: Stopwatch,
    /// The broker addresses that clients connect to.
    pub addresses: Vec<String>,
    no_more_records: AtomicBool,
    over: AtomicBool,
    faults: Mutex<Vec<String>>,
}

impl TestRun {
    pub fn new(addresses: Vec<String>) -> Self {
        Self {
            watch: Stopwatch::start(),
            addresses,
            no_more_records: AtomicBool::new(false),
            over: AtomicBool::new(false),
            faults: Mutex::default(),
        }
    }

    /// Returns the time since the start.
    pub fn now(&self) -> Duration {
        self.watch.elapsed()
    }

    /// Stops the production of new records. Producers stop once their pending records are acknowledged.
    pub fn no_more_records(&self) {
        self.no_more_records.store(true, Ordering::Release);
    }

    pub fn wants_records(&self) -> bool {
        !self.no_more_records.load(Ordering::Acquire)
    }

    /// Tells all clients to stop. Consumers first read to the end of their partitions.
    pub fn end(&self) {
        self.no_more_records();
        self.over.store(true, Ordering::Release);
    }

    pub fn is_over(&self) -> bool {
        self.over.load(Ordering::Acquire)
    }

    /// Calls `attempt` until it returns true, meaning that the consumer has reached the end of its partition.
    ///
    /// # Errors
    /// An attempt fails, or the retries go on for [`TIMEOUT`] after the test is over.
    pub fn retry_until_consumed(&self, mut attempt: impl FnMut() -> Result<bool>) -> Result<()> {
        let mut since_over = None;
        while !attempt()? {
            if self.is_over() {
                let since = since_over.get_or_insert_with(Stopwatch::start);
                ensure!(since.left_of(TIMEOUT).is_some(), "could not read to the end of the log within {TIMEOUT:?}");
            }
            pause::short();
        }
        Ok(())
    }

    /// Records a fault: incorrect behaviour that a client has observed. Any fault fails the test.
    pub fn fault(&self, text: String) {
        self.faults.lock().unwrap_or_else(PoisonError::into_inner).push(text);
    }

    /// Verifies that no client has recorded a fault.
    ///
    /// # Errors
    /// A client has recorded a fault; the error lists all faults.
    pub fn no_fault(&self) -> Result<()> {
        let faults = self.faults.lock().unwrap_or_else(PoisonError::into_inner);
        if faults.is_empty() {
            return Ok(());
        }
        bail!("{}", faults.join("\n"))
    }
}
