//! Makes sure that no command escapes the table.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};

use super::table;
use crate::kit::paths;

/// The program generates this page from its own command line, and a test keeps the page current.
const REFERENCE: &str = "docs/reference/commands.md";

/// The commands that change a cluster. The dry run of such a command may have a row.
const CHANGING: &str = "acl add, acl remove, apply, broker drain, cluster balance, cluster features downgrade, \
    cluster features upgrade, cluster quorum add-controller, cluster quorum remove-controller, cluster unregister, \
    config set, config unset, group delete, group delete-offsets, group seek, mirror create, mirror delete, \
    mirror failover, mirror pause, mirror promote, mirror refill, mirror resume, partition elect, partition move, \
    partition skip, produce, quota remove, quota set, rule delete, rule set, schema delete, schema import, \
    schema register, token create, token expire, token renew, topic alter, topic copy, topic create, topic delete, \
    topic restore, topic trim, txn abort, txn terminate, user delete, user set";

/// The commands that run a node or read files, and do not ask a cluster.
const WITHOUT_CLUSTER: &str = "check-config, completion, container, format, log dump, log verify, metadata backup, \
    metadata rebuild, metadata restore, metadata salvage, metadata verify, profile list, run, serve";

pub fn check() -> Result<String> {
    let reference = std::fs::read_to_string(paths::checkout()?.join(REFERENCE))?;
    let commands = BTreeSet::from_iter(reference.lines().filter_map(|line| line.strip_prefix("## ottla ")));
    let exempt = BTreeSet::from_iter(CHANGING.split(", ").chain(WITHOUT_CLUSTER.split(", ")));
    let unknown = Vec::from_iter(exempt.difference(&commands));
    ensure!(unknown.is_empty(), "these commands do not exist: {unknown:?}");

    let rows = table::rows();
    let has_row = |command: &str| rows.iter().any(|row| format!("{} ", row.line).starts_with(&format!("{command} ")));
    let reading = Vec::from_iter(commands.difference(&exempt).copied());
    let without_row = Vec::from_iter(reading.iter().filter(|command| !has_row(command)));
    ensure!(
        without_row.is_empty(),
        "{without_row:?}: add a row to compat/operations/busy/table.rs, or list the command in commands.rs beside it"
    );
    Ok(format!("{} rows for the {} commands that read", rows.len(), reading.len()))
}
