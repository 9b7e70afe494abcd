//! AddRaftVoter, RemoveRaftVoter and UpdateRaftVoter requests that the only voter of a dynamic quorum must reject.

use anyhow::Result;
use regex::Regex;
use uuid::Uuid;

use super::client::Client;
use crate::schema::{Schemas, Value};

const ADD: i16 = 80;
const REMOVE: i16 = 81;
const UPDATE: i16 = 82;
const ALL: &[i16] = &[ADD, REMOVE, UPDATE];

/// Sends each request with one fault. `voter` is the node id of the controller, and `epoch` is its leader epoch.
pub fn run(client: &mut Client, voter: i32, epoch: i32) -> Result<()> {
    let int = |value: i32| Value::Int(value.into());
    let text = |value: &str| Value::Text(value.to_owned());
    let listeners =
        |name| Value::Array(vec![fields([("Name", text(name)), ("Host", text("127.0.0.1")), ("Port", int(1))])]);
    let versions = |min, max| fields([("MinSupportedVersion", int(min)), ("MaxSupportedVersion", int(max))]);
    let valid = [
        ("ClusterId", Value::Null),
        ("TimeoutMs", int(10_000)),
        ("CurrentLeaderEpoch", int(epoch)),
        ("VoterId", int(4711)),
        ("VoterDirectoryId", Value::Uuid(Uuid::from_u128(4711))),
        ("Listeners", listeners("CONTROLLER")),
        ("KRaftVersionFeature", versions(0, 1)),
        ("AckWhenCommitted", Value::Bool(true)),
    ];
    let faults = [
        ("another cluster", ALL, ("ClusterId", text("other"))),
        ("a negative id", ALL, ("VoterId", int(-1))),
        ("no directory", ALL, ("VoterDirectoryId", Value::Uuid(Uuid::nil()))),
        ("the voter with another directory", ALL, ("VoterId", int(voter))),
        ("no voter", &[REMOVE, UPDATE], ("VoterId", int(4712))),
        ("no listener", &[ADD], ("Listeners", Value::Array(Vec::new()))),
        ("another listener", &[ADD], ("Listeners", listeners("OTHER"))),
        ("an old epoch", &[UPDATE], ("CurrentLeaderEpoch", int(epoch - 1))),
        ("a future epoch", &[UPDATE], ("CurrentLeaderEpoch", int(epoch + 1))),
        ("without kraft.version 1", &[UPDATE], ("KRaftVersionFeature", versions(0, 0))),
        ("a negative version", &[UPDATE], ("KRaftVersionFeature", versions(-1, 1))),
    ];
    // Mask the directory ids and the epoch, and the text about listeners, which Kafka makes of its Java objects.
    let varying = Regex::new(r"(directoryId=)[\w-]+|(leaderepoch: )\d+|(errormessage: ).*default listener.*")?;
    for (label, keys, fault) in faults {
        for key in keys {
            let schema = Schemas::kafka()?.of(*key, "request")?;
            for version in schema.versions.min..=schema.versions.max {
                let present = schema.fields.iter().filter(|field| field.versions.has(version));
                let chosen =
                    present.filter_map(|field| [&fault].into_iter().chain(&valid).find(|it| it.0 == field.name));
                let body = schema.write(&fields(chosen.cloned()), version)?;
                client.send_body(label, *key, version, &body, |response| {
                    response.lines().iter().map(|line| varying.replace_all(line, "$1$2$3*").into_owned()).collect()
                })?;
            }
        }
    }
    Ok(())
}

fn fields<'a>(all: impl IntoIterator<Item = (&'a str, Value)>) -> Value {
    Value::Struct(all.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
}
