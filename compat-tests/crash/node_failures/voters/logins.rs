//! Turns on logins in a running cluster with separate controllers, by the four steps of `docs/security.md`.

use std::path::Path;

use anyhow::{Context, Result};

use super::stage::{CONTROLLERS, Ports, Roles, Stage};
use crate::kit::broker::Quorum;

const PROTOCOLS: &str = "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,CLIENTS:SASL_PLAINTEXT,SECURE:SASL_PLAINTEXT";
const LOGIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"node\" \
                     password=\"secret\" user_node=\"secret\" user_admin=\"admin-secret\";";

/// Changes the settings of one node.
type Step = fn(&mut Stage, i32) -> Result<()>;

/// Makes a rolling restart for each step. Each voter leads after each step, and one leads halfway through each.
///
/// # Errors
/// A node does not return, or the cluster does not work under one of the voters.
pub fn turn_on(dir: &Path, quorum: Quorum) -> Result<String> {
    let mut stage = Stage::new(dir, Roles::Separate, quorum)?;
    stage.found()?;
    let steps: [Step; 4] = [add_listeners, move_to_them, add_authorizer, remove_old_listeners];
    for (number, step) in (1..).zip(steps) {
        // The controllers have the lowest ids.
        for id in stage.ids() {
            step(&mut stage, id)?;
            stage.restart(id).with_context(|| format!("in step {number}"))?;
            if Some(&id) == CONTROLLERS.last() {
                stage.check_under(id, &format!("step {number} on the controllers"))?;
            }
        }
        for voter in [3, 1, 2] {
            stage.check_under(voter, &format!("step {number}"))?;
        }
    }
    Ok("the cluster works under each voter after each step".to_owned())
}

fn set(stage: &mut Stage, id: i32, settings: &[(&'static str, &str)]) -> Result<()> {
    stage.member(id)?.settings.extend(settings.iter().map(|(key, value)| (*key, (*value).to_owned())));
    Ok(())
}

fn add_listeners(stage: &mut Stage, id: i32) -> Result<()> {
    stage.member(id)?.secure = Some(Ports::free()?);
    let settings = [
        ("listener.security.protocol.map", PROTOCOLS),
        ("controller.listener.names", "CONTROLLER,SECURE"),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
        ("sasl.mechanism.controller.protocol", "PLAIN"),
        ("listener.name.clients.plain.sasl.jaas.config", LOGIN),
        ("listener.name.secure.plain.sasl.jaas.config", LOGIN),
    ];
    set(stage, id, &settings)
}

fn move_to_them(stage: &mut Stage, id: i32) -> Result<()> {
    stage.name_controllers(id, |member| member.secure)?;
    if stage.member(id)?.is_broker {
        set(stage, id, &[("inter.broker.listener.name", "CLIENTS")])?;
    }
    set(stage, id, &[("controller.listener.names", "SECURE,CONTROLLER")])
}

fn add_authorizer(stage: &mut Stage, id: i32) -> Result<()> {
    let authorizer = ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
    set(stage, id, &[authorizer, ("super.users", "User:node;User:admin;User:ANONYMOUS")])
}

fn remove_old_listeners(stage: &mut Stage, id: i32) -> Result<()> {
    stage.member(id)?.open = None;
    set(stage, id, &[("controller.listener.names", "SECURE"), ("super.users", "User:node;User:admin")])
}
