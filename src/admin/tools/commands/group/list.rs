//! `ottla group list`.

use std::collections::BTreeMap;

use client::admin::groups::{ListedGroup, Scope};
use client::cluster::Cluster;
use client::leaders;
use serde::Serialize;
use sorting::Collect as _;

use crate::commands::completion;
use crate::frame::error::ToolError;
use crate::frame::options::is_selected;
use crate::frame::report::{Report, Table};
use crate::queries::group::lag::{self, Amount};
use crate::queries::group::{self, ShownGroup};

/// The options of `ottla group list`.
#[derive(Debug, clap::Args)]
pub struct ListArgs {
    /// Only groups in these states, such as Stable or Empty.
    #[arg(long, value_delimiter = ',')]
    state: Vec<String>,
    /// Only groups of these types: classic, consumer, share or streams.
    #[arg(long, value_name = "TYPE", value_delimiter = ',')]
    r#type: Vec<String>,
    /// Only groups that have offsets in this topic or subscribe to it, with their lag in it.
    #[arg(long, add = completion::topics())]
    topic: Option<String>,
    /// Also shows the lag of each group, in records and in seconds.
    #[arg(long)]
    lag: bool,
}

/// The output of `ottla group list`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct GroupList {
    groups: Vec<ShownGroup>,
    /// The total lag of each group that has offsets or subscriptions, by name; null if a part of it is unknown.
    /// Only with `--lag` or `--topic`.
    #[serde(skip_serializing_if = "Option::is_none")]
    lags: Option<BTreeMap<String, Option<i64>>>,
    /// For the same groups, how long the oldest unread record has been waiting; null if that is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    lag_seconds: Option<BTreeMap<String, Option<Amount>>>,
}

pub async fn list(cluster: &mut Cluster, args: &ListArgs) -> Result<Report, ToolError> {
    cluster.accept_partial_results();
    let mut groups = group::list(cluster, Scope::All).await?;
    groups.retain(|group| is_selected(&group.state, &args.state) && is_selected(&group.r#type, &args.r#type));
    let shows_lag = args.lag || args.topic.is_some();
    let mut table = Table::new(["GROUP", "TYPE", "STATE", "PROTOCOL"]);
    let mut lags = BTreeMap::new();
    if shows_lag {
        table.add_columns(["LAG", "SECONDS"]);
        lags = lag::lags(cluster, &groups, args.topic.as_deref()).await?;
    }
    if let Some(topic) = &args.topic {
        // Fail for a misspelt topic, which would otherwise seem to have no readers.
        leaders::topics(cluster, std::slice::from_ref(topic)).await?;
        groups.retain(|group| lags.contains_key(&group.name));
    }
    for ListedGroup { name, r#type, state, protocol, .. } in groups.clone() {
        let lag = lags.get(&name);
        let records = lag.map(|lag| lag.records.to_string());
        let seconds = lag.and_then(|lag| lag.seconds).map(|seconds| seconds.to_string());
        table.row([name, r#type, state, protocol, records.unwrap_or_default(), seconds.unwrap_or_default()]);
    }
    let groups = groups.into_iter().map(ShownGroup::from).collect();
    let mut list = GroupList { groups, lags: None, lag_seconds: None };
    if shows_lag {
        list.lags = Some(lags.iter().map(|(name, lag)| (name.clone(), lag.records.complete())).collect_map());
        list.lag_seconds = Some(lags.iter().map(|(name, lag)| (name.clone(), lag.seconds)).collect_map());
    }
    Ok(Report::new(table.to_string(), &list))
}
