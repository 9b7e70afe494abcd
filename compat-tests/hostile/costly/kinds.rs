//! Kinds of expensive requests: some written by hand, and one for each API that the broker advertises.

use anyhow::{Context, Result};
use uuid::Uuid;

use super::fill::{self, Fill};
use crate::schema::{Copies, Schemas, Value};

/// A consumer group (KIP-848) with one member.
pub const CONSUMERS: &str = "costly-consumers";
/// Number of requests in a burst, for APIs whose requests have no array.
const BURST: usize = 2000;

/// Frames that are sent at once, and their number of responses.
#[derive(Debug)]
pub struct Burst {
    pub bytes: Vec<u8>,
    pub responses: usize,
}

/// Requests of one API that are expensive for the same reason.
#[derive(Clone, Debug)]
pub struct Kind {
    pub name: String,
    pub by_hand: bool,
    key: i16,
    version: i16,
    forms: Vec<Form>,
}

/// A way to fill in a request.
#[derive(Clone, Debug)]
struct Form {
    path: String,
    length: usize,
    distinct: bool,
    sets: Vec<(&'static str, Value)>,
}

/// Returns all kinds for a broker that advertises these APIs and versions.
///
/// # Errors
/// Kafka's schemas are missing.
pub fn all(advertised: &[(i16, i16, i16)], node_id: i32) -> Result<Vec<Kind>> {
    let newest = |key: i16| {
        let row = advertised.iter().find(|(it, ..)| *it == key);
        row.map(|(_, _, newest)| *newest).with_context(|| format!("API {key} is not advertised"))
    };
    let mut kinds = Vec::new();
    for (name, key, version, path, length, distinct, sets) in by_hand(node_id) {
        let version = version.map_or_else(|| newest(key), Ok)?;
        let form = Form { path: path.to_owned(), length, distinct, sets: [sets, usual(key)].concat() };
        kinds.push(Kind { name: name.to_owned(), by_hand: true, key, version, forms: vec![form] });
    }
    for (key, _, version) in advertised {
        let schema = Schemas::kafka()?.of(*key, "request")?;
        let paths = fill::arrays(schema, *version);
        let form = |path: &str, distinct| Form { path: path.to_owned(), length: 0, distinct, sets: usual(*key) };
        let mut forms: Vec<Form> = paths.iter().flat_map(|path| [form(path, false), form(path, true)]).collect();
        if forms.is_empty() {
            forms.push(form("", true));
        }
        let name = schema.name.trim_end_matches("Request").to_owned();
        kinds.push(Kind { name, by_hand: false, key: *key, version: *version, forms });
    }
    Ok(kinds)
}

/// Returns a Metadata request with auto topic creation.
///
/// # Errors
/// The broker does not advertise Metadata.
pub fn creation(advertised: &[(i16, i16, i16)]) -> Result<Kind> {
    let (_, _, version) = advertised.iter().find(|(key, ..)| *key == 3).context("Metadata is not advertised")?;
    let sets = vec![("AllowAutoTopicCreation", Value::Bool(true))];
    let form = Form { path: "Topics".to_owned(), length: 20_000, distinct: true, sets };
    Ok(Kind { name: String::new(), by_hand: true, key: 3, version: *version, forms: vec![form] })
}

type ByHand = (&'static str, i16, Option<i16>, &'static str, usize, bool, Vec<(&'static str, Value)>);

/// Returns small requests with large responses, and requests that keep memory in the broker allocated.
fn by_hand(node_id: i32) -> Vec<ByHand> {
    let text = |text: &str| Value::Text(text.to_owned());
    let broker =
        vec![("Resources.ResourceType", Value::Int(4)), ("Resources.ResourceName", text(&node_id.to_string()))];
    let session = vec![("SessionEpoch", Value::Int(0))];
    let joining = vec![("GroupId", text("costly-joins")), ("ProtocolType", text("consumer"))];
    vec![
        ("one topic's configurations 40,000 times", 32, None, "Resources", 40_000, false, vec![]),
        ("one broker's configurations 40,000 times", 32, None, "Resources", 40_000, false, broker),
        ("one group's offsets 2,000 times", 9, None, "Groups", 2000, false, vec![]),
        ("one group described 2,000 times", 15, None, "Groups", 2000, false, vec![]),
        (
            "one consumer group described 2,000 times",
            69,
            None,
            "GroupIds",
            2000,
            false,
            vec![("GroupIds[]", text(CONSUMERS))],
        ),
        ("a wide topic's metadata 20,000 times", 3, None, "Topics", 20_000, false, vec![]),
        ("9,000 topics validated", 19, None, "Topics", 9000, true, vec![]),
        ("fetch sessions of 250,000 partitions", 1, None, "Topics.Partitions", 0, true, session),
        // Version 3 is the newest in which a member joins with a single request (before KIP-394).
        ("members with 100,000 protocols", 11, Some(3), "Protocols", 100_000, true, joining),
    ]
}

/// Returns fixed fields for an API. With them its requests pass validation, and delete nothing that other kinds need.
fn usual(key: i16) -> Vec<(&'static str, Value)> {
    let text = |text: &str| Value::Text(text.to_owned());
    match key {
        // OffsetCommit, OffsetDelete.
        8 | 47 => vec![("GroupId", text("costly-commits"))],
        // JoinGroup.
        11 => vec![("SessionTimeoutMs", Value::Int(10_000)), ("MemberId", text(""))],
        // DeleteTopics.
        20 => vec![("Topics.Name", text("no-such-topic")), ("TopicNames[]", text("no-such-topic"))],
        // DescribeAcls: a filter that matches every ACL.
        29 => {
            let fields = ["ResourceTypeFilter", "PatternTypeFilter", "Operation", "PermissionType"];
            fields.map(|field| (field, Value::Int(1))).to_vec()
        }
        // DeleteGroups.
        42 => vec![("GroupsNames[]", text("no-such-group"))],
        // ConsumerGroupHeartbeat.
        68 => vec![("GroupId", text("costly-subscribers")), ("TopicPartitions", Value::Array(Vec::new()))],
        _ => Vec::new(),
    }
}

impl Kind {
    /// Encodes the frames, before the measurement starts.
    ///
    /// # Errors
    /// The schema does not have the expected fields.
    pub fn bursts(&self, topic_id: Uuid) -> Result<Vec<Burst>> {
        self.forms.iter().map(|form| self.burst(form, topic_id).with_context(|| format!("{form:?}"))).collect()
    }

    fn burst(&self, form: &Form, topic_id: Uuid) -> Result<Burst> {
        let schema = Schemas::kafka()?.of(self.key, "request")?;
        let (version, distinct) = (self.version, form.distinct);
        let fill = Fill { version, many: (&form.path, form.length), distinct, sets: &form.sets, topic_id };
        let mut bytes =
            [&[0; 4][..], &self.key.to_be_bytes(), &version.to_be_bytes(), &[0; 4], b"\0\x05judge"].concat();
        bytes.extend(schema.flexible.has(version).then_some(0));
        bytes.extend(schema.write(&fill.request(schema), version)?);
        let length = i32::try_from(bytes.len() - 4)?;
        bytes.splice(..4, length.to_be_bytes());
        if !form.path.is_empty() {
            return Ok(Burst { bytes, responses: 1 });
        }
        let (copies, mut burst) = (Copies::new(&bytes), Vec::new());
        (0..BURST).for_each(|number| copies.put(&mut burst, number));
        Ok(Burst { bytes: burst, responses: BURST })
    }
}
