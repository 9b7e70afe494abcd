//! `ottla schema register` and `ottla schema check`.

use std::path::{Path, PathBuf};

use decoding::subject::referred;
use model::ErrorCode;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::frame::error::ToolError;
use crate::frame::report::{Report, lines};
use crate::frame::{input, units};
use crate::queries::schema::client::{RegistryClient, if_exists};
use crate::queries::schema::version::{SchemaReference, SchemaVersion, number, path};

const MAX_FILE_BYTES: u64 = 16 << 20;

/// The options that name a schema in a file.
#[derive(Debug, clap::Args)]
pub struct FileArgs {
    /// The subject: TOPIC-value for the values of a topic, and TOPIC-key for its keys.
    subject: String,
    /// The file with the schema, or `-` for stdin.
    file: PathBuf,
    /// The type of the schema. Not needed if the file name ends in .avsc, .proto or .json.
    #[arg(long = "type", value_name = "TYPE", value_enum, ignore_case = true)]
    schema_type: Option<SchemaType>,
    /// A reference to another subject's schema; may be repeated.
    ///
    /// NAME is the Avro type, the Protobuf import or the `$ref` that this schema uses. VERSION is the latest by
    /// default.
    #[arg(long = "reference", value_name = "NAME=SUBJECT[:VERSION]", value_parser = units::key_value)]
    references: Vec<(String, String)>,
    /// Asks the registry to normalize the schema.
    #[arg(long)]
    normalize: bool,
}

/// The options of `ottla schema register`.
#[derive(Debug, clap::Args)]
pub struct RegisterArgs {
    #[command(flatten)]
    schema: FileArgs,
    /// Only checks whether the schema is new and compatible.
    #[arg(long)]
    dry_run: bool,
}

/// The options of `ottla schema check`.
#[derive(Debug, clap::Args)]
pub struct CheckArgs {
    #[command(flatten)]
    schema: FileArgs,
    /// Checks against this version only. By default, the subject's compatibility level decides which versions count.
    #[arg(long, value_name = "NUMBER", value_parser = number)]
    version: Option<i32>,
}

#[derive(Clone, Copy, Debug, Serialize, clap::ValueEnum)]
#[serde(rename_all = "UPPERCASE")]
enum SchemaType {
    Avro,
    Protobuf,
    Json,
}

/// The output of `ottla schema register`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RegisteredSchema {
    subject: String,
    /// The version number. In a dry run with a new schema, `version` and `id` are null.
    version: Option<i32>,
    id: Option<i32>,
    /// True if `--dry-run` was given, so nothing was changed.
    is_dry_run: bool,
    /// False if the subject had the schema already.
    is_new: bool,
}

/// The output of `ottla schema check`.
#[derive(Debug, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SchemaCheck {
    is_compatible: bool,
    /// The reasons why the schema is not compatible.
    #[serde(alias = "messages", default)]
    reasons: Vec<String>,
}

impl SchemaType {
    fn guess(file: &Path, text: &str) -> Option<Self> {
        // Avro schemas are often kept in `.json` files. They are recognized by forms that no JSON Schema has.
        let is_avro = |json: Value| {
            json.is_array()
                || json.is_string()
                || matches!(json["type"].as_str(), Some("record" | "enum" | "fixed" | "map"))
        };
        match file.extension()?.to_ascii_lowercase().to_str()? {
            "avsc" | "avro" => Some(Self::Avro),
            "proto" => Some(Self::Protobuf),
            "json" if serde_json::from_str(text).is_ok_and(is_avro) => Some(Self::Avro),
            "json" => Some(Self::Json),
            _ => None,
        }
    }
}

impl FileArgs {
    /// Returns the body of a request with the schema.
    async fn content(&self, registry: &RegistryClient) -> Result<Value, ToolError> {
        let text = input::text_within(&self.file, MAX_FILE_BYTES)?;
        // A registry would take an empty schema to mean the latest version.
        if text.trim().is_empty() {
            return Err(ToolError::file(&self.file, "the file is empty"));
        }
        let Some(schema_type) = self.schema_type.or_else(|| SchemaType::guess(&self.file, &text)) else {
            return Err(ToolError::file(
                &self.file,
                "the name does not tell the type: add --type avro, protobuf or json",
            ));
        };
        let mut references = Vec::new();
        for (name, target) in &self.references {
            let (subject, version) = match target.rsplit_once(':').map(|(subject, last)| (subject, number(last))) {
                Some((subject, Ok(version))) => (subject, version),
                _ => (target.as_str(), registry.version(&referred(&self.subject, target), None).await?.version),
            };
            references.push(SchemaReference { name: name.clone(), subject: subject.to_owned(), version });
        }
        Ok(json!({"schemaType": schema_type, "schema": text, "references": references}))
    }

    /// Returns the query for `--normalize`. Without the parameter, the subject's config decides.
    fn query(&self) -> &'static str {
        if self.normalize { "?normalize=true" } else { "" }
    }

    async fn look_up(&self, registry: &RegistryClient, content: &Value) -> Result<SchemaVersion, ToolError> {
        registry.post(&(path(&self.subject) + self.query()), content).await
    }

    async fn check(
        &self,
        registry: &RegistryClient,
        content: &Value,
        version: Option<i32>,
    ) -> Result<SchemaCheck, ToolError> {
        let version = version.map(|version| format!("/{version}")).unwrap_or_default();
        let (path, more) = (path(&self.subject), self.query().replace('?', "&"));
        registry.post(&format!("/compatibility{path}/versions{version}?verbose=true{more}"), content).await
    }
}

pub async fn register(registry: &RegistryClient, args: &RegisterArgs) -> Result<Report, ToolError> {
    let (content, subject) = (args.schema.content(registry).await?, args.schema.subject.clone());
    let (before, _) = if_exists(registry.numbers(&subject).await)?.unwrap_or_default();
    let found = match args.dry_run {
        true => preview(registry, &args.schema, &content).await?,
        false => Some(add(registry, &args.schema, &content).await?),
    };
    let is_new = found.is_none_or(|(version, _)| !before.contains(&version));
    let outcome = match found {
        None => "would be registered".to_owned(),
        Some((version, id)) if is_new => format!("registered as version {version}, with id {id}"),
        Some((version, id)) => format!("already registered as version {version}, with id {id}"),
    };
    let text = lines([format!("{subject}: {outcome}{}", if args.dry_run { " (dry run)" } else { "" })]);
    let (version, id) = found.unzip();
    Ok(Report::new(text, &RegisteredSchema { subject, version, id, is_dry_run: args.dry_run, is_new }))
}

/// Returns the version and the id if the subject already has the schema. Otherwise fails if the schema is incompatible.
async fn preview(registry: &RegistryClient, args: &FileArgs, content: &Value) -> Result<Option<(i32, i32)>, ToolError> {
    // A look-up also searches subjects of the same name in other contexts, so check which subject it has found.
    let found = if_exists(args.look_up(registry, content).await)?;
    if let Some(found) = found.filter(|found| found.subject == args.subject) {
        return Ok(Some((found.version, found.id)));
    }
    let check = args.check(registry, content, None).await?;
    let message = format!("the schema is incompatible: {}", check.reasons.join("; "));
    if check.is_compatible { Ok(None) } else { Err(ToolError::kafka(ErrorCode::InvalidRequest, message)) }
}

/// Registers the schema, and returns its version and id.
async fn add(registry: &RegistryClient, args: &FileArgs, content: &Value) -> Result<(i32, i32), ToolError> {
    #[derive(Deserialize)]
    struct Answer {
        id: i32,
        /// Older registries leave it out.
        version: Option<i32>,
    }
    match registry.post::<Answer>(&(path(&args.subject) + "/versions" + args.query()), content).await? {
        Answer { id, version: Some(version) } => Ok((version, id)),
        Answer { id, version: None } => Ok((args.look_up(registry, content).await?.version, id)),
    }
}

pub async fn check(registry: &RegistryClient, args: &CheckArgs) -> Result<Report, ToolError> {
    let (content, subject) = (args.schema.content(registry).await?, &args.schema.subject);
    let check = args.schema.check(registry, &content, args.version).await?;
    let (versions, _) = if_exists(registry.numbers(subject).await)?.unwrap_or_default();
    let verdict = match (check.is_compatible, versions.is_empty()) {
        (true, true) => "compatible, as the subject has no versions",
        (true, false) => "compatible",
        (false, _) => "not compatible",
    };
    let text =
        lines([format!("{subject}: {verdict}")]) + &lines(check.reasons.iter().map(|reason| format!("  {reason}")));
    Ok(Report::new(text, &check).failed_if(!check.is_compatible))
}
