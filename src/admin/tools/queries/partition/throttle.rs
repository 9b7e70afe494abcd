//! The replication throttle for reassignments (KIP-73). It consists of a rate for each broker, and lists of throttled
//! replicas for each topic.
//!
//! A throttle may outlive the command that set it, and an operator may have set throttles of their own. To tell the two
//! apart, the lists contain *marks*: entries for a partition that cannot exist, 2147483647. The entries after the first
//! mark belong to a move, and so do the rates of the brokers that the marks name.
//!
//! For example, in the list `0:1,2147483647:2,2147483647:2147483647,5:2`, the entry `0:1` is the operator's. The
//! entry `5:2` and the rates of broker 2 belong to a move, and are removed after it.

use std::collections::{BTreeMap, BTreeSet};

use client::cluster::Cluster;
use client::leaders;
use client::protocol::joined;
use model::ErrorCode;
use model::acl::AclOperation;
use planning::plan::{Move, key};
use sorting::Collect as _;

use super::state::{self, PartitionState};
use crate::frame::connect::command_line;
use crate::frame::error::ToolError;
use crate::frame::report::note;
use crate::queries::configs::{self, ConfigChanges, Configs, Resource};
use crate::queries::rights;

const RATES: [&str; 2] = ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];

/// The topic configurations that list the throttled replicas, as `[leader, follower]`.
pub const REPLICAS: [&str; 2] = ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];

/// The impossible partition number that identifies a mark in a list of throttled replicas (see the module's comment).
/// It is also the broker id of the last mark, which only separates the entries and names no broker.
const MARK: i32 = i32::MAX;

/// `DescribeConfigsResponse.ConfigSource.DYNAMIC_BROKER_CONFIG`.
const SET_ON_BROKER: i8 = 2;

/// The rates that brokers had before a move, by node id. A key is absent if it was not set.
#[derive(Debug, Default)]
pub struct PreviousRates(BTreeMap<i32, Configs>);

impl PreviousRates {
    /// Tells the user how to restore the throttle rates that the brokers had before the move replaced them. `is_left`
    /// is true if this command will end before the move does, and so cannot restore the rates itself.
    pub fn note(&self, cluster: &Cluster, is_left: bool) {
        let when = if is_left { "after the move" } else { "if this command is interrupted" };
        for (id, rates) in self.0.iter().filter(|(_, rates)| !rates.is_empty()) {
            let rates = rates.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(" ");
            let command = command_line(cluster, &format!("config set --broker {id} {rates}"));
            note(format!("broker {id} had a throttle of its own; {when}, restore it with `{command}`"));
        }
    }
}

/// Returns the moves that need a throttle: those of `plan` and those in progress, if they add a replica. A move that
/// adds no replica copies nothing. Throttling it would only count the partition's normal replication against the rate.
pub fn copies(plan: &[Move], partitions: &[PartitionState]) -> Vec<Move> {
    let planned = plan.iter().map(key).collect_set();
    let in_progress = partitions.iter().filter(|it| it.is_reassigning()).map(|it| it.move_to(it.target()));
    let mut moves = plan.to_vec();
    moves.extend(in_progress.filter(|it| !planned.contains(&key(it))));
    moves.retain(|it| it.added().next().is_some());
    moves
}

/// Checks, for a dry run, that the client may throttle these moves.
///
/// # Errors
/// The client may not alter the configs of the brokers, or of one of the topics.
pub async fn check_rights(cluster: &mut Cluster, moves: &[Move]) -> Result<(), ToolError> {
    let topics = moves.iter().map(|planned| planned.topic.as_str()).collect_set();
    if topics.is_empty() {
        return Ok(());
    }
    rights::on_cluster(cluster, AclOperation::AlterConfigs).await?;
    let topics = Vec::from_iter(topics.into_iter().map(str::to_owned));
    rights::on_topics(cluster, &topics, AclOperation::AlterConfigs).await?.into_values().collect()
}

/// Throttles the moves in `plan` to `rate` bytes per second on each broker. Also throttles the moves that are already
/// in progress. The brokers' earlier rates are saved in `previous`, even if a later step fails.
///
/// # Errors
/// The client is not authorized to alter configurations, or a broker does not respond.
pub async fn set(
    cluster: &mut Cluster,
    plan: &[Move],
    rate: u64,
    previous: &mut PreviousRates,
) -> Result<(), ToolError> {
    // The entries of earlier moves are overwritten below, so include the moves in progress to keep them throttled.
    let plan = copies(plan, &state::read(cluster, None).await?);
    let lists = lists(cluster).await?;
    let mut marked = marked_brokers(&lists);
    let mut involved = cluster.broker_ids().await?;
    involved.retain(|id| plan.iter().any(|planned| planned.from.contains(id) || planned.to.contains(id)));
    for (id, rates) in rates(cluster, &involved).await? {
        let rates = if marked.contains(&id) { Configs::new() } else { rates };
        marked.extend(rates.is_empty().then_some(id));
        previous.0.insert(id, rates);
    }
    let mut extensions = ConfigChanges::new();
    for (topic, entries) in replicas(&plan) {
        // Writing a list that we could not read would remove the operator's entries, and no move could undo it.
        let Some(lists) = lists.get(topic) else {
            let message = format!("the throttle of topic {topic} cannot be read, which needs DescribeConfigs on it");
            return Err(ToolError::kafka(ErrorCode::TopicAuthorizationFailed, message));
        };
        let current = |key: &str| lists.get(key).map_or("", String::as_str);
        let change =
            |(key, entries): (&str, Vec<String>)| (key.to_owned(), Some(extended(current(key), &marked, entries)));
        extensions.push((Resource::topic(topic), REPLICAS.into_iter().zip(entries).map(change).collect()));
    }
    for result in alter_topics(cluster, &extensions).await? {
        result?;
    }
    let changes = RATES.map(|key| (key.to_owned(), Some(rate.to_string())));
    for id in involved {
        configs::alter(cluster, &Resource::broker(id), &changes, false).await?;
    }
    Ok(())
}

/// Gives the moves in progress, `moving`, another throttle.
///
/// # Errors
/// As for [`set`].
pub async fn change(cluster: &mut Cluster, moving: &[Move], rate: u64) -> Result<(), ToolError> {
    let mut previous = PreviousRates::default();
    let result = set(cluster, &[], rate, &mut previous).await;
    // These rates are not restored later, because they may be the very throttle that the user wants to change.
    for (id, rates) in previous.0.iter().filter(|(_, rates)| !rates.is_empty()) {
        let rates = joined(rates.iter().map(|(key, value)| format!("{key}={value}")));
        note(format!("this replaces a throttle of broker {id} that is not marked as a move's: {rates}"));
    }
    result?;
    // Unthrottle the topics that have finished moving. They would go on using up the throttle.
    let mut lists = lists(cluster).await?;
    let marked = marked_brokers(&lists);
    for planned in moving {
        lists.remove(&planned.topic);
    }
    rewrite_marked(cluster, &lists, |list| Some(extended(list, &marked, Vec::new()))).await
}

/// Removes the throttles that moves have set, and restores the rates in `previous`.
///
/// # Errors
/// As for [`set`].
pub async fn remove(cluster: &mut Cluster, previous: &PreviousRates) -> Result<(), ToolError> {
    let lists = lists(cluster).await?;
    let running = cluster.broker_ids().await?;
    // Remove the rates first. If that fails, another attempt needs the marks to find them.
    let ids: BTreeSet<i32> = marked_brokers(&lists).into_iter().chain(previous.0.keys().copied()).collect_set();
    for id in ids {
        if !running.contains(&id) {
            let command = command_line(cluster, &format!("config unset --broker {id} {}", RATES.join(" ")));
            note(format!("broker {id} is down, and keeps its throttle until you run `{command}`"));
            continue;
        }
        let changes = RATES.map(|key| (key.to_owned(), previous.0.get(&id).and_then(|rates| rates.get(key)).cloned()));
        configs::alter(cluster, &Resource::broker(id), &changes, false).await?;
    }
    rewrite_marked(cluster, &lists, |list| Some(joined(foreign(list))).filter(|list| !list.is_empty())).await
}

/// Changes those of the topics' lists that have marks. A topic may have been deleted.
async fn rewrite_marked(
    cluster: &mut Cluster,
    lists: &BTreeMap<String, Configs>,
    rewrite: impl Fn(&str) -> Option<String>,
) -> Result<(), ToolError> {
    let mut all = ConfigChanges::new();
    for (topic, lists) in lists {
        let marked = lists.iter().filter(|(_, list)| marks(list).next().is_some());
        let changes: Vec<_> = marked.map(|(key, list)| (key.clone(), rewrite(list))).collect();
        if !changes.is_empty() {
            all.push((Resource::topic(topic), changes));
        }
    }
    for result in alter_topics(cluster, &all).await? {
        match result {
            Err(error) if error.is(ErrorCode::UnknownTopicOrPartition) => {}
            result => result?,
        }
    }
    Ok(())
}

/// Changes the configurations of topics, and returns the result for each.
async fn alter_topics(cluster: &mut Cluster, changes: &ConfigChanges) -> Result<Vec<Result<(), ToolError>>, ToolError> {
    let mut results = Vec::new();
    for batch in changes.chunks(configs::RESOURCES_PER_REQUEST) {
        results.extend(configs::alter_all(cluster, batch, false).await?);
    }
    Ok(results)
}

/// Returns the partitions that are throttled on their leaders, whichever tool has throttled them. A partition that has
/// finished its move stays in `leader.replication.throttled.replicas`, and its traffic still counts against the
/// throttle.
pub async fn throttled(cluster: &mut Cluster, partitions: &[PartitionState]) -> Result<Vec<Move>, ToolError> {
    Ok(listed_on_leaders(&lists(cluster).await?, partitions))
}

fn listed_on_leaders(lists: &BTreeMap<String, Configs>, partitions: &[PartitionState]) -> Vec<Move> {
    let mut listed = BTreeSet::new();
    for (topic, lists) in lists {
        let Some(list) = lists.get(REPLICAS[0]) else { continue };
        listed.extend(list.split(',').map(|entry| (topic.as_str(), entry.trim())));
    }
    let mut throttled = Vec::new();
    for state in partitions {
        let Some(leader) = state.leader else { continue };
        let entry = format!("{}:{leader}", state.partition);
        if listed.contains(&(&state.topic, &entry)) || listed.contains(&(&state.topic, "*")) {
            throttled.push(state.move_to(state.target()));
        }
    }
    throttled
}

/// Returns the `[leader, follower]` rates that are set on each broker.
pub async fn limits(cluster: &mut Cluster, ids: &[i32]) -> Result<BTreeMap<i32, [Option<i64>; 2]>, ToolError> {
    let parsed = |rates: &Configs| RATES.map(|key| rates.get(key)?.parse().ok());
    Ok(rates(cluster, ids).await?.iter().map(|(id, rates)| (*id, parsed(rates))).collect_map())
}

/// Tells the user which brokers still have a replication throttle rate, and how to remove it.
///
/// # Errors
/// A broker does not respond, or the client may not describe it.
pub async fn note_remaining(cluster: &mut Cluster) -> Result<(), ToolError> {
    let ids = cluster.broker_ids().await?;
    for (id, rates) in rates(cluster, &ids).await?.into_iter().filter(|(_, rates)| !rates.is_empty()) {
        let keys = rates.into_keys().collect::<Vec<_>>().join(" ");
        let command = command_line(cluster, &format!("config unset --broker {id} {keys}"));
        note(format!("broker {id} keeps a throttle that is not marked as a move's; `{command}` removes it"));
    }
    Ok(())
}

/// Returns the lists of throttled replicas, by topic. A topic whose lists are hidden is left out.
async fn lists(cluster: &mut Cluster) -> Result<BTreeMap<String, Configs>, ToolError> {
    let topics = leaders::topics(cluster, &[]).await?;
    let topics: Vec<Resource> = topics.iter().map(|topic| Resource::topic(&leaders::name(topic))).collect();
    let described = configs::of_topics(cluster, "the throttles", &topics, Some(&REPLICAS)).await?;
    let lists =
        topics.into_iter().zip(described).filter_map(|(topic, lists)| Some((topic.name, configs::values(lists?))));
    Ok(lists.collect_map())
}

/// Returns the rates that are set on each broker.
async fn rates(cluster: &mut Cluster, ids: &[i32]) -> Result<Vec<(i32, Configs)>, ToolError> {
    let brokers: Vec<Resource> = ids.iter().map(|id| Resource::broker(*id)).collect();
    let mut described = configs::describe_all(cluster, &brokers, Some(&RATES)).await?;
    described.iter_mut().for_each(|configs| configs.retain(|config| config.config_source == SET_ON_BROKER));
    Ok(ids.iter().copied().zip(described.into_iter().map(configs::values)).collect())
}

/// Returns true if a topic's configurations hold the throttle of a move.
pub fn is_marked(configs: &Configs) -> bool {
    REPLICAS.iter().filter_map(|key| configs.get(*key)).any(|list| marks(list).next().is_some())
}

fn marked_brokers(lists: &BTreeMap<String, Configs>) -> BTreeSet<i32> {
    lists.values().flat_map(Configs::values).flat_map(|list| marks(list)).filter(|id| *id != MARK).collect_set()
}

/// Returns the broker ids of the marks in a list.
fn marks(list: &str) -> impl Iterator<Item = i32> {
    let entries = list.split(',').filter_map(|entry| entry.trim().split_once(':'));
    entries.filter(|(partition, _)| partition.parse() == Ok(MARK)).filter_map(|(_, broker)| broker.parse().ok())
}

/// Returns the entries of a list that no move has added.
fn foreign(list: &str) -> Vec<String> {
    let entries = list.split(',').map(str::trim).filter(|entry| !entry.is_empty());
    entries.take_while(|entry| marks(entry).next().is_none()).map(str::to_owned).collect()
}

/// Returns a list with the marks and the entries of a move.
fn extended(list: &str, marked: &BTreeSet<i32>, mut entries: Vec<String>) -> String {
    let foreign = foreign(list);
    if foreign == ["*"] {
        return list.to_owned();
    }
    entries.retain(|entry| !foreign.contains(entry));
    let marks = marked.iter().chain([&MARK]).map(|broker| format!("{MARK}:{broker}"));
    joined(foreign.into_iter().chain(marks).chain(entries))
}

/// Returns each topic's `[leader, follower]` throttled replicas, as `PARTITION:BROKER`. The leader throttle covers all
/// current replicas, since any of them may lead; the follower throttle covers the new replicas.
fn replicas(plan: &[Move]) -> BTreeMap<&str, [Vec<String>; 2]> {
    let mut topics: BTreeMap<&str, [Vec<String>; 2]> = BTreeMap::new();
    for planned in plan {
        let replica = |id: &i32| format!("{}:{id}", planned.partition);
        let [leaders, followers] = topics.entry(&planned.topic).or_default();
        leaders.extend(planned.from.iter().map(replica));
        followers.extend(planned.to.iter().filter(|id| !planned.from.contains(id)).map(replica));
    }
    topics
}

#[cfg(test)]
mod tests {
    use client::mock::{Respond, encode, mock};
    use std::sync::atomic::{AtomicUsize, Ordering};

    use kafka_protocol::messages::IncrementalAlterConfigsResponse;
    use kafka_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
    use wire::ApiKey;

    use super::*;
    use crate::tests::topic_configs;

    #[test]
    fn only_new_replicas_are_throttled_as_followers() {
        let plan =
            [Move { topic: "orders".to_owned(), partition: 3, from: vec![1, 2], to: vec![2, 4], ..Move::default() }];
        assert_eq!(replicas(&plan)["orders"].clone().map(joined), ["3:1,3:2", "3:4"]);
    }

    #[test]
    fn a_move_that_copies_nothing_is_not_throttled() {
        let plan = [vec![2, 1], vec![1], vec![1, 3]].map(|to| Move { from: vec![1, 2], to, ..Move::default() });
        assert_eq!(copies(&plan, &[]), plan[2..]);
    }

    #[test]
    fn the_entries_of_an_operator_survive_a_move() {
        let extend = |list: &str| extended(list, &BTreeSet::from([2]), vec!["0:1".to_owned(), "0:2".to_owned()]);
        assert_eq!(extend("*"), "*");
        for list in ["", "0:1,5:1"] {
            let twice = extend(&extend(list));
            assert_eq!(twice.split(',').filter(|entry| entry.starts_with("0:")).count(), 2);
            assert_eq!((joined(foreign(&twice)), marks(&twice).collect()), (list.to_owned(), vec![2, MARK]));
        }
    }

    #[tokio::test]
    async fn the_throttle_is_removed_even_if_a_topic_was_deleted() {
        static ALTERED: AtomicUsize = AtomicUsize::new(0);
        let respond: Respond = |key, version| {
            let deleted = ErrorCode::UnknownTopicOrPartition;
            if key == ApiKey::DescribeConfigs {
                return encode(&topic_configs(deleted), version);
            }
            ALTERED.fetch_add(1, Ordering::SeqCst);
            let result = AlterConfigsResourceResponse::default().with_resource_type(4).with_resource_name("1".into());
            encode(&IncrementalAlterConfigsResponse::default().with_responses(vec![result]), version)
        };
        let previous = PreviousRates(BTreeMap::from([(1, Configs::new())]));
        remove(&mut mock(&[], respond).await, &previous).await.unwrap();
        assert_eq!(ALTERED.load(Ordering::SeqCst), 1);
    }

    #[tokio::test]
    async fn a_list_that_is_hidden_is_not_overwritten() {
        let respond: Respond = |key, version| match key {
            ApiKey::DescribeConfigs => encode(&topic_configs(ErrorCode::TopicAuthorizationFailed), version),
            ApiKey::ListPartitionReassignments => {
                encode(&kafka_protocol::messages::ListPartitionReassignmentsResponse::default(), version)
            }
            key => panic!("unexpected request {key:?}"),
        };
        let plan = [Move { topic: "orders".to_owned(), from: vec![2], to: vec![3], ..Move::default() }];
        let error = set(&mut mock(&[2], respond).await, &plan, 1, &mut PreviousRates::default()).await.unwrap_err();
        assert!(error.is(ErrorCode::TopicAuthorizationFailed), "{error}");
    }

    #[test]
    fn a_partition_that_has_moved_is_throttled_while_its_leader_is_listed() {
        let lists = [("t".to_owned(), Configs::from([(REPLICAS[0].to_owned(), "0:1,0:2, 1:1".to_owned())]))].into();
        let state = |partition, leader| PartitionState {
            topic: "t".to_owned(),
            partition,
            leader: Some(leader),
            replicas: vec![1, 4],
            ..PartitionState::default()
        };
        let throttled = listed_on_leaders(&lists, &[state(0, 4), state(1, 1), state(2, 1)]);
        assert_eq!(Vec::from_iter(throttled.iter().map(|it| it.partition)), [1]);
    }
}
