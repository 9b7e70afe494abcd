//! Converts a topology to its record and back.

use crate::records::streams::{self as stored, StreamsGroupTopologyValue, TopicConfig, TopicInfo};
use crate::streams::{CopartitionGroup, InternalTopic, Subtopology, Topology};

impl From<&Topology> for StreamsGroupTopologyValue {
    fn from(topology: &Topology) -> Self {
        let topic = |it: InternalTopic| TopicInfo {
            name: it.name,
            partitions: it.partitions,
            replication_factor: it.replication_factor,
            topic_configs: it
                .configs
                .into_iter()
                .map(|(key, value)| TopicConfig { key, value, ..Default::default() })
                .collect(),
            ..Default::default()
        };
        let group = |it: CopartitionGroup| stored::CopartitionGroup {
            source_topics: it.sources,
            source_topic_regex: it.source_patterns,
            repartition_source_topics: it.repartition_sources,
            ..Default::default()
        };
        let subtopologies = topology.subtopologies.iter().cloned().map(|it| stored::Subtopology {
            subtopology_id: it.id.to_string(),
            source_topics: it.sources,
            source_topic_regex: it.source_patterns,
            state_changelog_topics: it.changelogs.into_iter().map(topic).collect(),
            repartition_sink_topics: it.repartition_sinks,
            repartition_source_topics: it.repartition_sources.into_iter().map(topic).collect(),
            copartition_groups: it.copartition_groups.into_iter().map(group).collect(),
            ..Default::default()
        });
        Self { epoch: topology.epoch, subtopologies: subtopologies.collect(), ..Default::default() }
    }
}

impl From<&StreamsGroupTopologyValue> for Topology {
    fn from(value: &StreamsGroupTopologyValue) -> Self {
        let topic = |TopicInfo { name, partitions, replication_factor, topic_configs, .. }| {
            let configs = topic_configs.into_iter().map(|it| (it.key, it.value)).collect();
            InternalTopic { name, partitions, replication_factor, configs }
        };
        let group = |it: stored::CopartitionGroup| CopartitionGroup {
            sources: it.source_topics,
            source_patterns: it.source_topic_regex,
            repartition_sources: it.repartition_source_topics,
        };
        let subtopologies = value.subtopologies.iter().cloned().map(|it| Subtopology {
            id: it.subtopology_id.into(),
            sources: it.source_topics,
            source_patterns: it.source_topic_regex,
            changelogs: it.state_changelog_topics.into_iter().map(topic).collect(),
            repartition_sinks: it.repartition_sink_topics,
            repartition_sources: it.repartition_source_topics.into_iter().map(topic).collect(),
            copartition_groups: it.copartition_groups.into_iter().map(group).collect(),
        });
        Self { epoch: value.epoch, subtopologies: subtopologies.collect() }
    }
}
