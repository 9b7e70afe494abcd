//! Starting from a directory that Apache Kafka 4.4 has formatted. The bootstrap records exist only in the bootstrap
//! snapshot (KIP-1170) until the first leader writes them to the log.

use metadata::Record;
use metadata::records::FeatureLevelRecord;
use model::Timestamp;

use super::*;
use crate::files::snapshot::KraftState;
use crate::state::metadata_state_machine;

/// A bootstrap snapshot written by Apache Kafka 4.4.0 with `kafka-storage format --standalone --release-version 4.3`.
const SNAPSHOT: &[u8] = include_bytes!("../testdata/kafka-4.4.0-bootstrap.checkpoint");
/// The directory id in `SNAPSHOT`.
const DIRECTORY: &str = "Uwb7J8acRge9EbHdRgi7Og";

/// Formats a directory as Apache Kafka 4.4 does, with this bootstrap snapshot.
fn formatted(snapshot: &[u8]) -> Node {
    let node = Node::formatted(true);
    host::fs::remove_file(node.dir.path().join(BOOTSTRAP_FILE)).unwrap();
    host::fs::write_atomically(node.metadata_dir().join(SnapshotId::BOOTSTRAP.file_name()), snapshot).unwrap();
    let meta = storage::meta_properties::MetaProperties::read(node.dir.path()).unwrap().unwrap();
    let meta = storage::meta_properties::MetaProperties { directory_id: Some(DIRECTORY.parse().unwrap()), ..meta };
    meta.write(node.dir.path(), host::clock::now()).unwrap();
    node
}

#[tokio::test]
async fn the_first_leader_writes_the_bootstrap_records_to_the_log() {
    let node = formatted(SNAPSHOT);
    let (quorum, image, _) = node.start().await;
    assert_eq!(image.metadata_version(), Some(MetadataVersion(30)), "the formatted level should not rise");
    let defaults = image.config(&metadata::ConfigResource::new(metadata::ResourceType::BROKER, "")).unwrap();
    assert!(defaults.contains_key("min.insync.replicas"), "eligible leader replicas need a cluster-wide value");
    quorum.shutdown().await;

    let log =
        crate::files::log::MetadataLog::open(&node.metadata_dir(), &MetadataLogConfig::default(), host::clock::now());
    let mut replayed = Image::default();
    log.unwrap()
        .for_each(Offset(0), |at, _, entry| {
            if let batches::Entry::Record(bytes) = entry {
                replayed.replay(&metadata_state_machine::decode(at, bytes)?);
            }
            Ok(())
        })
        .unwrap();
    assert_eq!(replayed, *image, "the log alone should yield the image, because Apache Kafka 4.4 reads only the log");
    assert!(replayed.has_elr(), "the log should enable eligible leader replicas");

    let (quorum, image_after_restart, _) = node.start().await;
    assert_eq!(image_after_restart, image, "the bootstrap records should be written only once");
    quorum.shutdown().await;
}

#[tokio::test]
async fn an_unsupported_feature_level_is_reported_at_startup() {
    let node = formatted(SNAPSHOT);
    let newer = FeatureLevelRecord { name: "metadata.version".into(), feature_level: 34, ..Default::default() };
    let record = Record::from(newer).encode(MetadataVersion::LATEST).unwrap();
    let timestamps = (Timestamp(0), Timestamp(0));
    snapshot::write(&node.metadata_dir(), SnapshotId::BOOTSTRAP, timestamps, &KraftState::default(), [record]).unwrap();
    let started = Quorum::start(node.config.clone(), None, controller, Arc::new(StandaloneTransport), |_| {}).await;
    let error = started.err().unwrap().to_string();
    assert!(
        error.starts_with("metadata.version is at level 34, and this version of Ottla supports it up to level 33: "),
        "{error}"
    );
}
