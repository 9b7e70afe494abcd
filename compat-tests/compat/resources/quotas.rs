//! Checks that producers and consumers running at full speed are throttled to their quotas.

use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};

use super::harness::Harness;
use super::{Entry, Phase};
use crate::kit::{Layout, Stopwatch};
use crate::raw::quotas::{BATCH, CLIENT_ID, QUOTA, produce, set_quotas};
use crate::raw::{Connection, admin, frames, split_batches};

/// The quota window: Kafka averages rates over 11 one-second samples. A client may use a whole window's allowance in
/// one burst, so only whole windows are measured.
const WINDOW: Duration = Duration::from_secs(11);
const SAMPLE: Duration = Duration::from_secs(1);
const TOLERANCE: f64 = 0.05;
const TOPIC: &str = "quotas";

pub fn entries() -> Vec<Entry> {
    vec![Entry::isolated("quotas", run).needs(&[]).in_phase(Phase::Waiting).bounding_time()]
}

fn run(harness: &Harness, name: &str) -> Result<String> {
    let windows = if harness.options.all { 6 } else { 2 };
    harness.with_broker("quotas", Layout::default(), |target| {
        let address = target.address.as_str();
        let mut connection = Connection::open(address)?;
        admin::create(&mut connection, TOPIC, 2)?;
        admin::wait_served(&mut connection, TOPIC, 2)?;
        for client_id in ["prod1", "cons1", "both1"] {
            set_quotas(&mut connection, client_id)?;
        }
        // Fill partition 1 for the consumers, using a client id without a quota. The producers write to partition 0.
        let (_, fill_time) = produce(&mut connection, "judge", (TOPIC, 1), |produced| produced < 5 * QUOTA as usize)?;
        ensure!(fill_time < harness.allow(Duration::from_secs(4)), "a client without a quota should not be throttled");

        let time = WINDOW * windows;
        let producer = |client_id| {
            let stopwatch = Stopwatch::start();
            produce(&mut Connection::open(address)?, client_id, (TOPIC, 0), |_| stopwatch.left_of(time).is_some())
        };
        let consumer = |client_id| consume(&mut Connection::open(address)?, client_id, time);
        let results = std::thread::scope(|scope| {
            let running = [
                ("a producer", scope.spawn(|| producer("prod1"))),
                ("a consumer", scope.spawn(|| consumer("cons1"))),
                ("a producer with a shared client id", scope.spawn(|| producer("both1"))),
                ("a consumer with a shared client id", scope.spawn(|| consumer("both1"))),
            ];
            running.map(|(who, thread)| (who, thread.join()))
        });
        let mut report = Vec::new();
        for (who, result) in results {
            let (bytes, _) =
                result.map_err(|_| anyhow!("{who} panicked"))?.with_context(|| format!("{name}: {who}"))?;
            let share = bytes as f64 / (time.as_secs_f64() * f64::from(QUOTA));
            // A slow machine makes a client use less, or shifts its requests so that one more sample expires in time.
            let most = 1.0 + TOLERANCE + SAMPLE.div_duration_f64(time);
            let shortfall = time.mul_f64((1.0 - share).max(0.0));
            let is_near = share <= most && shortfall <= harness.allow(time.mul_f64(TOLERANCE));
            ensure!(is_near, "{who} used {:.1} % of its quota", share * 100.0);
            report.push(format!("{who} used {:.1} % of its quota", share * 100.0));
        }
        Ok(report.join(", "))
    })
}

/// Fetches the same records repeatedly for `time`. Returns the bytes fetched and the elapsed time.
fn consume(connection: &mut Connection, client_id: &str, time: Duration) -> Result<(usize, Duration)> {
    let (stopwatch, mut bytes, mut next) = (Stopwatch::start(), 0, 0);
    while stopwatch.left_of(time).is_some() {
        let mut frame = frames::fetch(TOPIC, &[(1, next)], BATCH as i32, 0)?;
        frame.get_mut(CLIENT_ID).context("the frame should contain a client id")?.copy_from_slice(client_id.as_bytes());
        // A throttled response has no partitions, so `next` does not advance and the same offset is fetched again.
        for (_, high_watermark, records) in frames::decode_fetch(connection.exchange(frame)?)? {
            bytes += records.len();
            next += split_batches(&records).count() as i64;
            if next >= high_watermark {
                next = 0;
            }
        }
    }
    Ok((bytes, stopwatch.elapsed()))
}
