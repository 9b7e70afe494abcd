//! Promotion: the planned stop of a mirror. The stop begins only if the source gets no more writes, and this cluster
//! has all of the source's records and group offsets.

mod rehearsal;

use std::collections::BTreeSet;
use std::time::Duration;

use client::ClientError;
use client::cluster::Cluster;
use client::leaders::{self, EARLIEST, LATEST};
use host::clock::monotonic;
use mirroring::{Answer, Change, Definition, Notice, PartitionStatus, State, Tag, TopicStatus, Verdict};
use model::{ErrorCode, TopicName, TopicPartition};
use sorting::Collect as _;

use crate::groups::{Ends, Outcome, Pass, Purpose};
use crate::source::{Listing, sign_of_split};
use crate::topics::Survey;
use crate::{Mirror, Result, refused, status, write_pauses};

/// The time for which no record may arrive at the source.
const STILLNESS: Duration = Duration::from_secs(1);
const MAX_REASONS: usize = 20;

fn shortened(mut reasons: Vec<String>) -> Vec<String> {
    let more = reasons.split_off(reasons.len().min(MAX_REASONS)).len();
    reasons.extend((more > 0).then(|| format!("and {more} more")));
    reasons
}

fn texts(notices: impl IntoIterator<Item = Notice>) -> Vec<String> {
    notices.into_iter().map(|notice| notice.text).collect()
}

fn hopeless(what: impl std::fmt::Display, problem: &str) -> String {
    format!(
        "{what}: {problem}; take it as it is with `ottla mirror failover --topic`, or copy it anew with `ottla mirror refill --topic`"
    )
}

pub async fn source_offsets(
    source: &mut Cluster,
    partitions: &[TopicPartition],
    timestamp: i64,
    is_stable: bool,
) -> Result<Ends> {
    let found = leaders::list_offsets(source, &leaders::at(partitions, timestamp), is_stable).await?;
    leaders::tolerate(source, "offsets", found)
}

impl Mirror {
    /// Makes one attempt to promote. The mirror keeps running as before, unless the attempt gets to its last step.
    pub(crate) async fn promote(&self, names: Vec<String>, is_dry_run: bool) -> Result<Answer> {
        let topics = self.left_to_promote(&names)?;
        if topics.is_empty() && (!names.is_empty() || self.definition.state.has_ended()) {
            return Ok(if is_dry_run { Answer::Verdict(Verdict::default()) } else { Answer::Done(vec![]) });
        }
        let _copying = self.notes.copying_offsets.lock().await;
        let mut slot = None;
        let source = self.source(&mut slot).await?;
        let listing = self.list(source, None).await?;
        if let Some(split) = sign_of_split(source, listing.received_at).await? {
            return Ok(Answer::Waiting(vec![split]));
        }
        let mut survey = self.survey(source, &listing, true).await?;
        if !names.is_empty() {
            survey.keep_only(&names);
        }
        let topic_warnings = std::mem::take(&mut survey.warnings);
        let durability = self.plan_durability(&survey)?;
        // The obstacles that a dry run finds, and that stopping the applications would not remove.
        let mut lasting = Vec::new();
        let mut reasons = Vec::new();
        if is_dry_run {
            lasting = texts(self.topic_obstacles(survey).await?);
            lasting.extend(durability.obstacles.clone());
            lasting.extend(self.raise_durability(&durability, true).await?);
        } else {
            reasons = self.copy_topics(source, survey).await?;
            reasons.extend(durability.obstacles.clone());
        }
        let partitions = self.partitions_at_source(&listing, &topics)?;
        let ends = source_offsets(source, &partitions, LATEST, false).await?;
        let still_since = monotonic();
        let stable = source_offsets(source, &partitions, LATEST, true).await?;
        let mut copies = self.status().await.topics;
        copies.retain(|topic| topics.contains(&TopicName::from(topic.name.as_str())));
        reasons.extend(lags(&copies, &ends, &stable)?);
        // A dry run continues despite obstacles, so that it finds the warnings while the applications are still
        // running.
        if !reasons.is_empty() && !is_dry_run {
            return Ok(Answer::Waiting(shortened(reasons)));
        }

        let here = &mut self.all.own_cluster().await?;
        let mut warnings = texts(status::lacking_deletes(&copies).chain(status::skips(&copies)));
        warnings.extend(shortened(texts(topic_warnings)));
        warnings.extend(shortened(durability.warnings.clone()));
        warnings.extend(texts(write_pauses::warnings(here, &copies).await));
        let acls = self.copy_acls(source, here, &listing, &BTreeSet::new(), is_dry_run).await?;
        warnings.extend(texts(acls.uncopied()));
        warnings.extend(shortened(texts(acls.others)));
        // Read the source's start offsets after those of the copies. The copies follow the source, so in this order a
        // copy starts later only if it has deleted records that the source still has.
        let starts = source_offsets(source, &partitions, EARLIEST, false).await?;
        host::task::sleep_until(still_since.plus(STILLNESS)).await;

        let purpose = if is_dry_run { Purpose::Rehearse } else { Purpose::Promote };
        let pass = Pass { source, here, ends: &ends, renewals: &BTreeSet::new(), purpose };
        let outcome = self.copy_groups(pass).await?;
        warnings.extend(shortened(compare_starts(&copies, &starts, &outcome)?));
        warnings.extend(texts(outcome.warnings));
        let configs = self.copy_group_configs(source, here, &outcome.groups, is_dry_run).await?;
        warnings.extend(shortened(texts(configs.warnings)));
        warnings.extend(texts(self.dead_letter_warnings(&topics, &outcome.groups, &configs.dead_letter_topics)));
        warnings.extend(texts(self.schemas_warning(&topics)));
        warnings.extend(texts(self.schema_id_warning(&copies)));
        if is_dry_run {
            lasting.extend(texts(self.refused_writes(&outcome.uncommitted, acls.were_missing)));
            lasting.extend(texts(outcome.problems.clone()));
            lasting.extend(self.partition_obstacles(&copies));
        }
        reasons.extend(texts(outcome.problems));
        for (partition, end) in source_offsets(source, &partitions, LATEST, false).await? {
            if ends.get(&partition) != Some(&end) {
                reasons.push(format!("{partition}: producers still write to the source"));
            }
        }
        // A source leader may get no writes merely because it is cut off from its cluster, so look for signs of that.
        // If that leader has come back by now, the check of the leaders below notices the change.
        reasons.extend(sign_of_split(source, listing.received_at).await?);
        let last_listing = self.list(source, None).await?;
        let has_new_topics = names.is_empty() && self.survey(source, &last_listing, false).await?.has_news(&listing);
        if has_new_topics
            || self.left_to_promote(&names)? != topics
            || self.partitions_at_source(&last_listing, &topics)? != partitions
        {
            reasons.push("the source has new topics or partitions".to_owned());
        } else if topics.iter().any(|name| last_listing.leaders(name).ne(listing.leaders(name))) {
            reasons.push("the source has new leaders".to_owned());
        }
        if is_dry_run {
            let obstacles = rehearsal::obstacles(lasting, reasons);
            return Ok(Answer::Verdict(Verdict { obstacles, warnings }));
        }
        if reasons.is_empty() {
            reasons = self.raise_durability(&durability, false).await?;
        }
        if !reasons.is_empty() {
            return Ok(Answer::Waiting(shortened(reasons)));
        }
        self.all.change(Change::Move { mirror: self.name.clone(), topics: names, to: State::Stopping }).await?;
        *self.notes.offsets_copied_at.lock() = Some(monotonic());
        Ok(Answer::Done(warnings))
    }

    /// Makes the topics and their configs equal to the source's. Returns the reasons why the promotion must wait, if
    /// they were not equal yet.
    async fn copy_topics(&self, source: &mut Cluster, survey: Survey) -> Result<Vec<String>> {
        let (problems, has_changed) = self.apply(source, survey).await?;
        let mut reasons = texts(problems);
        if has_changed {
            reasons.push("topics or their configs are being copied".to_owned());
        }
        Ok(reasons)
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
        Ok(topics
            .into_iter()
            .filter(|(_, tag)| !tag.state.has_ended())
            .map(|(topic, _)| topic.name.clone())
            .collect_set())
    }

    fn partitions_at_source(&self, listing: &Listing, topics: &BTreeSet<TopicName>) -> Result<Vec<TopicPartition>> {
        let (published, mut partitions) = (self.all.metadata.published(), Vec::new());
        for name in topics {
            let Some((here, tag)) = published.image.topic(name).zip(Tag::of(&published.image, name)) else { continue };
            let original =
                listing.original(name, tag).map_err(|it| ClientError::Invalid(hopeless(name, &it.text())))?;
            let count = original.partitions.len().max(here.partitions.size());
            partitions.extend((0..count as i32).map(|index| TopicPartition::new(name.clone(), index)));
        }
        Ok(partitions)
    }
}

fn copy_of<'a>(copies: &'a [TopicStatus], partition: &TopicPartition) -> Option<&'a PartitionStatus> {
    let at = copies.binary_search_by(|topic| topic.name.as_str().cmp(&partition.topic)).ok()?;
    copies[at].partitions.get(partition.partition.0 as usize)?.as_ref()
}

/// Returns a reason for each copy that is not complete. Fails if such a copy can never be completed.
fn lags(copies: &[TopicStatus], ends: &Ends, stable: &Ends) -> Result<Vec<String>> {
    let mut reasons = Vec::new();
    for (partition, end) in ends {
        let Some(copy) = copy_of(copies, partition) else {
            reasons.push(format!("{partition}: it has no leader here"));
            continue;
        };
        match copy.lack(*end, stable.get(partition) >= Some(end)) {
            Some(problem) if copy.progress.has_failed => {
                return Err(ClientError::Invalid(hopeless(partition, &problem)));
            }
            lack => reasons.extend(lack.map(|reason| format!("{partition}: {reason}"))),
        }
    }
    Ok(reasons)
}

/// Returns a warning for each copy that starts at a higher offset than its source. Fails if a group has not yet read
/// the records that such a copy lacks.
fn compare_starts(copies: &[TopicStatus], starts: &Ends, groups: &Outcome) -> Result<Vec<String>> {
    let mut warnings = Vec::new();
    for (partition, start) in starts {
        let Some(copy) = copy_of(copies, partition).filter(|copy| copy.start > *start) else { continue };
        let lack = format!("the source still has the offsets {start} to {}, which were deleted here", copy.start - 1);
        if let Some((offset, group)) = groups.slowest.get(partition)
            && *offset < copy.start
        {
            let problem = format!("{lack}, and the group {group} has not read them all");
            return Err(ClientError::kafka(ErrorCode::OffsetOutOfRange, hopeless(partition, &problem)));
        }
        warnings.push(format!("{partition}: {lack}"));
    }
    Ok(warnings)
}
