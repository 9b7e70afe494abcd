//! `ottla schema import`. Only the subjects that change are switched to the mode IMPORT, so clients can keep using the
//! other subjects.

mod plan;

use std::path::PathBuf;

use super::export::ExportedSchemas;
use crate::frame::error::ToolError;
use crate::frame::input;
use crate::frame::report::Report;
use crate::frame::report::changes::Changes;
use crate::frame::report::interruption::{self, Signals};
use crate::queries::schema::client::RegistryClient;
use crate::queries::schema::version::path;
use plan::{Plan, Step};

/// The maximum size of an export. JSON makes it larger than the schemas that a registry holds.
const MAX_FILE_BYTES: u64 = 512 << 20;

const IMPORT: &str = "IMPORT";

/// The options of `ottla schema import`.
#[derive(Debug, clap::Args)]
pub struct ImportArgs {
    /// The output of `ottla schema export`, or `-` for stdin.
    file: PathBuf,
    /// Only lists what would be imported, and checks that the registry does not use an id or version for another
    /// schema.
    #[arg(long)]
    dry_run: bool,
}

pub async fn run(registry: &RegistryClient, args: &ImportArgs) -> Result<Report, ToolError> {
    let file: ExportedSchemas = serde_json::from_str(&input::text_within(&args.file, MAX_FILE_BYTES)?)
        .map_err(|error| ToolError::file(&args.file, format!("it is not an export of schemas: {error}")))?;
    let plan = Plan::new(registry, &file).await.map_err(|error| error.context("nothing was imported"))?;
    let mut changes = Changes::new(args.dry_run);
    if args.dry_run {
        plan.steps.iter().for_each(|step| changes.add(step.name(), Ok(())));
        return Ok(changes.report("imported"));
    }
    let mut stop = interruption::take_over();
    let mut opened = 0;
    let import = async {
        for subject in plan.final_modes.keys() {
            // Count the subject before the request, because a request that fails may still have changed the mode.
            opened += 1;
            registry.set_mode(subject, Some(IMPORT)).await?;
        }
        for step in &plan.steps {
            apply(registry, step).await.map_err(|error| error.context(step.name()))?;
            changes.add(step.name(), Ok(()));
        }
        Ok(())
    };
    let imported = unless_stopped(&mut stop, import).await;
    let restore = async {
        for (subject, mode) in plan.final_modes.iter().take(opened) {
            registry.set_mode(subject, mode.as_deref()).await?;
        }
        Ok(())
    };
    if let Err(error) = unless_stopped(&mut stop, restore).await {
        changes.add("modes", Err(error.context("subjects may be in the mode IMPORT until the import is repeated")));
    }
    match imported {
        Err(error) if changes.is_empty() => Err(error),
        imported => Ok(changes.report("imported").ended_by(imported.err())),
    }
}

async fn unless_stopped(
    stop: &mut Signals,
    work: impl Future<Output = Result<(), ToolError>>,
) -> Result<(), ToolError> {
    tokio::select! {
        biased;
        _ = stop.requested() => Err(ToolError::Connection("interrupted".to_owned())),
        result = work => result,
    }
}

async fn apply(registry: &RegistryClient, step: &Step<'_>) -> Result<(), ToolError> {
    match step {
        Step::Add(version) => {
            let mut body = version.content();
            (body["id"], body["version"]) = (version.id.into(), version.version.into());
            // Ask the registry to store the text verbatim, because the guid depends on it. Other registries ignore the
            // parameter.
            let target = path(&version.subject) + "/versions?verbatim=true";
            let answer: serde_json::Value = registry.post(&target, &body).await?;
            if answer["id"] != version.id {
                return Err(ToolError::Connection(format!(
                    "the registry gave it the id {}, not {}",
                    answer["id"], version.id
                )));
            }
            Ok(())
        }
        Step::Delete(version) => {
            registry.delete(&format!("{}/versions/{}", path(&version.subject), version.version)).await
        }
        Step::Config(scope, config) => registry.set_config(scope, config.clone()).await,
        Step::Mode(scope, mode) => registry.set_mode(scope, Some(mode)).await,
    }
}
