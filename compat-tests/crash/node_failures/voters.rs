//! Changes the voters of a dynamic quorum (KIP-853) with Apache Kafka's tool and with Ottla's.

mod aftermath;
mod controllers;
pub mod logins;
pub mod procedures;
mod stage;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use seed::Dice;

use super::{Act, UnderLoad, state, under_load};
use crate::kit::broker::Kind;
use crate::kit::{programs, topology};
use controllers::Controllers;

/// Grows the quorum from one controller to three and to five, and replaces each of the five, while three brokers are
/// under load. One of the brokers is Apache Kafka's. The active controller is killed after each stage.
///
/// # Errors
/// A change fails, a broker loses the quorum, or a record is lost, duplicated or moved to a different offset.
pub fn grow_and_replace(dir: &Path, rng: &mut Dice) -> Result<String> {
    let mut controllers = Controllers::new(dir, 11..=18, 15)?;
    controllers.start(11, Kind::Ottla)?;
    let mut nodes = topology::joining(&[Kind::Ottla, Kind::Kafka, Kind::Ottla], dir, &controllers.addresses())?;
    let brokers = nodes.ids();
    nodes.start_nodes(&brokers)?;
    let mut longest_gap = Duration::ZERO;
    let summary = under_load(nodes, (None, BTreeMap::new()), rng, |cluster| {
        cluster.wait_in_sync()?;
        let start = cluster.run.now();
        grow(cluster, &mut controllers)?;
        replace(cluster, &mut controllers)?;
        longest_gap = cluster.longest_gap(start);
        // Each broker must find the new voters, to be fenced and to return.
        brokers.iter().try_for_each(|id| cluster.kill_node(*id, Act::Kill).map(drop))
    })?;
    controllers.check_health()?;
    Ok(format!("{summary}; while the voters changed, no client waited more than {} ms", longest_gap.as_millis()))
}

fn grow(cluster: &UnderLoad<'_>, controllers: &mut Controllers) -> Result<()> {
    for id in [12, 13] {
        controllers.start(id, Kind::Ottla)?;
        controllers.add_with_kafkas_tool(id, ("--bootstrap-server", &cluster.nodes.server(id - 11)?.node.address()))?;
    }
    kill_leader(cluster, controllers, &[11, 12, 13])?;
    controllers.start(14, Kind::Ottla)?;
    add(cluster, controllers, 14)?;
    // This controller joins by itself.
    controllers.start(15, Kind::Ottla)?;
    kill_leader(cluster, controllers, &[11, 12, 13, 14, 15])
}

fn replace(cluster: &UnderLoad<'_>, controllers: &mut Controllers) -> Result<()> {
    // Two controllers lose their disks, and return under their ids.
    controllers.wipe(14)?;
    controllers.start(14, Kind::Ottla)?;
    ottla(cluster, "remove-controller", 14)?;
    add(cluster, controllers, 14)?;
    controllers.wipe(15)?;
    controllers.start(15, Kind::Ottla)?;
    let mut voters = vec![11, 12, 13, 14, 15];
    kill_leader(cluster, controllers, &voters)?;
    // The others give way to new machines while they run, the active controller first if it is among them.
    let mut old = vec![11, 12, 13];
    for new in 16..=18 {
        controllers.start(new, Kind::Ottla)?;
        add(cluster, controllers, new)?;
        let leader = controllers.leader()?;
        let id = old.remove(old.iter().position(|id| *id == leader).unwrap_or(0));
        match new {
            16 => ottla(cluster, "remove-controller", id)?,
            17 => controllers
                .remove_with_kafkas_tool(id, ("--bootstrap-server", &cluster.nodes.server(2)?.node.address()))?,
            _ => controllers.remove_with_kafkas_tool(id, ("--bootstrap-controller", &controllers.address(new)?))?,
        }
        controllers.kill(id)?;
        voters.retain(|voter| *voter != id);
        voters.push(new);
        kill_leader(cluster, controllers, &voters)?;
    }
    Ok(())
}

fn add(cluster: &UnderLoad<'_>, controllers: &Controllers, id: i32) -> Result<()> {
    controllers.wait_for_observer(id)?;
    ottla(cluster, "add-controller", id)
}

fn ottla(cluster: &UnderLoad<'_>, command: &str, id: i32) -> Result<()> {
    let args = ["cluster", "quorum", command, &id.to_string(), "-b", &cluster.nodes.server(1)?.node.address()];
    programs::ottla(&args, b"")?.ok().map(drop).with_context(|| format!("{command} {id}"))
}

/// Waits for these voters, kills the active controller, and has each broker create a topic without it.
fn kill_leader(cluster: &UnderLoad<'_>, controllers: &mut Controllers, voters: &[i32]) -> Result<()> {
    controllers.wait_for_voters(voters)?;
    let leader = controllers.leader()?;
    controllers.kill(leader)?;
    for (id, address) in cluster.nodes.ids().into_iter().zip(cluster.nodes.address_list()) {
        let topic = format!("at-{}-through-{id}", cluster.run.now().as_millis());
        let created = state::create(&mut crate::raw::Connection::open(&address)?, &topic, 1);
        created.with_context(|| format!("through broker {id}, with the voters {voters:?} and without {leader}"))?;
    }
    controllers.start(leader, Kind::Ottla)?;
    controllers.wait_for_voters(voters)
}

/// Ottla takes over a quorum that Apache Kafka has grown, replaces a voter, and gives the quorum back.
///
/// # Errors
/// One of the programs does not find the voters that the other has left, or cannot change them.
pub fn take_over_and_give_back(dir: &Path) -> Result<String> {
    let mut controllers = Controllers::new(dir, 11..=13, 0)?;
    let add = |controllers: &mut Controllers, id, kind| {
        controllers.start(id, kind)?;
        controllers.add_with_kafkas_tool(id, ("--bootstrap-controller", &controllers.address(controllers.leader()?)?))
    };
    let remove = |controllers: &mut Controllers, id| {
        controllers.remove_with_kafkas_tool(id, ("--bootstrap-controller", &controllers.address(id)?))?;
        controllers.kill(id)
    };
    let restart = |controllers: &mut Controllers, ids: [i32; 2], kind| {
        controllers.wait_for_voters(&ids)?;
        ids.iter().try_for_each(|id| controllers.kill(*id))?;
        ids.iter().try_for_each(|id| controllers.start(*id, kind))?;
        ids.iter().try_for_each(|id| controllers.wait_until_loaded(*id))?;
        controllers.wait_for_voters(&ids).with_context(|| format!("after the start of {}", kind.name()))
    };
    controllers.start(11, Kind::Kafka)?;
    add(&mut controllers, 12, Kind::Kafka)?;
    restart(&mut controllers, [11, 12], Kind::Ottla)?;
    add(&mut controllers, 13, Kind::Ottla)?;
    remove(&mut controllers, 11)?;
    restart(&mut controllers, [12, 13], Kind::Kafka)?;
    remove(&mut controllers, 12)?;
    controllers.wait_for_voters(&[13])?;
    controllers.kill(13)?;
    controllers.start(13, Kind::Ottla)?;
    add(&mut controllers, 11, Kind::Ottla)?;
    controllers.wait_for_voters(&[11, 13])?;
    controllers.check_health()?;
    Ok("each program changed the voters that the other had left".to_owned())
}
