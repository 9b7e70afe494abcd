//! Runs the commands of the manual from its pages.
//!
//! The fenced blocks of the pages form one bash script. A block marked `sh` is run. One marked
//! `LANGUAGE title="NAME"` is written to the file NAME. Other blocks are only shown.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use checks::{Need, Skipped};

use super::harness::Harness;
use super::{Entry, Tier};
use crate::kit::cache::run;
use crate::kit::paths;

/// The later pages continue with the cluster or the functions of the first.
const PAGES: [&str; 4] = ["docs/cluster.md", "docs/operations.md", "docs/recovery.md", "docs/controllers.md"];
/// The pages use fixed ports, so they get a network of their own. Their processes end with the script.
const UNSHARE: [&str; 6] = ["--map-root-user", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"];
const LIMIT_SECONDS: &str = "900";

pub fn entries() -> Vec<Entry> {
    vec![Entry::isolated("commands of the manual", check).tier(Tier::All).needs(&[Need::Kcat, Need::Manual])]
}

fn check(harness: &Harness, name: &str) -> Result<String> {
    let folder = harness.folder(name)?;
    let mut probe = Command::new("unshare");
    probe.args(UNSHARE).arg("true");
    run(probe, &folder).map_err(|error| Skipped(format!("this machine has no namespaces: {error:#}")))?;

    let mut script = "ip link set lo up\nPATH=$PWD/../bin:$PATH\n".to_owned();
    let mut count = 0;
    for page in PAGES {
        let blocks = blocks(&std::fs::read_to_string(paths::checkout()?.join(page))?)?;
        ensure!(!blocks.is_empty(), "{page} has no commands");
        count += blocks.len();
        script.extend(blocks);
    }
    std::fs::write(folder.join("script.sh"), script)?;
    ["bin", "run"].iter().try_for_each(|name| std::fs::create_dir(folder.join(name)))?;
    std::os::unix::fs::symlink(std::path::absolute(paths::ottla()?)?, folder.join("bin/ottla"))?;
    let mut bash = Command::new("timeout");
    bash.args(["--signal=KILL", LIMIT_SECONDS, "unshare"]).args(UNSHARE).args([
        "bash",
        "-euxo",
        "pipefail",
        "../script.sh",
    ]);
    bash.env_remove("KAFKA_BOOTSTRAP_SERVERS");
    run(bash, &folder.join("run"))?;
    Ok(format!("{count} blocks"))
}

/// Returns the blocks of a page that are run or written, as shell commands.
pub fn blocks(page: &str) -> Result<Vec<String>> {
    let mut commands = Vec::new();
    for block in page.split("\n```").skip(1).step_by(2) {
        let (kind, text) = block.split_once('\n').context("a block is empty")?;
        if kind == "sh" {
            commands.push(format!("{text}\n"));
        } else if let Some(name) = kind.split_once(" title=").map(|(_, name)| name) {
            commands.push(format!("cat > {name} <<'END_OF_FILE'\n{text}\nEND_OF_FILE\n"));
        }
    }
    Ok(commands)
}
