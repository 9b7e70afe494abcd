//! The questions about groups and users: the lag in seconds, a topic's groups, a reset, and a user's leftovers.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;

use super::Site;
use crate::kit::process::Process;
use crate::kit::{Stopwatch, metrics, paths};
use crate::wait::eventually;

/// How long a record waits before its lag is compared with the clock.
const WAIT_SECONDS: u64 = 20;
/// The time that a process has to end.
const EXIT_TIMEOUT: Duration = Duration::from_secs(60);

/// Makes the groups `early` and `late`, of which only `late` has read the topic `invoices`, and the user `intern`.
pub(super) fn make_traffic(site: &Site) -> Result<()> {
    site.json("topic create invoices refunds --partitions 3 --replication-factor 3")?;
    write_one_round(site)?;
    for line in [
        "group seek early invoices --to-earliest",
        "group seek late invoices --to-latest",
        "group seek elsewhere refunds --to-latest",
        "user set intern --password secret",
        "acl add --allow-principal User:intern --operation Read --topic invoices",
        "quota set --user intern consumer_byte_rate=1MB",
    ] {
        site.json(line)?;
    }
    Ok(())
}

/// Writes a record to each partition of `invoices`.
fn write_one_round(site: &Site) -> Result<()> {
    for partition in 0..3 {
        site.run(&format!("produce invoices --partition {partition}"), b"invoice\n")?.ok()?;
    }
    Ok(())
}

pub(super) fn ask(site: &Site) -> Result<String> {
    let remark = ask_for_lag(site)?;
    reset_a_running_group(site)?;
    delete_a_user(site)?;
    Ok(remark)
}

fn ask_for_lag(site: &Site) -> Result<String> {
    // Elect now, so that the controller moves no coordinator during the measurement.
    eventually("the preferred leaders are elected", || site.json("partition elect"))?;
    // The restart has ended the coordinators' histories. The metric shows that the new ones have begun.
    eventually("the lag of each group is estimated", || {
        ensure!(lag_metric(site, "early")? > 0 && lag_metric(site, "late")? == 0);
        Ok(())
    })?;
    let before_write = Stopwatch::start();
    write_one_round(site)?;
    let after_write = Stopwatch::start();
    let listed = eventually("the records have waited", || {
        let listed = site.json("group list --topic invoices")?;
        ensure!(listed["lag_seconds"]["late"]["value"].as_u64() >= Some(WAIT_SECONDS), "{listed}");
        Ok(listed)
    })?;
    ensure!(listed["lags"] == json!({"early": 6, "late": 3}), "the topic has other groups or lags: {listed}");
    let (early, late) = (&listed["lag_seconds"]["early"], &listed["lag_seconds"]["late"]);
    ensure!(early["is_lower_bound"] == true && late["is_lower_bound"] == false, "{listed}");
    let estimate = late["value"].as_u64().context("no estimate")?;
    // The coordinator notices a record up to a round late, and its estimate is up to a round old.
    let possible = after_write.elapsed().as_secs().saturating_sub(22)..=before_write.elapsed().as_secs();
    ensure!(possible.contains(&estimate), "the lag is {estimate} s, and not in {possible:?}");
    let described = site.json("group describe late")?;
    ensure!(described["groups"][0]["lag_seconds"]["value"].as_u64() >= Some(estimate), "{described}");
    ensure!(lag_metric(site, "late")? >= estimate, "the metric is below {estimate} s");
    Ok(format!("a lag of {} s was estimated as {estimate} s", possible.end()))
}

/// Returns the lag in seconds of a group in `invoices`, which exactly one node must report.
fn lag_metric(site: &Site, group: &str) -> Result<u64> {
    let series = format!(r#"ottla_consumergroup_lag_seconds{{consumergroup="{group}",topic="invoices"}} "#);
    let mut values = Vec::new();
    for address in crate::compat::operations::metrics::addresses(&site.cluster)? {
        values.extend(
            metrics::scrape(&address)?.lines().filter_map(|line| line.strip_prefix(&series)?.parse::<u64>().ok()),
        );
    }
    ensure!(values.len() == 1, "the nodes report {values:?} for {group}");
    Ok(values[0])
}

fn reset_a_running_group(site: &Site) -> Result<()> {
    let start = |name: &str, line: &str| {
        let mut command = Command::new(paths::ottla()?);
        command.args(line.split(' ')).args(["-b", &site.cluster.addresses()]);
        Process::start(command, &site.dir.join(name))
    };
    let application = start("application.log", "consume invoices --group late")?;
    eventually("the group has caught up", || {
        let group = site.json("group describe late")?["groups"][0].take();
        ensure!(
            group["total_lag"] == 0 && group["lag_seconds"] == json!({"value": 0, "is_lower_bound": false}),
            "{group}"
        );
        Ok(())
    })?;
    let preview = site.json("group seek late --shift-by -1 --dry-run")?;
    ensure!(preview["has_members"] == true && preview["offsets"][0]["new_offset"] == 1, "{preview}");
    let seek = start("seek.log", "group seek late --shift-by -1 --wait")?;
    eventually("the reset waits", || {
        ensure!(seek.log_tail().contains("waiting until"));
        Ok(())
    })?;
    application.terminate(EXIT_TIMEOUT)?;
    ensure!(
        seek.wait(EXIT_TIMEOUT).is_some_and(|status| status.success()),
        "the reset has failed: {}",
        seek.log_tail()
    );
    let offsets = site.run("group seek late --to-current --export", b"")?.ok()?;
    ensure!(offsets.trim_end() == "invoices,0,1\ninvoices,1,1\ninvoices,2,1", "the offsets are {offsets}");
    Ok(())
}

fn delete_a_user(site: &Site) -> Result<()> {
    let warnings = site.json("user delete intern")?["warnings"].to_string();
    ensure!(warnings.contains("User:intern READ") && warnings.contains("quotas of user intern"), "{warnings}");
    eventually("the leftovers are deleted", || site.json("user delete intern --purge"))?;
    eventually("nothing names the user", || {
        let all = [site.json("user list")?, site.json("acl list")?, site.json("quota list")?];
        ensure!(!json!(all).to_string().contains("intern"), "{all:?}");
        Ok(())
    })
}
