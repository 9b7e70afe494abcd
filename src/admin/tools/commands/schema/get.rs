//! `ottla schema get`.

use crate::frame::error::ToolError;
use crate::frame::report::Report;
use crate::queries::schema::client::RegistryClient;
use crate::queries::schema::version::number;

/// The options of `ottla schema get`.
#[derive(Debug, clap::Args)]
pub struct GetArgs {
    /// The subject, such as orders-value, or :.CONTEXT:orders-value.
    #[arg(required_unless_present = "id")]
    subject: Option<String>,
    /// The version, which may be soft-deleted; the latest by default.
    #[arg(long, value_name = "NUMBER", value_parser = number)]
    version: Option<i32>,
    /// Looks the schema up by its schema id. If a subject is given too, it only selects the context.
    #[arg(long, conflicts_with = "version", value_parser = number)]
    id: Option<i32>,
}

pub async fn get(registry: &RegistryClient, args: &GetArgs) -> Result<Report, ToolError> {
    let subject = args.subject.as_deref().unwrap_or_default();
    let version = match args.id {
        Some(id) => registry.with_id(id, subject).await?,
        None => registry.version(subject, args.version).await?,
    };
    Ok(Report::new(version.text(), &version))
}
