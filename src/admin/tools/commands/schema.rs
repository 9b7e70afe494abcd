//! `ottla schema`, for the cluster's own registry and for any other with Confluent's REST API.

pub mod config;
mod delete;
pub mod diff;
pub mod export;
mod get;
mod import;
pub mod list;
pub mod register;

use client::cluster::DEFAULT_TIMEOUT;

use crate::commands::running::{Run, name_cluster};
use crate::frame::connect::connect;
use crate::frame::error::ToolError;
use crate::frame::options::Options;
use crate::frame::report::Report;
use crate::queries::schema;
use crate::queries::schema::client::RegistryClient;

/// The options of `ottla schema`.
#[derive(Debug, clap::Args)]
pub struct SchemaArgs {
    /// The URL of a schema registry, with `USER:PASSWORD@` if it needs a login.
    ///
    /// By default, the command uses the cluster's built-in registry, through a broker.
    #[arg(long, global = true, value_name = "URL", value_parser = schema::client::url)]
    schema_registry: Option<String>,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Lists subjects with their versions.
    List(list::ListArgs),
    /// Prints a schema.
    Get(get::GetArgs),
    /// Registers the schema in a file as the next version of a subject, unless the subject already has that schema.
    Register(register::RegisterArgs),
    /// Checks whether the schema in a file is compatible with a subject. If not, says why and exits with code 1.
    Check(register::CheckArgs),
    /// Shows the lines in which two versions differ.
    Diff(diff::DiffArgs),
    /// Shows or sets the compatibility level and the mode of a subject, of a context, or of all subjects.
    Config(config::ConfigArgs),
    /// Deletes subjects, or one version. Records that use the schemas can still be decoded, except after --permanent.
    Delete(delete::DeleteArgs),
    /// Prints all versions, configs and modes, as a file for `import`.
    Export,
    /// Imports the output of `export`, and keeps its schema ids and version numbers. It is safe to run again.
    Import(import::ImportArgs),
}

impl Run for SchemaArgs {
    async fn run(self, options: &Options) -> Result<Report, ToolError> {
        let registry = &match &self.schema_registry {
            Some(url) => RegistryClient::at(url, options.timeout.unwrap_or(DEFAULT_TIMEOUT)),
            None => {
                let mut cluster = connect(options).await?;
                if matches!(self.command, Command::Delete(_)) {
                    name_cluster(&mut cluster, options).await?;
                }
                RegistryClient::new(None, &cluster)
            }
        };
        match &self.command {
            Command::List(args) => list::run(registry, args).await,
            Command::Get(args) => get::get(registry, args).await,
            Command::Register(args) => register::register(registry, args).await,
            Command::Check(args) => register::check(registry, args).await,
            Command::Diff(args) => diff::run(registry, args).await,
            Command::Config(args) => config::run(registry, args).await,
            Command::Delete(args) => delete::run(registry, args).await,
            Command::Export => export::run(registry).await,
            Command::Import(args) => import::run(registry, args).await,
        }
    }
}
