//! The serializers of three clients use the schema registry, over TLS and with a login. Each writes records in every
//! format, and reads those of all three. `clients/README.md` describes the programs.

use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use checks::Need;

use super::clients::Installed;
use super::harness::Harness;
use super::{Entry, Tier};
use crate::kit::process::Process;
use crate::kit::secure::{Login, SecureNode};
use crate::kit::{Broker, Kind, Layout, paths, port, programs};

/// Python comes first, because it compiles the Protobuf files for Node.
pub const CLIENTS: [(&str, Installed); 3] = [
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
    exchange(&harness.folder(name)?, Layout::default(), &CLIENTS)?.stop()?;
    Ok(String::new())
}

/// Starts a node on which `clients` write records, and read each other's. Returns the node, which still runs.
pub fn exchange(folder: &Path, layout: Layout, clients: &[(&str, Installed)]) -> Result<Broker> {
    let port = port::free()?;
    let layout = layout
        .with("ottla.schema.registry.listener", &port.to_string())
        .with("ottla.schema.registry.security", "SECURE");
    let secure = SecureNode::new(folder, layout, Login::Password)?;
    let broker = secure.node.start(Kind::Ottla)?;
    let (address, url) = (broker.node().address(), format!("https://localhost:{port}"));
    let step = |client: &str, program: Installed, step: &str, writers: &[&str]| -> Result<()> {
        let mut command = program.command()?;
        command.args([&address, &url, step]).args(writers).current_dir(folder);
        command.env("OTTLA_CERTIFICATES", &secure.certificates);
        command.env("OTTLA_SCHEMAS", paths::checkout()?.join("compat-tests/clients/schemas"));
        let process = Process::start(command, &folder.join(format!("{client}-{step}.log")))?;
        let has_passed = process.wait(LIMIT).is_some_and(|status| status.success());
        ensure!(has_passed, "the {client} program fails to {step}:\n{}", process.log_tail());
        Ok(())
    };
    for &(client, program) in clients {
        for format in FORMATS {
            let topic = format!("{client}-{format}");
            programs::ottla(&["topic", "create", &topic, "--partitions", "1", "-b", &address], b"")?.ok()?;
        }
        step(client, program, "write", &[client])?;
    }
    let writers = Vec::from_iter(clients.iter().map(|(writer, _)| *writer));
    for &(client, program) in clients {
        step(client, program, "read", &writers)?;
    }
    Ok(broker)
}
