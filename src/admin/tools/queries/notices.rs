//! What brokers have noticed about groups and clients. Brokers of Apache Kafka or of an earlier release report nothing.

use client::cluster::Cluster;
use kafka_protocol::messages::DescribeClusterRequest;
use serde::Serialize;
use sorting::Order as _;
use wire::own_fields::{self, BusiestClients, GroupWarnings, OwnField};

use crate::frame::report::counted;
use crate::queries::problem::{Problem, Severity, problem};

/// A group that needs attention.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct GroupWarning {
    /// The group.
    pub group: String,
    /// `stalled`, `unowned`, `rebalancing`, `poll_timeout`, `retention` or `lost`. Later releases may add kinds.
    pub kind: String,
    /// The topic of the most affected partition; null if the warning is about a member.
    pub topic: Option<String>,
    /// The number of the most affected partition.
    pub partition: Option<i32>,
    /// The group's committed offset in that partition, or else the partition's first offset.
    pub offset: Option<i64>,
    /// The `client.id` of the member; null if there is none.
    pub client_id: Option<String>,
    /// The address of the member.
    pub host: Option<String>,
    /// True if the group seems to be left over from a tool or a one-off job: it is idle, and its coordinator has not
    /// seen it in use over a longer time.
    pub is_abandoned: bool,
    /// The warning in words.
    #[serde(skip)]
    pub message: String,
    /// The remedy.
    #[serde(skip)]
    pub advice: String,
}

/// How many producer ids, groups or the like a set of clients has created on a broker in the last ten minutes. The
/// clients in a set have the same principal and similar client ids.
#[derive(Debug)]
pub struct BusyClient {
    /// The broker.
    pub broker: i32,
    /// What the clients have created, such as `producer ids`.
    pub what: String,
    /// The principal.
    pub principal: String,
    /// The `client.id`, with `*` for the parts that differ.
    pub client_id: String,
    /// The latest address.
    pub host: String,
    /// How many they have created.
    pub count: i64,
    /// True if the count is so high that the broker warns of it.
    pub is_storm: bool,
}

impl GroupWarning {
    /// Returns the line of `ottla cluster health`.
    pub fn to_problem(&self) -> Problem {
        let line = problem(Severity::Risk, format!("group {}", self.group), &self.message, &self.advice);
        Problem { group: Some(self.group.clone()), ..line }
    }

    fn new(told: own_fields::GroupWarning) -> Self {
        let mut warning = Self {
            group: told.group,
            kind: told.kind,
            topic: None,
            partition: None,
            offset: None,
            client_id: None,
            host: None,
            is_abandoned: told.is_abandoned,
            message: told.message,
            advice: told.advice,
        };
        if !told.topic.is_empty() {
            warning.topic = Some(told.topic);
            warning.partition = Some(told.partition.0);
            warning.offset = Some(told.offset.0);
        }
        if !told.host.is_empty() {
            warning.client_id = Some(told.client_id);
            warning.host = Some(told.host);
        }
        warning
    }
}

/// Returns the warnings about the groups that `brokers` coordinate, those about lost records first.
pub async fn group_warnings(cluster: &mut Cluster, brokers: &[i32]) -> Vec<GroupWarning> {
    let mut warnings = Vec::new();
    for (id, told) in ask::<GroupWarnings>(cluster, brokers, "the warnings about the groups").await {
        warnings.extend(told.warnings.into_iter().map(GroupWarning::new));
        if told.omitted > 0 {
            let what = format!("{} about the groups of broker {id}", counted(told.omitted, "further warning"));
            cluster.missing().add_detail(what, &"there are too many");
        }
    }
    warnings.order_by_key(|warning| (warning.is_abandoned, warning.kind != "lost", warning.kind != "retention"));
    warnings
}

/// Returns the clients that have created the most producer ids, groups or the like on `brokers`. The clients that a
/// broker warns of come first. Otherwise the highest count comes first.
pub async fn busiest_clients(cluster: &mut Cluster, brokers: &[i32]) -> Vec<BusyClient> {
    let mut clients = Vec::new();
    for (broker, told) in ask::<BusiestClients>(cluster, brokers, "the busiest clients").await {
        clients.extend(told.clients.into_iter().map(|client| BusyClient {
            broker,
            what: client.kind.replace('_', " "),
            principal: client.principal,
            client_id: client.client_id,
            host: client.host,
            count: client.count,
            is_storm: client.is_storm,
        }));
    }
    clients.order_by_key(|client| std::cmp::Reverse((client.is_storm, client.count)));
    clients
}

/// Returns the clients that `brokers` have refused last, each with its broker, the latest first.
pub async fn refusals(cluster: &mut Cluster, brokers: &[i32]) -> Vec<(i32, own_fields::RecentRefusal)> {
    let mut refusals = Vec::new();
    for (broker, told) in ask::<own_fields::RecentRefusals>(cluster, brokers, "the refused clients").await {
        refusals.extend(told.refusals.into_iter().map(|refusal| (broker, refusal)));
    }
    refusals.order_by_key(|(_, refusal)| std::cmp::Reverse(refusal.timestamp));
    refusals
}

async fn ask<T: OwnField>(cluster: &mut Cluster, brokers: &[i32], what: &str) -> Vec<(i32, T)> {
    let request = DescribeClusterRequest::default().with_unknown_tagged_fields(own_fields::request::<T>());
    let mut answers = Vec::new();
    for (id, response) in cluster.call_each(brokers.to_vec(), &request, |response| response.error_code).await {
        match response {
            Ok(response) => answers.extend(own_fields::get(&response.unknown_tagged_fields).map(|told| (id, told))),
            Err(error) => cluster.missing().add_detail(format!("{what} of broker {id}"), &error),
        }
    }
    answers
}
