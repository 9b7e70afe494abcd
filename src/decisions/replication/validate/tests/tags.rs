//! The schema tags that a validation finds.

use model::{SchemaId, SubjectStrategy};

use super::*;

fn demanding() -> Rules {
    Rules { schemas: SchemaDemand { key: None, value: Some(SubjectStrategy::Topic) }, ..Rules::default() }
}

/// Returns a batch whose values name these schemas.
fn naming(ids: impl IntoIterator<Item = i32>) -> Vec<u8> {
    let mut builder = BatchBuilder::new(BatchSettings { compression: Compression::Lz4, ..BatchSettings::default() });
    for id in ids {
        builder.append(None, Some(&[&[0][..], &id.to_be_bytes()].concat()), &[], NOW);
    }
    builder.build().unwrap().to_vec()
}

fn tags_of(bytes: &[u8], rules: &Rules) -> Result<BTreeSet<SchemaTag>, BatchError> {
    inspect(&Bytes::copy_from_slice(bytes), rules, NOW).1.tags.unwrap()
}

#[test]
fn tags_are_found_even_in_a_batch_that_is_rejected() {
    let valid = naming([1, 1, 2, 1]);
    let tags = tags_of(&valid, &demanding()).unwrap();
    assert_eq!(Vec::from_iter(tags.iter().map(|tag| tag.id)), [1, 2].map(|id| Some(SchemaId::Number(id))));
    let with_base_offset = with(valid.clone(), 7, &[1]);
    let compacted = Rules { compacted: true, ..demanding() };
    for (bytes, rules) in [(with_base_offset, demanding()), (valid.repeat(2), demanding()), (valid, compacted)] {
        assert_eq!(code(&bytes, &rules), ErrorCode::InvalidRecord);
        assert_eq!(tags_of(&bytes, &rules).as_ref(), Ok(&tags));
    }
}

#[test]
fn an_unreadable_batch_has_no_tags() {
    let mut flipped = naming([1]);
    *flipped.last_mut().unwrap() ^= 1;
    assert!(matches!(tags_of(&flipped, &demanding()), Err(BatchError::Crc { .. })));
    let understated = with(naming(0..20_000), 57, &1i32.to_be_bytes());
    assert!(matches!(tags_of(&understated, &demanding()), Err(BatchError::Records(_))));
    let limited = Rules { max_decompressed_bytes: 100_000, ..demanding() };
    assert_eq!(tags_of(&understated, &limited), Err(BatchError::TooLarge(100_000)));
}

#[test]
fn the_tags_and_the_named_records_are_limited() {
    let bytes = naming(0..20_000);
    let mut tags = tags_of(&bytes, &demanding()).unwrap();
    assert_eq!(tags.len(), MAX_TAGS + 1);
    tags.pop_first();
    let found = find_tagged_records(&bytes, &demanding(), &tags).unwrap();
    assert_eq!(Vec::from_iter(found.iter().map(|(index, _)| *index)), Vec::from_iter(1..=1000));
}
