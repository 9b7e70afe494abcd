//! Records that name a schema.

use model::SubjectStrategy::{self, Record, Topic, TopicRecord};
use model::batch::{Batch, BatchBuilder, BatchSettings, Header, for_each_tagged_record};
use model::{SchemaDemand, SchemaTag, Timestamp};
use serde_json::{Value, json};

use super::Registry;
use crate::Guid;

fn admits(registry: &Registry, strategy: SubjectStrategy, value: Option<&[u8]>, header: Option<&[u8]>) -> bool {
    let mut builder = BatchBuilder::new(BatchSettings::default());
    builder.append(Some(b"plain"), value, &[Header { key: b"__value_schema_id", value: header }], Timestamp(1));
    let bytes = builder.build().unwrap();
    let demand = SchemaDemand { key: None, value: Some(strategy) };
    let mut tags = Vec::new();
    let scan = for_each_tagged_record(&Batch::first(&bytes).unwrap(), 1 << 20, demand, |_, of_record| {
        tags.extend(of_record.into_iter().flatten());
    });
    assert_eq!(scan.outcome, Ok(()));
    assert_eq!(SchemaTag::decode_all(&SchemaTag::encode_all(tags.clone())).as_ref(), Some(&tags));
    tags.into_iter().all(|it| registry.state.admits("t", it))
}

fn admitted_ids(registry: &Registry, strategy: SubjectStrategy) -> Vec<u8> {
    (0..9).filter(|id| admits(registry, strategy, Some(&[0, 0, 0, 0, *id]), None)).collect()
}

#[test]
fn an_id_counts_only_under_the_subject_of_the_strategy() {
    let mut registry = Registry::default();
    for (subject, name) in [("t-value", "A"), ("t-key", "B"), ("n.C", "n.C"), ("t-D", "D"), ("u-E", "E")] {
        registry.register(subject, name);
    }
    for (subject, format, text) in
        [("p.M.N", "PROTOBUF", "package p; message M { message N {} }"), ("t-J", "JSON", r#"{"title":"J"}"#)]
    {
        registry.call("POST", &format!("/subjects/{subject}/versions"), &json!({"schemaType": format, "schema": text}));
    }
    assert_eq!([Topic, Record, TopicRecord].map(|it| admitted_ids(&registry, it)), [vec![1], vec![3, 6], vec![4, 7]]);
    registry.call("DELETE", "/subjects/t-value", &Value::Null);
    assert!(admitted_ids(&registry, Topic).is_empty());
    registry.call("PUT", "/config/t-value", &json!({"alias": "u-E"}));
    assert_eq!(admitted_ids(&registry, Topic), [5]);
}

#[test]
fn a_header_comes_first_and_a_null_needs_no_schema() {
    let mut registry = Registry::default();
    let guid = Guid::parse(registry.register(":.east:t-value", "A")["guid"].as_str().unwrap()).unwrap();
    assert!(admits(&registry, Topic, Some(b"x"), Some(&[&[1][..], &guid.0.to_be_bytes()].concat())));
    assert!(!admits(&registry, Topic, Some(&[0, 0, 0, 0, 1]), Some(&[1; 17])));
    assert!(admits(&registry, Topic, None, None));
    for value in [&b""[..], &[0, 0, 0, 1], b"plain text"] {
        assert!(!admits(&registry, Topic, Some(value), None));
    }
}
