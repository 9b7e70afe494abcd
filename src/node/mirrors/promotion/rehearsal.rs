//! The obstacles that a promotion meets only when it changes something, and that a dry run must therefore find in
//! another way. Operators stop their applications on the word of a dry run.

use std::collections::BTreeSet;

use config::{Scope, Settings, TopicConfig, valid_overrides};
use metadata::{ConfigResource, Image};
use mirroring::{Change, Notice, Subject, TopicCopy, TopicStatus};
use model::{ErrorCode, TopicPartition};
use sorting::Collect as _;

use super::{copy_of, shortened};
use crate::topics::Survey;
use crate::{Mirror, Result, acls};

/// The number of topics in one request to the controller.
const CHUNK: usize = 200;

/// Returns the obstacles of a dry run. While the applications run, each partition may have one of the `others`. The
/// `lasting` obstacles must not be lost among those, so they come first, and none of them is left out.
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
        match self.all.change(Change::TryCopy { mirror: self.name.clone(), topics: topics.to_vec() }).await {
            Ok(failures) => Ok(failures.iter().map(|(topic, problem)| Notice::topic(topic, problem)).collect()),
            // A controller of an earlier release cannot tell, so any of the changes may be refused.
            Err(error) if error.is(ErrorCode::UnsupportedVersion) => {
                let text = "its configs or partitions are not yet those of the source";
                Ok(topics.iter().map(|topic| Notice::topic(&topic.name, text)).collect())
            }
            Err(error) => Err(error),
        }
    }

    /// Returns the steward's last failures to write what a promotion would have to write too: the offsets of the
    /// `uncommitted` groups, and ACLs. A promotion runs on the steward, so this broker knows those failures.
    pub(super) fn refused_writes(&self, uncommitted: &BTreeSet<String>, lacks_acls: bool) -> Vec<Notice> {
        let mut problems = self.notes.problems.lock().clone();
        problems.retain(|problem| match &problem.subject {
            Subject::Group(id) => uncommitted.contains(id),
            Subject::Mirror => lacks_acls && problem.text.starts_with(acls::PROBLEM),
            Subject::Topic(_) => false,
        });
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
