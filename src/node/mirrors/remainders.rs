//! Asks the source what it has that this cluster lacks: topics that are not copied, and records that were not copied
//! before a stop.

use std::time::Duration;

use client::leaders::{self, EARLIEST, LATEST};
use mirroring::{Mark, Misfit, Remainder, SourceView, State, Tag, Uncopied};
use model::{InternalTopic, TopicPartition};

use crate::groups::Ends;
use crate::promotion::source_offsets;
use crate::source::Obstacle;
use crate::{Mirror, Result, refused};

/// How long to wait for the source, which may be gone for good.
const LIMIT: Duration = Duration::from_secs(5);

impl Mirror {
    pub(crate) async fn look_at_source(&self) -> SourceView {
        let problem = match host::task::timeout(LIMIT, self.compare_with_source()).await {
            Ok(Ok(view)) => return view,
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("no answer within {} s", LIMIT.as_secs()),
        };
        SourceView { problem: Some(problem), ..SourceView::default() }
    }

    async fn compare_with_source(&self) -> Result<SourceView> {
        let mut slot = None;
        let source = self.source(&mut slot).await?;
        let listing = self.list(source, None).await?;
        let published = self.all.metadata.published();
        let image = &published.image;
        let filter = self.definition.settings.topics.filter().map_err(refused)?;
        let mut view = SourceView::default();
        let mut copied_ends = Ends::new();
        for (name, topic) in &listing.topics {
            let count_here = image.topic(name).map(|here| here.partitions.size());
            let Some(tag) = Tag::of(image, name).filter(|tag| tag.mirror == self.name) else {
                if InternalTopic::named(name).is_some() || !filter.takes(name) {
                    continue;
                }
                view.uncopied.push(Uncopied { topic: name.to_string(), is_name_taken: count_here.is_some() });
                if self.definition.state.has_ended() && count_here.is_none() {
                    copied_ends.extend(leaders::partitions_of(topic).map(|partition| (partition, 0)));
                }
                continue;
            };
            if let Err(obstacle) = listing.original(name, tag) {
                if tag.state == State::Stopped && matches!(obstacle, Obstacle::Lasting(Misfit::Recreated)) {
                    copied_ends.extend(leaders::partitions_of(topic).map(|partition| (partition, 0)));
                }
                continue;
            }
            if !tag.state.has_ended() && count_here < Some(topic.partitions.len()) {
                view.uncopied.push(Uncopied { topic: name.to_string(), is_name_taken: false });
            }
            // A topic that was stopped by an earlier release has no stored end offsets.
            let ends = Mark::End.all_of(image, name);
            if tag.state == State::Stopped && !ends.is_empty() {
                let end_of = |partition: &TopicPartition| ends.get(&partition.partition.0).copied().unwrap_or(0);
                copied_ends.extend(leaders::partitions_of(topic).map(|it| (it.clone(), end_of(&it))));
            }
        }
        let partitions = Vec::from_iter(copied_ends.keys().cloned());
        let ends = source_offsets(source, &partitions, LATEST, false).await?;
        let longer = Vec::from_iter(partitions.into_iter().filter(|it| ends.get(it) > copied_ends.get(it)));
        for (partition, start) in source_offsets(source, &longer, EARLIEST, false).await? {
            let copied_end = copied_ends[&partition];
            // Start at the transactions that the stop has aborted here, because a later marker at the source may commit
            // them.
            let aborted_from = Mark::Aborted.of(image, &partition).unwrap_or(copied_end);
            let from = aborted_from.min(copied_end).max(start);
            let repeats_below = if from < copied_end { Some(copied_end) } else { None };
            let end = ends[&partition];
            if from < end {
                let topic = partition.topic.to_string();
                view.remainders.push(Remainder { topic, partition: partition.partition.0, from, end, repeats_below });
            }
        }
        Ok(view)
    }
}
