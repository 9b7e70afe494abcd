//! Generates `docs/json-schemas.json`, the JSON Schemas of the commands' `--json` output. `src/cli/tests/tools/json.rs`
//! validates the actual output against them.
//!
//! After an intended change: `UPDATE_EXPECT=1 cargo test -p tools schemas`.

use std::collections::{BTreeMap, BTreeSet};

use clap::Subcommand as _;
use expect_test::expect_file;
use schemars::generate::{SchemaGenerator, SchemaSettings};
use schemars::{JsonSchema, Schema};
use serde::Serialize;

use crate::commands::cluster::balance;
use crate::commands::{
    acl, broker, check_config, cluster, config, consume, group, log, migrate, mirror, partition, produce, quota,
    schema, token, topic, txn, user,
};
use crate::frame::error;
use crate::frame::report::changes::Changes;
use crate::queries::mirror::status;
use crate::queries::quorum;
use crate::queries::schema::version;

/// The contents of `docs/json-schemas.json`. Definitions are referred to as `#/$defs/NAME`.
#[derive(Serialize)]
struct Document {
    #[serde(rename = "$schema")]
    draft: &'static str,
    #[serde(rename = "$comment")]
    comment: &'static str,
    /// The schema of each command's output on full or partial success. `consume` and `log dump` print one object per
    /// line.
    commands: BTreeMap<&'static str, Schema>,
    /// The schema of the error output, which is the same for all commands.
    error: Schema,
    #[serde(rename = "$defs")]
    definitions: BTreeMap<String, serde_json::Value>,
}

fn schema<T: JsonSchema>(generator: &mut SchemaGenerator) -> Schema {
    generator.subschema_for::<T>()
}

type Generate = fn(&mut SchemaGenerator) -> Schema;

const COMMANDS: &[(&str, Generate)] = &[
    ("acl add", schema::<Changes>),
    ("acl list", schema::<acl::AclList>),
    ("acl remove", schema::<Changes>),
    ("acl why", schema::<acl::why::Decision>),
    ("apply", schema::<crate::commands::apply::outcome::Applied>),
    ("audit", schema::<crate::commands::audit::Audit>),
    ("broker can-stop", schema::<broker::can_stop::StopCheck>),
    ("broker drain", schema::<partition::outcome::Moves>),
    ("broker list", schema::<broker::BrokerList>),
    ("check-config", schema::<check_config::ConfigCheck>),
    ("client list", schema::<crate::commands::client::ClientList>),
    ("cluster balance", schema::<balance::Balanced>),
    ("cluster features downgrade", schema::<Changes>),
    ("cluster features list", schema::<cluster::features::FeatureList>),
    ("cluster features upgrade", schema::<Changes>),
    ("cluster health", schema::<cluster::health::Health>),
    ("cluster id", schema::<cluster::ClusterId>),
    ("cluster quorum", schema::<quorum::Quorum>),
    ("cluster quorum add-controller", schema::<Changes>),
    ("cluster quorum remove-controller", schema::<Changes>),
    ("cluster traffic", schema::<cluster::traffic::ClusterTraffic>),
    ("cluster unregister", schema::<Changes>),
    ("config diff", schema::<config::diff::ConfigDiff>),
    ("config get", schema::<config::ConfigList>),
    ("config list", schema::<config::ConfigList>),
    ("config set", schema::<Changes>),
    ("config unset", schema::<Changes>),
    ("consume", schema::<consume::format::JsonRecord<'static>>),
    ("export", schema::<crate::commands::export::Exported>),
    ("group delete", schema::<Changes>),
    ("group delete-offsets", schema::<Changes>),
    ("group describe", schema::<group::describe::DescribedGroups>),
    ("group list", schema::<group::list::GroupList>),
    ("group seek", schema::<group::seek::NewOffsets>),
    ("log dump", schema::<log::lines::Line>),
    ("log verify", schema::<log::verify::Verification>),
    ("migrate check", schema::<migrate::MigrationCheck>),
    ("mirror create", schema::<mirror::create::MirrorPlan>),
    ("mirror delete", schema::<Changes>),
    ("mirror describe", schema::<status::DescribedMirror>),
    ("mirror failover", schema::<mirror::stop::Failover>),
    ("mirror list", schema::<mirror::describe::MirrorList>),
    ("mirror pause", schema::<Changes>),
    ("mirror promote", schema::<mirror::stop::Promotion>),
    ("mirror refill", schema::<Changes>),
    ("mirror resume", schema::<Changes>),
    ("partition elect", schema::<crate::commands::partition::elect::Elections>),
    ("partition verify", schema::<crate::commands::partition::verify::Verified>),
    ("partition skip", schema::<Changes>),
    ("partition list", schema::<partition::PartitionList>),
    ("partition move", schema::<partition::outcome::Moves>),
    ("produce", schema::<produce::Produced>),
    ("profile list", schema::<crate::commands::profile::ProfileList>),
    ("quota list", schema::<quota::QuotaList>),
    ("quota remove", schema::<Changes>),
    ("quota set", schema::<Changes>),
    ("rule delete", schema::<Changes>),
    ("rule list", schema::<crate::commands::rule::RuleList>),
    ("rule set", schema::<crate::commands::rule::RuleSet>),
    ("schema check", schema::<schema::register::SchemaCheck>),
    ("schema config", schema::<schema::config::SchemaConfig>),
    ("schema delete", schema::<Changes>),
    ("schema diff", schema::<schema::diff::SchemaDiff>),
    ("schema export", schema::<schema::export::ExportedSchemas>),
    ("schema get", schema::<version::SchemaVersion>),
    ("schema import", schema::<Changes>),
    ("schema list", schema::<schema::list::SubjectList>),
    ("schema register", schema::<schema::register::RegisteredSchema>),
    ("token create", schema::<token::TokenList>),
    ("token expire", schema::<token::Expiry>),
    ("token list", schema::<token::TokenList>),
    ("token renew", schema::<token::Expiry>),
    ("topic alter", schema::<Changes>),
    ("topic backup", schema::<crate::commands::topic::copy::outcome::Transfer>),
    ("topic copy", schema::<crate::commands::topic::copy::outcome::Transfer>),
    ("topic create", schema::<Changes>),
    ("topic delete", schema::<Changes>),
    ("topic describe", schema::<topic::describe::DescribedTopics>),
    ("topic list", schema::<topic::list::TopicList>),
    ("topic restore", schema::<crate::commands::topic::copy::outcome::Transfer>),
    ("topic trim", schema::<Changes>),
    ("txn abort", schema::<Changes>),
    ("txn blocking", schema::<txn::blocking::BlockingTransactions>),
    ("txn describe", schema::<txn::list::DescribedTransactions>),
    ("txn hanging", schema::<txn::producers::ProducerList>),
    ("txn list", schema::<txn::list::TransactionList>),
    ("txn producers", schema::<txn::producers::ProducerList>),
    ("txn terminate", schema::<Changes>),
    ("user delete", schema::<Changes>),
    ("user list", schema::<user::UserList>),
    ("user set", schema::<Changes>),
];

/// The outputs that may be partial.
const PARTIAL: &[&str] = &[
    "BlockingTransactions",
    "BrokerList",
    "ClientList",
    "ClusterTraffic",
    "ConfigList",
    "DescribedGroups",
    "DescribedTopics",
    "DescribedTransactions",
    "GroupList",
    "Health",
    "PartitionList",
    "ProducerList",
    "TopicList",
    "TransactionList",
];

#[test]
fn the_documented_schemas_are_up_to_date() {
    let mut generator = SchemaSettings::draft2020_12().for_serialize().into_generator();
    let commands = COMMANDS.iter().map(|(command, schema)| (*command, schema(&mut generator))).collect();
    let error = schema::<error::FailedCommand>(&mut generator);
    let mut missing = schema::<Vec<crate::frame::report::MissingPart>>(&mut generator).to_value();
    missing["description"] = "What could not be found out; absent if the result is complete.".into();
    let mut ended_by = schema::<error::ErrorReport>(&mut generator).to_value();
    ended_by["description"] = "The error that ended the command midway.".into();
    let mut definitions: BTreeMap<_, _> = generator.take_definitions(true).into_iter().collect();
    // `Report::with_missing` adds this field to the output of commands that accept partial results.
    for name in PARTIAL {
        definitions.get_mut(*name).unwrap()["properties"]["missing"] = missing.clone();
    }
    // `Report::ended_by` adds this one.
    for name in [
        "Applied",
        "Balanced",
        "Changes",
        "DescribedMirror",
        "Failover",
        "Moves",
        "Produced",
        "ProfileList",
        "Promotion",
        "Transfer",
    ] {
        definitions.get_mut(name).unwrap()["properties"]["error"] = ended_by.clone();
    }
    let document = Document {
        draft: "https://json-schema.org/draft/2020-12/schema",
        comment: "What `ottla COMMAND --json` prints. Generated: see src/admin/tools/json_schemas.rs.",
        commands,
        error,
        definitions,
    };
    let text = serde_json::to_string_pretty(&document).unwrap() + "\n";
    expect_file!["../../../docs/json-schemas.json"].assert_eq(&text);
}

#[test]
fn every_command_with_json_has_a_schema() {
    let mut tools = crate::Tool::augment_subcommands(clap::Command::new("ottla"));
    tools.build();
    let mut commands = BTreeSet::new();
    collect(&tools, "", &mut commands);
    assert_eq!(commands, COMMANDS.iter().map(|(command, _)| (*command).to_owned()).collect());
}

/// Collects the full names of the commands that have `--json`, such as `topic list`.
fn collect(command: &clap::Command, path: &str, found: &mut BTreeSet<String>) {
    for command in command.get_subcommands().filter(|command| command.get_name() != "help") {
        let path = format!("{path} {}", command.get_name());
        collect(command, &path, found);
        if !command.is_subcommand_required_set()
            && command.get_arguments().any(|argument| argument.get_long() == Some("json"))
        {
            found.insert(path.trim_start().to_owned());
        }
    }
}
