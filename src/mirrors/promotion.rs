//! The planned stop. It begins only if the source stands still, and the copy has all its records and offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client::ClientError;
use client::cluster::Cluster;
use client::leaders::{self, LATEST};
use host::clock::monotonic;
use mirroring::{Answer, Change, Definition, State, Tag};
use model::{TopicName, TopicPartition};

use crate::groups::{Ends, Pass};
use crate::source::{Listing, doubt};
use crate::{Mirror, Result, refused};

/// The time for which no record may arrive at the source.
const STILLNESS: Duration = Duration::from_secs(1);
const MAX_REASONS: usize = 20;

fn shortened(mut reasons: Vec<String>) -> Vec<String> {
    let more = reasons.split_off(reasons.len().min(MAX_REASONS)).len();
    reasons.extend((more > 0).then(|| format!("and {more} more")));
    reasons
}

fn hopeless(topic: &str, problem: &str) -> ClientError {
    ClientError::Invalid(format!(
        "{topic}: {problem}; take it as it is with `ottla mirror failover --topic`, or delete it here to have it copied anew"
    ))
}

async fn source_ends(source: &mut Cluster, partitions: &[TopicPartition], is_stable: bool) -> Result<Ends> {
    let found = leaders::list_offsets(source, &leaders::at(partitions, LATEST), is_stable).await?;
    leaders::tolerate(source, "end offsets", found)
}

impl Mirror {
    /// Makes one attempt. Until its last step, the mirror goes on as before.
    pub(crate) async fn promote(&self, names: Vec<String>) -> Result<Answer> {
        let topics = self.left_to_promote(&names)?;
        if topics.is_empty() && (!names.is_empty() || self.definition.state.has_ended()) {
            return Ok(Answer::Done(vec![]));
        }
        let (mut slot, _copying) = (None, self.notes.copying_offsets.lock().await);
        let source = self.source(&mut slot).await?;
        let listing = self.list(source, None).await?;
        if let Some(doubt) = doubt(source, listing.received_at).await? {
            return Ok(Answer::Waiting(vec![doubt]));
        }
        let mut survey = self.survey(source, &listing, true).await?;
        survey.topics.retain(|it| names.is_empty() || names.contains(&it.name));
        survey.changes.retain(|it| names.is_empty() || names.contains(&it.name));
        let (problems, has_changed) = self.apply(source, survey).await?;
        let mut reasons =
            Vec::from_iter(problems.into_iter().map(|(topic, problem)| format!("topic {topic}: {problem}")));
        reasons.extend(has_changed.then(|| "topics or their configs are being copied".to_owned()));
        let partitions = self.partitions_at_source(&listing, &topics)?;
        let (ends, still_since) = (source_ends(source, &partitions, false).await?, monotonic());
        reasons.extend(self.lags(&ends, &source_ends(source, &partitions, true).await?).await?);
        if !reasons.is_empty() {
            return Ok(Answer::Waiting(shortened(reasons)));
        }

        host::task::sleep_until(still_since.plus(STILLNESS)).await;
        let mut warnings = Vec::from_iter(crate::status::doubts(&self.status().await.topics));
        let here = &mut self.all.own_cluster().await?;
        warnings.extend(shortened(Vec::from_iter(self.copy_acls(source, here).await?)));
        let outcome =
            self.copy_offsets(Pass { source, here, ends: &ends, known: &mut BTreeMap::new(), is_last: true }).await?;
        let (mut reasons, last) = (outcome.problems, source_ends(source, &partitions, false).await?);
        reasons.extend(
            last.iter()
                .filter(|(it, end)| ends.get(it) != Some(end))
                .map(|(it, _)| format!("{it}: producers still write to the source")),
        );
        // A leader that is cut off from its cluster stands still too. If it is back by now, the leaders have changed.
        reasons.extend(doubt(source, listing.received_at).await?);
        let (first_listing, listing) = (listing, self.list(source, None).await?);
        let has_new_topics = names.is_empty() && !self.survey(source, &listing, false).await?.changes.is_empty();
        if has_new_topics
            || self.left_to_promote(&names)? != topics
            || self.partitions_at_source(&listing, &topics)? != partitions
        {
            reasons.push("the source has new topics or partitions".to_owned());
        } else if topics.iter().any(|name| listing.leaders(name).ne(first_listing.leaders(name))) {
            reasons.push("the source has new leaders".to_owned());
        }
        if !reasons.is_empty() {
            return Ok(Answer::Waiting(shortened(reasons)));
        }
        self.all.change(Change::Move { mirror: self.name.clone(), topics: names, to: State::Stopping }).await?;
        *self.notes.offsets_copied_at.lock() = Some(monotonic());
        warnings.extend(outcome.warnings);
        Ok(Answer::Done(warnings))
    }

    fn left_to_promote(&self, names: &[String]) -> Result<BTreeSet<TopicName>> {
        let published = self.all.metadata.published();
        let topics = Definition::topics(&published.image, &self.name, names).map_err(refused)?;
        let paused = topics.iter().find(|(_, tag)| tag.state == State::Paused).map(|(topic, _)| topic.name.as_str());
        if let Some(paused) =
            (names.is_empty() && self.definition.state == State::Paused).then_some(&*self.name).or(paused)
        {
            return Err(ClientError::Invalid(format!("{paused} is paused: run `ottla mirror resume` first")));
        }
        Ok(topics.into_iter().filter(|(_, tag)| !tag.state.has_ended()).map(|(topic, _)| topic.name.clone()).collect())
    }

    fn partitions_at_source(&self, listing: &Listing, topics: &BTreeSet<TopicName>) -> Result<Vec<TopicPartition>> {
        let (published, mut partitions) = (self.all.metadata.published(), Vec::new());
        for name in topics {
            let Some((here, tag)) = published.image.topic(name).zip(Tag::of(&published.image, name)) else { continue };
            let original = listing.original(name, tag).map_err(|obstacle| hopeless(name, obstacle.text()))?;
            let count = original.partitions.len().max(here.partitions.size());
            partitions.extend((0..count as i32).map(|index| TopicPartition::new(name.clone(), index)));
        }
        Ok(partitions)
    }

    /// Says which copies are not complete.
    async fn lags(&self, ends: &Ends, stable: &Ends) -> Result<Vec<String>> {
        let (topics, mut reasons) = (self.status().await.topics, Vec::new());
        for (partition, end) in ends {
            let at = topics.binary_search_by(|topic| topic.name.as_str().cmp(&partition.topic)).ok();
            let Some(Some(copy)) = at.and_then(|at| topics[at].partitions.get(partition.partition.0 as usize)) else {
                reasons.push(format!("{partition}: it has no leader here"));
                continue;
            };
            match copy.lack(*end, stable.get(partition) >= Some(end)) {
                Some(problem) if copy.progress.has_failed => return Err(hopeless(&partition.to_string(), &problem)),
                lack => reasons.extend(lack.map(|reason| format!("{partition}: {reason}"))),
            }
        }
        Ok(reasons)
    }
}
