//! Problems of topics and their partitions.

use client::protocol::joined;
use sorting::Order as _;

use crate::queries::configs::Configs;
use crate::queries::partition::state::PartitionState;
use crate::queries::problem::Severity::{Degraded, Outage, Risk};
use crate::queries::problem::{Kind, Problem, topic_problem};

/// The topic configuration keys that the checks need.
pub const CONFIGS: [&str; 2] = ["min.insync.replicas", "unclean.leader.election.enable"];

/// What the checks of a topic need to know about its cluster.
pub struct Context<'a> {
    /// The brokers that are not fenced.
    pub running: &'a [i32],
    /// The brokers that are down.
    pub down: &'a [i32],
    /// Returns the command line for some arguments.
    pub command: &'a dyn Fn(&str) -> String,
}

/// A caution that follows the advice to start brokers. If a broker returns with an empty disk, some controllers elect
/// its empty replica as leader, which loses the partition's records.
const IF_DISK_IS_LOST: &str = "but if a broker has lost a disk, first see \"A lost disk\" in docs/disks.md";

/// What a partition without a leader waits for.
#[derive(PartialEq)]
enum Wait {
    /// The controller gives this broker, which is down, some time to return. An eligible replica is running.
    LastLeader(i32),
    /// An eligible replica is running, and nothing that the tool can see keeps it from being elected.
    Election,
    /// One of these eligible replicas, which are all down.
    Eligible(Vec<i32>),
    /// No replica is eligible, or the eligible ones are in offline log directories.
    Replicas,
}

impl Wait {
    fn message(&self) -> String {
        match self {
            Self::LastLeader(id) => format!(
                "no leader, because the last leader, broker {id}, may be the only one with some acks=1 records; the \
                 controller waits up to {} seconds for it, and then elects an eligible replica",
                model::LAST_LEADER_WAIT_MS / 1000
            ),
            Self::Election => "no leader until the active controller elects an eligible replica".to_owned(),
            Self::Eligible(ids) => {
                let ids = Vec::from_iter(ids.iter().map(i32::to_string)).join(" or ");
                format!("no leader until an eligible replica is back, on broker {ids}")
            }
            Self::Replicas => "no leader".to_owned(),
        }
    }
}

impl Context<'_> {
    fn wait_of(&self, partition: &PartitionState) -> Wait {
        if partition.eligible.is_empty() {
            return Wait::Replicas;
        }
        if partition.eligible.iter().all(|id| self.down.contains(id)) {
            return Wait::Eligible(partition.eligible.clone());
        }
        if !partition.eligible.iter().any(|id| self.running.contains(id) && !partition.offline.contains(id)) {
            return Wait::Replicas;
        }
        match partition.last_leader {
            Some(last) if self.down.contains(&last) && partition.eligible.contains(&last) => Wait::LastLeader(last),
            _ => Wait::Election,
        }
    }

    /// Returns the advice for partitions whose replicas on the brokers `absent` are offline or out of sync. `first` is
    /// the first of these partitions.
    fn advice(&self, first: &PartitionState, absent: &[i32]) -> String {
        let among = |ids: &[i32]| -> Vec<i32> { absent.iter().copied().filter(|id| ids.contains(id)).collect() };
        let (down, running, mut steps) = (among(self.down), among(self.running), Vec::new());
        if !down.is_empty() {
            let noun = if down.len() == 1 { "broker" } else { "brokers" };
            steps.push(format!("start {noun} {}", joined(&down)));
            steps.extend(first.leader.is_none().then(|| IF_DISK_IS_LOST.to_owned()));
        }
        for id in absent.iter().filter(|id| !self.down.contains(id) && !self.running.contains(id)) {
            let can_drain = first.leader.is_some() && first.has_spare_broker(self.running);
            let drain = can_drain.then(|| format!(", or run `{}`", (self.command)(&format!("broker drain {id}"))));
            steps.push(format!("broker {id} is not registered: start it{}", drain.unwrap_or_default()));
        }
        let (are_running, have, their) = match running.as_slice() {
            [only] => (format!("broker {only} is running"), "has", "its"),
            _ => (format!("brokers {} are running", joined(&running)), "have", "their"),
        };
        if !running.is_empty() && first.leader.is_some() {
            steps.push(format!("{are_running}, but out of sync: if this lasts, check {their} other problems and logs"));
        } else if !running.is_empty() && matches!(self.wait_of(first), Wait::Eligible(_) | Wait::Replicas) {
            let elect = format!("partition elect --unclean --topic {}", first.topic);
            let preview = format!("partition elect --unclean --dry-run --topic {}", first.topic);
            let (elect, preview) = ((self.command)(&elect), (self.command)(&preview));
            steps.push(format!(
                "{are_running}, but {have} no replica that is known to hold all committed records: first bring back \
                 any missing log directory; `{preview}` previews an unclean election; if you cannot wait, `{elect}` \
                 elects the most complete replica, and loses the acknowledged records that it lacks"
            ));
        } else if !running.is_empty() {
            let elect = (self.command)(&format!("partition elect --unclean --topic {}", first.topic));
            steps.push(format!("to stop waiting, run `{elect}`"));
        }
        steps.join("; ")
    }
}

/// Returns the problems of a topic.
pub fn problems(partitions: &[PartitionState], configs: &Configs, context: &Context<'_>) -> Vec<Problem> {
    let Some(first) = partitions.first() else { return Vec::new() };
    let topic = first.topic.as_str();
    let mut problems = Vec::new();
    let mut add = |kind, severity, affected: &[&PartitionState], message: &str, absent: Vec<i32>| {
        if !affected.is_empty() {
            let ids = joined(affected.iter().map(|partition| partition.partition));
            let noun = if affected.len() == 1 { "partition" } else { "partitions" };
            let caused_by: Vec<i32> = absent.iter().copied().filter(|id| context.down.contains(id)).collect();
            let advice = context.advice(affected[0], &absent);
            let found = Problem { kind, ..topic_problem(severity, topic, format!("{noun} {ids}: {message}"), advice) };
            // A problem with a `caused_by` is usually not printed, but only summarized in the lines about the brokers
            // that are down. So leave `caused_by` empty if a replica also lags on a running broker, because that is a
            // separate problem. An outage is always printed, so it gets its `caused_by` in any case.
            let is_explained = severity == Outage || caused_by == absent;
            problems.push(if is_explained { Problem { caused_by, ..found } } else { found });
        }
    };
    let select = |is_affected: &dyn Fn(&PartitionState) -> bool| -> Vec<&PartitionState> {
        partitions.iter().filter(|partition| is_affected(partition)).collect()
    };

    let mut offline = select(&|partition| partition.leader.is_none());
    while let Some(first) = offline.first() {
        let wait = context.wait_of(first);
        let alike = Vec::from_iter(offline.extract_if(.., |partition| context.wait_of(partition) == wait));
        add(Kind::NoLeader, Outage, &alike, &wait.message(), brokers_of(&alike, |it| it.replicas.clone()));
    }

    let min_isr: usize = configs.get("min.insync.replicas").and_then(|value| value.parse().ok()).unwrap_or(1);
    let select_lagging = |is_below_min_isr: bool| {
        select(&|partition| {
            // Cap min.insync.replicas at the number of replicas, as brokers do.
            let required = min_isr.min(partition.replicas.len());
            partition.leader.is_some()
                && !partition.lagging().is_empty()
                && (partition.isr.len() < required) == is_below_min_isr
        })
    };
    let below = select_lagging(true);
    let message = format!("below min.insync.replicas={min_isr}, so acks=all is rejected");
    add(Kind::BelowMinIsr, Outage, &below, &message, brokers_of(&below, PartitionState::lagging));
    let lagging = select_lagging(false);
    add(Kind::UnderReplicated, Degraded, &lagging, "under-replicated", brokers_of(&lagging, PartitionState::lagging));

    if configs.get("unclean.leader.election.enable").is_some_and(|value| value == "true") {
        let command = (context.command)(&format!("config set --topic {topic} unclean.leader.election.enable=false"));
        let advice = format!("run `{command}`, unless availability matters more");
        problems.push(topic_problem(Risk, topic, "allows an unclean leader election, which may lose records", advice));
    }
    problems
}

/// Returns distinct broker ids, sorted. The closure `of` supplies the ids for each partition.
fn brokers_of(partitions: &[&PartitionState], of: impl Fn(&PartitionState) -> Vec<i32>) -> Vec<i32> {
    let mut ids: Vec<i32> = partitions.iter().flat_map(|partition| of(partition)).collect();
    ids.order();
    ids.dedup();
    ids
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partition(partition: i32, leader: Option<i32>, replicas: &[i32], isr: &[i32]) -> PartitionState {
        let (replicas, isr) = (replicas.to_vec(), isr.to_vec());
        PartitionState { topic: "orders".to_owned(), partition, leader, replicas, isr, ..PartitionState::default() }
    }

    fn text(partitions: &[PartitionState], min_isr: &str) -> String {
        let configs = Configs::from([("min.insync.replicas".to_owned(), min_isr.to_owned())]);
        let problems =
            problems(partitions, &configs, &Context { running: &[1, 4], down: &[2, 3], command: &str::to_owned });
        problems.iter().map(|problem| format!("{problem}\n")).collect()
    }

    #[test]
    fn each_partition_is_reported_with_its_worst_state() {
        let partitions = [
            partition(0, Some(1), &[1, 2, 3], &[1, 2, 3]),
            partition(1, Some(1), &[1, 2, 3], &[1, 2]),
            partition(2, Some(1), &[1, 2, 3], &[1]),
            partition(3, None, &[2, 3], &[2]),
        ];
        let expected = "\
topic orders: partition 3: no leader; start brokers 2,3; but if a broker has lost a disk, first see \"A lost disk\" in docs/disks.md
topic orders: partition 2: below min.insync.replicas=2, so acks=all is rejected; start brokers 2,3
topic orders: partition 1: under-replicated; start broker 3
";
        assert_eq!(text(&partitions, "2"), expected);
    }

    #[test]
    fn a_broker_that_is_down_sums_up_its_effects_whatever_their_texts_are() {
        let configs = Configs::from([("min.insync.replicas".to_owned(), "2".to_owned())]);
        let context = Context { running: &[1, 4], down: &[2], command: &str::to_owned };
        let partitions = [partition(0, Some(1), &[1, 2], &[1]), partition(1, Some(1), &[1, 2, 4], &[1, 4])];
        let mut found = problems(&partitions, &configs, &context);
        found.iter_mut().for_each(|problem| problem.message.clear());
        let down =
            crate::commands::cluster::health::brokers::down(2, context.running, &partitions, &found, context.command);
        assert_eq!(down.message, "is down (fenced): 1 topic rejects acks=all, 1 topic is under-replicated");
    }

    #[test]
    fn only_brokers_that_do_not_run_are_to_be_started() {
        let lagging = text(&[partition(0, Some(1), &[1, 3, 4, 5], &[1])], "1");
        let steps = "start broker 3; broker 5 is not registered: start it; broker 4 is running,";
        assert!(lagging.contains(steps), "{lagging}");
        let movable = text(&[partition(0, Some(1), &[1, 5], &[1])], "1");
        assert!(movable.contains("broker 5 is not registered: start it, or run `broker drain 5`"), "{movable}");
        let offline = text(&[partition(0, None, &[1, 4], &[1])], "1");
        assert!(offline.contains("no leader; brokers 1,4 are running,") && !offline.contains("start"), "{offline}");
    }

    #[test]
    fn a_partition_that_waits_for_a_replica_comes_with_the_election_and_its_risk() {
        let waiting = text(&[partition(0, None, &[1, 3, 4], &[])], "2");
        assert!(waiting.contains("no leader; start broker 3;"), "{waiting}");
        let election =
            "`partition elect --unclean --topic orders` elects the most complete replica, and loses the acknowledged";
        assert!(waiting.contains(election), "{waiting}");
    }

    #[test]
    fn a_partition_with_eligible_replicas_says_what_it_waits_for() {
        let waiting = |index, eligible: &[i32], offline: &[i32]| PartitionState {
            eligible: eligible.to_vec(),
            offline: offline.to_vec(),
            last_leader: Some(2),
            ..partition(index, None, &[1, 2, 3], &[])
        };
        let partitions =
            [waiting(0, &[1, 2], &[]), waiting(1, &[2, 3], &[]), waiting(2, &[1, 2], &[]), waiting(3, &[1, 2], &[1])];
        let text = text(&partitions, "2");
        let [last_leader, eligible, failed_disk] = Vec::from_iter(text.lines())[..] else { panic!("{text}") };
        assert!(last_leader.contains("partitions 0,2: no leader, because the last leader, broker 2,"), "{text}");
        assert!(last_leader.contains("30 seconds") && !last_leader.contains("no replica that is known"), "{text}");
        assert!(eligible.contains("until an eligible replica is back, on broker 2 or 3"), "{text}");
        assert!(failed_disk.contains("partition 3: no leader;") && failed_disk.contains("log directory"), "{text}");
    }

    #[test]
    fn replicas_that_a_reassignment_adds_do_not_count_as_lagging() {
        let mut moving = partition(0, Some(1), &[1, 2], &[1]);
        moving.adding = vec![2];
        assert_eq!(text(&[moving], "1"), "");
    }

    #[test]
    fn min_insync_replicas_is_capped_at_the_number_of_replicas() {
        assert_eq!(text(&[partition(0, Some(1), &[1], &[1])], "2"), "");
        let lagging = text(&[partition(0, Some(1), &[1, 2], &[1])], "3");
        assert!(lagging.contains("acks=all is rejected; start broker 2\n"), "{lagging}");
    }
}
