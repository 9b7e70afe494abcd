//! Kinds of expensive requests: some written by hand, and others generated for each API that the broker advertises.

use anyhow::{Context, Result};
use uuid::Uuid;

use super::fill::{self, Fill, LongStrings};
use crate::schema::{Copies, Schema, Schemas, Value};

/// The id of a consumer group (KIP-848) with one member.
pub const CONSUMERS: &str = "costly-consumers";
/// Number of requests to send at once if an API's requests have no array. Other APIs get one large request instead.
const BURST: usize = 2000;
/// Keys of the APIs that `--quick` tests with long strings: Fetch, and APIs with a top-level group id or transactional
/// id.
const QUICK_APIS: [i16; 11] = [0, 1, 8, 9, 11, 13, 14, 24, 28, 47, 68];

/// Frames that are sent at once, and the number of responses to expect.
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
    /// The strings to pad to the maximum length. If this is `Some`, the client id is padded too.
    long_strings: Option<LongStrings>,
}

/// A way to fill in a request. The array at `path` gets `length` elements, or the maximum number if `length` is 0.
#[derive(Clone, Debug)]
struct Form {
    path: String,
    length: usize,
    distinct: bool,
    sets: Vec<(&'static str, Value)>,
}

/// Returns the hand-written kinds of request, plus a generated one for each advertised API.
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
        kinds.push(Kind { name: name.to_owned(), by_hand: true, key, version, forms: vec![form], long_strings: None });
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
        kinds.push(Kind { name, by_hand: false, key: *key, version: *version, forms, long_strings: None });
    }
    Ok(kinds)
}

/// Returns kinds of request that combine the longest strings with the longest arrays, for each API whose requests have
/// an array. A quick run covers only the innermost arrays of [`QUICK_APIS`].
///
/// # Errors
/// Kafka's schemas are missing.
pub fn with_long_strings(advertised: &[(i16, i16, i16)], is_quick: bool) -> Result<Vec<Kind>> {
    let mut kinds = Vec::new();
    for &(key, oldest, newest) in advertised.iter().filter(|(key, ..)| !is_quick || QUICK_APIS.contains(key)) {
        let schema = Schemas::kafka()?.of(key, "request")?;
        for (what, strings) in [("ids", LongStrings::Ids), ("topic names", LongStrings::TopicNames)] {
            // The newest versions of some APIs have topic ids instead of names, so use the newest version that has
            // strings to pad.
            let mut versions = (oldest..=newest).rev().map(|it| (it, long_forms(schema, key, it, strings, is_quick)));
            let Some((version, forms)) = versions.find(|(_, forms)| !forms.is_empty()) else { continue };
            let name = format!("long {what} in {}", schema.name.trim_end_matches("Request"));
            kinds.push(Kind { name, by_hand: false, key, version, forms, long_strings: Some(strings) });
        }
    }
    Ok(kinds)
}

/// Returns forms that combine one long array with long strings elsewhere in the request. Inner arrays come first, since
/// the test may run out of time before it sends the last forms.
fn long_forms(schema: &Schema, key: i16, version: i16, strings: LongStrings, is_quick: bool) -> Vec<Form> {
    let paths = fill::arrays(schema, version);
    let mut forms = Vec::new();
    for path in paths.iter().rev() {
        let many = (path.as_str(), 1);
        let short = Fill { version, many, distinct: false, sets: &[], long_strings: None, topic_id: Uuid::nil() };
        let long = Fill { long_strings: Some(strings), ..short };
        // There is a string to pad if padding changes the request. With `Ids`, the client id can always be padded.
        let has_strings = strings == LongStrings::Ids || long.request(schema) != short.request(schema);
        let is_innermost = !paths.iter().any(|other| fill::is_inside(other, path));
        if has_strings && (is_innermost || !is_quick) {
            let form = |length, distinct| Form { path: path.clone(), length, distinct, sets: usual(key) };
            // The longer a request's strings, the fewer array elements Ottla accepts. It accepts 2,000 elements with
            // one long string, and 1,000 with two. Length 0 stands for the maximum number of elements. Ottla rejects
            // that many if the request also has long strings.
            forms.extend([form(0, true), form(2_000, true), form(1_000, false)]);
        }
    }
    forms
}

/// Returns a Metadata request that tries to auto-create 20,000 topics.
///
/// # Errors
/// The broker does not advertise Metadata.
pub fn creation(advertised: &[(i16, i16, i16)]) -> Result<Kind> {
    let (_, _, version) = advertised.iter().find(|(key, ..)| *key == 3).context("Metadata is not advertised")?;
    let sets = vec![("AllowAutoTopicCreation", Value::Bool(true))];
    let form = Form { path: "Topics".to_owned(), length: 20_000, distinct: true, sets };
    Ok(Kind { name: String::new(), by_hand: true, key: 3, version: *version, forms: vec![form], long_strings: None })
}

type ByHand = (&'static str, i16, Option<i16>, &'static str, usize, bool, Vec<(&'static str, Value)>);

/// Returns the hand-written kinds: small requests with large responses, and requests that make the broker hold on to
/// memory.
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
        // Use JoinGroup v3, the newest version in which a member joins with a single request (before KIP-394).
        ("members with 100,000 protocols", 11, Some(3), "Protocols", 100_000, true, joining),
    ]
}

/// Returns the field overrides for an API. The overrides make the requests valid. They also protect the topics, groups
/// and offsets that later checks need.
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
    /// Encodes one burst for each form. Called before the measurement starts.
    ///
    /// # Errors
    /// The schema does not have the expected fields.
    pub fn bursts(&self, topic_id: Uuid) -> Result<Vec<Burst>> {
        self.forms.iter().map(|form| self.burst(form, topic_id).with_context(|| format!("{form:?}"))).collect()
    }

    fn burst(&self, form: &Form, topic_id: Uuid) -> Result<Burst> {
        let schema = Schemas::kafka()?.of(self.key, "request")?;
        let (version, distinct, long_strings) = (self.version, form.distinct, self.long_strings);
        let fill =
            Fill { version, many: (&form.path, form.length), distinct, sets: &form.sets, long_strings, topic_id };
        let client_id = if long_strings.is_some() { fill::padded("judge") } else { "judge".to_owned() };
        let bytes = schema.frame(&fill.request(schema), version, &client_id)?;
        if !form.path.is_empty() {
            return Ok(Burst { bytes, responses: 1 });
        }
        let (copies, mut burst) = (Copies::new(&bytes), Vec::new());
        (0..BURST).for_each(|number| copies.put(&mut burst, number));
        Ok(Burst { bytes: burst, responses: BURST })
    }
}
