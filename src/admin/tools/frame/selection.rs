//! The partitions that a command works on.

use std::collections::{BTreeMap, BTreeSet};

use client::cluster::Cluster;
use client::leaders::{name, topics};
use model::{ErrorCode, TopicPartition};
use sorting::Collect as _;

use crate::frame::error::ToolError;

/// All or some partitions of a topic, as an argument: `TOPIC` or `TOPIC:0,2`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicPartitions {
    pub(crate) topic: String,
    /// The partition numbers; `None` means all partitions.
    partitions: Option<Vec<i32>>,
}

impl std::str::FromStr for TopicPartitions {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let Some((topic, partitions)) = text.split_once(':') else {
            return Ok(Self { topic: text.to_owned(), partitions: None });
        };
        let number = |text: &str| text.parse().map_err(|_| format!("{text:?} is not a partition number"));
        let partitions = partitions.split(',').map(number).collect::<Result<_, _>>()?;
        Ok(Self { topic: topic.to_owned(), partitions: Some(partitions) })
    }
}

/// Returns the topics named in `arguments`; `None` if any argument lists specific partitions.
pub fn whole_topics(arguments: &[TopicPartitions]) -> Option<Vec<String>> {
    let topic = |argument: &TopicPartitions| argument.partitions.is_none().then(|| argument.topic.clone());
    arguments.iter().map(topic).collect::<Option<BTreeSet<_>>>().map(|topics| topics.into_iter().collect())
}

/// Resolves `TOPIC[:PARTITION,...]` arguments to partitions.
///
/// # Errors
/// A topic or partition does not exist.
pub async fn select(
    cluster: &mut Cluster,
    arguments: &[TopicPartitions],
) -> Result<BTreeSet<TopicPartition>, ToolError> {
    let names: BTreeSet<String> = arguments.iter().map(|argument| argument.topic.clone()).collect_set();
    if names.is_empty() {
        return Ok(BTreeSet::new());
    }
    let topics = topics(cluster, &names.into_iter().collect::<Vec<_>>()).await?;
    let mut by_name = BTreeMap::new();
    for found in &topics {
        by_name.insert(name(found), found.partitions.iter().map(|it| it.partition_index).collect_set());
    }
    let mut selected = BTreeSet::new();
    for TopicPartitions { topic, partitions } in arguments {
        let existing = by_name.entry(topic.as_str().into()).or_default();
        for partition in &partitions.clone().unwrap_or_else(|| existing.iter().copied().collect()) {
            let partition = TopicPartition::new(topic.as_str(), *partition);
            if !existing.contains(&partition.partition.0) {
                let message = format!("partition {partition} does not exist");
                return Err(ToolError::kafka(ErrorCode::UnknownTopicOrPartition, message));
            }
            selected.insert(partition);
        }
    }
    Ok(selected)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_argument_names_all_or_some_partitions() {
        let all = TopicPartitions { topic: "orders".into(), partitions: None };
        assert_eq!("orders".parse(), Ok(all));
        let some = TopicPartitions { topic: "orders".into(), partitions: Some(vec![0, 2]) };
        assert_eq!("orders:0,2".parse(), Ok(some));
        assert!("orders:".parse::<TopicPartitions>().is_err());
        assert!("orders:a".parse::<TopicPartitions>().is_err());
    }
}
