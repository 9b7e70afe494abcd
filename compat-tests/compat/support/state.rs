//! Broker state as text, for comparisons: topics with their ids, configs, offsets, producers and records.

use anyhow::Result;

use crate::kit::{Tools, programs};

/// Returns the state of all user topics, and the dynamic broker configs. Runs several tools per topic, so use it only
/// on a broker with few topics.
pub fn state(tools: &Tools, address: &str, node_id: i32) -> Result<String> {
    let run = |main: &str, args: &[&str]| -> Result<String> {
        let mut words = vec!["--bootstrap-server", address];
        words.extend(args);
        tools.run(main, &words)?.ok()
    };
    let (topic_command, config_command) =
        ("org.apache.kafka.tools.TopicCommand", "org.apache.kafka.tools.ConfigCommand");
    let get_offsets = "org.apache.kafka.tools.GetOffsetShell";
    let mut parts = Vec::new();
    let list = run(topic_command, &["--list", "--exclude-internal"])?;
    parts.push(run(topic_command, &["--describe", "--exclude-internal"])?);
    for topic in list.lines() {
        parts.push(run(config_command, &["--entity-type", "topics", "--entity-name", topic, "--describe"])?);
        let format = "%p %o %T %K %k %S %s %h\\n";
        let records = programs::kcat(
            address,
            &["-C", "-e", "-q", "-Z", "-X", "check.crcs=true", "-t", topic, "-f", format],
            b"",
        )?;
        let mut records: Vec<String> = records.ok()?.lines().map(short).collect();
        records.sort();
        parts.push(format!("{topic} has {} records\n{}", records.len(), records.join("\n")));
        let producers = ["describe-producers", "--topic", topic, "--partition", "0"];
        parts.push(run("org.apache.kafka.tools.TransactionsCommand", &producers)?);
    }
    let id = node_id.to_string();
    parts.push(run(config_command, &["--entity-type", "brokers", "--entity-name", &id, "--describe"])?);
    let defaults = run(config_command, &["--entity-type", "brokers", "--entity-default", "--describe"])?;
    // Ottla hides the marks of its automatic values. Kafka does not know them, and lists them as secrets.
    parts.extend(defaults.lines().filter(|line| !line.trim_start().starts_with("ottla.automatic.")).map(str::to_owned));
    for time in ["-1", "-2", "-3", "0"] {
        let offsets = run(get_offsets, &["--time", time, "--exclude-internal-topics"])?;
        parts.extend(offsets.lines().map(|line| format!("offset at {time}: {line}")));
    }
    Ok(parts.join("\n"))
}

/// Returns the first 80 characters of a record and a checksum of all of it.
fn short(line: &str) -> String {
    let sum = line.bytes().fold(0_u64, |sum, byte| sum.wrapping_mul(31).wrapping_add(u64::from(byte)));
    let head: String = line.chars().take(80).collect();
    format!("{head} {sum:x}")
}
