//! Small transactions at full speed, with transaction version 2 (KIP-890).

use std::time::Duration;

use anyhow::{Result, ensure};

use super::contender::Running;
use super::load;
use super::plan::Plan;
use super::settling::{self, Meter, Usage};
use super::sheet::Sheet;
use super::three::ended;
use super::throughput::RECORD;
use crate::kit::{Stopwatch, stopwatch};
use crate::raw::record::{BatchOptions, Codec, NewRecord};
use crate::raw::transaction::{Transactional, Versions, produced, retry};
use crate::raw::{Connection, admin};

const TOPIC: &str = "transactions";
const PRODUCERS: i32 = 16;
const OPTIONS: BatchOptions = BatchOptions { codec: Codec::None, producer: None, is_transactional: true };

/// # Errors
/// The broker fails, or refuses a request.
pub fn at_full_speed(node: &Running, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
    let mut producers = Producers::new(node)?;
    settling::measure(plan, plan.short_window(), node.site.name, sheet, |sheet| {
        let usage = producers.run(node, plan.short_window())?;
        load::add_rates("transactions", &usage, node.site.name, sheet);
        Ok(usage)
    })?;
    node.delete_topic(TOPIC)
}

pub struct Producers(Vec<Producer>);

impl Producers {
    /// Creates the topic and its producers.
    ///
    /// # Errors
    /// The broker refuses a request.
    pub fn new(node: &Running) -> Result<Self> {
        admin::create(&mut Connection::open(&node.address())?, TOPIC, PRODUCERS)?;
        let producers = (0..PRODUCERS).map(|number| Producer::new(&node.address(), number));
        Ok(Self(producers.collect::<Result<_>>()?))
    }

    /// Runs all producers at once. The work is the number of their transactions.
    ///
    /// # Errors
    /// The broker fails, or refuses a request.
    pub fn run(&mut self, node: &Running, length: Duration) -> Result<Usage> {
        let meter = Meter::start([&node.process])?;
        let committed = std::thread::scope(|scope| {
            let running = Vec::from_iter(self.0.iter_mut().map(|it| scope.spawn(move || it.run(length))));
            running.into_iter().map(ended).sum::<Result<u64>>()
        })?;
        ensure!(committed > 0, "no transaction was committed");
        meter.read(committed as f64)
    }
}

struct Producer {
    connection: Connection,
    state: Transactional,
    partitions: [i32; 2],
}

impl Producer {
    fn new(address: &str, number: i32) -> Result<Self> {
        let id = format!("producer-{number}");
        let mut connection = Connection::open(address)?;
        admin::wait_for_transaction_coordinator(&mut connection, &id)?;
        let mut state = Transactional::new(&id, -1, -1);
        retry("InitProducerId", || {
            let response = connection.call(Versions::TWO.init, &Transactional::init(&id, 60_000))?;
            state.renew(response.producer_id.0, response.producer_epoch);
            Ok(response.error_code)
        })?;
        Ok(Self { connection, state, partitions: [number, (number + 1) % PRODUCERS] })
    }

    /// Commits one transaction after the other, and returns their number.
    fn run(&mut self, length: Duration) -> Result<u64> {
        let watch = Stopwatch::start();
        let mut committed = 0;
        while watch.left_of(length).is_some() {
            self.commit_one()?;
            committed += 1;
        }
        Ok(committed)
    }

    /// Each transaction has a new producer epoch, so its sequence numbers start at 0.
    fn commit_one(&mut self) -> Result<()> {
        let timestamp = i64::try_from(stopwatch::now_ms())?;
        let records = [NewRecord { timestamp, key: Vec::new(), value: Some(vec![7; RECORD]) }];
        for partition in self.partitions {
            let request = self.state.produce(TOPIC, partition, &records, OPTIONS)?;
            retry("Produce", || Ok(produced(&self.connection.call(Versions::TWO.produce, &request)?).0))?;
        }
        let request = self.state.end(true);
        retry("EndTxn", || {
            let response = self.connection.call(Versions::TWO.end, &request)?;
            if response.error_code == 0 {
                self.state.renew(response.producer_id.0, response.producer_epoch);
            }
            Ok(response.error_code)
        })
    }
}
