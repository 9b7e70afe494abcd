//! Tests the encoding of the messages between voters, which a quorum of several releases depends on.

use model::{LeaderEpoch, Offset};
use openraft::EntryPayload;

use super::*;
use crate::files::entry::log_id;
use crate::tests::hex;
use crate::voter::raft::members;

fn envelope() -> Envelope {
    Envelope { cluster: ClusterId("c".into()), from: NodeId(1), directory: Uuid::from_bytes([7; 16]), to: NodeId(2) }
}

fn all() -> Vec<Message> {
    let vote = Vote::new_committed(3, 1);
    let entries = vec![
        Entry { log_id: log_id(3, 6), payload: EntryPayload::Blank },
        Entry { log_id: log_id(3, 7), payload: EntryPayload::Blank },
    ];
    let prev_log_id = Some(log_id(2, 5));
    let mark = RaftMark {
        id: prev_log_id,
        position: OffsetAndEpoch { end: Offset(9), epoch: LeaderEpoch(2) },
        members: members(&[NodeId(1), NodeId(2)]),
    };
    let point = Point { id: log_id(2, 5), position: mark.position, timestamp: model::Timestamp(77) };
    vec![
        Message::PreVote { term: 4, last: prev_log_id },
        Message::PreVoteResponse { granted: true },
        Message::Vote(VoteRequest::new(Vote::new(4, 2), None)),
        Message::VoteResponse(VoteResponse { vote: vote::undecided(0), vote_granted: true, last_log_id: prev_log_id }),
        Message::Append(AppendEntriesRequest { vote, prev_log_id, entries, leader_commit: prev_log_id }),
        Message::AppendResponse(AppendResponse::Success),
        Message::AppendResponse(AppendResponse::Conflict),
        Message::AppendResponse(AppendResponse::HigherVote(vote)),
        Message::Snapshot { vote, mark, at: 17, bytes: Bytes::from_static(b"abc"), done: true },
        Message::SnapshotResponse { vote, received: 20 },
        Message::EndQuorumEpoch { term: 3 },
        Message::EndQuorumEpochResponse,
        Message::DivergingLog,
        Message::Part { vote, transfer: 7, at: 3, total: 99, bytes: Bytes::from_static(b"abc") },
        Message::PartResponse { vote, received: 6 },
        Message::Probe,
        Message::ProbeResponse { is_voter: true, has_records: false, last: prev_log_id },
        Message::Compare(Account { term: 3, committed: None, tail: vec![point, point] }),
        Message::CompareResponse(Verdict {
            diverges: true,
            committed: Some(point),
            led_term: 3,
            is_established: false,
        }),
    ]
}

/// The kind and the body of each message of [`all`], as released versions send them.
const RELEASED: [&str; 19] = [
    "00 0000000000000004 01 0000000000000002 0000000000000005",
    "01 01",
    "02 0000000000000004 01 0000000000000002 00",
    "03 0000000000000000 00 01 01 0000000000000002 0000000000000005",
    "04 0000000000000003 02 0000000000000001 01 0000000000000002 0000000000000005 01 0000000000000002 \
     0000000000000005 03 0000000000000003 0000000000000006 00 0000000000000003 0000000000000007 00",
    "05 00",
    "05 02",
    "05 03 0000000000000003 02 0000000000000001",
    "06 0000000000000003 02 0000000000000001 01 0000000000000002 0000000000000005 0000000000000009 00000002 00 \
     02 03 0000000000000001 0000000000000002 01 0000000000000011 01 04 616263",
    "07 0000000000000003 02 0000000000000001 0000000000000014",
    "08 0000000000000003",
    "09",
    "0a",
    "0b 0000000000000003 02 0000000000000001 0000000000000007 0000000000000003 0000000000000063 04 616263",
    "0c 0000000000000003 02 0000000000000001 0000000000000006",
    "00 0000000000000000 00",
    "0d 01 00 01 0000000000000002 0000000000000005",
    "0e 0000000000000003 01 03 0000000000000002 0000000000000005 0000000000000009 00000002 000000000000004d \
     0000000000000002 0000000000000005 0000000000000009 00000002 000000000000004d",
    "0f 01 00 0000000000000003 02 0000000000000002 0000000000000005 0000000000000009 00000002 000000000000004d",
];

#[test]
fn messages_have_the_bytes_of_released_versions() {
    let envelope_bytes = hex("02 63 00000001 07070707070707070707070707070707 00000002");
    assert_eq!(all().len(), RELEASED.len());
    for (message, released) in all().into_iter().zip(RELEASED.map(hex)) {
        let bytes = [&[1, released[0]], &envelope_bytes[..], &released[1..]].concat();
        assert_eq!(message.encode(&envelope()), bytes, "{message:?}");
        assert_eq!(format!("{:?}", Message::decode(&bytes).unwrap().1), format!("{message:?}"));
    }
}

#[test]
fn a_probe_is_a_pre_vote_to_earlier_releases() {
    assert_eq!(Message::Probe.encode(&envelope()), Message::PreVote { term: 0, last: None }.encode(&envelope()));
}

#[test]
fn complete_messages_are_decoded_but_truncated_ones_are_rejected() {
    let endpoints = vec![Endpoint { listener: "C".into(), host: "a".into(), port: 65_535 }];
    let voter = Voter { id: NodeId(1), directory_id: envelope().directory, endpoints, kraft_versions: (0, 1) };
    let introduction = |leader| Introduction { voter: voter.clone(), is_dynamic: true, auto_join: false, leader };
    let introductions =
        [Message::Introduce(introduction(None)), Message::IntroduceResponse(introduction(Some(("b".into(), 9093))))];
    let legitimacy = Legitimacy { has_leader: true, knows_other: false, since: model::Timestamp(5) };
    for message in
        all().into_iter().chain(introductions).chain([Message::Legitimacy, Message::LegitimacyResponse(legitimacy)])
    {
        let bytes = message.encode(&envelope());
        let (decoded_envelope, decoded) = Message::decode(&bytes).unwrap();
        assert_eq!((decoded_envelope, format!("{decoded:?}")), (envelope(), format!("{message:?}")));
        for cut in 0..bytes.len() {
            assert!(Message::decode(&bytes[..cut]).is_err(), "{message:?} cut at byte {cut} should be rejected");
        }
        assert!(Message::decode(&[&bytes[..], &[0]].concat()).is_err(), "{message:?} plus a byte should fail");
    }
}

#[test]
fn corrupt_messages_cause_no_panic() {
    let good = all().remove(4).encode(&envelope());
    for at in 0..good.len() {
        for flip in [0x01, 0x80, 0xff] {
            let mut bytes = good.to_vec();
            bytes[at] ^= flip;
            // Ignore the result: the corrupt bytes may still be a valid message. Only a panic fails the test.
            let _ = Message::decode(&bytes);
        }
    }
    let gap = vec![Entry { log_id: log_id(3, 8), payload: EntryPayload::Blank }];
    let vote = Vote::new_committed(3, 1);
    let gap = AppendEntriesRequest { vote, prev_log_id: Some(log_id(2, 5)), entries: gap, leader_commit: None };
    assert!(Message::decode(&Message::Append(gap).encode(&envelope())).is_err());
    let mut newer = good.to_vec();
    newer[0] = 2;
    assert_eq!(Message::decode(&newer).unwrap_err(), MessageError::Version(2));
}
