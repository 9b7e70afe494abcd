//! A fourth broker joins three under load, and `ottla cluster balance` gives it its share.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use seed::Dice;
use serde_json::Value;

use super::state::{self, Partitions};
use super::{TIMEOUT, TOPIC, UnderLoad, under_load};
use crate::kit::broker::Kind;
use crate::kit::{paths, topology};
use crate::raw::admin;
use crate::wait::{self, ready_if};

const BROKERS: [i32; 4] = [1, 2, 3, 4];

/// Balances the cluster, and checks that replicas and leaders end within one of even, that a second run moves nothing,
/// and that every acknowledged record and commit is there exactly once.
///
/// # Errors
/// One of these does not hold, or the command fails.
pub fn add_a_broker(dir: &Path, rng: &mut Dice) -> Result<String> {
    // Without automatic elections, even leaders are the command's own work.
    let keys = [("auto.leader.rebalance.enable", "false")];
    let mut nodes = topology::with_a_spare_broker(Kind::Ottla, dir, &keys)?;
    nodes.start_nodes(&BROKERS[..3])?;
    let mut story = String::new();
    let summary = under_load(nodes, (None, BTreeMap::new()), rng, |cluster| {
        story = cluster.balance_with_a_new_broker()?;
        Ok(())
    })?;
    Ok(format!("{story}; {summary}"))
}

impl UnderLoad<'_> {
    fn balance_with_a_new_broker(&mut self) -> Result<String> {
        let before = self.wait_in_sync().context("before the fourth broker starts")?;
        self.nodes.start_nodes(&BROKERS[3..])?;
        let preview = self.wait_for_a_plan_with_all_brokers()?;
        let placed = |all: &Partitions| all.values().map(|it| it.replicas.clone()).collect::<Vec<_>>();
        ensure!(
            placed(&state::partitions(&mut self.connect_except(0)?)?) == placed(&before),
            "--dry-run moved replicas"
        );
        ensure!(preview["bytes_to_copy"].as_i64() > Some(0), "the plan should copy records: {preview}");

        let first = self.balance(&["--throttle", "10000000"])?;
        let after = self.wait_in_sync().context("after the cluster was balanced")?;
        let count = |has: &dyn Fn(&state::PartitionState, i32) -> bool| {
            BROKERS.map(|id| after.values().filter(|it| has(it, id)).count())
        };
        let (replicas, leaders) = (count(&|it, id| it.replicas.contains(&id)), count(&|it, id| it.leader == id));
        let is_even = |counts: [usize; 4]| counts.iter().all(|a| counts.iter().all(|b| a.abs_diff(*b) <= 1));
        ensure!(
            is_even(replicas) && is_even(leaders),
            "replicas {replicas:?} and leaders {leaders:?} are uneven: {first}"
        );
        let added = |(key, it): (_, &state::PartitionState)| {
            it.replicas.iter().filter(|id| before.get(key).is_some_and(|old| !old.replicas.contains(id))).count()
        };
        let copies: usize = after.iter().map(added).sum();
        ensure!(copies == replicas[3], "{copies} replicas were copied, but the new broker has {}", replicas[3]);
        self.wait_for_no_throttle()?;

        let second = self.balance(&[])?;
        let is_idle = second["moves"].as_array().is_some_and(Vec::is_empty) && second["elections"] == 0;
        ensure!(is_idle, "a second run should move nothing: {second}");
        Ok(format!("{copies} replicas moved; the brokers have {replicas:?} replicas and {leaders:?} leaders"))
    }

    /// The new broker responds a moment before the others know of it.
    fn wait_for_a_plan_with_all_brokers(&self) -> Result<Value> {
        wait::until(TIMEOUT, || {
            let plan = self.balance(&["--dry-run"])?;
            let has_all = plan["brokers"].as_array().is_some_and(|brokers| brokers.len() == BROKERS.len());
            ready_if!(has_all, "the plan lacks the new broker: {plan}")?;
            Ok(plan)
        })
    }

    fn wait_for_no_throttle(&self) -> Result<()> {
        let mut connection = self.connect_except(0)?;
        wait::until(TIMEOUT, || {
            let throttled = admin::config(&mut connection, TOPIC, "follower.replication.throttled.replicas")?;
            ready_if!(throttled.is_empty(), "the throttle was not removed")
        })
    }

    fn balance(&self, options: &[&str]) -> Result<Value> {
        let address = self.nodes.server(BROKERS[0])?.node.address();
        let mut command = Command::new(paths::ottla()?);
        let output = command.args(["cluster", "balance", "--json", "-b", &address]).args(options).output()?;
        let [printed, notes] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
        ensure!(output.status.success(), "cluster balance {options:?} ended with {}: {printed}{notes}", output.status);
        Ok(serde_json::from_str(&printed)?)
    }
}
