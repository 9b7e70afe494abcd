//! `ottla apply --state`: applies the edits of a file, and leaves alone what was changed by other means.
//!
//! The state has what the file said at the last run. For a value that differs between the file and the cluster:
//!
//! | the state has | so | result |
//! |---|---|---|
//! | the file's value | only the cluster has changed | it stays, with a warning |
//! | the cluster's value | only the file has changed | the file wins |
//! | neither | both have changed | the file wins with one broker or a [`shared`] state that agrees with this one. Otherwise another node may have applied this edit long ago: see the next row |
//! | nothing, as on a new disk | either may be newer | the file wins, unless that deletes records, or weakens what somebody has set: a retention, a minimum ISR, a rule |
//!
//! A missing topic is always created, and one that was created again gets the file's configs. What cannot be done, such as removing partitions, gets a warning.

mod shared;
pub mod store;

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::Path;

use client::cluster::Cluster;
use client::leaders;
use serde::{Deserialize, Serialize};
use sorting::Collect as _;

use super::current::{self, OwnConfigs};
use super::file::File;
use super::{keys, rules};
use crate::configs::{self, Configs, Resource, ResourceType};
use crate::consequences::{Forecast, Removal};
use crate::error::ToolError;
use crate::report::note;
use crate::{acl, quota, rule};

/// The key for the text of a rule.
const RULE: &str = "rule";
const CHANGED_SINCE: &str =
    "the file had the same at the last run: update the file, or run `ottla apply` without --state";
const MAY_WEAKEN: &str = "the file may be out of date: check it with `ottla apply --dry-run`";
const MAY_DELETE: &str = "the file may be out of date, and could delete records: check it with `ottla apply --dry-run`";

/// What a file said when it was applied to a cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct State {
    cluster_id: String,
    /// The values of each entry, by the name that the output has for it.
    entries: BTreeMap<String, Configs>,
    /// The ids of the file's topics, by the names of their entries.
    #[serde(default)]
    topic_ids: BTreeMap<String, String>,
    /// With a [`shared`] state: the entries and keys whose edits no other node can have applied.
    #[serde(skip)]
    new_edits: Option<BTreeSet<(String, String)>>,
    /// True if it comes from the cluster alone. The node's file may then be of any age.
    #[serde(skip)]
    is_of_new_node: bool,
}

impl State {
    pub fn of(file: &File, cluster_id: String) -> Self {
        let mut entries = BTreeMap::new();
        for (resource, declared) in &file.resources {
            let values = declared.configs.iter().map(|(key, (_, value))| (key.clone(), value.clone()));
            entries.insert(resource.to_string(), values.collect_map());
        }
        for (entity, (_, limits)) in &file.quotas {
            let values = limits.iter().map(|(key, limit)| (key.clone(), limit.to_string()));
            entries.insert(quota_name(entity), values.collect_map());
        }
        entries.extend(file.acls.keys().map(|acl| (acl_name(acl), Configs::new())));
        for (name, (_, rule)) in &file.rules {
            entries.insert(format!("rule {name}"), [(RULE.to_owned(), rule.to_string())].collect_map());
        }
        Self { cluster_id, entries, ..Self::default() }
    }

    /// Notes the ids that the file's topics have now.
    pub async fn read_topic_ids(&mut self, cluster: &mut Cluster) -> Result<(), ToolError> {
        for topic in leaders::topics(cluster, &[]).await? {
            let entry = Resource::topic(leaders::name(&topic).as_ref()).to_string();
            if self.entries.contains_key(&entry) {
                self.topic_ids.insert(entry, topic.topic_id.to_string());
            }
        }
        Ok(())
    }

    /// Forgets the topics that have been deleted and created again: the file has never been applied to those.
    pub fn forget_recreated(&mut self, present: &Self) {
        for (entry, id) in &self.topic_ids {
            if present.topic_ids.get(entry).is_some_and(|present| present != id) {
                self.entries.remove(entry);
            }
        }
    }

    /// Returns the state of the last run against the same cluster, if any.
    pub fn previous(&self, path: &Path) -> Option<Self> {
        let parsed = match host::fs::read(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return None,
            Err(error) => Err(error.to_string()),
            Ok(bytes) => serde_json::from_slice::<Self>(&bytes).map_err(|error| error.to_string()),
        };
        match parsed {
            Ok(previous) if previous.cluster_id == self.cluster_id => Some(previous),
            Ok(_) => None,
            Err(reason) => {
                note(format!("warning: {} is ignored, as it cannot be read: {reason}", path.display()));
                None
            }
        }
    }

    /// A failure is only a warning: a node must start on a full disk.
    pub fn write(&self, path: &Path) {
        if let Err(error) = host::fs::write_atomically(path, &serde_json::to_vec_pretty(self).unwrap_or_default()) {
            note(format!(
                "warning: {} cannot be written, so the next run repeats these edits: {error}",
                path.display()
            ));
        }
    }

    /// Returns true if the file's value is sure to be newer than the cluster's.
    fn is_newer(&self, entry: &str, key: &str, is_untouched: bool, is_only_broker: bool) -> bool {
        let is_new = match &self.new_edits {
            Some(edits) => edits.contains(&(entry.to_owned(), key.to_owned())),
            None => is_untouched,
        };
        !self.is_of_new_node && (is_new || is_only_broker)
    }

    fn value(&self, entry: &str, key: &str) -> Option<&str> {
        self.entries.get(entry)?.get(key).map(String::as_str)
    }
}

fn quota_name(entity: &quota::Entity) -> String {
    format!("quotas of {}", quota::describe(entity))
}

fn acl_name(acl: &model::acl::Acl) -> String {
    format!("acl {}", acl::describe(acl))
}

/// Takes out of the file what is not to be applied, and returns a warning for each such difference.
pub async fn keep_only_edits(
    cluster: &mut Cluster,
    file: &mut File,
    previous: Option<&State>,
) -> Result<Vec<String>, ToolError> {
    let mut kept = resources(cluster, file, previous).await?;
    if let Some(previous) = previous {
        kept.extend(quotas(cluster, file, previous).await?);
        kept.extend(acls(cluster, file, previous).await?);
    }
    kept.extend(rules(cluster, file, previous).await?);
    Ok(kept)
}

fn stays(entry: impl std::fmt::Display, key: &str, present: Option<&str>, wanted: &str) -> String {
    let present = present.map_or("unset".to_owned(), |value| configs::text(Some(value)));
    format!("{entry}: {key} stays {present}, although the file has {wanted}")
}

async fn resources(cluster: &mut Cluster, file: &mut File, previous: Option<&State>) -> Result<Vec<String>, ToolError> {
    let topics = current::topics(cluster).await?;
    let mut kept = Vec::new();
    let mut configured = Vec::new();
    for (resource, declared) in &mut file.resources {
        if resource.kind == ResourceType::Topic {
            let Some(topic) = topics.get(&resource.name) else { continue };
            if let Some(wanted) = declared.partitions.take_if(|wanted| (*wanted as usize) < topic.partitions) {
                kept.push(stays(resource, "partitions", Some(&topic.partitions.to_string()), &wanted.to_string()));
            }
            let factors = &topic.replication_factors;
            if let Some(wanted) = declared.replication_factor.take_if(|wanted| !factors.contains(&(*wanted as usize))) {
                let present = factors.first().map(ToString::to_string);
                kept.push(stays(resource, "replication_factor", present.as_deref(), &wanted.to_string()));
            }
        }
        if !declared.configs.is_empty() {
            configured.push(resource.clone());
        }
    }
    for (resource, own) in current::configs(cluster, configured).await? {
        let Some(declared) = file.resources.get_mut(&resource) else { continue };
        let wanted = declared.configs.iter().map(|(key, (_, value))| (key.clone(), value.clone())).collect_map();
        for (key, reason) in held_back(cluster, &resource, &wanted, &own, previous).await? {
            let present = own.get(&key).and_then(Option::as_deref);
            kept.push(format!("{}; {reason}", stays(&resource, &key, present, &wanted[&key])));
            declared.configs.remove(&key);
        }
    }
    Ok(kept)
}

/// Returns the keys that keep their value, each with the reason.
async fn held_back(
    cluster: &mut Cluster,
    resource: &Resource,
    wanted: &Configs,
    own: &OwnConfigs,
    previous: Option<&State>,
) -> Result<Vec<(String, &'static str)>, ToolError> {
    let mut held = Vec::new();
    let mut edits = Vec::new();
    let mut doubtful = Vec::new();
    for (key, value) in wanted {
        let is_same = |a: &str, b: &str| keys::is_same(resource, key, a, b);
        let present = own.get(key).and_then(Option::as_deref);
        if present.is_some_and(|present| is_same(present, value)) {
            continue;
        }
        let last = previous.and_then(|previous| previous.value(&resource.to_string(), key));
        if last.is_some_and(|last| is_same(last, value)) {
            held.push((key.clone(), CHANGED_SINCE));
            continue;
        }
        edits.push((key.clone(), Some(value.clone())));
        let is_untouched = match (present, last) {
            (Some(present), Some(last)) => is_same(present, last),
            (present, last) => present == last,
        };
        let is_alone = cluster.broker_ids().await?.len() == 1;
        let is_sure = previous.is_some_and(|it| it.is_newer(&resource.to_string(), key, is_untouched, is_alone));
        if !is_sure && keys::decides_retention(key) {
            doubtful.push(key.clone());
        }
        let number = |text: &str| text.trim().parse::<i64>().ok();
        if !is_sure && key == "min.insync.replicas" && present.and_then(number) > number(value) {
            held.push((key.clone(), MAY_WEAKEN));
        }
    }
    if doubtful.is_empty() {
        return Ok(held);
    }
    let forecast = Forecast::of_configs(cluster, &vec![(resource.clone(), edits)]).await;
    let shortened = forecast.removals();
    let loses_records = forecast.warning().is_some() || shortened.iter().any(Removal::may_lose_records);
    let was_set = doubtful.iter().any(|key| own.contains_key(key));
    if loses_records || (was_set && !shortened.is_empty()) {
        // A part of a new retention may delete what the whole keeps, so none of it is applied.
        for (key, value) in wanted.iter().filter(|(key, _)| keys::decides_retention(key)) {
            let is_set =
                own.get(key).and_then(Option::as_deref).is_some_and(|it| keys::is_same(resource, key, it, value));
            if !is_set && held.iter().all(|(held, _)| held != key) {
                held.push((key.clone(), MAY_DELETE));
            }
        }
    }
    Ok(held)
}

async fn quotas(cluster: &mut Cluster, file: &mut File, previous: &State) -> Result<Vec<String>, ToolError> {
    let mut kept = Vec::new();
    if file.quotas.is_empty() {
        return Ok(kept);
    }
    let all = quota::all(cluster).await.map_err(|error| error.context("the quotas"))?;
    for (entity, (_, limits)) in &mut file.quotas {
        let name = quota_name(entity);
        limits.retain(|key, wanted| {
            let present = all.get(entity).and_then(|limits| limits.get(key)).map(f64::to_string);
            let wanted = wanted.to_string();
            let is_edited = previous.value(&name, key) != Some(&wanted);
            if !is_edited && present.as_ref() != Some(&wanted) {
                kept.push(format!("{}; {CHANGED_SINCE}", stays(&name, key, present.as_deref(), &wanted)));
            }
            is_edited
        });
    }
    Ok(kept)
}

async fn acls(cluster: &mut Cluster, file: &mut File, previous: &State) -> Result<Vec<String>, ToolError> {
    let mut kept = Vec::new();
    if file.acls.is_empty() {
        return Ok(kept);
    }
    let present = acl::all(cluster).await.map_err(|error| error.context("the ACLs"))?;
    file.acls.retain(|acl, _| {
        let is_new = !previous.entries.contains_key(&acl_name(acl));
        if !is_new && present.binary_search(acl).is_err() {
            kept.push(format!("{} stays removed, although the file has it; {CHANGED_SINCE}", acl_name(acl)));
        }
        is_new
    });
    Ok(kept)
}

async fn rules(cluster: &mut Cluster, file: &mut File, previous: Option<&State>) -> Result<Vec<String>, ToolError> {
    let mut kept = Vec::new();
    if file.rules.is_empty() {
        return Ok(kept);
    }
    let present = rule::stored(cluster).await.map_err(|error| error.context("the rules"))?;
    let is_alone = cluster.broker_ids().await?.len() == 1;
    file.rules.retain(|name, (_, rule)| {
        let stored = present.get(name);
        if rules::is_same(stored, rule) {
            return false;
        }
        let last = previous.and_then(|previous| previous.value(&format!("rule {name}"), RULE));
        let is_untouched = stored.is_none_or(|stored| Some(stored.as_str()) == last);
        let reason = if last == Some(&rule.to_string()) {
            CHANGED_SINCE
        } else if is_untouched || previous.is_some_and(|it| it.is_newer(&format!("rule {name}"), RULE, false, is_alone))
        {
            return true;
        } else {
            MAY_WEAKEN
        };
        kept.push(format!("rule {name} stays as it is, although the file differs; {reason}"));
        false
    });
    Ok(kept)
}
