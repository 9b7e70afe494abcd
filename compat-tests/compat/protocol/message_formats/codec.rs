//! Checks the codec (the `kafka_protocol` crate) against Kafka's schemas: random messages are decoded, compared field
//! by field, and encoded again.

use std::collections::BTreeSet;
use std::fmt::Debug;

use anyhow::{Context, Result, bail, ensure};
use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::{self, ApiKey};
use kafka_protocol::protocol::{Decodable, Encodable, Request};
use seed::Dice;

use super::{advertised, table};
use crate::compat::harness::Harness;
use crate::flat::flat;
use crate::schema::{Schema, Schemas, plain, random};

/// The codec's error message for a version that is in `valid_versions()` but is not implemented.
const NOT_IMPLEMENTED: &str = "specified version not supported by this message type";

/// Number of random messages per schema and version.
const MESSAGES: usize = 24;

/// Checks every request and response of every API that Apache Kafka advertises. A codec bug fails the check only if the
/// broker under test serves that API version. Other bugs are only listed in the check's summary.
pub fn run(harness: &Harness, _: &str) -> Result<String> {
    let schemas = Schemas::kafka()?;
    let (ours, theirs) = (advertised(harness.judged()?)?, advertised(harness.reference()?)?);
    let seed = seed::get();
    let mut rng = Dice::new(seed);
    let (mut faults, mut unserved_faults, mut not_in_codec) = (Vec::new(), BTreeSet::new(), Vec::new());
    let mut messages = 0;
    for (number, (low, high)) in theirs {
        let Ok(key) = ApiKey::try_from(number) else {
            not_in_codec.push(table::name(schemas, number)?.to_owned());
            continue;
        };
        if is_generated(key) {
            continue;
        }
        let known = key.valid_versions();
        for version in low..=high {
            // Skip versions without a schema: Apache Kafka still advertises Produce v0 to v2, although they were
            // removed (KIP-896).
            if !schemas.of(number, "request")?.versions.has(version) {
                continue;
            }
            if !(known.min..=known.max).contains(&version) {
                not_in_codec.push(format!("{key:?} {version}"));
                continue;
            }
            for role in ["request", "response"] {
                let schema = schemas.of(number, role)?;
                messages += MESSAGES;
                let result = (0..MESSAGES).try_for_each(|_| check_message(schema, key, version, &mut rng));
                let Err(fault) = result else { continue };
                if format!("{fault:#}").contains(NOT_IMPLEMENTED) {
                    not_in_codec.push(format!("{key:?} {version}"));
                    break;
                }
                match ours.get(&number).is_some_and(|(low, high)| (*low..=*high).contains(&version)) {
                    true => faults.push(format!("{key:?} {role} {version}: {fault:#}")),
                    false => drop(unserved_faults.insert(format!("{key:?} {role} {version}: {fault:#}"))),
                }
            }
        }
    }
    if !faults.is_empty() {
        bail!("OTTLA_SEED={seed}\n{}", faults.join("\n"));
    }
    let list = |of: Vec<String>| if of.is_empty() { "none".to_owned() } else { of.join(", ") };
    Ok(format!(
        "checked {messages} messages, seed {seed}; not in the codec: {}; wrong in the codec, but not served: {}",
        list(not_in_codec),
        list(unserved_faults.into_iter().collect())
    ))
}

/// Returns true for the APIs whose messages come from `wire::messages`, and differ from the codec's.
fn is_generated(key: ApiKey) -> bool {
    key == ApiKey::TxnOffsetCommit || key as i16 >= ApiKey::ShareGroupHeartbeat as i16
}

fn check_message(schema: &Schema, key: ApiKey, version: i16, rng: &mut Dice) -> Result<()> {
    let value = random(schema, version, rng);
    let bytes = schema.write(&value, version)?;
    ensure!(schema.read(&bytes, version)? == value, "the test's schema-based codec does not round-trip: {value:?}");
    let (decoded, encoded) =
        round_trip(schema, key, version, &bytes).with_context(|| format!("{:?}", value.lines()))?;
    let decoded: BTreeSet<String> = decoded.iter().map(|line| plain_name(line)).collect();
    let lines = if decoded.is_empty() { Vec::new() } else { value.lines() };
    for line in lines {
        ensure!(decoded.contains(&line), "the decoded message lacks `{line}`: {decoded:#?}");
    }
    ensure!(encoded == bytes, "{:?} was re-encoded as {:?}", Bytes::from(bytes), encoded);
    Ok(())
}

/// Calls [`round_trip_as`] with the codec's type for a message. The codec's own enums of all messages would do the same,
/// but their feature makes every build of the workspace longer.
fn round_trip(schema: &Schema, key: ApiKey, version: i16, bytes: &[u8]) -> Result<(Vec<String>, Bytes)> {
    macro_rules! try_types {
        ($($request:ident)*) => {$(
            if messages::$request::KEY == key as i16 {
                return match schema.role.as_str() {
                    "request" => round_trip_as::<messages::$request>(version, bytes),
                    _ => round_trip_as::<<messages::$request as Request>::Response>(version, bytes),
                };
            }
        )*};
    }
    try_types! {
        ProduceRequest FetchRequest ListOffsetsRequest MetadataRequest OffsetCommitRequest OffsetFetchRequest
        FindCoordinatorRequest JoinGroupRequest HeartbeatRequest LeaveGroupRequest SyncGroupRequest
        DescribeGroupsRequest ListGroupsRequest SaslHandshakeRequest ApiVersionsRequest CreateTopicsRequest
        DeleteTopicsRequest DeleteRecordsRequest InitProducerIdRequest OffsetForLeaderEpochRequest
        AddPartitionsToTxnRequest AddOffsetsToTxnRequest EndTxnRequest WriteTxnMarkersRequest
        DescribeAclsRequest CreateAclsRequest DeleteAclsRequest DescribeConfigsRequest AlterConfigsRequest
        AlterReplicaLogDirsRequest DescribeLogDirsRequest SaslAuthenticateRequest CreatePartitionsRequest
        CreateDelegationTokenRequest RenewDelegationTokenRequest ExpireDelegationTokenRequest
        DescribeDelegationTokenRequest DeleteGroupsRequest ElectLeadersRequest IncrementalAlterConfigsRequest
        AlterPartitionReassignmentsRequest ListPartitionReassignmentsRequest OffsetDeleteRequest
        DescribeClientQuotasRequest AlterClientQuotasRequest DescribeUserScramCredentialsRequest
        AlterUserScramCredentialsRequest VoteRequest BeginQuorumEpochRequest EndQuorumEpochRequest DescribeQuorumRequest
        AlterPartitionRequest UpdateFeaturesRequest EnvelopeRequest FetchSnapshotRequest DescribeClusterRequest
        DescribeProducersRequest BrokerRegistrationRequest BrokerHeartbeatRequest UnregisterBrokerRequest
        DescribeTransactionsRequest ListTransactionsRequest AllocateProducerIdsRequest ConsumerGroupHeartbeatRequest
        ConsumerGroupDescribeRequest ControllerRegistrationRequest GetTelemetrySubscriptionsRequest PushTelemetryRequest
        AssignReplicasToDirsRequest ListConfigResourcesRequest DescribeTopicPartitionsRequest
    }
    bail!("add the request type of {key:?} to `round_trip`")
}

/// Decodes a message and encodes it again. Returns its fields as lines, and the bytes.
fn round_trip_as<M: Decodable + Encodable + Debug>(version: i16, bytes: &[u8]) -> Result<(Vec<String>, Bytes)> {
    let (mut input, mut encoded) = (Bytes::copy_from_slice(bytes), BytesMut::new());
    let message = M::decode(&mut input, version)?;
    ensure!(input.is_empty(), "{} bytes are left over after decoding", input.len());
    message.encode(&mut encoded, version)?;
    Ok((flat(&format!("{message:#?}")), encoded.freeze()))
}

/// Converts `topics[0].error_code: 3` to `topics[0].errorcode: 3`.
fn plain_name(line: &str) -> String {
    match line.split_once(": ") {
        Some((path, rest)) => format!("{}: {rest}", plain(path)),
        None => line.to_owned(),
    }
}

/// Checks the guards (`wire::guard`), which validate the bytes of a request or response before it is decoded. A guard
/// must accept a valid message, even with a trailing byte, and must reject a truncated one.
pub fn guards(harness: &Harness, _: &str) -> Result<String> {
    let schemas = Schemas::kafka()?;
    let ours = advertised(harness.judged()?)?;
    let seed = seed::get();
    let mut rng = Dice::new(seed);
    let mut guarded_apis = BTreeSet::new();
    let requests = wire::request_shapes::ALL.iter().map(|(name, shape)| (format!("{name}Request"), shape));
    let responses = wire::response_shapes::ALL.iter().chain(wire::tool_response_shapes::ALL);
    let responses = responses.map(|(name, shape)| (format!("{name}Response"), shape));
    for (name, shape) in requests.chain(responses) {
        let schema = schemas.get(&name).with_context(|| format!("Apache Kafka has no {name}"))?;
        let Some(key) = schema.key else { bail!("{name} has no API key") };
        if name.ends_with("Request") {
            guarded_apis.insert(key);
        }
        for version in schema.versions.min..=schema.versions.max {
            for _ in 0..MESSAGES {
                let bytes = schema.write(&random(schema, version, &mut rng), version)?;
                let check = |bytes: &[u8]| wire::guard::check(shape, version, bytes);
                let what = || format!("OTTLA_SEED={seed}: {name} {version}: {bytes:?}");
                check(&bytes).with_context(what)?;
                if let Some((_, shorter)) = bytes.split_last() {
                    ensure!(check(shorter).is_err(), "the guard accepts a truncated message, {}", what());
                }
                ensure!(
                    check(&[&bytes[..], &[0]].concat()).is_ok(),
                    "the guard rejects a message with a trailing byte, {}",
                    what()
                );
            }
        }
    }
    if harness.judges_ottla() {
        let missing: Vec<&i16> = ours.keys().filter(|key| !guarded_apis.contains(key)).collect();
        ensure!(missing.is_empty(), "the APIs {missing:?} are advertised but missing from `request_shapes::ALL`");
    }
    let responses = wire::response_shapes::ALL.len() + wire::tool_response_shapes::ALL.len();
    Ok(format!(
        "checked the guards of {} request types and {responses} response types, seed {seed}",
        guarded_apis.len()
    ))
}
