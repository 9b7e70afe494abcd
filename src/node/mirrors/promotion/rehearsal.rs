//! Predicts, for a dry run, which of a promotion's changes would be refused. A real promotion finds that out by making
//! the changes, which a dry run must not do. The prediction matters because operators stop their applications once a
//! dry run looks good.

use std::collections::BTreeSet;

use config::{Scope, Settings, TopicConfig, valid_overrides};
use metadata::{ConfigResource, Image};
use mirroring::{Change, Notice, Subject, TopicCopy, TopicStatus};
use model::TopicPartition;
use sorting::Collect as _;

use super::{copy_of, shortened};
use crate::topics::Survey;
use crate::{Mirror, Result};

/// The number of topics in one request to the controller.
const CHUNK: usize = 200;

/// Merges the obstacles that a dry run has found. `others` can be long, because each partition may have an entry while
/// the applications still run. So only that list is shortened. The `lasting` obstacles come first, and all of them are
/// kept.
pub fn obstacles(lasting: Vec<String>, others: Vec<String>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    let mut all = lasting;
    all.retain(|obstacle| seen.insert(obstacle.clone()));
    let others = others.collect_set();
    all.extend(shortened(others.difference(&seen).cloned().collect()));
    all
}

impl Mirror {
    /// Returns the reasons why the topics cannot be made equal to the source's. A change that the controller would
    /// accept is no obstacle, because the promotion makes it at once.
    pub(super) async fn topic_obstacles(&self, survey: Survey) -> Result<Vec<Notice>> {
        let mut obstacles = Vec::new();
        for topic in survey.topics {
            obstacles.extend(topic.problem.map(|problem| Notice::topic(&topic.name, problem)));
        }
        if !self.definition.settings.skips_deleted {
            for (name, _) in &survey.second_hand {
                obstacles.push(Notice::topic(name, "it is the copy of a copy, and must be compared with the source"));
            }
        }
        for chunk in survey.changes.chunks(CHUNK) {
            obstacles.extend(self.refusals(chunk).await?);
        }
        Ok(obstacles)
    }

    /// Asks the controller which of these changes it would refuse.
    async fn refusals(&self, topics: &[TopicCopy]) -> Result<Vec<Notice>> {
        let failures = self.all.change(Change::TryCopy { mirror: self.name.clone(), topics: topics.to_vec() }).await?;
        Ok(failures.iter().map(|(topic, problem)| Notice::topic(topic, problem)).collect())
    }

    /// Returns the mirror's latest failures to copy ACLs and the offsets of the `uncommitted` groups, which a promotion
    /// would have to write too. This broker knows those failures, because a promotion runs on the broker that copies
    /// offsets and ACLs (the steward).
    pub(super) fn refused_writes(&self, uncommitted: &BTreeSet<String>, lacks_acls: bool) -> Vec<Notice> {
        let mut problems = self.notes.problems.lock().clone();
        problems.retain(|problem| matches!(&problem.subject, Subject::Group(id) if uncommitted.contains(id)));
        let acl_problem = self.notes.acl_problem.lock().clone();
        if lacks_acls && let Some(problem) = acl_problem {
            problems.insert(0, problem);
        }
        problems
    }

    /// Returns what would hold up each partition even if its source were still.
    pub(super) fn partition_obstacles(&self, copies: &[TopicStatus]) -> Vec<String> {
        let published = self.all.metadata.published();
        let mut obstacles = Vec::new();
        for topic in copies.iter().filter_map(|copy| published.image.topic(&copy.name)) {
            let min_isr = self.min_isr(&published.image, &topic.name);
            for (index, replicas) in &topic.partitions {
                let partition = TopicPartition::new(topic.name.clone(), index.0);
                let Some(copy) = copy_of(copies, &partition) else {
                    obstacles.push(format!("{partition}: it has no leader here"));
                    continue;
                };
                obstacles.extend(copy.lack(copy.end, true).map(|reason| format!("{partition}: {reason}")));
                // The stop record is committed only with enough in-sync replicas.
                if replicas.isr.len() < min_isr.min(replicas.replicas.len()) {
                    obstacles.push(format!("{partition}: it has fewer in-sync replicas here than min.insync.replicas"));
                }
            }
        }
        obstacles
    }

    fn min_isr(&self, image: &Image, topic: &str) -> usize {
        let own = image.config(&ConfigResource::topic(topic)).into_iter().flatten();
        let own: Settings = own.map(|(key, value)| (key.clone(), value.clone())).collect_map();
        let effective = TopicConfig::new(&self.all.metadata.config(), &valid_overrides(Scope::Topic, &own));
        effective.map_or(1, |config| config.min_insync_replicas.max(1) as usize)
    }
}
