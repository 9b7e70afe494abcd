//! What idle partitions and many connections cost one node, each at two sizes that are ten times apart.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::contender::{Contender, Running, Site};
use super::rows::{A_QUARTER, A_TWENTIETH, GIB, NOT_MORE, NOT_WORSE, Plan};
use super::sheet::{Aim, Sheet, Unit};
use super::throughput;
use crate::kit::Stopwatch;
use crate::pause;
use crate::raw::{Connection, admin, frames};

/// Number of partitions of each topic.
const EACH: i32 = 1000;
const PRODUCERS: usize = 1000;
/// Time for the work that follows the creation of partitions to end.
const SETTLING: Duration = Duration::from_secs(6);

/// Measures a new node of each contender for each measurement. Apache Kafka keeps a file open for each
/// partition, so both together would need more than 20,000.
///
/// # Errors
/// A contender fails.
pub fn rounds(dir: &Path, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    crate::kit::process::raise_open_files()?;
    for _ in 0..plan.rounds {
        for (measure, contender) in
            [partitions, connections].iter().flat_map(|it| contenders.iter().map(move |c| (it, c)))
        {
            let running = Site::new(*contender, dir, &[])?.start()?;
            measure(&running, plan, sheet).with_context(|| contender.text())?;
            running.kill();
            std::fs::remove_dir_all(dir)?;
        }
    }
    Ok(())
}

fn partitions(it: &Running, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
    let mut connection = Connection::open(&it.address())?;
    let batch = throughput::filled(1)?;
    let parts: Vec<(i32, &[u8])> = (0..EACH).map(|n| (n, batch.as_slice())).collect();
    let (mut topics, mut creating) = (0, Duration::ZERO);
    for count in [plan.scale / 10, plan.scale] {
        let watch = Stopwatch::start();
        while topics * EACH < count {
            let topic = format!("idle-{topics}");
            admin::create(&mut connection, &topic, EACH)?;
            let (_, written) = frames::decode_produce(connection.exchange(frames::produce(&topic, -1, &parts)?)?)?;
            ensure!(written.iter().all(|(_, code, _)| *code == 0), "Produce returned an error");
            topics += 1;
        }
        creating += watch.elapsed();
        let mut add = |what: &str, unit, aim, sample| {
            sheet.add(&format!("{count} partitions: {what}"), unit, aim, it.site.name, sample);
        };
        add("create and write each", Unit::Milliseconds, NOT_MORE, creating.as_secs_f64() * 1000.0);
        add("memory", Unit::Mib, A_TWENTIETH, it.process.resident_kib()?.0 as f64 / 1024.0);
        if count == plan.scale {
            pause::until(Stopwatch::start(), SETTLING);
            let (before, watch) = (it.process.cpu()?, Stopwatch::start());
            pause::until(watch, Duration::from_secs(plan.seconds.max(10)));
            let share = (it.process.cpu()? - before).as_secs_f64() / watch.elapsed().as_secs_f64();
            add("idle CPU", Unit::PercentOfCore, Aim::NoMoreAndUnder(0.3), share * 100.0);
        }
    }
    Ok(())
}

fn connections(it: &Running, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
    let batch = throughput::filled(1)?;
    admin::create(&mut Connection::open(&it.address())?, "small", 12)?;
    let frame_for = |n: usize| frames::produce("small", -1, &[((n % 12) as i32, &batch)]);
    let (mut open, watch, (before, _)) = (Vec::new(), Stopwatch::start(), it.process.resident_kib()?);
    for count in [1_000, 10_000] {
        while open.len() < count {
            let mut connection = Connection::open(&it.address())?;
            connection.exchange(frame_for(open.len())?)?;
            open.push(connection);
        }
        let title = |what: &str| format!("{count} connections: {what}");
        let millis = watch.elapsed().as_secs_f64() * 1000.0;
        sheet.add(&title("open and write once"), Unit::Milliseconds, NOT_MORE, it.site.name, millis);
        let added = it.process.resident_kib()?.0.saturating_sub(before) as f64 / 1024.0;
        sheet.add(&title("added memory"), Unit::Mib, NOT_MORE, it.site.name, added);
    }
    open.truncate(PRODUCERS);
    let mut frames = (0..PRODUCERS).map(frame_for).collect::<Result<Vec<_>>>()?;
    let mut produce_for = |time: Duration| {
        let (watch, mut requests) = (Stopwatch::start(), 0);
        while watch.left_of(time).is_some() {
            open.iter_mut().zip(&mut frames).try_for_each(|(connection, frame)| connection.send(frame).map(drop))?;
            for connection in &mut open {
                let (_, written) = frames::decode_produce(connection.receive()?)?;
                ensure!(written.iter().all(|(_, code, _)| *code == 0), "Produce returned {written:?}");
            }
            requests += PRODUCERS;
        }
        Ok((requests as f64, watch.elapsed()))
    };
    let time = Duration::from_secs(plan.seconds.div_ceil(2));
    produce_for(time)?;
    let before = it.process.cpu()?;
    let (requests, took) = produce_for(time)?;
    let cpu = (it.process.cpu()? - before).as_secs_f64() / (requests * batch.len() as f64 / GIB);
    let title = format!("{PRODUCERS} producers of 1 KiB");
    sheet.add(&title, Unit::PerSecond, NOT_WORSE, it.site.name, requests / took.as_secs_f64());
    sheet.add(&format!("{title}, CPU"), Unit::CpuSecondsPerGib, A_QUARTER, it.site.name, cpu);
    Ok(())
}
