//! Subscriptions by regular expression. The coordinator resolves valid expressions to topics. It rejects invalid ones
//! with the error messages of RE2/J, the regex library that Apache Kafka uses.

use anyhow::Result;
use kafka_protocol::messages::ConsumerGroupHeartbeatRequest;

use super::{TOPIC, describe, heartbeat, joins, owns, send, until_epoch};
use crate::differential::client::Client;
use crate::differential::requests::{name, s, topic};

/// Edge cases of RE2/J's syntax, both valid and invalid. Large nested repetition counts are left out: Apache Kafka runs
/// out of memory on them.
const EXPRESSIONS: &[&str] = &[
    "[",
    "(a",
    "a)",
    "*",
    "+a",
    "a**",
    "a+*",
    "a{1001}",
    "a{2,1}",
    "a{1001,}",
    "a{,5}",
    "a{",
    "a{2",
    "(?=a)",
    "(?x)a",
    "(?i",
    "(?i)a",
    "(?",
    "(?P<n>a)",
    "(?P<n>a)(?P<n>b)",
    "(?P<>a)",
    "(?P<n",
    "(?<n>a)",
    "[b-a]",
    "[a",
    "[]",
    "[]a]",
    "[a-\\d]",
    "[[:alpha:]]",
    "[[:odd:]]",
    "\\1",
    "\\8",
    "\\u0041",
    "\\x4",
    "\\x{41",
    "\\x{110000}",
    "\\xzz",
    "\\pN",
    "\\p{Greek}",
    "\\p{Odd}",
    "\\pX",
    "\\C",
    "\\Z",
    "\\z",
    "\\A",
    "\\G",
    "\\",
    "a\\",
    "\\Qa[",
    "\\Qa[\\E",
    "\\E",
    "a|*",
    "|",
    "()",
    "a||b",
    "(?:a",
    "(?i:a)",
    "(?U)a+",
    "(?-s).",
    "(?i-)",
    "(?-)a",
    "x{2}{3}",
    "x**?",
    "a???",
    "^*",
    "$+",
    "\\b+",
    "(a{1000}){2}",
    "[^\\x00-\\x{10FFFF}]",
    "[a&&b]",
    "[a--b]",
    "[a-]",
    "[-a]",
    "[^]a]",
    "[a-b-c]",
    "\\07",
    "\\777",
    "\\400",
    "\\-",
    "\\_",
    "\\ä",
    "(?s:.)",
    "(?m)^a$",
    "\\h",
    "\\R",
    "\\X",
    "\\K",
    "(?>a)",
    "(?#c)",
    "(?'n'a)",
    "\\k<n>",
    "a*+",
    "a?+",
    "[[.a.]]",
    "[[=a=]]",
];

/// Makes the request subscribe by regular expression instead of by topic names.
fn by(request: ConsumerGroupHeartbeatRequest, regex: &str) -> ConsumerGroupHeartbeatRequest {
    request.with_subscribed_topic_names(None).with_subscribed_topic_regex(Some(s(regex)))
}

/// For each expression, a member joins a new group with that subscription, and then leaves.
pub(super) fn expressions(client: &mut Client) -> Result<()> {
    for (index, regex) in EXPRESSIONS.iter().enumerate() {
        let group = &format!("c-odd-{index}");
        send(client, &format!("by {regex}"), &by(joins(group, "a", &[]), regex))?;
        send(client, &format!("by {regex}, leaves"), &heartbeat(group, "a", -1))?;
    }
    Ok(())
}

pub(super) fn resolution(client: &mut Client) -> Result<()> {
    let (id, group) = (client.id(TOPIC)?, "c-pattern");
    // Use an expression that matches only one topic. With several topics, the assignment would depend on the order of
    // their ids, which are random.
    let pattern = "consume[df]";
    send(client, "joins with a pattern", &by(joins(group, "a", &[]), pattern))?;
    until_epoch(client, group, 2)?;
    describe(client, "the pattern is resolved", group)?;
    send(client, "gets the matching topic", &heartbeat(group, "a", 1))?;
    send(client, "a second member joins with the same pattern", &by(joins(group, "b", &[]), pattern))?;
    send(client, "a third member joins with a topic name", &joins(group, "c", &[TOPIC]))?;
    describe(client, "a pattern and a name", group)?;
    // The coordinator waits ten seconds between resolutions, so the new expression of member `d` stays unresolved.
    send(client, "a fourth member joins with a new pattern", &by(joins(group, "d", &[]), "consumed"))?;
    send(client, "still no partitions", &heartbeat(group, "d", 4))?;
    describe(client, "two patterns, one unresolved", group)?;
    send(client, "gets its new assignment", &heartbeat(group, "a", 2))?;
    send(client, "revokes all partitions", &owns(heartbeat(group, "a", 2), &[]))?;
    send(client, "no pattern any more", &heartbeat(group, "a", 4).with_subscribed_topic_regex(Some(s(""))))?;
    let both = heartbeat(group, "b", 3).with_subscribed_topic_names(Some(vec![name(TOPIC)]));
    send(client, "a pattern and a name in one subscription", &both)?;
    send(client, "changes to an invalid pattern", &by(heartbeat(group, "b", 3), "["))?;
    send(client, "heartbeat", &owns(heartbeat(group, "b", 3), &[(id, &[])]))?;
    describe(client, "after the subscriptions changed", group)?;
    for member in ["a", "b", "c", "d"] {
        send(client, "leaves", &heartbeat(group, member, -1))?;
    }
    describe(client, "after all pattern subscribers left", group)?;

    // Create a matching topic after the member has joined. The coordinator waits ten seconds before it resolves the
    // expression again, so send heartbeats until the member epoch changes.
    let group = "c-pattern-later";
    send(client, "a pattern that matches nothing", &by(joins(group, "a", &[]), "later-.*"))?;
    send(client, "heartbeat while no topic matches", &heartbeat(group, "a", 1))?;
    client.create(&[topic("later-1", 1)])?;
    client.id("later-1")?;
    let stopwatch = crate::kit::Stopwatch::start();
    loop {
        let response = client.call(1, &heartbeat(group, "a", 1))?;
        if response.member_epoch != 1 || stopwatch.left_of(std::time::Duration::from_secs(30)).is_none() {
            break;
        }
        crate::pause::short();
    }
    describe(client, "the pattern matches the new topic", group)?;
    send(client, "leaves", &heartbeat(group, "a", -1))?;
    Ok(())
}
