//! The bytes that Aiven's plug-in 1.0.0 wrote under Apache Kafka 4.3.1.

use serde_json::Value;

use super::*;
use crate::manifest::Manifest;
use crate::{ErrorKind, IndexKind, keys};

const INDEXES: &str = r#""segmentIndexes":{"offset":{"position":0,"size":160},"timestamp":{"position":160,"size":144},
    "producerSnapshot":{"position":304,"size":56},"leaderEpoch":{"position":360,"size":8},"transaction":null}"#;
const PLAIN: &str = r#""compression":false,"chunkIndex":{"type":"fixed","originalChunkSize":262144,
    "originalFileSize":1046367,"transformedChunkSize":262144,"finalTransformedChunkSize":259935}"#;
const COMPRESSED: &str = r#""compression":true,"chunkIndex":{"type":"variable","originalChunkSize":262144,
    "originalFileSize":1046367,"transformedChunks":"KLUv/SATmQAAAAAABAAAH2QCAAAJ7AirAAAlNg=="}"#;

fn manifest(chunks: &str) -> String {
    format!(r#"{{"version":"1",{chunks},{INDEXES}}}"#)
}

#[test]
fn manifests_are_read_and_written_as_the_plug_in_does() {
    let dir = tempfile::tempdir().unwrap();
    for (chunks, object_bytes) in [(PLAIN, 1_046_367), (COMPRESSED, 38_393)] {
        let parsed = Manifest::parse("key", manifest(chunks).as_bytes()).unwrap();
        assert_eq!(parsed.stored(parsed.blocks() - 1).end, object_bytes);
        assert_eq!((parsed.index(IndexKind::Time), parsed.index(IndexKind::Transaction)), (160..304, 0..0));
        let mut written: Value = parsed.to_json(&segment(1), &data(dir.path(), 1).0).unwrap().parse().unwrap();
        written.as_object_mut().unwrap().remove("remoteLogSegmentMetadata").unwrap();
        assert_eq!(written, manifest(chunks).parse::<Value>().unwrap());
    }
}

#[test]
fn a_manifest_that_cannot_be_used_is_an_error() {
    for (from, to, kind) in [
        (r#""version":"1""#, r#""version":"2""#, ErrorKind::Unsupported),
        (r#""version":"1""#, r#""version":"1","encryption":{}"#, ErrorKind::Unsupported),
        ("262144", "0", ErrorKind::Corrupt),
        ("1046367", "2046367", ErrorKind::Corrupt),
        ("KLUv", "AAAA", ErrorKind::Corrupt),
        ("leaderEpoch", "other", ErrorKind::Corrupt),
        ("}}", "", ErrorKind::Corrupt),
    ] {
        let error = Manifest::parse("key", manifest(COMPRESSED).replace(from, to).as_bytes()).unwrap_err();
        assert_eq!(error.kind, kind, "{from}: {error}");
    }
}

#[test]
fn custom_metadata_is_the_plug_ins_and_names_the_objects() {
    const NAME: &str = "t-4jXVqDHOSzCWBlrgDa0qgw/1/00000000000000000000-4iRnkrZZQPeGknGduvB8Fw";
    let recorded = [b"\x03\x00\x03\xc2\xf4\x04\x01\x05\x05pre/\x02GG", NAME.as_bytes()].concat();
    let fields = "rsm.config.custom.metadata.fields.include=REMOTE_SIZE,OBJECT_PREFIX,OBJECT_KEY";
    let config = node(&format!("rsm.config.key.prefix=pre/ {fields}")).remote_store.unwrap();
    let own = RemoteSegment {
        partition: TopicPartition::new("t", 1),
        topic_id: "4jXVqDHOSzCWBlrgDa0qgw".parse().unwrap(),
        id: "4iRnkrZZQPeGknGduvB8Fw".parse().unwrap(),
        start_offset: Offset(0),
        custom_metadata: None,
    };
    assert_eq!(keys::custom_metadata(&config, &own, 40_225).unwrap(), recorded);

    let key = |bytes: &[u8]| {
        keys::key("new/", &RemoteSegment { custom_metadata: Some(bytes.to_vec().into()), ..segment(1) }, "log")
    };
    assert_eq!(key(&recorded).unwrap(), format!("pre/{NAME}.log"));
    assert!(key(&recorded[..20]).is_err());
    assert!(key(b"\x01\x01\x04\x04../").is_err(), "a key must not leave the folder");
}
