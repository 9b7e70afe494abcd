//! One of the company's two clusters: a broker with users, ACLs, a schema registry and a tier.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use crate::kit::tools::Output;
use crate::kit::{Broker, Kind, Layout, port, programs};
use crate::raw::Connection;
use crate::raw::leader::{self, EARLIEST_LOCAL};
use crate::raw::share::{self, Session};
use crate::released::queues_and_tiers;
use crate::wait::eventually;

const USERS: [&str; 3] = ["shop", "billing", "analyst"];
const LOGIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const REJECT: i8 = 3;

pub struct Site {
    broker: Broker,
    dir: PathBuf,
    /// The address at which users log in. The operator uses the broker's own address, as a super user.
    users_address: String,
}

impl Site {
    pub fn start(dir: &Path, cluster_id: &str) -> Result<Self> {
        let port = port::free()?;
        let passwords = USERS.map(|user| format!("user_{user}=\"secret\"")).join(" ");
        let mut layout = Layout { cluster_id: cluster_id.to_owned(), ..crate::compat::resilience::mirrors::layout() }
            .with_listener("USERS", "SASL_PLAINTEXT", port)
            .with("listener.name.users.sasl.enabled.mechanisms", "PLAIN")
            .with("listener.name.users.plain.sasl.jaas.config", &format!("{LOGIN_MODULE} {passwords};"))
            .with("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
            .with("super.users", "User:ANONYMOUS")
            .with("ottla.schema.registry.listener", "127.0.0.1:0")
            .with("ottla.schema.registry.security", "USERS")
            .with("num.partitions", "1");
        for (key, value) in queues_and_tiers::keys(&dir.join("store")) {
            layout = layout.with(key, &value);
        }
        let broker = Broker::start(Kind::Ottla, dir, layout)?;
        for user in USERS {
            let login = format!("{LOGIN_MODULE} username=\"{user}\" password=\"secret\";");
            let settings =
                format!("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={login}\n");
            std::fs::write(dir.join(format!("{user}.properties")), settings)?;
        }
        Ok(Self { broker, dir: dir.to_owned(), users_address: format!("localhost:{port}") })
    }

    pub fn address(&self) -> String {
        self.broker.address()
    }

    pub fn restart(self) -> Result<Self> {
        Ok(Self { broker: self.broker.stop()?.start(Kind::Ottla)?, ..self })
    }

    /// Runs a command as the operator.
    pub fn attempt(&self, command: &str, input: &str) -> Result<Output> {
        let address = self.address();
        programs::ottla(&Vec::from_iter(command.split(' ').chain(["-b", &address])), input.as_bytes())
    }

    /// Runs a command as the operator, and returns its output if it succeeds.
    pub fn run(&self, command: &str) -> Result<String> {
        self.attempt(command, "")?.ok().with_context(|| format!("ottla {command}"))
    }

    /// Runs a command with a user's login.
    pub fn attempt_as(&self, user: &str, command: &str, input: &str) -> Result<Output> {
        let file = self.dir.join(format!("{user}.properties")).display().to_string();
        let login = ["-b", &self.users_address, "--command-config", &file];
        programs::ottla(&Vec::from_iter(command.split(' ').chain(login)), input.as_bytes())
    }

    /// Runs a command with a user's login, and returns its output if it succeeds.
    pub fn run_as(&self, user: &str, command: &str, input: &str) -> Result<String> {
        self.attempt_as(user, command, input)?.ok().with_context(|| format!("ottla {command}, as {user}"))
    }

    /// Has a worker of the share group `workers` reject the next record of `jobs`, which must have this offset.
    pub fn reject_job(&self, offset: i64) -> Result<()> {
        let topic = share::initialize(&mut Connection::open(&self.address())?, "workers", "jobs")?;
        let mut session = Session::new(&self.address(), ("workers", "worker"), (topic, 0))?;
        let acquired = session.fetch_some(1)?;
        ensure!(acquired == [(offset, offset, 1)], "the worker gets {acquired:?}, not the job at offset {offset}");
        session.close(offset, &[REJECT])
    }

    /// Waits until the first records of a topic are only in the store.
    pub fn wait_for_tier(&self, topic: &str) -> Result<()> {
        eventually(&format!("{topic} has left the disk"), || {
            let start = leader::list_offset(&mut Connection::open(&self.address())?, topic, EARLIEST_LOCAL)?;
            ensure!(start > 0, "its local log starts at {start}");
            Ok(())
        })
    }
}
