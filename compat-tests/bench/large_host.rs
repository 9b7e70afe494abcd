//! The memory and the threads of a node under a light load, if its host shows many processors.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::compressing::GzipProducer;
use super::contender::{Contender, Running, Site};
use super::latency::{self, Pace};
use super::plan::Plan;
use super::sheet::{A_TENTH, Aim, Sheet, Unit};
use super::three::ended;
use crate::kit::broker::Node;
use crate::kit::{Layout, paths};
use crate::raw::{Connection, admin};

const LIBRARY: &str = "processors.so";
const PRODUCERS: i32 = 50;
const LIGHT: Pace<'static> = Pace { topic: "light", partition: 0, rate: 10, linger_ms: 100 };
const GZIP_REQUESTS_PER_SECOND: u32 = 2;

/// What a node has at the end of the load.
struct Size {
    mib: f64,
    threads: usize,
}

/// # Errors
/// The broker fails or is linked statically, or `cc` is missing.
pub fn rounds(dir: &Path, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    std::fs::create_dir_all(dir)?;
    let source = paths::checkout()?.join("compat-tests/bench/large_host/processors.c");
    let mut compiler = Command::new("cc");
    compiler.args(["-Wall", "-Wextra", "-Werror", "-shared", "-fPIC", "-o"]).arg(dir.join(LIBRARY)).arg(source);
    checks::shell::output(compiler)?;
    for _ in 0..plan.rounds {
        for contender in contenders {
            let small = measure(dir, plan, *contender, 2).with_context(|| contender.text())?;
            let large = measure(dir, plan, *contender, 64).with_context(|| contender.text())?;
            let mut add = |title, unit, aim, sample| sheet.add(title, unit, aim, *contender, sample);
            add("64 processors, memory", Unit::Mib, A_TENTH, large.mib);
            add("64 processors, memory relative to 2", Unit::Times, Aim::Under(1.3), large.mib / small.mib);
            add("64 processors, threads", Unit::Count, Aim::None, large.threads as f64);
        }
    }
    Ok(())
}

fn measure(dir: &Path, plan: &Plan, contender: Contender, processors: u32) -> Result<Size> {
    let environment = vec![
        ("LD_PRELOAD", dir.join(LIBRARY).display().to_string()),
        ("PROCESSORS", processors.to_string()),
        ("JDK_JAVA_OPTIONS", format!("-XX:ActiveProcessorCount={processors}")),
    ];
    let dir = dir.join(contender.text());
    let node = Site::on(contender, &Node::new(&dir, Layout { environment, ..Layout::default() })?)?.start()?;
    let pid = node.process.pid();
    let is_preloaded = std::fs::read_to_string(format!("/proc/{pid}/maps"))?.contains(LIBRARY);
    ensure!(is_preloaded, "only a dynamically linked program can be shown more processors");
    light_load(&node, plan)?;
    let size = Size { mib: node.resident_mib()?, threads: std::fs::read_dir(format!("/proc/{pid}/task"))?.count() };
    drop(node);
    std::fs::remove_dir_all(&dir)?;
    Ok(size)
}

fn light_load(node: &Running, plan: &Plan) -> Result<()> {
    let address = &node.address();
    let length = 2 * plan.window;
    admin::create(&mut Connection::open(address)?, LIGHT.topic, PRODUCERS)?;
    let mut compressing = GzipProducer::new(address)?;
    std::thread::scope(|scope| {
        let mut producers = Vec::new();
        for partition in 0..PRODUCERS {
            producers
                .push(scope.spawn(move || latency::measure(address, Pace { partition, ..LIGHT }, length.as_secs())));
        }
        compressing.run(GZIP_REQUESTS_PER_SECOND, length)?;
        producers.into_iter().try_for_each(|producer| ended(producer).map(drop))
    })
}
