//! Sets a node's damaged copy of the metadata aside, so that the node fetches a new copy. This is done only if the
//! quorum does not need the damaged copy.
//!
//! A voter that discards its log could help to elect a leader that lacks committed entries. So the voter first checks
//! that the leader's epoch is at least its own. That leader has every entry that the voter has helped to commit. The
//! voter then waits until a majority of the voters, not counting itself, has that leader's whole log. After that, the
//! voter can safely discard its entries. It keeps the record of its last vote.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use host::task::{self, compiled_once};
use model::{LeaderEpoch, NodeId, Offset};

use super::backup::fetch_all;
use super::copy::MetadataCopy;
use super::node::ignored_path;
use crate::files::format::METADATA_DIR;
use crate::files::mark::RaftMarks;
use crate::files::position::OffsetAndEpoch;
use crate::files::quorum_state::QuorumState;
use crate::files::snapshot::{Kind, SnapshotId};
use crate::observer::{MetadataSource, committed};
use crate::voter::describe::{Description, VoterState};

/// No further copy is set aside if the directory already has this many copies that were set aside.
const MAX_COPIES: usize = 3;
/// How many times the leader is asked whether the other voters have caught up.
const ATTEMPTS: usize = 50;
const PAUSE: Duration = Duration::from_millis(200);

/// What can still be read of a damaged copy.
struct Remains {
    copy: MetadataCopy,
    /// Positions that the log is known to have reached.
    reached: Vec<OffsetAndEpoch>,
    vote: Option<QuorumState>,
}

/// Sets the damaged metadata log in `log_dir` aside, and leaves an empty one in its place. Returns the new path of the
/// damaged log. `controller` is the node's id if the node is a controller. The caller must hold the directory's lock.
///
/// # Errors
/// The quorum may still need the damaged log, or the disk has failed.
#[compiled_once]
pub async fn set_damaged_copy_aside(
    log_dir: &Path,
    controller: Option<NodeId>,
    source: &dyn MetadataSource,
) -> anyhow::Result<PathBuf> {
    let dir = log_dir.to_owned();
    let own = task::blocking(move || Remains::read(&dir, controller.is_some())).await??;
    if let Some(voters) = own.copy.applied.replay.kraft_state.dynamic_voters() {
        source.set_voters(voters);
    }
    let theirs = fetch_all(source).await?;
    ensure!(source.confirm_leader().await?, "no other controller follows the active one");
    ensure!(own.is_part_of(&theirs), "the active controller lacks records of this node's copy");
    if let Some(node) = controller {
        let epoch = own.vote.as_ref().map_or(LeaderEpoch(0), |vote| vote.epoch);
        await_majority_without(node, epoch.max(theirs.applied.epoch), source).await?;
    }
    let dir = log_dir.to_owned();
    Ok(task::blocking(move || set_aside(&dir, own.vote.as_ref())).await??)
}

impl Remains {
    fn read(log_dir: &Path, is_controller: bool) -> anyhow::Result<Self> {
        let prefix = format!("{METADATA_DIR}.");
        let earlier = host::fs::list_dir(log_dir)?.iter().filter(|entry| entry.name.starts_with(&prefix)).count();
        ensure!(
            earlier < MAX_COPIES,
            "{earlier} copies are set aside in {} already: check the disk",
            log_dir.display()
        );
        let dir = log_dir.join(METADATA_DIR);
        let vote = match QuorumState::read(&dir) {
            Err(_) if is_controller => bail!("this controller cannot tell how it has voted"),
            vote => vote.unwrap_or_default(),
        };
        let mut reached = Vec::from_iter(committed::read(&dir));
        if let Ok(Some(marks)) = RaftMarks::read(&dir) {
            reached.push(marks.base.position);
        }
        for file in host::fs::list_dir(&dir)? {
            if let Some((SnapshotId { end, epoch }, Kind::Whole)) = SnapshotId::parse(&file.name) {
                reached.push(OffsetAndEpoch { end, epoch });
            }
        }
        Ok(Self { copy: MetadataCopy::read(&dir, &mut Vec::new())?, reached, vote })
    }

    fn is_part_of(&self, theirs: &MetadataCopy) -> bool {
        let is_reached = |position: &OffsetAndEpoch| {
            let mut until_there = MetadataCopy::empty();
            until_there.applied.end = position.end;
            until_there.applied.epoch = position.epoch;
            theirs.continues(&until_there)
        };
        theirs.continues(&self.copy) && self.reached.iter().all(is_reached)
    }
}

async fn await_majority_without(node: NodeId, epoch: LeaderEpoch, source: &dyn MetadataSource) -> anyhow::Result<()> {
    const NO_ANSWER: &str = "the active controller does not describe the quorum";
    let first = source.describe().await.context(NO_ANSWER)?;
    ensure!(first.epoch >= epoch, "this controller knows a later epoch than the active one");
    for _ in 0..ATTEMPTS {
        task::sleep(PAUSE).await;
        if has_majority_without(node, &first, &source.describe().await.context(NO_ANSWER)?) {
            return Ok(());
        }
    }
    bail!("too few of the other voters have all of the active controller's records")
}

/// Returns true if a majority of the voters, not counting `node`, has all records that the leader had earlier. `first`
/// and `now` describe the quorum at that earlier time and at present. A voter counts only if it has responded to the
/// leader in between, because a voter that is down may be discarding its own damaged log.
fn has_majority_without(node: NodeId, first: &Description, now: &Description) -> bool {
    let Some(leader) = first.voters.iter().find(|voter| voter.id == first.leader) else { return false };
    let has_all = |voter: &&VoterState| {
        voter.id != node && voter.log_end >= leader.log_end && voter.last_fetch > leader.last_fetch
    };
    let is_majority = now.voters.iter().filter(has_all).count() > now.voters.len() / 2;
    now.epoch == first.epoch && leader.log_end > Offset(0) && is_majority
}

fn set_aside(log_dir: &Path, vote: Option<&QuorumState>) -> std::io::Result<PathBuf> {
    let new = ignored_path(log_dir);
    host::fs::create_dir(&new)?;
    if let Some(Err(error)) = vote.map(|vote| vote.write(&new)) {
        host::fs::remove_dir_all(&new)?;
        return Err(error);
    }
    let dir = log_dir.join(METADATA_DIR);
    let former = ignored_path(log_dir);
    host::fs::rename(&dir, &former)?;
    host::fs::rename(&new, &dir)?;
    host::fs::sync_dir(log_dir)?;
    Ok(former)
}

#[cfg(test)]
mod tests {
    use model::{DirectoryId, Timestamp};

    use super::*;

    /// Voter 0 leads. Each voter has a log end offset, and the time of its last answer.
    fn quorum(voters: [(i64, i64); 3]) -> Description {
        let voters = (0..).zip(voters).map(|(id, (end, time))| VoterState {
            id: NodeId(id),
            directory_id: DirectoryId::ZERO,
            log_end: Offset(end),
            last_fetch: Timestamp(time),
            last_caught_up: Timestamp::NONE,
        });
        let voters = voters.collect();
        Description {
            leader: NodeId(0),
            epoch: LeaderEpoch(1),
            high_watermark: Offset(9),
            voters,
            observers: Vec::new(),
        }
    }

    #[test]
    fn only_other_voters_count_that_have_caught_up_and_still_answer() {
        let first = quorum([(9, 100), (5, 90), (9, 90)]);
        let may_forget = |second| has_majority_without(NodeId(2), &first, &quorum([(12, 200), second, (9, 190)]));
        assert_eq!([(9, 190), (8, 190), (9, 90)].map(may_forget), [true, false, false]);
    }
}
