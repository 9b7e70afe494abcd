//! Copies from a broker of Apache Kafka: Ottla with a mirror, and Kafka with MirrorMaker 2. The CPU time is that of all
//! processes but the source.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use hdrhistogram::Histogram;

use super::contender::{Contender, Running, Site};
use super::latency::{self, Pace};
use super::plan::Plan;
use super::settling::{self, Meter};
use super::sheet::{A_FIFTH, Aim, GIB, Sheet, THRICE, Unit};
use super::throughput;
use crate::kit::broker::Node;
use crate::kit::jars::Release;
use crate::kit::process::Process;
use crate::kit::{Layout, Stopwatch, programs};
use crate::pause;
use crate::raw::leader;
use crate::raw::{Connection, admin};
use crate::wait::TIMEOUT;

const PARTITIONS: i32 = 4;
const PACE: Pace<'static> = Pace { topic: "bulk", partition: 0, rate: 5_000, linger_ms: 5 };
/// MirrorMaker gets large batches, and a session that outlasts its pause.
const MIRROR_MAKER: &str = "clusters=old,new
old->new.enabled=true
old->new.producer.override.batch.size=524288
new.session.timeout.ms=300000
new.request.timeout.ms=310000
replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy
tasks.max=2
emit.heartbeats.enabled=false
sync.topic.acls.enabled=false
sync.group.offsets.enabled=true
offset-syncs.topic.location=target
replication.factor=1
checkpoints.topic.replication.factor=1
heartbeats.topic.replication.factor=1
offset-syncs.topic.replication.factor=1
offset.storage.replication.factor=1
status.storage.replication.factor=1
config.storage.replication.factor=1
";

/// The copying side.
struct Destination {
    broker: Running,
    mirror_maker: Option<Process>,
}

/// Measures all contenders in turn. They share the source.
///
/// # Errors
/// A contender fails.
pub fn rounds(dir: &Path, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    let layout = Layout { cluster_id: "c291cmNlLW9mLW1pcnJvcg".to_owned(), ..layout(plan) };
    let source = Site::on(Contender::Kafka, &Node::new(&dir.join("source"), layout)?)?.start()?;
    let address = source.address();
    for contender in contenders {
        eprintln!("  {}", contender.text());
        admin::create(&mut Connection::open(&address)?, "bulk", PARTITIONS)?;
        admin::create(&mut Connection::open(&address)?, "probes", 1)?;
        let destination = Destination::start(*contender, &dir.join("copy"), &address, plan)?;
        measure(&source, &destination, plan, sheet).with_context(|| contender.text())?;
        drop(destination);
        std::fs::remove_dir_all(dir.join("copy"))?;
        admin::delete(&mut Connection::open(&address)?, "bulk")?;
        admin::delete(&mut Connection::open(&address)?, "probes")?;
    }
    Ok(())
}

/// Returns the configuration of both brokers. A partition keeps four backlogs, so a long warm-up fills no disk.
fn layout(plan: &Plan) -> Layout {
    Layout::default()
        .with("auto.create.topics.enable", "false")
        .with("log.retention.bytes", &backlog_bytes(plan).to_string())
        .with("log.retention.check.interval.ms", "5000")
        .with("log.segment.bytes", "268435456")
        .with("log.segment.delete.delay.ms", "0")
}

fn backlog_bytes(plan: &Plan) -> u64 {
    plan.bytes / 2
}

/// The source has to settle too, or the first contender would copy from a slower one than the next.
fn measure(source: &Running, it: &Destination, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
    let name = it.broker.site.name;
    let address = source.address();
    let all_processes = || it.processes().chain([&source.process]);
    it.catch_up(&address, "bulk", PARTITIONS)?;
    it.catch_up(&address, "probes", 1)?;
    settling::measure(plan, plan.short_window(), name, sheet, |sheet| {
        it.order("pause", Process::pause)?;
        let bytes = throughput::produce(&address, "bulk", PARTITIONS, backlog_bytes(plan))?.1 as f64;
        rustix::fs::sync();
        let all = Meter::start(all_processes())?;
        let copying = Meter::start(it.processes())?;
        let watch = Stopwatch::start();
        it.order("resume", Process::resume)?;
        it.catch_up(&address, "bulk", PARTITIONS)?;
        let rate = bytes / watch.elapsed().as_secs_f64() / 1e6;
        sheet.add("mirror a backlog", Unit::MegabytesPerSecond, THRICE, name, rate);
        sheet.add("mirror a backlog, CPU", Unit::CpuSecondsPerGib, A_FIFTH, name, copying.read(bytes / GIB)?.cost());
        all.read(bytes / GIB)
    })?;
    settling::measure(plan, plan.short_window(), name, sheet, |sheet| {
        rustix::fs::sync();
        let all = Meter::start(all_processes())?;
        let lags = lags(&address, &it.broker.address(), plan.short_seconds())?;
        for (label, quantile) in [("p50", 0.5), ("p99", 0.99)] {
            let title = format!("lag of a mirror at {} records/s, {label}", PACE.rate);
            sheet.add(&title, Unit::Milliseconds, Aim::Under(100.0), name, latency::millis(&lags, quantile));
        }
        all.read(1.0)
    })
}

/// Returns the microseconds from sending a record to the source until a consumer of the copy has it, beside a load.
fn lags(source: &str, copy: &str, seconds: u64) -> Result<Histogram<u64>> {
    let (mut producer, mut consumer) = (Connection::open(source)?, Connection::open(copy)?);
    let (probe, mut lags, began) = (throughput::filled(1)?, Histogram::new(3)?, Stopwatch::start());
    std::thread::scope(|scope| {
        let load = scope.spawn(|| latency::measure(source, PACE, seconds));
        while !load.is_finished() {
            let watch = Stopwatch::start();
            let offset = leader::produce(&mut producer, "probes", &probe)?;
            while leader::fetch(&mut consumer, "probes", offset, false)?.records.unwrap_or_default().is_empty() {
                ensure!(watch.left_of(TIMEOUT).is_some(), "the record at {offset} is not copied");
            }
            if began.elapsed() > Duration::from_millis(latency::LEAD_IN_MS) {
                lags.record(u64::try_from(watch.elapsed().as_micros())?)?;
            }
            pause::short();
        }
        load.join().map_err(|_| anyhow!("the producer panicked"))??;
        Ok(lags)
    })
}

impl Destination {
    fn start(contender: Contender, dir: &Path, source: &str, plan: &Plan) -> Result<Self> {
        let broker = Site::on(contender, &Node::new(dir, layout(plan))?)?.start()?;
        let (address, file) = (broker.address(), dir.join("mirror.properties"));
        if contender != Contender::Kafka {
            programs::ottla(&["mirror", "create", "old", "--from", source, "-b", &address], b"")?.ok()?;
            return Ok(Self { broker, mirror_maker: None });
        }
        std::fs::write(
            &file,
            format!("{MIRROR_MAKER}old.bootstrap.servers={source}\nnew.bootstrap.servers={address}"),
        )?;
        let mut java = Release::AllTools.jars()?.server_java();
        java.arg("org.apache.kafka.connect.mirror.MirrorMaker").arg(file).args(["--clusters", "new"]);
        Ok(Self { broker, mirror_maker: Some(Process::start(java, &dir.join("mirror.log"))?) })
    }

    /// Gives a mirror the command, or MirrorMaker the signal.
    fn order(&self, command: &str, signal: fn(&Process)) -> Result<()> {
        match &self.mirror_maker {
            Some(process) => signal(process),
            None => drop(programs::ottla(&["mirror", command, "old", "-b", &self.broker.address()], b"")?.ok()?),
        }
        Ok(())
    }

    fn processes(&self) -> impl Iterator<Item = &Process> {
        self.mirror_maker.iter().chain([&self.broker.process])
    }

    fn catch_up(&self, source: &str, topic: &str, partitions: i32) -> Result<()> {
        let goal = admin::end_offsets(&mut Connection::open(source)?, topic, partitions)?;
        let (mut connection, since) = (Connection::open(&self.broker.address())?, Stopwatch::start());
        let copier = self.mirror_maker.as_ref().unwrap_or(&self.broker.process);
        while admin::end_offsets(&mut connection, topic, partitions)? != goal {
            copier.ensure_running()?;
            ensure!(since.left_of(3 * TIMEOUT).is_some(), "{topic} is not copied:\n{}", copier.log_tail());
            pause::until(Stopwatch::start(), Duration::from_millis(20));
        }
        Ok(())
    }
}
