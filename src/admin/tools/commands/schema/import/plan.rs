//! Finds the versions and settings of an export that the registry lacks, and an order in which to add them.

use std::collections::{BTreeMap, BTreeSet};

use decoding::subject::split;
use model::ErrorCode;
use serde_json::{Map, Value};
use sorting::Collect as _;

use super::IMPORT;
use crate::commands::schema::export::ExportedSchemas;
use crate::frame::error::ToolError;
use crate::queries::schema::client::{RegistryClient, if_exists};
use crate::queries::schema::settings::{DEFAULT_CONTEXT, GLOBAL_CONTEXT, Settings};
use crate::queries::schema::version::{SchemaVersion, path, version_path};

#[derive(Default)]
pub struct Plan<'a> {
    pub steps: Vec<Step<'a>>,
    /// The subjects that are in the mode IMPORT during the steps, and the modes that they have afterwards.
    pub final_modes: BTreeMap<&'a str, Option<String>>,
}

pub enum Step<'a> {
    Add(&'a SchemaVersion),
    Delete(&'a SchemaVersion),
    Config(&'a str, Map<String, Value>),
    Mode(&'a str, String),
}

impl Step<'_> {
    pub fn name(&self) -> String {
        match self {
            Self::Add(version) => version.name(),
            Self::Delete(version) => format!("soft delete of {}", version.name()),
            Self::Config(scope, _) => format!("config of {scope}"),
            Self::Mode(scope, _) => format!("mode of {scope}"),
        }
    }
}

impl<'a> Plan<'a> {
    /// # Errors
    /// An id or a version has another schema in the registry, or a request fails.
    pub async fn new(registry: &RegistryClient, file: &'a ExportedSchemas) -> Result<Self, ToolError> {
        let mut plan = Self::default();
        // Import the versions before the configs, because an alias or `normalize` in a config would change the
        // versions.
        plan.add_versions(registry, &file.versions).await?;
        plan.add_settings(registry, file).await?;
        Ok(plan)
    }

    async fn add_versions(
        &mut self,
        registry: &RegistryClient,
        versions: &'a [SchemaVersion],
    ) -> Result<(), ToolError> {
        let versions = in_order(versions)?;
        let subjects = Vec::from_iter(versions.iter().map(|version| version.subject.as_str()).collect_set());
        let mut numbers = BTreeMap::new();
        for (subject, found) in subjects.iter().zip(registry.numbers_of(&subjects).await?) {
            numbers.insert(*subject, if_exists(found)?.unwrap_or_default());
        }
        let is_new = |version: &SchemaVersion| {
            let (live, deleted) = &numbers[version.subject.as_str()];
            !live.contains(&version.version) && !deleted.contains(&version.version)
        };
        // Look a new version up by its id, and any other by its number.
        let mut ids = Vec::new();
        let mut targets = Vec::new();
        for version in &versions {
            if is_new(version) {
                ids.push((version.id, split(&version.subject).0));
            } else {
                targets.push(version_path(&version.subject, Some(version.version)));
            }
        }
        let mut by_id = registry.with_ids(&ids).await?.into_iter();
        let mut by_number = registry.get_all::<SchemaVersion>(targets).await?.into_iter();
        let mut deletes = Vec::new();
        for version in versions {
            let is_deleted = numbers[version.subject.as_str()].1.contains(&version.version);
            let is_new = is_new(version);
            let holder = match is_new {
                true => if_exists(by_id.next().transpose())?.flatten(),
                false => by_number.next().transpose()?,
            };
            // A registry may also find the id in another context, which is no conflict.
            if let Some(holder) = holder.filter(|holder| split(&holder.subject).0 == split(&version.subject).0) {
                check_same(registry, version, &holder).await?;
            }
            let must_delete = version.is_deleted && !is_deleted;
            self.steps.extend(is_new.then_some(Step::Add(version)));
            deletes.extend(must_delete.then_some(Step::Delete(version)));
            if is_new || must_delete {
                self.final_modes.insert(&version.subject, None);
            }
        }
        self.steps.extend(deletes.into_iter().rev());
        Ok(())
    }

    async fn add_settings(&mut self, registry: &RegistryClient, file: &'a ExportedSchemas) -> Result<(), ToolError> {
        let of_file = |scope: &str| file.settings.get(scope).cloned().unwrap_or_default();
        let mut modes = Vec::new();
        let subjects = file.versions.iter().map(|version| &version.subject);
        let scopes = Vec::from_iter(subjects.chain(file.settings.keys()).map(String::as_str).collect_set());
        let currents = scopes.iter().copied().zip(registry.settings(&scopes).await?).collect_map();
        for (&scope, current) in &currents {
            let wanted = of_file(scope);
            let Settings { mut config, mut mode } = wanted.beyond(current);
            if scope == DEFAULT_CONTEXT && file.settings.contains_key(GLOBAL_CONTEXT) {
                // The default context inherits its settings from the global context, and may have the wanted values
                // only for that reason. If the import changes the global values, the default context would lose the
                // wanted ones. So in that case, set them explicitly on the default context.
                let changed = of_file(GLOBAL_CONTEXT).beyond(&currents[GLOBAL_CONTEXT]);
                config = config.or(changed.config.and(wanted.config));
                mode = mode.or(changed.mode.and(wanted.mode.clone()));
            }
            // If an earlier import was killed, its subjects are still in the mode IMPORT.
            let is_left_over = current.mode.as_deref() == Some(IMPORT);
            let is_subject = !split(scope).1.is_empty();
            if is_subject && (is_left_over || config.is_some() || self.final_modes.contains_key(scope)) {
                self.final_modes.insert(scope, wanted.mode.or(current.mode.clone().filter(|_| !is_left_over)));
            }
            self.steps.extend(config.map(|config| Step::Config(scope, config)));
            modes.extend(mode.map(|mode| Step::Mode(scope, mode)));
        }
        // Set the modes last, because READONLY would refuse all other steps.
        self.steps.extend(modes);
        Ok(())
    }
}

/// Checks that a `version` from the export does not conflict with `holder`, the registry's version that has the same
/// schema id or the same version number. The two must agree in both id and schema.
async fn check_same(
    registry: &RegistryClient,
    version: &SchemaVersion,
    holder: &SchemaVersion,
) -> Result<(), ToolError> {
    if holder.id == version.id {
        if holder.content() == version.content() {
            return Ok(());
        }
        // The texts differ, but registries print the same schema in different ways. Let the registry compare them.
        match registry.post::<SchemaVersion>(&(path(&holder.subject) + "?deleted=true"), &version.content()).await {
            Ok(found) if found.id == version.id => return Ok(()),
            Err(error) if error.is_transient() => return Err(error),
            _ => {}
        }
    }
    let [ours, theirs] = [version, holder].map(|version| format!("{} (id {})", version.name(), version.id));
    Err(ToolError::kafka(ErrorCode::DuplicateResource, format!("{ours} conflicts with the registry's {theirs}")))
}

/// Orders the versions so that each comes after those that it refers to.
fn in_order(versions: &[SchemaVersion]) -> Result<Vec<&SchemaVersion>, ToolError> {
    let mut pending = BTreeSet::new();
    for version in versions {
        if version.id < 1 || version.version < 1 || version.schema.trim().is_empty() {
            return Err(ToolError::Usage(format!(
                "{} needs a schema, and an id and a version from 1 on",
                version.name()
            )));
        }
        if !pending.insert(version.key()) {
            return Err(ToolError::Usage(format!("the file has {} twice", version.name())));
        }
    }
    let (mut left, mut ordered) = (Vec::from_iter(versions), Vec::new());
    while let Some(first) = left.first().copied() {
        let before = left.len();
        ordered.extend(left.extract_if(.., |version| {
            let is_ready = version.referred().all(|key| !pending.contains(&key));
            is_ready && pending.remove(&version.key())
        }));
        if left.len() == before {
            return Err(ToolError::Usage(format!("the references of {} lead into a circle", first.name())));
        }
    }
    Ok(ordered)
}
