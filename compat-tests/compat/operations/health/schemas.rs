//! The only replica of `_schemas` is lost, and the commands that health prints store the schemas again.

use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::Operator;
use crate::compat::harness::Harness;
use crate::kit::broker::Kind;
use crate::kit::cluster::Cluster;
use crate::kit::properties::Layout;
use crate::kit::{paths, programs};

pub fn lost(harness: &Harness, name: &str) -> Result<String> {
    // By default the controller soon adds replicas, and then nothing is lost.
    let layout = Layout::default()
        .with("ottla.schema.registry.listener", "127.0.0.1:0")
        .with("ottla.internal.topics.add.replicas.enable", "false");
    let dir = harness.folder(name)?;
    let mut cluster = Cluster::start(Kind::Ottla, &dir, &layout)?;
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
    let others = Vec::from_iter(cluster.ids()[1..].iter().map(i32::to_string)).join(" ");
    let answer = operator.run(&format!("broker can-stop {others}"))?.stdout;
    ensure!(answer.contains("its schemas are only in the memory of brokers"), "{answer}");
    let commands = line.split('`').nth(1).with_context(|| format!("no command in: {line}"))?;
    let shell = |commands: &str| {
        let mut shell = Command::new("sh");
        shell.arg("-c").arg(format!("ottla() {{ \"$OTTLA\" \"$@\" -b {}; }}; {commands}", operator.0));
        shell.env("OTTLA", paths::ottla()?).current_dir(&dir);
        checks::shell::output(shell)
    };
    // The operator is interrupted when the file is the only copy, and runs everything again.
    let (before_import, import) = commands.rsplit_once(" && ").context("there is only one command")?;
    shell(before_import)?;
    ensure!(shell(&format!("exec 2>&1; {commands}")).is_err(), "the second export should not overwrite the first");
    shell(import)?;
    let (old, new) = (operator.run("schema list")?.ok()?, register("long")?.ok()?);
    ensure!(old.contains("int") && new.contains("with id 2"), "{old}{new}");
    Ok("the schema is stored again, and its id stays taken".to_owned())
}
