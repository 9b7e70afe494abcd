//! Tests on a folder, and on a stand-in for S3. Every bucket here has static keys and a loopback endpoint.

mod bucket;
mod cache;
mod folder;
mod formats;

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use config::{NodeConfig, preset};
use model::{LeaderEpoch, NodeId, Offset, Timestamp, TopicPartition, Uuid};

use crate::{RemoteSegment, RemoteStore, SegmentData};

const MIB: u64 = 1 << 20;

fn node(settings: &str) -> NodeConfig {
    let text = format!("remote.log.storage.system.enable=true {settings}").replace(' ', "\n");
    let own = config::parse_properties(&text).unwrap();
    NodeConfig::from_settings(preset::single_node().into_iter().chain(own).collect()).unwrap()
}

fn open(settings: &str) -> RemoteStore {
    RemoteStore::open(&node(settings)).unwrap().unwrap()
}

fn segment(number: u8) -> RemoteSegment {
    RemoteSegment {
        partition: TopicPartition::new("t", 0),
        topic_id: Uuid::from_bytes([7; 16]),
        id: Uuid::from_bytes([number; 16]),
        start_offset: Offset(9),
        custom_metadata: None,
    }
}

/// Returns a segment whose bytes differ at every multiple of a block, and its `.log` file's content.
fn data(dir: &Path, size: u64) -> (SegmentData, Bytes) {
    let pattern: Vec<u8> = (0..65_521u32).map(|at| (at.wrapping_mul(2_654_435_761) >> 11) as u8).collect();
    let mut bytes = pattern.repeat(size as usize / pattern.len() + 1);
    bytes.truncate(size as usize);
    let path = dir.join(format!("{size}.log"));
    std::fs::write(&path, &bytes).unwrap();
    let data = SegmentData {
        log: Arc::new(host::fs::File::open_read(&path).unwrap()),
        size,
        offset_index: "offsets".into(),
        time_index: Bytes::new(),
        producer_snapshot: "producers".into(),
        leader_epoch_checkpoint: "epochs".into(),
        transaction_index: None,
        end_offset: Offset(99),
        max_timestamp: Timestamp(5),
        broker_id: NodeId(1),
        event_timestamp: Timestamp(6),
        leader_epochs: vec![(LeaderEpoch(0), Offset(9))],
    };
    (data, bytes.into())
}
