//! Copies all that is not records, in rounds, on one broker.

use std::collections::BTreeMap;

use client::cluster::Cluster;
use host::clock::monotonic;
use host::task::sleep;
use host::troubles::Trouble;
use mirroring::{State, Tag};
use model::{TopicName, TopicPartition};

use crate::groups::{Ends, Pass};
use crate::source::Listing;
use crate::{Mirror, RETRY_PAUSE, Result};

/// Configs and ACLs are compared in one of so many rounds, unless there are problems.
const THOROUGH_EVERY: u64 = 6;
/// Unchanged offsets are committed again after this time, so that they do not expire.
const RENEW_MS: u64 = 600_000;
const MAX_PROBLEMS: usize = 100;

#[derive(Default)]
struct Steward {
    source: Option<Cluster>,
    here: Option<Cluster>,
    committed: BTreeMap<String, BTreeMap<TopicPartition, (i64, String)>>,
    problems: Vec<String>,
}

pub async fn run(mirror: Mirror) {
    let (mut steward, mut trouble, mut renewed_at, mut has_changed) = (Steward::default(), None, monotonic(), false);
    for round in 0.. {
        let published = mirror.all.metadata.published();
        let has_work = mirror.definition.state == State::Mirroring
            || Tag::all_of(&published.image, &mirror.name).iter().any(|(_, tag)| tag.state == State::Mirroring);
        if !has_work || !mirror.all.is_steward() {
            (steward, trouble) = Default::default();
            mirror.notes.problems.lock().clear();
            mirror.all.until_newer(&published).await;
            continue;
        }
        if has_changed || renewed_at.elapsed_ms() > RENEW_MS {
            (steward.committed, renewed_at) = (BTreeMap::new(), monotonic());
        }
        let is_thorough =
            !std::mem::take(&mut steward.problems).is_empty() || has_changed || round % THOROUGH_EVERY == 0;
        has_changed = steward.round(&mirror, is_thorough).await.unwrap_or_else(|error| {
            steward.problems.insert(0, error.to_string());
            false
        });
        steward.problems.truncate(MAX_PROBLEMS);
        match steward.problems.first() {
            Some(cause) => Trouble::Mirror.keep(&mut trouble, &mirror.name, cause),
            None => trouble = None,
        }
        mirror.notes.problems.lock().clone_from(&steward.problems);
        sleep(if has_changed { 5 * RETRY_PAUSE } else { mirror.refresh() }.min(mirror.refresh())).await;
    }
}

impl Steward {
    /// Returns true if topics have changed, and more may be left to change.
    async fn round(&mut self, mirror: &Mirror, is_thorough: bool) -> Result<bool> {
        let source = mirror.source(&mut self.source).await?;
        let listing = mirror.list(source, None).await?;
        let survey = mirror.survey(source, &listing, is_thorough).await?;
        let (problems, has_changed) = mirror.apply(source, survey).await?;
        self.problems.extend(problems.into_iter().map(|(topic, problem)| format!("topic {topic}: {problem}")));
        let here = match &mut self.here {
            Some(here) => here,
            slot => slot.insert(mirror.all.own_cluster().await?),
        };
        if is_thorough && let Err(error) = mirror.copy_acls(source, here).await {
            self.problems.push(format!("ACLs: {error}"));
        }
        let _copying = mirror.notes.copying_offsets.lock().await;
        let (began, ends) = (monotonic(), ends(mirror, &listing).await);
        let outcome =
            mirror.copy_offsets(Pass { source, here, ends: &ends, known: &mut self.committed, is_last: false }).await?;
        let published = mirror.all.metadata.published();
        let running = Tag::all_of(&published.image, &mirror.name).into_iter().filter(|(_, tag)| !tag.state.has_ended());
        if outcome.problems.is_empty() && running.map(|(topic, _)| topic.partitions.size()).sum::<usize>() == ends.len()
        {
            *mirror.notes.offsets_copied_at.lock() = Some(began);
        }
        self.problems.extend(outcome.problems);
        Ok(has_changed)
    }
}

/// Leaves out the partitions that are not known to fit the source: its offsets may mean other records.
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
