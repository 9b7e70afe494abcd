//! Runs the commands of the manual from its pages.
//!
//! The fenced blocks of the pages form one bash script. A block marked `sh` is run. One marked
//! `LANGUAGE title="NAME"` is written to the file NAME. Other blocks are only shown. The operator's pages are no
//! sequence, so `manual.sh` runs their blocks.

use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use checks::{Need, Skipped};

use super::harness::Harness;
use super::{Entry, Tier};
use crate::kit::cache::run;
use crate::kit::go::go;
use crate::kit::{jars, paths};

/// The pages whose commands are for a machine with the Debian package.
const OPERATOR_PAGES: [&str; 6] = ["production", "operations", "disks", "everyday-tasks", "recovery", "controllers"];
/// Makes the failures that those pages are about, and runs their blocks by name.
const SCENARIO: &str = include_str!("manual.sh");
/// Runs the blocks of `one-to-three.md` on three stand-ins for machines.
const GROWTH: &str = include_str!("one_to_three.sh");
/// The pages use fixed ports, so they get a network of their own. Their processes end with the script.
const UNSHARE: [&str; 6] = ["--map-root-user", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"];
const LIMIT_SECONDS: &str = "900";

/// The sections of `docs/testing.md`, each with its need and with words that show that its test has run.
const RECIPES: [(&str, &[Need], &str); 4] = [
    ("ottla run", &[Need::Kcat], "orders: 1 record"),
    ("JUnit", &[Need::Java], "Tests run: 1, Failures: 0, Errors: 0, Skipped: 0"),
    ("Go", &[Need::Go], "--- PASS"),
    ("Jest", &[Need::Node], "1 passed, 1 total"),
];
/// The recipes promise to work without these options too.
const SECURED: &str = "--tls --user alice:secret --topic";

pub fn entries() -> Vec<Entry> {
    let mut entries = vec![
        Entry::isolated("commands of the manual", operations).needs(&[Need::Java, Need::Manual]),
        Entry::isolated_with("recipe of the manual one to three, from one node", 1, growth).needs(&[Need::Manual]),
        Entry::isolated_with("recipe of the manual one to three, from three brokers", 3, growth).needs(&[Need::Manual]),
        Entry::isolated("recipe of the manual secure cluster", |harness, name| {
            run_page(&harness.folder(name)?, "docs/security.md")
        })
        .needs(&[Need::Manual]),
        Entry::isolated("recipe of the manual schema registry", |harness, name| {
            run_page(&harness.folder(name)?, "docs/schema-registry.md")
        })
        .needs(&[Need::Manual]),
        Entry::isolated("recipe of the manual records", |harness, name| {
            run_page(&harness.folder(name)?, "docs/records.md")
        })
        .needs(&[Need::Manual]),
        Entry::isolated("recipe of the manual first application", |harness, name| {
            run_python_page(&harness.folder(name)?, "docs/first-application.md")
        })
        .needs(&[Need::Python, Need::Manual]),
        Entry::isolated("recipe of the manual transactions", |harness, name| {
            run_python_page(&harness.folder(name)?, "docs/transactions.md")
        })
        .needs(&[Need::Python, Need::Manual]),
        Entry::isolated("recipe of the manual Kafka Connect", connect).needs(&[Need::Java, Need::Manual]),
    ];
    for (title, needs, proof) in RECIPES {
        entries
            .push(Entry::isolated_with(format!("recipe of the manual {title}"), (title, proof), recipe).needs(needs));
    }
    entries.into_iter().map(|entry| entry.tier(Tier::All)).collect()
}

/// Runs a script in a network of its own.
fn run_isolated(folder: &Path, script: &str) -> Result<String> {
    let mut probe = Command::new("unshare");
    probe.args(UNSHARE).arg("true");
    run(probe, folder).map_err(|error| Skipped(format!("this machine has no namespaces: {error:#}")))?;
    bash(folder, &[&["unshare"][..], &UNSHARE].concat(), &format!("ip link set lo up\n{script}"))
}

fn run_page(folder: &Path, page: &str) -> Result<String> {
    let blocks = blocks(&read(page)?)?;
    ensure!(!blocks.is_empty(), "{page} has no commands");
    run_isolated(folder, &blocks.concat())?;
    Ok(format!("{} blocks", blocks.len()))
}

/// Turns each block of a page into a function `PAGE.HEADING.NUMBER`, in which the package's paths are those of the node
/// `$node`. Fails unless `scenario` calls them all.
pub(super) fn functions(page: &str, scenario: &str) -> Result<Vec<String>> {
    let mut functions = Vec::new();
    for section in read(&format!("docs/{page}.md"))?.split("\n##") {
        let heading = section.lines().next().unwrap_or_default().trim_start_matches(['#', ' ']);
        let heading = heading.to_lowercase().replace(' ', "-").replace(['.', '\''], "");
        for (number, block) in (1..).zip(blocks(section)?) {
            let function = format!("{page}.{heading}.{number}");
            ensure!(scenario.contains(&function), "the scenario does not run {function}");
            let block = block.replace("/etc/ottla/server.properties", "node-$node.properties");
            let block = block.replace("/var/lib/ottla", "data/$node");
            functions.push(format!("{function}() {{\n{block}}}\n"));
        }
    }
    Ok(functions)
}

/// Runs `one-to-three.md` on a cluster with one controller and this many brokers.
fn growth(harness: &Harness, name: &str, brokers: u8) -> Result<String> {
    let functions = functions("one-to-three", GROWTH)?;
    // The machine of node N has the address 127.0.0.1N.
    let script = functions.concat().replace("id=1\n", "id=$node\n").replace("://:", "://127.0.0.1$node:");
    let script = script.replace("node$id.example.com", "127.0.0.1$id");
    let script = (1..=3).fold(script, |it, id| it.replace(&format!("node{id}.example.com"), &format!("127.0.0.1{id}")));
    let packaged = paths::checkout()?.join("scripts/dist/debian/etc/ottla/server.properties");
    let variables = format!("brokers={brokers}\npackaged='{}'\n", packaged.display());
    run_isolated(&harness.folder(name)?, &format!("{variables}{script}{GROWTH}"))?;
    Ok(format!("{} blocks", functions.len()))
}

/// Runs `cluster.md`, and then the scenario on its nodes.
fn operations(harness: &Harness, name: &str) -> Result<String> {
    let mut script = blocks(&read("docs/cluster.md")?)?;
    for page in OPERATOR_PAGES {
        script.extend(functions(page, SCENARIO)?);
    }
    let classpath = jars::ensure()?.classpath();
    run_isolated(&harness.folder(name)?, &format!("classpath='{classpath}'\n{}{SCENARIO}", script.concat()))?;
    Ok(format!("{} blocks", script.len()))
}

fn run_python_page(folder: &Path, page: &str) -> Result<String> {
    // The first block downloads the client, which it cannot do in the page's own network.
    bash(folder, &[], blocks(&read(page)?)?.first().context("the page has no commands")?)?;
    run_page(folder, page)
}

fn connect(harness: &Harness, name: &str) -> Result<String> {
    let classpath = jars::Release::AllTools.jars()?.classpath();
    let libs = checks::kafka::libs(jars::Release::AllTools.version())?;
    let home = libs.parent().context("the jars have no folder")?.display();
    let main = "org.apache.kafka.connect.cli.ConnectDistributed";
    let stand_in = format!("connect-distributed.sh() {{ exec java -Xmx256m -cp '{classpath}' {main} \"$@\"; }}");
    let blocks = blocks(&read("docs/connect.md")?)?;
    run_isolated(&harness.folder(name)?, &format!("KAFKA_HOME='{home}'\n{stand_in}\n{}", blocks.concat()))?;
    Ok(format!("{} blocks", blocks.len()))
}

fn recipe(harness: &Harness, name: &str, (title, proof): (&str, &str)) -> Result<String> {
    let folder = harness.folder(name)?;
    let page = read("docs/testing.md")?;
    let section = page.split("\n## ").find(|section| section.lines().next() == Some(title));
    let script = blocks(section.context("the page has no such section")?)?.concat();
    let unsecured = script.lines().filter(|line| line.contains(SECURED)).map(|line| line.replace(SECURED, "--topic"));
    let scripts: Vec<String> = [script.clone()].into_iter().chain(unsecured).collect();
    for script in &scripts {
        let output = bash(&folder, &[], script)?;
        ensure!(output.contains(proof), "the output lacks {proof:?}:\n{output}");
    }
    Ok(format!("{} runs", scripts.len()))
}

fn read(page: &str) -> Result<String> {
    Ok(std::fs::read_to_string(paths::checkout()?.join(page))?)
}

/// Runs a script under the command `wrapper`, with `ottla` in its PATH. Returns its stdout and stderr.
fn bash(folder: &Path, wrapper: &[&str], script: &str) -> Result<String> {
    if !folder.join("bin").exists() {
        ["bin", "run"].iter().try_for_each(|name| std::fs::create_dir(folder.join(name)))?;
        symlink(std::path::absolute(paths::ottla()?)?, folder.join("bin/ottla"))?;
        let go = go()?;
        if Path::new(go.get_program()).is_absolute() {
            symlink(go.get_program(), folder.join("bin/go"))?;
        }
    }
    std::fs::write(folder.join("script.sh"), format!("exec 2>&1\nPATH=$PWD/../bin:$PATH\n{script}"))?;
    let mut bash = Command::new("timeout");
    bash.args(["--signal=KILL", LIMIT_SECONDS]).args(wrapper).args(["bash", "-euxo", "pipefail", "../script.sh"]);
    bash.env_remove("KAFKA_BOOTSTRAP_SERVERS").env_remove("OTTLA_PROFILE").env_remove("GOROOT");
    run(bash, &folder.join("run"))
}

/// Returns the blocks of a page that are run or written, as shell commands.
pub fn blocks(page: &str) -> Result<Vec<String>> {
    let mut commands = Vec::new();
    for block in page.split("\n```").skip(1).step_by(2) {
        let (kind, text) = block.split_once('\n').context("a block is empty")?;
        if kind == "sh" {
            commands.push(format!("{text}\n"));
        } else if let Some(name) = kind.split_once(" title=").map(|(_, name)| name) {
            commands
                .push(format!("mkdir -p \"$(dirname {name})\"\ncat > {name} <<'END_OF_FILE'\n{text}\nEND_OF_FILE\n"));
        }
    }
    Ok(commands)
}
