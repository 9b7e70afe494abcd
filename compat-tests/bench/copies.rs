//! `ottla topic copy` compared with a pipe of two kcats, and the size of `ottla topic backup` compared with the log.
//! The same tools run against each contender's broker.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};

use super::contender::{self, Contender, Running};
use super::plan::Plan;
use super::sheet::{Aim, Sheet, Unit};
use super::{codecs, throughput};
use crate::kit::cache::run;
use crate::kit::{Layout, Stopwatch, paths};
use crate::raw::record::Codec;
use crate::raw::{Connection, admin};

const PARTITIONS: [i32; 4] = [0, 1, 2, 3];
const SOURCE: &str = "original";
/// The Java producer's default `batch.size`. Such batches are too small to be copied whole, which is the slower case.
const BATCH_BYTES: usize = 16 << 10;

/// # Errors
/// A broker or a tool fails, or a copy lacks records.
pub fn rounds(dir: &Path, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    contender::on_new_nodes(dir, &Layout::default(), contenders, |node| measure(node, dir, plan, sheet))
}

fn measure(node: &Running, dir: &Path, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
    let address = node.address();
    let name = node.site.name;
    let mut connection = Connection::open(&address)?;
    let (batch, uncompressed) = codecs::json_batch(Codec::Lz4, BATCH_BYTES)?;
    let requests = plan.bytes.div_ceil((uncompressed * PARTITIONS.len()) as u64);
    admin::create(&mut connection, SOURCE, PARTITIONS.len() as i32)?;
    throughput::repeat(&mut connection, SOURCE, &PARTITIONS, &batch, requests)?;
    let log_bytes = (batch.len() * PARTITIONS.len()) as u64 * requests;
    let records = record_count(&mut connection, SOURCE)?;

    let ottla = std::path::absolute(paths::ottla()?)?;
    let shell = |line: &str| {
        let mut command = Command::new("bash");
        command.args(["-o", "pipefail", "-c", line]).env("OTTLA", &ottla).env("BROKER", &address);
        run(command, dir)
    };
    let mut milliseconds = |topic: &str, line: &str| -> Result<f64> {
        admin::create(&mut connection, topic, PARTITIONS.len() as i32)?;
        rustix::fs::sync();
        let watch = Stopwatch::start();
        shell(line)?;
        let took = watch.elapsed().as_secs_f64() * 1e3;
        ensure!(record_count(&mut connection, topic)? == records, "`{line}` has not copied all records");
        node.delete_topic(topic)?;
        Ok(took)
    };
    // The first round only warms the broker up.
    for round in 0..=plan.rounds {
        let topic = format!("copy{round}");
        let copy = milliseconds(&topic, &format!(r#""$OTTLA" topic copy {SOURCE} {topic} -b $BROKER"#))?;
        let topic = format!("pipe{round}");
        let line = format!("kcat -C -b $BROKER -t {SOURCE} -e -q | kcat -P -b $BROKER -t {topic} -z lz4");
        let pipe = milliseconds(&topic, &line)?;
        if round > 0 {
            sheet.add("topic copy", Unit::Milliseconds, Aim::None, name, copy);
            sheet.add("topic copy, compared with a pipe of kcat", Unit::Times, Aim::Under(0.5), name, copy / pipe);
        }
    }

    shell(&format!(r#""$OTTLA" topic backup {SOURCE} --to backup -b $BROKER"#))?;
    let backup_bytes: f64 = shell("find backup -type f -exec cat {} + | wc -c")?.trim().parse()?;
    std::fs::remove_dir_all(dir.join("backup"))?;
    let ratio = backup_bytes / log_bytes as f64;
    sheet.add("size of a topic backup, compared with the log", Unit::Times, Aim::Under(1.1), name, ratio);
    Ok(())
}

fn record_count(connection: &mut Connection, topic: &str) -> Result<i64> {
    Ok(admin::end_offsets(connection, topic, PARTITIONS.len() as i32)?.iter().flatten().sum())
}
