//! Runs the manual's recipes on the busy cluster, and then checks that its records are still right.
//!
//! `recipes.sh` calls the blocks of the pages by name. It asks this module, on its stdout, to stop and start nodes.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use checks::Need;

use super::seen::Situation;
use super::{Harness, ask_all, report, table};
use crate::compat::libraries::clients::Installed;
use crate::compat::operations::manual;
use crate::kit::busy::{BusyCluster, Login, SPARE_NODE};
use crate::kit::process::Process;
use crate::kit::{Cluster, paths, port};

const SCENARIO: &str = "compat-tests/compat/operations/busy/recipes.sh";
const PYTHON: Installed = Installed::Python("confluent_kafka_client");

/// The pages whose blocks run on the busy cluster.
const PAGES: [&str; 9] = [
    "production",
    "operations",
    "everyday-tasks",
    "disks",
    "recovery",
    "controllers",
    "records",
    "schema-registry",
    "queues",
];
/// The pages whose blocks set up a cluster of their own, and only work on that one.
const OWN_CLUSTER: [&str; 7] =
    ["cluster", "connect", "first-application", "one-to-three", "security", "testing", "transactions"];

pub fn needs() -> Vec<Need> {
    [PYTHON.needs(), &[Need::Manual]].concat()
}

pub fn run(harness: &Harness, name: &str) -> Result<String> {
    check_that_all_pages_are_listed()?;
    let dir = harness.folder(name)?;
    let scenario = std::fs::read_to_string(paths::checkout()?.join(SCENARIO))?;
    let functions = functions(&scenario)?;
    let mut busy = BusyCluster::start(&dir)?;
    let folder = dir.join("run");
    prepare(&folder, &busy)?;

    let python = PYTHON.command()?;
    // The installed packages fit only one version of Python.
    let stand_in = format!("python3() {{ {} \"$@\"; }}\n", python.get_program().display());
    std::fs::write(folder.join("script.sh"), format!("{stand_in}{functions}{scenario}"))?;
    let mut bash = Command::new("timeout");
    bash.args(["--signal=KILL", "1800", "bash", "-euxo", "pipefail", "script.sh"]).current_dir(&folder);
    bash.envs(python.get_envs().filter_map(|(key, value)| Some((key, value?))));
    bash.env("KAFKA_BOOTSTRAP_SERVERS", busy.nodes.server(1)?.node.address());
    bash.env("XDG_CONFIG_HOME", folder.join("config")).env("OTTLA_PROFILE", "busy");
    let (script, mut answers, requests) = Process::start_piped(bash, &dir.join("script.log"))?;
    for request in BufReader::new(requests).lines() {
        serve(&mut busy.nodes, &request?)?;
        writeln!(answers, "done")?;
    }
    let status = script.wait(Duration::from_secs(60)).context("the script does not end")?;
    ensure!(status.success(), "the script has failed:\n{}", script.log_tail());

    busy.site.wait_for_transfers(4)?;
    let outcomes = ask_all(&busy.site, &table::records(), Situation::Calm);
    busy.end()?;
    report(&outcomes)
}

fn check_that_all_pages_are_listed() -> Result<()> {
    for entry in std::fs::read_dir(paths::checkout()?.join("docs"))? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let Some(page) = name.strip_suffix(".md") else { continue };
        let has_recipes = std::fs::read_to_string(&path)?.contains("\n```sh\n");
        let is_listed = PAGES.contains(&page) || OWN_CLUSTER.contains(&page);
        ensure!(is_listed || !has_recipes, "the recipes of {name} do not run on the busy cluster");
    }
    Ok(())
}

/// Returns the blocks of all pages as functions, with the names and ports of this cluster in place of the examples'.
fn functions(scenario: &str) -> Result<String> {
    let staging_ports = [port::free()?, port::free()?, port::free()?].map(|port| port.to_string());
    let without_own_broker = [
        ("unset OTTLA_PROFILE KAFKA_BOOTSTRAP_SERVERS", ":"),
        ("ottla --registry > ottla.log 2>&1 &", "sleep infinity &"),
        ("until curl -fs localhost:8081/subjects", "until ottla schema list"),
    ];
    let mut all = String::new();
    for page in PAGES {
        let replacements = match page {
            "everyday-tasks" => vec![("payments", "shop-clicks")],
            "controllers" => vec![("controller 32", "controller 2"), ("controller 33", "controller 3")],
            "schema-registry" => [&without_own_broker[..], &[("orders", "sales")]].concat(),
            "records" => {
                let ports = ["19092", "19093", "18081"].into_iter().zip(staging_ports.iter().map(String::as_str));
                without_own_broker.into_iter().chain(ports).collect()
            }
            _ => Vec::new(),
        };
        let mut functions = manual::functions(page, scenario)?.concat();
        for (example, replacement) in replacements {
            ensure!(functions.contains(example), "{page}.md does not have `{example}`");
            functions = functions.replace(example, replacement);
        }
        all += &functions;
    }
    Ok(all)
}

/// Puts the program, the profile and the nodes' files where the blocks expect them.
fn prepare(folder: &Path, busy: &BusyCluster) -> Result<()> {
    for name in ["bin", "data", "config/ottla"] {
        std::fs::create_dir_all(folder.join(name))?;
    }
    symlink(std::path::absolute(paths::ottla()?)?, folder.join("bin/ottla"))?;
    std::fs::copy(busy.site.properties(Login::Super), folder.join("config/ottla/busy.properties"))?;
    for id in 1..=SPARE_NODE {
        symlink(busy.nodes.server(id)?.node.properties(), folder.join(format!("node-{id}.properties")))?;
        symlink(busy.nodes.log_dir(id)?, folder.join(format!("data/{id}")))?;
    }
    Ok(())
}

/// Carries out a request of the script, such as `stop 2`.
fn serve(nodes: &mut Cluster, request: &str) -> Result<()> {
    let (action, id) = request.split_once(' ').with_context(|| format!("the script has printed {request:?}"))?;
    let id = id.parse()?;
    match action {
        "stop" => nodes.stop(id),
        "kill" => nodes.kill(id),
        "start" => {
            nodes.spawn(id)?;
            nodes.server(id)?.node.wait_until_ready(nodes.process(id)?)
        }
        _ => bail!("the script has printed {request:?}"),
    }
}
