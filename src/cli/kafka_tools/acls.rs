//! `kafka-acls` (`AclCommand`), by way of `ottla acl`, which has the same options for adding and listing.

use anyhow::Result;

use super::command::Command;
use crate::args::Bootstrap;

/// Adds and lists ACLs.
#[derive(Debug, clap::Args)]
pub struct Acls {
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[arg(long, required_unless_present = "list", conflicts_with = "list")]
    add: bool,
    #[arg(long)]
    list: bool,
    /// Asks no questions, as without this option.
    #[arg(long)]
    force: bool,
    #[arg(long)]
    topic: Vec<String>,
    #[arg(long)]
    group: Vec<String>,
    #[arg(long)]
    cluster: bool,
    #[arg(long)]
    transactional_id: Vec<String>,
    #[arg(long, default_value = "literal")]
    resource_pattern_type: String,
    #[arg(long)]
    principal: Vec<String>,
    #[arg(long)]
    allow_principal: Vec<String>,
    #[arg(long)]
    deny_principal: Vec<String>,
    #[arg(long)]
    allow_host: Vec<String>,
    #[arg(long)]
    deny_host: Vec<String>,
    #[arg(long)]
    operation: Vec<String>,
    #[arg(long)]
    producer: bool,
    #[arg(long)]
    consumer: bool,
    #[arg(long)]
    idempotent: bool,
}

impl Acls {
    pub async fn run(self) -> Result<String> {
        let has_resource = self.cluster || self.topic.len() + self.group.len() + self.transactional_id.len() > 0;
        let command = Command::new(if self.add { "acl add" } else { "acl list" })
            .flag("as-kafka-acls", self.add)
            .option("topic", self.topic)
            .option("group", self.group)
            .flag("cluster", self.cluster)
            .option("transactional-id", self.transactional_id)
            .option("resource-pattern-type", has_resource.then_some(self.resource_pattern_type))
            .option("principal", self.principal)
            .option("allow-principal", self.allow_principal)
            .option("deny-principal", self.deny_principal)
            .option("allow-host", self.allow_host)
            .option("deny-host", self.deny_host)
            .option("operation", self.operation)
            .flag("producer", self.producer)
            .flag("consumer", self.consumer)
            .flag("idempotent", self.idempotent);
        command.run(&self.bootstrap).await
    }
}
