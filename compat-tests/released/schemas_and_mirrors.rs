//! What releases store since format 4: schemas, a running mirror with an encrypted password, and a promoted mirror.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::kit::broker::Node;
use crate::kit::{Layout, programs};
use crate::wait::eventually;

/// The mirrors. Each copies the topic of its name.
pub(super) const RUNNING: &str = "running";
pub(super) const PROMOTED: &str = "promoted";
const LOGIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
/// The subject, version, format and text of each schema.
const SCHEMAS: [(&str, u32, &str, &str); 4] = [
    ("counts", 1, "avro", r#""int""#),
    ("counts", 2, "avro", r#""long""#),
    ("cities", 1, "protobuf", r#"syntax = "proto3"; message City { string name = 1; }"#),
    ("notes", 1, "json", r#"{"type":"string"}"#),
];

/// Returns the properties of nodes that serve a registry, and can store a mirror's password.
pub fn keys() -> Vec<(&'static str, String)> {
    vec![("ottla.schema.registry.listener", "127.0.0.1:0".to_owned()), ("ottla.mirror.secret", "0123abcd".repeat(8))]
}

/// Returns the one node of the cluster that is mirrored. Mirrors log in at `port`.
pub fn source(dir: &Path, port: u16, program: Option<PathBuf>) -> Result<Node> {
    let layout = Layout { cluster_id: "c291cmNlLW9mLW1pcnJvcg".to_owned(), program, ..Layout::default() }
        .with_listener("MIRRORS", "SASL_PLAINTEXT", port)
        .with("listener.name.mirrors.sasl.enabled.mechanisms", "PLAIN")
        .with("listener.name.mirrors.plain.sasl.jaas.config", &format!("{LOGIN_MODULE} user_mirror=\"secret\";"))
        .with("offsets.topic.num.partitions", "1")
        .with("log.retention.ms", "-1");
    Node::new(dir, layout)
}

/// A cluster, and the running [`source`] of its mirrors.
pub struct SchemasAndMirrors<'a> {
    /// The addresses of all brokers, separated by commas.
    pub addresses: String,
    pub source: &'a Node,
}

impl SchemasAndMirrors<'_> {
    /// Registers the schemas, creates both mirrors, and promotes one.
    pub fn fill(&self) -> Result<()> {
        for (subject, _, format, text) in SCHEMAS {
            self.register(subject, format, text)?;
        }
        let login = self.source.properties().with_file_name("login.properties");
        let module = format!("{LOGIN_MODULE} username=\"mirror\" password=\"secret\";");
        std::fs::write(
            &login,
            format!("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={module}\n"),
        )?;
        let port = self.source.layout().listeners.first().context("the source has no listener for mirrors")?.port;
        for name in [RUNNING, PROMOTED] {
            run(&self.source.address(), &format!("topic create {name} -p 1"), "")?;
            run(&self.source.address(), &format!("produce {name}"), "one\ntwo\n")?;
            let from = format!("--from 127.0.0.1:{port} --from-config {}", login.display());
            self.run(&format!("mirror create {name} --topics {name} {from}"))?;
            self.wait_for(name, "two\n")?;
        }
        self.run(&format!("mirror promote {PROMOTED}"))?;
        run(&self.addresses, &format!("produce {PROMOTED}"), "three\n").map(drop)
    }

    /// Returns all that [`Self::fill`] has stored, as the nodes serve it.
    pub fn describe(&self) -> Result<Vec<String>> {
        let mut lines = Vec::new();
        for (subject, version, ..) in SCHEMAS {
            let schema = self.run(&format!("schema get {subject} --version {version} --json"))?;
            lines.push(format!("schema {subject} {version}: {}", fields(&schema, &["/id", "/schema"])?));
        }
        for name in [RUNNING, PROMOTED] {
            let mirror = self.run(&format!("mirror describe {name} --json"))?;
            let stored = ["/source", "/source_cluster_id", "/state", "/topics/0/name", "/topics/0/state"];
            lines.push(format!("mirror {name}: {}", fields(&mirror, &stored)?));
            for record in self.run(&format!("consume {name} --from earliest --until latest --json"))?.lines() {
                lines.push(format!("{name} {}", fields(record, &["/offset", "/timestamp_ms", "/value"])?));
            }
        }
        Ok(lines)
    }

    /// Checks that the registry gives the next id, that the running mirror copies and refuses producers, and that the
    /// promoted topic takes records. `round` counts the calls from 1.
    pub fn add_more(&self, round: usize) -> Result<()> {
        let id = self.register(&format!("later-{round}"), "json", &format!(r#"{{"maxLength":{round}}}"#))?;
        ensure!(id == (SCHEMAS.len() + round).to_string(), "a new schema has the id {id}");
        let record = format!("round {round}\n");
        for (topic, addresses) in [(RUNNING, &self.source.address()), (PROMOTED, &self.addresses)] {
            run(addresses, &format!("produce {topic}"), &record)?;
            self.wait_for(topic, &record)?;
        }
        let refused = programs::ottla(&["produce", RUNNING, "--json", "-b", &self.addresses], b"own\n")?;
        let output = refused.stdout + &refused.stderr;
        ensure!(output.contains("POLICY_VIOLATION"), "a running mirror does not refuse a producer: {output}");
        Ok(())
    }

    /// Returns the schema's id.
    fn register(&self, subject: &str, format: &str, text: &str) -> Result<String> {
        let line = format!("schema register {subject} - --type {format} --json");
        fields(&eventually("a schema is registered", || run(&self.addresses, &line, text))?, &["/id"])
    }

    fn wait_for(&self, topic: &str, last: &str) -> Result<()> {
        eventually(&format!("{topic} ends with {last}"), || {
            let records = self.run(&format!("consume {topic} --from earliest --until latest"))?;
            ensure!(records.ends_with(last), "it has {records}");
            Ok(())
        })
    }

    fn run(&self, line: &str) -> Result<String> {
        run(&self.addresses, line, "")
    }
}

pub(super) fn run(addresses: &str, line: &str, input: &str) -> Result<String> {
    programs::ottla(&Vec::from_iter(line.split(' ').chain(["-b", addresses])), input.as_bytes())?.ok()
}

/// Returns some fields of a command's output. Later releases may add others.
pub(super) fn fields(json: &str, pointers: &[&str]) -> Result<String> {
    let object: Value = serde_json::from_str(json)?;
    let mut values = Vec::new();
    for pointer in pointers {
        values.push(object.pointer(pointer).with_context(|| format!("{json} lacks {pointer}"))?.to_string());
    }
    Ok(values.join(" "))
}
