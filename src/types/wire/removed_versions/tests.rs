//! Bad input. The compat suite compares each version with Apache Kafka 3.9.

use super::*;

/// OffsetCommit v1 of the group `g`, up to its topics.
const BEGINNING: &[u8] = b"\0\x08\0\x01\0\0\0\x07\xff\xff\0\x01g\xff\xff\xff\xff\0\0";

#[test]
fn a_request_that_ends_early_is_malformed() {
    let request = [BEGINNING, b"\0\0\0\x01\0\x01t\0\0\0\x01", &[0; 22]].concat();
    let removed = RemovedVersion::of(&request).unwrap();
    assert!(matches!(removed.rewrite_request(&request), Ok(Rewritten::Request(it)) if it.starts_with(&[0, 8, 0, 2])));
    for length in 0..request.len() {
        assert_eq!(removed.rewrite_request(&request[..length]), Err(Malformed::Truncated));
    }
}

#[test]
fn a_huge_array_is_refused_before_it_is_read() {
    let request = [BEGINNING, &i32::MAX.to_be_bytes()].concat();
    assert_eq!(RemovedVersion::of(&request).unwrap().rewrite_request(&request), Err(Malformed::TooMany(MAX_ENTRIES)));
}
