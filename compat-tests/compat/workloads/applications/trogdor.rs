//! Runs the transactional producer of Trogdor, Kafka's test framework, with a commit after every 50 records.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;

use super::super::harness::Harness;
use super::output;
use crate::kit::jars;
use crate::kit::process::Process;
use crate::kit::stopwatch::now_ms;

const RECORDS: usize = 20_000;
const TIMEOUT: Duration = Duration::from_secs(120);

pub fn run(harness: &Harness, name: &str) -> Result<String> {
    let (target, dir, topic) = (harness.judged()?, harness.folder(name)?, format!("trogdor-{}", now_ms()));
    let config = dir.join("trogdor.conf");
    let platform = "org.apache.kafka.trogdor.basic.BasicPlatform";
    let node = json!({ "hostname": "localhost", "trogdor.agent.port": 0 });
    std::fs::write(&config, json!({ "platform": platform, "nodes": { "node": node } }).to_string())?;
    let task = json!({
        "class": "org.apache.kafka.trogdor.workload.ProduceBenchSpec",
        "durationMs": TIMEOUT.as_millis(),
        "producerNode": "node",
        "bootstrapServers": target.address,
        "targetMessagesPerSec": RECORDS,
        "maxMessages": RECORDS,
        "keyGenerator": { "type": "null" },
        // "value" in Base64.
        "valueGenerator": { "type": "constant", "size": 5, "value": "dmFsdWU=" },
        "transactionGenerator": { "type": "uniform", "messagesPerTransaction": 50 },
        "activeTopics": { &topic: { "numPartitions": 3, "replicationFactor": 1 } },
    });
    let mut java = jars::Release::AllTools.jars()?.java(256, "WARN");
    java.arg("org.apache.kafka.trogdor.agent.Agent").arg("--agent.config").arg(config);
    java.args(["--node-name", "node", "--exec", &task.to_string()]);
    let agent = Process::start(java, &dir.join("output"))?;
    let status = agent.wait(TIMEOUT);
    ensure!(status.is_some_and(|it| it.success()), "the agent ended with {status:?}:\n{}", agent.log_tail());
    let committed = output::committed(&target.address, &topic)?.len();
    ensure!(committed == RECORDS, "expected {RECORDS} committed records, found {committed}");
    Ok(String::new())
}
