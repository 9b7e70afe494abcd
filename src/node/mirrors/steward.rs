//! The steward: the one broker that copies everything except records, that is, topics, configs, group offsets and ACLs.
//! It works in rounds.

use std::collections::{BTreeMap, BTreeSet};

use client::cluster::Cluster;
use host::clock::{Instant, monotonic};
use host::task::sleep;
use host::troubles::Trouble;
use mirroring::{Notice, State, Tag};
use model::{TopicName, TopicPartition};
use sorting::Collect as _;

use crate::groups::{Ends, Pass, Purpose};
use crate::source::Listing;
use crate::{Mirror, RETRY_PAUSE, Result};

/// Configs and ACLs are compared once in this many rounds. Such a round is called *thorough*. The round after a problem
/// or a change is thorough too.
const THOROUGH_EVERY: u64 = 6;
/// Unchanged offsets are committed again after this time, so that they do not expire.
const RENEW_MS: u64 = 600_000;
const MAX_PROBLEMS: usize = 100;

#[derive(Default)]
struct Steward {
    source: Option<Cluster>,
    here: Option<Cluster>,
    /// The topics that were created since the ACLs were last copied.
    new_topics: BTreeSet<String>,
    /// When the unchanged offsets were last committed again. This is kept for each partition, because the first passes
    /// leave out partitions that have not heard from the source yet.
    renewed_at: BTreeMap<TopicPartition, Instant>,
    problems: Vec<Notice>,
    offset_warnings: Vec<Notice>,
    /// This field and the next two hold the warnings of the last thorough round.
    acl_warnings: Vec<Notice>,
    config_warnings: Vec<Notice>,
    topic_warnings: Vec<Notice>,
}

pub async fn run(mirror: Mirror) {
    let mut steward = Steward::default();
    let mut trouble = None;
    let mut has_changed = false;
    for round in 0..u64::MAX {
        let published = mirror.all.metadata.published();
        let has_work = mirror.definition.state == State::Mirroring
            || Tag::all_of(&published.image, &mirror.name).iter().any(|(_, tag)| tag.state == State::Mirroring);
        if !has_work || !mirror.all.is_steward() {
            (steward, trouble) = Default::default();
            mirror.notes.problems.lock().clear();
            *mirror.notes.acl_problem.lock() = None;
            mirror.notes.warnings.lock().clear();
            mirror.all.until_newer(&published).await;
            continue;
        }
        let is_thorough =
            !std::mem::take(&mut steward.problems).is_empty() || has_changed || round % THOROUGH_EVERY == 0;
        has_changed = steward.round(&mirror, is_thorough).await.unwrap_or_else(|error| {
            steward.problems.insert(0, Notice::general(error.to_string()));
            false
        });
        steward.problems.truncate(MAX_PROBLEMS);
        match steward.problems.first() {
            Some(cause) => Trouble::Mirror.keep(&mut trouble, &mirror.name, &cause.text),
            None => trouble = None,
        }
        mirror.notes.problems.lock().clone_from(&steward.problems);
        let warnings = steward.acl_warnings.iter().chain(&steward.offset_warnings).chain(&steward.config_warnings);
        *mirror.notes.warnings.lock() = warnings.chain(&steward.topic_warnings).take(MAX_PROBLEMS).cloned().collect();
        sleep(if has_changed { 5 * RETRY_PAUSE } else { mirror.refresh() }.min(mirror.refresh())).await;
    }
}

impl Steward {
    /// Runs one round. Returns true if it changed topics, in which case more changes may be left.
    async fn round(&mut self, mirror: &Mirror, is_thorough: bool) -> Result<bool> {
        let source = mirror.source(&mut self.source).await?;
        let listing = mirror.list(source, None).await?;
        let survey = mirror.survey(source, &listing, is_thorough).await?;
        if is_thorough {
            self.topic_warnings.clone_from(&survey.warnings);
        }
        let new = survey.changes.iter().filter(|topic| mirror.all.metadata.topic_id(&topic.name).is_none());
        self.new_topics.extend(new.map(|topic| topic.name.clone()));
        let (problems, has_changed) = mirror.apply(source, survey).await?;
        self.problems.extend(problems);
        let here = match &mut self.here {
            Some(here) => here,
            slot => slot.insert(mirror.all.own_cluster().await?),
        };
        if is_thorough || !self.new_topics.is_empty() {
            match mirror.copy_acls(source, here, &listing, &self.new_topics, false).await {
                Ok(differences) => {
                    self.acl_warnings = differences.first_uncopied();
                    self.new_topics.clear();
                    *mirror.notes.acl_problem.lock() = None;
                }
                Err(error) => {
                    let problem = Notice::general(format!("ACLs: {error}"));
                    *mirror.notes.acl_problem.lock() = Some(problem.clone());
                    self.problems.push(problem);
                }
            }
        }
        let copying = mirror.notes.copying_offsets.lock().await;
        let began = monotonic();
        let ends = ends(mirror, &listing).await;
        self.renewed_at.retain(|_, at| at.elapsed_ms() <= RENEW_MS);
        let renewals = ends.keys().filter(|it| !self.renewed_at.contains_key(it)).cloned().collect_set();
        let pass = Pass { source, here, ends: &ends, renewals: &renewals, purpose: Purpose::Follow };
        let outcome = mirror.copy_groups(pass).await?;
        drop(copying);
        self.renewed_at.extend(renewals.into_iter().map(|partition| (partition, began)));
        let published = mirror.all.metadata.published();
        let running = Tag::all_of(&published.image, &mirror.name).into_iter().filter(|(_, tag)| !tag.state.has_ended());
        if outcome.problems.is_empty() && running.map(|(topic, _)| topic.partitions.size()).sum::<usize>() == ends.len()
        {
            *mirror.notes.offsets_copied_at.lock() = Some(began);
        }
        self.problems.extend(outcome.problems);
        self.offset_warnings = outcome.warnings;
        if is_thorough {
            self.config_warnings = mirror.copy_group_configs(source, here, &outcome.groups, false).await?.warnings;
        }
        Ok(has_changed)
    }
}

/// Returns the end offsets of the copies. Leaves out the partitions that are not known to match the source, because the
/// source's group offsets may refer to different records there.
async fn ends(mirror: &Mirror, listing: &Listing) -> Ends {
    let (status, published, mut ends) = (mirror.status().await, mirror.all.metadata.published(), Ends::new());
    for topic in status.topics {
        let name = TopicName::from(topic.name.as_str());
        if Tag::of(&published.image, &name)
            .is_some_and(|tag| tag.state == State::Mirroring && listing.original(&name, tag).is_ok())
        {
            ends.extend((0..).zip(topic.partitions).filter_map(|(index, status)| {
                let status = status.filter(|it| it.progress.source_end.is_some() && it.progress.problem.is_none())?;
                Some((TopicPartition::new(name.clone(), index), status.end))
            }));
        }
    }
    ends
}
