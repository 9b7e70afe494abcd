//! Every decision about a node's directories. Does no I/O. In each table, the first case that holds applies.
//!
//! Two things must never happen. An empty log must not become the leader in place of one on a disk that is only away,
//! because the real logs would be truncated to match it. And the only good copy of a log must not be set aside. An
//! empty directory proves nothing, since it may be the mount point of a missing disk. So a log is created again only if
//! another broker leads the partition, and thus has all committed records, or if the operator has *given up* the disk.
//!
//! | | the directories ([`Survey::plan`]) | the node |
//! |---|---|---|
//! | 1 | the metadata directory is unreadable, or some log directory is and none is formatted | refuses |
//! | 2 | a directory is from ZooKeeper's time, and the node is not a migrated broker | refuses |
//! | 3 | a `meta.properties` is invalid, names another node or cluster, or repeats a directory id | refuses |
//! | 4 | none is formatted, and a container finds its own logs directly inside all of them | formats all |
//! | 5 | none is formatted, and one has data, or a folder that is named like a partition | refuses |
//! | 6 | another directory has a metadata log that is not older than the configured one | refuses |
//! | 7 | none is formatted, in a container | formats all |
//! | 8 | one of Kafka's stock directories in `/tmp` is unformatted, outside a container | refuses |
//! | 9 | none is formatted, and the configuration names other controllers | refuses |
//! | 10 | none is formatted | founds a cluster |
//! | 11 | the metadata directory is unformatted | formats it if the metadata log was moved there, or refuses |
//! | 12 | no log directory is formatted, outside a container | refuses |
//! | 13 | otherwise | starts, and sets older metadata logs aside |
//!
//! | | a log directory of a node that starts ([`Step`]) | is |
//! |---|---|---|
//! | 14 | it is unreadable | offline |
//! | 15 | it is formatted | used, and gets an id if it has none |
//! | 16 | the node is no broker | formatted |
//! | 17 | a replica may be on a missing disk, and no other broker leads it ([`ReplicaSurvey::plan`]) | offline |
//! | 18 | otherwise | formatted |
//!
//! | | a directory id that replicas are assigned to (KIP-858), but that no log directory has | is |
//! |---|---|---|
//! | 19 | it is in `ottla.lost.log.dir.ids`, or an earlier format has given it up | given up |
//! | 20 | this is the first start since a log directory was formatted, and all are formatted and online | given up |
//! | 21 | otherwise | *missing* |
//!
//! | | a partition with logs in the online directories ([`choose_copy`]) | keeps |
//! |---|---|---|
//! | 22 | another broker leads it | the log in the assigned directory, or else the latest |
//! | 23 | its directory is missing, and the logs are left over from earlier use of their directories | none yet |
//! | 24 | all other logs may give way to one ([`FoundLog::replaces`]) | that log |
//! | 25 | otherwise | none yet |
//!
//! | | a replica without a current log ([`Vacancy::check`]) | gets |
//! |---|---|---|
//! | 26 | at the start it has a future log, and no directory is offline or missing | the future log |
//! | 27 | it has no future log, and is new or assigned to an online directory | a new log |
//! | 28 | some directory is offline | no log |
//! | 29 | it has a future log or its directory is missing, and no other broker leads it | no log yet |
//! | 30 | otherwise | a new log |

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use config::NodeConfig;
use model::{ClusterId, DirectoryId, LogSummary, Offset, TopicPartition};
use sorting::Collect as _;

use self::Refusal::{Conflict, Unprepared};
use super::moving;
use super::survey::{Disk, Found, ReplicaSurvey, State, Survey};
use crate::dirs::METADATA_DIR;
use crate::manager::{CreateError, is_log_name};

/// Kafka's default log directory, and the one in its sample configuration. A reboot may empty them, and so does each
/// restart under systemd's `PrivateTmp`. A node that formatted them by itself would then start anew, and look healthy.
const STOCK_DIRS: [&str; 2] = ["/tmp/kafka-logs", "/tmp/kraft-combined-logs"];

/// What a node does with its directories. After a format, it surveys them again.
#[derive(Debug, PartialEq, Eq)]
pub enum Plan {
    /// Format all directories for a new cluster of one node.
    FoundCluster,
    /// Format all directories for this cluster, as Kafka's images do.
    FormatAll(String),
    /// Format the directory that the metadata log was moved to.
    FormatMetadataDir(ClusterId),
    /// Open the directories.
    Open(Opening),
}

/// How to open the log directories of a formatted node.
#[derive(Debug, PartialEq, Eq)]
pub struct Opening {
    pub(crate) cluster_id: ClusterId,
    /// The log directories, in the order of `log.dirs`.
    pub steps: Vec<(PathBuf, Step)>,
    /// The directories whose metadata logs are to be renamed to `*-stray`.
    pub older_metadata_logs: Vec<PathBuf>,
}

/// What becomes of a log directory.
#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    /// Use it, with this id.
    Use(DirectoryId),
    /// Write `meta.properties` with a new directory id.
    GiveId,
    /// Give the directory an id only in memory. The [`ReplicaPlan`] decides whether it is formatted.
    Defer,
    /// Leave the directory offline, for this reason.
    Offline(String),
}

/// Why a node does not start. The message is meant for the operator.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// Existing data contradicts the configuration.
    #[error("{0}")]
    Conflict(String),
    /// A directory is absent, empty or unreadable. A mount or a format before the start may still mend that.
    #[error("{0}")]
    Unprepared(String),
}

impl Survey {
    /// Decides the cases 1 to 16. `company` is a sign that the cluster has other controllers, if there is one. It
    /// matters only if no directory is formatted.
    pub fn plan(&self, node: &NodeConfig, company: Option<&str>) -> Result<Plan, Refusal> {
        let (own, is_container) = (&self.metadata_dir, node.container_cluster_id.is_some());
        let has_formatted_log_dir = self.log_dirs.iter().any(|dir| dir.meta().is_some());
        for dir in self.all().filter(|dir| !has_formatted_log_dir || dir.path == own.path) {
            if let State::Unreadable(error) = &dir.state {
                return Err(Unprepared(format!("{dir} cannot be used: {error}")));
            }
        }
        let formatted = self.check_identities(node)?;
        let has_only_lost_its_ids = is_container && self.all().all(|dir| self.has_own_logs(dir));
        if formatted.is_none() && !has_only_lost_its_ids {
            self.all().try_for_each(check_holds_no_data)?;
        }
        // A change of `log.dirs` or `metadata.log.dir` may leave the log behind, and the node would begin another.
        if let Some((from, _)) = self.other_metadata_logs.iter().find(|(_, is_older)| !is_older) {
            let command = moving::command(node, &from.path, own);
            return Err(Conflict(format!(
                "the metadata log is in {from}/{METADATA_DIR}, but the configuration expects it in {own}: set \
                 metadata.log.dir={from}, or move the log with `{command}`"
            )));
        }
        let is_stock = |dir: &&Found| STOCK_DIRS.iter().any(|stock| dir.path == Path::new(stock));
        if !is_container && let Some(dir) = self.all().filter(is_stock).find(|dir| dir.is_unformatted()) {
            return Err(Unprepared(format!(
                "{dir} is not formatted, and /tmp may be emptied at any restart: set log.dirs to a directory that \
                 lasts. To keep the data in /tmp anyway, run `ottla format` first"
            )));
        }
        let Some((other, cluster_id)) = formatted else { return plan_new_node(node, own, company) };
        if own.is_unformatted() && own.has_metadata_folder {
            return Ok(Plan::FormatMetadataDir(cluster_id.clone()));
        }
        if own.is_unformatted() {
            return Err(Unprepared(format!(
                "{own} is not formatted, although it is for the metadata log and {other} is formatted: mount its \
                 disk, or correct the path. Only if the disk is new, run `ottla format --ignore-formatted \
                 --cluster-id={cluster_id}` with this node's --config"
            )));
        }
        if !has_formatted_log_dir && !is_container {
            let paths = Vec::from_iter(self.log_dirs.iter().map(Found::to_string)).join(", ");
            return Err(Unprepared(format!(
                "none of the log directories ({paths}) is formatted: mount their disks. If they are new, run `ottla \
                 format` first"
            )));
        }
        let steps = self.log_dirs.iter().map(|dir| (dir.path.clone(), step(node, dir))).collect();
        let older_metadata_logs = self.other_metadata_logs.iter().map(|(dir, _)| dir.path.clone()).collect();
        Ok(Plan::Open(Opening { cluster_id: cluster_id.clone(), steps, older_metadata_logs }))
    }

    /// Cases 2 and 3. Returns the first formatted directory, with the cluster id that all of them share.
    fn check_identities(&self, node: &NodeConfig) -> Result<Option<(&Found, &ClusterId)>, Refusal> {
        // The KRaft metadata does not list the partitions of a broker that still uses ZooKeeper, so all its logs would
        // become strays. A migrated broker (KIP-866) has a copy of the metadata log, and is not a controller.
        let is_migrated = !node.is_controller && self.metadata_dir.has_metadata_folder;
        let first = self.all().find_map(|dir| Some((dir, &dir.meta()?.cluster_id)));
        for (index, dir) in self.all().enumerate() {
            let message = match (&dir.state, first) {
                _ if dir.is_from_zookeeper && !is_migrated => format!(
                    "{dir} was formatted by a broker that used ZooKeeper: migrate its cluster to KRaft with Apache \
                     Kafka first, and keep the node a broker only"
                ),
                (State::Invalid(error), _) => format!("{dir}: {error}"),
                (State::Formatted(meta), _) if meta.node_id != node.node_id => format!(
                    "{dir} belongs to node {}, not to node {}: use its node.id or another directory",
                    meta.node_id, node.node_id
                ),
                (State::Formatted(meta), Some((other, expected))) if meta.cluster_id != *expected => {
                    format!("{dir} belongs to cluster {}, but {other} belongs to {expected}", meta.cluster_id)
                }
                // Compare the ids of the log directories only: the metadata directory may be one of them.
                _ => match self.log_dirs.iter().skip(index + 1).find(|other| other.has_id_of(dir)) {
                    Some(twin) => format!("{twin} is the same directory as {dir}, or a copy of it"),
                    None => continue,
                },
            };
            return Err(Conflict(message));
        }
        Ok(first)
    }

    /// Case 4. Data that lies deeper belongs to a node whose directory is below this one.
    fn has_own_logs(&self, dir: &Found) -> bool {
        let State::WithData(folder) = &dir.state else { return false };
        let name = folder.to_string_lossy();
        is_log_name(&name) && (name == METADATA_DIR) == (dir.path == self.metadata_dir.path)
    }
}

/// Case 5. A broker would take the folders there for stray logs, and rename them.
fn check_holds_no_data(dir: &Found) -> Result<(), Refusal> {
    match &dir.state {
        State::WithData(folder) => Err(Conflict(format!(
            "{dir} is not formatted, but {} has data of an earlier cluster: correct log.dirs, or choose an empty \
             directory. If only meta.properties is lost, run `ottla format` with the cluster's id",
            dir.path.join(folder).display()
        ))),
        State::WithNamesake(name) => Err(Conflict(format!(
            "{dir} is not formatted, and a broker would take {dir}/{name} for a partition: correct log.dirs, or \
             choose an empty directory"
        ))),
        _ => Ok(()),
    }
}

/// Cases 7, 9 and 10.
fn plan_new_node(node: &NodeConfig, metadata_dir: &Found, company: Option<&str>) -> Result<Plan, Refusal> {
    if let Some(cluster_id) = &node.container_cluster_id {
        return Ok(Plan::FormatAll(cluster_id.clone()));
    }
    let Some(sign) = company else { return Ok(Plan::FoundCluster) };
    let may_stand_alone = node.is_controller && node.voters.is_empty();
    let or_standalone = if may_stand_alone { ", with --standalone only if the cluster is new" } else { "" };
    Err(Unprepared(format!(
        "{metadata_dir} is not formatted, and {sign}: run `ottla format` with the cluster's id first{or_standalone}. \
         If this node has had data, check before that its disk is mounted"
    )))
}

/// Cases 14 to 16.
fn step(node: &NodeConfig, dir: &Found) -> Step {
    match &dir.state {
        State::Unreadable(error) => Step::Offline(error.clone()),
        // Apache Kafka wrote no directory id before 3.7.
        State::Formatted(meta) => meta.directory_id.map_or(Step::GiveId, Step::Use),
        _ if node.is_broker => Step::Defer,
        _ => Step::GiveId,
    }
}

/// What a broker does about the directories that the metadata expects.
#[derive(Debug, Default)]
pub struct ReplicaPlan {
    pub(crate) missing: BTreeSet<DirectoryId>,
    /// The ids that a format has given up, before this start or an earlier one. They replace the marks of a format,
    /// even if there are none.
    pub(crate) given_up: BTreeSet<DirectoryId>,
    /// The directories that have such a mark or list.
    pub(crate) with_list: Vec<DirectoryId>,
    /// A replica that keeps the unformatted directories offline. If there is none, they are formatted.
    pub(crate) waiting: Option<TopicPartition>,
    pub(crate) led_elsewhere: BTreeSet<TopicPartition>,
}

impl ReplicaSurvey {
    /// Returns the partitions whose log may be on a missing disk, or that have several logs. The plan depends on which
    /// of them another broker leads.
    pub fn in_doubt(&self) -> BTreeSet<TopicPartition> {
        let missing = self.plan(BTreeSet::new()).missing;
        let is_in_doubt = |at: &&TopicPartition| self.may_be_elsewhere(at, &missing) || self.count_logs(at) > 1;
        self.assigned.keys().filter(is_in_doubt).cloned().collect_set()
    }

    /// Decides the cases 17 to 21. `led_elsewhere` are the partitions whose leaders have just confirmed that they lead.
    pub fn plan(&self, led_elsewhere: BTreeSet<TopicPartition>) -> ReplicaPlan {
        let mut missing = self.assigned.values().copied().collect_set();
        missing.retain(|id| !is_reserved(*id) && self.disks.iter().all(|disk| disk.id != *id));
        let mut given_up = self.disks.iter().flat_map(|disk| disk.given_up.iter().flatten()).copied().collect_set();
        // A format leaves every directory formatted and readable. If one is not, its disk has gone away since, and we
        // cannot tell its id from the ids that the operator meant.
        let are_all_usable = self.disks.iter().all(|disk| !disk.is_unformatted && !disk.is_offline);
        // Apache Kafka leaves the mark in place, so it is stale if a broker has run on the directory since. Logs that
        // were only copied there are still assigned to their old directory.
        let was_used = |disk: &Disk| disk.logs.iter().any(|at| self.assigned.get(at) == Some(&disk.id));
        if are_all_usable && self.disks.iter().any(|disk| disk.is_marked && !was_used(disk)) {
            given_up.extend(&missing);
        }
        missing.retain(|id| !given_up.contains(id) && !self.lost_ids.contains(id));
        let is_lacking = |at: &&TopicPartition| self.count_logs(at) == 0 && self.may_be_elsewhere(at, &missing);
        let waiting = self.assigned.keys().filter(is_lacking).find(|at| !led_elsewhere.contains(at)).cloned();
        let with_list = self.disks.iter().filter(|disk| disk.given_up.is_some()).map(|disk| disk.id).collect();
        ReplicaPlan { missing, given_up, with_list, waiting, led_elsewhere }
    }

    fn may_be_elsewhere(&self, at: &TopicPartition, missing: &BTreeSet<DirectoryId>) -> bool {
        let Some(id) = self.assigned.get(at) else { return false };
        let has_unformatted = self.disks.iter().any(|disk| disk.is_unformatted);
        // The metadata does not say where a lost replica was, and it may already name the target of a move.
        let is_moving = self.disks.iter().any(|disk| disk.future_logs.contains(at));
        missing.contains(id)
            || (*id == DirectoryId::LOST_DIR && has_unformatted)
            || (is_moving && (has_unformatted || !missing.is_empty()))
    }

    fn count_logs(&self, at: &TopicPartition) -> usize {
        self.disks.iter().filter(|disk| disk.logs.contains(at)).count()
    }
}

impl ReplicaPlan {
    /// Case 26. If nothing can hide the current log, a move was interrupted while it swapped the two logs, or the
    /// future log is the only copy left.
    pub(crate) fn promotes_future_logs(&self, has_offline_dir: bool) -> bool {
        !has_offline_dir && self.missing.is_empty()
    }
}

/// Ids below 100 name no directory. For example, one of them marks a replica as lost.
pub(crate) fn is_reserved(id: DirectoryId) -> bool {
    id.0.as_u128() < 100
}

/// One of a partition's logs. A disk that returns brings back logs that were meanwhile created again elsewhere. Apache
/// Kafka also leaves two logs behind if it is killed at the end of a move.
#[derive(Debug, Default)]
pub(crate) struct FoundLog {
    pub(crate) summary: LogSummary,
    pub(crate) is_damaged: bool,
    /// True if the partition is replicated, and the checkpoints of this log's directory list it. They would not list a
    /// log that an operator has just moved here from the assigned directory.
    pub(crate) is_left_over: bool,
}

/// Cases 22 to 25. Returns the index of the log to keep. `logs` are in the order of preference: the log in the assigned
/// directory, and then the latest.
pub(crate) fn choose_copy(logs: &[FoundLog], is_dir_missing: bool, is_led_elsewhere: bool) -> Option<usize> {
    if is_led_elsewhere {
        return Some(0);
    }
    if is_dir_missing && logs.iter().all(|log| log.is_left_over) {
        return None;
    }
    logs.iter().position(|log| logs.iter().all(|other| std::ptr::eq(log, other) || log.replaces(other)))
}

impl FoundLog {
    /// Returns true if no data is lost by keeping this log and setting `other` aside.
    fn replaces(&self, other: &Self) -> bool {
        let (ours, theirs) = (&self.summary, &other.summary);
        if theirs.is_blank() {
            return true;
        }
        // Offsets alone prove nothing, because a partition begins again at 0 after its disk was given up. An old log
        // with the offsets 100 to 120 would seem to have deleted the records 0 to 50 of the new one.
        //
        // A log whose records were all deleted has no epoch. If it ends where `other` does, it has deleted just the
        // records of `other`, and they must not come back.
        let has_deleted_theirs = ours.start == ours.end && ours.end == theirs.end;
        let is_older = ours.last_epoch() < theirs.last_epoch() && !has_deleted_theirs;
        if self.is_damaged || is_older {
            return false;
        }
        let is_later = ours.last_epoch() > theirs.last_epoch();
        // We may lack the last records of `other`, if they were never committed and a later leader has written
        // different records at those offsets. That can happen when a leader's disk dies. But the two logs must have
        // their first records in common. Otherwise this log may have been started from scratch.
        let fork = ours.keeps_of(theirs);
        let is_tail_replaced =
            is_later && fork > Offset(0) && fork >= theirs.high_watermark && ours.high_watermark > fork;
        ours.covers(theirs) || is_tail_replaced
    }
}

/// A replica without a current log.
#[derive(Debug, Default)]
pub(crate) struct Vacancy {
    /// True if the metadata assigns the replica to an online directory, or has never assigned it to any.
    pub(crate) is_new_or_at_home: bool,
    pub(crate) is_dir_missing: bool,
    pub(crate) has_future_log: bool,
    pub(crate) has_offline_dir: bool,
    pub(crate) is_led_elsewhere: bool,
}

impl Vacancy {
    /// Cases 27 to 30. Checks that the replica may get a new log.
    pub(crate) fn check(&self, at: &TopicPartition) -> Result<(), CreateError> {
        if self.is_new_or_at_home && !self.has_future_log {
            return Ok(());
        }
        // The replicas of an offline disk would fill the others, and would not move back once it is online.
        if self.has_offline_dir {
            return Err(CreateError::Offline(at.clone()));
        }
        if (self.has_future_log || self.is_dir_missing) && !self.is_led_elsewhere {
            return Err(CreateError::AwaitsLeader(at.clone()));
        }
        Ok(())
    }
}
