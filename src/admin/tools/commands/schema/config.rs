//! `ottla schema config`.

use serde::Serialize;
use serde_json::{Value, json};

use crate::frame::error::ToolError;
use crate::frame::report::{Report, lines};
use crate::queries::schema::client::{RegistryClient, if_exists};
use crate::queries::schema::settings::{DEFAULT_CONTEXT, path};

const LEVELS: [&str; 7] =
    ["NONE", "BACKWARD", "FORWARD", "FULL", "BACKWARD_TRANSITIVE", "FORWARD_TRANSITIVE", "FULL_TRANSITIVE"];

/// The options of `ottla schema config`.
#[derive(Debug, clap::Args)]
pub struct ConfigArgs {
    /// The subject, which need not exist, or a context such as `:.east:`. If omitted, the default context is used.
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    subject: Option<String>,
    /// Sets the compatibility level: NONE, BACKWARD, FORWARD or FULL; the last three also with _TRANSITIVE.
    #[arg(long, value_name = "LEVEL")]
    compatibility: Option<String>,
    /// Sets the mode: READWRITE, READONLY, READONLY_OVERRIDE or IMPORT.
    #[arg(long)]
    mode: Option<String>,
    /// Removes the config and mode of the subject or context, so that it inherits them again.
    #[arg(long, conflicts_with_all = ["compatibility", "mode"])]
    reset: bool,
}

/// The output of `ottla schema config`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SchemaConfig {
    /// The subject or the context; null for the default context.
    subject: Option<String>,
    /// The compatibility level in effect, whether set or inherited; null if the registry does not report it.
    compatibility: Option<String>,
    /// The mode in effect, whether set or inherited; null if the registry does not report it.
    mode: Option<String>,
}

pub async fn run(registry: &RegistryClient, args: &ConfigArgs) -> Result<Report, ToolError> {
    let scope = args.subject.as_deref().unwrap_or(DEFAULT_CONTEXT);
    // The mode may be changed first, so refuse a wrong level before that.
    if let Some(level) = &args.compatibility
        && !LEVELS.iter().any(|known| known.eq_ignore_ascii_case(level))
    {
        return Err(ToolError::Usage(format!("--compatibility must be one of {}", LEVELS.join(", "))));
    }
    if args.reset {
        registry.set_mode(scope, None).await?;
        if_exists(registry.delete(&path("config", scope)).await)?;
    }
    let mut changes = Vec::new();
    if let Some(level) = &args.compatibility {
        changes.push(("config", json!({"compatibility": level.to_ascii_uppercase()})));
    }
    if let Some(mode) = args.mode.as_deref().map(str::to_ascii_uppercase) {
        // The config of a read-only subject or context cannot be changed. So set a read-only mode after the config, and
        // any other mode before it.
        let at = if mode.starts_with("READONLY") { changes.len() } else { 0 };
        changes.insert(at, ("mode", json!({"mode": mode})));
    }
    for (resource, body) in changes {
        registry.put(&path(resource, scope), &body).await?;
    }
    let compatibility = registry.level(scope).await?;
    let mode: Option<Value> = if_exists(registry.get(&(path("mode", scope) + "?defaultToGlobal=true")).await)?;
    let mode = mode.unwrap_or_default()["mode"].as_str().map(str::to_owned);
    let text = lines([
        format!("compatibility: {}", compatibility.as_deref().unwrap_or("unknown")),
        format!("mode: {}", mode.as_deref().unwrap_or("unknown")),
    ]);
    Ok(Report::new(text, &SchemaConfig { subject: args.subject.clone(), compatibility, mode }))
}
