//! The versions that KIP-896 has removed. Their judge is Apache Kafka 3.9, and responses are compared byte for byte.

use std::path::Path;

use anyhow::Result;
use kafka_protocol::messages::{GroupId, OffsetFetchRequest};
use wire::ApiKey;

use self::Field::{Int8, Int16, Int32, Int64, List, Null, Text};
use super::client::{Client, Step};
use super::{batches, requests};
use crate::kit::jars::Release;
use crate::kit::{Broker, Kind, Layout};
use crate::wait::eventually;

/// The codec lacks these versions, so their requests are spelled out.
#[derive(Clone, Copy)]
enum Field<'a> {
    Int8(i8),
    Int16(i16),
    Int32(i32),
    Int64(i64),
    Text(&'a str),
    Null,
    List(&'a [&'a [Field<'a>]]),
}

const TIMEOUT: Field<'_> = Int32(30_000);

fn encode(fields: &[Field<'_>], out: &mut Vec<u8>) -> Result<()> {
    for field in fields {
        match *field {
            Int8(number) => out.extend(number.to_be_bytes()),
            Int16(number) => out.extend(number.to_be_bytes()),
            Int32(number) => out.extend(number.to_be_bytes()),
            Int64(number) => out.extend(number.to_be_bytes()),
            Null => out.extend([0xff; 2]),
            Text(text) => out.extend(i16::try_from(text.len())?.to_be_bytes().into_iter().chain(text.bytes())),
            List(elements) => {
                out.extend(i32::try_from(elements.len())?.to_be_bytes());
                encode(&elements.concat(), out)?;
            }
        }
    }
    Ok(())
}

fn send(client: &mut Client, api: ApiKey, version: i16, label: &str, body: &[Field<'_>]) -> Result<()> {
    let mut bytes = Vec::new();
    encode(&[&[Int16(api as i16), Int16(version), Int32(7), Text("old")], body].concat(), &mut bytes)?;
    client.send_bytes(&format!("{api:?} v{version} {label}"), &bytes)
}

pub fn run(kind: Kind, dir: &Path, layout: Layout) -> Result<Vec<Step>> {
    let layout = Layout { node_id: 1, release: Release::Second, ..layout }
        .with("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .with("super.users", "User:ANONYMOUS");
    let mut client = Client::new(Broker::start(kind, dir, layout)?)?;
    client.start_part("removed");
    for part in [topics, offsets, commits, acls, same_layouts] {
        part(&mut client)?;
    }
    Ok(client.take_steps())
}

fn topics(client: &mut Client) -> Result<()> {
    let assignments = List(&[&[Int32(0), List(&[&[Int32(1)]])]]);
    let old = [Text("old"), Int32(-1), Int16(-1), assignments, List(&[&[Text("flush.ms"), Text("9000")]])];
    let brief = [Text("brief"), Int32(2), Int16(1), List(&[]), List(&[])];
    send(client, ApiKey::CreateTopics, 0, "new", &[List(&[&old]), TIMEOUT])?;
    send(client, ApiKey::CreateTopics, 1, "dry run", &[List(&[&brief]), TIMEOUT, Int8(1)])?;
    send(client, ApiKey::CreateTopics, 0, "one exists", &[List(&[&old, &brief]), TIMEOUT])?;
    send(client, ApiKey::CreateTopics, 1, "exists", &[List(&[&brief]), TIMEOUT, Int8(0)])?;
    for label in ["exists", "absent"] {
        send(client, ApiKey::DeleteTopics, 0, label, &[List(&[&[Text("brief")]]), TIMEOUT])?;
    }
    client.settle()?;
    for (topic, key) in [("old", "flush.ms"), ("old", "cleanup.policy"), ("absent", "flush.ms")] {
        let resource = [Int8(2), Text(topic), List(&[&[Text(key)]])];
        send(client, ApiKey::DescribeConfigs, 0, &format!("{topic} {key}"), &[List(&[&resource])])?;
    }
    Ok(())
}

fn offsets(client: &mut Client) -> Result<()> {
    let produced = client.call(7, &requests::produce("old", 0, batches::draft(&[1, 2, 3]).bytes()?))?;
    anyhow::ensure!(produced.responses[0].partition_responses[0].error_code == 0, "{produced:?}");
    for (partition, time) in [(0, -1), (0, -2), (9, -1)] {
        let topic = [Text("old"), List(&[&[Int32(partition), Int64(time), Int32(1)]])];
        send(client, ApiKey::ListOffsets, 0, &format!("{partition} at {time}"), &[Int32(-1), List(&[&topic])])?;
    }
    for version in 0..=1 {
        let topic = [Text("old"), List(&[&[Int32(0), Int32(0)], &[Int32(9), Int32(0)]])];
        send(client, ApiKey::OffsetForLeaderEpoch, version, "one is absent", &[List(&[&topic])])?;
    }
    Ok(())
}

fn commits(client: &mut Client) -> Result<()> {
    eventually("the coordinator has loaded", || {
        client.call(0, &kafka_protocol::messages::FindCoordinatorRequest::default().with_key(requests::s("g")))?;
        let fetched = client.call(2, &OffsetFetchRequest::default().with_group_id(GroupId(requests::s("g"))))?;
        anyhow::ensure!(fetched.error_code == 0, "error {}", fetched.error_code);
        Ok(())
    })?;
    let topic = [Text("old"), List(&[&[Int32(0), Int64(1), Null]])];
    send(client, ApiKey::OffsetCommit, 0, "to ZooKeeper", &[Text("g"), List(&[&topic])])?;
    let topic = [Text("old"), List(&[&[Int32(0), Int64(2), Int64(-1), Text("note")]])];
    send(client, ApiKey::OffsetCommit, 1, "alone", &[Text("g"), Int32(-1), Text(""), List(&[&topic])])?;
    send(client, ApiKey::OffsetCommit, 1, "no member", &[Text("g"), Int32(3), Text("m"), List(&[&topic])])?;
    for version in 0..=1 {
        let topic = [Text("old"), List(&[&[Int32(0)]])];
        send(client, ApiKey::OffsetFetch, version, "committed", &[Text("g"), List(&[&topic])])?;
    }
    Ok(())
}

fn acls(client: &mut Client) -> Result<()> {
    let literal = [Int8(2), Text("old"), Text("User:a"), Text("*"), Int8(3), Int8(3)];
    let prefixed = [Int8(2), Text("ol"), Int8(4), Text("User:a"), Text("*"), Int8(3), Int8(3)];
    let any = [Int8(1), Null, Null, Null, Int8(1), Int8(1)];
    send(client, ApiKey::CreateAcls, 0, "literal", &[List(&[&literal])])?;
    send(client, ApiKey::CreateAcls, 1, "prefixed", &[List(&[&prefixed])])?;
    client.settle()?;
    send(client, ApiKey::DescribeAcls, 0, "any", &any)?;
    send(client, ApiKey::DeleteAcls, 0, "any", &[List(&[&any])])
}

fn same_layouts(client: &mut Client) -> Result<()> {
    let partitions = List(&[&[Text("old"), List(&[&[Int32(0)]])]]);
    send(client, ApiKey::AlterReplicaLogDirs, 0, "absent", &[List(&[&[Text("/absent"), partitions]])])?;
    let no_hmac = Int32(0);
    send(client, ApiKey::CreateDelegationToken, 0, "no login", &[List(&[]), Int64(-1)])?;
    send(client, ApiKey::RenewDelegationToken, 0, "no login", &[no_hmac, Int64(-1)])?;
    send(client, ApiKey::ExpireDelegationToken, 0, "no login", &[no_hmac, Int64(-1)])?;
    send(client, ApiKey::DescribeDelegationToken, 0, "no login", &[List(&[])])?;
    // The length of the directory's path varies, so this response is decoded.
    let mut body = Vec::new();
    encode(&[partitions], &mut body)?;
    client.send_body("one partition", ApiKey::DescribeLogDirs as i16, 0, &body, |value| {
        let mut lines = value.lines();
        lines.retain(|line| !line.to_lowercase().contains("topics"));
        lines
    })
}
