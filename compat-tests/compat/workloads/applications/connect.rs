//! Kafka Connect with `exactly.once.source.support`: a file is copied to a topic, line by line. Partway through, the
//! worker is killed and replaced.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use serde_json::json;

use super::super::harness::Harness;
use super::output;
use crate::kit::process::Process;
use crate::kit::stopwatch::now_ms;
use crate::kit::{jars, port};
use crate::raw::{Connection, admin};
use crate::wait::{self, ready_if};

const LINES: usize = 100_000;
/// Lines per batch; each batch is one transaction. The last batch must be larger than the connector's 1,024-byte read
/// buffer. The connector emits lines only after it reads new data from the file. If the whole last batch were already
/// in the buffer, there would be nothing left to read, and the connector would never emit that batch.
const BATCH_SIZE: usize = 200;
const START_TIMEOUT: Duration = Duration::from_secs(120);
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

pub fn run(harness: &Harness, name: &str) -> Result<String> {
    let (target, dir, id) = (harness.judged()?, harness.folder(name)?, now_ms());
    let (address, topic) = (&target.address, format!("connect-{id}"));
    admin::create(&mut Connection::open(address)?, &topic, 1)?;
    std::fs::write(dir.join("lines"), (0..LINES).map(|n| format!("{n}\n")).collect::<String>())?;
    let port = port::free()?;
    let converter = "org.apache.kafka.connect.storage.StringConverter";
    let config = [
        format!("bootstrap.servers={address}\ngroup.id=connect-{id}\nlisteners=http://127.0.0.1:{port}"),
        format!("key.converter={converter}\nvalue.converter={converter}\nexactly.once.source.support=enabled"),
        format!("config.storage.topic=connect-configs-{id}\nconfig.storage.replication.factor=1"),
        format!("offset.storage.topic=connect-offsets-{id}\noffset.storage.replication.factor=1"),
        format!("status.storage.topic=connect-status-{id}\nstatus.storage.replication.factor=1"),
        // Use short timeouts, so that the killed worker's tasks are reassigned quickly.
        "session.timeout.ms=6000\nheartbeat.interval.ms=1000\nscheduled.rebalance.max.delay.ms=0\n".to_owned(),
    ];
    std::fs::write(dir.join("worker.properties"), config.join("\n"))?;
    let worker = start(&dir, "first")?;
    create_connector(&worker, port, &dir, &topic)?;
    output::wait_for(address, &topic, LINES / 10, || worker.ensure_running())?;
    worker.kill();
    let copied = output::committed(address, &topic)?.len();
    let worker = start(&dir, "second")?;
    output::wait_for(address, &topic, LINES, || worker.ensure_running())?;
    worker.terminate(STOP_TIMEOUT)?;
    output::check_numbers(address, &topic, 1, LINES)?;
    Ok(format!("{copied} lines were copied before the worker was killed, and {} afterwards", LINES - copied))
}

fn start(dir: &Path, name: &str) -> Result<Process> {
    let mut java = jars::Release::AllTools.jars()?.java(256, "WARN");
    java.arg("org.apache.kafka.connect.cli.ConnectDistributed").arg(dir.join("worker.properties"));
    Process::start(java, &dir.join(name))
}

/// Creates the connector over HTTP, retrying until the worker accepts the request.
fn create_connector(worker: &Process, port: u16, dir: &Path, topic: &str) -> Result<()> {
    let body = json!({ "name": topic, "config": {
        "connector.class": "org.apache.kafka.connect.file.FileStreamSourceConnector",
        "exactly.once.support": "required",
        "file": dir.join("lines"),
        "topic": topic,
        "batch.size": BATCH_SIZE,
    }})
    .to_string();
    wait::until(START_TIMEOUT, || {
        worker.ensure_running()?;
        let response = post(port, "/connectors", &body).unwrap_or_default();
        ready_if!(response.starts_with("HTTP/1.1 201"), "the worker did not create the connector: {response:?}")
    })
}

fn post(port: u16, path: &str, body: &str) -> Result<String> {
    let mut stream = TcpStream::connect(("127.0.0.1", port))?;
    stream.set_read_timeout(Some(START_TIMEOUT))?;
    let length = body.len();
    write!(
        stream,
        "POST {path} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: {length}\r\n\
         Connection: close\r\n\r\n{body}"
    )?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    Ok(response)
}
