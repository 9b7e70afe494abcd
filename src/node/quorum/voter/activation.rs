//! The first batches that a new leader writes: the leader change, the voters, the bootstrap records of a new cluster,
//! and the abort of an open metadata transaction (`ActivationRecordsGenerator`).

use std::path::Path;

use bytes::Bytes;
use metadata::records::{AbortTransactionRecord, BeginTransactionRecord, EndTransactionRecord};
use metadata::{Image, Record};
use model::{LeaderEpoch, NodeId, Offset, Timestamp};

use crate::error::StartError;
use crate::files::batches::{self, MAX_BATCH};
use crate::files::control::{Control, Voter};
use crate::files::entry::Proposal;
use crate::files::features;
use crate::files::format::{BOOTSTRAP_FILE, METADATA_DIR};
use crate::files::snapshot::{self, SnapshotId};
use crate::files::voter_set::VoterSet;
use crate::settings::QuorumConfig;
use crate::state::load;
use crate::state::metadata_state_machine::{self, MetadataStateMachine};

/// Builds the first batches of a leader epoch: the leader change, the dynamic voter set if it is new or has changed,
/// and the records of [`activation`]. `granting` lists the voters that voted for this leader.
pub(crate) fn first_batches(
    config: &QuorumConfig,
    state_machine: &MetadataStateMachine,
    own: &Voter,
    granting: Vec<NodeId>,
    epoch: LeaderEpoch,
    now: Timestamp,
) -> Result<Proposal, StartError> {
    let leader = config.node_id;
    let ids = VoterSet::of(state_machine.mark().members.membership()).ids();
    let first = activation(config, state_machine.image(), ids.len(), now)?;
    let mut control = vec![Control::LeaderChange { leader, voters: ids, granting }];
    let (kraft_state, voters_offset) = state_machine.kraft_state();
    // In a dynamic quorum, write the voter set if the log lacks it, or if this voter's directory id or endpoints
    // changed (`LeaderState`).
    let recorded = state_machine.dynamic_voters();
    let voters: Vec<Voter> =
        recorded.iter().map(|voter| if voter.id == own.id { own } else { voter }).cloned().collect();
    if !voters.is_empty() && (voters_offset < Offset(0) || voters != recorded) {
        control.push(Control::KraftVersion(kraft_state.kraft_version));
        control.push(Control::Voters(voters));
    }
    let base = state_machine.mark().position.end;
    let mut bytes = batches::control_batch(base, epoch, now, &control)?.to_vec();
    let version = state_machine.image().metadata_version().unwrap_or_else(|| features::metadata_version(&first));
    let encode = |record: &Record| record.encode(version).map_err(|e| StartError::Encode(e.to_string()));
    let encoded: Vec<Bytes> = first.iter().map(encode).collect::<Result<_, _>>()?;
    for batch in batches::record_batches(base.plus(control.len() as i64), epoch, now, encoded, (MAX_BATCH, i32::MAX))? {
        bytes.extend_from_slice(&batch);
    }
    Proposal::new(bytes.into()).map_err(|e| StartError::Encode(e.to_string()))
}

/// Returns the activation records: an abort if the previous leader left a transaction open, then the bootstrap records
/// if the cluster is new.
fn activation(config: &QuorumConfig, image: &Image, voters: usize, now: Timestamp) -> Result<Vec<Record>, StartError> {
    let mut records: Vec<Record> = Vec::new();
    if image.in_transaction() {
        let reason = Some("Controller failover".to_owned());
        records.push(AbortTransactionRecord { reason, ..Default::default() }.into());
    }
    if image.visible().metadata_version().is_some() {
        return Ok(records);
    }
    let mut bootstrap_records = bootstrap(&config.dir)?;
    let elr_level = features::level_of(&bootstrap_records, "eligible.leader.replicas.version");
    let has_elr = elr_level.is_some_and(|level| level > 0);
    bootstrap_records.extend(controller::first_min_isr_records(has_elr, config.min_insync_replicas));
    if !config.has_default_replication_factor {
        bootstrap_records.extend(controller::await_brokers_record(voters, now));
    }
    if features::metadata_version(&bootstrap_records).has_transactions() {
        let name = Some("Bootstrap records".to_owned());
        records.push(BeginTransactionRecord { name, ..Default::default() }.into());
        records.append(&mut bootstrap_records);
        records.push(EndTransactionRecord::default().into());
    }
    records.append(&mut bootstrap_records);
    Ok(records)
}

/// Reads the bootstrap records of a new cluster from the formatted directory. Since Apache Kafka 4.4 they are in the
/// bootstrap snapshot (KIP-1170); earlier versions write them to `bootstrap.checkpoint` (`BootstrapMetadata`).
/// If neither file has any, returns the default bootstrap records.
///
/// # Errors
/// The records cannot be read, or have feature levels that this node does not support.
pub(crate) fn bootstrap(dir: &Path) -> Result<Vec<Record>, StartError> {
    for path in [dir.join(METADATA_DIR).join(SnapshotId::BOOTSTRAP.file_name()), dir.join(BOOTSTRAP_FILE)] {
        let mut records = Vec::new();
        if host::fs::exists(&path) {
            snapshot::read(&path, |at, bytes| {
                records.push(metadata_state_machine::decode(at, bytes)?);
                Ok(())
            })?;
        }
        if !records.is_empty() {
            let mut image = Image::default();
            records.iter().for_each(|record| image.replay(record));
            load::check_levels(&image)?;
            return Ok(records);
        }
    }
    Ok(features::bootstrap(&[]).unwrap_or_default())
}
