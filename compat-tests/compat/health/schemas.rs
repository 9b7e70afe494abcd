//! The only replica of `_schemas` is lost, and the commands that health prints store the schemas again.

use anyhow::{Context, Result, ensure};

use super::Operator;
use crate::compat::harness::Harness;
use crate::kit::broker::Kind;
use crate::kit::cluster::Cluster;
use crate::kit::programs;
use crate::kit::properties::Layout;

pub fn lost(harness: &Harness, name: &str) -> Result<String> {
    // By default the controller soon adds replicas, and then nothing is lost.
    let layout = Layout::default()
        .with("ottla.schema.registry.listener", "127.0.0.1:0")
        .with("ottla.internal.topics.add.replicas.enable", "false");
    let mut cluster = Cluster::start(Kind::Ottla, &harness.folder(name)?, &layout)?;
    let (operator, id) = (Operator(cluster.addresses()), cluster.ids()[0]);
    let register = |kind: &str| {
        programs::ottla(
            &["schema", "register", kind, "-", "--type=avro", "-b", &operator.0],
            format!("\"{kind}\"").as_bytes(),
        )
    };
    operator.run("topic create _schemas -p 1 -r 1 --config cleanup.policy=compact")?.ok()?;
    operator.run(&format!("partition move --topic _schemas --broker-list {id}"))?.ok()?;
    register("int")?.ok()?;
    for address in cluster.address_list() {
        operator.run(&format!("schema list -b {address}"))?.ok()?;
    }
    cluster.kill(id)?;
    std::fs::remove_dir_all(cluster.log_dir(id)?)?;
    cluster.start_again(id)?;

    let line = operator.hears("has schemas only in memory")?;
    ensure!(register("long")?.stderr.contains("only reads"), "the registry should refuse a new schema");
    let commands = line.split('`').nth(1).with_context(|| format!("no command in: {line}"))?;
    let mut exported = String::new();
    for command in commands.split(" && ") {
        // The file is kept in memory.
        let command = command.replace(" > schemas.json", "").replace("schemas.json", "-");
        let words = Vec::from_iter(command.split(' ').skip(1).chain(["-b", &operator.0]));
        let output = programs::ottla(&words, exported.as_bytes())?.ok()?;
        if command.ends_with("export") {
            exported = output;
        }
    }
    let (old, new) = (operator.run("schema list")?.ok()?, register("long")?.ok()?);
    ensure!(old.contains("int") && new.contains("with id 2"), "{old}{new}");
    Ok("the schema is stored again, and its id stays taken".to_owned())
}
