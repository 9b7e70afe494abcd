//! Registers the schemas of a plan in the target's registry.

use std::collections::BTreeSet;

use model::ErrorCode;
use serde::Serialize;
use serde_json::{Map, Value};

use super::plan::{Place, Plan, Step, cannot_keep_id, has_guid};
use crate::frame::error::ToolError;
use crate::queries::schema::client::RegistryClient;
use crate::queries::schema::version::path;

/// A schema that was registered in the target's registry.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AddedSchema {
    /// The subject in the target's registry.
    pub subject: String,
    /// The schema's id in the source's registry.
    pub source_id: i32,
    /// Its id in the target's registry; null in a dry run.
    pub id: Option<i32>,
}

impl Step {
    fn added(&self, id: Option<i32>) -> AddedSchema {
        AddedSchema { subject: self.subject.clone(), source_id: self.version.id, id }
    }
}

impl Plan {
    /// Returns what [`Plan::apply`] would register.
    pub fn preview(&self) -> Vec<AddedSchema> {
        self.steps.iter().map(|step| step.added(None)).collect()
    }

    /// Registers the schemas, and lists each in `added`.
    pub async fn apply(&mut self, registry: &RegistryClient, added: &mut Vec<AddedSchema>) -> Result<(), ToolError> {
        let steps = std::mem::take(&mut self.steps);
        for step in &steps {
            let place = self.add(registry, step).await.map_err(|error| error.context(step.version.name()))?;
            added.push(step.added(Some(place.id)));
            if step.is_for_keys && place.id != step.version.id {
                return Err(cannot_keep_id(&step.version, &format!("the target gave it the id {}", place.id)));
            }
            self.places.insert(step.version.key(), place);
        }
        // A version that is soft-deleted in the source came along only for its records. It must not stay the latest.
        // But a live version with the same schema has become the same version in the target, which must stay.
        let in_target = |step: &Step| (step.subject.clone(), self.places[&step.version.key()].version);
        let mut settled = BTreeSet::from_iter(steps.iter().filter(|step| !step.version.is_deleted).map(in_target));
        // A registry also refuses to delete a version that another one refers to.
        let referred = BTreeSet::from_iter(steps.iter().flat_map(|step| step.version.referred()));
        for step in &steps {
            let (subject, number) = in_target(step);
            if !referred.contains(&step.version.key()) && settled.insert((subject.clone(), number)) {
                registry.delete(&format!("{}/versions/{number}", path(&subject))).await?;
            }
        }
        for subject in BTreeSet::from_iter(steps.iter().map(|step| &step.subject)) {
            if let Some(Some(level)) = self.new_subjects.get(subject)
                && registry.level(subject).await?.as_ref() != Some(level)
            {
                set_level(registry, subject, level).await?;
            }
        }
        for guid in &self.missing_guids {
            if !has_guid(registry, guid).await? {
                let message =
                    format!("records name the schema {guid} in a header, but no schema has that guid in the target");
                return Err(ToolError::kafka(ErrorCode::ResourceNotFound, message));
            }
        }
        Ok(())
    }

    async fn add(&self, registry: &RegistryClient, step: &Step) -> Result<Place, ToolError> {
        let Step { version, subject, .. } = step;
        let unplaced = || ToolError::Usage("a schema that it refers to is missing".to_owned());
        let mut content = self.content(version).ok_or_else(unplaced)?;
        let target = path(subject) + "/versions";
        let answer = if step.is_import {
            content["id"] = version.id.into();
            let mode = registry.settings(&[subject]).await?.remove(0).mode;
            registry.set_mode(subject, Some("IMPORT")).await?;
            let answer = registry.post::<Value>(&(target + "?verbatim=true"), &content).await;
            registry.set_mode(subject, mode.as_deref()).await?;
            answer?
        } else {
            match registry.post::<Value>(&target, &content).await {
                // The source's history may have a change that the target's default level forbids.
                Err(error) if error.is(ErrorCode::InvalidRequest) && self.new_subjects.contains_key(subject) => {
                    let Some(level) = registry.level(subject).await? else { return Err(error) };
                    set_level(registry, subject, "NONE").await?;
                    let answer = registry.post::<Value>(&target, &content).await;
                    set_level(registry, subject, &level).await?;
                    answer?
                }
                answer => answer?,
            }
        };
        let number = |field: &str| answer[field].as_i64().and_then(|number| i32::try_from(number).ok());
        if let (Some(id), Some(version)) = (number("id"), number("version")) {
            return Ok(Place { id, version });
        }
        // Older registries answer only with the id.
        let place = self.look_up(registry, version, subject, false).await?;
        place.ok_or_else(|| ToolError::Connection("the registry does not find it after registering it".to_owned()))
    }
}

async fn set_level(registry: &RegistryClient, subject: &str, level: &str) -> Result<(), ToolError> {
    let config = Map::from_iter([("compatibility".to_owned(), level.into())]);
    registry.set_config(subject, config).await.map_err(|error| error.context(format!("the level of {subject}")))
}
