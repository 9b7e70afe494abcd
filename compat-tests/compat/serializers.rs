//! The serializers of three clients use the schema registry, over TLS and with a login. Each writes records in every
//! format, and reads those of all three. `clients/README.md` describes the programs.

use std::time::Duration;

use anyhow::{Result, ensure};
use checks::Need;

use super::clients::Installed;
use super::harness::Harness;
use super::{Entry, Tier};
use crate::kit::process::Process;
use crate::kit::secure::{Login, SecureNode};
use crate::kit::{Kind, Layout, paths, port, programs};

/// Python comes first, because it compiles the Protobuf files for Node.
const CLIENTS: [(&str, Installed); 3] = [
    ("python", Installed::Python("serializers")),
    ("node", Installed::Node("serializers")),
    ("go", Installed::Go("serializers")),
];
const FORMATS: [&str; 3] = ["avro", "json", "proto"];
/// The time limit for one run of a program.
const LIMIT: Duration = Duration::from_secs(120);

pub fn entries() -> Vec<Entry> {
    let needs = [Need::Python, Need::Node, Need::Go];
    vec![Entry::isolated("serializers with the schema registry", run).tier(Tier::Ci).needs(&needs)]
}

fn run(harness: &Harness, name: &str) -> Result<String> {
    if harness.options.against == Kind::Kafka {
        return Ok("Apache Kafka has no schema registry".to_owned());
    }
    let (folder, port) = (harness.folder(name)?, port::free()?);
    let layout = Layout::default()
        .with("ottla.schema.registry.listener", &port.to_string())
        .with("ottla.schema.registry.security", "SECURE");
    let secure = SecureNode::new(&folder, layout, Login::Password)?;
    let broker = secure.node.start(Kind::Ottla)?;
    let (address, url) = (broker.node().address(), format!("https://localhost:{port}"));
    let step = |client: &str, program: Installed, step: &str, writers: &[&str]| -> Result<()> {
        let mut command = program.command()?;
        command.args([&address, &url, step]).args(writers).current_dir(&folder);
        command.env("OTTLA_CERTIFICATES", &secure.certificates);
        command.env("OTTLA_SCHEMAS", paths::checkout()?.join("compat-tests/clients/schemas"));
        let process = Process::start(command, &folder.join(format!("{client}-{step}.log")))?;
        let has_passed = process.wait(LIMIT).is_some_and(|status| status.success());
        ensure!(has_passed, "the {client} program fails to {step}:\n{}", process.log_tail());
        Ok(())
    };
    for (client, program) in CLIENTS {
        for format in FORMATS {
            let topic = format!("{client}-{format}");
            programs::ottla(&["topic", "create", &topic, "--partitions", "1", "-b", &address], b"")?.ok()?;
        }
        step(client, program, "write", &[client])?;
    }
    for (client, program) in CLIENTS {
        step(client, program, "read", &CLIENTS.map(|(writer, _)| writer))?;
    }
    broker.stop()?;
    Ok(String::new())
}
