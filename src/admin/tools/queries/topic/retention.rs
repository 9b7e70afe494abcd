//! What decides how long a topic keeps its records.

use client::cluster::Cluster;
use serde::Serialize;

use crate::queries::configs::{self, Query, Resource};

const KEYS: [&str; 3] = ["cleanup.policy", "retention.ms", "retention.bytes"];

/// The values in effect for a topic, whether it sets or inherits them.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TopicRetention {
    /// `cleanup.policy`.
    pub cleanup_policy: String,
    /// `retention.ms`; -1 for no limit.
    pub ms: i64,
    /// `retention.bytes`; -1 for no limit.
    pub bytes: i64,
    /// The rules that protect the topic from deletion; null if the client may not read the rules.
    pub protected_by: Option<Vec<String>>,
}

impl TopicRetention {
    /// Returns the limits in words, such as `7d`.
    pub fn limits(&self) -> String {
        let time = config::readable("retention.ms", &self.ms.to_string());
        let size = crate::frame::units::format_size(self.bytes);
        match (self.cleanup_policy.contains("delete"), self.ms, self.bytes) {
            (false, ..) | (true, ..0, ..0) => "unlimited".to_owned(),
            (true, _, ..0) => time,
            (true, ..0, _) => format!("{size} a partition"),
            (true, ..) => format!("{time} or {size} a partition"),
        }
    }

    /// Returns the protection in words.
    pub fn protection(&self) -> String {
        match self.protected_by.as_deref() {
            None => "unknown".to_owned(),
            Some([]) => "no".to_owned(),
            Some(rules) => format!("by rule {}", rules.join(", ")),
        }
    }
}

/// Returns the retention of each topic whose configs the client may see, in their order.
pub async fn retentions(cluster: &mut Cluster, topics: &[&str]) -> Vec<Option<TopicRetention>> {
    let rules = crate::queries::rule::visible(cluster).await;
    let resources = Vec::from_iter(topics.iter().map(|name| Resource::topic(name)));
    let described = configs::describe_each(cluster, &resources, &Query::of(&KEYS)).await;
    let Ok(described) = described else { return topics.iter().map(|_| None).collect() };
    let retention = |(topic, entries): (&&str, _)| {
        let mut values = configs::values(configs::required(entries).ok()?);
        let [policy, ms, bytes] = KEYS.map(|key| values.remove(key));
        let protecting = rules.iter().flatten().filter(|(_, rule)| rule.protects(topic));
        let protected_by = rules.is_some().then(|| protecting.map(|(name, _)| name.clone()).collect());
        Some(TopicRetention {
            cleanup_policy: policy?,
            ms: ms?.parse().ok()?,
            bytes: bytes?.parse().ok()?,
            protected_by,
        })
    };
    topics.iter().zip(described).map(retention).collect()
}
